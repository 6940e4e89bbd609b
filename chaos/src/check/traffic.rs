//! Checks that there was traffic before, during and after every injection of every fault. Otherwise the run proves
//! nothing about the fault, and is inconclusive (`expect: traffic`, P6).
//!
//! Before an injection something must be acknowledged, to show that the cluster worked; during it something must be
//! sent or pending; after it something must be acknowledged. A fault injected in the first second counts as present
//! from the start, and needs nothing before it. Nothing is needed after a fault that is healed only at the end of the
//! run, when traffic has stopped, or after which no quorum may ever vote. For an instantaneous fault such as a restart,
//! and for a fault that a restart ends or that stops the load itself, later traffic is what it may have harmed, and
//! counts as during. A trigger that fires again at the very end of the traffic is exempt. A call that triggers a fault is
//! itself the traffic before and during it.
//!
//! Every load must have an acknowledgement, unless that was impossible: a stalled load tests nothing, however much the
//! others send. Neither does a run in which nothing was read.

use paxosctl_faults::link::LinkFault;
use paxosctl_text::{count, timestamp};

use super::{CheckBase, Findings, Gap, OpenRequest, outages};
use crate::fault::FaultEffect;
use crate::saved::history::Injection;
use crate::saved::result::{CheckId, CheckResult, ReasonCode};
use crate::workload::ModelExt;

/// A fault injected before this time counts as present from the start.
pub(crate) const FROM_THE_START_US: u64 = 1_000_000;

/// `requests` holds all requests, whatever their outcome. `cause` is the known cause if nothing was acknowledged. `ineffective`
/// describes what could not be checked despite acknowledgements: a stalled load, or that no read completed.
pub(crate) fn check(
    base: &CheckBase,
    requests: impl Iterator<Item = OpenRequest>,
    cause: &str,
    ineffective: impl Iterator<Item = String>,
) -> CheckResult {
    let mut findings = Findings::new(base, CheckId::Traffic);
    let acks = &base.gaps.acks;
    if acks.is_empty() {
        findings.undecided(
            ReasonCode::NoTraffic,
            format!("no {} was acknowledged{cause}", base.request_noun),
        );
    } else {
        ineffective.for_each(|load| findings.undecided(ReasonCode::NoTraffic, load));
    }
    let (mut begun_us, mut ended_us, mut acked_us) = (Vec::new(), Vec::new(), Vec::new());
    for request in requests {
        begun_us.push(request.from_us);
        ended_us.push(request.to_us);
        acked_us.extend(request.acked.then_some(request.to_us));
    }
    for times in [&mut begun_us, &mut ended_us, &mut acked_us] {
        times.sort_unstable();
    }
    // The first comparison is whether anything was acknowledged.
    let mut comparisons = 1;
    let expected = base.plan.expect.traffic;
    let quorum_lost_us = quorum_lost_us(base);
    let injections = base.injections.iter();
    let injections: Vec<_> = injections
        .filter(|it| !base.is_late_firing(it) && !missed_its_call(base, it))
        .collect();
    for injection in &injections {
        let from_us = injection.begun_us();
        let healed_us = injection.healed_us().unwrap_or(u64::MAX);
        let to_us = end_of_harm_us(base, injection);

        let until =
            |times: &[u64], at_us: u64| times.partition_point(|&request| request <= at_us) as u64;
        let earlier = |times: &[u64]| times.partition_point(|&request| request < from_us) as u64;
        let before = earlier(&acked_us);
        let during = until(&begun_us, to_us) - earlier(&ended_us);
        let after = acked_us.len() as u64 - until(&acked_us, healed_us);
        let is_timed = injection.call().is_none();
        let min_before = expected
            .before
            .unwrap_or(u64::from(is_timed && from_us >= FROM_THE_START_US));
        let requires_after = injection.heals_itself() && healed_us < quorum_lost_us;
        let min_after = expected.after.unwrap_or(u64::from(requires_after));
        let min_during = match was_missed(base, injection) {
            true => 0,
            false => expected.during.unwrap_or(u64::from(is_timed)),
        };
        let open = format!("{} or outstanding during", base.request_verb);
        for (number, min, predicate) in [
            (before, min_before, "acknowledged before"),
            (during, min_during, &open),
            (after, min_after, "acknowledged after"),
        ] {
            comparisons += u64::from(min > 0);
            if number < min && !(acks.is_empty() && min == 1) {
                findings.undecided(
                    ReasonCode::NoTrafficAtFault,
                    describe_shortfall(base, injection, number, min, predicate),
                );
            }
        }
    }
    let mut text = count(acks.len() as u64, "acknowledgement");
    if !base.injections.is_empty() {
        let injection_count = count(injections.len() as u64, "firing");
        text.push_str(&format!("; traffic around each of {injection_count}"));
    }
    findings.finish(comparisons, text)
}

