//! Checks that a server votes with only one disk, and only after every member has confirmed that disk, so that it never
//! votes on lost state (P2; "Paxos Made Simple", section 2.5: acceptors have stable storage). Also checks that a server
//! gets a new WAL or loses its vote only after a disk fault.

use paxosctl_text::count;

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::ServerEventKind;
use crate::saved::result::{CheckId, CheckResult, ReasonCode, Violation};

/// Voting state of a server's current disk.
#[derive(Clone, Copy)]
struct VoterState {
    incarnation: u64,
    formed: bool,
    barred: bool,
}

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Voters);
    let history = context.history;
    let (mut runs, mut comparisons) = (0, 0);
    let mut all_wiped = false;
    for (index, server) in history.servers.iter().enumerate() {
        let name = &history.header.servers[index];
        let mut disk: Option<VoterState> = None;
        // The disk with which the server first voted.
        let mut voted_with = None;
        let damaged_us = context.connectivity.damaged_us(index).unwrap_or(u64::MAX);
        for event in &server.events {
            let vote = match event.what {
                ServerEventKind::Recovered(index) => {
                    let recovery = &server.recoveries[index as usize];
                    runs += 1;
                    comparisons += u64::from(disk.is_some() && event.at_us < damaged_us);
                    if disk.is_some_and(|disk| disk.incarnation != recovery.incarnation)
                        && event.at_us < damaged_us
                    {
                        findings.violate_with(Some(event.at_us), || {
                            format!(
                                "{name} restarted with a different log, although no fault had touched its disk: \
                                 it forgot everything"
                            )
                        });
                    }
                    disk = Some(VoterState {
                        incarnation: recovery.incarnation,
                        formed: recovery.formed,
                        barred: false,
                    });
                    continue;
                }
                ServerEventKind::Formed => {
                    if let Some(disk) = &mut disk {
                        disk.formed = true;
                        disk.barred &= !context.epochs.joined(index, disk.incarnation);
                    }
                    continue;
                }
                ServerEventKind::NotVoting => {
                    // The server was removed. Its earlier acceptances may be recorded only later.
                    if disk.is_some_and(|disk| context.epochs.has_left(index, disk.incarnation)) {
                        continue;
                    }
                    if event.at_us < damaged_us {
                        findings.violate_with(Some(event.at_us), || {
                            format!("{name} stopped voting, although no fault had touched its disk")
                        });
                    }
                    if let Some(disk) = &mut disk {
                        disk.barred = true;
                    }
                    continue;
                }
                ServerEventKind::Promised(ballot) => Vote::Promised(ballot),
                ServerEventKind::Accepted(accepted) => {
                    Vote::Accepted(accepted.slot, accepted.ballot)
                }
                ServerEventKind::Started
                | ServerEventKind::Chosen(_)
                | ServerEventKind::ChosenOnDisk(_)
                | ServerEventKind::Members(_)
                | ServerEventKind::Leading(_)
                | ServerEventKind::SteppedDown(_) => continue,
            };
            let Some(disk) = disk else { continue };
            let first = *voted_with.get_or_insert(disk.incarnation);
            let is_other_disk =
                disk.incarnation != first && !context.epochs.joined(index, disk.incarnation);
            if is_other_disk && context.is_after_total_loss(event.at_us) {
                all_wiped = true;
                continue;
            }
            comparisons += 1;
            let problem = if is_other_disk {
                "with a different disk than before: its earlier promises are lost"
            } else if disk.barred {
                "though it had found that it may not vote"
            } else if !disk.formed {
                "before every member had confirmed its disk"
            } else {
                continue;
            };
            let ballot_of = |ballot: u32| history.ballots[ballot as usize];
            findings.violate(|| Violation {
                message: match vote {
                    Vote::Promised(ballot) => {
                        format!("{name} promised {} {problem}", ballot_of(ballot))
                    }
                    Vote::Accepted(slot, ballot) => format!(
                        "{name} accepted slot {slot} in ballot {} {problem}",
                        ballot_of(ballot)
                    ),
                },
                servers: vec![name.clone()],
                at_us: Some(event.at_us),
                ..Violation::default()
            });
        }
    }
    if runs == 0 {
        return findings.skipped("no server reported its recovered state");
    }
    if all_wiped {
        findings.undecided(
            ReasonCode::DisksLost,
            "the disks of all servers were changed: no server remembers another's disk".to_string(),
        );
    }
    findings.count_as(
        None,
        "protocol event",
        "broke the rule of one disk per voter",
    );
    let non_voting = history.servers.iter().filter(|s| s.not_voting.is_some());
    let mut text = count(runs, "process start");
    if runs > 1 {
        text = format!("{runs} process starts");
    }
    text.push_str(&format!(
        " of {}",
        count(history.servers.len() as u64, "server")
    ));
    match non_voting.count() {
        0 => {}
        non_voting => text.push_str(&format!(", {non_voting} not voting")),
    }
    findings.finish(comparisons, text)
}

enum Vote {
    Promised(u32),
    Accepted(u32, u32),
}
