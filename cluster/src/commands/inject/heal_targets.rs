//! `heal NODE`: narrows the active link, disk and clock faults so that they spare some nodes.

use std::collections::BTreeSet;

use paxosctl_engine::fault::SelectorKind;
use paxosctl_engine::fault::drop::DROP;
use paxosctl_engine::name::parse_link;
use paxosctl_engine::under_test::{Action, NodeChange};
use paxosctl_tables::link::Rule;

use super::handle::ClusterHandle;
use super::heal::apply_and_record;
use crate::program::exit::Failure;
use crate::program::output::note;
use crate::program::state::{FaultRecord, RawFault};

/// Removes the rules that affect `nodes` from all link, disk and clock faults. `records` is the cluster's fault log.
pub(super) fn heal_rules(
    session: &mut ClusterHandle,
    nodes: &[String],
    records: &[FaultRecord],
) -> Result<Vec<NodeChange>, Failure> {
    let names = nodes.join(",");
    let mut changes = Vec::new();
    for mut fault in session.in_force.links.clone() {
        let injection = last_injection(records, &fault.fault);
        let count = fault.rules.len();
        fault.rules = remaining_rules(&fault.rules, nodes, &isolated_nodes(injection));
        if fault.rules.len() == count {
            if fault.rules.iter().any(|rule| touches(rule, nodes)) {
                note(&format!(
                    "`{}` stays active, because it targets another node",
                    fault.words
                ));
            }
            continue;
        }
        let label = narrow(&mut fault.words, &names, fault.rules.is_empty());
        let links = &mut session.in_force.links;
        links.retain(|other| other.fault != fault.fault);
        links.extend((!fault.rules.is_empty()).then(|| fault.clone()));
        let action = Action::Links {
            rules: session.in_force.rules(),
        };
        changes.extend(apply_and_record(
            session,
            &label,
            vec![fault.fault],
            action,
        )?);
        if !fault.rules.is_empty() {
            record_remainder(
                session,
                injection,
                nodes,
                &fault.words,
                |target| match parse_link(target) {
                    Some((from, to)) => {
                        (fault.rules.iter()).any(|rule| rule.from == from && rule.to == to)
                    }
                    None => !nodes.contains(target),
                },
            )?;
        }
    }
    for mut fault in session.in_force.disks.clone() {
        let count = fault.rules.len();
        fault.rules.retain(|rule| !nodes.contains(&rule.node));
        if fault.rules.len() == count {
            continue;
        }
        fault.ended.retain(|node| !nodes.contains(node));
        let is_over = fault.rules.is_empty() && fault.ended.is_empty();
        let label = narrow(&mut fault.words, &names, is_over);
        let disks = &mut session.in_force.disks;
        disks.retain(|other| other.fault != fault.fault);
        disks.extend((!is_over).then(|| fault.clone()));
        let action = Action::Machine {
            rules: session.in_force.disk_rules(),
        };
        let injection = last_injection(records, &fault.fault);
        changes.extend(apply_and_record(
            session,
            &label,
            vec![fault.fault],
            action,
        )?);
        if !is_over {
            record_remainder(session, injection, nodes, &fault.words, |node| {
                !nodes.contains(node)
            })?;
        }
    }
    Ok(changes)
}

/// Updates the description of a fault that continues without `names`, and returns the label of the healing step.
fn narrow(description: &mut String, names: &str, is_over: bool) -> String {
    if is_over {
        return format!("heal {description}");
    }
    let label = format!("heal {names} of {description}");
    *description = format!("{description}, except {names}");
    label
}

fn last_injection<'a>(records: &'a [FaultRecord], id: &str) -> Option<&'a FaultRecord> {
    (records.iter())
        .rfind(|record| matches!(record, FaultRecord::Break { fault, .. } if fault == id))
}

/// The nodes that an `isolate` command named.
fn isolated_nodes(injection: Option<&FaultRecord>) -> Vec<&str> {
    match injection {
        Some(FaultRecord::Break { typed, .. })
            if target_kind(typed) == Some(SelectorKind::Alone) =>
        {
            typed.on.split(',').map(str::trim).collect()
        }
        _ => Vec::new(),
    }
}

fn target_kind(fault: &RawFault) -> Option<SelectorKind> {
    fault.fault_kind().map(|kind| kind.target)
}

fn touches(rule: &Rule, nodes: &[String]) -> bool {
    nodes.contains(&rule.from) || nodes.contains(&rule.to)
}

/// The rules of one fault that stay when `healed` nodes are healed.
///
/// A link has two ends, and healing s1 must not end the isolation of s2. So a rule stays if its other end is the fault's
/// target: a node that `isolate` named, or else the only node that all rules have in common.
fn remaining_rules(rules: &[Rule], healed: &[String], isolated: &[&str]) -> Vec<Rule> {
    let ends = rules.iter().flat_map(|rule| [&rule.from, &rule.to]);
    let mut targets: BTreeSet<&String> = ends
        .clone()
        .filter(|end| isolated.contains(&end.as_str()))
        .collect();
    if targets.is_empty() && !rules.iter().all(|rule| touches(rule, healed)) {
        let is_common = |end: &&String| {
            rules
                .iter()
                .all(|rule| rule.from == **end || rule.to == **end)
        };
        targets = ends.filter(is_common).collect();
    }
    let targets = targets.into_iter().filter(|node| !healed.contains(node));
    let targets: Vec<String> = targets.cloned().collect();
    let stays = |rule: &&Rule| !touches(rule, healed) || touches(rule, &targets);
    rules.iter().filter(stays).cloned().collect()
}

/// Logs what remains of a partly healed fault as a new injection with the same ID, so that `plan export` replays it and
/// a pending `--for` still heals it.
fn record_remainder(
    session: &mut ClusterHandle,
    injection: Option<&FaultRecord>,
    healed: &[String],
    description: &str,
    remains: impl Fn(&String) -> bool,
) -> Result<(), Failure> {
    let Some(mut record) = injection.cloned() else {
        return Ok(());
    };
    if let FaultRecord::Break {
        at_us,
        done_us,
        typed,
        words,
        resolved,
        ..
    } = &mut record
    {
        *at_us = session.now_us();
        *done_us = *at_us;
        description.clone_into(words);
        resolved.retain(remains);
        match target_kind(typed) {
            // No list of groups describes the remaining links.
            Some(SelectorKind::Groups) => typed.verb = DROP.name.to_owned(),
            Some(SelectorKind::Alone) => {
                let mut isolated = isolated_nodes(injection);
                isolated.retain(|node| !healed.iter().any(|healed| healed == node));
                typed.on = isolated.join(",");
            }
            _ => {}
        }
    }
    session.save(&record)
}
