//! Checks acknowledgement latency and other percentiles against the plan's limits (`expect: ack_latency`).

use paxosctl_judge::workloads::Amount;
use paxosctl_text::time;

use super::{CheckBase, Findings, OpenRequest};
use crate::check::spec::{CheckSpec, Timing};
use crate::plan::AckLatency;
use crate::saved::history::micros;
use crate::saved::result::ReasonCode::NoTraffic;
use crate::saved::result::{CheckResult, Latency};

/// Latencies in ascending order, each with the number of times that it occurred.
pub(crate) trait Latencies: Iterator<Item = (u64, u64)> + Clone {}

impl<T: Iterator<Item = (u64, u64)> + Clone> Latencies for T {}

/// Ascending latencies that each occurred once.
pub(crate) fn once_each(sorted: &[u64]) -> impl Latencies {
    sorted.iter().map(|&latency_us| (latency_us, 1))
}

/// `sorted` holds all latencies from sending to acknowledgement.
pub(crate) fn check(
    base: &CheckBase,
    sorted: impl Latencies,
    requests: impl Iterator<Item = OpenRequest>,
) -> Vec<CheckResult> {
    let expected = base.plan.expect.ack_latency;
    let mut checks = check_limits(
        base,
        Timing::AckLatency,
        expected,
        "acknowledged request",
        sorted,
    );
    // One request violates the maximum, which is checked last. A percentile is known only at the end.
    if let Some(limit_us) = expected.max.map(micros)
        && let Some(damage) = checks.last_mut().and_then(|check| check.damage.as_mut())
    {
        let slow =
            requests.filter(|request| request.acked && request.to_us > request.from_us + limit_us);
        damage.first_observed_us = slow.map(|request| request.from_us + limit_us).min();
    }
    checks
}

/// Compares the percentiles of `sorted`, which holds one latency per `unit`, with the `expected` limits.
pub(crate) fn check_limits(
    base: &CheckBase,
    timing: Timing,
    expected: AckLatency,
    unit: &'static str,
    sorted: impl Latencies,
) -> Vec<CheckResult> {
    if expected == AckLatency::default() {
        return Vec::new();
    }
    let limits = [expected.p50, expected.p95, expected.p99, expected.max];
    let measured = weighted_latency(sorted.clone())
        .map(|all| [all.p50_us, all.p95_us, all.p99_us, all.max_us]);
    let mut results = Vec::new();
    for (index, (check, limit)) in CheckSpec::timed_by(timing).zip(limits).enumerate() {
        let Some(limit_us) = limit.map(micros) else {
            continue;
        };
        let mut findings = Findings::new(base, check);
        let Some(measured_us) = measured.map(|measured| measured[index]) else {
            findings.undecided(NoTraffic, "nothing was acknowledged".to_string());
            results.push(findings.finish(0, String::new()));
            continue;
        };
        if measured_us > limit_us {
            let name = ["p50", "p95", "p99", "max"][index];
            findings.violate_with(None, || {
                format!(
                    "{name} is {}; the limit is {}",
                    time(measured_us),
                    time(limit_us)
                )
            });
            let slow = total(sorted.clone().filter(|(took_us, _)| *took_us > limit_us));
            let predicate = format!("took longer than {}", time(limit_us));
            findings.set_amount(Amount::new(slow, unit, &predicate).of(total(sorted.clone())));
        }
        let sign = if measured_us > limit_us { ">" } else { "≤" };
        let summary = format!("{} {sign} {}", time(measured_us), time(limit_us));
        results.push(findings.finish(1, summary));
    }
    results
}

/// Summarizes ascending latencies as percentiles.
pub(crate) fn latency(sorted: &[u64]) -> Option<Latency> {
    weighted_latency(once_each(sorted))
}

pub(crate) fn weighted_latency(sorted: impl Latencies) -> Option<Latency> {
    Some(Latency {
        p50_us: percentile(sorted.clone(), 0.5)?,
        p95_us: percentile(sorted.clone(), 0.95)?,
        p99_us: percentile(sorted.clone(), 0.99)?,
        max_us: percentile(sorted, 1.0)?,
    })
}

fn total(latencies: impl Latencies) -> u64 {
    latencies.map(|(_, count)| count).sum()
}

/// Nearest-rank percentile: the smallest value that at least `share` of all values do not exceed.
fn percentile(mut sorted: impl Latencies, share: f64) -> Option<u64> {
    let (rank, mut seen) = ((share * total(sorted.clone()) as f64).ceil() as u64, 0);
    sorted.find_map(|(latency_us, count)| {
        seen += count;
        (seen >= rank).then_some(latency_us)
    })
}

#[cfg(test)]
mod tests {
    use super::{once_each, percentile};

    #[test]
    fn percentiles_are_exact_ranks() {
        let data: Vec<u64> = (1..=100).collect();
        assert_eq!(percentile(once_each(&data), 0.5), Some(50));
        assert_eq!(percentile(once_each(&data), 0.95), Some(95));
        assert_eq!(percentile(once_each(&data), 0.99), Some(99));
        assert_eq!(percentile(once_each(&data), 1.0), Some(100));
        assert_eq!(percentile(once_each(&[7]), 0.5), Some(7));
        assert_eq!(percentile(once_each(&[1, 2]), 0.5), Some(1));
        assert_eq!(percentile(once_each(&[1, 2]), 0.51), Some(2));
        assert_eq!(percentile(once_each(&[]), 0.5), None);
        assert_eq!(percentile([(1, 98), (9, 2)].into_iter(), 0.99), Some(9));
    }
}
