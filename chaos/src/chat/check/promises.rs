//! Checks phase 1: a leader counted promises from a quorum of distinct servers, each of which had made that promise
//! durable by then ("Paxos Made Simple", section 2.2; "The Part-Time Parliament", B2).

use std::collections::HashMap;

use paxosctl_text::count;

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::{ChatHistory, ServerEventKind};
use crate::saved::result::{CheckId, CheckResult};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Promises);
    let history = context.history;
    if context.is_cut_short() {
        return findings.skipped("the history is truncated");
    }
    let promised = promised_at(history);
    let mut led = 0;
    let mut promises = 0;
    for (index, server) in history.servers.iter().enumerate() {
        let name = &history.header.servers[index];
        for event in &server.events {
            let ServerEventKind::Leading(leading) = event.what else {
                continue;
            };
            let leading = &server.leaderships[leading as usize];
            let ballot = history.ballots[leading.ballot as usize];
            led += 1;
            let mut violate = |message| findings.violate_by(name, event.at_us, message);
            let mut by = leading.promised_by.clone();
            by.sort_unstable();
            by.dedup();
            let mut disks = Vec::new();
            for server in &by {
                promises += 1;
                let known = history.replicas.iter().position(|r| r.server == *server);
                let problem = match known {
                    None => "is not a server of this cluster",
                    Some(index) => match promised.get(&(index, leading.ballot)) {
                        Some(by_then) if by_then[0].0 <= event.at_us => {
                            let by_then = by_then.iter().filter(|(at_us, _)| *at_us <= event.at_us);
                            disks.extend(by_then.map(|&(_, disk)| (index, disk)));
                            continue;
                        }
                        Some(_) => "had it on disk only later",
                        None => "never had it on disk",
                    },
                };
                violate(format!(
                    "{name} led in ballot {ballot} with a promise of {server}, which {problem}"
                ));
            }
            for epoch in context.epochs.open_after(leading.after.into()) {
                let number = match context.epochs.is_single() {
                    true => by.len(),
                    false => disks
                        .iter()
                        .filter(|disk| epoch.voters.contains(disk))
                        .count(),
                };
                if number < epoch.quorum_size() {
                    violate(format!(
                        "{name} led in ballot {ballot} with the promises of {}; {}",
                        count(number as u64, "server"),
                        context.quorum_text(epoch.from)
                    ));
                }
            }
        }
    }
    if led == 0 {
        return findings.skipped("no server led");
    }
    findings.count_as(
        None,
        "quorum error",
        &format!("occurred in {}", count(led, "leader election")),
    );
    findings.finish(
        promises,
        format!(
            "{} for {}",
            count(promises, "promise"),
            count(led, "leadership")
        ),
    )
}

/// For each server and ballot: the time of the first recorded promise on each disk. A server that crashed between the
/// write and the event reports the promise in its recovery.
fn promised_at(history: &ChatHistory) -> HashMap<(usize, u32), Vec<(u64, u64)>> {
    let mut promised = HashMap::new();
    for (index, server) in history.servers.iter().enumerate() {
        let mut disk = server.recoveries.first().map_or(0, |r| r.incarnation);
        for event in &server.events {
            let ballot = match event.what {
                ServerEventKind::Promised(ballot) => ballot,
                ServerEventKind::Recovered(index) => {
                    let recovery = &server.recoveries[index as usize];
                    disk = recovery.incarnation;
                    recovery.promised
                }
                _ => continue,
            };
            let known: &mut Vec<(u64, u64)> = promised.entry((index, ballot)).or_default();
            if known.iter().all(|(_, other)| *other != disk) {
                known.push((event.at_us, disk));
            }
        }
    }
    promised
}
