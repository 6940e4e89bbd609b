//! Observed impact of each fault injection on the system under test.

use paxosctl_faults::link::{LinkFault, Rule};
use paxosctl_text::sanitize;

use super::{CheckBase, missed_calls};
use crate::name::server_of;
use crate::saved::history::{ActionLine, Injection, IntervalIndex};
use crate::under_test::{Action, LinkHits, NodeChange};

/// System-specific evidence of the impact of faults, beyond the actions that were executed.
pub(crate) trait FaultImpact {
    /// Unit that this fault's rules affect: `message` or `packet`.
    fn hit_unit(&self, fault: &str) -> &'static str;

    /// Number of hits of a fault's link rules in the generations `from..to`.
    fn hits(&self, fault: &str, from: u64, to: u64) -> u64;

    /// Number of hits per link, sorted by link, if the system counts them.
    fn links_hit(&self, _fault: &str, _from: u64, _to: u64) -> Vec<(String, u64)> {
        Vec::new()
    }

    /// When the last of these hits on one link was recorded, where that is known.
    fn last_hit_us(&self, _fault: &str, _tables: (u64, u64), _link: &str) -> Option<u64> {
        None
    }

    /// Describes the traffic that passed a port fault in these generations because it used other ports.
    fn other_ports(&self, _fault: &str, _tables: (u64, u64)) -> String {
        String::new()
    }

    /// Whether servers never send each other anything, so that no link fault can have an effect.
    fn has_silent_servers(&self) -> bool {
        false
    }

    /// Whether every message passes through paxosctl, so that a rule without hits means that nothing was sent.
    fn sees_every_message(&self) -> bool {
        false
    }

    /// Whether a node was starting at some time of this period, in a system whose history does not record readiness.
    fn was_starting_during(&self, _node: &str, _from_us: u64, _to_us: u64) -> bool {
        false
    }

    /// Reason that a disk or clock fault did not have its planned effect. `None` if it did, and for other kinds of
    /// fault.
    fn host_fault_problem(&self, _: &Injection) -> Option<String> {
        None
    }

    /// Describes the effects of a disk or clock fault. Empty for other kinds of fault.
    fn host_fault_effects(&self, _: &Injection) -> Vec<String> {
        Vec::new()
    }

    /// Time from the heal until every server had caught up with the state at the heal, if known.
    fn catch_up_us(&self, _: &Injection) -> Option<u64> {
        None
    }
}

/// Number of packets per link that a fault's rules affected in the generations `from..to`, sorted by link.
pub(crate) fn packets_hit(
    hits: &IntervalIndex<LinkHits>,
    fault: &str,
    from: u64,
    to: u64,
) -> Vec<(String, u64)> {
    let mut links: Vec<(String, u64)> = Vec::new();
    let hits = hits.candidates(from, to).iter();
    let hits = hits.filter(|hits| hits.rule == fault && (from..to).contains(&hits.generation));
    for (link, packets) in hits.flat_map(|hits| &hits.links) {
        match links.iter_mut().find(|(known, _)| known == link) {
            Some((_, sum)) => *sum += packets,
            None => links.push((link.clone(), *packets)),
        }
    }
    links.sort();
    links
}

/// Whether a link fault was injected correctly, but nothing was sent on its links meanwhile.
pub(super) fn hit_only_idle_links(injection: &Injection, impact: &dyn FaultImpact) -> bool {
    let is_silent = || impact.sees_every_message() && matched_nothing(injection, impact);
    injection.is_link_fault() && (impact.has_silent_servers() || is_silent())
}

/// Whether a link fault was injected correctly, but its rules matched no message.
pub(super) fn matched_nothing(injection: &Injection, impact: &dyn FaultImpact) -> bool {
    let (from, to) = generation_range(injection);
    injection.is_link_fault()
        && execution_error(injection, &[]).is_none()
        && impact.hits(injection.fault, from, to) == 0
}

/// Reason that an injection did not have its planned effect, if any.
pub(super) fn why_ineffective(
    base: &CheckBase,
    injection: &Injection,
    impact: &dyn FaultImpact,
) -> Option<String> {
    if let Some(reason) = execution_error(injection, interruptions(base, injection)) {
        return Some(match injection.was_attempted() {
            true => reason,
            false => reason + &missed_calls::hint(base, injection),
        });
    }
    if injection.answers_calls() {
        let (from, to) = generation_range(injection);
        return (impact.hits(injection.fault, from, to) == 0).then(|| {
            let hint = missed_calls::hint(base, injection);
            let fault = base.fault_of(injection);
            if fault.is_some_and(|fault| fault.spec.is_partial()) {
                format!("its `probability` chose no plain HTTP call, or none matched{hint}")
            } else {
                format!("it matched no plain HTTP call while it lasted{hint}")
            }
        });
    }
    if injection.is_link_fault() {
        let (from, to) = generation_range(injection);
        if impact.hits(injection.fault, from, to) == 0 {
            if is_port_fault(injection) {
                let others = impact.other_ports(injection.fault, (from, to));
                return Some(format!("its ports matched no packet; {others}"));
            }
            return Some(
                match impact.sees_every_message() && affects_all_messages(injection) {
                    true => "nothing was sent on its links while it lasted".to_owned(),
                    false => format!("its rules matched no {}", impact.hit_unit(injection.fault)),
                },
            );
        }
    }
    impact
        .host_fault_problem(injection)
        .or_else(|| missed_serving_nodes(base, injection, impact))
}

