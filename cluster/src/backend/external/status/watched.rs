//! Background traffic and position polling for a long-lived system while `watch` is open.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::plan::Load;
use paxosctl_faults::ServerId;

use super::super::exec::Exec;
use super::super::node_map::READER;
use super::super::{ExternalBackend, StartError};
use crate::backend::common::load::{OpSource, RunningLoad};
use crate::clock::monotonic;

/// Interval and timeout of the replication position queries.
const POSITION_INTERVAL: Duration = Duration::from_secs(2);
/// The client's operations per second.
const RATE: f64 = 4.0;

impl ExternalBackend {
    /// Starts a client that sends a few requests per second, to a different server for each `turn`. It runs on the host
    /// of the final reads.
    ///
    /// # Errors
    /// Its program cannot be started.
    pub fn start_client(&mut self, turn: u16) -> Result<(), StartError> {
        let servers = self.map.layout.client_servers();
        let server = servers[usize::from(turn) % servers.len()];
        let server = ServerId(self.server_index(server)? as u16 + 1);
        self.map.assign_server(READER, server);
        self.join(READER, 1)?;
        let load = Load {
            clients: 1,
            rate: Some(RATE),
            arrivals: Default::default(),
            burst: None,
            mix: Default::default(),
            kafka: Default::default(),
            watch: Default::default(),
            work: None,
            bytes: (0, 0),
            lasts: Duration::from_secs(365 * 86_400),
            seed: self.now_us(),
        };
        let load = RunningLoad::new(&load, self.workload, (0, 1), monotonic());
        if let Some(worker) = self.worker(READER) {
            worker.source = OpSource::Load(Box::new(load));
        }
        Ok(())
    }

    /// Kills all clients. Their operations in flight become indeterminate.
    pub fn end_clients(&mut self) {
        for worker in &mut std::mem::take(&mut self.clients) {
            let mut open = Vec::new();
            worker.client.kill(&mut open);
            worker.record_completions(open, self.ready.unwrap_or_default(), &mut self.inbox);
        }
    }

    /// Returns a closure that gives each server's last reported replication position. Each call collects finished
    /// queries and starts new ones when due, without blocking.
    pub fn positions() -> impl FnMut(&mut ExternalBackend) -> BTreeMap<String, u64> + Send {
        // By server index, with the restart count at the query's start: after a restart the host may be a new one.
        let mut execs: BTreeMap<usize, (u64, Exec)> = BTreeMap::new();
        let (mut positions, mut next_at) = (BTreeMap::new(), Duration::ZERO);
        move |system| {
            let is_due = monotonic() >= next_at;
            if is_due {
                next_at = monotonic() + POSITION_INTERVAL;
            }
            for (index, server) in system.servers.iter_mut().enumerate() {
                let pending = execs.remove(&index);
                if let Some((restarts, mut exec)) =
                    pending.filter(|(restarts, _)| *restarts == server.restarts)
                {
                    match exec.try_wait(&mut server.sandbox) {
                        None => drop(execs.insert(index, (restarts, exec))),
                        Some(done) => {
                            let position = done.answer.parse().ok();
                            let position = position.filter(|_| done.is_well());
                            positions.extend(position.map(|value| (server.name.clone(), value)));
                        }
                    }
                } else if is_due
                    && server.is_up(None)
                    && !server.sandbox.is_paused()
                    && let Some(command) = system.map.position_probe(&server.name)
                    && let Ok(exec) = server.exec(&command, &system.map, POSITION_INTERVAL)
                {
                    execs.insert(index, (server.restarts, exec));
                }
            }
            positions.clone()
        }
    }
}
