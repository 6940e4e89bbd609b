//! Translates a fault into rules or actions. Plans and the fault commands share this, so that a manual fault and its
//! exported plan act alike.

use std::collections::BTreeSet;

use paxosctl_faults::host::HostFaultRule;
use paxosctl_faults::link::Rule;

use super::{members, rules};
use crate::fault::{CallSelector, DiskDamage, FaultEffect, FaultSpec, ResponseRule, Selector};
use crate::name::server_of;
use crate::schedule::ResolvedTarget;
use crate::under_test::Action;

/// The means by which one fault is injected.
#[derive(Debug, Clone, PartialEq)]
pub enum Injection {
    /// Rules that join those of the other active link faults.
    LinkRules(Vec<Rule>),
    /// Rules that join those of the other active disk, clock and address faults.
    ServerRules(Vec<HostFaultRule>),
    /// A rule that joins those of the other active `respond` faults.
    ResponseRule(ResponseRule),
    /// Actions, each of which begins when the previous action has ended.
    Actions(Vec<Action>),
}

/// The nodes that are not simply running.
#[derive(Debug, Clone, Copy)]
pub struct NodeStates<'a> {
    pub down: &'a BTreeSet<String>,
    pub paused: &'a BTreeSet<String>,
    /// The nodes that count as down, but have not exited yet.
    pub stopping: &'a BTreeSet<String>,
}

impl Injection {
    /// The injection of the fault named `id`. `seed` determines where a disk is damaged.
    pub fn new(
        id: &str,
        spec: &FaultSpec,
        target: &ResolvedTarget,
        states: NodeStates<'_>,
        seed: u64,
    ) -> Injection {
        if let (
            FaultEffect::Responses(response),
            Selector::Calls(CallSelector::Matching(pattern)),
        ) = (spec.effect(), &spec.on)
        {
            return Injection::ResponseRule(ResponseRule {
                id: id.to_owned(),
                pattern: pattern.clone(),
                probability: spec.params.share("probability"),
                response,
            });
        }
        let ResolvedTarget::Nodes(nodes) = target.clone() else {
            return Injection::LinkRules(rules(id, spec, target));
        };
        let mut up = nodes.clone();
        up.retain(|node| !states.down.contains(node));
        // A paused process handles SIGTERM only once it continues.
        let is_target = |node: &&String| {
            nodes
                .iter()
                .any(|target| target == *node || target == server_of(node))
        };
        let resume = Action::Resume {
            nodes: states.paused.iter().filter(is_target).cloned().collect(),
        };
        let (mut actions, last) = match spec.effect() {
            FaultEffect::Kill => (Vec::new(), Action::Kill { nodes }),
            FaultEffect::Pause => (Vec::new(), Action::Pause { nodes }),
            FaultEffect::Step(step) => (Vec::new(), Action::Step { nodes, step }),
            FaultEffect::Stop => (vec![resume], Action::Stop { nodes }),
            FaultEffect::Restart => (
                vec![resume, Action::Stop { nodes: up }],
                Action::Start { nodes },
            ),
            FaultEffect::Upgrade(upgrade) => (
                vec![resume, Action::Stop { nodes: up }],
                Action::Upgrade { nodes, upgrade },
            ),
            FaultEffect::Damage(damage) => {
                let mut alive = nodes.clone();
                alive.retain(|node| up.contains(node) || states.stopping.contains(node));
                let damage = Action::Damage {
                    nodes,
                    damage,
                    files: spec.files(),
                    seed,
                };
                (vec![Action::Kill { nodes: alive }], damage)
            }
            FaultEffect::Members(change) => {
                let servers = nodes.into_iter();
                let actions = servers.map(|server| members::action(change, server));
                return Injection::Actions(actions.collect());
            }
            FaultEffect::Machine(what) => {
                let rules = nodes.into_iter().map(|node| HostFaultRule {
                    id: id.to_owned(),
                    node,
                    files: spec.files(),
                    what,
                });
                return Injection::ServerRules(rules.collect());
            }
            FaultEffect::Links(_)
            | FaultEffect::Modes
            | FaultEffect::Call(_)
            | FaultEffect::Responses(_) => unreachable!("they act on links"),
        };
        actions.retain(|action| !action.has_no_nodes());
        actions.push(last);
        Injection::Actions(actions)
    }

    /// The servers that lose power, which [`Backend::unplug`](crate::under_test::Backend::unplug) needs before the first action.
    pub fn powered_off(&self) -> &[String] {
        match self {
            Injection::Actions(actions) => match actions.last() {
                Some(Action::Damage {
                    nodes,
                    damage: DiskDamage::PowerLoss { .. },
                    ..
                }) => nodes,
                _ => &[],
            },
            _ => &[],
        }
    }
}
