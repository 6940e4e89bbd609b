//! Changes the servers' addresses, and the name server's answers about them.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use nix::sys::signal::Signal;
use paxosctl_engine::saved::record::{NameOutage, NewAddress};
use paxosctl_engine::under_test::{BackendError, HostFaultTables};
use paxosctl_faults::host::{AddressFault, FaultHit, HostFault, HostFaultRule};
use paxosctl_hosts::internal::{LookupFault, set_directory, take_lookup_hits};

use super::ExternalBackend;
use crate::process::nth_address;

/// Third octet of the first new address. The blocks below that of the published ports are free.
const NEW_BLOCK: u8 = 50;
/// New addresses are reused after this many.
const NEW_ADDRESSES: usize = 10_000;
/// Third octet of the previous addresses of servers that have never moved. No host has one of them.
const UNUSED_BLOCK: u8 = 93;

#[derive(Debug, Default)]
pub(super) struct Addresses {
    changes: usize,
    /// By server index.
    previous: BTreeMap<usize, Ipv4Addr>,
    has_lookup_faults: bool,
}

impl ExternalBackend {
    /// # Errors
    /// A rule needs the name server, and the cluster was started without it.
    pub(super) fn require_names(&self, rules: &[HostFaultRule]) -> Result<(), BackendError> {
        let needs_names = |rule: &HostFaultRule| matches!(rule.what, HostFault::Address(_));
        if self.map.uses_names || !rules.iter().any(needs_names) {
            return Ok(());
        }
        Err(BackendError(
            "the cluster's addresses are fixed; start it from a plan with cluster: {addresses: dynamic}".into(),
        ))
    }

    /// Applies the address rules in force. `before` has the rules that they replace.
    pub(super) fn apply_address_rules(&mut self, before: &HostFaultTables) {
        let mut faults = Vec::new();
        for index in 0..self.servers.len() {
            let name = self.servers[index].name.clone();
            let rules = self.host_faults.rules(&name).to_vec();
            for rule in &rules {
                if rule.what == HostFault::Address(AddressFault::Change)
                    && !before.rules(&name).contains(rule)
                {
                    self.change_address(index, &rule.id);
                }
            }
            let count = faults.len();
            faults.extend(
                rules
                    .iter()
                    .filter_map(|rule| self.lookup_fault(index, rule)),
            );
            self.record_name_outage(name, faults.len() > count);
        }
        let has_lookup_faults = !faults.is_empty();
        set_directory(&self.network, self.map.directory(faults));
        // This collects the last hits of the faults that have just been healed.
        self.poll_lookups();
        self.addresses.has_lookup_faults = has_lookup_faults;
    }

    /// Kills the server. Its next start replaces its host, whose kernel closes its connections until then.
    fn change_address(&mut self, index: usize, rule: &str) {
        let address = nth_address(NEW_BLOCK, self.addresses.changes % NEW_ADDRESSES);
        self.addresses.changes += 1;
        let at_us = self.now_us();
        let server = &mut self.servers[index];
        self.addresses
            .previous
            .extend(self.map.address(&server.name).map(|it| (index, it)));
        self.map.servers[index].ip = address.to_string();
        self.circumstances.new_addresses.push(NewAddress {
            at_us,
            server: server.name.clone(),
            address: address.to_string(),
        });
        server.sandbox.terminate(Signal::SIGKILL);
        if let Some(disk) = &server.disk {
            disk.abandon_syncs();
        }
        self.record_address_hits(index, rule, 1);
    }

    fn lookup_fault(&self, index: usize, rule: &HostFaultRule) -> Option<LookupFault> {
        let previous = self.addresses.previous.get(&index).copied();
        let answer = match rule.what {
            HostFault::Address(AddressFault::FailedLookup) => None,
            HostFault::Address(AddressFault::StaleLookup) => {
                previous.or(Some(nth_address(UNUSED_BLOCK, index)))
            }
            _ => return None,
        };
        Some(LookupFault {
            rule: rule.id.clone(),
            host: rule.node.clone(),
            address: self.map.address(&rule.node)?,
            answer,
        })
    }

    fn record_name_outage(&mut self, server: String, is_out: bool) {
        let now_us = self.now_us();
        let outages = &mut self.circumstances.name_outages;
        let last = outages.iter_mut().rfind(|it| it.server == server);
        match last.filter(|it| it.to_us.is_none()) {
            Some(open) if !is_out => open.to_us = Some(now_us),
            None if is_out => outages.push(NameOutage {
                server,
                from_us: now_us,
                to_us: None,
            }),
            _ => {}
        }
    }

    /// Records the wrong answers that the name server has given.
    pub(super) fn poll_lookups(&mut self) {
        if !self.addresses.has_lookup_faults {
            return;
        }
        for ((rule, server), count) in take_lookup_hits(&self.network) {
            if let Ok(index) = self.server_index(&server) {
                self.record_address_hits(index, &rule, count);
            }
        }
    }

    fn record_address_hits(&mut self, index: usize, rule: &str, count: u64) {
        let earlier = self.servers[index].fault_hits.get(rule).copied();
        let hit = FaultHit {
            generation: self.host_faults.generation(),
            rule: rule.to_owned(),
            hits: earlier.unwrap_or_default() + count,
            what: String::new(),
            kills: false,
        };
        self.record_hits(index, vec![hit]);
    }
}
