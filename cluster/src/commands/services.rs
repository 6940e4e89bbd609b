//! Maps between the nodes of an external system and the names of its Compose services.

use paxosctl_engine::system::{Description, Layout};
use paxosctl_text::sanitize;

use crate::exit::Failure;
use crate::state::Clusters;

/// The service names and host names of a cluster's nodes. Empty for the chat.
#[derive(Debug, Default)]
pub(super) struct ServiceNames(Option<Description>, Layout);

impl ServiceNames {
    pub fn new(description: Option<&Description>) -> ServiceNames {
        ServiceNames(description.cloned(), Layout::default())
    }

    /// Reads the names from the cluster's record, which outlives `down`.
    ///
    /// # Errors
    /// The record cannot be read.
    pub fn load(clusters: &Clusters, cluster: &str) -> Result<ServiceNames, Failure> {
        let names = clusters.fault_header(cluster)?.map(|header| {
            let system = header.system();
            ServiceNames(system.description().cloned(), system.layout(header.servers))
        });
        Ok(names.unwrap_or_default())
    }

    /// The role or shard of a server, if the system has any.
    pub fn group(&self, server: &str) -> Option<String> {
        self.1.label(server).map(str::to_owned)
    }

    /// The service that a node runs, if it is known by another name than `s1`.
    pub fn service(&self, node: &str) -> Option<String> {
        let description = self.0.as_ref()?;
        let hostname = || description.only.get(node)?.container.hostname.clone();
        let sidecar = || {
            description
                .sidecars
                .contains_key(node)
                .then(|| node.to_owned())
        };
        let service = description.server_spec(node).options.service;
        service.or_else(hostname).or_else(sidecar)
    }

    /// The sidecars that have this name or alias.
    pub fn sidecars(&self, name: &str) -> Vec<String> {
        let sidecars = self.0.iter().flat_map(|description| &description.sidecars);
        let named = sidecars.filter(|(node, sidecar)| {
            let container = &sidecar.settings.container;
            let mut aliases = container.hostname.iter().chain(&container.names);
            *node == name
                || aliases.any(|alias| alias == name)
                || self.service(node).as_deref() == Some(name)
        });
        named.map(|(node, _)| node.clone()).collect()
    }

    /// The nodes that a name stands for: several for a role, a shard or a service with replicas, and the name itself if
    /// it is no alias.
    pub fn nodes(&self, name: &str) -> Vec<String> {
        let Some(description) = &self.0 else {
            return vec![name.to_owned()];
        };
        if let Some(group) = self.1.find(name) {
            return group.servers.clone();
        }
        let servers = description.with_server_names(name);
        match self.sidecars(name) {
            sidecars if servers == name && !sidecars.is_empty() => sidecars,
            _ => servers.split(',').map(str::to_owned).collect(),
        }
    }

    /// The error for a name that matches none of `nodes`.
    pub fn unknown(&self, name: &str, nodes: &[String]) -> Failure {
        let labelled = nodes.iter().map(|node| match self.service(node) {
            Some(service) if service != *node => format!("{node} ({service})"),
            _ => node.clone(),
        });
        Failure::Usage(sanitize(&format!(
            "unknown node `{name}`; the nodes are {}",
            labelled.collect::<Vec<_>>().join(", ")
        )))
    }
}
