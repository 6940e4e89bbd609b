//! Renames or removes nodes throughout a plan.

use paxosctl_engine::fault::{
    CallPattern, CallSelector, FaultSpec, GroupMember, LinkSelector, NodeSelector, Partition,
    PartitionShape, Selector, ServerMode,
};
use paxosctl_engine::plan::{Activity, Fault, Plan, Traffic, TrafficAction, TriggerEvent};

/// Maps a node name to its new name, or to `None` to remove the node.
pub(super) type NodeRenamer<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Renames the plan's nodes. Removing a node also removes its traffic and expectations, and faults that have no other
/// target.
pub(super) fn rename_nodes(plan: &Plan, rename: NodeRenamer) -> Plan {
    let mut plan = plan.clone();
    let names = |names: &[String]| names.iter().filter_map(|name| rename(name)).collect();
    plan.cluster.clients = names(&plan.cluster.clients);
    plan.cluster.first_leader = plan
        .cluster
        .first_leader
        .and_then(|leader| rename(&leader.to_string())?.parse().ok());
    plan.faults = plan
        .faults
        .into_iter()
        .filter_map(|mut fault| {
            if let Some(when) = &mut fault.when
                && let TriggerEvent::Match(wanted) = &mut when.event
                && let Activity::Call(call) = &mut wanted.activity
            {
                call.pattern = rename_in_pattern(&call.pattern, rename)?;
            }
            let spec = rename_in_spec(fault.spec, rename)?;
            Some(Fault { spec, ..fault })
        })
        .collect();
    let expect = &mut plan.expect;
    let is_there = |id: &String| plan.faults.iter().any(|fault| fault.id == *id);
    expect.no_ack_during.retain(is_there);
    expect.nothing_chosen_during.retain(is_there);
    expect.told_no_majority = names(&expect.told_no_majority);
    expect.rerouted = names(&expect.rerouted);
    plan.traffic = plan
        .traffic
        .into_iter()
        .filter_map(|traffic| {
            let action = rename_in_traffic(traffic.what, rename)?;
            Some(Traffic {
                what: action,
                ..traffic
            })
        })
        .collect();
    plan
}

/// Removes some clients and all their traffic.
pub(super) fn without_clients(plan: &Plan, gone: &dyn Fn(&str) -> bool) -> Plan {
    rename_nodes(plan, &|name| (!gone(name)).then(|| name.to_owned()))
}

fn rename_in_traffic(action: TrafficAction, rename: NodeRenamer) -> Option<TrafficAction> {
    let names = |names: Vec<String>| -> Vec<String> {
        names.iter().filter_map(|name| rename(name)).collect()
    };
    Some(match action {
        TrafficAction::Join { client } => TrafficAction::Join {
            client: rename(&client)?,
        },
        TrafficAction::Leave { client } => TrafficAction::Leave {
            client: rename(&client)?,
        },
        TrafficAction::Read { client } => TrafficAction::Read {
            client: rename(&client)?,
        },
        TrafficAction::Do {
            client,
            operation,
            sees,
            follows,
        } => TrafficAction::Do {
            client: rename(&client)?,
            operation,
            sees,
            follows,
        },
        TrafficAction::Load { name, load } => TrafficAction::Load {
            name: rename(&name)?,
            load,
        },
        TrafficAction::Say {
            client,
            text,
            seen_by,
            within,
            learned,
        } => {
            let seen_by = names(seen_by);
            let mut learned = learned;
            for expectation in &mut learned {
                expectation.by = names(std::mem::take(&mut expectation.by));
            }
            learned.retain(|expectation| !expectation.by.is_empty());
            TrafficAction::Say {
                client: rename(&client)?,
                text,
                within: within.filter(|_| !seen_by.is_empty()),
                seen_by,
                learned,
            }
        }
    })
}

/// Returns `None` if the fault has no target left.
fn rename_in_spec(spec: FaultSpec, rename: NodeRenamer) -> Option<FaultSpec> {
    let on = match &spec.on {
        Selector::Nodes(on) => Selector::Nodes(nodes(on, rename)?),
        Selector::Modes(modes) => {
            let modes = modes.iter().filter_map(|mode| {
                Some(ServerMode {
                    servers: nodes(&mode.servers, rename)?,
                    mode: mode.mode.clone(),
                })
            });
            Selector::Modes(non_empty(modes.collect())?)
        }
        Selector::Links(links) => {
            let links = links.iter().filter_map(|link| {
                Some(LinkSelector {
                    from: nodes(&link.from, rename)?,
                    to: nodes(&link.to, rename)?,
                })
            });
            Selector::Links(non_empty(links.collect())?)
        }
        Selector::Partition(partition) => Selector::Partition(self::partition(partition, rename)?),
        Selector::Calls(CallSelector::Matching(pattern)) => {
            Selector::Calls(CallSelector::Matching(rename_in_pattern(pattern, rename)?))
        }
        Selector::Calls(CallSelector::Held) => return Some(spec),
    };
    Some(FaultSpec { on, ..spec })
}

/// Returns `None` if the caller or the callee is gone.
fn rename_in_pattern(pattern: &CallPattern, rename: NodeRenamer) -> Option<CallPattern> {
    let mut pattern = pattern.clone();
    for party in pattern.from.iter_mut().chain(&mut pattern.to) {
        *party = rename(party)?;
    }
    Some(pattern)
}

fn partition(original: &Partition, rename: NodeRenamer) -> Option<Partition> {
    Some(match original {
        Partition::Groups(groups) => {
            let groups: Vec<Vec<GroupMember>> = groups
                .iter()
                .filter_map(|group| members(group, rename))
                .collect();
            (groups.len() > 1).then_some(Partition::Groups(groups))?
        }
        Partition::OneWay { from, to } => Partition::OneWay {
            from: members(from, rename)?,
            to: members(to, rename)?,
        },
        Partition::Shape(shape) => Partition::Shape(match shape {
            PartitionShape::Isolate(on) => PartitionShape::Isolate(nodes(on, rename)?),
            PartitionShape::Bridge(Some(hub)) => PartitionShape::Bridge(Some(nodes(hub, rename)?)),
            PartitionShape::Chain(order) => {
                PartitionShape::Chain(order.iter().filter_map(|name| rename(name)).collect())
            }
            other => other.clone(),
        }),
    })
}

fn members(group: &[GroupMember], rename: NodeRenamer) -> Option<Vec<GroupMember>> {
    let members = group.iter().filter_map(|member| match member {
        GroupMember::Rest => Some(GroupMember::Rest),
        GroupMember::Nodes(on) => nodes(on, rename).map(GroupMember::Nodes),
    });
    non_empty(members.collect())
}

fn nodes(on: &NodeSelector, rename: NodeRenamer) -> Option<NodeSelector> {
    Some(match on {
        NodeSelector::Named(names) => {
            let names = names.iter().filter_map(|name| rename(name));
            NodeSelector::Named(non_empty(names.collect())?)
        }
        NodeSelector::ServerOf(client) => NodeSelector::ServerOf(rename(client)?),
        NodeSelector::Several(several) => {
            let several = several.iter().filter_map(|on| nodes(on, rename));
            let mut several: Vec<NodeSelector> = non_empty(several.collect())?;
            match several.len() {
                1 => several.remove(0),
                _ => NodeSelector::Several(several),
            }
        }
        other => other.clone(),
    })
}

fn non_empty<T>(list: Vec<T>) -> Option<Vec<T>> {
    (!list.is_empty()).then_some(list)
}
