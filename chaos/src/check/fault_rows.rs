//! The report's row for each injection, with a description of its observed effect.

use std::ptr;

use paxosctl_text::{count, sanitize};

use super::fault_impact::{
    generation_range, interrupter, interruptions, was_starting, why_ineffective,
};
use super::{CheckBase, FaultImpact};
use crate::name::server_of;
use crate::saved::history::{ActionLine, Injection};
use crate::saved::result::{FaultRow, LinkRow};
use crate::under_test::{
    Action, NodeChange, describe_clock_change, describe_unsynced, format_file_list,
};

/// Number of files that the effect of a power loss names for each server. The history has all.
const MAX_LOST_FILES: usize = 6;

/// One report row per injection.
pub(crate) fn rows(base: &CheckBase, impact: &dyn FaultImpact) -> Vec<FaultRow> {
    base.injections
        .iter()
        .map(|injection| {
            let planned = base.fault_of(injection);
            let reason = why_ineffective(base, injection, impact);
            let readiness = base.restart_readiness(injection);
            let mut resolved: Vec<String> = Vec::new();
            for name in injection.breaks.iter().flat_map(|line| &line.resolved) {
                if !resolved.contains(name) {
                    resolved.push(name.clone());
                }
            }
            let (from, to) = generation_range(injection);
            let links = match injection.is_link_fault() {
                true => impact.links_hit(injection.fault, from, to),
                false => Vec::new(),
            };
            let links = links.into_iter();
            let mut changes = injection.breaks.iter().flat_map(|line| &line.changes);
            FaultRow {
                links: links
                    .map(|(link, packets)| LinkRow { link, packets })
                    .collect(),
                call: injection.call().cloned(),
                fault: injection.fault.to_string(),
                firing: injection.number,
                firings: planned.map_or(injection.number, |fault| fault.times),
                planned: sanitize(injection.planned),
                fired_at_us: injection.begun_us(),
                resolved,
                effect: describe_effect(base, injection, impact),
                healed_at_us: injection.healed_us(),
                recovery_us: base.ack_recovery_us(injection),
                ready_us: readiness.ready_us,
                never_ready: readiness.never,
                level_us: impact.catch_up_us(injection),
                bit: reason.is_none(),
                problem: if changes.any(NodeChange::is_partial) {
                    None
                } else {
                    reason
                },
            }
        })
        .collect()
}

/// The drift of a node's clock from an injection to its heal, without the jumps of other faults in between.
fn clock_drift_us(base: &CheckBase, injection: &Injection, node: &str) -> Option<i64> {
    let offsets = |line: &ActionLine| {
        line.changes.iter().find_map(|change| match change {
            NodeChange::Clock {
                node: at,
                before_us,
                after_us,
                ..
            } if at == node => Some((*before_us, *after_us)),
            _ => None,
        })
    };
    let (mut drift_us, mut set_us) = (0, None);
    // The injection borrows its lines from the record's actions.
    let (actions, first) = (
        &base.record.actions,
        ptr::from_ref(*injection.breaks.first()?),
    );
    for line in &actions[actions.partition_point(|line| ptr::from_ref(line) < first)..] {
        if let Some((before_us, after_us)) = offsets(line) {
            drift_us += set_us
                .replace(after_us)
                .map_or(0, |set_us| before_us - set_us);
            if injection.heals.contains(&line) {
                return Some(drift_us);
            }
        }
    }
    None
}

