//! Repeats a few faults for as long as the traffic lasts, to raise the failure rate.

use std::time::Duration;

use super::rewrite::{round_up, start, with_faults};
use super::trace::Trace;
use paxosctl_engine::fault::FaultEffect;
use paxosctl_engine::plan::{Arming, Fault, Plan, TrafficAction};

/// Traffic that is kept after the last fault, in which its damage can show.
pub(super) const TAIL: Duration = Duration::from_secs(1);
/// Traffic before the first round, so that there is data to lose.
pub(super) const LEAD_IN: Duration = Duration::from_millis(500);
/// Bounds of the pause between two rounds, in which the system recovers.
const MIN_GAP: Duration = Duration::from_millis(300);
const MAX_GAP: Duration = Duration::from_secs(10);
const MAX_ROUNDS: u32 = 200;
/// TCP retransmits a SYN after multiples of this time.
const SYN_TIMEOUT: Duration = Duration::from_secs(1);

/// The time at which the planned injections of a fault were over, by the trace.
pub(super) fn fault_end(fault: &Fault, trace: &Trace) -> Option<Duration> {
    let last = trace
        .firings_of(&fault.id)
        .take(fault.times as usize)
        .last()?;
    Some(last.at + fault.lasts.unwrap_or_default())
}

/// The plan with its traffic cut at `end`, or with its last loads extended to it.
pub(super) fn with_traffic_until(plan: &Plan, end: Duration) -> Plan {
    let old_end = plan.traffic_end();
    let mut plan = plan.clone();
    for traffic in &mut plan.traffic {
        let is_affected = traffic.ends() > end || traffic.ends() + TAIL >= old_end;
        if let TrafficAction::Load { load, .. } = &mut traffic.what
            && is_affected
            && traffic.at < end
        {
            load.lasts = end - traffic.at;
        }
    }
    // Later loads stay, because a load's name is its position.
    let is_load = |what: &TrafficAction| matches!(what, TrafficAction::Load { .. });
    (plan.traffic).retain(|traffic| traffic.at <= end || is_load(&traffic.what));
    plan
}

/// Whether a system that survives a fault once must survive it any number of times. Repeated corruption or data loss
/// would exceed the fault budget, and cause a violation of its own.
pub(super) fn is_repeatable(fault: &Fault) -> bool {
    let effect = fault.spec.effect();
    !(effect.is_permanent()
        || effect.changes_members()
        || matches!(effect, FaultEffect::Step(_) | FaultEffect::Upgrade(_)))
}

/// The pause after these faults that the system needed to recover in the trace.
pub(super) fn recovery_gap(faults: &[Fault], trace: &Trace) -> Duration {
    let firings = faults.iter().filter_map(|fault| trace.firing(&fault.id));
    let needed = firings
        .map(|firing| firing.ready.max(firing.recovery))
        .max();
    needed.unwrap_or_default().clamp(MIN_GAP, MAX_GAP)
}

/// The time from the first injection of these single faults to their last heal.
pub(super) fn span(faults: &[Fault]) -> Duration {
    let first = faults.iter().map(start).min().unwrap_or_default();
    let end = |fault: &Fault| {
        let delay = fault.when.as_ref().map_or(Duration::ZERO, |_| fault.at);
        start(fault) + delay + fault.lasts.unwrap_or_default()
    };
    faults.iter().map(end).max().unwrap_or_default() - first
}

/// The plan with these single faults in rounds, `gap` apart, and with traffic until `end`. Where it fits, one round is at
/// the faults' own times. `None` unless at least two rounds fit.
pub(super) fn repeated(
    plan: &Plan,
    singles: &[Fault],
    gap: Duration,
    end: Duration,
) -> Option<Plan> {
    let mut result = with_traffic_until(&with_faults(plan, Vec::new()), end);
    if result.traffic_end() != end || !singles.iter().all(is_repeatable) {
        return None;
    }
    // A fault that lasts for most of the run is a condition under which the others happen.
    let is_lasting = |fault: &Fault| {
        let effect = fault.spec.effect();
        let is_long = |lasts: Duration| effect.has_rules() && lasts * 2 > plan.traffic_end();
        !effect.is_instantaneous() && fault.lasts.is_none_or(is_long)
    };
    let brief: Vec<Fault> = singles
        .iter()
        .filter(|it| !is_lasting(it))
        .cloned()
        .collect();
    let first = brief.iter().map(start).min()?;
    let mut period = round_up(span(&brief) + gap);
    // Otherwise every retransmission of a lost SYN would meet the fault again.
    if SYN_TIMEOUT.as_micros().is_multiple_of(period.as_micros()) {
        period += SYN_TIMEOUT / 10;
    }
    let rounds_in = |time: Duration| (time.as_micros() / period.as_micros()) as u32;
    let shift = period * rounds_in(first.saturating_sub(LEAD_IN));
    let room = end.checked_sub(first - shift + span(&brief) + TAIL)?;
    let rounds = (rounds_in(room) + 1).min(MAX_ROUNDS);
    if rounds < 2 {
        return None;
    }
    for (single, number) in singles.iter().zip(1..) {
        let mut fault = Fault {
            id: format!("f{number}"),
            ..single.clone()
        };
        let from = start(single).saturating_sub(shift);
        match &mut fault.when {
            Some(when) => when.from = Some(Arming::Time(from)),
            None => fault.at = from,
        }
        if is_lasting(single) {
            fault.lasts = None;
        } else if fault.when.is_some() {
            // The trigger is armed again after each heal, without the gap.
            let cycle = fault.at + fault.lasts.unwrap_or(MIN_GAP);
            let cycles = end.as_micros() / cycle.as_micros().max(1);
            fault.times = (cycles as u32).clamp(2, MAX_ROUNDS);
        } else {
            (fault.every, fault.times) = (Some(period), rounds);
        }
        result.faults.push(fault);
    }
    Some(result)
}
