//! Checks the ballot rules. A server's promise never decreases, even across a restart; it accepts nothing below its
//! promise; and each ballot is opened once, and leads once, at its own server only ("The Part-Time Parliament", section
//! 2.2, B1 to B3; "Paxos Made Simple", P1a).
//!
//! After a fault rolled its WAL back, a server cannot know what it promised since. It still must not vote against those
//! promises.

use std::collections::BTreeMap;

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::ServerEventKind;
use crate::saved::result::{CheckId, CheckResult};
use paxosctl_node::ids::Ballot;
use paxosctl_text::count;

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Ballots);
    let history = context.history;
    let (mut events, mut comparisons) = (0, 0);
    // The first server that led in each ballot.
    let mut leaders: BTreeMap<Ballot, usize> = BTreeMap::new();
    for (index, server) in history.servers.iter().enumerate() {
        let name = &history.header.servers[index];
        let me = history.replicas[index].server;
        events += server.events.len() as u64;
        let ballot_of = |number: u32| history.ballots[number as usize];
        // State per disk: a new disk has made no promise, and does not vote either; see `voters`.
        let mut other_disks: BTreeMap<u64, (Ballot, Ballot)> = BTreeMap::new();
        let mut disk = server.recoveries.first().map_or(0, |r| r.incarnation);
        let mut promised = Ballot::ZERO;
        // The promise that the WAL must hold. Lower than `promised` after a rollback.
        let mut durable = Ballot::ZERO;
        for event in &server.events {
            let mut violate = |message| findings.violate_by(name, event.at_us, message);
            match event.what {
                ServerEventKind::Recovered(index) => {
                    let recovery = &server.recoveries[index as usize];
                    if recovery.incarnation != disk {
                        other_disks.insert(disk, (promised, durable));
                        disk = recovery.incarnation;
                        (promised, durable) = other_disks.remove(&disk).unwrap_or_default();
                    }
                    let recovered = ballot_of(recovery.promised);
                    if recovered < durable && !recovery.is_older {
                        violate(format!(
                            "{name} restarted with the promise {recovered}, having promised {durable} before: it forgot"
                        ));
                    }
                    durable = recovered;
                    promised = promised.max(recovered);
                }
                ServerEventKind::Promised(ballot) => {
                    let ballot = ballot_of(ballot);
                    if ballot < promised {
                        violate(format!("{name} promised {ballot} after {promised}"));
                    } else if ballot == promised && ballot.owner() == Some(me) {
                        violate(format!("{name} opened its ballot {ballot} a second time"));
                    }
                    promised = promised.max(ballot);
                    durable = durable.max(ballot);
                }
                ServerEventKind::Accepted(accepted) => {
                    let ballot = ballot_of(accepted.ballot);
                    if ballot < promised {
                        violate(format!(
                            "{name} accepted slot {} in ballot {ballot} after it had promised {promised}",
                            accepted.slot
                        ));
                    }
                    // Accepting in a ballot implies promising it.
                    promised = promised.max(ballot);
                    durable = durable.max(ballot);
                }
                ServerEventKind::Leading(leading) => {
                    let ballot = ballot_of(server.leaderships[leading as usize].ballot);
                    if ballot.owner() != Some(me) {
                        violate(format!(
                            "{name} leads in ballot {ballot}, which is not its own"
                        ));
                    }
                    if let Some(first) = leaders.insert(ballot, index)
                        && !context.is_after_total_loss(event.at_us)
                    {
                        violate(format!(
                            "{name} leads in ballot {ballot}, in which {} led before",
                            history.header.servers[first]
                        ));
                    }
                }
                ServerEventKind::Started
                | ServerEventKind::Formed
                | ServerEventKind::NotVoting
                | ServerEventKind::Chosen(_)
                | ServerEventKind::ChosenOnDisk(_)
                | ServerEventKind::Members(_)
                | ServerEventKind::SteppedDown(_) => continue,
            }
            comparisons += 1;
        }
    }
    if events == 0 {
        return findings.skipped("no protocol records");
    }
    findings.count_as(comparisons, "protocol event", "broke a ballot rule");
    findings.finish(
        comparisons,
        format!(
            "{} of {}, {} led",
            count(events, "record"),
            count(history.servers.len() as u64, "server"),
            count(leaders.len() as u64, "ballot")
        ),
    )
}
