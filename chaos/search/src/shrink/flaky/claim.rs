//! Keeps a minimization within what the system claims to survive.
//!
//! Fewer servers, longer faults and shorter pauses can make a correct system fail in the same way as the original run.
//! Such a failure says nothing about the bug, and its plan is useless as a regression test. The comparison uses the
//! faults as they happened, because triggers, elections and restart times decide which of them overlap.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_faults::link::LinkFault;

use super::trace::{Firing, Trace};
use super::{Runner, Trial};
use paxosctl_engine::fault::step::STEP;
use paxosctl_engine::fault::{FaultEffect, NodeSelector, Pick, RoleSelector, Selector};
use paxosctl_engine::plan::unsafe_action;
use paxosctl_engine::plan::{Fault, Plan};
use paxosctl_engine::schedule::{
    self, ClusterView, ResolvedTarget, injection_rng, resolve_statically,
};
use paxosctl_engine::system::{Group, Layout, SafeTarget};

/// A runner that counts a failure as a pass if its faults exceeded the system's claim in a way that the original's did not.
pub struct ClaimGuard<'a> {
    runner: &'a mut dyn Runner,
    original: Layout,
    allowed: BTreeSet<Excess>,
    /// The plan of each run in progress, by id.
    running: BTreeMap<usize, Plan>,
}

/// A way in which a run's faults exceed the claim.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Excess {
    /// `survives` does not include this fault kind.
    Kind(&'static str),
    /// This operator action ran in a way that its description does not declare safe.
    Action(String),
    /// A group of this role had more faulty servers than it tolerates.
    Quorum(String),
    /// A group of this role had no healthy server.
    AllServers(String),
}

impl<'a> ClaimGuard<'a> {
    /// Guards the minimization of a plan whose run with `seed` failed as `trace` says.
    pub fn new(plan: &Plan, seed: u64, trace: &Trace, runner: &'a mut dyn Runner) -> Self {
        let plan = Plan {
            seed: Some(seed),
            ..schedule::expand_random(plan, seed)
        };
        let original = plan.layout();
        ClaimGuard {
            runner,
            allowed: excesses(&plan, trace, &original),
            original,
            running: BTreeMap::new(),
        }
    }

    pub(crate) fn admits(&self, plan: &Plan, trace: &Trace) -> bool {
        excesses(plan, trace, &self.original).is_subset(&self.allowed)
    }
}

impl Runner for ClaimGuard<'_> {
    fn start(&mut self, id: usize, plan: &Plan) {
        self.running.insert(id, plan.clone());
        self.runner.start(id, plan);
    }

    fn wait(&mut self, deadline: Duration) -> Option<(usize, Trial)> {
        let (id, trial) = self.runner.wait(deadline)?;
        if let (Some(plan), Trial::Failed(trace)) = (self.running.remove(&id), &trial)
            && !self.admits(&plan, trace)
        {
            return Some((id, Trial::Passed));
        }
        Some((id, trial))
    }

    fn cancel(&mut self) {
        self.running.clear();
        self.runner.cancel();
    }

    fn now(&self) -> Duration {
        self.runner.now()
    }
}

/// The servers that one injection made faulty, from `from` until they were ready again.
struct Outage {
    servers: Vec<String>,
    from: Duration,
    until: Duration,
}

