//! Collects the evidence that tells whether an exception in a server's log was caught, or has ended one of its child processes.

use std::collections::BTreeMap;
use std::fs;
use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::time::Duration;

use paxosctl_engine::crash_report::{Handling, PanicKind, last_traceback};
use paxosctl_hosts::{ChildCrash, ChildEnd};

use super::{FATAL_PANIC_DELAY, Server};
use crate::clock::monotonic;

/// The longest time by which the timestamp of a process's output is taken to follow its exit.
const MAX_OUTPUT_LAG: Duration = Duration::from_secs(1);
const MAX_SCRIPT_BYTES: u64 = 256 << 10;

/// The texts of the scripts that have been read, by path.
type Scripts = BTreeMap<String, String>;

/// The evidence about the descendants of one of a server's processes, over all its starts. Times are monotonic.
#[derive(Debug, Default)]
pub(super) struct ChildEvidence {
    /// From each request to stop until the next start.
    stops: Vec<Range<Duration>>,
    /// The arguments of each Python interpreter that failed, with the times at which it may have printed the reason.
    python_failures: Vec<(RangeInclusive<Duration>, Vec<String>)>,
}

impl ChildEvidence {
    fn note_stop(&mut self) {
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
}

impl Server {
    /// Notes that a process was asked to stop, of which its children may die.
    pub(super) fn note_stop(&mut self, index: usize) {
        let name = self.programs[index].name.clone();
        self.child_evidence.entry(name).or_default().note_stop();
    }

    /// Whether a report in a process's log is a panic. A child may die of its server's stop, as of a broken pipe.
    pub fn is_panic(
        &self,
        process: &str,
        kind: &PanicKind,
        printed_at: Duration,
        scripts: &mut Scripts,
    ) -> bool {
        let evidence = self.child_evidence.get(process);
        let mut stops = evidence.iter().flat_map(|evidence| &evidence.stops);
        let mut failures = evidence
            .iter()
            .flat_map(|evidence| &evidence.python_failures);
        match kind {
            PanicKind::Survivable => true,
            _ if stops.any(|stop| stop.contains(&printed_at)) => false,
            PanicKind::Fatal => true,
            PanicKind::TopLevel(frame) => {
                let script = (scripts.entry(frame.file.clone()))
                    .or_insert_with_key(|file| self.read_script(file));
                frame.handling(script) == Handling::Uncaught
                    || failures.any(|(period, arguments)| {
                        period.contains(&printed_at) && frame.is_run_by(arguments)
                    })
            }
        }
    }

    /// The handling of the last Python exception in the output of a process that has just exited.
    pub(super) fn handling(&self, process: &str, output: &[String]) -> Handling {
        let evidence = self.child_evidence.get(process);
        let mut failures = evidence
            .iter()
            .flat_map(|evidence| &evidence.python_failures);
        let outlived = self.started_at..monotonic().saturating_sub(MAX_OUTPUT_LAG);
        let handling = match last_traceback(output) {
            None | Some(PanicKind::Survivable) => Handling::Unknown,
            Some(PanicKind::Fatal) => Handling::Uncaught,
            Some(PanicKind::TopLevel(frame)) => frame.handling(&self.read_script(&frame.file)),
        };
        // The traceback may be that of a child which died earlier.
        if failures.any(|(period, _)| outlived.contains(period.end())) {
            handling.max(Handling::Unknown)
        } else {
            handling
        }
    }

    /// The text of a script, which is empty if it cannot be read.
    fn read_script(&self, file: &str) -> String {
        let path = Path::new(file);
        let is_small = |file: fs::Metadata| file.is_file() && file.len() <= MAX_SCRIPT_BYTES;
        let script = match &self.rootfs {
            Some(rootfs) => rootfs.read_script(path),
            None if path.metadata().is_ok_and(is_small) => fs::read_to_string(path).ok(),
            None => None,
        };
        script.unwrap_or_default()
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
