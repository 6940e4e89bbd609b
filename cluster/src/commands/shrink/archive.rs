//! The archive of a minimization's runs: the events of each, and the directories of the latest failing ones.

use std::cell::RefCell;
use std::collections::VecDeque;

use paxosctl_engine::plan::{self, Plan, Project, emit, shell_path};
use paxosctl_engine::report::ParentPage;
use paxosctl_engine::saved::result::{Explanation, RunResult};
use paxosctl_search::explain::{Sample, SavedRun};
use paxosctl_search::shrink::flaky::Trace;

use crate::backend::external::{file_operations, remove_data};
use crate::commands::check_run;
use crate::commands::run::stages::{prepare, report, save};
use crate::commands::subprocess_run::SubprocessRun;
use crate::exit::Failure;
use crate::state::{RunDir, code, tree};

/// A larger run is kept without its servers' data.
const MAX_RUN_BYTES: u64 = 4 << 20;
/// Beyond this total, the oldest runs are removed.
const MAX_BYTES: u64 = 128 << 20;

#[derive(Default)]
pub(super) struct Archive {
    pub samples: RefCell<Vec<Sample>>,
    /// Each with its size in bytes.
    failing: RefCell<VecDeque<(FinishedRun, u64)>>,
}

pub(super) struct FinishedRun {
    pub plan: Plan,
    pub result: RunResult,
    pub dir: RunDir,
    /// Owns the directory.
    pub _process: SubprocessRun,
}

impl Archive {
    /// `trace` is present if the run shows the violation of `check`.
    pub fn add(&self, run: FinishedRun, check: &str, trace: Option<&Trace>) {
        self.samples
            .borrow_mut()
            .push(Sample::new(&run.read(), check, trace.cloned()));
        if trace.is_none() {
            return;
        }
        if tree::size(run.dir.path()) > MAX_RUN_BYTES && run.plan.system.description().is_some() {
            // At worst the run is kept with its data after all.
            let _ = remove_data(&run.plan, &run.dir.nodes());
        }
        let (mut failing, bytes) = (self.failing.borrow_mut(), tree::size(run.dir.path()));
        while !failing.is_empty() && failing.iter().map(|it| it.1).sum::<u64>() + bytes > MAX_BYTES
        {
            failing.pop_front();
        }
        failing.push_back((run, bytes));
    }

    /// Takes a failing run of the plan, with the plan's own seed if there is one.
    pub fn take(&self, plan: &Plan) -> Option<FinishedRun> {
        let (mut failing, text) = (self.failing.borrow_mut(), emit::unseeded(plan));
        let own = failing
            .iter()
            .enumerate()
            .filter(|(_, (run, _))| emit::unseeded(&run.plan) == text);
        let index = own
            .max_by_key(|(_, (run, _))| run.plan.seed == plan.seed)?
            .0;
        failing.remove(index).map(|it| it.0)
    }
}

impl FinishedRun {
    pub fn read(&self) -> SavedRun<'_> {
        let dir = self.dir.path();
        SavedRun {
            dir,
            plan: &self.plan,
            result: &self.result,
            files: file_operations(dir),
            calls: code::load_calls(dir),
        }
    }

    /// Saves the run with its report in the directory of the run that was minimized. `flags` are the options of `run`.
    ///
    /// # Errors
    /// It cannot be written there.
    pub fn save(
        mut self,
        original: &RunDir,
        project: Option<&Project>,
        flags: &str,
    ) -> Result<RunResult, Failure> {
        let path = original.path().join(Explanation::RUN_DIR);
        let dir = RunDir::import(self.dir.path(), &path, &self.plan)?;
        if let Some(project) = project {
            prepare::save_portable_plan(&dir, project, &self.plan)?;
            if self.result.violations().any(|it| it.plan_line.is_some()) {
                self.result = RunResult {
                    explanation: self.result.explanation,
                    ..renumber(&dir)?
                };
            }
        }
        self.result
            .set_command(format!("paxosctl run{flags} {}", shell_path(dir.plan())));
        let mut checked = check_run::with_history(&dir, self.result)?;
        save::save_result(&dir, &mut checked)?;
        let parent = ParentPage {
            title: "the run that this one minimizes".into(),
            path: original.page(),
        };
        report::write_page(&dir, &checked, Some(parent))?;
        Ok(checked.result)
    }
}

/// Gives a run's traffic the line numbers of its portable plan, and checks the run again.
fn renumber(dir: &RunDir) -> Result<RunResult, Failure> {
    let mut plan = check_run::saved_plan(dir)?;
    // A project that is gone leaves the numbers as they are.
    let portable = plan::load(&dir.plan())
        .into_iter()
        .flat_map(|it| it.traffic);
    for (traffic, written) in plan.traffic.iter_mut().zip(portable) {
        traffic.line = written.line;
    }
    prepare::save_resolved_plan(dir, &plan)?;
    Ok(check_run::saved_run(dir, &plan)?.result)
}