/// The link rules that an injection installed.
pub(super) fn rules<'a>(injection: &'a Injection) -> impl Iterator<Item = &'a Rule> {
    let rules = injection
        .breaks
        .iter()
        .filter_map(|line| match &line.action {
            Action::Links { rules } => Some(rules),
            _ => None,
        });
    rules.flatten().filter(|rule| rule.id == injection.fault)
}

/// Whether an injection is a link fault that is limited to ports.
pub(super) fn is_port_fault(injection: &Injection) -> bool {
    rules(injection).any(|rule| !rule.ports.is_empty())
}

/// Whether an injection's rules affect everything that is sent on their links.
fn affects_all_messages(injection: &Injection) -> bool {
    rules(injection).all(|rule| rule.probability >= 1.0 && rule.selects_all())
}

/// The fault among `actions` that terminated a server while this line's operator action ran on it and then failed.
pub(super) fn interrupter<'a>(line: &ActionLine, actions: &'a [ActionLine]) -> Option<&'a str> {
    let (Action::Step { .. }, [NodeChange::Nothing { node, .. }]) =
        (&line.action, &line.changes[..])
    else {
        return None;
    };
    let ends_server = |change: &NodeChange| matches!(change, NodeChange::Exited { node: ended, .. } if server_of(ended) == node);
    let mut others = actions.iter().filter(|other| other.fault != line.fault);
    let found = others.find(|other| {
        (line.at_us..line.done_us).contains(&other.at_us) && other.changes.iter().any(ends_server)
    });
    found.map(|other| other.fault.as_str())
}

/// The actions that can interrupt an injection: none unless it is an operator action with a single attempt.
pub(super) fn interruptions<'a>(base: &'a CheckBase, injection: &Injection) -> &'a [ActionLine] {
    let has_one_attempt = |line: &&ActionLine| match (&line.action, base.plan.system.description())
    {
        (Action::Step { step, .. }, Some(system)) => system
            .operator
            .actions
            .get(step)
            .is_some_and(|it| !it.retry),
        _ => false,
    };
    match injection.breaks.iter().any(has_one_attempt) {
        true => &base.record.actions,
        false => &[],
    }
}

/// Describes the first step of an injection that failed or was not observed. An operator action that one of
/// `interruptions` cut short has had its effect.
fn execution_error(injection: &Injection, interruptions: &[ActionLine]) -> Option<String> {
    let steps = injection
        .breaks
        .iter()
        .filter(|line| interrupter(line, interruptions).is_none());
    let steps = steps.map(|line| (line, "broken"));
    // Skip heals without nodes: another fault took the node over, and heals it.
    let own_heals = injection
        .heals
        .iter()
        .filter(|line| line.fault == injection.fault && !line.action.has_no_nodes());
    for (line, state) in steps.chain(own_heals.map(|line| (line, "healed"))) {
        if let Some(error) = &line.error {
            return Some(sanitize(error));
        }
        if let Some(reason) = no_effect(line, state) {
            return Some(reason);
        }
    }
    None
}

/// A link fault or a pause has no effect while the servers that it meets are down. While they start, a pause counts,
/// and a link fault if it hits their packets: a recovering server fetches snapshots and logs before it is ready. Kills always
/// count, because servers must survive them at any time, and so do refused connections.
fn missed_serving_nodes(
    base: &CheckBase,
    injection: &Injection,
    impact: &dyn FaultImpact,
) -> Option<String> {
    if rules(injection).any(|rule| rule.what == LinkFault::Refuse) {
        return None;
    }
    let from_us = injection.in_force_us();
    let to_us = injection.healed_us().unwrap_or(u64::MAX).max(from_us);
    let (lifetimes, processes) = (&base.connectivity.lifetimes, &base.connectivity.processes);
    let mut idle: Vec<&str> = Vec::new();
    let targets = affected_targets(injection, impact);
    for target in &targets {
        let ends = target.split("->");
        let before = idle.len();
        let hit_us = || impact.last_hit_us(injection.fault, generation_range(injection), target);
        let was_recovering = |end: &str| {
            let starts = lifetimes.starts_since(end, from_us).iter();
            starts
                .take_while(|start| start.from_us <= to_us)
                .any(|start| {
                    let was_hit = !injection.is_link_fault() || Some(start.from_us) < hit_us();
                    from_us < start.to_us && was_hit
                })
                || impact.was_starting_during(end, from_us, to_us)
        };
        let is_idle = |end: &&str| !processes.may_have_served(end, from_us, to_us);
        idle.extend(ends.filter(is_idle).filter(|end| !was_recovering(end)));
        if idle.len() == before {
            return None;
        }
    }
    idle.sort_unstable();
    idle.dedup();
    let (first, others) = idle.split_first()?;
    let how = match lifetimes.was_starting(first, from_us) {
        true => "starting",
        false => "down",
    };
    Some(match others {
        [] => format!("it affected no running server: {first} was {how}"),
        others => format!(
            "it affected no running server: {first} was {how}, and so were {}",
            others.join(", ")
        ),
    })
}

