//! Shrinking pass that removes servers and optional cluster settings.

mod roles;

use std::collections::{BTreeMap, BTreeSet};

use super::Shrinker;
use super::nodes::rename_nodes;
use paxosctl_engine::plan::Plan;

impl Shrinker<'_> {
    pub(super) fn remove_servers(&mut self) {
        if self.shrink_roles() {
            return;
        }
        let current = self.best.cluster.servers;
        // Try odd sizes first: one more server tolerates no more failures.
        let odd = (1..current).filter(|count| count % 2 == 1);
        let even = (1..current).filter(|count| count % 2 == 0);
        for count in odd.chain(even) {
            if count < self.best.cluster.servers {
                let plan = with_servers(&self.best, count);
                self.attempt(&format!("with {count} servers"), plan);
            }
        }
        let mut plan = self.best.clone();
        plan.cluster.first_leader = None;
        self.attempt("without a first leader", plan);
        let mut plan = self.best.clone();
        (plan.cluster.balancer_port, plan.cluster.server_port) = (None, None);
        self.attempt("without ports", plan);
    }
}

/// Reduces the cluster to s1 … s`count`. Servers that the plan names are renamed to unnamed remaining ones, and are
/// removed if none is left.
pub(super) fn with_servers(plan: &Plan, count: u16) -> Plan {
    let servers = plan.servers();
    let named = named_servers(plan);
    let (remaining, removed) = servers.split_at(usize::from(count));
    let mut free: Vec<&String> = remaining
        .iter()
        .filter(|name| !named.contains(*name))
        .collect();
    let moved: BTreeMap<&String, Option<&String>> = removed
        .iter()
        .map(|name| {
            let new_name = match named.contains(name) && !free.is_empty() {
                true => Some(free.remove(0)),
                false => None,
            };
            (name, new_name)
        })
        .collect();
    let mut plan = rename_nodes(plan, &|name| match moved.get(&name.to_owned()) {
        Some(new_name) => new_name.cloned(),
        None => Some(name.to_owned()),
    });
    plan.cluster.servers = count;
    plan
}

/// The servers that the plan mentions by name.
fn named_servers(plan: &Plan) -> BTreeSet<String> {
    let named = std::cell::RefCell::new(BTreeSet::new());
    rename_nodes(plan, &|name| {
        named.borrow_mut().insert(name.to_owned());
        Some(name.to_owned())
    });
    named.into_inner()
}
