//! Waits for the effects of signals on the processes of any backend. All targets are signalled first, and then each
//! change is awaited.

use std::fmt::Display;
use std::time::Duration;

use paxosctl_engine::under_test::{Action, Backend, NodeChange, Observation, RunningAction};

use crate::clock::monotonic;

/// Polling interval for effects: the kernel notifies only a tracer when a process stops.
pub const FAST_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Remaining time to wait for an effect after an interrupt.
const INTERRUPTED_TIMEOUT: Duration = Duration::from_secs(1);

/// The owner and monitor of a backend's processes.
pub trait ProcessMonitor: Sized {
    /// Waits up to the timeout for an event, and processes it.
    fn wait(&mut self, timeout: Duration);

    /// Whether long waits should be cut short, as after an interrupt.
    fn is_interrupted(&self) -> bool {
        false
    }

    /// Waits until `done` holds. Returns whether that was before the deadline.
    fn wait_until(
        &mut self,
        mut deadline: Duration,
        mut done: impl FnMut(&mut Self) -> bool,
    ) -> bool {
        let mut was_interrupted = false;
        self.wait(Duration::ZERO);
        while !done(self) {
            let now = monotonic();
            if now >= deadline {
                return false;
            }
            if !was_interrupted && self.is_interrupted() {
                was_interrupted = true;
                deadline = deadline.min(now + INTERRUPTED_TIMEOUT);
            }
            self.wait(FAST_POLL_INTERVAL);
        }
        true
    }

    /// Waits for each node's change that is not yet in `known`. Calls `poll` for those nodes; it must return a change
    /// once its flag says that the deadline has passed.
    fn await_changes(
        &mut self,
        names: &[String],
        mut known: Vec<Option<NodeChange>>,
        deadline: Duration,
        mut poll: impl FnMut(&mut Self, &str, bool) -> Option<NodeChange>,
    ) -> Vec<NodeChange> {
        self.wait_until(deadline, |processes| {
            for (name, change) in names.iter().zip(&mut known) {
                if change.is_none() {
                    *change = poll(processes, name, false);
                }
            }
            known.iter().all(Option::is_some)
        });
        let known = names.iter().zip(known);
        known
            .map(|(name, change)| {
                change
                    .or_else(|| poll(self, name, true))
                    .unwrap_or_else(|| NodeChange::never_started(name))
            })
            .collect()
    }
}

/// Executes an action as the backend's jobs, and waits for their end. `None` if the action is no job.
pub fn run_jobs<B: Backend + ProcessMonitor>(
    backend: &mut B,
    action: &Action,
) -> Option<Vec<NodeChange>> {
    let mut running = RunningAction::begin(backend, action)?;
    running.advance(backend);
    if !running.is_done() {
        backend.wait_until(Duration::MAX, |backend| {
            running.advance(backend);
            running.is_done()
        });
    }
    Some(running.finish(backend))
}

/// The result for a process that still exists long after it was killed.
pub fn survived_kill(name: &str) -> NodeChange {
    NodeChange::noop(name, "it is still running after SIGKILL")
}

/// The exit status of a node that was killed because its graceful stop took too long.
pub(crate) fn forced_stop_status(grace_period: Duration) -> String {
    let period = paxosctl_text::time(grace_period.as_micros() as u64);
    format!("killed after the grace period of {period}")
}

/// Reports a client process that could not be started as if it had died.
pub fn not_started(node: &str, error: &dyn Display) -> Observation {
    Observation::Died {
        node: node.to_owned(),
        status: "not started".into(),
        last_lines: vec![error.to_string()],
    }
}
