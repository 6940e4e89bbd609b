//! Repeats the findings of a simulated search: exactly, and in real time.

use std::fs;
use std::path::Path;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::{Explanation, RunResult, Verdict};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_search::explore::summary::Confirmation;
use paxosctl_search::shrink::flaky::Signature;

use super::super::check_run::saved_plan;
use super::super::run::deterministic::CoverageUse;
use super::super::run::stages::run_trial;
use super::session::Session;
use super::storage;
use crate::backend::external::simulation::real_time_refusal;
use crate::exit::Failure;
use crate::plans;
use crate::state::{Execution, RunDir};

/// Runs in real time end at the first failure.
const MAX_REAL_RUNS: u32 = 3;

impl Session<'_> {
    /// # Errors
    /// A run cannot be read or saved.
    pub fn confirm(&mut self) -> Result<(), Failure> {
        let findings = self
            .explorer
            .report()
            .findings
            .clone()
            .into_iter()
            .enumerate();
        for (index, finding) in findings.filter(|(_, finding)| finding.counts()) {
            let Some(run) = finding.runs.first().filter(|_| !self.interrupt.is_set()) else {
                continue;
            };
            let replays = self.replays(run)?;
            let mut real_time = None;
            if let Some(path) = &finding.plan {
                let plan = plans::load(&self.dir.join(path)).map_err(Failure::invalid_plan)?;
                let simulated =
                    RunResult::saved_in(&self.dir.join(path).with_file_name(Explanation::RUN_DIR));
                if let Some(result) = &simulated {
                    self.explorer.record_stacks(index, result);
                }
                if real_time_refusal(&plan).is_none() {
                    self.progress.event(&format!("running {path} in real time"));
                    // The minimization may have preserved another symptom.
                    let other = simulated
                        .as_ref()
                        .filter(|it| Signature::with_key(it, &finding.signature).is_none())
                        .and_then(|it| it.explanation.as_ref());
                    real_time = self.rate_in_real_time(
                        &plan,
                        other.map_or(&finding.signature, |it| &it.check),
                    )?;
                }
            }
            *Confirmation::of(&mut self.explorer.report_mut().findings[index]) =
                Confirmation { replays, real_time };
            self.save()?;
        }
        Ok(())
    }

    fn replays(&mut self, run: &str) -> Result<Option<bool>, Failure> {
        let first = &RunDir::open(&self.dir.join(run))?;
        if Execution::load(first)?.is_some_and(|execution| execution.was_interrupted) {
            self.progress
                .event(&format!("{run} was cancelled, so it cannot be replayed"));
            return Ok(None);
        }
        self.progress.event(&format!("replaying {run}"));
        let (plan, dir) = (saved_plan(first)?, self.storage.work_dir("replay"));
        self.run_in(&dir, &plan, ExecutionMode::Simulation)?;
        let is_same =
            RunDir::open(&dir).is_ok_and(|second| is_replay(first, &second) == Some(true));
        storage::remove(&dir);
        Ok((!self.interrupt.is_set()).then_some(is_same))
    }

    fn run_in(&self, dir: &Path, plan: &Plan, mode: ExecutionMode) -> Result<RunResult, Failure> {
        Ok(run_trial(plan, mode, dir, self.interrupt, None, CoverageUse::None)?.result)
    }

    fn rate_in_real_time(
        &mut self,
        plan: &Plan,
        signature: &str,
    ) -> Result<Option<[u32; 2]>, Failure> {
        let mut runs = 0;
        for _ in (0..MAX_REAL_RUNS).take_while(|_| !self.interrupt.is_set()) {
            let dir = self.storage.work_dir("minimized");
            let result = self.run_in(&dir, plan, ExecutionMode::Processes)?;
            storage::remove(&dir);
            if Signature::with_key(&result, signature).is_some() {
                return Ok(Some([1, runs + 1]));
            }
            runs += u32::from(!matches!(
                result.verdict,
                Verdict::CouldNotRun | Verdict::Interrupted
            ));
        }
        Ok((runs > 0).then_some([0, runs]))
    }
}

/// `None` if a run cannot be read.
fn is_replay(first: &RunDir, second: &RunDir) -> Option<bool> {
    Some(match Execution::load(first).ok()? {
        Some(original) => Execution::load(second)
            .ok()??
            .compare(&original)
            .diverged_after_us
            .is_none(),
        // The chat's history is its whole execution.
        None => fs::read(first.history_sum()).ok()? == fs::read(second.history_sum()).ok()?,
    })
}
