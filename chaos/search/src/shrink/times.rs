//! Shrinking passes for time: idle gaps, and the durations of loads and faults.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Candidate, Shrinker};
use paxosctl_engine::plan::{Fault, Plan, TrafficAction};
use paxosctl_engine::units::{format_duration, micros};

/// Granularity of the search, and the minimum duration.
const TIME_STEP: Duration = Duration::from_millis(100);
/// With less time a correct cluster of the chat might not converge, which would be a different failure.
const MIN_SETTLE: Duration = Duration::from_secs(5);
/// Units that times are rounded down to, coarsest first.
const ROUNDING_UNITS: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_millis(500),
    TIME_STEP,
    Duration::from_millis(10),
];

impl Shrinker<'_> {
    pub(super) fn shrink_times(&mut self) {
        self.shorter_loads();
        self.shorter_faults();
        self.remove_gaps();
        self.earlier_faults();
        if !may_shorten_settle(&self.best) {
            return;
        }
        self.minimize_time(self.best.settle, MIN_SETTLE, &|plan, settle| {
            let plan = Plan {
                settle,
                ..plan.clone()
            };
            ("settle".to_owned(), plan)
        });
    }

    /// Minimizes a time. `with` builds the plan for a given time, and names that time.
    fn minimize_time(
        &mut self,
        current: Duration,
        min: Duration,
        with: &dyn Fn(&Plan, Duration) -> Candidate,
    ) {
        self.minimize(
            micros(current),
            micros(min),
            micros(TIME_STEP),
            &|plan, us| {
                let time = Duration::from_micros(us);
                let (of, plan) = with(plan, time);
                (format!("with {of} {}", format_duration(time)), plan)
            },
        );
    }

    fn shorter_loads(&mut self) {
        for index in 0..self.best.traffic.len() {
            let TrafficAction::Load { name, load } = &self.best.traffic[index].what else {
                continue;
            };
            let (name, current) = (name.clone(), load.lasts);
            self.minimize_time(current, TIME_STEP, &|plan, lasts| {
                let mut plan = plan.clone();
                if let TrafficAction::Load { load, .. } = &mut plan.traffic[index].what {
                    load.lasts = lasts;
                }
                (format!("{name} for"), plan)
            });
        }
    }

    /// First tries removing the duration: such a fault is simpler to describe, and is healed when the traffic ends.
    fn shorter_faults(&mut self) {
        for index in 0..self.best.faults.len() {
            let with = |plan: &Plan, change: &dyn Fn(&mut Fault)| {
                let mut plan = plan.clone();
                change(&mut plan.faults[index]);
                plan
            };
            let Fault {
                id, lasts, every, ..
            } = self.best.faults[index].clone();
            if let Some(lasts) = lasts {
                let endless = with(&self.best, &|fault| fault.lasts = None);
                if !self.attempt(&format!("{id} until the end"), endless) {
                    self.minimize_time(lasts, TIME_STEP, &|plan, lasts| {
                        let plan = with(plan, &|fault| fault.lasts = Some(lasts));
                        (format!("{id} for"), plan)
                    });
                }
            }
            if let Some(every) = every {
                self.minimize_time(every, TIME_STEP, &|plan, every| {
                    let plan = with(plan, &|fault| fault.every = Some(every));
                    (format!("{id} every"), plan)
                });
            }
        }
    }

    /// Shortens the gaps in which nothing starts or ends, from last to first.
    fn remove_gaps(&mut self) {
        let mut gap = boundaries(&self.best).len();
        while gap > 0 {
            let boundaries = boundaries(&self.best);
            gap = gap.min(boundaries.len()) - 1;
            let before = match gap {
                0 => Duration::ZERO,
                gap => boundaries[gap - 1],
            };
            let current = boundaries[gap] - before;
            self.minimize_time(current, Duration::ZERO, &|plan, left| {
                let of = format!("the gap after {} cut to", format_duration(before));
                (of, without_time(plan, before, current - left))
            });
        }
    }

    fn earlier_faults(&mut self) {
        for index in 0..self.best.faults.len() {
            let Fault { id, at, .. } = self.best.faults[index].clone();
            self.minimize_time(at, Duration::ZERO, &|plan, at| {
                let mut plan = plan.clone();
                plan.faults[index].at = at;
                (format!("{id} at"), plan)
            });
        }
    }

    pub(super) fn round_times(&mut self) {
        for round in ROUNDING_UNITS {
            let mut plan = self.best.clone();
            times(&mut plan)
                .into_iter()
                .for_each(|time| round_down(time, round));
            let description = format!("with times rounded down to {}", format_duration(round));
            if self.attempt(&description, plan) {
                break;
            }
        }
        for index in 0..times(&mut self.best.clone()).len() {
            for round in ROUNDING_UNITS {
                let mut plan = self.best.clone();
                let Some(time) = times(&mut plan).into_iter().nth(index) else {
                    continue;
                };
                let before = *time;
                round_down(time, round);
                let description = format!(
                    "with {} instead of {}",
                    format_duration(*time),
                    format_duration(before)
                );
                if self.attempt(&description, plan) {
                    break;
                }
            }
        }
    }
}

