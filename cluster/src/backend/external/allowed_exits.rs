//! Restarts a server that exits by design, as its service manager would.
//!
//! The service manager is part of the system under test. The run therefore goes on counting the server as running, and the outage
//! counts against the plan's limits.

use nix::sys::signal::Signal;
use paxosctl_engine::under_test::{Action, Crash, NodeChange};

use super::ExternalBackend;
use super::jobs::Job;
use super::server::UnexpectedExit;
use crate::program::clock::monotonic;

/// The restart of a server after an exit that `may_exit` allows.
#[derive(Debug)]
pub(super) struct PendingRestart {
    job: Job,
    status: String,
}

impl ExternalBackend {
    /// Begins the server's restart if it has announced this exit, and returns whether it has. The exits of a server that leaves or
    /// joins belong to that membership change.
    pub(super) fn restart_if_allowed(&mut self, index: usize, exit: &UnexpectedExit) -> bool {
        let server = &mut self.servers[index];
        let is_printed = |text: &String| exit.last_lines.iter().any(|line| line.contains(text));
        if !server.spec.options.may_exit.iter().any(is_printed)
            || exit.status.crash(&exit.last_lines) == Some(Crash::Fault)
            || self.ready.is_none()
            || self.map.absent.contains(&server.name)
            || server.sandbox.is_stopping()
        {
            return false;
        }
        server.signal(None, Signal::SIGKILL);
        server.sandbox.stop_by(monotonic());
        let (name, at_us) = (server.name.clone(), self.now_us());
        let exits = &mut self.circumstances.allowed_exits_us;
        exits.entry(name.clone()).or_default().push(at_us);
        let nodes = vec![name.clone()];
        if let Some(job) = self.begin_job(&Action::Start { nodes }) {
            let status = exit.status.to_string();
            self.pending_restarts
                .insert(name, PendingRestart { job, status });
        }
        true
    }

    pub(super) fn poll_pending_restarts(&mut self) {
        for (name, PendingRestart { job, status }) in std::mem::take(&mut self.pending_restarts) {
            if let Err(job) = self.advance_job(job) {
                self.pending_restarts
                    .insert(name, PendingRestart { job, status });
            }
        }
    }

    /// Leaves a server down that is between its exit and its restart, for a fault that would otherwise find nothing to stop.
    pub(super) fn cancel_pending_restart(&mut self, node: &str) -> Option<NodeChange> {
        let PendingRestart { job, status } = self.pending_restarts.remove(node)?;
        self.cancel_job(job);
        let node = node.to_owned();
        Some(NodeChange::Exited { node, status })
    }
}
