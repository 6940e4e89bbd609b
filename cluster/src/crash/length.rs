//! Decides how long a recording lasts.
//!
//! With `may_lose`, the plan's last loads are the *idle tail*: bursts of writes, with longer idle periods between them.
//! It exposes a store that syncs only when further writes arrive, after some number of them or some time.

use std::time::Duration;

use paxosctl_engine::plan::{Arrivals, Burst, Plan, Traffic, TrafficAction};
use paxosctl_engine::workload::OpMix;

/// The longest `may_lose` that a recording outlasts, and the limit of further recordings.
const MAX_LENGTH: Duration = Duration::from_secs(300);
/// Bounds of the time for which a recording continues after its first write must be durable.
const MIN_TAIL: Duration = Duration::from_secs(3);
const MAX_TAIL: Duration = Duration::from_secs(15);
/// Acknowledged writes that are enough for a first recording.
const ENOUGH_WRITES: usize = 50;
/// The share of a small load's operations that must be acknowledged writes.
const WRITE_SHARE: f64 = 1.0 / 3.0;
/// The limit to which a recording is extended for lack of writes.
const MAX_THIN_LENGTH: Duration = Duration::from_secs(60);
/// The largest factor between the lengths of two successive recordings.
const GROWTH: f64 = 3.0;
/// The factor below which a further recording would add too little.
const MIN_GROWTH: f64 = 1.5;
/// Operations of a load that is extended beyond [`MAX_THIN_LENGTH`]. Each is checked again for every crash state.
const MAX_OPERATIONS: f64 = 20_000.0;
/// The time by which an idle period exceeds `may_lose`.
const IDLE_MARGIN: Duration = Duration::from_millis(900);
/// The writes of each burst of the idle tail, and whether they are concurrent.
///
/// Concurrent writes arrive closest together, but their unknown order can hide a lost update. Of two writes, only the
/// first finds that much time has passed. A single write cannot complete a batch if the previous burst did. The last
/// burst provides the crash points after the last idle period.
const BURSTS: [(u32, bool); 4] = [(32, true), (2, false), (1, false), (7, false)];

/// The length of each idle period; `None` if the plan's recording has no idle tail.
fn idle_period(plan: &Plan) -> Option<Duration> {
    let may_lose = plan.system.description()?.crash.may_lose;
    is_testable(may_lose).then(|| may_lose + IDLE_MARGIN)
}

fn is_testable(may_lose: Duration) -> bool {
    !may_lose.is_zero() && may_lose <= MAX_LENGTH
}

/// The traffic before the idle tail.
fn main_loads(plan: &Plan) -> &[Traffic] {
    let tail = idle_period(plan).map_or(0, |_| BURSTS.len());
    &plan.traffic[..plan.traffic.len().saturating_sub(tail)]
}

/// Appends the idle tail, if the system has a window of data loss.
pub(super) fn add_idle_tail(plan: &mut Plan) {
    let last = plan.traffic.iter().max_by_key(|traffic| traffic.ends());
    let (Some(period), Some(last)) = (idle_period(plan), last) else {
        return;
    };
    let TrafficAction::Load { mut load, .. } = last.what.clone() else {
        return;
    };
    let (end, line, clients) = (last.ends(), last.line, load.clients);
    (load.arrivals, load.rate) = (Arrivals::Steady, None);
    load.lasts = period + IDLE_MARGIN / 2;
    let work = load.work.get_or_insert_with(|| OpMix {
        keys: 1,
        zipf: None,
        is_pinned: false,
        mix: plan.workload.functions().iter().map(|f| (*f, 1)).collect(),
    });
    let write = work.mix.iter().find(|(kind, _)| !kind.is_read_only());
    work.mix = Vec::from_iter(write.or(work.mix.first()).copied());
    for (index, &(of, is_concurrent)) in BURSTS.iter().enumerate() {
        let mut load = load.clone();
        load.clients = if is_concurrent { clients } else { 1 };
        load.burst = Some(Burst {
            of,
            every_ms: period.as_millis() as u64,
        });
        let name = unused_name(plan);
        plan.traffic.push(Traffic {
            at: tail_start(end, period, index),
            line,
            what: TrafficAction::Load { name, load },
        });
    }
}

fn unused_name(plan: &Plan) -> String {
    let is_taken = |new: &String| {
        (plan.traffic.iter())
            .any(|it| matches!(&it.what, TrafficAction::Load { name, .. } if name == new))
    };
    let mut names = (1..).map(|number| format!("load{number}"));
    names.find(|name| !is_taken(name)).expect("endless")
}

/// The start of the load for the burst with this index, which comes one period later.
fn tail_start(load_end: Duration, period: Duration, index: usize) -> Duration {
    load_end.saturating_sub(period) + period * index as u32
}

/// The time at which the last load before the idle tail ends.
pub fn load_end(plan: &Plan) -> Duration {
    let ends = main_loads(plan).iter().map(|traffic| traffic.ends());
    ends.max().unwrap_or_default()
}

