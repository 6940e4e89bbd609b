//! Measures how often a test shows its bug under the conditions of CI, and strengthens a test that would miss it.
//!
//! A minimization runs plans concurrently, and CI runs them one at a time. Load widens many races, so the rate of the minimization
//! is used only if the program has changed, and the bug no longer shows.

use std::ops::Range;

use paxosctl_engine::plan::{self, Plan, Regression, emit};
use paxosctl_engine::saved::result::{SourceLocation, Stack};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_search::shrink::FailureRate;
use paxosctl_search::shrink::flaky::{
    SMALL, Trace, sole_call_trigger, with_more_firings, with_more_load, without_call_details,
    without_ordinals,
};
use paxosctl_sim::{code, with_inlined};

use crate::commands::run::deterministic;
use crate::commands::shrink::{Measured, without_traffic_minimums};
use crate::exit::Failure;
use crate::output::note;

/// The seeds of one batch, unless the user chooses their number.
pub(super) const DEFAULT_RUNS: u32 = 10;
/// A test whose failures are too few to vouch for it gets up to this many batches.
const MAX_BATCHES: u32 = 3;
/// CI replaces a run that had nothing to compare, but only a few times. This share of such runs rarely exhausts that.
const MAX_VACUOUS_SHARE: f64 = 0.2;
/// The most times that the load is raised against such runs.
const MAX_LOAD_STEPS: usize = 3;

/// A plan with its failure rate.
pub(super) struct Test {
    pub plan: Plan,
    pub mode: ExecutionMode,
    pub rate: FailureRate,
    /// The runs that had nothing to compare.
    pub vacuous: u32,
    /// Its changes from the minimized plan.
    pub changes: Vec<&'static str>,
    /// Whether the rate is that of the minimization.
    pub is_unconfirmed: bool,
}

/// Runs a plan in a mode, at these offsets from its seed.
pub(super) type Measure<'a> =
    &'a dyn Fn(&Plan, ExecutionMode, Range<u32>) -> Result<Measured, Failure>;

pub(super) struct Bench<'a> {
    pub measure: Measure<'a>,
    pub batch: u32,
    /// Those of a failing run of the minimized plan.
    pub trace: Trace,
    pub stacks: &'a [Stack],
    /// The rate of the minimization, if the bug may have been fixed since.
    pub earlier_rate: Option<FailureRate>,
}

fn frame(location: &SourceLocation) -> code::Frame {
    code::Frame {
        function: location.function.clone(),
        file: location.file.clone(),
        line: location.line,
    }
}

impl Test {
    pub fn is_reliable(&self) -> bool {
        Regression::is_reliable(self.rate.failed, self.rate.runs)
    }

    pub fn is_often_vacuous(&self) -> bool {
        f64::from(self.vacuous) > MAX_VACUOUS_SHARE * f64::from(self.rate.runs)
    }

    fn changed(&self, change: &'static str, plan: &Plan, mode: ExecutionMode) -> Option<Test> {
        let mut changes = self.changes.clone();
        changes.extend((!changes.contains(&change)).then_some(change));
        Some(Test {
            plan: plan::parse(&plan.path, &emit::yaml(plan)).ok()?,
            mode,
            rate: FailureRate { failed: 0, runs: 0 },
            vacuous: 0,
            changes,
            is_unconfirmed: false,
        })
    }
}

