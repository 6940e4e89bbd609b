//! Checks that a server stops after a failed write or fsync: nothing that it reports afterwards can be known to be
//! durable (P2).

use std::collections::BTreeSet;

use paxosctl_text::{count, sanitize};

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::ServerEventKind;
use crate::saved::result::{CheckId, CheckResult, Violation};
use crate::under_test::Action;

/// Writes that completed before the failure may still be reported, at up to this many distinct times.
const MAX_LATE_REPORTS: usize = 2;

/// Returns `None` if no fatal disk fault was injected.
pub(crate) fn check(context: &ChatContext) -> Option<CheckResult> {
    let mut findings = Findings::new(context, CheckId::FailedDisk);
    let history = context.history;
    let rules = history
        .actions
        .iter()
        .filter_map(|line| match &line.action {
            Action::Machine { rules } => Some(rules),
            _ => None,
        });
    let fatal_rules: BTreeSet<&str> = rules
        .flatten()
        .filter(|rule| rule.what.is_fatal())
        .map(|rule| rule.id.as_str())
        .collect();
    if fatal_rules.is_empty() {
        return None;
    }
    let mut failures = 0;
    for (index, server) in history.servers.iter().enumerate() {
        let name = &history.header.servers[index];
        let Some(node) = history.node(name) else {
            continue;
        };
        for hit in &node.machine.strikes {
            if !fatal_rules.contains(hit.rule.as_str()) || hit.hits > 1 {
                continue;
            }
            failures += 1;
            let from = server
                .events
                .partition_point(|event| event.at_us <= hit.at_us);
            let mut report_times: Vec<u64> = server.events[from..]
                .iter()
                .take_while(|event| {
                    !matches!(
                        event.what,
                        ServerEventKind::Started | ServerEventKind::Recovered(_)
                    )
                })
                .filter(|event| {
                    matches!(
                        event.what,
                        ServerEventKind::Promised(_)
                            | ServerEventKind::Accepted(_)
                            | ServerEventKind::ChosenOnDisk(_)
                    )
                })
                .map(|event| event.at_us)
                .collect();
            report_times.dedup();
            if report_times.len() > MAX_LATE_REPORTS {
                findings.violate(|| Violation {
                    message: format!(
                        "{name} kept running after its disk failed ({}), and reported writes as durable at {}",
                        sanitize(&hit.what),
                        count(report_times.len() as u64, "later time"),
                    ),
                    servers: vec![name.clone()],
                    at_us: Some(report_times[MAX_LATE_REPORTS]),
                    ..Violation::default()
                });
            }
        }
    }
    findings.count_as(failures, "disk error", "did not stop the server");
    Some(findings.finish(failures, count(failures, "failed disk")))
}
