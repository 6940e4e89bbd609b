//! Collects the evidence that tells whether an exception in a server's log has ended one of its child processes.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use paxosctl_engine::crash_report::{PanicKind, runs_script};
use paxosctl_hosts::{ChildCrash, ChildEnd};

use super::{FATAL_PANIC_DELAY, Server};
use crate::clock::monotonic;

/// The longest time by which the timestamp of a process's output is taken to follow its exit.
const MAX_OUTPUT_LAG: Duration = Duration::from_secs(1);

/// What is known about the descendants of one of a server's processes, over all its starts. Times are monotonic.
#[derive(Debug, Default)]
pub struct ChildEvidence {
    /// From each request to stop until the next start.
    stops: Vec<Range<Duration>>,
    /// The arguments of each Python interpreter that failed, with the times at which it may have printed the reason.
    python_failures: Vec<(RangeInclusive<Duration>, Vec<String>)>,
}

impl ChildEvidence {
    pub(super) fn note_stop(&mut self) {
        if self
            .stops
            .last()
            .is_none_or(|stop| stop.end < Duration::MAX)
        {
            self.stops.push(monotonic()..Duration::MAX);
        }
    }

    pub(super) fn note_start(&mut self) {
        if let Some(stop) = self.stops.last_mut() {
            stop.end = stop.end.min(monotonic());
        }
    }

    /// Whether a report that was printed at this time is a panic. A child may die of its server's stop, as of a broken pipe.
    pub fn confirms(&self, kind: &PanicKind, printed_at: Duration) -> bool {
        let is_running = || !self.stops.iter().any(|stop| stop.contains(&printed_at));
        match kind {
            PanicKind::Survivable => true,
            PanicKind::Fatal => is_running(),
            PanicKind::TopLevel(file) => {
                is_running()
                    && self.python_failures.iter().any(|(period, arguments)| {
                        period.contains(&printed_at) && runs_script(arguments, file)
                    })
            }
        }
    }
}

impl Server {
    pub fn child_evidence(&self, process: &str) -> &ChildEvidence {
        static NONE: ChildEvidence = ChildEvidence {
            stops: Vec::new(),
            python_failures: Vec::new(),
        };
        self.child_evidence.get(process).unwrap_or(&NONE)
    }

    /// Notes the failures of child processes since the last call, and returns their crashes.
    pub fn take_child_crashes(&mut self) -> Vec<ChildCrash> {
        let mut crashes = self.sandbox.host.take_child_crashes();
        for crash in &crashes {
            let mut programs = self.programs.iter();
            let Some(running) = programs.find(|running| running.inner_pid == crash.program) else {
                continue;
            };
            running.output.drain();
            let period = crash.at.saturating_sub(FATAL_PANIC_DELAY)
                ..=monotonic().min(crash.at + MAX_OUTPUT_LAG);
            match &crash.end {
                ChildEnd::PythonFailure(arguments) => {
                    let evidence = self.child_evidence.entry(running.name.clone()).or_default();
                    evidence.python_failures.push((period, arguments.clone()));
                }
                // The crash is judged in place of the panic that caused it.
                ChildEnd::Signal(_) if self.ready_at.is_some_and(|ready| ready <= crash.at) => {
                    self.unexpected_exits.push((running.log.clone(), period));
                }
                ChildEnd::Signal(_) => {}
            }
        }
        crashes.retain(|crash| crash.signal().is_some());
        crashes
    }
}
