//! Runs one plan without any output, for a command that generates many.

use std::cell::Cell;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::under_test::ExecutionMode;

use super::super::check_run::CheckedRun;
use super::Keep;
use super::deterministic::{CoverageUse, DeterministicRun};
use super::simulated::{self, SavePolicy};
use super::single::SingleRun;
use crate::cli::ProgressKind;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::process::trial;
use crate::progress::{Gauge, ProgressBoard};
use crate::state::{Clusters, RunLocation, home};

/// Runs the plan with its own seed, in virtual or real time as `mode` says, and saves the run in `dir`.
///
/// # Errors
/// The run could not be saved.
pub(in crate::commands) fn run(
    plan: &Plan,
    mode: ExecutionMode,
    dir: &Path,
    interrupt: &Interrupt,
    gauge: Option<&Gauge>,
    coverage: CoverageUse,
) -> Result<CheckedRun, Failure> {
    let board = ProgressBoard::new(ProgressKind::None, 0);
    let mut display = board.run(None);
    display.gauge = gauge;
    let (seed, place) = (
        plan.seed.unwrap_or_default(),
        &RunLocation::Out(dir.to_owned()),
    );
    if mode.is_virtual() && plan.system.has_simulator() {
        let policy = SavePolicy {
            place,
            all: true,
            trace: false,
            plant: None,
            failed: 0.into(),
            took_us: 0.into(),
        };
        return trial::scope(|| simulated::execute(plan, seed, &policy, interrupt));
    }
    if mode.is_virtual() {
        let run = DeterministicRun {
            plan,
            seed,
            original: None,
            traces: false,
            coverage,
            interrupt,
        };
        return trial::scope(|| run.execute(place, &mut display));
    }
    let run = SingleRun {
        plan,
        seed,
        // Power loss needs FUSE disks, which only isolated hosts have.
        mode: match plan.needs_disks() {
            true => ExecutionMode::Isolated,
            false => ExecutionMode::Processes,
        },
        place,
        clusters: &Clusters::new(&home()),
        keep: Keep::Never,
        may_keep: &AtomicBool::new(false),
        handoff: None,
        dashboard: None,
        interrupt,
        truncated: Cell::new(None),
    };
    trial::scope(|| run.execute(&mut display))
}
