//! Lowers and validates a fault's repetition and duration.

use std::time::Duration;

use crate::fault::{FaultEffect, FaultKind, FaultSpec, HealPolicy, MembersChange, NodeSelector};
use crate::plan::Fault;
use crate::plan::raw::{RawEntry, RawFault};
use crate::plan::reader::Reader;
use crate::system::System;
use crate::units::format_duration;

/// More injections than this are surely a mistake.
const MAX_TIMES: u64 = 10_000;

const ONE_CALL: &str = "it ends one call at once; `times` repeats it";

/// Parses the duration: `for` of a pause or a link fault, `restart_after` of a kill or a stop.
pub(super) fn read_lasts(
    reader: &mut Reader,
    raw: &RawFault,
    kind: &FaultKind,
    spec: Option<&FaultSpec>,
    system: Option<&System>,
) -> Option<Duration> {
    let name = kind.name;
    let effect = spec.map_or_else(|| kind.default_effect(), FaultSpec::effect);
    let description = system.and_then(System::description);
    let is_reversible = description.zip(spec).is_some_and(|(it, spec)| {
        it.operator.is_removal(spec) && it.operator.add_action().is_some()
    });
    let heal_policy = match is_reversible {
        true => HealPolicy::Healed,
        false => effect.heal_policy(),
    };
    let instead_of_for = match heal_policy {
        HealPolicy::Healed | HealPolicy::HealedAndStartsAgain => None,
        HealPolicy::StartsAgain => {
            Some("to restart the node after a delay, write restart_after: 2s")
        }
        HealPolicy::Never => Some("membership changes are permanent; undo one with another change"),
        HealPolicy::AtOnce if effect.acts_on_calls() => Some(ONE_CALL),
        HealPolicy::AtOnce if matches!(effect, FaultEffect::Step(_)) => {
            Some("an operator action runs once; undo it with another action")
        }
        HealPolicy::AtOnce => Some(
            "`restart` stops and starts immediately; for downtime, write stop: …, restart_after: 2s",
        ),
    };
    if let (Some(lasts), Some(help)) = (raw.lasts, instead_of_for) {
        let message = format!("`for` cannot be combined with `{name}`");
        reader.error(lasts.key.span, message, help);
        return None;
    }
    let instead_of_restart = match heal_policy {
        HealPolicy::StartsAgain | HealPolicy::HealedAndStartsAgain => None,
        HealPolicy::Healed => {
            Some("`restart_after` applies to faults that kill or stop a node; write for: 2s")
        }
        HealPolicy::Never => Some("membership changes are permanent; remove the key"),
        HealPolicy::AtOnce if effect.acts_on_calls() => Some(ONE_CALL),
        HealPolicy::AtOnce if matches!(effect, FaultEffect::Step(_)) => {
            Some("an operator action runs once; remove the key")
        }
        HealPolicy::AtOnce => {
            Some("`restart` starts the node immediately; write stop: …, restart_after: 2s")
        }
    };
    if let (Some(after), Some(help)) = (raw.restart_after, instead_of_restart) {
        let message = format!("`restart_after` cannot be combined with `{name}`");
        reader.error(after.key.span, message, help);
        return None;
    }
    if let (Some(_), Some(after)) = (raw.lasts, raw.restart_after) {
        let message = format!("`for` and `restart_after` are equivalent for `{name}`");
        let help = "keep only one: the server restarts when space is freed";
        reader.error(after.key.span, message, help);
    }
    let entry = raw.lasts.or(raw.restart_after)?;
    reader.positive_duration(entry)
}

