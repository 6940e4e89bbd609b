//! Rewrites a plan's faults from the trace of a failing run: pruned, with other targets, or tied to events.

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_judge::OrderBy;

use super::repeat::{TAIL, fault_end, with_traffic_until};
use super::trace::{Firing, Trace};
use paxosctl_engine::fault::{
    GroupMember, LinkSelector, NodeSelector, Partition, PartitionShape, Selector,
};
use paxosctl_engine::name::parse_link;
use paxosctl_engine::plan::{Arming, Failpoint, Fault, Plan, Trigger, TriggerEvent};

/// Margin for the difference between the clocks of a violation and of a fault's record.
pub(super) const MARGIN: Duration = Duration::from_millis(50);

/// The plan without the faults that did not fire or came after the violation, and without the traffic after it.
pub(super) fn pruned(plan: &Plan, trace: &Trace) -> Plan {
    let limit = trace.complete.map_or(Duration::MAX, |at| at + MARGIN);
    let mut faults = Vec::new();
    for fault in &plan.faults {
        let times = trace
            .firings_of(&fault.id)
            .filter(|it| it.at <= limit)
            .count() as u32;
        // A fault without effect would make the plan inconclusive on a corrected system.
        let is_idle = trace.has_idle_fault && !trace.firings_of(&fault.id).any(|it| it.took_effect);
        if times > 0 && !is_idle {
            faults.push(Fault {
                times,
                every: fault.every.filter(|_| times > 1),
                drawn_by: None,
                when: open_ended(fault),
                ..fault.clone()
            });
        }
    }
    let left = with_faults(plan, faults);
    let ends = left
        .faults
        .iter()
        .filter_map(|fault| fault_end(fault, trace));
    match trace.complete {
        Some(complete) if complete + TAIL < plan.traffic_end() => {
            let end = ends.fold(complete, Duration::max) + TAIL;
            with_traffic_until(&left, round_up(end).min(plan.traffic_end()))
        }
        _ => left,
    }
}

/// The trigger without its `until`, which made no difference to the firings that took place, and could disarm a slower run.
fn open_ended(fault: &Fault) -> Option<Trigger> {
    let trigger = fault.when.clone()?;
    Some(Trigger {
        until: None,
        ..trigger
    })
}

/// Like [`pruned`], but a simulated run stays identical until its violation. Even a fault without effect changes the schedule, and
/// the clients of every load start with the cluster.
pub(super) fn pruned_after_prefix(plan: &Plan, trace: &Trace) -> Plan {
    let mut trace = trace.clone();
    trace.has_idle_fault = false;
    let is_early =
        |it: &Firing| it.at <= trace.complete.unwrap_or_default().min(plan.traffic_end());
    trace
        .firings
        .extend(trace.misfires.drain(..).filter(is_early));
    let mut left = pruned(&plan.clone().with_fixed_setup(), &trace);
    if paxosctl_engine::schedule::clients(&left) != paxosctl_engine::schedule::clients(plan) {
        left.traffic.clone_from(&plan.traffic);
    }
    left
}

/// The plan with these faults only.
pub(crate) fn with_faults(plan: &Plan, faults: Vec<Fault>) -> Plan {
    let mut plan = Plan {
        faults,
        random: Vec::new(),
        ..plan.clone()
    };
    let is_there = |id: &String| plan.faults.iter().any(|fault| fault.id == *id);
    plan.expect.no_ack_during.retain(is_there);
    plan.expect.nothing_chosen_during.retain(is_there);
    plan
}

/// Rounds up to a tenth of a second.
pub(super) fn round_up(time: Duration) -> Duration {
    Duration::from_millis((time.as_millis() as u64).div_ceil(100) * 100)
}

pub(crate) fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

