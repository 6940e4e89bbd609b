//! Marks a run as a *trial*: one of the many runs of `explore` or `shrink`. A trial skips the work that only serves a
//! report; the reports of the few trials that are kept are rendered afterwards.

use std::cell::Cell;
use std::process::Command;

const TRIAL_ENV: &str = "PAXOSCTL_TRIAL";

thread_local! {
    static IS_TRIAL: Cell<bool> = Cell::new(std::env::var_os(TRIAL_ENV).is_some());
}

/// Makes a `paxosctl run` a trial.
pub(crate) fn mark(command: &mut Command) {
    command.env(TRIAL_ENV, "1");
}

/// Executes a run on this thread as a trial.
pub(crate) fn scope<T>(run: impl FnOnce() -> T) -> T {
    let before = IS_TRIAL.replace(true);
    let outcome = run();
    IS_TRIAL.set(before);
    outcome
}

/// Whether this thread executes a trial.
pub(crate) fn is_trial() -> bool {
    IS_TRIAL.get()
}