/// The distinct times at which something starts or ends, excluding zero.
fn boundaries(plan: &Plan) -> Vec<Duration> {
    let traffic = plan.traffic.iter();
    let traffic = traffic.flat_map(|traffic| [traffic.at, traffic.ends()]);
    let faults = plan.faults.iter().flat_map(|fault| {
        let last = fault.last_injection_time();
        [fault.at, last, last + fault.lasts.unwrap_or_default()]
    });
    let boundaries: BTreeSet<Duration> = traffic.chain(faults).collect();
    boundaries
        .into_iter()
        .filter(|moment| !moment.is_zero())
        .collect()
}

/// Cuts `by` out of the plan after `from`: later events move earlier, and anything that spans the cut gets shorter.
fn without_time(plan: &Plan, from: Duration, by: Duration) -> Plan {
    let moved = |at: Duration| match at <= from {
        true => at,
        false => at.saturating_sub(by).max(from),
    };
    let between = |at: Duration, lasts: Duration| moved(at + lasts) - moved(at);
    let mut plan = plan.clone();
    for traffic in &mut plan.traffic {
        if let TrafficAction::Load { load, .. } = &mut traffic.what {
            load.lasts = between(traffic.at, load.lasts);
        }
        traffic.at = moved(traffic.at);
    }
    for fault in &mut plan.faults {
        if fault.times == 1 {
            fault.lasts = fault.lasts.map(|lasts| between(fault.at, lasts));
        }
        fault.at = moved(fault.at);
    }
    plan
}

/// An external system may need all of `settle` to converge: with less, its replication lag would pass for lost writes.
fn may_shorten_settle(plan: &Plan) -> bool {
    plan.system.description().is_none()
}

/// All start times, durations and delays in the plan.
fn times(plan: &mut Plan) -> Vec<&mut Duration> {
    let settle = may_shorten_settle(plan).then_some(&mut plan.settle);
    let mut times: Vec<&mut Duration> = settle.into_iter().collect();
    for traffic in &mut plan.traffic {
        times.push(&mut traffic.at);
        if let TrafficAction::Load { load, .. } = &mut traffic.what {
            times.push(&mut load.lasts);
        }
    }
    for fault in &mut plan.faults {
        times.push(&mut fault.at);
        times.extend(&mut fault.lasts);
        times.extend(&mut fault.every);
        times.extend(fault.spec.params.durations_mut());
    }
    times
}

/// Rounds down, but not to zero.
fn round_down(time: &mut Duration, to: Duration) {
    let rounded = *time - Duration::from_micros(micros(*time) % micros(to));
    if !rounded.is_zero() {
        *time = rounded;
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::shrink::{Budget, shrink};

    #[test]
    fn an_external_system_keeps_its_settle() {
        let text = "version: 1\nsystem: redis\nworkload: set\ncluster: {servers: 3}\nsettle: 40500ms\n\
            traffic: [{at: 0s, for: 5s, load: {clients: 1, rate: 10/s}}]\n";
        let plan = paxosctl_engine::plan::parse(Path::new("plan.yaml"), text).unwrap();
        let budget = Budget {
            runs: 1000,
            seeds: 1,
            stop: &|| false,
        };
        let shrunk = shrink(&plan, 1, &budget, &mut |_: &Plan, _| true, &mut |_| {});
        assert!(shrunk.kept > 0);
        assert_eq!(shrunk.plan.settle, plan.settle);
    }
}