impl Bench<'_> {
    /// The first variant of the minimized plan that is reliable, or else the one that failed most often.
    ///
    /// # Errors
    /// No run of the minimized plan was decided.
    pub fn best_test(&mut self, plan: Plan, mode: ExecutionMode) -> Result<Test, Failure> {
        let mut test = Test {
            plan,
            mode,
            rate: FailureRate { failed: 0, runs: 0 },
            vacuous: 0,
            changes: Vec::new(),
            is_unconfirmed: false,
        };
        test = self.general(&test).unwrap_or(test);
        test = self.first_measurement(test)?;
        if test.rate.runs == 0 {
            return Err(Failure::Cluster(
                "no run was decided: the machine is too busy, or the system acknowledged nothing"
                    .to_owned(),
            ));
        }
        if let Some(rate) = self.earlier_rate.filter(|_| test.rate.failed == 0) {
            return Ok(Test {
                rate,
                is_unconfirmed: true,
                ..test
            });
        }
        for _ in 0..MAX_LOAD_STEPS {
            let Some(mut busier) = self.more_load(&test).filter(|_| test.is_often_vacuous()) else {
                break;
            };
            note("too many runs had no data to compare; trying more load");
            self.rate(&mut busier)?;
            test = busier;
        }
        // A fault at one call can usually be made to fail in every run.
        let mut may_improve =
            sole_call_trigger(&test.plan).is_some() && test.rate.failed < test.rate.runs;
        let mut tried = vec![test];
        for step in [Self::more_firings, Self::more_load, Self::simulated] {
            let last = &tried[tried.len() - 1];
            if !std::mem::take(&mut may_improve) && last.is_reliable() {
                break;
            }
            if let Some(mut stronger) = step(self, last) {
                note(&format!(
                    "that is too rare for a test; trying {}",
                    stronger.changes.join(", ")
                ));
                match self.rate(&mut stronger) {
                    // The system may not run in that way.
                    Err(Failure::Cluster(reason)) => note(&reason),
                    done => tried.push(done.map(|()| stronger)?),
                }
            }
        }
        let needed = |test: &Test| {
            let runs = Regression::runs_for(test.rate.failed, test.rate.runs);
            (
                !test.is_reliable(),
                test.is_often_vacuous(),
                runs.unwrap_or(u32::MAX),
            )
        };
        Ok(tried
            .into_iter()
            .min_by_key(needed)
            .expect("the first test"))
    }

    /// Measures the test without the times and digests of its calls, or as it is if the bug needs those.
    fn first_measurement(&mut self, mut test: Test) -> Result<Test, Failure> {
        let change = "triggers without times or digests of scripts";
        let general = without_call_details(&test.plan).filter(|_| test.plan.faults.len() <= SMALL);
        // The faults may now hit other calls first.
        let general = general.map(|plan| with_more_firings(&plan, &self.trace).unwrap_or(plan));
        if let Some(mut general) = general.and_then(|plan| test.changed(change, &plan, test.mode)) {
            self.rate(&mut general)?;
            if general.is_reliable() {
                return Ok(general);
            }
            note("that is too rare for a test; keeping the times and digests of its triggers");
        }
        self.rate(&mut test)?;
        Ok(test)
    }

    /// The test without the ordinals of its failpoints. They also name the functions that were inlined at their sites, since an edit
    /// may end that.
    fn general(&self, test: &Test) -> Option<Test> {
        let general = without_ordinals(&test.plan, &|function, fault| {
            let is_wanted = |stack: &&Stack| stack.fault.split(", ").any(|id| Some(id) == fault);
            let frames = self.stacks.iter().find(is_wanted).into_iter();
            let frames = Vec::from_iter(frames.flat_map(|stack| &stack.frames).map(frame));
            code::without_ordinals(&with_inlined(&frames, function))
        })?;
        // Only some of the firings now hit the window.
        let general = with_more_firings(&general, &self.trace).unwrap_or(general);
        let change = "failpoints at all sites or closures of their functions";
        test.changed(change, &general, test.mode)
    }

    /// Runs a batch, and further ones while the rate may be sufficient but its confidence interval is too wide.
    fn rate(&mut self, test: &mut Test) -> Result<(), Failure> {
        for batch in 0..MAX_BATCHES {
            let first = 1 + batch * self.batch;
            let measured = (self.measure)(&test.plan, test.mode, first..first + self.batch)?;
            test.rate.failed += measured.rate.failed;
            test.rate.runs += measured.rate.runs;
            test.vacuous += measured.vacuous;
            note(&format!(
                "{} of {} runs failed",
                test.rate.failed, test.rate.runs
            ));
            if let Some(trace) = measured.trace {
                self.trace = trace;
            }
            if measured.lacks_traffic && !test.changes.is_empty() {
                test.plan = without_traffic_minimums(test.plan.clone());
            }
            let all = |count: u32| count * MAX_BATCHES / (batch + 1);
            if test.is_reliable()
                || !Regression::is_reliable(all(test.rate.failed), all(test.rate.runs))
            {
                break;
            }
        }
        Ok(())
    }

    fn more_firings(&self, test: &Test) -> Option<Test> {
        let change = if test.plan.faults.is_empty() {
            "longer traffic"
        } else {
            "more firings"
        };
        test.changed(
            change,
            &with_more_firings(&test.plan, &self.trace)?,
            test.mode,
        )
    }

    fn more_load(&self, test: &Test) -> Option<Test> {
        test.changed(
            "more load",
            &with_more_load(&test.plan, &self.trace)?,
            test.mode,
        )
    }

    fn simulated(&self, test: &Test) -> Option<Test> {
        let plan = &test.plan;
        let is_possible = !test.mode.is_virtual()
            && !plan.system.has_simulator()
            && deterministic::refusal(plan).is_none()
            && deterministic::check_machine().is_ok();
        is_possible.then(|| test.changed("simulation", plan, ExecutionMode::Deterministic))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test that results if each batch of a plan has this many failures.
    fn best(
        earlier_rate: Option<FailureRate>,
        failures: &dyn Fn(&Plan, ExecutionMode) -> u32,
    ) -> Test {
        best_with(3, earlier_rate, failures)
    }

    /// Half of the runs with one client have nothing to compare.
    fn best_with(
        clients: u32,
        earlier_rate: Option<FailureRate>,
        failures: &dyn Fn(&Plan, ExecutionMode) -> u32,
    ) -> Test {
        let text = "version: 1\nsystem: etcd\ncluster: {servers: 3}\n\
            traffic: [{at: 0s, for: 4s, load: {clients: 3}}]\n\
            faults: [{at: 1s, every: 1s, times: 2, kill: s1, restart_after: 100ms}]";
        let mut bench = Bench {
            measure: &|plan, mode, offsets| {
                Ok(Measured {
                    rate: FailureRate {
                        failed: failures(plan, mode),
                        runs: offsets.len() as u32,
                    },
                    trace: None,
                    lacks_traffic: false,
                    vacuous: if plan.source.contains("clients: 1") {
                        5
                    } else {
                        0
                    },
                })
            },
            batch: DEFAULT_RUNS,
            trace: Trace::default(),
            stacks: &[],
            earlier_rate,
        };
        let plan = plan::parse(
            "plan.yaml".as_ref(),
            &text.replace("clients: 3", &format!("clients: {clients}")),
        )
        .expect("a plan");
        bench
            .best_test(plan, ExecutionMode::Processes)
            .expect("a test")
    }

    #[test]
    fn a_test_is_strengthened_until_it_is_reliable() {
        let summary = |test: Test| (test.is_reliable(), test.rate.runs, test.changes.join(", "));
        assert_eq!(summary(best(None, &|_, _| 4)), (true, 10, String::new()));
        assert_eq!(summary(best(None, &|_, _| 3)), (true, 20, String::new()));
        let by_firings = best(None, &|plan, _| plan.faults[0].times - 1);
        assert_eq!(summary(by_firings), (true, 10, "more firings".to_owned()));
        let by_mode = best(None, &|_, mode| if mode.is_virtual() { 9 } else { 0 });
        assert_eq!(by_mode.changes.last(), Some(&"simulation"));
        assert_eq!(summary(best(None, &|_, _| 1)), (false, 10, String::new()));
    }

    #[test]
    fn a_test_that_often_compares_nothing_gets_more_load() {
        let test = best_with(1, None, &|_, _| 5);
        assert_eq!((test.changes, test.vacuous), (vec!["more load"], 0));
    }

    #[test]
    fn the_earlier_rate_counts_only_if_the_bug_is_gone() {
        let earlier = Some(FailureRate { failed: 4, runs: 5 });
        assert!(best(earlier, &|_, _| 0).is_unconfirmed);
        assert_eq!(
            best(earlier, &|_, _| 1).rate,
            FailureRate {
                failed: 1,
                runs: 10
            }
        );
        assert_eq!(
            best(None, &|_, _| 0).rate,
            FailureRate {
                failed: 0,
                runs: 10
            }
        );
    }
}