/// Each fault as a single injection at the time when it happened, in time order. A fault that waits for output or a file
/// operation still does, from just before that time. No fault refers to another, so any subset is a valid plan.
pub(super) fn as_happened(plan: &Plan, trace: &Trace) -> Vec<Fault> {
    let timed = plan.faults.iter().filter(|fault| fault.when.is_none());
    let periods: BTreeSet<Duration> = timed.filter_map(|fault| fault.every).collect();
    let single = |fault: &Fault| {
        let happened = trace.firing(&fault.id)?.at;
        let mut single = Fault {
            times: 1,
            every: None,
            ..fault.clone()
        };
        match open_ended(fault) {
            // Faults that repeat together keep their order within the first round.
            None if fault.times == 1 || periods.len() == 1 => {}
            Some(mut when) if when.activity().is_some() => {
                let armed = whole_millis(happened.saturating_sub(fault.at + MARGIN));
                when.from = Some(Arming::Time(armed));
                if let TriggerEvent::Match(wanted) = &mut when.event {
                    // The first clock read after an arming is mostly that of the same timer.
                    if fault.failpoint() == Some(&Failpoint::ClockRead) && wanted.nth > 1 {
                        wanted.probability = (100 / wanted.nth).max(1) as f64 / 100.0;
                    }
                    wanted.nth = 1;
                }
                single.when = Some(when);
            }
            _ => (single.when, single.at) = (None, whole_millis(happened)),
        }
        Some(single)
    };
    let mut faults: Vec<Fault> = plan.faults.iter().filter_map(single).collect();
    faults.order_by(start);
    faults
}

/// The time at which a fault is first injected, or its trigger is armed.
pub(super) fn start(fault: &Fault) -> Duration {
    match fault.when.as_ref().map(|when| &when.from) {
        None => fault.at,
        Some(Some(Arming::Time(from))) => *from,
        Some(_) => Duration::ZERO,
    }
}

/// The way in which a rewritten fault names the servers that it hit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    /// `s2`. It keeps the relation between faults that hit the same server.
    Name,
    /// `leader` or `follower`. It does not depend on who wins an election.
    Role,
}

/// The plan with each fault aimed at what it hit in the trace, where that can be expressed.
pub(super) fn retargeted(plan: &Plan, trace: &Trace, naming: Naming) -> Plan {
    let mut plan = plan.clone();
    let servers = plan.servers();
    for fault in &mut plan.faults {
        let is_fixed = fault.spec.on.uses_trigger() || fault.spec.effect().changes_members();
        let Some(firing) = trace.firing(&fault.id).filter(|_| !is_fixed) else {
            continue;
        };
        let nodes = |nodes: &[String]| match naming {
            Naming::Name => Some(NodeSelector::Named(nodes.to_vec())),
            Naming::Role => role(nodes, trace.leader_at(firing.at)?, &servers),
        };
        if let Some(on) = selector(&fault.spec.on, firing, naming, &nodes) {
            fault.spec.on = on;
        }
    }
    plan
}

/// The selector that names what a firing hit.
pub(super) fn by_name(planned: &Selector, firing: &Firing) -> Option<Selector> {
    selector(planned, firing, Naming::Name, &|nodes| {
        Some(NodeSelector::Named(nodes.to_vec()))
    })
}

fn role(nodes: &[String], leader: &str, servers: &[String]) -> Option<NodeSelector> {
    if !nodes.iter().all(|node| servers.contains(node)) {
        return None;
    }
    let has_leader = nodes.iter().any(|node| node == leader);
    Some(match (has_leader, nodes.len()) {
        (_, count) if count == servers.len() => NodeSelector::Servers,
        (true, 1) => NodeSelector::Leader,
        (false, 1) => NodeSelector::Follower,
        (false, count) if count + 1 == servers.len() => NodeSelector::Followers,
        (true, 2) => NodeSelector::Several(vec![NodeSelector::Leader, NodeSelector::Follower]),
        _ => return None,
    })
}

