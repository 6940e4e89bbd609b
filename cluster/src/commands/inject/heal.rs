//! Heals manual faults.

use std::collections::BTreeSet;

use paxosctl_engine::fault::NodeSelector;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::name::server_of;
use paxosctl_engine::schedule::{ClusterView, ResolvedTarget};
use paxosctl_engine::under_test::{Action, NodeChange};

use super::apply::restrict_to_own_nodes;
use super::handle::ClusterHandle;
use super::heal_targets::heal_rules;
use super::{is_change, unchanged};
use crate::program::exit::{Exit, Failure};
use crate::program::interrupt::Interrupt;
use crate::program::output::note;
use crate::program::progress::describe_step;
use crate::program::state::{
    ActiveFaults, ActiveHostFault, ActiveLinkFault, Clusters, FaultRecord, RawFault,
};

/// Resumes paused nodes.
pub fn resume(clusters: &Clusters, name: Option<&str>, on: &str) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let mut session = ClusterHandle::open(clusters, name, &interrupt)?;
    let view = session.view()?;
    // `resume` accepts the same selectors as `pause`, so parse it as that fault.
    let raw = RawFault {
        verb: PAUSE.name.into(),
        on: session.with_server_names(on),
        options: None,
    };
    let fault = session.parse_fault(&raw, None, &view)?;
    let Some(target) = fault.spec.nodes() else {
        return Err(Failure::Usage(format!("`{on}` does not select nodes")));
    };
    let label = format!("resume {target}");
    let resolved = match session.resolve(&fault, &view, 0)? {
        Ok(resolved) => restrict_to_own_nodes(&session, &fault.spec, resolved)?,
        Err(reason) => {
            note(&format!("{label}: nothing changed: {reason}"));
            return Ok(Exit::Inconclusive);
        }
    };
    let mut nodes = match resolved {
        ResolvedTarget::Nodes(nodes) => nodes,
        _ => Vec::new(),
    };
    // A group selector means only its paused nodes.
    if !matches!(target, NodeSelector::Named(_))
        && nodes.iter().any(|node| view.paused.contains(node))
    {
        nodes.retain(|node| view.paused.contains(node));
    }
    let changes = heal_with(&mut session, &label, Action::Resume { nodes })?;
    Ok(outcome(&changes))
}

/// Resumes paused nodes, removes link, disk and clock faults, and starts the nodes that were killed or stopped manually.
/// `on` selects the nodes to heal; all of them if it is empty.
pub fn heal(clusters: &Clusters, name: Option<&str>, on: &str) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let mut session = ClusterHandle::open(clusters, name, &interrupt)?;
    let mut view = session.view()?;
    let targets = match on {
        "" | "all" => None,
        _ => match select_nodes(&mut session, on, &view)? {
            Ok(nodes) => Some(nodes),
            Err(reason) => {
                note(&format!("heal {on}: nothing changed: {reason}"));
                return Ok(Exit::Inconclusive);
            }
        },
    };
    let mut label = "heal all".to_owned();
    if let Some(targets) = &targets {
        let is_target = |node: &String| {
            (targets.iter()).any(|target| target == node || target == server_of(node))
        };
        view.paused.retain(is_target);
        view.down.retain(is_target);
        label = format!("heal {}", targets.join(","));
    }
    let mut changes = Vec::new();
    if !view.paused.is_empty() {
        let nodes = view.paused.iter().cloned().collect();
        changes.extend(heal_with(&mut session, &label, Action::Resume { nodes })?);
    }
    changes.extend(match &targets {
        Some(targets) => {
            let records = session.records()?;
            heal_rules(&mut session, targets, &records)?
        }
        None => heal_all_rules(&mut session)?,
    });
    let all_up = view.down.is_empty();
    let (manual, unexpected) = split_by_cause(view.down, &session.in_force);
    for node in unexpected {
        note(&format!(
            "{node} exited unexpectedly, so it is not restarted: `paxosctl logs {node}` shows why, `paxosctl \
             restart {node}` starts it"
        ));
    }
    if !manual.is_empty() {
        if let Some(pid) = session.foreground() {
            return Err(Failure::Cluster(format!(
                "cannot restart {}: the Paxos chat runs in the foreground (pid {pid}); nodes can be restarted \
                 only after `paxosctl up -d` or `paxosctl up --watch`",
                manual.join(", ")
            )));
        }
        let started = heal_with(&mut session, &label, Action::Start { nodes: manual })?;
        if let Some(reason) = started.iter().find_map(unchanged) {
            return Err(Failure::Cluster(format!(
                "a node failed to restart: {reason}"
            )));
        }
        changes.extend(started);
    }
    if changes.is_empty() {
        // Nodes that are down were reported above.
        if all_up {
            note(&format!("{label}: nothing to heal"));
        }
        return Ok(Exit::Success);
    }
    Ok(outcome(&changes))
}

