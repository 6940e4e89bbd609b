//! One run, in five stages: prepare, execute, judge, save and report. Only the execution depends on the mode.

pub(super) mod execute;
mod judge;
pub(in crate::commands) mod prepare;
pub(in crate::commands) mod report;
pub(in crate::commands) mod save;

use std::path::Path;

use paxosctl_engine::chat::sim::PlantedBug;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::report::ParentPage;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_text::sanitize;

use super::deterministic::CoverageUse;
use super::keeper::Keeper;
use super::matrix::mode_for;
use crate::cli::ProgressKind;
use crate::commands::check_run::CheckedRun;
use crate::commands::watch::Dashboard;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::process::trial;
use crate::progress::{Gauge, ProgressBoard, RunProgress};
use crate::state::{Execution, RunLocation};

/// One plan with one seed.
pub(super) struct Run<'a> {
    /// The plan with its random choices resolved.
    pub plan: &'a Plan,
    pub seed: u64,
    pub mode: ExecutionMode,
    pub location: &'a RunLocation,
    pub interrupt: &'a Interrupt,
    /// The saved run that this run replays.
    pub original: Option<&'a Execution>,
    /// Whether a simulation records the chat's messages, or the system calls of other programs.
    pub trace: bool,
    pub plant: Option<PlantedBug>,
    pub coverage: CoverageUse,
    /// Present if the cluster may be left running.
    pub keeper: Option<&'a Keeper<'a>>,
    /// Shows the run live.
    pub dashboard: Option<&'a Dashboard>,
    pub series_index: Option<&'a ParentPage>,
}

impl Run<'_> {
    /// # Errors
    /// The run could not be saved. A cluster that fails to start is no error, but has the verdict COULD NOT RUN.
    pub fn perform(&self, display: &mut RunProgress) -> Result<CheckedRun, Failure> {
        let (dir, executor) = prepare::prepare(self)?;
        let mut executed = executor.execute(self, &dir, display)?;
        let mut checked = judge::judge(self, &dir, &mut executed, display)?;
        save::save(self, &dir, executed, &mut checked, display)?;
        let index = self.series_index.map(|index| ParentPage {
            title: index.title.clone(),
            path: super::series_index::beside(&index.path, dir.path()),
        });
        report::write_page(&dir, &checked, index)?;
        Ok(checked)
    }

    /// As [`Run::perform`], with no progress display other than `gauge`.
    pub fn perform_silently(&self, gauge: Option<&Gauge>) -> Result<CheckedRun, Failure> {
        let board = ProgressBoard::new(ProgressKind::None, 0);
        let mut display = board.run(None);
        display.gauge = gauge;
        self.perform(&mut display)
    }

    /// The start of the run's first progress message.
    pub fn heading(&self) -> String {
        format!("plan `{}`, seed {}", sanitize(&self.plan.name), self.seed)
    }
}

/// Runs a plan with its own seed on this thread, without any output, and saves the run in `dir`.
///
/// # Errors
/// The run could not be saved.
pub(in crate::commands) fn run_trial(
    plan: &Plan,
    mode: ExecutionMode,
    dir: &Path,
    interrupt: &Interrupt,
    gauge: Option<&Gauge>,
    coverage: CoverageUse,
) -> Result<CheckedRun, Failure> {
    let run = Run {
        plan,
        seed: plan.seed.unwrap_or_default(),
        mode: mode_for(plan, mode),
        location: &RunLocation::Out(dir.to_owned()),
        interrupt,
        original: None,
        trace: false,
        plant: crate::commands::node::planted_bug()?.map(PlantedBug::Inside),
        coverage,
        keeper: None,
        dashboard: None,
        series_index: None,
    };
    trial::scope(|| run.perform_silently(gauge))
}