/// The time until which an injection can harm requests. A momentary fault harms those that follow it.
fn end_of_harm_us(base: &CheckBase, injection: &Injection) -> u64 {
    let is_momentary = injection.heal_started_us() == Some(injection.in_force_us())
        || injection.is_healed_by_others()
        || stops_load(base, injection)
        || (base.fault_of(injection))
            .is_some_and(|fault| acts_afterwards(&fault.spec.effect()) || fault.is_stall());
    injection
        .healed_us()
        .filter(|_| !is_momentary)
        .unwrap_or(u64::MAX)
}

/// Whether all load commands run inside nodes that the injection holds down.
fn stops_load(base: &CheckBase, injection: &Injection) -> bool {
    let (description, held) = (base.plan.system.description(), injection.held_nodes());
    let commands = description.into_iter().flat_map(|own| &own.commands.named);
    let mut loads = commands.filter(|own| own.role.is_load()).peekable();
    base.plan.workload.spec().runs_commands
        && loads.peek().is_some()
        && loads
            .all(|load| (load.settings.node.as_deref()).is_some_and(|node| held.contains(&node)))
}

/// The note on the faults during which none of these `writes` was outstanding.
pub(crate) fn unexercised_note(
    base: &CheckBase,
    writes: impl Iterator<Item = OpenRequest>,
) -> Option<String> {
    let mut waits = Vec::from_iter(writes.map(|it| (it.from_us, it.to_us + 1)));
    waits.sort_unstable();
    let waits = outages::join(waits, 0);
    let mut idle = base.injections.iter().filter(|it| {
        let harm = Gap {
            from_us: it.begun_us(),
            to_us: end_of_harm_us(base, it),
        };
        it.was_attempted() && it.call().is_none() && harm.within(&waits).next().is_none()
    });
    let first = idle.next()?;
    let (earlier, later) = waits.split_at(waits.partition_point(|it| it.0 < first.begun_us()));
    let mut note = format!(
        "no write of the plan was outstanding during {}, from {} to {}",
        first.describe(),
        timestamp(earlier.last().map_or(0, |it| it.1)),
        timestamp(later.first().map_or(base.record.end_us, |it| it.0))
    );
    let others = idle.count() as u64;
    if others > 0 {
        note += &format!(", nor during {}", count(others, "other firing"));
    }
    Some(note)
}

/// Whether the fault waited for a call in vain, which `faults-bit` reports.
fn missed_its_call(base: &CheckBase, injection: &Injection) -> bool {
    !injection.was_attempted()
        && (base.fault_of(injection)).is_some_and(|fault| fault.awaited_call().is_some())
}

/// Whether a kept plan's own fault changed nothing. `faults-bit` reports that, and a second doubt would keep the run from being replaced.
fn was_missed(base: &CheckBase, injection: &Injection) -> bool {
    base.plan.regression.is_some()
        && matches!(injection.breaks[..], [line] if line.changes.is_empty())
        && base
            .fault_of(injection)
            .is_some_and(|it| it.drawn_by.is_none())
}

/// Whether the operations that a fault can harm come after it. A `reset` breaks an idle connection at its next message.
fn acts_afterwards(effect: &FaultEffect) -> bool {
    effect.is_instantaneous() || *effect == FaultEffect::Links(LinkFault::Reset)
}

/// Time from which no quorum was possible until the end; `u64::MAX` if there is none.
fn quorum_lost_us(base: &CheckBase) -> u64 {
    match base.gaps.no_quorum.last() {
        Some(&(from_us, u64::MAX)) => from_us,
        _ => u64::MAX,
    }
}

fn describe_shortfall(
    base: &CheckBase,
    injection: &Injection,
    number: u64,
    min: u64,
    predicate: &str,
) -> String {
    let noun = base.request_noun;
    let number = match number {
        0 => "nothing was".to_string(),
        1 => format!("1 {noun}, and not {min}, was"),
        number => format!("{number} {noun}s, and not {min}, were"),
    };
    format!(
        "{number} {predicate} {}, firing {}",
        injection.describe(),
        injection.number
    )
}
