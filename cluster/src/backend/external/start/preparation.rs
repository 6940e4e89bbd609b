//! Prepares the servers whose data other runs may reuse, without starting the rest of the system.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use paxosctl_engine::plan::Plan;

use crate::backend::external::ExternalBackend;
use crate::backend::external::error::StartError;
use crate::backend::external::server::{MAX_PROBE_INTERVAL, Prober};
use crate::clock::monotonic;
use crate::interrupt::Interrupt;

impl ExternalBackend {
    /// Runs `prepare` for the plan's reusable servers in `dir`. Servers that wait for one another are started too, and stopped
    /// at the end: a replica is prepared from its running primary, and its first start completes that copy.
    ///
    /// # Errors
    /// A command failed, or a server did not become ready.
    pub(crate) fn prepare_servers(
        plan: &Plan,
        dir: &Path,
        interrupt: Interrupt,
    ) -> Result<(), StartError> {
        let description = plan
            .system
            .description()
            .expect("only a description has `prepare`");
        let mut cluster = ExternalBackend::create_hosts(plan, description, dir, 0, interrupt)?;
        let (mut open, order) = (plan.reusable_servers(), cluster.nodes.order().clone());
        let dependencies = |server: &str| {
            order
                .dependencies(server)
                .iter()
                .map(|awaited| &awaited.name)
        };
        let mut linked = BTreeSet::new();
        for server in &open {
            linked.extend(dependencies(server).flat_map(|other| [other.clone(), server.clone()]));
        }
        let mut started = BTreeMap::new();
        while !open.is_empty() {
            for name in open.clone() {
                if dependencies(&name).any(|other| open.contains(other)) {
                    continue;
                }
                let index = cluster.nodes.server_index(&name)?;
                let (server, map) = cluster.nodes.with_map(index);
                let is_done = match started.get_mut(&index) {
                    Some(_) if monotonic() > server.started_at + server.spec.ready_within => {
                        return Err(StartError::Description(format!("{name} is not ready")));
                    }
                    Some(probe) => Prober::poll(probe, server, map),
                    None if !server.prepare(map)? => false,
                    None if linked.contains(&name) => {
                        started.insert(index, Prober::new(server));
                        server.launch(map, None)?;
                        false
                    }
                    None => true,
                };
                if is_done {
                    open.remove(&name);
                }
            }
            cluster.check_interrupt()?;
            cluster.nodes.check_alive()?;
            std::thread::sleep(MAX_PROBE_INTERVAL);
        }
        // A primary stops first, so that its replicas receive all that it has written.
        for index in started.into_keys() {
            let server = cluster.nodes.server_mut(index);
            server.shut_down();
            (server.sandbox).stop_by(monotonic() + server.spec.options.grace_period());
            while cluster.nodes.server(index).sandbox.is_stopping() {
                cluster.check_interrupt()?;
                std::thread::sleep(MAX_PROBE_INTERVAL);
                cluster.nodes.check_alive()?;
                cluster.nodes.poll_stopping();
            }
        }
        Ok(())
    }
}
