//! The fault budget: the number of servers that may fail at a time while a quorum remains.

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_faults::link::LinkFault;

use super::{ClusterView, ResolvedTarget, injection_rng, resolve_statically};
use crate::fault::{FaultEffect, FaultSpec};
use crate::plan::{Fault, Plan};

/// Time after a heal until a server counts as healthy again.
const RECOVERY_TIME: Duration = Duration::from_secs(1);

/// Time from an action that adds or promotes a new server until it counts as a healthy member.
const JOIN_TIME: Duration = Duration::from_secs(8);

/// Use of the fault budget over time. Of 2f+1 servers, f may be faulty at a time.
#[derive(Debug)]
pub(super) struct FaultBudget {
    max_failures: usize,
    /// Start, end and number of faulty servers of each reservation.
    spent: Vec<(Duration, Duration, usize)>,
}

impl FaultBudget {
    /// Creates a budget with the worst-case cost of the plan's faults already spent.
    pub fn new(plan: &Plan, seed: u64) -> FaultBudget {
        let max_failures = usize::from(plan.cluster.servers.saturating_sub(1) / 2);
        let view = ClusterView::from_plan(plan);
        let mut budget = FaultBudget::with_costs(plan, seed, max_failures, &|spec, resolved| {
            cost(spec, resolved, &view)
        });
        for (size, server) in (plan.initial_members() + 1..).zip(plan.newcomers()) {
            let joins = plan
                .faults
                .iter()
                .filter(|it| is_join(plan, it) && it.spec.names_node(&|name| name == server));
            let mut joined = Duration::MAX;
            for at in joins.map(|fault| fault.at) {
                joined = at + JOIN_TIME;
                budget.spend(at, joined, 1);
            }
            // A cluster tolerates a further failure only once its size is odd again.
            budget.spend(Duration::ZERO, joined, usize::from(size % 2));
        }
        budget
    }

    /// Like [`FaultBudget::new`], for some of the servers: `cost` counts those that a fault makes unavailable.
    pub fn with_costs(
        plan: &Plan,
        seed: u64,
        max_failures: usize,
        cost: &dyn Fn(&FaultSpec, &ResolvedTarget) -> usize,
    ) -> FaultBudget {
        let mut budget = FaultBudget {
            max_failures,
            spent: Vec::new(),
        };
        let layout = plan.layout();
        let view = ClusterView {
            leader: plan
                .servers()
                .into_iter()
                .find(|server| layout.serves_clients(server)),
            ..ClusterView::from_plan(plan)
        };
        for fault in plan.faults.iter().filter(|fault| !is_join(plan, fault)) {
            for number in 1..=fault.times {
                let mut rng = injection_rng(seed, &fault.id, number);
                let cost = match resolve_statically(&fault.spec, &view, &layout, &mut rng) {
                    _ if fault.spec.effect().acts_on_calls() => 0,
                    // Every server may depend on a sidecar.
                    _ if fault.spec.names_node(&|node| layout.is_sidecar(node)) => max_failures,
                    Ok(resolved) => cost(&fault.spec, &resolved),
                    // An unresolved selector, such as a client's server, means at most one server.
                    Err(_) => 1,
                };
                let from = fault.injection_time(number);
                let effect = fault.spec.effect();
                let to = match fault.lasts {
                    // The remaining servers must respond until the change is complete.
                    _ if matches!(effect, FaultEffect::Restart | FaultEffect::Members(_)) => from,
                    // The server restarts, but never votes again.
                    _ if effect.is_permanent() => Duration::MAX,
                    Some(lasts) => from + lasts,
                    None => Duration::MAX,
                };
                budget.spend(from, to, cost);
            }
        }
        budget
    }

    /// Number of further servers that may fail throughout the interval.
    pub fn remaining(&self, from: Duration, to: Duration) -> usize {
        let to = to.saturating_add(RECOVERY_TIME);
        // Spending peaks at the start of the interval, or where a fault starts within it.
        let begins = self.spent.iter().map(|(begins, ..)| *begins);
        let worst = begins
            .filter(|begins| (from..=to).contains(begins))
            .chain([from])
            .map(|at| self.spent_at(at))
            .max();
        self.max_failures.saturating_sub(worst.unwrap_or(0))
    }

    /// Number of servers that may be faulty at this time.
    pub fn spent_at(&self, at: Duration) -> usize {
        let out = self.spent.iter();
        out.filter(|(begins, ends, _)| *begins <= at && at <= *ends)
            .map(|(.., cost)| cost)
            .sum()
    }

    pub fn spend(&mut self, from: Duration, to: Duration, cost: usize) {
        if cost > 0 {
            self.spent
                .push((from, to.saturating_add(RECOVERY_TIME), cost));
        }
    }
}

