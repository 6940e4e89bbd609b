//! Identifies the orders of faults that a run reached, whichever strategy planned them.
//!
//! An order is the sequence in which servers left and returned, from a complete cluster until it is complete again.
//! Only faults that took effect count. Servers are lettered by their first appearance, so that renaming them gives no
//! new order: `3: kill a, pause b, restart a, resume b`.

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_faults::link::LinkFault;

use paxosctl_engine::fault::stall::STALL;
use paxosctl_engine::fault::{FaultEffect, FaultSpec, HealPolicy};
use paxosctl_engine::name::{parse_link, server_of};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::RunResult;

/// Later steps are ignored, or nearly every long order would be distinct.
const MAX_STEPS: usize = 6;

/// The orders of a run. A delay counts as holding messages from `min_hold` on.
pub(in crate::explore) fn orders(
    plan: &Plan,
    result: &RunResult,
    min_hold: Duration,
) -> BTreeSet<String> {
    let servers = plan.servers();
    let mut steps = Vec::new();
    for row in result.faults.iter().filter(|row| row.bit) {
        let fault = plan.faults.iter().find(|fault| fault.id == row.fault);
        let absent = absent_servers(&servers, &row.resolved);
        if let Some([leave, back]) = fault.and_then(|fault| verbs(&fault.spec, min_hold))
            && !absent.is_empty()
        {
            steps.push((row.fired_at_us, 1, leave, absent.clone()));
            steps.push((row.healed_at_us.unwrap_or(u64::MAX), -1, back, absent));
        }
    }
    steps.sort_by_key(|(at_us, ..)| *at_us);
    let mut orders = BTreeSet::new();
    let (mut open, mut order, mut seen) = (0, Vec::new(), Vec::new());
    for (_, change, verb, absent) in steps {
        for server in &absent {
            if !seen.contains(server) {
                seen.push(*server);
            }
        }
        let letters = ('a'..='z').zip(&seen).filter(|(_, it)| absent.contains(it));
        let letters: String = letters.map(|(letter, _)| letter).collect();
        order.push(format!("{verb} {letters}"));
        open += change;
        if open == 0 {
            order.truncate(MAX_STEPS);
            orders.insert(format!("{}: {}", servers.len(), order.join(", ")));
            (order, seen) = (Vec::new(), Vec::new());
        }
    }
    orders
}

/// The names of a fault's injection and heal; `None` if it makes no server absent.
fn verbs(spec: &FaultSpec, min_hold: Duration) -> Option<[&'static str; 2]> {
    match spec.effect() {
        FaultEffect::Pause if *spec.kind == STALL => None,
        FaultEffect::Pause => Some(["pause", "resume"]),
        FaultEffect::Links(LinkFault::Drop) if !spec.is_partial() => Some(["cut", "heal"]),
        FaultEffect::Links(LinkFault::Delay { by_us, .. }) if by_us >= micros(min_hold) => {
            Some(["hold", "release"])
        }
        effect => (effect.heal_policy() == HealPolicy::StartsAgain).then_some(["kill", "restart"]),
    }
}

/// The servers among the resolved nodes, or on the smaller side of the resolved links.
pub(in crate::explore) fn absent_servers<'a>(
    servers: &'a [String],
    resolved: &[String],
) -> Vec<&'a String> {
    let links: Vec<_> = resolved.iter().filter_map(|it| parse_link(it)).collect();
    if links.is_empty() {
        let is_hit = |server: &&String| resolved.iter().any(|node| server_of(node) == *server);
        return servers.iter().filter(is_hit).collect();
    }
    let sides = servers.iter().map(|one| {
        let is_cut = |other: &&String| {
            (links.iter()).any(|(a, b)| (a, b) == (one, *other) || (b, a) == (one, *other))
        };
        servers.iter().filter(is_cut).collect::<Vec<_>>()
    });
    let smallest = sides.filter(|side| !side.is_empty()).min_by_key(Vec::len);
    smallest.unwrap_or_default()
}
