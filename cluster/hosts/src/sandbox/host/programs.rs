//! Signals the processes of a host by the program from which they descend.

use nix::unistd::Pid;

use super::Host;
use crate::sandbox::init_protocol::Request;

impl Host {
    /// Sends SIGINT to a running program and to all processes that it started, as a terminal would.
    pub fn interrupt_tree(&mut self, pid: Pid) {
        if let Some(pid) = self.pid_inside(pid) {
            // A host that was killed has no processes.
            let _ = self.request(&Request::InterruptTree { pid: pid as i32 }, &[]);
        }
    }

    /// Kills all processes except those that descend from the programs with these [PIDs inside the host](Host::pid_inside). Those
    /// programs may have exited.
    pub fn kill_others(&mut self, spared: &[u32]) {
        let spared = spared.iter().map(|&pid| pid as i32).collect();
        // A host that was killed has no processes.
        let _ = self.request(&Request::KillOthers { spared }, &[]);
    }
}
