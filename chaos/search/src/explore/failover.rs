//! Measures the failover time from the history of a calibration run.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::subject::is_sharded;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::result::RunResult;
use paxosctl_engine::workload::{OpKind, Operation, Outcome};

/// A period without acknowledgements is a stall if it lasts this long, and this many writes are invoked in it.
const MIN_STALL_US: u64 = 250_000;
const MIN_STALLED_WRITES: usize = 8;

/// An acknowledged write.
struct Write {
    called_us: u64,
    returned_us: u64,
    server: Option<String>,
}

fn is_write(operation: &Operation) -> bool {
    !operation.only_reads() && operation.function != OpKind::Poll
}

/// For each fault of the run, the time from its injection until the system served writes again while the fault lasted.
///
/// That is the earlier of two upper bounds. The first acknowledgement of a later write is late if all sessions are
/// blocked on the faulty server, and the report of a new leader is late by the polling interval of the leader probe.
/// In a sharded system the other shards keep serving, so the first bound is that of the slowest key. A leader
/// that replicates asynchronously keeps acknowledging writes while it is partitioned, which is no failover.
pub fn measure_failover(history: &[u8], plan: &Plan, result: &RunResult) -> Vec<Duration> {
    let is_sharded = is_sharded(plan, plan.cluster.servers);
    let mut writes = BTreeMap::new();
    // By key if the system is sharded.
    let mut acknowledged: BTreeMap<Option<String>, Vec<Write>> = BTreeMap::new();
    let mut calls: BTreeMap<Option<String>, Vec<u64>> = BTreeMap::new();
    let mut leaders = Vec::new();
    let lines = history.split(|byte| *byte == b'\n');
    for line in lines.filter_map(|line| Line::read(line).ok()) {
        match line {
            Line::Call(call) if is_write(&call.operation) => {
                let key = call.operation.key.filter(|_| is_sharded);
                let key = key.map(|key| key.to_string());
                calls.entry(key.clone()).or_default().push(call.at_us);
                acknowledged.entry(key.clone()).or_default();
                writes.insert(call.id, (key, call.at_us));
            }
            Line::Return(response) if response.outcome == Outcome::Ok => {
                if let Some((key, called_us)) = writes.remove(&response.id) {
                    acknowledged.entry(key).or_default().push(Write {
                        called_us,
                        returned_us: response.at_us,
                        server: response.server,
                    });
                }
            }
            Line::Leader {
                at_us,
                server: Some(server),
            } => leaders.push((at_us, server)),
            _ => {}
        }
    }
    if result.is_chat() {
        // The chat's history has messages instead of operations, and its clients retry until they are acknowledged.
        let stall = result.traffic.longest_gap_us;
        return Vec::from_iter(stall.map(Duration::from_micros));
    }
    // A key that is seldom written would look unavailable. One that is seldom acknowledged may really be so.
    let most = calls.values().map(Vec::len).max().unwrap_or(0);
    acknowledged.retain(|key, _| calls[key].len() * 5 >= most);
    // A write that was invoked just after the injection began may still have reached the old leader.
    const INJECTION_US: u64 = 50_000;
    let faults = result.faults.iter().filter(|fault| fault.bit);
    let times = faults.filter_map(|fault| {
        let (from_us, healed_us) = (fault.fired_at_us, fault.healed_at_us?);
        let before = leaders.iter().rfind(|(at_us, _)| *at_us <= from_us);
        let is_later = |write: &&Write| {
            write.called_us > from_us + INJECTION_US
                && before.is_none_or(|(_, old)| write.server.as_ref() != Some(old))
        };
        let served = acknowledged.iter().map(|(key, writes)| {
            let later = writes
                .iter()
                .filter(is_later)
                .map(|write| write.returned_us);
            end_of_stall(from_us..healed_us, later, &calls[key])
        });
        let elected = leaders.iter().filter(|(at_us, server)| {
            *at_us > from_us && before.is_some_and(|(_, old)| old != server)
        });
        let ends = (served.max().into_iter()).chain(elected.map(|(at_us, _)| *at_us));
        let end_us = ends.min()?;
        (end_us < healed_us).then(|| Duration::from_micros(end_us - from_us))
    });
    times.collect()
}

/// The end of the longest stall during a fault. It need not begin with the fault: servers that hold a lease go on
/// acknowledging writes until it expires.
fn end_of_stall(fault: Range<u64>, acks: impl Iterator<Item = u64>, calls: &[u64]) -> u64 {
    let acks = acks.filter(|at_us| fault.contains(at_us));
    let ends: Vec<u64> = acks.chain([fault.end]).collect();
    let gaps = ends.windows(2).map(|pair| pair[0]..pair[1]);
    let length = |gap: &Range<u64>| gap.end.saturating_sub(gap.start);
    let stalls = gaps.filter(|gap| {
        length(gap) >= MIN_STALL_US
            && calls.iter().filter(|at_us| gap.contains(at_us)).count() >= MIN_STALLED_WRITES
    });
    let longest = stalls.chain(Some(fault.start..ends[0])).max_by_key(length);
    longest.map_or(fault.end, |stall| stall.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgements_before_a_stall_are_no_failover() {
        let end_ms = |acks: &[u64], interval_us| {
            let calls: Vec<u64> = (0..3_000_000).step_by(interval_us).collect();
            end_of_stall(0..3_000_000, acks.iter().map(|ms| ms * 1000), &calls) / 1000
        };
        assert_eq!(end_ms(&[60, 200, 2000, 2900], 20_000), 2000);
        assert_eq!(end_ms(&[60, 200, 3500], 20_000), 3000);
        assert_eq!(end_ms(&[1500, 2000, 2900], 20_000), 1500);
        assert_eq!(end_ms(&[60, 1060, 2060], 1_000_000), 60);
    }
}
