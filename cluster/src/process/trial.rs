//! Marks a run as a *trial*: one of the many runs of `explore` or `shrink`. A trial skips the work that only serves a
//! report; the reports of the few trials that are kept are rendered afterwards.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const TRIAL_ENV: &str = "PAXOSCTL_TRIAL";
const FAULTS_UNTIL_ENV: &str = "PAXOSCTL_TRIAL_FAULTS_UNTIL_US";
const KNOWN_FAILURE_ENV: &str = "PAXOSCTL_TRIAL_KNOWN_FAILURE";
const PREPARED_ENV: &str = "PAXOSCTL_TRIAL_PREPARED";

thread_local! {
    static PREPARED_STORE: RefCell<Option<PathBuf>> = RefCell::new(std::env::var_os(PREPARED_ENV).map(PathBuf::from));
    static KNOWN_FAILURES: RefCell<Vec<String>> = RefCell::new(Vec::from_iter(std::env::var(KNOWN_FAILURE_ENV)));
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

/// Makes a trial heal all faults at this time, which the text of a plan cannot express.
pub(crate) fn set_faults_until(command: &mut Command, time: Duration) {
    command.env(FAULTS_UNTIL_ENV, time.as_micros().to_string());
}

pub(crate) fn faults_until() -> Option<Duration> {
    std::env::var(FAULTS_UNTIL_ENV)
        .ok()
        .filter(|_| is_trial())?
        .parse()
        .ok()
        .map(Duration::from_micros)
}

/// Makes a trial retry this check command only briefly.
pub(crate) fn set_known_failure(command: &mut Command, check: &str) {
    command.env(KNOWN_FAILURE_ENV, check);
}

/// Like [`set_known_failure`], for the trials on this thread.
pub(crate) fn set_known_failures(checks: Vec<String>) {
    KNOWN_FAILURES.set(checks);
}

/// Whether this thread executes a trial for a bug that has outlasted all retries of this check command.
pub(crate) fn is_known_failure(check: &str) -> bool {
    is_trial() && KNOWN_FAILURES.with_borrow(|checks| checks.iter().any(|it| it == check))
}

/// Lets a trial share its prepared data with the others that get this directory.
pub(crate) fn share_prepared(command: &mut Command, store: &Path) {
    command.env(PREPARED_ENV, store);
}

/// Like [`share_prepared`], for the trials on this thread.
pub(crate) fn set_prepared_store(store: PathBuf) {
    PREPARED_STORE.set(Some(store));
}

pub(crate) fn prepared_store() -> Option<PathBuf> {
    PREPARED_STORE.with_borrow(Clone::clone)
}
