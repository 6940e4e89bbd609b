//! The names under which nodes resolve each other.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use paxosctl_engine::plan::{Plan, TrafficAction};
use paxosctl_engine::system::{Description, Host as Place, ServerSpec};
use paxosctl_engine::workload::ModelExt;
use paxosctl_hosts::internal::{Directory, LookupFault};

use super::{NodeMap, OBSERVER, OPERATOR, PROBER, READER};

/// The stem of the hosts' names. No node of a plan can have such a name.
const HOST_NAME: &str = "paxosctl.commands";

/// `HOSTNAME.DOMAINNAME`, and `NAME.NETWORK` for each of a node's `names` and networks, as in Docker's DNS.
fn qualified_names(node: &str, names: &[String], spec: &ServerSpec) -> Vec<String> {
    let options = &spec.options;
    let hostname = spec.container.hostname.as_deref().unwrap_or(node);
    let in_domain = options.domainname.iter();
    let in_domain = in_domain.map(|domain| format!("{hostname}.{domain}"));
    let in_networks = options.networks.iter().flat_map(|network| {
        let names = names.iter().map(String::as_str).chain([hostname]);
        names.map(move |name| format!("{name}.{network}"))
    });
    let unique: BTreeSet<String> = in_domain.chain(in_networks).collect();
    unique.into_iter().collect()
}

/// The additional names of a server or a sidecar, the unqualified ones first.
pub(super) fn aliases_of(description: &Description, node: &str) -> Vec<String> {
    let spec = description.server_spec(node);
    let container = &spec.container;
    let mut names: Vec<String> = container
        .hostname
        .iter()
        .chain(&container.names)
        .cloned()
        .collect();
    names.extend(qualified_names(node, &names, &spec));
    names
}

impl NodeMap {
    pub fn address(&self, node: &str) -> Option<Ipv4Addr> {
        self.node(node)?.ip.parse().ok()
    }

    /// The names of all nodes, with their addresses.
    pub(super) fn names(&self) -> Option<Vec<(String, Ipv4Addr)>> {
        let address = |entry: &Place| entry.ip.parse().ok();
        let all = self.servers.iter().chain(&self.others);
        let mut names = Vec::new();
        for entry in all {
            let ip = address(entry)?;
            names.extend(self.aliases(&entry.name).into_iter().map(|name| (name, ip)));
        }
        // Aliases win: a Compose file may use `s2` for a different node than we do.
        let own = self.servers.iter().chain(&self.others);
        let own = own.filter(|entry| names.iter().all(|(name, _)| *name != entry.name));
        let own: Vec<_> = own
            .filter_map(|entry| Some((entry.name.clone(), address(entry)?)))
            .collect();
        names.extend(own);
        Some(names)
    }

    /// The hosts that one side of a pattern of calls stands for. A load that runs commands has all their hosts.
    pub fn hosts_of(&self, party: &str) -> Vec<String> {
        let own = [OBSERVER, PROBER, OPERATOR, &self.probe];
        let others = self.others.iter().map(|other| other.name.clone());
        let clients = Vec::from_iter(others.filter(|name| {
            !own.contains(&name.as_str()) && !self.description.sidecars.contains_key(name)
        }));
        if self.workload.spec().runs_commands && clients.iter().any(|name| name == party) {
            return self.command_hosts.clone();
        }
        self.layout.hosts_of(party, &clients)
    }

    /// The name server's records. Faults spare the hosts from which paxosctl observes the system.
    pub fn directory(&self, faults: Vec<LookupFault>) -> Directory {
        let own = [READER, OBSERVER, PROBER, OPERATOR, &self.probe];
        Directory {
            names: self.names().unwrap_or_default(),
            faults,
            spared: own.map(str::to_owned).into(),
        }
    }
}

/// The names of the commands' own hosts: one for each image, and at least one. Without clients, the first is the plan's first load.
pub fn host_names(plan: &Plan) -> Vec<String> {
    let description = plan.system.description();
    let commands = description.map(|description| &description.commands);
    let Some(commands) = commands.filter(|commands| !commands.is_empty()) else {
        return Vec::new();
    };
    let load = plan.traffic.iter().find_map(|entry| match &entry.what {
        TrafficAction::Load { name, .. } if plan.workload.spec().runs_commands => {
            Some(name.as_str())
        }
        _ => None,
    });
    let others = (1..commands.containers().len()).map(|index| format!("{HOST_NAME}{index}"));
    let first = load.unwrap_or(HOST_NAME).to_owned();
    [first].into_iter().chain(others).collect()
}

/// Splits a name such as `s1/redis` into node and process.
pub fn split_name(node: &str) -> (&str, Option<&str>) {
    match node.split_once('/') {
        Some((node, process)) => (node, Some(process)),
        None => (node, None),
    }
}
