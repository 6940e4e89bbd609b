//! Graceful stops that take longer than a fault can wait, and finish in the background.

use nix::sys::signal::Signal;
use paxosctl_engine::under_test::{ExitStatus, NodeChange};

use super::ExternalBackend;
use crate::program::clock::monotonic;
use crate::program::process::wait::{FAST_POLL_INTERVAL, ProcessMonitor};

/// The status of a server that has not exited yet, long after SIGKILL.
pub const STILL_DYING: &str = "signal 9, still exiting";

impl ExternalBackend {
    /// Updates the servers that have exited, and kills those past their deadline.
    pub(super) fn poll_stopping(&mut self) {
        let now_us = self.now_us();
        let sidecars = self.sidecars.iter_mut().map(|it| &mut it.server);
        for server in self.servers.iter_mut().chain(sidecars) {
            let Some(deadline) = server.sandbox.kill_at() else {
                continue;
            };
            if server.exit_status(None).is_some() {
                self.exits_us.insert(server.name.clone(), now_us);
                server.sandbox.reset();
            } else if monotonic() >= deadline {
                server.signal(None, Signal::SIGKILL);
            }
        }
    }

    /// Waits until this server has exited, if it is stopping.
    pub(super) fn await_stopped(&mut self, index: usize) {
        while self.servers[index].sandbox.is_stopping() {
            self.wait(FAST_POLL_INTERVAL);
        }
    }

    /// Waits for all stopping servers and fills in their exit status. For manual faults, where nothing else is
    /// scheduled.
    pub fn await_exits(&mut self, changes: &mut [NodeChange]) {
        for change in changes {
            let NodeChange::Exited { node, status } = change else {
                continue;
            };
            if ExitStatus::parse(status) == ExitStatus::Stopping
                && let Ok(index) = self.server_index(node)
            {
                self.await_stopped(index);
                if let Some(ended) = self.servers[index].exit_status(None) {
                    *status = ended.to_string();
                }
            }
        }
    }
}
