//! Classifies the exits of the servers' processes, and reports those that nothing explains.

use paxosctl_engine::saved::record::ShutdownCrash;
use paxosctl_engine::under_test::Observation;

use super::ExternalBackend;

impl ExternalBackend {
    pub(super) fn collect_exits(&mut self) {
        self.poll_disks();
        for index in 0..self.servers.len() {
            for ended in self.servers[index].pump(&self.map) {
                // The disk error that ended the process may have struck since the disks were polled.
                self.poll_disks();
                if let Some(fell) = self.expected_crash(index, &ended) {
                    // That covers the server's other processes.
                    self.inbox.push(fell);
                    break;
                }
                if self.restart_if_allowed(index, &ended) {
                    continue;
                }
                self.inbox.push(Observation::Died {
                    last_lines: ended.last_lines,
                    node: ended.node,
                    status: ended.status.to_string(),
                });
            }
        }
        for index in 0..self.servers.len() {
            if !self.servers[index].shutdown_crashes.is_empty() && self.has_disk_error(index) {
                self.servers[index].shutdown_crashes.clear();
            }
        }
        let at_us = self.now_us();
        for exit in self
            .servers
            .iter_mut()
            .flat_map(|it| it.shutdown_crashes.drain(..))
        {
            self.circumstances.shutdown_crashes.push(ShutdownCrash {
                at_us,
                node: exit.node,
                status: exit.status.to_string(),
                last_lines: exit.last_lines,
            });
        }
    }
}