/// Returns the interval between injections and their number. Without `times`, a fault repeats as long as an
/// injection heals before the last traffic, at `end`.
pub(super) fn read_repetition(
    reader: &mut Reader,
    raw: &RawFault,
    at: Option<Duration>,
    lasts: Option<Duration>,
    end: Option<Duration>,
) -> (Option<Duration>, u32) {
    let every = reader.positive_duration(raw.every);
    let times = reader.whole_number(raw.times, 1, MAX_TIMES);
    // With a trigger, `check_trigger_use` decides.
    if let (None, None, Some(times)) = (raw.every, raw.when, raw.times) {
        let help = "set the interval between firings: every: 5s";
        reader.error(times.key.span, "`times` needs `every`", help);
    }
    let fitting = || {
        let remaining = end?
            .checked_sub(at?)?
            .checked_sub(lasts.unwrap_or_default())?;
        let more = remaining.as_micros().checked_div(every?.as_micros())?;
        Some(more as u64 + 1)
    };
    let times = if raw.times.is_some() {
        times
    } else {
        fitting()
    }
    .unwrap_or(1);
    if let Some(entry) = raw.every
        && times > MAX_TIMES
    {
        let message = format!("the fault would fire {times} times; the maximum is {MAX_TIMES}");
        let help = "make `every` longer, or set `times`";
        reader.error(entry.value.span, message, help);
        return (every, 1);
    }
    (every, times as u32)
}

/// Rejects a repetition whose injections begin before the previous injection has healed.
pub(super) fn check_repetition(reader: &mut Reader, raw: &RawFault, fault: &Fault) {
    let (Some(entry), Some(every)) = (raw.every, fault.every) else {
        return;
    };
    if fault.times < 2 {
        return;
    }
    let effect = fault.spec.effect();
    let is_fixed = fault.spec.nodes().is_some_and(is_fixed);
    let (span, message, help) = match (fault.lasts, effect.heal_policy()) {
        (Some(lasts), _) if every <= lasts => (
            entry.value.span,
            format!(
                "it fires every {}, but each firing lasts {}",
                format_duration(every),
                format_duration(lasts)
            ),
            "make `every` longer than that",
        ),
        (None, HealPolicy::StartsAgain | HealPolicy::HealedAndStartsAgain)
            if is_fixed && !matches!(effect, FaultEffect::Damage(_)) =>
        {
            (
                entry.key.span,
                "the target is still down when the fault fires again".to_owned(),
                "restart it in between: restart_after: 2s",
            )
        }
        (None, HealPolicy::Never)
            if is_fixed && effect != FaultEffect::Members(MembersChange::Replace) =>
        {
            (
                entry.key.span,
                "this membership change cannot be repeated".to_owned(),
                "use a separate item for each server",
            )
        }
        (None, HealPolicy::Healed) => (
            entry.key.span,
            "the fault repeats but is never healed".to_owned(),
            "set the duration of each firing: for: 2s",
        ),
        _ => return,
    };
    reader.error(span, message, help);
}

/// Rejects a fault after the last traffic, which would prove nothing.
pub(super) fn check_end(
    reader: &mut Reader,
    fault: &Fault,
    at: RawEntry,
    times: Option<RawEntry>,
    end: Duration,
) {
    let last = fault.last_injection_time();
    if last <= end {
        return;
    }
    let span = match times {
        Some(times) if fault.at <= end => times.value.span,
        _ => at.value.span,
    };
    let when = format_duration(last);
    let (message, help) = if end.is_zero() {
        (
            format!("the fault fires at {when}, but there is no traffic"),
            "a fault on an idle cluster proves nothing: add traffic after it".to_owned(),
        )
    } else {
        let end = format_duration(end);
        (
            format!("the fault fires at {when}, after the last traffic at {end}"),
            format!("move it before {end}, or add traffic after it"),
        )
    };
    reader.error(span, message, help);
}

/// Whether every injection selects the same nodes.
fn is_fixed(nodes: &NodeSelector) -> bool {
    match nodes {
        NodeSelector::Role(role) => role.is_whole_role(),
        NodeSelector::Named(_)
        | NodeSelector::Servers
        | NodeSelector::Balancer
        | NodeSelector::Clients
        | NodeSelector::All => true,
        NodeSelector::Several(several) => several.iter().all(is_fixed),
        _ => false,
    }
}
