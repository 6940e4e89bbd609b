//! Changes the servers' addresses, and the name server's answers about them.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use nix::sys::signal::Signal;
use paxosctl_engine::saved::record::{NameOutage, NewAddress};
use paxosctl_engine::under_test::{BackendError, HostFaultTables};
use paxosctl_faults::host::{AddressFault, FaultHit, HostFault, HostFaultRule};
use paxosctl_hosts::internal::{LookupFault, set_directory, take_lookup_hits};

use super::hits::report_hits;
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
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

/// # Errors
/// A rule needs the name server, and the cluster was started without it.
pub fn require_names(rules: &[HostFaultRule], nodes: &Nodes) -> Result<(), BackendError> {
    let needs_names = |rule: &HostFaultRule| matches!(rule.what, HostFault::Address(_));
    if nodes.map().uses_names || !rules.iter().any(needs_names) {
        return Ok(());
    }
    Err(BackendError(
            "the cluster's addresses are fixed; start it from a plan with cluster: {addresses: dynamic}".into(),
        ))
}

impl Addresses {
    /// Applies the address rules in force. `before` has the rules that they replace.
    pub(super) fn apply_rules(
        &mut self,
        before: &HostFaultTables,
        nodes: &mut Nodes,
        tables: &HostFaultTables,
        journal: &mut Journal,
    ) {
        let mut faults = Vec::new();
        for index in 0..nodes.servers().len() {
            let name = nodes.server(index).name.clone();
            let rules = tables.rules(&name).to_vec();
            for rule in &rules {
                if rule.what == HostFault::Address(AddressFault::Change)
                    && !before.rules(&name).contains(rule)
                {
                    self.change_address(index, &rule.id, nodes, tables, journal);
                }
            }
            let count = faults.len();
            faults.extend(
                rules
                    .iter()
                    .filter_map(|rule| self.lookup_fault(index, rule, nodes)),
            );
            record_name_outage(name, faults.len() > count, journal);
        }
        let has_lookup_faults = !faults.is_empty();
        set_directory(nodes.network(), nodes.map().directory(faults));
        // This collects the last hits of the faults that have just been healed.
        self.poll_lookups(nodes, tables, journal);
        self.has_lookup_faults = has_lookup_faults;
    }

    /// Kills the server. Its next start replaces its host, whose kernel closes its connections until then.
    fn change_address(
        &mut self,
        index: usize,
        rule: &str,
        nodes: &mut Nodes,
        tables: &HostFaultTables,
        journal: &mut Journal,
    ) {
        let address = nth_address(NEW_BLOCK, self.changes % NEW_ADDRESSES);
        self.changes += 1;
        let at_us = journal.now_us();
        let previous = nodes.map().address(&nodes.server(index).name);
        self.previous
            .extend(previous.map(|previous| (index, previous)));
        nodes.set_address(index, address);
        let server = nodes.server_mut(index);
        journal.circumstances_mut().new_addresses.push(NewAddress {
            at_us,
            server: server.name.clone(),
            address: address.to_string(),
        });
        server.sandbox.terminate(Signal::SIGKILL);
        if let Some(disk) = &server.disk {
            disk.abandon_syncs();
        }
        record_address_hits(index, rule, 1, nodes, tables, journal);
    }

    fn lookup_fault(
        &self,
        index: usize,
        rule: &HostFaultRule,
        nodes: &Nodes,
    ) -> Option<LookupFault> {
        let previous = self.previous.get(&index).copied();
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
            address: nodes.map().address(&rule.node)?,
            answer,
        })
    }

    /// Records the wrong answers that the name server has given.
    pub(super) fn poll_lookups(
        &self,
        nodes: &mut Nodes,
        tables: &HostFaultTables,
        journal: &mut Journal,
    ) {
        if !self.has_lookup_faults {
            return;
        }
        for ((rule, server), count) in take_lookup_hits(nodes.network()) {
            if let Ok(index) = nodes.server_index(&server) {
                record_address_hits(index, &rule, count, nodes, tables, journal);
            }
        }
    }
}

fn record_name_outage(server: String, is_out: bool, journal: &mut Journal) {
    let now_us = journal.now_us();
    let outages = &mut journal.circumstances_mut().name_outages;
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

fn record_address_hits(
    index: usize,
    rule: &str,
    count: u64,
    nodes: &mut Nodes,
    tables: &HostFaultTables,
    journal: &mut Journal,
) {
    let earlier = nodes.server(index).fault_hits.get(rule).copied();
    let hit = FaultHit {
        generation: tables.generation(),
        rule: rule.to_owned(),
        hits: earlier.unwrap_or_default() + count,
        what: String::new(),
        kills: false,
    };
    report_hits(
        nodes.server_mut(index),
        vec![hit],
        journal.now_us(),
        tables,
        journal,
    );
}
