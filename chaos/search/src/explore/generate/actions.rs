//! Operator actions and membership changes as faults.
//!
//! Only the actions that the description declares `safe` are drawn, and only on the servers for which it says so.

use rand::seq::IndexedRandom;

use super::schedule::Schedule;
use super::specs;
use crate::explore::profile::Profile;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::step::STEP;
use paxosctl_engine::fault::{FaultSpec, NodeSelector, Pick};
use paxosctl_engine::system::{Group, Membership, OperatorAction, SafeTarget};

/// The time in which the servers that have joined a cluster of one member are expected to take over from it.
const TAKEOVER_SECONDS: f64 = 2.0;

/// The smallest group from which a server is removed.
const MIN_MEMBERS: usize = 3;
/// Bounds on the seconds from the start of an action to a timed crash. Its command must first reach the server.
const CRASH_DELAY: (f64, f64) = (0.015, 0.4);

/// The paces from the last addition to the outage of the first server, and those of that outage.
const FOUNDER_OUTAGE: (f64, f64) = (3.0, 8.0);

/// The shares of a gap in the traffic after which an action runs.
pub(super) const GAP_STARTS: [f64; 2] = [0.3, 0.65];

/// An action that may run at any time on any of its targets.
#[derive(Debug, Clone)]
pub(in crate::explore) struct SafeAction {
    pub name: String,
    pub targets: Vec<NodeSelector>,
    /// Whether it removes a server, which its heal adds again.
    pub removes: bool,
    /// For an action that adds servers: the further actions that make each of them a voting member.
    pub grows: Option<Vec<String>>,
}

impl Profile {
    pub(in crate::explore) fn action_problem(
        &self,
        name: &str,
    ) -> Option<(&'static str, &'static str)> {
        let base = &self.subject.base;
        base.system
            .description()?
            .action_problem(name, &base.servers(), &|_| true)
    }

    /// The actions that have a target in the schedule's cluster.
    pub(in crate::explore) fn safe_actions(&self, schedule: &Schedule) -> Vec<SafeAction> {
        let system = &self.subject.base.system;
        let Some(operator) = system.description().map(|known| &known.operator) else {
            return Vec::new();
        };
        let layout = system.layout(schedule.servers.len() as u16);
        let can_grow =
            !layout.is_structured && schedule.servers.len() > 1 && schedule.spared.is_empty();
        let actions = operator.actions.iter().map(|(name, action)| {
            let removes = operator.removes(name);
            let groups = layout.groups.iter().filter(|group| {
                action.role.as_ref().is_none_or(|role| *role == group.role)
                    && !schedule.spared.iter().any(|server| group.contains(server))
                    && (!removes || (group.servers.len() >= MIN_MEMBERS && group.tolerates > 0))
            });
            let groups: Vec<&Group> = groups.collect();
            let is_whole = schedule.has_leader && groups.len() == layout.groups.len();
            SafeAction {
                name: name.clone(),
                targets: targets(action, &groups, is_whole),
                removes,
                grows: operator.adds(name).then(|| {
                    let is_learner = matches!(action.membership, Some(Membership::Learner(_)));
                    Vec::from_iter(
                        operator
                            .promote_action()
                            .filter(|_| is_learner)
                            .map(str::to_owned),
                    )
                }),
            }
        });
        actions
            .filter(|it| can_grow || it.grows.is_none())
            .filter(|it| !it.targets.is_empty() && self.action_problem(&it.name).is_none())
            .collect()
    }
}

/// The targets on which an action is safe. `is_whole` says that `groups` are the whole cluster, and it has a leader probe.
fn targets(action: &OperatorAction, groups: &[&Group], is_whole: bool) -> Vec<NodeSelector> {
    let select =
        |in_cluster: NodeSelector, in_group: Pick, min_servers: usize| -> Vec<NodeSelector> {
            let groups = groups.iter().filter(|it| it.servers.len() >= min_servers);
            let targets = groups.filter_map(|group| match is_whole {
                true => Some(in_cluster.clone()),
                false => (group.has_leader).then(|| NodeSelector::of_group(in_group, &group.name)),
            });
            targets.collect()
        };
    match action.safe {
        None => Vec::new(),
        Some(SafeTarget::Leader) => select(NodeSelector::Leader, Pick::Leader, 1),
        Some(SafeTarget::Follower) => select(NodeSelector::Follower, Pick::Follower, 2),
        Some(SafeTarget::Any) => {
            let servers = groups.iter().flat_map(|group| &group.servers);
            let servers = servers.map(|name| NodeSelector::node(name));
            servers
                .chain(select(NodeSelector::Leader, Pick::Leader, 1))
                .collect()
        }
    }
}

impl Schedule {
    /// Runs an action twice in each of this many periods. The second run finds nothing left to do, which is a case of its own in most code.
    pub(super) fn add_in_gaps(&mut self, fault: FaultSpec, period: f64, count: usize) {
        for start in GAP_STARTS {
            self.add_periodic(start * period, (period, count as u32), 0.0, fault.clone());
        }
    }