/// Makes the loads that end last go on until `end`, and postpones the idle tail. Returns whether that changed any.
pub fn extend_loads(plan: &mut Plan, end: Duration) -> bool {
    let last = load_end(plan);
    let mut is_changed = false;
    let (tail, period) = (main_loads(plan).len(), idle_period(plan));
    for (index, traffic) in plan.traffic.iter_mut().enumerate().filter(|_| last < end) {
        if let Some(period) = period.filter(|_| index >= tail) {
            traffic.at = tail_start(end, period, index - tail);
        } else if let TrafficAction::Load { load, .. } = &mut traffic.what
            && traffic.at + load.lasts == last
        {
            load.lasts = end - traffic.at;
            if end > MAX_THIN_LENGTH && load.burst.is_none() {
                let limit = (MAX_OPERATIONS / end.as_secs_f64()).ceil();
                load.rate = Some(load.rate.map_or(limit, |rate| rate.min(limit)));
            }
            is_changed = true;
        }
    }
    is_changed
}

/// The length at which a recording outlasts `may_lose`. `None` if there is no window, or it is too long.
pub(super) fn outlasting(may_lose: Duration, first_write: Duration) -> Option<Duration> {
    is_testable(may_lose).then(|| first_write + may_lose + (may_lose / 4).clamp(MIN_TAIL, MAX_TAIL))
}

/// The number of acknowledged writes that a recording of this plan needs.
pub fn min_writes(plan: &Plan) -> usize {
    let planned = main_loads(plan).iter().map(|traffic| match &traffic.what {
        TrafficAction::Load { load, .. } => {
            (load.rate).map_or(f64::INFINITY, |rate| rate * load.lasts.as_secs_f64())
        }
        _ => 0.0,
    });
    ((planned.sum::<f64>() * WRITE_SHARE) as usize).min(ENOUGH_WRITES)
}

/// The length that a recording needs, if one of `length` whose writes were acknowledged at `acks` was too short: it has
/// fewer than `min_writes`, or its writes began too late to outlast `may_lose`.
pub fn needed_length(
    length: Duration,
    acks: &[Duration],
    min_writes: usize,
    may_lose: Duration,
) -> Option<Duration> {
    let (first, last) = (*acks.first()?, *acks.last()?);
    let for_window = outlasting(may_lose, first).filter(|_| last < first + may_lose);
    let for_writes = (acks.len() < min_writes).then(|| {
        let factor = MIN_GROWTH * min_writes as f64 / acks.len() as f64;
        length.mul_f64(factor.min(GROWTH)).min(MAX_THIN_LENGTH)
    });
    for_window.max(for_writes).filter(|needed| *needed > length)
}

/// The length of the recording that follows one of `length`, if `time_left` allows one. `overhead` is the time that a
/// recording takes beyond its load. Half of the time is kept for testing.
pub fn further_length(
    length: Duration,
    overhead: Duration,
    time_left: Duration,
) -> Option<Duration> {
    let affordable = (time_left / 2).saturating_sub(overhead);
    let next = length.mul_f64(GROWTH).min(affordable).min(MAX_LENGTH);
    let next = Duration::from_secs(next.as_secs());
    (next > length && next >= length.mul_f64(MIN_GROWTH)).then_some(next)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::crash::recording_plan;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_recording_outlasts_a_window_of_up_to_five_minutes() {
        for (may_lose, length, idle_seconds) in [
            ("0s", 5, None),
            ("2s", 5, Some(9)),
            ("60s", 75, Some(183)),
            ("5m", 315, Some(903)),
            ("1h", 5, None),
        ] {
            let text = format!(
                "version: 1\nsystem: {{use: sqlite, crash: {{may_lose: {may_lose}}}}}\ncluster: {{servers: 1}}\n"
            );
            let plan = paxosctl_engine::plan::parse(Path::new("a.yaml"), &text).expect("a plan");
            let plan = recording_plan(plan, None);
            assert_eq!(load_end(&plan), seconds(length));
            let idle = plan.traffic[1..]
                .last()
                .map(|tail| tail.ends() - seconds(length));
            assert_eq!(idle.map(|it| it.as_secs()), idle_seconds);
        }
    }

    #[test]
    fn some_idle_period_follows_an_incomplete_batch() {
        let (_, before_idle) = BURSTS.split_last().expect("bursts");
        for syncs_after_idle in [false, true] {
            for (batch, mut pending) in (2..40).flat_map(|n| (0..n).map(move |k| (n, k))) {
                let is_exposed = before_idle.iter().enumerate().any(|(index, (writes, _))| {
                    pending = match syncs_after_idle && index > 0 {
                        true => writes - 1,
                        false => pending + writes,
                    };
                    pending % batch != 0
                });
                assert!(is_exposed, "batches of {batch}");
            }
        }
    }

    #[test]
    fn too_few_or_too_late_writes_need_a_longer_recording() {
        let needed = |acks: &[u64], min_writes, may_lose| {
            let acks: Vec<Duration> = acks.iter().copied().map(seconds).collect();
            needed_length(seconds(6), &acks, min_writes, seconds(may_lose)).map(|it| it.as_secs())
        };
        assert_eq!(needed(&[1, 3, 5], 3, 2), None);
        assert_eq!(needed(&[1, 3, 5], 4, 0), Some(12));
        assert_eq!(needed(&[1, 3, 5], 50, 0), Some(18));
        assert_eq!(needed(&[4, 5, 5], 3, 2), Some(9));
        assert_eq!(needed(&[4, 5, 5], 3, 3600), None);
    }

    #[test]
    fn a_further_recording_is_longer_and_leaves_time_to_test_it() {
        let next = |left| further_length(seconds(5), seconds(1), seconds(left));
        assert_eq!(next(100), Some(seconds(15)));
        assert_eq!(next(20), Some(seconds(9)));
        assert_eq!(next(12), None);
    }
}
