//! `heal NODE`: narrows the active link, disk and clock faults so that they spare some nodes.

use std::collections::BTreeSet;

use paxosctl_engine::fault::SelectorKind;
use paxosctl_engine::fault::drop::DROP;
use paxosctl_engine::name::parse_link;
use paxosctl_faults::link::Rule;

use super::super::rpc::Report;
use super::super::system::SupervisedSystem;
use super::{FaultCategory, FaultOwner, ManualFault};
use crate::state::{FaultRecord, RawFault};

impl FaultOwner {
    /// Removes the rules that affect `nodes` from all faults of this category.
    pub(super) fn narrow_rules(
        &mut self,
        system: &mut SupervisedSystem,
        category: FaultCategory,
        nodes: &[String],
        report: &mut Report,
    ) {
        let names = nodes.join(",");
        let faults = self
            .table
            .values()
            .filter(|fault| fault.category == category);
        for mut fault in Vec::from_iter(faults.cloned()) {
            let (count, description) = (fault.rule_count(), fault.description.clone());
            let isolated = isolated_nodes(fault.record.as_ref());
            fault.link_rules = remaining_rules(&fault.link_rules, nodes, &isolated);
            fault
                .server_rules
                .retain(|rule| !nodes.contains(&rule.node));
            if affects_only(fault.record.as_ref(), nodes) {
                fault.response_rule = None;
            }
            if fault.rule_count() == count {
                if fault.link_rules.iter().any(|rule| touches(rule, nodes)) {
                    let text =
                        format!("`{description}` stays active, because it targets another node");
                    report.notes.push(text);
                }
            } else if fault.rule_count() == 0 && fault.down.iter().all(|held| nodes.contains(held))
            {
                self.replace_rules(system, vec![fault], format!("heal {description}"), report);
            } else {
                fault.description = format!("{description}, except {names}");
                fault.record = remainder(&fault, nodes);
                let record = fault.record.clone();
                let description = format!("heal {names} of {description}");
                if self.replace_rules(system, vec![fault], description, report)
                    && let Some(mut record) = record
                {
                    record.set_time(self.now_us());
                    self.append(&record, report);
                }
            }
        }
    }
}

/// Whether each link of an injection ends at one of these nodes. A rule that answers calls cannot be narrowed.
fn affects_only(injection: Option<&FaultRecord>, nodes: &[String]) -> bool {
    let Some(FaultRecord::Break { resolved, .. }) = injection else {
        return false;
    };
    let mut links = resolved.iter().filter_map(|link| parse_link(link));
    links.all(|(from, to)| nodes.contains(&from) || nodes.contains(&to))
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

/// The remainder of a partly healed fault, recorded as a new injection with the same ID so that `plan export` replays it.
fn remainder(fault: &ManualFault, healed: &[String]) -> Option<FaultRecord> {
    let mut record = fault.record.clone()?;
    if let FaultRecord::Break {
        typed,
        words,
        resolved,
        ..
    } = &mut record
    {
        fault.description.clone_into(words);
        resolved.retain(|target| match parse_link(target) {
            Some((from, to)) => {
                (fault.link_rules.iter()).any(|rule| rule.from == from && rule.to == to)
            }
            None => !healed.contains(target),
        });
        match target_kind(typed) {
            // No list of groups describes the remaining links.
            Some(SelectorKind::Groups) => typed.verb = DROP.name.to_owned(),
            Some(SelectorKind::Alone) => {
                let mut isolated = isolated_nodes(fault.record.as_ref());
                isolated.retain(|node| !healed.iter().any(|healed| healed == node));
                typed.on = isolated.join(",");
            }
            _ => {}
        }
    }
    Some(record)
}
