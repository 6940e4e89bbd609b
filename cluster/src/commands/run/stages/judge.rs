//! The third stage of a run: reads the history back from disk, and gives the verdict.

use std::mem::take;

use paxosctl_engine::chat::trace::sequence;
use paxosctl_engine::run::could_not_run;
use paxosctl_engine::saved::result::{Reason, RunResult, Verdict};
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
    let Some((keeper, cluster)) = run.keeper.zip(executed.cluster.take()) else {
        return check_run::saved_run(dir, run.plan);
    };
    let mut has_passed_before_disks = false;
    let checked = check_run::while_running(dir, run.plan, |result| {
        if keeper.claims(result.verdict) {
            executed.has_disposable_data = false;
            return !keeper.keep(run, cluster, display);
        }
        has_passed_before_disks = result.verdict == Verdict::Pass;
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
    let mut result = could_not_run(run.plan, run.seed, run.mode, failure.to_string());
    let mut is_interrupted = matches!(failure, Failure::Interrupted { .. });
    if let Some(execution) = executed.execution.take() {
        is_interrupted |= run.interrupt.is_set();
        if let Some(replay) = &execution.replay
            && replay.diverged_after_us.is_some()
        {
            let divergence = sanitize(&replay.to_string());
            result.reasons.push(Reason::Aborted(divergence));
        }
        let simulation = result.simulation.insert(execution.into_result());
        if let Some(calls) = simulation.unmodelled_calls() {
            let advice = format!("{calls}; repeat the run without --sim");
            result.reasons.insert(0, Reason::Aborted(advice));
            result.set_verdict(Verdict::Inconclusive);
        }
    }
    if let Some(command) = executed.replay_command.take() {
        result.command = command;
    }
    if is_interrupted {
        result.set_verdict(Verdict::Interrupted);
    }
    result
}
