//! Repeats a run on a new cluster, without its faults but with the same restarts of its long loads.

use std::path::Path;
use std::time::Duration;

use paxosctl_engine::check::checker::state_tracker;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::run::{self, RunOutcome};
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::record::{CommandSummary, LoadRestarts};
use paxosctl_hosts::remove_all;

use super::{ExternalBackend, InitialData};
use crate::interrupt::Interrupt;

/// The control's directory among those of the nodes. It is not a valid node name.
const DIR_NAME: &str = ".control-run";

/// Adds the result of a control to the last line of a history, if a command failed after a restart. `nodes` is the nodes' directory.
pub(crate) fn add_control_run(
    line: &mut Line,
    plan: &Plan,
    seed: u64,
    nodes: &Path,
    interrupt: &Interrupt,
    report: &mut dyn FnMut(&str),
) {
    let Line::End {
        interrupted: false,
        circumstances,
        ..
    } = line
    else {
        return;
    };
    let Some(summary) = circumstances.commands.as_deref_mut() else {
        return;
    };
    let Some(restarts) = summary.restarts.as_ref().filter(|own| own.needs_control()) else {
        return;
    };
    report("a command failed in a run that restarted the load: repeating the run without faults");
    let dir = nodes.join(DIR_NAME);
    let control = run_without_faults(plan, seed, restarts, &dir, interrupt);
    if let Err(error) = remove_all(&dir) {
        report(&format!(
            "warning: {} was not removed: {error}",
            dir.display()
        ));
    }
    match control {
        Ok(control) => summary.compare_with_control(&control),
        Err(cause) => report(&format!("warning: the run without faults failed: {cause}")),
    }
}

fn run_without_faults(
    plan: &Plan,
    seed: u64,
    restarts: &LoadRestarts,
    dir: &Path,
    interrupt: &Interrupt,
) -> Result<Box<CommandSummary>, String> {
    // The plan keeps its faults, which also decide its length, its disks and its servers' options.
    let mut plan = plan.clone();
    (plan.faults_until, plan.stalls) = (Some(Duration::ZERO), None);
    let description = plan.system.description().ok_or("it has no description")?;
    let (empty, stop) = (InitialData::Empty, interrupt.clone());
    let mut backend =
        ExternalBackend::start_cluster(&plan, description, dir, empty, seed, stop, &mut |_| {})
            .map_err(|error| error.to_string())?;
    backend.commands.replay_restarts(restarts);
    let (tracker, is_stopped) = (state_tracker(&plan), || interrupt.is_set());
    match run::run(
        &plan,
        seed,
        tracker,
        &mut backend,
        &mut drop,
        &mut |_| {},
        &is_stopped,
    ) {
        RunOutcome::Complete if backend.commands.has_deviated_from_original() => {
            Err("the load did not exit when it lost its connections".into())
        }
        RunOutcome::Complete => backend
            .commands
            .summary()
            .ok_or("it has no commands".into()),
        RunOutcome::Interrupted => Err("it was interrupted".into()),
        RunOutcome::CouldNotRun(error) => Err(error.to_string()),
    }
}
