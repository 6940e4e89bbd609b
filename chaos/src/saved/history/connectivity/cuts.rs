//! The spans in which link faults dropped all messages between two nodes.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_faults::ServerId;
use paxosctl_faults::link::{LinkFault, MessageKind, Rule, Side};
use paxosctl_judge::OrderBy;

use crate::name;
use crate::saved::history::{FaultSpan, ProcessIndex, RunRecord, injections};
use crate::under_test::{Action, LinkHits, NodeChange};

/// By sender and receiver, the spans in which all messages were dropped.
pub(super) type Cuts<Spans> = BTreeMap<String, BTreeMap<String, Spans>>;

/// Computes, for every directed link, the spans in which all messages were dropped.
///
/// A port fault may cut a link on which `hits` shows that it dropped a packet, but never certainly does: other ports stay open.
pub(super) fn cuts(
    record: &RunRecord,
    hits: &[LinkHits],
    sidecars: &[String],
    processes: &ProcessIndex,
) -> Cuts<Vec<FaultSpan>> {
    let hit_links: BTreeSet<(&str, &str)> = (hits.iter())
        .flat_map(|hits| hits.links.iter().map(|(link, _)| (&*hits.rule, &**link)))
        .collect();
    let drops_on_port = |rule: &Rule, from: &str, to: &str| {
        !rule.ports.is_empty() && hit_links.contains(&(&*rule.id, &*name::link(from, to)))
    };
    let mut names: Vec<&str> = record.header.servers.iter().map(String::as_str).collect();
    names.extend(
        record
            .header
            .clients
            .iter()
            .chain(sidecars)
            .map(String::as_str),
    );
    names.push("balancer");
    let mut cuts = Cuts::<Vec<FaultSpan>>::new();
    let mut rule_sets: Vec<_> = record
        .actions
        .iter()
        .filter_map(|line| match &line.action {
            Action::Links { rules } => Some((line, rules)),
            _ => None,
        })
        .collect();
    rule_sets.order_by(|(line, _)| line.at_us);
    for (line, rules) in rule_sets {
        // A node certainly enforces the rules only if it reported them, or is down and will start with them. A paused
        // node briefly keeps its old rules when it resumes.
        let enforces = |node: &str| {
            line.changes.iter().any(|change| match change {
                NodeChange::Links { node: changed, .. } => changed == node,
                NodeChange::LinksLater { node: changed, .. } => {
                    changed == node && !processes.maybe_paused(node, line.done_us)
                }
                _ => false,
            })
        };
        let total: Vec<&Rule> = rules
            .iter()
            .filter(|rule| loses_all_of_a_kind(rule))
            .collect();
        for from in &names {
            let sent = total.iter().filter(|rule| matches(&rule.from, from));
            let sent: Vec<&Rule> = sent.copied().collect();
            for to in names.iter().filter(|to| *to != from) {
                let matching: Vec<&&Rule> = sent
                    .iter()
                    .filter(|rule| matches(&rule.to, to))
                    .filter(|rule| cuts_off(rule, from, to) || drops_on_port(rule, from, to))
                    .collect();
                let whole = || matching.iter().filter(|rule| cuts_off(rule, from, to));
                let sure = whole().any(|rule| match rule.on {
                    Side::Send => enforces(from),
                    Side::Receive => enforces(to),
                });
                let open = (cuts.get_mut(*from))
                    .and_then(|cuts| cuts.get_mut(*to)?.last_mut())
                    .filter(|span| span.to_us == u64::MAX);
                match (matching.is_empty(), open) {
                    (true, Some(span)) => {
                        span.surely_to_us = span.surely_to_us.min(line.at_us);
                        span.to_us = line.done_us;
                    }
                    (false, Some(span)) if whole().next().is_none() => {
                        span.surely_to_us = match span.surely_from_us {
                            u64::MAX => span.surely_to_us,
                            _ => span.surely_to_us.min(line.at_us),
                        };
                    }
                    (false, Some(span)) if sure => {
                        // Certain from now on at the latest.
                        span.surely_from_us = span.surely_from_us.min(line.done_us);
                    }
                    (false, None) => {
                        let surely_from_us = if sure { line.done_us } else { u64::MAX };
                        let span = FaultSpan::open(line.at_us, surely_from_us);
                        let cuts = cuts.entry(from.to_string()).or_default();
                        cuts.entry(to.to_string()).or_default().push(span);
                    }
                    _ => {}
                }
            }
        }
    }
    add_call_faults(record, &mut cuts);
    cuts
}

/// A link may be cut while we hold or answer its calls, since its nodes may depend on that one connection. It never certainly is.
/// A lost call cuts it for an instant, so that an outage counts from the last of a series.
fn add_call_faults(record: &RunRecord, cuts: &mut Cuts<Vec<FaultSpan>>) {
    let is_on_calls =
        |action: &Action| matches!(action, Action::Call { .. } | Action::Responses { .. });
    if !record.actions.iter().any(|line| is_on_calls(&line.action)) {
        return;
    }
    for injection in injections(&record.actions) {
        if !injection.answers_calls() && injection.call_fault().is_none() {
            continue;
        }
        let span = FaultSpan {
            to_us: (injection.healed_us())
                .map_or(u64::MAX, |at_us| at_us.max(injection.begun_us() + 1)),
            ..FaultSpan::open(injection.begun_us(), u64::MAX)
        };
        let links = injection.breaks.iter().flat_map(|line| &line.resolved);
        for (from, to) in links.filter_map(|link| name::parse_link(link)) {
            // A client that waits for one server may ask no other.
            let is_client = record.header.clients.contains(&from);
            let others = if is_client {
                &record.header.servers[..]
            } else {
                &[]
            };
            let cuts = cuts.entry(from).or_default();
            for to in others.iter().cloned().chain([to]) {
                cuts.entry(to).or_default().push(span);
            }
        }
    }
}

fn loses_all_of_a_kind(rule: &Rule) -> bool {
    rule.what == LinkFault::Drop && rule.probability >= 1.0
}

/// Whether the rule drops all message kinds that matter between the two nodes. A server in dead mode drops everything
/// except its registration.
fn cuts_off(rule: &Rule, from: &str, to: &str) -> bool {
    let is_server = |name: &str| name.parse::<ServerId>().is_ok();
    let needed = MessageKind::ALL.iter().filter(|kind| match kind {
        MessageKind::Control => from == "balancer" || to == "balancer",
        MessageKind::Request | MessageKind::LogRead | MessageKind::Session => {
            is_server(from) != is_server(to)
        }
        _ => is_server(from) && is_server(to),
    });
    let is_for_all = || needed.into_iter().all(|kind| rule.kinds.contains(kind));
    rule.types.is_empty() && rule.ports.is_empty() && (rule.kinds.is_empty() || is_for_all())
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern == "*" || pattern == name
}
