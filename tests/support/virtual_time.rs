//! Runs the plans of a test with `--sim`, so that the machine's load cannot change their verdicts.

use std::cell::Cell;
use std::thread;

thread_local! {
    static IS_VIRTUAL: Cell<bool> = const { Cell::new(false) };
}

/// Calls `test`, in which [`super::Workdir::run`] simulates each plan. Machines without that mode use real time.
pub fn in_virtual_time<T: Send>(test: impl FnOnce() -> T + Send) -> T {
    let simulated = || {
        IS_VIRTUAL.set(paxosctl_sim::platform::obstacle().is_none());
        test()
    };
    thread::scope(|scope| scope.spawn(simulated).join())
        .unwrap_or_else(|payload| std::panic::resume_unwind(payload))
}

/// The options that this thread adds to a command line.
pub fn options(arguments: &[&str]) -> &'static [&'static str] {
    match arguments {
        ["run", ..] if IS_VIRTUAL.get() => &["--sim", "--no-shrink"],
        _ => &[],
    }
}
