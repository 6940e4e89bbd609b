//! Executes a run in the chat's simulator.

use paxosctl_engine::chat::sim::{self, SimOptions, SimulatedRun};
use paxosctl_engine::run::RunOutcome;
use paxosctl_engine::saved::history::Line;

use super::{Executed, Run, record_history};
use crate::exit::Failure;
use crate::private_fs;
use crate::state::RunDir;

/// Writes the same files as a run in real time.
pub(super) fn execute(run: &Run, dir: &RunDir) -> Result<Executed, Failure> {
    // No need to stop on a full disk: the simulation is quick, and only the history needs the disk.
    let (simulated, truncated) = record_history(dir, |sink, _| simulate(run, run.trace, sink))?;
    let mut executed = Executed {
        truncated,
        ..Executed::default()
    };
    match simulated {
        Ok(simulated) => {
            save_disks(dir, &simulated)?;
            executed.trace = Some(simulated.target.into_trace());
        }
        Err(failure) => executed.failure = Some(failure),
    }
    Ok(executed)
}

pub(in crate::commands::run) fn simulate(
    run: &Run,
    trace: bool,
    sink: &mut dyn FnMut(&Line),
) -> Result<SimulatedRun, Failure> {
    let options = SimOptions {
        trace,
        plant: run.plant,
        ..SimOptions::default()
    };
    let stop = || run.interrupt.is_set();
    let simulated = sim::run(run.plan, run.seed, options, sink, &mut |_| {}, &stop)
        .map_err(|error| Failure::Cluster(error.to_string()))?;
    match simulated.outcome {
        RunOutcome::CouldNotRun(error) => Err(error.into()),
        RunOutcome::Complete | RunOutcome::Interrupted => Ok(simulated),
    }
}

/// Saves the simulated servers' logs where real servers keep theirs.
fn save_disks(dir: &RunDir, simulated: &SimulatedRun) -> Result<(), Failure> {
    for (name, bytes) in simulated.target.files() {
        let path = dir.nodes().join(name);
        let made = path.parent().map_or(Ok(()), private_fs::make_dir);
        made.and_then(|()| private_fs::write(&path, bytes))
            .map_err(|error| Failure::file("write", &path, error))?;
    }
    Ok(())
}
