//! The third stage of a run: reads the history back from disk, and gives the verdict.

use std::mem::take;

use paxosctl_engine::chat::trace::sequence;
use paxosctl_engine::check::{Ending, conclude_unchecked};
use paxosctl_engine::run::could_not_run;
use paxosctl_engine::saved::result::{RunResult, Verdict};
use paxosctl_text::sanitize;

use super::Run;
use super::execute::Executed;
use crate::commands::check_run::{self, CheckedRun};
use crate::exit::Failure;
use crate::progress::RunProgress;
use crate::state::RunDir;

pub(super) fn judge(
    run: &Run,
    dir: &RunDir,
    executed: &mut Executed,
    display: &mut RunProgress,
) -> Result<CheckedRun, Failure> {
    let mut checked = match executed.failure.take() {
        Some(failure) => without_history(run, &failure, executed).into(),
        None => check_history(run, dir, executed, display)?,
    };
    if let Some(trace) = &executed.trace {
        checked.sequence = sequence(trace, &checked.result);
    }
    checked.code = take(&mut executed.code);
    Ok(checked)
}

/// A cluster that still runs is kept or torn down according to the verdict of the history alone. The servers' disks are
/// checked only once no server writes to them.
fn check_history(
    run: &Run,
    dir: &RunDir,
    executed: &mut Executed,
    display: &mut RunProgress,
) -> Result<CheckedRun, Failure> {
    let truncation = executed.truncated.take();
    let Some((keeper, cluster)) = run.keeper.zip(executed.cluster.take()) else {
        return check_run::while_running(dir, run.plan, truncation, |_| true);
    };
    let mut has_passed_before_disks = false;
    let checked = check_run::while_running(dir, run.plan, truncation, |verdict| {
        if keeper.claims(verdict) {
            executed.has_disposable_data = false;
            return !keeper.keep(run, cluster, display);
        }
        has_passed_before_disks = verdict == Verdict::Pass;
        cluster.tear_down(display);
        true
    })?;
    if has_passed_before_disks && checked.result.verdict != Verdict::Pass {
        display.message(
            "only the servers' disks show the violation, and they can be read only after the servers exit: this cluster is not kept",
        );
    }
    Ok(checked)
}

/// The result of a run that left no history to check.
fn without_history(run: &Run, failure: &Failure, executed: &mut Executed) -> RunResult {
    let mut rows = could_not_run(run.plan, run.seed, run.mode, String::new());
    let mut errors = Vec::from_iter(executed.truncated.take());
    errors.push(failure.to_string());
    let mut is_interrupted = matches!(failure, Failure::Interrupted { .. });
    let mut ending = Ending::NotRun;
    if let Some(execution) = executed.execution.take() {
        is_interrupted |= run.interrupt.is_set();
        if let Some(replay) = &execution.replay
            && replay.diverged_after_us.is_some()
        {
            errors.push(sanitize(&replay.to_string()));
        }
        let simulation = rows.simulation.insert(execution.into_result());
        if let Some(calls) = simulation.unmodelled_calls() {
            errors.insert(0, format!("{calls}; repeat the run without --sim"));
            ending = Ending::CutShort;
        }
    }
    if let Some(command) = executed.replay_command.take() {
        rows.command = command;
    }
    if is_interrupted {
        ending = Ending::Interrupted { progress: None };
    }
    conclude_unchecked(rows, ending, errors)
}
