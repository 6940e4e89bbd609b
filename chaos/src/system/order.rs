//! The dependency order of a cluster, which the first start, restarts, graceful stops and the final stop all follow.
//!
//! Parts, `after` and Compose's `depends_on` have all become [`ServerSpec::dependencies`](super::ServerSpec::dependencies).
//! *Peers* are the servers of one role. They may need each other for a quorum, whatever order their first start has.
//! docs/design/order.md gives the rules.

use std::collections::{BTreeMap, BTreeSet};

use super::{Description, StartCondition};
use crate::name::server_of;

/// Something that must be up first: a server, a sidecar, or all servers of a role or shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dependency {
    /// As the description names it.
    pub name: String,
    pub nodes: Vec<String>,
    pub until: StartCondition,
}

/// A setup command that runs while the cluster starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlySetup {
    pub command: String,
    pub after: Vec<Dependency>,
    /// The nodes whose first start waits for its success.
    pub before: BTreeSet<String>,
}

#[derive(Debug, Clone)]
struct Node {
    name: String,
    /// `None` for a sidecar.
    role: Option<String>,
    /// The stem of its Compose service, in a system without roles. One image may serve as several applications.
    service: Option<String>,
    dependencies: Vec<Dependency>,
}

/// A Compose service's name without numbers and single letters: `kv` for both `kv1` and `kv-b`.
fn service_stem(name: &str) -> String {
    let words = name.split(|ch: char| !ch.is_alphabetic());
    words.filter(|word| word.len() > 1).collect()
}

/// The servers and sidecars of a cluster, with what each depends on.
#[derive(Debug, Clone)]
pub struct DependencyOrder {
    /// The servers as they are written, and then the sidecars.
    nodes: Vec<Node>,
    setups: Vec<EarlySetup>,
}

impl DependencyOrder {
    /// The order of a cluster of the servers s1 … s`servers`.
    pub fn new(description: &Description, servers: u16) -> DependencyOrder {
        let layout = description.layout(servers);
        let resolve = |name: &String, until| Dependency {
            name: name.clone(),
            nodes: (layout.find(name)).map_or(vec![name.clone()], |group| group.servers.clone()),
            until,
        };
        let names = (1..=servers).map(|number| format!("s{number}"));
        let names = names.chain(description.sidecars.keys().cloned());
        let nodes = names.map(|name| Node {
            role: layout.group_of(&name).map(|group| group.role.clone()),
            service: (description.server_spec(&name).options.service)
                .filter(|_| description.roles().is_empty())
                .map(|service| service_stem(&service)),
            dependencies: (description.server_spec(&name).dependencies())
                .map(|(other, until)| resolve(other, until))
                .collect(),
            name,
        });
        let mut order = DependencyOrder {
            nodes: nodes.collect(),
            setups: Vec::new(),
        };
        for command in &description.commands.named {
            let settings = &command.settings;
            if !settings.after.is_empty() {
                let awaited = settings.after.iter().chain(&settings.node);
                let after = awaited.map(|name| resolve(name, StartCondition::Ready));
                order.add_setup(&command.name, after.collect());
            }
        }
        order
    }

    /// Puts a setup before each node that depends on something that the setup waits for, unless the setup needs that node.
    fn add_setup(&mut self, command: &str, after: Vec<Dependency>) {
        let awaited = BTreeSet::from_iter(after.iter().flat_map(|own| own.nodes.clone()));
        let (mut needed, mut open) = (BTreeSet::new(), Vec::from_iter(&awaited));
        while let Some(node) = open.pop() {
            if needed.insert(node) {
                let setups = (self.setups.iter()).filter(|setup| setup.before.contains(node));
                let earlier = setups.flat_map(|setup| &setup.after);
                let earlier = earlier.chain(self.dependencies(node));
                open.extend(earlier.flat_map(|dependency| &dependency.nodes));
            }
        }
        let waits = |node: &&String| {
            let mut needs = self.needs(node).into_keys();
            !needed.contains(node) && needs.any(|other| awaited.contains(other))
        };
        let names = self.nodes.iter().map(|node| &node.name);
        let before = names.filter(waits).cloned().collect();
        self.setups.push(EarlySetup {
            command: command.to_owned(),
            after,
            before,
        });
    }

    fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// What a node's first start waits for, besides setups.
    pub fn dependencies(&self, node: &str) -> &[Dependency] {
        self.node(node).map_or(&[], |node| &node.dependencies)
    }

    /// The setup commands that have `after`, as they are written.
    pub fn setups(&self) -> &[EarlySetup] {
        &self.setups
    }

    /// The nodes on which a node depends, directly or not, each with the strictest condition on the way to it.
    fn needs(&self, node: &str) -> BTreeMap<&str, StartCondition> {
        let mut needs = BTreeMap::new();
        let mut open = vec![(self.dependencies(node), StartCondition::Started)];
        while let Some((dependencies, least)) = open.pop() {
            for dependency in dependencies {
                let until = dependency.until.max(least);
                for other in &dependency.nodes {
                    if needs.get(other.as_str()) < Some(&until) {
                        needs.insert(other.as_str(), until);
                        open.push((self.dependencies(other), until));
                    }
                }
            }
        }
        needs
    }

    fn depends_on(&self, node: &str, other: &str) -> bool {
        self.needs(node).contains_key(other)
    }

    pub fn are_peers(&self, one: &str, other: &str) -> bool {
        let (Some(one), Some(other)) = (self.node(one), self.node(other)) else {
            return false;
        };
        one.role.is_some() && one.role == other.role && one.service == other.service
    }

    /// The first node that depends on itself.
    pub fn cycle(&self) -> Option<&str> {
        let mut names = self.nodes.iter().map(|node| node.name.as_str());
        names.find(|node| self.depends_on(node, node))
    }

    /// What a node waits for when one fault restarts it with `others`. A process counts as its server.
    pub fn restart_after(&self, node: &str, others: &[String]) -> BTreeMap<&str, StartCondition> {
        let node = server_of(node);
        let mut needs = self.needs(node);
        needs.retain(|needed, _| {
            !self.are_peers(node, needed) && others.iter().any(|other| server_of(other) == *needed)
        });
        needs
    }

    /// The nodes whose exit a node waits for when one fault stops it gracefully with `others`.
    pub fn stop_after<'a>(&self, node: &str, others: &'a [String]) -> Vec<&'a str> {
        let stopped = [node.to_owned()];
        let others = others.iter().map(|other| server_of(other));
        Vec::from_iter(others.filter(|other| !self.restart_after(other, &stopped).is_empty()))
    }

    /// The steps of the final stop, each with the servers that it stops.
    ///
    /// The first server of a role to stop does so alone, so that no lost peer can explain its crash. To stop its peers one by one
    /// would prove nothing more, and take longer.
    pub fn final_stop(&self, running: &[String]) -> Vec<Vec<String>> {
        let mut left = Vec::from_iter(running.iter().map(|server| (server, self.needs(server))));
        let mut steps: Vec<Vec<String>> = Vec::new();
        loop {
            let is_needed = |server: &str| left.iter().any(|(_, needs)| needs.contains_key(server));
            let free = left.iter().rev().map(|(server, _)| *server);
            let mut step = Vec::from_iter(free.filter(|server| !is_needed(server)).cloned());
            let Some(last) = step.first().cloned() else {
                return steps;
            };
            let has_lost_peer = (steps.iter().flatten()).any(|other| self.are_peers(&last, other));
            step.retain(|other| *other == last || (has_lost_peer && self.are_peers(&last, other)));
            left.retain(|(server, _)| !step.contains(server));
            steps.push(step);
        }
    }

    /// Whether a server may be unable to work without another. Only a dependency in the other direction rules that out.
    pub fn may_need(&self, server: &str, other: &str) -> bool {
        server != other && (self.are_peers(server, other) || !self.depends_on(other, server))
    }
}
