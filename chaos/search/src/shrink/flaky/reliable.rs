//! Further reduction of a plan that failed in every run, by the deterministic passes.
//!
//! Those passes also remove servers, clients and expectations, and lower loads and times. They trust a single run, so
//! their result is kept only if it fails with as many other seeds.

use std::ops::Range;
use std::time::Duration;

use super::{Limits, Minimization, Runner, Trial, reseeded, run_all, sole_call_trigger};
use crate::shrink::{Budget, FailureRate, StopReason, shrink};
use paxosctl_engine::check::presuppositions::{fault_dependency, presupposes_traffic};
use paxosctl_engine::plan::Plan;

/// Share of the remaining time that is kept for measuring the result.
const MEASURING_SHARE: u32 = 4;

/// Reduces a minimal plan that is simulated or failed in all its fresh runs, within what is left of `limits`. Any other result is
/// returned as it is. So is a fault at one call: its plan is short, and with less traffic a slower machine might not make the call.
pub fn reduce_reliable(
    mut found: Minimization,
    limits: &Limits,
    runner: &mut dyn Runner,
    progress: &mut dyn FnMut(&str),
) -> Minimization {
    let FailureRate { failed, runs } = found.rate;
    let is_reliable = found.ending == StopReason::Minimal
        && found.plan.as_ref().and_then(sole_call_trigger).is_none()
        && runs > 0
        && (failed == runs || limits.is_deterministic);
    let Some(plan) = found
        .plan
        .clone()
        .filter(|it| is_reliable && fault_dependency(it).is_none() && !presupposes_traffic(it))
    else {
        return found;
    };
    let deadline = limits.time - limits.time.saturating_sub(runner.now()) / MEASURING_SHARE;
    let is_over = std::cell::Cell::new(false);
    let budget = Budget {
        runs: (limits.runs).map_or(u32::MAX, |limit| limit.saturating_sub(found.runs - runs)),
        seeds: 1,
        stop: &|| is_over.get(),
    };
    let mut oracle = |plan: &Plan, _seed| {
        let failures = count_failures(runner, plan, 0..1, 1, deadline);
        is_over.set(failures.is_none());
        failures == Some(1)
    };
    let seed = plan.seed.unwrap_or_default();
    let shrunk = shrink(&plan, seed, &budget, &mut oracle, &mut |attempt| {
        if attempt.fails {
            progress(&format!("{}: still fails", attempt.what));
        }
    });
    found.runs += shrunk.tried;
    if shrunk.kept == 0 {
        return found;
    }
    progress("measuring the failure rate of the reduced plan");
    let Some(failures) =
        count_failures(runner, &shrunk.plan, 1..runs + 1, limits.jobs, limits.time)
    else {
        progress("no time was left for that; keeping the earlier plan");
        return found;
    };
    found.runs += runs;
    if failures >= failed {
        found.rate.failed = failures;
        found.plan = Some(shrunk.plan);
        if shrunk.ending != StopReason::Minimal {
            found.ending = StopReason::OutOfRuns;
        }
    } else {
        progress("it fails less often; keeping the earlier plan");
    }
    found
}

/// Runs a plan at these offsets from its seed, and counts the failures in which every fault took effect. `None` if the deadline or the user stopped the runs.
fn count_failures(
    runner: &mut dyn Runner,
    plan: &Plan,
    offsets: Range<u32>,
    jobs: usize,
    deadline: Duration,
) -> Option<u32> {
    let trials = run_all(runner, offsets.map(|it| reseeded(plan, it)), jobs, deadline)?;
    Some(
        trials
            .iter()
            .filter(|it| matches!(it, Trial::Failed(trace) if !trace.has_idle_fault))
            .count() as u32,
    )
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::Trace;
    use super::*;

    /// Fails in one of `period` runs once the cluster is smaller than at first, and otherwise always.
    struct Fake {
        period: u32,
        started: u32,
        ended: Vec<(usize, Trial)>,
    }

    impl Runner for Fake {
        fn start(&mut self, id: usize, plan: &Plan) {
            self.started += 1;
            let is_lucky = plan.cluster.servers == 5 || self.started.is_multiple_of(self.period);
            let trial = match is_lucky && !plan.faults.is_empty() {
                true => Trial::Failed(Trace::default()),
                false => Trial::Passed,
            };
            self.ended.push((id, trial));
        }

        fn wait(&mut self, _deadline: Duration) -> Option<(usize, Trial)> {
            self.ended.pop()
        }

        fn cancel(&mut self) {
            self.ended.clear();
        }

        fn now(&self) -> Duration {
            Duration::ZERO
        }
    }

    fn servers_left(failed: u32, period: u32) -> u16 {
        let text = "version: 1\nseed: 1\ncluster: {servers: 5}\n\
            traffic: [{at: 0s, for: 5s, load: {clients: 1, rate: 10/s}}]\n\
            faults: [{at: 1s, kill: s1, restart_after: 1s}]\n";
        let found = Minimization {
            fails_with_own_seed: true,
            plan: Some(paxosctl_engine::plan::parse(Path::new("plan.yaml"), text).unwrap()),
            rate: FailureRate { failed, runs: 10 },
            runs: 20,
            ending: StopReason::Minimal,
        };
        let mut runner = Fake {
            period,
            started: 0,
            ended: Vec::new(),
        };
        let limits = Limits::new(Duration::from_secs(600), 4);
        let reduced = reduce_reliable(found, &limits, &mut runner, &mut |_| {});
        reduced.plan.unwrap().cluster.servers
    }

    #[test]
    fn servers_are_removed_only_while_every_run_fails() {
        assert!(servers_left(10, 1) < 5);
        assert_eq!(servers_left(9, 1), 5);
        assert_eq!(servers_left(10, 2), 5);
    }
}
