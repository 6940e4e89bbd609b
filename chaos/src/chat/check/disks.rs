//! Checks the servers' WALs on disk after the run: they match the history, and contain everything reported as durable
//! (P2).

use paxosctl_faults::ServerId;
use paxosctl_judge::workloads::Amount;
use paxosctl_node::ids::{Ballot, Slot};
use paxosctl_text::{count, sanitize};

use crate::chat::history::{ChatHistory, HOLE, ServerEventKind};
use crate::saved::result::{
    CheckId, CheckResult, Conclusion, Damage, HeldValue, Outcome, Violation,
};
use crate::under_test::{LogSource, ReplicaLog};

/// A server's log as read from its disk.
#[derive(Debug, Clone)]
pub struct DiskLog {
    /// The chosen values.
    pub log: ReplicaLog,
    /// The last slot with any value, chosen or only accepted.
    pub last: Slot,
    /// The highest ballot promised or accepted.
    pub promised: Ballot,
}

/// Compares the logs now on disk with those in the history. The chosen index on a disk may lag behind the log that its
/// server served, since it is written lazily. But every reported acceptance and promise must be durable, chosen slots
/// must hold the same values, and an unreadable log is a violation. If there are no logs, only the history was kept,
/// and the check is skipped. A log that a fault destroyed is not compared.
pub fn disks(history: &ChatHistory, logs: &[(ServerId, DiskLog)]) -> CheckResult {
    let mut result = CheckResult::new(CheckId::Disks, Conclusion::Holds, String::new());
    if logs.is_empty() {
        result.outcome = Outcome::NotJudged;
        result.evidence = "nodes/ is missing".to_string();
        return result.with_comparisons(0);
    }
    let (mut slots, mut comparisons) = (0, 0);
    for (server, log) in logs {
        if history.ends_damaged(&server.to_string()) {
            continue;
        }
        if let Some(violation) = compare(history, *server, log) {
            result.outcome = Outcome::Violated;
            result.violations.push(Violation {
                property: "disks".to_string(),
                command: history.header.command.clone(),
                ..violation
            });
        }
        // One comparison of what the server reported as durable, and one of each slot that both logs have.
        let replica = history.replicas.iter().find(|r| r.server == *server);
        let shared = replica.map(|replica| replica.values.len().min(log.log.values.len()));
        comparisons += shared.map_or(0, |shared| 1 + shared as u64);
        slots += log.log.values.len() as u64;
    }
    result.evidence = format!(
        "{} on {}",
        count(slots, "slot"),
        count(logs.len() as u64, "disk")
    );
    let amount = Amount::new(
        result.violations.len() as u64,
        "disk",
        "did not hold what the server reported",
    );
    let mut damage = Damage::new(&amount.of(logs.len() as u64));
    let servers = result
        .violations
        .iter()
        .flat_map(|violation| &violation.servers);
    damage.servers = servers.cloned().collect();
    result.with_comparisons(comparisons).with_damage(damage)
}

fn compare(history: &ChatHistory, server: ServerId, disk: &DiskLog) -> Option<Violation> {
    let name = server.to_string();
    let log = &disk.log;
    if let LogSource::Unreadable { reason } = &log.source {
        return Some(Violation {
            message: format!(
                "the log on the disk of {name} cannot be read: {}",
                sanitize(reason)
            ),
            servers: vec![name],
            ..Violation::default()
        });
    }
    let index = history.replicas.iter().position(|r| r.server == server)?;
    if let Some(message) = missing_durable_state(history, index, disk) {
        return Some(Violation {
            message,
            servers: vec![name],
            ..Violation::default()
        });
    }
    let replica = &history.replicas[index];
    if matches!(replica.source, LogSource::Unreadable { .. }) {
        // The history has no log to compare with, which `agreement` reports.
        return None;
    }
    let differs = log
        .values
        .iter()
        .zip(&replica.values)
        .position(|(now, &then)| then == HOLE || history.values[then as usize] != *now)?;
    let slot = differs as u64 + 1;
    let held = |which: &str, value: Option<&paxosctl_node::value::Value>| HeldValue {
        server: format!("{name} {which}"),
        value: value.map_or_else(|| "nothing".to_string(), super::context::value_text),
    };
    Some(Violation {
        message: format!(
            "slot {slot} on the disk of {name} is not what the history says {name} held"
        ),
        slot: Some(slot),
        first_divergence: Some(slot),
        values: vec![
            held("on disk", log.values.get(differs)),
            held(
                "in the history",
                history.values.get(replica.values[differs] as usize),
            ),
        ],
        servers: vec![name],
        ..Violation::default()
    })
}

/// Describes state that the server reported as durable but that is missing from its disk.
fn missing_durable_state(history: &ChatHistory, index: usize, disk: &DiskLog) -> Option<String> {
    let name = &history.replicas[index].name;
    let mut accepted = 0;
    let mut promised = Ballot::ZERO;
    let server = &history.servers[index];
    let last_us = server.recovered_us().unwrap_or(0);
    if history.rolled_back_since(name, last_us) {
        // No process has started on the older copy yet.
        return None;
    }
    let last_disk = server.recoveries.last().map(|r| r.incarnation);
    let mut current_disk = server.recoveries.first().map(|r| r.incarnation);
    for event in &server.events {
        let ballot = match event.what {
            ServerEventKind::Recovered(index) => {
                let recovery = &server.recoveries[index as usize];
                current_disk = Some(recovery.incarnation);
                if recovery.is_older {
                    (accepted, promised) = (0, Ballot::ZERO);
                }
                continue;
            }
            // Ignore events from an earlier disk.
            _ if current_disk != last_disk => continue,
            ServerEventKind::Accepted(of) => {
                accepted = accepted.max(u64::from(of.slot));
                of.ballot
            }
            ServerEventKind::Promised(ballot) => ballot,
            _ => continue,
        };
        promised = promised.max(history.ballots[ballot as usize]);
    }
    if disk.last.0 < accepted {
        return Some(format!(
            "{name} reported that slot {accepted} was accepted and durable, and the log on its \
             disk ends at slot {}",
            disk.last
        ));
    }
    (disk.promised < promised).then(|| {
        format!(
            "{name} reported that ballot {promised} was promised and durable, and the log on its \
             disk knows none above {}",
            disk.promised
        )
    })
}
