//! Polls the servers' replication positions for the dashboard.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Nodes;
use crate::backend::external::host::Exec;
use crate::clock::monotonic;

/// Interval and timeout of the replication position queries.
const POSITION_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub struct PositionPoller {
    /// By server index, with the restart count at the query's start: after a restart the host may be a new one.
    execs: BTreeMap<usize, (u64, Exec)>,
    positions: BTreeMap<String, u64>,
    next_at: Duration,
}

impl PositionPoller {
    /// Collects the queries that have ended, and starts those that are due. Returns each server's last position.
    pub fn poll(&mut self, nodes: &mut Nodes) -> BTreeMap<String, u64> {
        let is_due = monotonic() >= self.next_at;
        if is_due {
            self.next_at = monotonic() + POSITION_INTERVAL;
        }
        for (index, server) in nodes.servers.iter_mut().enumerate() {
            let pending = self.execs.remove(&index);
            if let Some((restarts, mut exec)) =
                pending.filter(|(restarts, _)| *restarts == server.restarts)
            {
                match exec.try_wait(&mut server.sandbox) {
                    None => drop(self.execs.insert(index, (restarts, exec))),
                    Some(done) => {
                        let position = done.answer.parse().ok();
                        let position = position.filter(|_| done.is_well());
                        self.positions
                            .extend(position.map(|value| (server.name.clone(), value)));
                    }
                }
            } else if is_due
                && server.is_up(None)
                && !server.sandbox.is_paused()
                && let Some(command) = nodes.map.position_probe(&server.name)
                && let Ok(exec) = server.probe(&command, &nodes.map, POSITION_INTERVAL)
            {
                self.execs.insert(index, (server.restarts, exec));
            }
        }
        self.positions.clone()
    }
}
