//! The observed impact of faults: packets counted by the virtual switch, and disk requests affected.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use paxosctl_faults::host::{AddressFault, HostFault, IoFault};
use paxosctl_text::{count, sanitize};

use super::context::Context;
use crate::check::{FaultImpact, other_ports, packets_hit};
use crate::external::OpHistory;
use crate::fault::FaultEffect;
use crate::plan::{Fault, Plan};
use crate::saved::history::{Injection, ProcessStates, in_range};
use crate::under_test::NodeChange;

/// Measures impact by the packets that the virtual switch counted.
impl FaultImpact for Context<'_> {
    fn hit_unit(&self, _: &str) -> &'static str {
        "packet"
    }

    fn hits(&self, fault: &str, from: u64, to: u64) -> u64 {
        self.links_hit(fault, from, to).iter().map(|(_, n)| n).sum()
    }

    fn links_hit(&self, fault: &str, from: u64, to: u64) -> Vec<(String, u64)> {
        packets_hit(&self.connectivity.hits, fault, from, to)
    }

    fn last_hit_us(&self, fault: &str, (from, to): (u64, u64), link: &str) -> Option<u64> {
        let hits = self.connectivity.hits.candidates(from, to).iter();
        hits.filter(|hits| hits.rule == fault && (from..to).contains(&hits.generation))
            .filter(|hits| hits.links.iter().any(|(hit, _)| hit == link))
            .map(|hits| hits.at_us)
            .max()
    }

    fn other_ports(&self, fault: &str, tables: (u64, u64)) -> String {
        other_ports::describe(&self.history.records, fault, tables)
    }

    fn has_silent_servers(&self) -> bool {
        let messages = self.history.messages.as_ref();
        messages.is_some_and(|messages| messages.from_server_to_server == Some(0))
    }

    fn sees_every_message(&self) -> bool {
        let messages = self.history.messages.as_ref();
        messages.is_some_and(|messages| messages.from_server_to_server.is_some())
    }

    fn host_fault_problem(&self, injection: &Injection) -> Option<String> {
        let Some((fault, hit_counts)) = self.disk_hits(injection) else {
            return self.unseen_skew(injection);
        };
        let idle = hit_wording(fault).1;
        let targets = injection.breaks.iter().flat_map(|line| &line.resolved);
        let mut unharmed = targets.filter(|server| !hit_counts.contains_key(*server));
        unharmed.next().map(|server| format!("{server} {idle}"))
    }

    fn host_fault_effects(&self, injection: &Injection) -> Vec<String> {
        let Some((fault, hit_counts)) = self.disk_hits(injection) else {
            return Vec::new();
        };
        let noun = hit_wording(fault).0;
        let effects = hit_counts.iter().map(|(server, times)| {
            let effect = match fault {
                HostFault::Address(AddressFault::Change) => self.new_address(injection, server),
                _ => self.cut_write(injection, server),
            };
            format!(
                "{server}: {}",
                effect.unwrap_or_else(|| count(*times, noun))
            )
        });
        effects.collect()
    }
}