/// The selector of the same form as `planned` for the nodes or links of a firing.
fn selector(
    planned: &Selector,
    firing: &Firing,
    naming: Naming,
    nodes: &dyn Fn(&[String]) -> Option<NodeSelector>,
) -> Option<Selector> {
    if firing.resolved.is_empty() {
        return None;
    }
    if let Selector::Nodes(_) = planned {
        return nodes(&firing.resolved).map(Selector::Nodes);
    }
    let links = firing.resolved.iter().map(|link| parse_link(link));
    let links: BTreeSet<(String, String)> = links.collect::<Option<_>>()?;
    let (mut near, mut far, is_two_way) = sides(&links)?;
    if is_two_way && near.len() > far.len() {
        std::mem::swap(&mut near, &mut far);
    }
    Some(match planned {
        Selector::Partition(Partition::Shape(PartitionShape::Isolate(_))) => {
            Selector::Partition(Partition::Shape(PartitionShape::Isolate(nodes(&near)?)))
        }
        Selector::Partition(_) => {
            let from = vec![GroupMember::Nodes(nodes(&near)?)];
            let to = vec![match nodes(&far) {
                None if naming == Naming::Role => GroupMember::Rest,
                far => GroupMember::Nodes(far?),
            }];
            Selector::Partition(match is_two_way {
                true => Partition::Groups(vec![from, to]),
                false => Partition::OneWay { from, to },
            })
        }
        Selector::Links(_) => {
            let (from, to) = (nodes(&near)?, nodes(&far)?);
            let back = is_two_way.then(|| LinkSelector {
                from: to.clone(),
                to: from.clone(),
            });
            Selector::Links(
                [LinkSelector { from, to }]
                    .into_iter()
                    .chain(back)
                    .collect(),
            )
        }
        Selector::Nodes(_) | Selector::Modes(_) | Selector::Calls(_) => return None,
    })
}

/// If the links are exactly those from one set of nodes to another, or between them: the sets, and whether both ways.
fn sides(links: &BTreeSet<(String, String)>) -> Option<(Vec<String>, Vec<String>, bool)> {
    let (sender, receiver) = links.first()?;
    let near = links.iter().filter(|(_, to)| to == receiver);
    let near: Vec<String> = near.map(|(from, _)| from.clone()).collect();
    let far = links.iter().filter(|(from, _)| from == sender);
    let far: Vec<String> = far.map(|(_, to)| to.clone()).collect();
    let is_two_way = links.contains(&(receiver.clone(), sender.clone()));
    let mut expected = BTreeSet::new();
    for (from, to) in near
        .iter()
        .flat_map(|from| far.iter().map(move |to| (from, to)))
    {
        expected.insert((from.clone(), to.clone()));
        expected.extend(is_two_way.then(|| (to.clone(), from.clone())));
    }
    (expected == *links).then_some((near, far, is_two_way))
}

/// The faults as they happened, each tied to the last event that an earlier fault caused before it: an election, or the
/// end of a recovery. The delay from that event varies less between runs than the time since the start.
pub(super) fn by_events(plan: &Plan, trace: &Trace) -> Plan {
    let singles = as_happened(plan, trace);
    let changes = trace.leader_changes();
    let mut faults = singles.clone();
    for (index, fault) in faults.iter_mut().enumerate() {
        let Some(own) = trace.firing(&fault.id).filter(|_| fault.when.is_none()) else {
            continue;
        };
        let mut events: Vec<(Duration, Trigger)> = Vec::new();
        for earlier in &singles[..index] {
            let Some(firing) = trace.firing(&earlier.id) else {
                continue;
            };
            let recovered = firing.healed.filter(|_| earlier.lasts.is_some());
            let after = TriggerEvent::After(earlier.id.clone()).into();
            events.extend(recovered.map(|healed| (healed + firing.ready, after)));
            let between = changes
                .iter()
                .filter(|at| (firing.at..=own.at).contains(at));
            if let Some((count, at)) = (1..).zip(between).last() {
                let election = Trigger {
                    event: TriggerEvent::LeaderChanged(count),
                    from: Some(Arming::Fault(earlier.id.clone())),
                    until: None,
                };
                events.push((*at, election));
            }
        }
        events.retain(|(at, _)| *at <= own.at);
        if let Some((at, when)) = events.into_iter().max_by_key(|(at, _)| *at) {
            (fault.when, fault.at) = (Some(when), whole_millis(own.at - at));
        }
    }
    with_faults(plan, faults)
}