/// Whether the fault adds or promotes a server of a cluster that grows.
fn is_join(plan: &Plan, fault: &Fault) -> bool {
    let (FaultEffect::Step(action), Some(description)) =
        (fault.spec.effect(), plan.system.description())
    else {
        return false;
    };
    let operator = &description.operator;
    plan.cluster.members.is_some()
        && operator.membership(&action).is_some()
        && !operator.removes(&action)
}

/// Number of servers that a fault removes from the largest group that can still serve.
fn cost(spec: &FaultSpec, resolved: &ResolvedTarget, view: &ClusterView) -> usize {
    let is_server = |name: &String| view.servers.contains(name);
    match (spec.effect(), resolved) {
        // Whether slow or dead, a quorum should not depend on such a server.
        (_, ResolvedTarget::Modes(modes)) => modes.len(),
        // A server with a slow disk or a wrong clock counts as broken: it may cost an election.
        (_, ResolvedTarget::Nodes(nodes)) => nodes.iter().filter(|node| is_server(node)).count(),
        (FaultEffect::Links(fault), _) if fault != LinkFault::Drop || spec.is_partial() => 0,
        (_, ResolvedTarget::Links(cut)) => {
            let cut: BTreeSet<&(String, String)> = cut.iter().collect();
            let open = |a: &String, b: &String| {
                a == b
                    || !cut.contains(&(a.clone(), b.clone()))
                        && !cut.contains(&(b.clone(), a.clone()))
            };
            let group = |hub: &String| view.servers.iter().filter(|other| open(hub, other)).count();
            let largest = view.servers.iter().map(group).max().unwrap_or(0);
            let some_cut = cut.iter().any(|(a, b)| is_server(a) && is_server(b));
            if some_cut && largest == view.servers.len() {
                // One server bridges the rest, and any further failure may hit that server.
                return (view.servers.len() - 1) / 2;
            }
            view.servers.len() - largest
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn budget(servers: u16, faults: &str) -> FaultBudget {
        let text = format!(
            "version: 1\ncluster: {{servers: {servers}, clients: [ann]}}\ntraffic:\n  - {{at: 99s, as: ann, say: hi}}\nfaults:\n{faults}\n"
        );
        let plan = crate::plan::parse(std::path::Path::new("test.yaml"), &text).expect("a plan");
        FaultBudget::new(&plan, 1)
    }

    #[test]
    fn the_budget_grows_with_the_cluster() {
        let text = "version: 1\nsystem: etcd\ncluster: {servers: 5, members: 3}\ntraffic: [{at: 0s, for: 60s, load: {clients: 1}}]\n\
            faults: [{at: 10s, do: {add: s4}}, {at: 30s, do: {add: s5}}]";
        let plan = crate::plan::parse(std::path::Path::new("test.yaml"), text).expect("a plan");
        let budget = FaultBudget::new(&plan, 1);
        let remaining =
            [2, 12, 22, 32, 50].map(|at| budget.remaining(seconds(at), seconds(at + 1)));
        assert_eq!(remaining, [1, 0, 1, 0, 2]);
    }

    #[test]
    fn overlapping_faults_add_up() {
        let budget = budget(
            5,
            "  - {at: 10s, kill: leader, restart_after: 5s}\n  - {at: 12s, for: 10s, pause: random(1)}",
        );
        assert_eq!(budget.remaining(seconds(0), seconds(5)), 2);
        assert_eq!(budget.remaining(seconds(8), seconds(10)), 1);
        assert_eq!(budget.remaining(seconds(13), seconds(14)), 0);
        assert_eq!(budget.remaining(seconds(17), seconds(18)), 1);
        assert_eq!(budget.remaining(seconds(0), seconds(90)), 0);
        assert_eq!(budget.remaining(seconds(24), seconds(90)), 2);
    }

    #[test]
    fn partition_costs_the_servers_outside_the_largest_side() {
        let cost = |partition: &str| {
            let line = format!("  - {{at: 1s, for: 5s, partition: \"{partition}\"}}");
            2 - budget(5, &line).remaining(seconds(2), seconds(3))
        };
        assert_eq!(cost("s1 | rest"), 1);
        assert_eq!(cost("halves"), 2);
        assert_eq!(cost("s1 -> rest"), 1);
        assert_eq!(cost("chain"), 2);
        assert_eq!(cost("bridge"), 2);
        assert_eq!(cost("ann | balancer"), 0);
    }

    #[test]
    fn unhealed_fault_is_permanent_and_partial_loss_is_free() {
        let never = budget(3, "  - {at: 5s, kill: s1}");
        assert_eq!(never.remaining(seconds(0), seconds(2)), 1);
        assert_eq!(never.remaining(seconds(50), seconds(60)), 0);
        let lossy = budget(
            3,
            "  - {at: 5s, for: 9s, drop: {link: \"s1 <-> s2\", probability: 50%}}",
        );
        assert_eq!(lossy.remaining(seconds(6), seconds(7)), 1);
    }
}
