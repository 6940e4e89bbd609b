//! Reading every replica's log: from the live server, or from the disk of one that is down.

use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use paxosctl_engine::chat::check::DiskLog;
use paxosctl_engine::chat::read_disk;
use paxosctl_engine::under_test::{LogSource, Observation, ReplicaLog};
use paxosctl_node::ids::Slot;
use paxosctl_node::io::RealDisk;

use super::{ChatBackend, Incoming};
use crate::status_client::StatusClient;

/// Timeout for each page of a live server's log.
const PAGE_TIMEOUT: Duration = Duration::from_secs(5);

impl ChatBackend {
    /// Reads all logs, each on its own thread. The results arrive as observations.
    pub(super) fn read_logs(&mut self) {
        let key = self.key;
        let hosts = self.runtime.hosts().cloned();
        // Include the servers that left the cluster.
        for node in &mut self.nodes {
            let name = node.name().to_owned();
            let Ok(server) = name.parse() else { continue };
            let address = self.addresses.get(&server).copied();
            let address = address.filter(|_| !node.is_down());
            let dir = self.spec.dir.join(&name);
            let sender = self.sender.clone();
            let hosts = hosts.clone();
            thread::spawn(move || {
                let served = address.map(|address| {
                    StatusClient::reach(hosts.as_ref(), &name, address, key, PAGE_TIMEOUT)
                        .and_then(|mut observer| observer.log())
                });
                let log = match served {
                    None => ReplicaLog::from_dead_server(read(&dir), &dir.display().to_string()),
                    Some(Err(error)) => ReplicaLog::unreadable(error.to_string()),
                    Some(Ok(values)) => ReplicaLog {
                        chosen: Slot(values.len() as u64),
                        source: LogSource::Served,
                        values,
                    },
                };
                // The run may be over by now.
                let _ = sender.send(Incoming::Observed(Observation::Log { server, log }));
            });
        }
    }
}

/// Reads the WAL in a server's directory, which no process may be writing. Empty if there is none.
pub fn on_disk(node_dir: &Path) -> DiskLog {
    DiskLog::from_read(read(node_dir))
}

fn read(node_dir: &Path) -> Result<Option<DiskLog>, String> {
    let dir = node_dir.join("log");
    if !dir.exists() {
        return Ok(None);
    }
    let disk = RealDisk::read_only(&dir).map_err(|error| error.to_string())?;
    read_disk(Arc::new(disk))
}