/// The ways in which a run exceeded the claim. `original` is the layout for which the tolerances were stated.
fn excesses(plan: &Plan, trace: &Trace, original: &Layout) -> BTreeSet<Excess> {
    let mut found = BTreeSet::new();
    let Some(description) = plan.system.description() else {
        return found;
    };
    let (layout, survives) = (plan.layout(), &description.survives);
    let mut needs_quorum = survives.spare_majority || layout.is_structured;
    let mut outages = Vec::new();
    for fault in &plan.faults {
        let is_permanent = fault.spec.effect().is_permanent();
        let excess = || match fault.spec.effect() {
            FaultEffect::Step(name) => {
                (!is_safe(plan, trace, fault, &name)).then_some(Excess::Action(name))
            }
            _ if survives.claims(fault.spec.kind, !description.crash.may_lose.is_zero()) => None,
            _ => Some(Excess::Kind(fault.spec.kind.name)),
        };
        let is_claimed = excess().is_none();
        // Of the safe actions, only a removal makes its server faulty.
        if is_claimed && *fault.spec.kind == STEP && fault.lasts.is_none() {
            continue;
        }
        for (firing, number) in trace.firings_of(&fault.id).zip(1..) {
            found.extend(excess());
            // Only its replicas can carry a system through such a fault.
            needs_quorum |= is_permanent || !is_claimed;
            let is_instantaneous = fault.spec.effect().is_instantaneous();
            let healed = firing.healed.or(is_instantaneous.then_some(firing.at));
            outages.push(Outage {
                servers: faulty_servers(plan, trace, fault, firing, number),
                from: firing
                    .at
                    .saturating_sub(fault.failpoint().map_or(Duration::ZERO, |_| fault.at)),
                until: (healed.filter(|_| !is_permanent))
                    .map_or(Duration::MAX, |healed| healed + firing.ready),
            });
        }
    }
    for group in layout.quorums().filter(|_| needs_quorum) {
        let faulty_at = |at: Duration| {
            let active = outages
                .iter()
                .filter(|it| (it.from..=it.until).contains(&at));
            let faulty: BTreeSet<&String> = active.flat_map(|it| &it.servers).collect();
            faulty.into_iter().filter(|it| group.contains(it)).count()
        };
        let peak = outages.iter().map(|it| faulty_at(it.from)).max();
        if let Some(peak) = peak.filter(|peak| *peak > tolerance(group, original)) {
            found.insert(Excess::Quorum(group.role.clone()));
            if peak == group.servers.len() {
                found.insert(Excess::AllServers(group.role.clone()));
            }
        }
    }
    found
}

/// Whether the fault runs an operator action as its description declares safe. A named server cannot stand in for
/// `leader`: in another run, it may not lead.
fn is_safe(plan: &Plan, trace: &Trace, fault: &Fault, name: &str) -> bool {
    let Some(operator) = plan.system.description().map(|known| &known.operator) else {
        return false;
    };
    let Some(action) = operator.actions.get(name) else {
        return false;
    };
    if operator.promote_action() == Some(name) {
        // It does nothing without the addition of a learner, which is judged by itself.
        return true;
    }
    let selects = |plain: NodeSelector, wanted: Pick| match fault.spec.nodes() {
        Some(NodeSelector::Role(RoleSelector::Of { pick, .. })) => *pick == wanted,
        selector => selector == Some(&plain),
    };
    let has_target = action.safe.is_some_and(|safe| match safe {
        SafeTarget::Any => true,
        SafeTarget::Leader => selects(NodeSelector::Leader, Pick::Leader),
        SafeTarget::Follower => selects(NodeSelector::Follower, Pick::Follower),
    });
    let layout = plan.layout();
    let role = action.role.as_ref().and_then(|role| layout.find(role));
    let mut servers = trace.firings_of(&fault.id).flat_map(|it| &it.resolved);
    has_target
        && role.is_none_or(|role| servers.all(|server| role.contains(server)))
        && unsafe_action(plan, fault).is_none()
}

/// The failures that a group tolerates. A stated number holds for the original size; a smaller group needs its majority.
fn tolerance(group: &Group, original: &Layout) -> usize {
    let size = group.servers.len();
    match original.find(&group.name) {
        Some(before) if before.servers.len() > size => {
            group.tolerates.min(size.saturating_sub(1) / 2)
        }
        _ => group.tolerates,
    }
}

