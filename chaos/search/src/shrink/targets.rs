//! Shrinking pass that simplifies selectors: a named node instead of `leader`, one node instead of several, explicit
//! groups instead of a shape, and deterministic instead of probabilistic effects.

use super::Shrinker;
use super::complexity::complexity;
use super::simplify_faults::FaultSimplifier;
use paxosctl_engine::fault::{FaultSpec, GroupMember, NodeSelector, Partition, Selector};
use paxosctl_engine::plan::Fault;
use paxosctl_engine::schedule::{
    self, ClusterView, ResolvedTarget, injection_rng, resolve_statically,
};

impl Shrinker<'_> {
    pub(super) fn simplify_selectors(&mut self) {
        for index in 0..self.best.faults.len() {
            while self.simplify_selector(index) {}
        }
    }

    fn simplify_selector(&mut self, index: usize) -> bool {
        let Fault { id, spec, .. } = &self.best.faults[index];
        let (id, current) = (id.clone(), complexity(spec));
        let simpler = FaultSimplifier {
            guesses: self.likely_servers(index),
            clients: schedule::clients(&self.best),
        };
        let mut specs = simpler.candidates(spec);
        specs.extend(self.shape_as_groups(index));
        specs
            .into_iter()
            .filter(|spec| complexity(spec) < current)
            .any(|spec| {
                let mut plan = self.best.clone();
                let description = format!("{id} as `{spec}`");
                plan.faults[index].spec = spec;
                self.attempt(&description, plan)
            })
    }

    /// All servers, starting with those that the fault probably affects.
    fn likely_servers(&self, index: usize) -> Vec<String> {
        let Fault { id, spec, .. } = &self.best.faults[index];
        let servers = self.best.servers();
        let mut likely_servers = self.oracle.hit(id);
        if let Ok(ResolvedTarget::Nodes(nodes)) = self.resolved(id, spec, None) {
            likely_servers.extend(nodes);
        }
        likely_servers.retain(|name| servers.contains(name));
        likely_servers.extend(servers);
        let mut seen = Vec::new();
        likely_servers.retain(|name| {
            let is_new = !seen.contains(name);
            seen.push(name.clone());
            is_new
        });
        likely_servers
    }

    /// Resolves the fault's first injection against a healthy cluster.
    fn resolved(
        &self,
        id: &str,
        spec: &FaultSpec,
        leader: Option<String>,
    ) -> Result<ResolvedTarget, schedule::ResolveError> {
        let servers = self.best.servers();
        let first = self
            .best
            .cluster
            .first_leader
            .map(|first| first.to_string());
        let view = ClusterView {
            leader: leader.or(first).or_else(|| servers.first().cloned()),
            ..ClusterView::from_plan(&self.best)
        };
        resolve_statically(
            spec,
            &view,
            &self.best.layout(),
            &mut injection_rng(self.seed, id, 1),
        )
    }

    /// Explicit groups equivalent to a partition shape, for each possible leader, where groups can express it.
    fn shape_as_groups(&self, index: usize) -> Vec<FaultSpec> {
        let Fault { id, spec, .. } = &self.best.faults[index];
        if !matches!(spec.on, Selector::Partition(Partition::Shape(_))) {
            return Vec::new();
        }
        let leaders = self.likely_servers(index).into_iter();
        let groups = leaders.filter_map(|leader| match self.resolved(id, spec, Some(leader)) {
            Ok(ResolvedTarget::Links(cut)) => groups(&cut),
            _ => None,
        });
        groups
            .map(|groups| FaultSpec::cut(Partition::Groups(groups)).with_ports(&spec.ports()))
            .collect()
    }
}

/// Finds the groups whose partition cuts exactly these links, if any.
fn groups(cut: &[(String, String)]) -> Option<Vec<Vec<GroupMember>>> {
    let is_cut = |one: &String, other: &String| cut.contains(&(one.clone(), other.clone()));
    let mut groups: Vec<Vec<&String>> = Vec::new();
    for (node, _) in cut {
        if groups.iter().flatten().any(|other| *other == node) {
            continue;
        }
        let open = |group: &&mut Vec<&String>| !is_cut(node, group[0]);
        match groups.iter_mut().find(open) {
            Some(group) => group.push(node),
            None => groups.push(vec![node]),
        }
    }
    let group_of = |node: &String| groups.iter().position(|group| group.contains(&node));
    let nodes = || groups.iter().flatten();
    let fits = nodes().all(|one| {
        nodes()
            .filter(|other| *other != one)
            .all(|other| is_cut(one, other) == (group_of(one) != group_of(other)))
    });
    let member = |node: &&String| match node.as_str() {
        "balancer" => GroupMember::Nodes(NodeSelector::Balancer),
        name => GroupMember::Nodes(NodeSelector::node(name)),
    };
    fits.then(|| {
        let groups = groups.iter();
        groups
            .map(|group| group.iter().map(member).collect())
            .collect()
    })
}