/// Resolves the selector of `heal`. The inner error is the reason why it matches no node at the moment.
fn select_nodes(
    session: &mut ClusterHandle,
    on: &str,
    view: &ClusterView,
) -> Result<Result<Vec<String>, String>, Failure> {
    let raw = RawFault {
        verb: KILL.name.into(),
        on: session.with_server_names(on),
        options: None,
    };
    let fault = session.parse_fault(&raw, None, view)?;
    // A group such as `followers` includes its nodes that are down or paused.
    let mut view = view.clone();
    view.down.clear();
    view.paused.clear();
    let resolved = session.resolve(&fault, &view, 0)?;
    Ok(resolved
        .map(|nodes| nodes.names())
        .map_err(|reason| reason.to_string()))
}

/// Removes all link, disk and clock faults.
fn heal_all_rules(session: &mut ClusterHandle) -> Result<Vec<NodeChange>, Failure> {
    let mut changes = Vec::new();
    if !session.in_force.links.is_empty() {
        let links = session.in_force.links.iter();
        let faults: Vec<&str> = links.map(|links| links.words.as_str()).collect();
        let label = format!("heal {}", faults.join(", "));
        changes.extend(heal_links(session, &label, |_| true)?);
    }
    if !session.in_force.disks.is_empty() {
        let disks = session.in_force.disks.iter();
        let faults: Vec<&str> = disks.map(|disks| disks.words.as_str()).collect();
        let label = format!("heal {}", faults.join(", "));
        changes.extend(heal_disks(session, &label, |_| true)?);
    }
    Ok(changes)
}

/// Splits the down nodes into those taken down manually and those that exited unexpectedly. A server taken down as a
/// whole is restarted as a whole.
fn split_by_cause(down: BTreeSet<String>, in_force: &ActiveFaults) -> (Vec<String>, Vec<String>) {
    let has = |all: &[String], node: &str| all.iter().any(|other| other == node);
    let is_manual =
        |node: &String| has(&in_force.down, node) || has(&in_force.down, server_of(node));
    let (manual, unexpected): (Vec<String>, Vec<String>) = down.into_iter().partition(is_manual);
    let with_its_server =
        |node: &String, all: &[String]| server_of(node) != node && has(all, server_of(node));
    let in_part = |node: &String| manual.iter().any(|other| server_of(other) == node);
    let unexpected: Vec<String> = (unexpected.iter())
        .filter(|node| !with_its_server(node, &unexpected) && !in_part(node))
        .cloned()
        .collect();
    let whole = manual.iter().filter(|node| !with_its_server(node, &manual));
    (whole.cloned().collect(), unexpected)
}

fn outcome(changes: &[NodeChange]) -> Exit {
    if changes.iter().any(is_change) {
        Exit::Success
    } else {
        note("nothing changed");
        Exit::Inconclusive
    }
}