/// Summarizes the observed effect: `s2 ended: signal 9`, `37 messages hit`.
fn describe_effect(base: &CheckBase, injection: &Injection, impact: &dyn FaultImpact) -> String {
    let mut parts: Vec<String> = Vec::new();
    let mut enforced: Vec<(u64, u64)> = Vec::new();
    let changes = || injection.breaks.iter().flat_map(|line| &line.changes);
    let powered_off = changes().filter_map(|change| match change {
        NodeChange::PowerLost { node, .. } => Some((node.as_str(), Vec::new())),
        _ => None,
    });
    // A power loss on several servers gets a line for each.
    let mut by_server: Vec<(&str, Vec<String>)> = powered_off.collect();
    if by_server.len() == 1 {
        by_server.clear();
    }
    for change in changes() {
        let line = match change {
            NodeChange::Exited { node, .. } | NodeChange::PowerLost { node, .. } => by_server
                .iter_mut()
                .find(|(server, _)| *server == server_of(node)),
            _ => None,
        };
        let line = line.map_or(&mut parts, |(_, line)| line);
        line.push(match change {
            NodeChange::Exited { node, status } => {
                let when = match was_starting(base, injection, node) {
                    true => " while it was starting",
                    false => "",
                };
                format!("{node} terminated{when}: {}", sanitize(status))
            }
            NodeChange::Started { node, pid } => format!("{node} started as PID {pid}"),
            NodeChange::Paused { node } => format!("{node} paused"),
            NodeChange::Resumed { node } => format!("{node} resumed"),
            NodeChange::Joined { node, from } => format!("{node} votes from slot {from} on"),
            NodeChange::Left { node, from } => format!("{node} stops voting at slot {from}"),
            NodeChange::Stepped { node, printed } if printed.is_empty() => format!("{node}: done"),
            NodeChange::Stepped { node, printed } | NodeChange::ClockGap { node, gap: printed } => {
                format!("{node}: {}", sanitize(printed))
            }
            NodeChange::Nothing { node, reason, .. } => {
                let mut own = injection
                    .breaks
                    .iter()
                    .filter(|line| line.resolved.contains(node));
                match own.find_map(|line| interrupter(line, interruptions(base, injection))) {
                    Some(fault) => format!("{node}: interrupted by {fault}"),
                    None => change.explain(&format!("{node} unchanged: "), reason),
                }
            }
            NodeChange::Intercepted { .. } => match injection.call_fault().zip(injection.call()) {
                Some((fault, call)) => sanitize(&fault.describe(call)),
                None => continue,
            },
            // Its effects are added below.
            NodeChange::Machine { .. } => continue,
            NodeChange::MachineLater { node, .. } => format!("{node} affected when it restarts"),
            NodeChange::Clock {
                node,
                before_us,
                after_us,
                rate,
            } => {
                let drift_us = clock_drift_us(base, injection, node);
                let description = describe_clock_change(after_us - before_us, *rate, drift_us);
                format!("{node}: {description}")
            }
            NodeChange::Flipped {
                node,
                file,
                offset,
                from,
                to,
            } => {
                let file = sanitize(file);
                format!("{node}: {file} byte {offset} {from:02x} → {to:02x}")
            }
            NodeChange::Wiped { node, bytes } => {
                format!("{node}: {} wiped", count(*bytes, "byte"))
            }
            NodeChange::FilesRemoved { node, files } => {
                format!("{node}: {} removed", format_file_list(files, 3))
            }
            NodeChange::FilesRestored { node, files } => {
                format!(
                    "{node}: {} restored to the start of the run",
                    format_file_list(files, 3)
                )
            }
            NodeChange::RolledBack { node } => {
                format!("{node} rolled back to the start of the run")
            }
            NodeChange::PowerLost {
                node,
                bytes,
                files,
                old_bytes,
                failed_bytes,
            } => {
                let amount = describe_unsynced(*bytes, files, *old_bytes, *failed_bytes);
                match files.len() {
                    0 | 1 => format!("{node} lost {amount}"),
                    _ => format!(
                        "{node} lost {amount}: {}",
                        format_file_list(files, MAX_LOST_FILES)
                    ),
                }
            }
            NodeChange::Links { generation, .. } | NodeChange::LinksLater { generation, .. } => {
                match enforced.iter_mut().find(|(known, _)| known == generation) {
                    Some((_, nodes)) => *nodes += 1,
                    None => enforced.push((*generation, 1)),
                }
                continue;
            }
        });
    }
    let mut host_effects = impact.host_fault_effects(injection);
    let fell = |line: &&ActionLine| matches!(line.action, Action::Fall { .. });
    if injection.breaks.iter().any(fell) {
        // List the cause of the exit before the exit.
        host_effects.append(&mut parts);
        parts = host_effects;
    } else {
        parts.append(&mut host_effects);
    }
    let mut exits = injection
        .breaks
        .iter()
        .chain(&injection.heals)
        .copied()
        .filter(fell);
    if let Some(action) = exits.find_map(|line| base.aborted_action(line.at_us)) {
        parts.push(format!("aborted, as `may_abort` of `{action}` allows"));
    }
    if let (Some(call), None) = (injection.call(), injection.call_fault()) {
        parts.push(sanitize(&format!("at {call}")));
    }
    let (from, to) = generation_range(injection);
    if injection.answers_calls() && !enforced.is_empty() {
        let calls = count(impact.hits(injection.fault, from, to), "call");
        parts.push(format!("{calls} answered"));
    } else if !enforced.is_empty() {
        let hits = impact.hits(injection.fault, from, to);
        if hits == 0 {
            let nodes = enforced.iter().map(|(_, nodes)| *nodes).max().unwrap_or(0);
            parts.push(format!("installed on {}", count(nodes, "node")));
        }
        parts.push(format!(
            "{} affected",
            count(hits, impact.hit_unit(injection.fault))
        ));
    }
    let lines = by_server.iter().map(|(_, line)| line).chain([&parts]);
    let lines: Vec<String> = lines
        .filter(|it| !it.is_empty())
        .map(|it| it.join(", "))
        .collect();
    match lines.is_empty() {
        true => "nothing observed".to_string(),
        false => lines.join("\n"),
    }
}