/// The servers that an injection hit, or that it cut off from the best-connected server.
fn faulty_servers(
    plan: &Plan,
    trace: &Trace,
    fault: &Fault,
    firing: &Firing,
    number: u32,
) -> Vec<String> {
    let (spec, servers) = (&fault.spec, plan.servers());
    if matches!(spec.on, Selector::Calls(_)) {
        return Vec::from_iter(call_victim(plan, fault, firing));
    }
    let FaultEffect::Links(effect) = spec.effect() else {
        // `s1/side` is a process of s1.
        let nodes = firing.resolved.iter().filter_map(|it| it.split('/').next());
        return nodes.map(str::to_owned).collect();
    };
    if effect != LinkFault::Drop || spec.is_partial() {
        return Vec::new();
    }
    let leader = trace.leader_at(firing.at).map(str::to_owned);
    let view = ClusterView {
        leader: leader.or_else(|| servers.first().cloned()),
        ..ClusterView::from_plan(plan)
    };
    let mut rng = injection_rng(plan.seed.unwrap_or_default(), &fault.id, number);
    let Ok(ResolvedTarget::Links(cut)) = resolve_statically(spec, &view, &plan.layout(), &mut rng)
    else {
        return Vec::new();
    };
    let cut_off_from = |hub: &String| -> Vec<String> {
        let is_cut = |other: &String| {
            (cut.iter()).any(|(a, b)| (a, b) == (hub, other) || (a, b) == (other, hub))
        };
        servers.iter().filter(|it| is_cut(it)).cloned().collect()
    };
    let sides = servers.iter().map(cut_off_from);
    sides.min_by_key(Vec::len).unwrap_or_default()
}