/// Removes the selected link faults and leaves the others active.
pub(super) fn heal_links(
    session: &mut ClusterHandle,
    label: &str,
    selected: impl Fn(&ActiveLinkFault) -> bool,
) -> Result<Vec<NodeChange>, Failure> {
    let in_force = &mut session.in_force;
    let healed: Vec<String> = in_force
        .links
        .iter()
        .filter(|links| selected(links))
        .map(|links| links.fault.clone())
        .collect();
    if healed.is_empty() {
        note(&format!("{label}: already healed"));
        return Ok(Vec::new());
    }
    in_force
        .links
        .retain(|links| !healed.contains(&links.fault));
    let action = Action::Links {
        rules: in_force.rules(),
    };
    apply_and_record(session, label, healed, action)
}

/// Removes the selected disk faults. Servers that they crashed stay down.
pub(super) fn heal_disks(
    session: &mut ClusterHandle,
    label: &str,
    selected: impl Fn(&ActiveHostFault) -> bool,
) -> Result<Vec<NodeChange>, Failure> {
    let in_force = &mut session.in_force;
    let healed = in_force.disks.iter().filter(|disks| selected(disks));
    let healed: Vec<String> = healed.map(|disks| disks.fault.clone()).collect();
    if healed.is_empty() {
        note(&format!("{label}: already healed"));
        return Ok(Vec::new());
    }
    in_force
        .disks
        .retain(|disks| !healed.contains(&disks.fault));
    let rules = in_force.disk_rules();
    apply_and_record(session, label, healed, Action::Machine { rules })
}

/// Heals nodes by applying `action`, and records it.
pub(super) fn heal_with(
    session: &mut ClusterHandle,
    label: &str,
    action: Action,
) -> Result<Vec<NodeChange>, Failure> {
    apply_and_record(session, label, Vec::new(), action)
}

/// Applies a healing action, prints its effect, and logs that the faults with the IDs `healed` have ended.
pub(super) fn apply_and_record(
    session: &mut ClusterHandle,
    label: &str,
    healed: Vec<String>,
    action: Action,
) -> Result<Vec<NodeChange>, Failure> {
    let nodes = match &action {
        Action::Resume { nodes } | Action::Start { nodes } => nodes.clone(),
        _ => Vec::new(),
    };
    let (changes, times) = session.apply([action])?;
    session.in_force.track_down_nodes(&changes);
    note(&describe_step(label, &nodes, &changes));
    session.save(&FaultRecord::Heal {
        at_us: times.at_us,
        done_us: times.done_us,
        words: label.to_owned(),
        links: healed,
        changes: changes.clone(),
    })?;
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(down: &[&str], manual: &[&str]) -> (Vec<String>, Vec<String>) {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let in_force = ActiveFaults {
            down: names(manual),
            ..ActiveFaults::default()
        };
        split_by_cause(names(down).into_iter().collect(), &in_force)
    }

    #[test]
    fn requested_exits_are_separated_from_unexpected_ones() {
        let names = |names: &[&str]| -> Vec<String> {
            names.iter().map(|name| (*name).to_owned()).collect()
        };
        let none = names(&[]);
        assert_eq!(
            split(&["s1", "s2"], &["s1"]),
            (names(&["s1"]), names(&["s2"]))
        );
        let whole = ["s1", "s1/redis", "s1/sentinel"];
        assert_eq!(split(&whole, &["s1"]), (names(&["s1"]), none.clone()));
        assert_eq!(split(&whole, &[]), (none.clone(), names(&["s1"])));
        assert_eq!(
            split(&whole, &whole[1..]),
            (names(&whole[1..]), none.clone())
        );
        let half = (names(&["s1/redis"]), names(&["s1/sentinel"]));
        assert_eq!(split(&whole, &["s1/redis"]).0, half.0);
        assert_eq!(split(&["s1/sentinel"], &["s2"]), (none, half.1));
    }
}
