//! The event loop, which advances every component without blocking.

use std::os::fd::BorrowedFd;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::ExternalBackend;
use super::journal::POLL_INTERVAL;
use crate::clock::monotonic;
use crate::process::cpu_wait::CpuLoss;
use crate::process::wait::ProcessMonitor;

impl ExternalBackend {
    /// Collects all pending events, and begins the work that is due. Each step acts on what the steps before it have found.
    pub(super) fn pump(&mut self) {
        // The exits come first, so that no later step takes a dead server for a running one. A shutdown must have ended before its
        // server starts again.
        self.lifecycle.collect_exits(
            &mut self.nodes,
            &mut self.faults,
            &mut self.monitors,
            &mut self.journal,
        );
        self.nodes.poll_sidecars(&mut self.journal);
        self.nodes.poll_stopping();
        self.lifecycle.allowed_exits_mut().poll(
            &mut self.nodes,
            &mut self.faults,
            &mut self.monitors,
            &mut self.journal,
        );

        // The disks' threads have no clock of the run, and the traffic below causes their events.
        self.triggers.set_time(self.journal.now_us());
        self.triggers.calls.poll(&self.nodes, &mut self.journal);
        self.operator.poll(&mut self.nodes);

        // The closing phase consumes the completions of the traffic.
        self.pump_clients();
        self.commands
            .pump(&mut self.nodes, &self.faults, &mut self.journal);
        self.ending
            .collect(&self.nodes, &mut self.clients, &mut self.journal);

        // Only a ready server can lead, and the writes above may prove that a restarted one does.
        let ready = self.nodes.poll_restarting(&mut self.journal);
        self.note_ready(&ready);
        if self.leaders.poll(&self.nodes, &mut self.journal) {
            self.triggers.set_leader(self.leaders.reported());
        }
        self.leaders.poll_roles(&self.nodes, &mut self.journal);

        // The run loop moves on at `Settled` and `AllRead`, so the evidence precedes them.
        self.faults.poll_network(&mut self.nodes, &mut self.journal);
        self.monitors.poll(&mut self.journal);
        let ready = self.nodes.poll_settled(&mut self.journal);
        self.note_ready(&ready);
        self.ending.tick(
            &mut self.nodes,
            &mut self.clients,
            &self.faults,
            &mut self.journal,
        );
    }

    /// Advances the clients, and passes their operations to the components that learn from them.
    fn pump_clients(&mut self) {
        let earlier = self.journal.inbox().len();
        self.clients.pump(&self.nodes, &mut self.journal);
        let observed = &self.journal.inbox()[earlier..];
        self.leaders.observe(observed, &self.nodes, &self.journal);
        self.ending.observe(observed);
    }

    /// Tells the components of restarted servers that have become ready.
    fn note_ready(&mut self, servers: &[usize]) {
        for &index in servers {
            self.monitors.note_ready(index, &self.nodes);
            // A server that is starting may have answered the load with errors only.
            self.commands.note_fault(monotonic());
        }
    }

    pub(super) fn sample_cpu(&mut self) {
        let nodes = self.nodes.all().chain(self.commands.hosts());
        let servers = nodes.map(|node| &node.sandbox);
        let hosts = servers.chain(self.clients.iter().map(|it| &it.client.sandbox));
        let roots: Vec<u32> = hosts.map(|sandbox| sandbox.host.init_pid()).collect();
        self.monitors.cpu_mut().sample(
            self.journal.now(),
            &roots,
            self.nodes.network().thread_id(),
        );
    }

    /// The time lost to other work so far, as of the last second.
    pub(super) fn cpu_loss(&mut self) -> CpuLoss {
        if self.monitors.cpu().is_due() {
            self.sample_cpu();
        }
        self.monitors.cpu().loss()
    }
}

impl ProcessMonitor for ExternalBackend {
    fn wait(&mut self, timeout: Duration) {
        let now = monotonic();
        let due = self
            .clients
            .next_due(now)
            .into_iter()
            .chain(self.commands.next_due(now));
        let due = due.chain(self.ending.next_due()).min();
        let due = due.map_or(POLL_INTERVAL, |due| due.saturating_sub(now));
        let timeout = timeout.min(due).min(POLL_INTERVAL);
        let read = |fd| PollFd::new(fd, PollFlags::POLLIN);
        let hosts = self
            .nodes
            .servers()
            .iter()
            .filter_map(|server| server.sandbox.fd());
        let hosts = hosts.chain(self.commands.fds(&self.nodes));
        let hosts = hosts.chain(self.nodes.calls().wakeup_fd());
        let client_fds = self
            .clients
            .iter()
            .chain(self.ending.probe())
            .flat_map(|worker| worker.client.fds());
        let full = self
            .clients
            .iter()
            .flat_map(|worker| worker.client.blocked_fds());
        let mut fds: Vec<PollFd> = hosts.chain(client_fds).map(read).collect();
        fds.extend(full.map(|fd: BorrowedFd| PollFd::new(fd, PollFlags::POLLOUT)));
        let timeout = PollTimeout::try_from(timeout.as_nanos().div_ceil(1_000_000) as u32);
        // A spurious wakeup is harmless.
        let _ = poll(&mut fds, timeout.unwrap_or(PollTimeout::ZERO));
        drop(fds);
        self.pump();
    }
}