impl Context<'_> {
    /// The remainder of the write that a `torn_write` injection cut short, if the history records it.
    fn cut_write(&self, injection: &Injection, server: &str) -> Option<String> {
        let writes = &self.history.circumstances.cut_writes;
        let mut later =
            in_range(writes, injection.begun_us()..u64::MAX, |write| write.at_us).iter();
        let write = later.find(|write| write.fault == injection.fault && write.server == server)?;
        Some(sanitize(&write.description))
    }

    fn new_address(&self, injection: &Injection, server: &str) -> Option<String> {
        let all = &self.history.circumstances.new_addresses;
        let mut later = in_range(all, injection.begun_us()..u64::MAX, |it| it.at_us).iter();
        later
            .find(|it| it.server == server)
            .map(|it| format!("moved to {}", sanitize(&it.address)))
    }

    /// The reason that a clock fault had no effect, if all of its servers were down while it lasted.
    fn unseen_skew(&self, injection: &Injection) -> Option<String> {
        let span = [injection.in_force_us(), injection.healed_us()?];
        let states = &self.connectivity.lifetimes;
        let changes = injection.breaks.iter().flat_map(|line| &line.changes);
        let servers: Vec<&str> = changes
            .filter_map(|change| match change {
                NodeChange::Clock { node, .. } => Some(node.as_str()),
                _ => None,
            })
            .collect();
        let within = in_range(
            &self.connectivity.change_times,
            span[0]..span[1],
            |&at_us| at_us,
        );
        let was_down = |server: &&str| {
            within
                .iter()
                .chain(&span)
                .all(|&at_us| states.surely_down(server, at_us))
        };
        let first = servers.first().filter(|_| servers.iter().all(was_down))?;
        Some(format!("{first} was down while its clock was skewed"))
    }

    /// The number of times that a disk fault took effect on each server; `None` for other faults.
    fn disk_hits(&self, injection: &Injection) -> Option<(HostFault, BTreeMap<String, u64>)> {
        let host_fault = disk_fault(self.fault_of(injection)?)?;
        let until_us = injection
            .healed_us()
            .map_or(u64::MAX, |at_us| at_us.saturating_add(1));
        let hits = in_range(&self.history.hits, injection.begun_us()..until_us, |hits| {
            hits.at_us
        });
        let hits = hits.iter().filter(|hits| hits.rule == injection.fault);
        let mut hit_counts: BTreeMap<String, u64> = BTreeMap::new();
        for (server, times) in hits.flat_map(|hits| &hits.links) {
            *hit_counts.entry(server.clone()).or_default() += times;
        }
        Some((host_fault, hit_counts))
    }
}

/// The noun for one hit of a disk fault, and what to say of a server without a hit.
fn hit_wording(fault: HostFault) -> (&'static str, &'static str) {
    use HostFault::{Address, Io};
    const NO_LOOKUP: &str = "was not looked up; most programs resolve a name only when they connect, so restart it during the fault";
    match fault {
        Io(IoFault::ReadError) => (
            "failed read",
            "read nothing from its disk; many servers read only when they start, so restart it during the fault",
        ),
        Io(IoFault::WriteError { .. }) => ("failed write", "had no write that failed"),
        Io(IoFault::Hang) => ("hung call", "wrote and synced nothing"),
        Address(AddressFault::Change) => ("new address", "kept its address"),
        Address(AddressFault::FailedLookup) => ("failed lookup", NO_LOOKUP),
        Address(AddressFault::StaleLookup) => ("stale lookup", NO_LOOKUP),
        HostFault::Full { .. } => ("refused write", "did not fill its disk"),
        HostFault::TornAppend => ("torn write", "wrote nothing that could have been torn"),
        HostFault::FailSync => ("failed sync", "synced nothing"),
        HostFault::SlowSync { .. } | HostFault::Clock { .. } => ("slow sync", "synced nothing"),
    }
}

/// The effect of a disk fault; `None` for other faults.
fn disk_fault(fault: &Fault) -> Option<HostFault> {
    match fault.spec.effect() {
        // A clock fault's effect is recorded with its injection.
        FaultEffect::Machine(HostFault::Clock { .. }) => None,
        FaultEffect::Machine(host_fault) => Some(host_fault),
        _ => None,
    }
}

/// For each process run of a server in which a write or a sync failed: the time from that failure until it exits. Some
/// systems silently stop participating after such a failure.
pub(super) fn disk_failure_spans<'a>(
    history: &'a OpHistory,
    plan: &Plan,
    lifetimes: &ProcessStates,
) -> Vec<(&'a str, Range<u64>)> {
    // No process survives a torn write.
    let others = [HostFault::TornAppend, HostFault::Io(IoFault::ReadError)];
    let fails = |fault: &&Fault| {
        disk_fault(fault).is_some_and(|fault| {
            fault.is_disk_fault() && fault.is_fatal() && !others.contains(&fault)
        })
    };
    let failing = BTreeSet::from_iter(plan.faults.iter().filter(fails).map(|fault| &fault.id));
    let mut spans: Vec<(&str, Range<u64>)> = Vec::new();
    for hits in history
        .hits
        .iter()
        .filter(|hits| failing.contains(&hits.rule))
    {
        for (server, _) in &hits.links {
            let last = spans.iter().rfind(|(known, _)| known == server);
            if !last.is_some_and(|(_, time)| time.contains(&hits.at_us)) {
                spans.push((server, hits.at_us..lifetimes.next_down(server, hits.at_us)));
            }
        }
    }
    spans
}
