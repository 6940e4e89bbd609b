//! Checks that reads are linearizable: a read sees every message that was acknowledged, read or delivered anywhere
//! before its invocation, and none that was sent after its completion (Herlihy and Wing 1990).

use paxosctl_text::{count, timestamp, truncate};

use super::context::ChatContext;
use super::damage::Marks;
use super::findings::Findings;
use crate::saved::result::{CheckId, CheckResult, Violation};

/// An observation that the chat had at least this length.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LengthWitness {
    at_us: u64,
    length: u64,
    kind: WitnessKind,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WitnessKind {
    Acknowledged,
    Read,
    Delivered,
}

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    check_marking(context, &mut Marks::default())
}

/// As [`check`], and adds the violating reads to `marks`.
pub(super) fn check_marking(context: &ChatContext, marks: &mut Marks) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Reads);
    let history = context.history;
    let reads: u64 = history.sessions.iter().map(|s| s.reads.len() as u64).sum();
    if reads == 0 {
        return findings.skipped("no reads");
    }
    let known = known(context);
    let sent = SendTimes::new(context);
    let (mut done, mut beyond) = (0, 0);
    for session in &history.sessions {
        for read in &session.reads {
            let Some((done_us, length, server)) = read.done else {
                continue;
            };
            done += 1;
            beyond += u64::from(length > history.chat().len() as u64);
            let before = known.partition_point(|known| known.at_us < read.asked_us);
            let lower_bound = before.checked_sub(1).map(|last| known[last]);
            let contradicts = |lower_bound: &LengthWitness| {
                lower_bound.length > length && !context.is_after_total_loss(done_us)
            };
            let problem = match lower_bound.filter(contradicts) {
                Some(lower_bound) => {
                    let how = match lower_bound.kind {
                        WitnessKind::Acknowledged => "acknowledged",
                        WitnessKind::Read => "read",
                        WitnessKind::Delivered => "delivered to a client",
                    };
                    format!(
                        "index {} was {how} before the read began",
                        lower_bound.length
                    )
                }
                None => match sent.problem(context, length, done_us) {
                    Some(problem) => problem,
                    None => continue,
                },
            };
            let since_us = lower_bound
                .filter(contradicts)
                .map_or(read.asked_us, |known| known.at_us);
            marks.stale.insert((read.asked_us, done_us));
            let name = server.to_string();
            findings.violate_during((done_us, Some(&name)), (since_us, done_us), || Violation {
                message: format!(
                    "{}'s read {} was answered by {server} with {}, but {problem}",
                    truncate(&session.name, 40),
                    read.id,
                    count(length, "message")
                ),
                servers: vec![server.to_string()],
                at_us: Some(done_us),
                ..Violation::default()
            });
        }
    }
    if done == 0 {
        let reason = format!("{} invoked, none answered", count(reads, "read"));
        return findings.skipped(&reason);
    }
    findings.count_as(done, "read", "were not linearizable");
    let comparisons = done;
    let done = count(done, "read");
    findings.report_past_log_end(context, beyond, &done);
    findings.finish(comparisons, format!("{done} answered of {reads}"))
}

/// The observed lengths in time order, strictly increasing.
fn known(context: &ChatContext) -> Vec<LengthWitness> {
    let history = context.history;
    let mut known: Vec<LengthWitness> = Vec::new();
    known.extend(history.messages.iter().filter_map(|message| {
        let ack = message.ack?;
        Some(LengthWitness {
            at_us: ack.at_us,
            length: ack.index,
            kind: WitnessKind::Acknowledged,
        })
    }));
    keep_increasing(&mut known);
    // A message is nearly always delivered after its acknowledgement, which adds no information.
    let acknowledged = known.len();
    for session in &history.sessions {
        let mut next = 0;
        for delivery in &session.deliveries {
            while next < acknowledged && known[next].at_us <= delivery.at_us {
                next += 1;
            }
            if next == 0 || known[next - 1].length < delivery.index {
                known.push(LengthWitness {
                    at_us: delivery.at_us,
                    length: delivery.index,
                    kind: WitnessKind::Delivered,
                });
            }
        }
        known.extend(session.reads.iter().filter_map(|read| {
            let (at_us, length, _) = read.done?;
            Some(LengthWitness {
                at_us,
                length,
                kind: WitnessKind::Read,
            })
        }));
    }
    keep_increasing(&mut known);
    known
}

/// Sorts by time and keeps only observations that raise the known length.
fn keep_increasing(known: &mut Vec<LengthWitness>) {
    // The input is nearly sorted, which this sort exploits.
    known.sort();
    let mut highest = 0;
    known.retain(|known| {
        let is_new = known.length > highest;
        highest = highest.max(known.length);
        is_new
    });
}

/// For each chat index, the time by which all messages up to it had been sent.
struct SendTimes {
    by_us: Vec<u64>,
    /// All send times, ascending. Usable even if no log could be read.
    times: Vec<u64>,
}

impl SendTimes {
    fn new(context: &ChatContext) -> SendTimes {
        let history = context.history;
        let mut latest = 0;
        let by_us = history
            .chat()
            .iter()
            .map(|applied| {
                let message = history.messages.get(applied.message as usize);
                latest = latest.max(message.map_or(0, |message| message.said_us));
                latest
            })
            .collect();
        let mut times: Vec<u64> = history.messages.iter().map(|m| m.said_us).collect();
        times.sort();
        SendTimes { by_us, times }
    }

    fn problem(&self, context: &ChatContext, length: u64, done_us: u64) -> Option<String> {
        let sent = self.times.partition_point(|&sent_us| sent_us <= done_us) as u64;
        if length > sent {
            return Some(format!(
                "only {} had been sent by then",
                count(sent, "message")
            ));
        }
        if self.by_us.is_empty() {
            // No log could be read.
            return None;
        }
        let index = usize::try_from(length).ok()?.checked_sub(1)?;
        match self.by_us.get(index) {
            None if context.may_be_past_log_end(done_us) => None,
            None => Some(format!(
                "the log has only {}",
                count(context.history.chat().len() as u64, "message")
            )),
            Some(&by_us) if by_us > done_us => Some(format!(
                "one of them was sent only later, at {}",
                timestamp(by_us)
            )),
            Some(_) => None,
        }
    }
}
