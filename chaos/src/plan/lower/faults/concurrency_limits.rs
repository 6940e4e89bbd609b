//! Limits the number of concurrent rule-based faults: link, disk and clock faults.
//!
//! Whenever such a fault begins or ends, every node receives the rules of all active faults, and the history records
//! them. The cost therefore grows quadratically with their number.

use std::time::Duration;

use paxosctl_faults::link::LinkFault;
use paxosctl_judge::OrderBy;

use crate::fault::{
    FaultEffect, FaultSpec, GroupMember, LinkSelector, NodeSelector, Partition, PartitionShape,
    Selector,
};
use crate::plan::error::SourceSpan;
use crate::plan::lower::totals::{self, Totals};
use crate::plan::node_names::NodeNames;
use crate::plan::reader::Reader;
use crate::plan::{Fault, RandomFaults};
use crate::units::format_duration;

/// Maximum of concurrent faults times their rules: 500 faults with two rules each, or about 75 MB of history.
const MAX_RULES_WRITTEN: u64 = 500_000;

/// A period in which some faults are active.
pub(super) struct ActivePeriod {
    span: SourceSpan,
    from: Duration,
    until: Duration,
    firings: u64,
    faults: u64,
    rules: u64,
}

pub(super) fn active_period(span: SourceSpan, fault: &Fault, names: &NodeNames) -> ActivePeriod {
    let until = fault.lasts.map(|lasts| fault.last_injection_time() + lasts);
    ActivePeriod {
        span,
        from: fault.at,
        until: until.unwrap_or(Duration::MAX),
        firings: fault.times.into(),
        faults: 1,
        rules: rule_count(&fault.spec, names),
    }
}

/// The period of a `random` item, with the average number of concurrent generated faults.
pub(super) fn random_active_period(span: SourceSpan, random: &RandomFaults) -> ActivePeriod {
    let mean = |(min, max): (Duration, Duration)| (min + max).as_secs_f64() / 2.0;
    let overlap = (mean(random.each_lasts) / mean(random.every)).ceil() as u64;
    let has_rules = random
        .pick
        .iter()
        .any(|(kind, _)| kind.default_effect().has_rules());
    ActivePeriod {
        span,
        from: random.at,
        until: random.at + random.lasts,
        firings: (random.lasts.as_secs_f64() / mean(random.every)).ceil() as u64,
        faults: overlap,
        rules: if has_rules { 2 * overlap } else { 0 },
    }
}

/// Rejects the first fault that exceeds this limit, or a total of the plan.
pub(super) fn check_concurrency(
    reader: &mut Reader,
    mut all: Vec<ActivePeriod>,
    totals: &mut Totals,
) {
    for period in &all {
        totals.add(reader, totals::FIRINGS, period.firings, period.span);
    }
    all.retain(|period| period.rules > 0);
    all.order_by(|period| period.from);
    let mut ends: Vec<&ActivePeriod> = all.iter().collect();
    ends.order_by(|period| period.until);
    let mut ends = ends.into_iter().peekable();
    let (mut fault_count, mut rule_count) = (0, 0);
    for period in &all {
        while let Some(over) = ends.next_if(|other| other.until <= period.from) {
            fault_count -= over.faults;
            rule_count -= over.rules;
        }
        fault_count += period.faults;
        rule_count += period.rules;
        if fault_count.saturating_mul(rule_count) > MAX_RULES_WRITTEN && fault_count > 1 {
            let at = format_duration(period.from);
            let message =
                format!("{fault_count} faults with {rule_count} rules are active at {at}");
            let help =
                "overlap fewer faults, or list several nodes in one fault: link: \"s1 <-> s2,s3\"";
            reader.error(period.span, message, help);
            return;
        }
        let rules = period.firings.saturating_mul(rule_count);
        totals.add(reader, totals::RULES, rules, period.span);
    }
}

