//! Kills, stops and pauses a server's processes.

use std::fs;

use nix::sys::signal::Signal;
use paxosctl_engine::system::StopSignal;
use paxosctl_engine::under_test::ExpectedExit;

use super::Server;
use crate::clock::monotonic;

impl Server {
    /// Signals all processes of the host, or the named one. Their exits are then expected.
    pub fn signal(&mut self, process: Option<&str>, signal: Signal) {
        if signal == Signal::SIGKILL {
            self.killed_at = Some(monotonic());
        }
        for index in 0..self.programs.len() {
            if !self.programs[index].matches(process) {
                continue;
            }
            self.note_stop(index);
            let running = &mut self.programs[index];
            // Any orderly exit is accepted: etcd dies from the signal, others exit with a code.
            running.ending = ExpectedExit::Asked;
            if process.is_some() && running.ended.is_none() {
                self.sandbox.host.signal(running.pid, signal);
            }
        }
        if process.is_none() {
            self.sandbox.terminate(signal);
            if let Some(disk) = self.disk.as_ref().filter(|_| signal == Signal::SIGKILL) {
                disk.abandon_syncs();
            }
        }
        self.pause_process(process, false);
    }

    /// Pauses or resumes the named process, or each one, with its descendants. Returns whether that changed anything.
    pub fn pause_process(&mut self, process: Option<&str>, is_paused: bool) -> bool {
        let mut has_changed = false;
        for running in self
            .programs
            .iter_mut()
            .filter(|running| running.matches(process))
        {
            if std::mem::replace(&mut running.is_paused, is_paused) != is_paused {
                self.sandbox
                    .host
                    .pause_program(running.inner_pid, is_paused);
                has_changed = true;
            }
        }
        has_changed
    }

    /// Notes that the output so far of the named process, or of each one, does not explain its exit.
    pub fn skip_output(&mut self, process: Option<&str>) {
        for running in self
            .programs
            .iter_mut()
            .filter(|running| running.matches(process))
        {
            running.output.drain();
            running.log_offset = fs::metadata(&running.log).map_or(0, |file| file.len());
        }
    }

    pub(super) fn stop_signal(&self) -> Signal {
        match self.spec.stop {
            None | Some(StopSignal::Terminate) => Signal::SIGTERM,
            Some(StopSignal::Interrupt) => Signal::SIGINT,
            Some(StopSignal::Quit) => Signal::SIGQUIT,
            Some(StopSignal::HangUp) => Signal::SIGHUP,
            Some(StopSignal::User1) => Signal::SIGUSR1,
            Some(StopSignal::User2) => Signal::SIGUSR2,
        }
    }

    /// Asks one process to stop gracefully. Its children may interpret the signal differently: PostgreSQL's cancel their queries.
    pub fn stop(&mut self, process: &str) {
        self.skip_output(Some(process));
        self.signal(Some(process), self.stop_signal());
    }
}