/// The links on which an injection had hits, or else the links and nodes that it targeted. Empty for an injection that
/// killed processes or changed disks.
fn affected_targets(injection: &Injection, impact: &dyn FaultImpact) -> Vec<String> {
    if injection.is_link_fault() {
        let (from, to) = generation_range(injection);
        let hit = impact.links_hit(injection.fault, from, to);
        if !hit.is_empty() {
            return hit.into_iter().map(|(link, _)| link).collect();
        }
    }
    let disturbs =
        |line: &&&ActionLine| matches!(line.action, Action::Links { .. } | Action::Pause { .. });
    let lines = injection.breaks.iter().filter(disturbs);
    lines.flat_map(|line| &line.resolved).cloned().collect()
}

fn no_effect(line: &ActionLine, state: &str) -> Option<String> {
    for (index, change) in line.changes.iter().enumerate() {
        if let NodeChange::Nothing { node, reason, .. } = change {
            let reason = sanitize(reason);
            if line.action.changes_members() && index > 0 {
                return Some(format!("the change of {node} failed midway: {reason}"));
            }
            return Some(change.explain(&format!("nothing changed at {node}: "), &reason));
        }
    }
    if line.changes.is_empty() {
        return Some(format!("nothing was observed to be {state}"));
    }
    let nodes = line.action.nodes()?;
    let missing = nodes.iter().find(|node| {
        !line
            .changes
            .iter()
            .any(|change| match (&line.action, change) {
                (
                    Action::Kill { .. } | Action::Stop { .. } | Action::Fall { .. },
                    NodeChange::Exited { node: at, .. },
                )
                | (
                    Action::Damage { .. },
                    NodeChange::Flipped { node: at, .. }
                    | NodeChange::Wiped { node: at, .. }
                    | NodeChange::FilesRemoved { node: at, .. }
                    | NodeChange::FilesRestored { node: at, .. }
                    | NodeChange::PowerLost { node: at, .. }
                    | NodeChange::RolledBack { node: at },
                )
                | (
                    Action::Start { .. } | Action::Upgrade { .. },
                    NodeChange::Started { node: at, .. },
                )
                | (
                    Action::Add { .. } | Action::Replace { .. },
                    NodeChange::Joined { node: at, .. },
                )
                | (Action::Remove { .. }, NodeChange::Left { node: at, .. })
                | (Action::Step { .. }, NodeChange::Stepped { node: at, .. })
                | (Action::Pause { .. }, NodeChange::Paused { node: at })
                | (Action::Resume { .. }, NodeChange::Resumed { node: at }) => at == *node,
                _ => false,
            })
    });
    match missing {
        Some(node) => Some(format!("{node} was not observed to be {state}")),
        None if nodes.is_empty() => Some("the target matched no node".to_string()),
        None => None,
    }
}

/// Half-open range of the link rule generations in force from an injection to its heal.
pub(crate) fn generation_range(injection: &Injection) -> (u64, u64) {
    // The rules that answer calls have generations of their own, and the final heal ends both kinds.
    let generation = |line: &&ActionLine| {
        if matches!(line.action, Action::Responses { .. }) != injection.answers_calls() {
            return None;
        }
        let generations = line.changes.iter().filter_map(|change| match change {
            NodeChange::Links { generation, .. } | NodeChange::LinksLater { generation, .. } => {
                Some(*generation)
            }
            _ => None,
        });
        generations.max()
    };
    let from = injection.breaks.iter().filter_map(generation).min();
    let to = injection.heals.iter().filter_map(generation).min();
    (from.unwrap_or(0), to.unwrap_or(u64::MAX))
}

/// Whether an injection hit a node that had been restarted and was not ready yet.
pub(super) fn was_starting(base: &CheckBase, injection: &Injection, node: &str) -> bool {
    let lifetimes = &base.connectivity.lifetimes;
    lifetimes.was_starting(server_of(node), injection.begun_us())
}

/// Whether an injection ended only servers that were still starting.
pub(super) fn killed_only_starting(base: &CheckBase, injection: &Injection) -> bool {
    let changes = injection.breaks.iter().flat_map(|line| &line.changes);
    let mut ended = changes.filter_map(|change| match change {
        NodeChange::Exited { node, .. } => Some(was_starting(base, injection, node)),
        _ => None,
    });
    ended.next() == Some(true) && ended.all(|was_starting| was_starting)
}
