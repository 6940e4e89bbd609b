//! Collects the exits of a server's processes.

use std::path::PathBuf;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::crash_report::{Crash, Handling, crash_markers, indent_last_message};
use paxosctl_engine::under_test::{ExitStatus, ExpectedExit};
use paxosctl_hosts::ChildCrash;
use paxosctl_sim::lineage::PYTHON_FAILURE_CODE;
use serde::{Deserialize, Serialize};

use super::{Server, ServerProcess};
use crate::backend::common::output_capture::last_lines_from;
use crate::backend::external::node_map::NodeMap;
use crate::clock::monotonic;
use crate::redact::mask_except;

/// Lines of output kept from a process that exited.
const LAST_LINES: usize = 60;
/// The lines in which a Python traceback is read, with those of its causes.
const CHAIN_LINES: usize = 400;

/// A panic that its process outlives by less than this is the cause of the exit, and is judged with it.
pub const FATAL_PANIC_DELAY: Duration = Duration::from_secs(2);

/// An exit that was not requested.
#[derive(Debug)]
pub struct UnexpectedExit {
    /// `s1`, or `s1/redis` for a server with several processes.
    pub node: String,
    pub status: ExitStatus,
    pub log: PathBuf,
    /// The end of its output, without that of the server's earlier processes.
    pub last_lines: Vec<String>,
    /// Whether it printed one of the server's `may_exit` messages.
    pub is_announced: bool,
    pub crash: Option<Crash>,
}

impl Server {
    /// Collects exits, and returns the unexpected ones.
    pub fn pump(&mut self, map: &NodeMap) -> Vec<UnexpectedExit> {
        self.sandbox.collect_ends();
        // Taken first, so that the earlier exit of the orphan's wrapper is known when the failure is judged.
        let orphan_failure = self.take_orphan_failure();
        let mut unexpected = Vec::new();
        for index in 0..self.programs.len() {
            let running = &self.programs[index];
            if running.ended.is_some() || running.is_daemon {
                continue;
            }
            let Some(status) = self.sandbox.take_exit(running.pid) else {
                continue;
            };
            // A command that exits with 0 may have left a daemon, as many servers do.
            let is_daemon = status.is_success()
                && running.ending == ExpectedExit::Unasked
                && !self.sandbox.host.alive().is_empty();
            let running = &mut self.programs[index];
            if is_daemon {
                running.is_daemon = true;
                continue;
            }
            running.ended = Some(status.clone());
            // What it leaves behind is signalled at once.
            running.scanned_at = Duration::ZERO;
            if !status.is_expected(running.ending) {
                unexpected.push(self.exit_record(index, status));
            } else {
                self.note_shutdown(index, status);
                self.end_container();
            }
        }
        let daemon = |running: &ServerProcess| running.is_daemon && running.ended.is_none();
        if let Some(index) = self.programs.iter().position(daemon)
            && self.sandbox.host.alive().is_empty()
        {
            self.sandbox.collect_ends();
            let status = self.take_orphan_crash().unwrap_or(ExitStatus::DaemonGone);
            self.programs[index].ended = Some(status.clone());
            match self.programs[index].ending {
                ExpectedExit::Unasked => unexpected.push(self.exit_record(index, status)),
                _ if self.sandbox.host.observes_children() => {
                    self.note_shutdown(index, ExitStatus::DaemonGone)
                }
                _ => self.note_shutdown(index, status),
            }
        }
        // A stop signal ends a wrapper script at once, and orphans the server.
        // Any other orphan that the server outlives was a helper. Observing the children is more exact than either guess.
        if let Some(status) = self.take_orphan_crash()
            && !self.sandbox.host.observes_children()
            && let Some(index) = self
                .programs
                .iter()
                .position(|running| running.ending != ExpectedExit::Unasked)
        {
            self.note_shutdown(index, status);
        }
        let has_stopped = |running: &ServerProcess| {
            running.ending != ExpectedExit::Unasked
                && (running.ended.as_ref()).is_some_and(|status| *status != ExitStatus::Signal(9))
        };
        if let Some(code) = orphan_failure {
            // Only the output tells whose orphan it was.
            for index in 0..self.programs.len() {
                if self.shutdown_crashes.is_empty() && has_stopped(&self.programs[index]) {
                    self.note_shutdown(index, ExitStatus::Code(code));
                }
            }
        }
        let exits = unexpected.iter().map(|exit| {
            (
                exit.log.clone(),
                monotonic().saturating_sub(FATAL_PANIC_DELAY)..=monotonic(),
            )
        });
        self.unexpected_exits.extend(exits);
        self.signal_orphans();
        self.advance_hooks(map);
        unexpected
    }