    /// The fault that runs an action, and its target.
    pub(super) fn invoke(&mut self, action: &SafeAction) -> (FaultSpec, NodeSelector) {
        self.kinds.insert(&STEP);
        let target = action.targets.choose(&mut self.rng).expect("not empty");
        (specs::operator_action(&action.name, target), target.clone())
    }

    /// The fault that runs an action on `target`, or on another if it is not safe there.
    pub(super) fn invoke_on(
        &mut self,
        action: &SafeAction,
        target: Option<&NodeSelector>,
    ) -> FaultSpec {
        let (drawn, _) = self.invoke(action);
        match target {
            Some(target) if action.targets.contains(target) => {
                specs::operator_action(&action.name, target)
            }
            _ => drawn,
        }
    }

    /// Runs an action again and again, in this share of the cases with a crash while it runs.
    pub(super) fn repeated_action(&mut self, action: &SafeAction, crash_share: f64) {
        let mut at = self.between(1.0, 2.0).min(self.end / 2.0);
        while at < self.end {
            let (fault, mut target) = self.invoke(action);
            let (mut lasts, mut crash_at, mut rest) = (0.0, at, self.between(1.0, 2.5));
            if action.removes {
                lasts = self.between(2.0, 6.0);
                // Any server may crash, during either of the two changes.
                crash_at += self.pick(&[(0.0, 1), (lasts / 2.0, 1), (lasts, 2)]);
                target = self.any_target();
                rest += 4.0 + self.restart;
            }
            self.add(at, lasts, fault);
            if self.chance(crash_share) && crash_at < self.end {
                let (crash, delay, down) =
                    (self.crash(&target), self.crash_delay(), self.instant());
                self.add(crash_at + delay, down, crash);
                rest += self.restart;
            }
            at += lasts + rest;
        }
    }

    /// Starts with two servers fewer, and adds them one by one. In this share of the cases, a member crashes during an addition.
    /// With `None`, no member may fail at all, because nothing tells when a new one holds all the data.
    pub(super) fn grow(&mut self, action: &SafeAction, crash_share: Option<f64>) {
        let members = self.servers.len().saturating_sub(2).max(1);
        self.members = Some(members as u16);
        self.kinds.insert(&STEP);
        let newcomers = self.servers[members..].to_vec();
        let gap = self.end / (newcomers.len() + 1) as f64;
        let mut last_addition = 0;
        for (number, server) in (1..).zip(&newcomers) {
            let at = gap * (f64::from(number) - self.between(0.1, 0.5));
            for name in [&action.name]
                .into_iter()
                .chain(action.grows.iter().flatten())
            {
                self.add(
                    at,
                    0.0,
                    specs::operator_action(name, &NodeSelector::node(server)),
                );
            }
            last_addition = self.len();
            if self.chance(crash_share.unwrap_or(0.0)) {
                let member = self.servers[..members].choose(&mut self.rng);
                let member = NodeSelector::node(member.expect("not empty"));
                let (crash, delay, down) =
                    (self.crash(&member), self.crash_delay(), self.instant());
                self.add(at + delay, down, crash);
            }
        }
        // One of two servers is no quorum.
        if members == 1 && newcomers.len() > 1 && crash_share.is_some() {
            self.depose_founder(last_addition);
        }
    }

    /// Takes the only initial member down once the others have joined. Clients can then be served only if those really have.
    fn depose_founder(&mut self, last_addition: usize) {
        let founder = NodeSelector::node(&self.servers[0]);
        // Requests to a paused server hang, so the clients may send the others none.
        let kind = if self.kinds.contains(&KILL) {
            &KILL
        } else {
            &PAUSE
        };
        let outage = self.action(kind, &founder);
        let (gap, usual) = FOUNDER_OUTAGE;
        let lasts = usual.max(2.0 * TAKEOVER_SECONDS / self.pace);
        self.add_after(last_addition, gap, lasts, outage);
        self.end += gap + lasts;
    }

    pub(super) fn crash_delay(&mut self) -> f64 {
        self.between(CRASH_DELAY.0, CRASH_DELAY.1) / self.pace
    }

    /// Runs an action with one faulty server at a time. A removal is the run's only fault, because nothing tells when the
    /// new member holds all the data.
    pub(super) fn sequential_actions(&mut self, action: &SafeAction) {
        let ((fault, target), mut now) = (self.invoke(action), 0.0);
        while now < self.end {
            let gap = self.between(2.0, 3.5);
            if action.removes {
                return self.add(gap.min(self.end / 2.0), gap, fault);
            }
            let previous = self.len();
            self.add_after(previous, gap, 0.0, fault.clone());
            now += gap;
            // The faults that follow the last round wait for its action.
            if previous > 0 && now + self.restart < self.end && self.chance(0.6) {
                let (crash, delay, down) =
                    (self.crash(&target), self.crash_delay(), self.instant());
                // A selector is resolved for each fault, and may then select a second server.
                match target.single_name() {
                    Some(_) => self.add_after(previous, gap + delay, down, crash),
                    None => self.add_after_recovery(delay, down, crash),
                }
                now += self.restart;
            }
        }
    }
}