/// The server to which a held or silent call counts under `spare: majority`: the caller if that may fail, or else the callee.
fn call_victim(plan: &Plan, fault: &Fault, firing: &Firing) -> Option<String> {
    let is_lasting = matches!(fault.spec.effect(), FaultEffect::Call(fate) if fate.is_lasting());
    if !is_lasting || !plan.system.spares_majority() {
        return None;
    }
    let (call, layout) = (firing.call.as_ref()?, plan.layout());
    let may_fail = |host: &&String| {
        layout
            .group_of(host)
            .is_some_and(|group| group.tolerates > 0)
    };
    [&call.caller, &call.callee]
        .into_iter()
        .find(may_fail)
        .cloned()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use paxosctl_engine::saved::record::HeldCall;

    const SPARE: &str = "survives: {faults: [process, network], spare: majority}";
    const KILL: &str = "{at: 1s, kill: s1, restart_after: 1s}";

    /// A runner whose every run fails.
    struct Failing(Vec<(usize, Trial)>);

    impl Runner for Failing {
        fn start(&mut self, id: usize, plan: &Plan) {
            self.0.push((id, Trial::Failed(trace(plan))));
        }

        fn wait(&mut self, _deadline: Duration) -> Option<(usize, Trial)> {
            self.0.pop()
        }

        fn cancel(&mut self) {}

        fn now(&self) -> Duration {
            Duration::ZERO
        }
    }

    /// The plan's faults as planned, with servers that are ready 2 s after each heal.
    fn trace(plan: &Plan) -> Trace {
        let firing = |fault: &Fault| {
            let (mut view, mut rng) = (ClusterView::from_plan(plan), injection_rng(1, "", 1));
            view.leader = Some("s1".to_owned());
            let call = fault.awaited_call().map(|awaited| HeldCall {
                stage: awaited.stage,
                caller: awaited.pattern.from.clone().unwrap(),
                callee: awaited.pattern.to.clone().unwrap(),
                from: String::new(),
                to: String::new(),
                name: String::new(),
            });
            view.call = call.clone().map(|call| (call.caller, call.callee));
            let target = schedule::resolve(&fault.spec, &view, &mut rng).unwrap();
            Firing {
                fault: fault.id.clone(),
                at: fault.at,
                resolved: target.names(),
                call,
                healed: fault.lasts.map(|lasts| fault.at + lasts),
                ready: Duration::from_secs(2),
                ..Firing::default()
            }
        };
        Trace {
            firings: plan.faults.iter().map(firing).collect(),
            ..Trace::default()
        }
    }

    /// Whether a failure of `candidate` counts. Each plan is a number of servers and a list of faults.
    fn counts(claim: &str, original: (u16, &str), candidate: (u16, &str)) -> bool {
        let [original, candidate] = [original, candidate].map(|(servers, faults)| {
            let text = format!(
                "version: 1\nsystem:\n  servers: {{start: kv, ready: {{tcp: 1}}}}\n  clients: {{speaks: lines}}\n  \
                 workloads: [set]\n  {claim}\ncluster: {{servers: {servers}}}\n\
                 traffic: [{{at: 0s, for: 9s, load: {{clients: 1}}}}]\nfaults: [{faults}]\n"
            );
            paxosctl_engine::plan::parse(Path::new("a.yaml"), &text).unwrap_or_else(|it| panic!("{it}"))
        });
        let mut runner = Failing(Vec::new());
        let mut guard = ClaimGuard::new(&original, 1, &trace(&original), &mut runner);
        guard.start(0, &candidate);
        matches!(guard.wait(Duration::MAX), Some((0, Trial::Failed(_))))
    }

    #[test]
    fn servers_are_removed_only_while_a_spared_majority_remains() {
        let cut = "{at: 1s, for: 1s, partition: \"s1 | rest\"}";
        assert!(counts(SPARE, (5, KILL), (3, KILL)));
        assert!(!counts(SPARE, (3, KILL), (2, KILL)));
        assert!(!counts(SPARE, (3, KILL), (1, KILL)));
        assert!(counts(SPARE, (3, KILL), (1, "")));
        assert!(counts(SPARE, (5, cut), (3, cut)));
        assert!(!counts(SPARE, (3, cut), (2, cut)));
        assert!(counts("", (3, KILL), (1, KILL)));
    }

    #[test]
    fn a_server_is_faulty_until_it_is_ready_again() {
        let [late, later, early] =
            [6, 5, 3].map(|at| format!("{KILL}, {{at: {at}s, kill: s2, restart_after: 1s}}"));
        assert!(counts(SPARE, (3, &late), (3, &later)));
        assert!(!counts(SPARE, (3, &late), (3, &early)));
        assert!(counts(SPARE, (3, &early), (3, &early)));
        assert!(!counts(SPARE, (3, &early), (1, KILL)));
    }

    #[test]
    fn held_calls_stay_at_one_server_if_a_majority_is_spared() {
        let [same, other] = ["from: s1, to: s3", "from: load1, to: s2"].map(|second| {
            format!(
                "{{when: {{response: {{from: s1, to: s2}}}}, for: 2s, hold: call()}}, \
                 {{when: {{response: {{{second}}}}}, for: 2s, silence: call()}}"
            )
        });
        assert!(counts(SPARE, (3, KILL), (3, &same)));
        assert!(!counts(SPARE, (3, &same), (3, &other)));
        assert!(counts("", (3, &same), (3, &other)));
    }

    #[test]
    fn operator_actions_stay_safe() {
        let claim = "leader: {run: probe}\n  do: {resign: {run: a, safe: leader}, \
            remove: {run: b, safe: any, membership: remove}, add: {run: c, membership: add}}";
        let resign = "{at: 1s, do: {resign: leader}}";
        assert!(counts(claim, (3, resign), (2, resign)));
        assert!(!counts(
            claim,
            (3, resign),
            (3, "{at: 1s, do: {resign: s1}}")
        ));
        let remove = "{at: 1s, for: 2s, do: {remove: s2}}";
        assert!(counts(claim, (5, remove), (3, remove)));
        assert!(!counts(
            claim,
            (3, remove),
            (3, "{at: 1s, do: {remove: s2}}")
        ));
    }

    #[test]
    fn unclaimed_and_destructive_faults_keep_their_replicas() {
        let wipe = "{at: 1s, wipe: s1, restart_after: 1s}";
        assert!(!counts("survives: [wipe]", (3, wipe), (1, wipe)));
        assert!(!counts("survives: [pause]", (3, KILL), (1, KILL)));
        assert!(!counts("survives: [pause]", (3, ""), (3, KILL)));
        assert!(counts("survives: [pause]", (5, KILL), (3, KILL)));
    }
}
