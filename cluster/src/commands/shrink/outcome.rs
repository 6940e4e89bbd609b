//! Describes the outcome of a minimization on real processes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::CheckId;
use paxosctl_search::shrink::flaky::{Minimization, SMALL, fault_dependency};
use paxosctl_search::shrink::{FailureRate, StopReason};
use paxosctl_text::count;

use super::is_smaller;
use super::runner::SubprocessRunner;
use crate::state::RunDir;

/// Fewer runs say little. A failing run often takes longest, and so is the one that the time limit cancels.
const FEW_RUNS: u32 = 10;

/// The outcome of a minimization.
#[derive(Debug)]
pub(in crate::commands) struct Minimized {
    /// The saved plan. `None` if the violation did not repeat.
    pub path: Option<PathBuf>,
    /// The plan's failures in fresh runs. Without a plan, the counts of all runs.
    pub rate: FailureRate,
    /// For each check, the number of those fresh runs that violated it.
    pub violations: BTreeMap<String, u32>,
    /// Number of completed runs.
    pub runs: u32,
    /// `2 faults, fails in 7 of 10 runs`
    pub summary: String,
    /// What the only fault did, if it hit one kind of call.
    pub cause: Option<String>,
    /// The full report.
    pub text: String,
}

/// The state at the end of the search, before the experiments add their runs.
pub(super) struct SearchOutcome<'a> {
    found: &'a Minimization,
    check: &'a str,
    /// Whether the plan's own seed is worth naming, since the rate says nothing about it.
    depends_on_seed: bool,
    other_violations: Vec<String>,
    starved: u32,
    /// The reason for which a run of the plan was inconclusive.
    pub doubt: Option<String>,
}

impl<'a> SearchOutcome<'a> {
    pub fn new(
        found: &'a Minimization,
        check: &'a str,
        runner: &SubprocessRunner,
        is_deterministic: bool,
    ) -> Self {
        let doubt = found.plan.as_ref().and_then(|plan| {
            runner
                .inconclusive(plan, CheckId::FaultsBit)
                .or(runner.inconclusive(plan, check))
        });
        SearchOutcome {
            found,
            check,
            depends_on_seed: found.fails_with_own_seed
                && (is_deterministic || found.rate.failed == 0),
            other_violations: runner.other_violations.clone(),
            starved: runner.starved,
            doubt: doubt.map(str::to_owned),
        }
    }

    /// The best plan, unless it seems to have failed by luck.
    pub fn reproduced_plan(&self) -> Option<&Plan> {
        let FailureRate { failed, runs } = self.found.rate;
        self.found
            .plan
            .as_ref()
            .filter(|_| runs == 0 || failed > 0 || self.found.fails_with_own_seed)
    }

    pub fn not_shrunk(&self, dir: &RunDir) -> Minimized {
        let runs = count(self.found.runs.into(), "run");
        let fresh = count(self.found.rate.runs.into(), "fresh run");
        let (summary, reason) = match self.found.plan {
            Some(_) if self.reproduced_plan().is_some() => ("interrupted".to_owned(), None),
            Some(_) => (
                format!("no plan was saved: the best failed in the search, but not in {fresh}"),
                None,
            ),
            None if self.found.runs == 0 => ("no run finished".to_owned(), None),
            None => (
                if self.found.runs < FEW_RUNS {
                    format!("did not repeat in the {runs} that finished; allow more time")
                } else {
                    format!("did not repeat in {runs}")
                },
                Some(format!(
                    "the {} violation did not reproduce in {runs}",
                    self.check
                )),
            ),
        };
        Minimized {
            path: None,
            cause: None,
            rate: self.found.rate,
            violations: BTreeMap::new(),
            runs: self.found.runs,
            text: format!(
                "\nnot shrunk: {}\n{}the saved run remains the evidence: {}\n",
                reason.as_ref().unwrap_or(&summary),
                self.uncounted(),
                dir.path().display()
            ),
            summary,
        }
    }

    /// A line for each reason that runs did not count.
    fn uncounted(&self) -> String {
        let checks = BTreeSet::from_iter(self.other_violations.iter().cloned());
        let others = format!(
            "showed another violation, which did not count: {}",
            Vec::from_iter(checks).join(", ")
        );
        let reasons = [
            (self.other_violations.len() as u32, others.as_str()),
            (
                self.starved,
                "did not count, because the machine was overloaded; lower `--jobs`",
            ),
        ];
        let occurred = reasons.into_iter().filter(|(runs, _)| *runs > 0);
        occurred
            .map(|(runs, reason)| format!("{} {reason}\n", count(runs.into(), "run")))
            .collect()
    }

    /// `fails in 7 of 10 runs`
    pub fn rate(&self) -> String {
        let FailureRate { failed, runs } = self.found.rate;
        let seed = self
            .found
            .plan
            .as_ref()
            .and_then(|it| it.seed)
            .unwrap_or_default();
        match (self.depends_on_seed, runs) {
            (true, 0) => format!("fails with seed {seed}"),
            (true, _) => format!(
                "fails with seed {seed}, and with {failed} of {}",
                count(runs.into(), "other seed")
            ),
            (false, 0) => "failed at least once; its rate was not measured".to_owned(),
            (false, _) => format!("fails in {failed} of {}", count(runs.into(), "run")),
        }
    }

    pub fn status(&self, has_run_limit: bool) -> String {
        let status = match self.found.ending {
            StopReason::Minimal => "no better plan was found",
            StopReason::OutOfRuns if has_run_limit => {
                "it may shrink further: raise `--runs` or `--for`"
            }
            StopReason::OutOfRuns => "it may shrink further: raise `--for`",
            StopReason::Stopped | StopReason::NotReproduced => {
                "stopped early: it may shrink further"
            }
        };
        let dependency = self.found.plan.as_ref().and_then(fault_dependency);
        let status = dependency.map_or(status.to_owned(), |it| {
            format!("all faults stay, because {it}")
        });
        format!(
            "still violates {} (after {}; {status})",
            self.check,
            count(self.found.runs.into(), "run")
        )
    }

    pub fn summary(&self, original: &Plan, small: &Plan, cause: Option<&str>) -> String {
        let faults = count(small.faults.len() as u64, "fault");
        if let Some(cause) = cause {
            return format!("{faults} ({cause}), {}", self.rate());
        }
        let summary = match is_smaller(small, original) {
            true => format!("{faults}, {}", self.rate()),
            false => format!("{faults} (nothing was removed), {}", self.rate()),
        };
        match small.faults.len() > SMALL {
            true => summary + "; the failure may not need most of these faults",
            false => summary,
        }
    }

    /// The lines below the plan.
    pub fn footer(&self) -> String {
        let rate = match self.found.rate.runs == 0 || self.depends_on_seed {
            true => self.rate(),
            false => self.found.rate.to_string(),
        };
        let caveat = self.doubt.as_ref().map_or_else(String::new, |evidence| {
            format!("on a corrected system it may be inconclusive: {evidence}\n")
        });
        format!("{}the saved plan {rate}\n{caveat}", self.uncounted())
    }
}