    /// The exit status, once all processes of the host, or the named one, have exited.
    pub fn exit_status(&mut self, process: Option<&str>) -> Option<ExitStatus> {
        let statuses: Option<Vec<ExitStatus>> = (self.programs.iter())
            .filter(|running| running.matches(process))
            .map(|running| running.ended.clone())
            .collect();
        let statuses = statuses?;
        if process.is_none() && self.has_remains() {
            return None;
        }
        Some(
            statuses
                .into_iter()
                .next()
                .unwrap_or(ExitStatus::DaemonGone),
        )
    }

    /// Status of the server's processes, in start order.
    pub fn processes(&self) -> Vec<ProcessStatus> {
        let running = self.programs.iter();
        running
            .map(|running| ProcessStatus {
                name: self.node_name(&running.name),
                // For a daemon, only its launcher's PID is known.
                pid: (!running.is_daemon).then_some(running.pid.as_raw() as u32),
                is_paused: running.is_paused,
                ended: running.ended.as_ref().map(ExitStatus::to_string),
            })
            .collect()
    }

    fn take_orphan_crash(&mut self) -> Option<ExitStatus> {
        self.orphan_crash
            .take()
            .or(self.sandbox.host.take_orphan_crash())
            .map(ExitStatus::Signal)
    }

    fn take_orphan_failure(&mut self) -> Option<i32> {
        (self.sandbox.host.take_orphan_failure()).or(self.orphan_failure.take())
    }

    /// Whether a process is left, or the next [`Server::pump`] has yet to record the crash of one.
    fn has_remains(&mut self) -> bool {
        let is_empty = self.sandbox.host.alive().is_empty();
        self.sandbox.collect_ends();
        self.orphan_crash = self.orphan_crash.or(self.sandbox.host.take_orphan_crash());
        self.orphan_failure = self.take_orphan_failure();
        !is_empty || self.orphan_crash.is_some() || self.orphan_failure.is_some()
    }

    /// Kills the rest of a container whose main processes have stopped, as Docker does. The stop signal has not reached that rest.
    fn end_container(&mut self) {
        let has_stopped = self.programs.iter().all(|running| running.ended.is_some());
        if has_stopped && self.rootfs.is_some() && self.spec.stop.is_some() {
            self.sandbox.terminate(Signal::SIGKILL);
        }
    }

    /// Records a requested exit if it is a crash.
    fn note_shutdown(&mut self, index: usize, status: ExitStatus) {
        if status != ExitStatus::Signal(9) {
            let exit = self.exit_record(index, status);
            if exit.crash.is_some() && exit.status.is_shutdown_crash(&exit.last_lines) {
                self.shutdown_crashes.push(exit);
            }
        }
    }

    /// The exit of a child process. `None` if it belongs to a probe or an action, or the server was not ready yet.
    pub fn child_exit(&self, crash: &ChildCrash) -> Option<UnexpectedExit> {
        let index = self
            .programs
            .iter()
            .position(|running| running.inner_pid == crash.program)?;
        let signal = crash.signal()?;
        (self.ready_at? <= crash.at).then(|| self.exit_record(index, ExitStatus::Signal(signal)))
    }

    fn exit_record(&self, index: usize, status: ExitStatus) -> UnexpectedExit {
        let running = &self.programs[index];
        running.output.drain();
        let log = running.log.clone();
        let tail = |log: &PathBuf| last_lines_from(log, running.log_offset, LAST_LINES);
        let mut last_lines = tail(&log);
        let unmasked = self.unmasked_log(&running.name).as_ref().map(tail);
        let mut printed = unmasked.unwrap_or_else(|| last_lines.clone());
        let whole_log = self
            .unmasked_log(&running.name)
            .unwrap_or_else(|| log.clone());
        let chain = last_lines_from(&whole_log, running.log_offset, CHAIN_LINES);
        let handling = self.handling(&running.name, &chain);
        if handling == Handling::Uncaught && status == ExitStatus::Code(PYTHON_FAILURE_CODE) {
            indent_last_message(&mut printed);
            indent_last_message(&mut last_lines);
        }
        // The checks classify the exit by the lines in the history.
        if status.crash(&printed) != status.crash(&last_lines) {
            let masked = mask_except(&printed.join("\n"), &crash_markers());
            last_lines = masked.lines().map(str::to_owned).collect();
        }
        UnexpectedExit {
            node: self.node_name(&running.name),
            is_announced: status.is_announced(&printed, &self.spec.options.may_exit),
            crash: status.crash_given(&printed, handling),
            status,
            last_lines,
            log,
        }
    }

    fn node_name(&self, process: &str) -> String {
        match process {
            "" => self.name.clone(),
            process => format!("{}/{process}", self.name),
        }
    }
}

/// Current status of one of a server's processes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ProcessStatus {
    /// `s1`, or `s1/redis` for a server with several processes.
    pub name: String,
    /// The PID outside the host. `None` for a daemon.
    pub pid: Option<u32>,
    /// Whether it is paused on its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_paused: bool,
    /// The exit status, such as `exit 1`.
    pub ended: Option<String>,
}