/// Approximate upper bound on the number of rules that the fault needs.
fn rule_count(spec: &FaultSpec, names: &NodeNames) -> u64 {
    let members = |members: &[GroupMember]| -> u64 {
        let node_count = |member: &GroupMember| match member {
            GroupMember::Nodes(nodes) => count_nodes(nodes, names),
            GroupMember::Rest => count_nodes(&NodeSelector::Rest, names),
        };
        members.iter().map(node_count).sum()
    };
    let link = |link: &LinkSelector| count_nodes(&link.from, names) * count_nodes(&link.to, names);
    match (spec.effect(), &spec.on) {
        (effect, _) if !effect.has_rules() => 0,
        (_, Selector::Calls(_)) => 1,
        (_, Selector::Nodes(nodes)) => count_nodes(nodes, names),
        (effect, Selector::Links(links)) => {
            let ends = if effect == FaultEffect::Links(LinkFault::Drop) {
                2
            } else {
                1
            };
            ends * links.iter().map(link).sum::<u64>()
        }
        (_, Selector::Modes(modes)) => modes
            .iter()
            .map(|mode| 6 * count_nodes(&mode.servers, names))
            .sum(),
        (_, Selector::Partition(Partition::Groups(groups))) => {
            let sizes: Vec<u64> = groups.iter().map(|group| members(group)).collect();
            let all: u64 = sizes.iter().sum();
            2 * sizes.iter().map(|size| size * (all - size)).sum::<u64>()
        }
        (_, Selector::Partition(Partition::OneWay { from, to })) => 2 * members(from) * members(to),
        (_, Selector::Partition(Partition::Shape(PartitionShape::Isolate(nodes)))) => {
            4 * count_nodes(nodes, names) * count_nodes(&NodeSelector::All, names)
        }
        (_, Selector::Partition(Partition::Shape(_))) => {
            2 * count_nodes(&NodeSelector::Servers, names).pow(2)
        }
    }
}

/// Upper bound on the number of selected nodes.
fn count_nodes(nodes: &NodeSelector, names: &NodeNames) -> u64 {
    let servers = u64::from(names.all_servers());
    let clients = names.clients.len() as u64;
    match nodes {
        NodeSelector::Named(named) => named.len() as u64,
        NodeSelector::Role(selector) if selector.is_one_server() => 1,
        NodeSelector::Role(_) => servers,
        NodeSelector::Leader
        | NodeSelector::Follower
        | NodeSelector::Ahead
        | NodeSelector::Balancer
        | NodeSelector::ServerOf(_)
        | NodeSelector::Caller
        | NodeSelector::Callee
        | NodeSelector::Trigger => 1,
        NodeSelector::Followers | NodeSelector::Servers | NodeSelector::Rest => servers,
        NodeSelector::Clients => clients,
        NodeSelector::Random(count) => u64::from(*count),
        NodeSelector::All => servers + 1 + clients,
        NodeSelector::Several(several) => {
            several.iter().map(|nodes| count_nodes(nodes, names)).sum()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::plan_errors;

    /// The errors for a plan with `count` copies of this fault.
    fn errors_for(count: usize, fault: &str) -> Vec<String> {
        let faults = format!("  - {{{fault}}}\n").repeat(count);
        let text = format!(
            "version: 1\ncluster: {{servers: 3, clients: [ann]}}\ntraffic: [{{at: 99s, as: ann, say: x}}]\nfaults:\n{faults}"
        );
        plan_errors(&text)
    }

    #[test]
    fn too_many_concurrent_faults_are_rejected() {
        let delay = "at: 2s, for: 1s, delay: {link: s1 <-> s2, by: 1ms}";
        assert_eq!(errors_for(500, delay), [""; 0]);
        assert_eq!(
            errors_for(10_000, delay),
            ["505:6 501 faults with 1002 rules are active at 2s"]
        );
        // These do not overlap, or need no rules.
        let again = "at: 2s, every: 10ms, times: 5000, for: 5ms, drop: {link: all <-> all}";
        assert_eq!(errors_for(1, again), [""; 0]);
        assert_eq!(errors_for(5000, "at: 2s, for: 1s, pause: s1"), [""; 0]);
        let storm = |every: &str| format!("at: 1s, for: 9s, random: {{every: {every}, lasts: 5s}}");
        assert_eq!(errors_for(1, &storm("100ms")), [""; 0]);
        assert_eq!(
            errors_for(1, &storm("1ms")),
            ["5:6 5000 faults with 10000 rules are active at 1s"]
        );
    }
}
