//! Finds the faults that delays have made much longer or shorter than planned.
//!
//! A fault's own heal moves with it, and can only wait. Its other ends have times of their own: a `restart`, a fault that terminates
//! a paused server, an action that may undo another, and the final heal.

use std::time::Duration;

use paxosctl_text::{sanitize, time};

use super::Delays;
use super::aggravation::{is_graceful, is_mild};
use super::displacement::TOLERANCE;
use super::shifts::Shift;
use crate::check::presuppositions::unsafe_action;
use crate::fault::FaultEffect;
use crate::history::{HEAL, Injection, micros};
use crate::name::server_of;
use crate::record::{PlanStep, ProbeDelay, StepDelay};

impl Delays<'_> {
    /// Whether this wait, with those like it, has made a fault last much longer than planned. A `restart` is the heal of the faults
    /// that it ends.
    pub(super) fn prolongs_fault(&self, shift: &Shift, wait: &StepDelay) -> bool {
        let delays_end = |it: &StepDelay| {
            matches!(it.step, PlanStep::Heal { .. })
                || (shift.fault.lasts.is_none() && !self.is_due_with_action(shift, it))
        };
        let waits = shift.waits.iter().filter(|it| delays_end(it));
        let total_us = waits.map(|it| it.delay_us).fold(0, u64::saturating_add);
        let exceeds = |planned_us: u64| delays_end(wait) && is_significant(total_us, planned_us);
        if let Some(lasts_us) = shift.fault.lasts.map(micros) {
            return delays_end(wait) && is_prolonged(shift, total_us, lasts_us);
        }
        if !shift.fault.spec.effect().is_instantaneous() {
            let gained_us = wait.delay_us.saturating_sub(shift.lateness_us());
            return matches!(wait.step, PlanStep::Heal { .. })
                && !is_mild(shift)
                && wait.blocked_by.injection() != wait.step.injection()
                && is_prolonged(
                    shift,
                    gained_us,
                    wait.due_us.saturating_sub(shift.start.start),
                );
        }
        let is_ended = |other: &&Shift| {
            let mut heals = other.injection.heals.iter();
            !std::ptr::eq(*other, shift)
                && heals.any(|it| Some((it.fault.as_str(), it.firing)) == wait.step.injection())
        };
        let mut ended = self.shifts.iter().filter(is_ended);
        ended.any(|it| exceeds(shift.start.start.saturating_sub(it.start.start)))
    }

    /// Describes how a planned fault has moved relative to another step that ends it.
    pub(super) fn mistimed_end(&self, shift: &Shift) -> Option<String> {
        if shift.fault.drawn_by.is_some() {
            return None;
        }
        let mut others = self.shifts.iter().filter(|it| !std::ptr::eq(*it, shift));
        if shift.fault.spec.effect().is_instantaneous() {
            return others.find_map(|it| self.mistimed_action(shift, it));
        }
        others
            .find_map(|it| {
                self.mistimed_by(shift, it)
                    .or_else(|| self.extended_by(shift, it))
            })
            .or_else(|| {
                let heal = shift.injection.heals.last().filter(|it| it.fault == HEAL)?;
                self.shortening(shift, heal.at_us, heal.at_us)
            })
    }

    /// An action may undo another on its server, as `unblock` undoes `block`, unless both are `safe`. They are part of a procedure, such as
    /// drain, restart and undrain, if they wait for a step on that server, or enclose its restart and wait only for shutdowns.
    fn mistimed_action(&self, shift: &Shift, later: &Shift) -> Option<String> {
        let (FaultEffect::Step(first), FaultEffect::Step(second)) =
            (shift.fault.spec.effect(), later.fault.spec.effect())
        else {
            return None;
        };
        if first == second
            || later.fault.drawn_by.is_some()
            || !shares_server(shift.injection, later.injection)
        {
            return None;
        }
        let planned_us = later.start.start.checked_sub(shift.start.start)?;
        let change_us = later.lateness_us().abs_diff(shift.lateness_us());
        let late = std::cmp::max_by_key(shift, later, |it| it.lateness_us());
        let is_foreign = |wait: &StepDelay| {
            self.blocker(wait)
                .is_none_or(|it| !shares_server(it.injection, late.injection))
                && !self.is_due_with_action(late, wait)
        };
        let is_restart_between = |it: &Shift| {
            is_graceful(it)
                && (shift.start.end..later.start.end).contains(&it.start.end)
                && shares_server(it.injection, shift.injection)
        };
        let is_mistimed = is_significant(change_us, planned_us)
            && [shift, later]
                .iter()
                .any(|it| unsafe_action(self.base.plan, it.fault).is_some())
            && late
                .longest_wait()
                .map_or(late.fault.when.is_some(), is_foreign)
            && !(self.shifts.iter().any(is_restart_between)
                && late
                    .waits
                    .iter()
                    .all(|it| self.blocker(it).is_some_and(is_graceful)));
        is_mistimed.then(|| {
            format!(
                "{}, which changed the time from {} to {} by {}",
                self.describe(late),
                sanitize(&shift.fault.id),
                sanitize(&later.fault.id),
                time(change_us)
            )
        })
    }

    /// A server that two faults keep down or paused comes back with the later heal.
    fn extended_by(&self, shift: &Shift, other: &Shift) -> Option<String> {
        let (heal, other_heal) = (shift.heal.as_ref()?, other.heal.as_ref()?);
        let is_overlap_planned = other.start.start < heal.start;
        let planned_us = if is_overlap_planned {
            heal.start
                .max(other_heal.start)
                .saturating_sub(shift.start.start)
        } else {
            micros(shift.fault.lasts.max(other.fault.lasts)?)
        };
        let gained_us = other_heal
            .end
            .saturating_sub(shift.start.end)
            .saturating_sub(planned_us);
        let effects = [shift, other].map(|it| it.fault.spec.effect());
        let is_extended = (effects.iter().all(FaultEffect::terminates_processes)
            || effects.iter().all(|it| matches!(it, FaultEffect::Pause)))
            && (shift.start.end..heal.end).contains(&other.start.end)
            && shares_server(shift.injection, other.injection)
            && (!is_overlap_planned || is_significant(gained_us, planned_us));
        let cause = std::cmp::max_by_key(shift, other, |it| it.max_us());
        (is_extended && cause.max_us() >= micros(ProbeDelay::MIN))
            .then(|| self.describe_gain(shift, cause, gained_us))
    }

    fn describe_gain(&self, shift: &Shift, cause: &Shift, gained_us: u64) -> String {
        format!(
            "{}, so {} lasted {} longer than planned",
            self.describe(cause),
            sanitize(&shift.fault.id),
            time(gained_us)
        )
    }

    fn mistimed_by(&self, shift: &Shift, other: &Shift) -> Option<String> {
        let effect = other.fault.spec.effect();
        let is_restart = matches!(effect, FaultEffect::Restart | FaultEffect::Upgrade(_));
        let ends_pause = matches!(shift.fault.spec.effect(), FaultEffect::Pause)
            && (effect.terminates_processes() || matches!(effect, FaultEffect::Damage(_)));
        if !(is_restart || ends_pause) || !shares_server(shift.injection, other.injection) {
            return None;
        }
        let due_us = other.due_us();
        if other.start.end < shift.start.end {
            let is_overtaken = shift.start.start < due_us && !shift.follows(other.fault);
            return is_overtaken.then(|| {
                format!(
                    "{}, so {} came before {}",
                    self.describe(shift),
                    sanitize(&other.fault.id),
                    sanitize(&shift.fault.id)
                )
            });
        }
        let ended_us = if ends_pause {
            Some(other.start.end).filter(|it| shift.injection.active_at(*it))?
        } else {
            let mut heals = shift.injection.heals.iter();
            heals
                .find(|it| {
                    it.fault == other.injection.fault && it.firing == other.injection.number
                })?
                .done_us
        };
        let late_us = if is_restart {
            self.lateness_beyond_waits(other)
        } else {
            other.lateness_us()
        };
        let gained_us = late_us.saturating_sub(shift.lateness_us());
        if is_significant(gained_us, due_us.saturating_sub(shift.start.start)) {
            return Some(self.describe_gain(shift, other, gained_us));
        }
        self.shortening(shift, due_us, ended_us)
    }

    /// The delay of a restart by its own probe or through its trigger. [`Delays::prolongs_fault`] judges its waits.
    fn lateness_beyond_waits(&self, restart: &Shift) -> u64 {
        if restart.fault.when.is_none() {
            let probes = self.base.circumstances.probe_delays.iter();
            let own =
                probes.filter(|it| it.is_for(restart.injection.fault, restart.injection.number));
            return own
                .map(|it| it.to_us.saturating_sub(it.from_us))
                .sum::<u64>()
                .min(restart.lateness_us());
        }
        let wait = restart
            .waits
            .iter()
            .find(|it| matches!(it.step, PlanStep::Injection { .. }));
        restart
            .lateness_us()
            .saturating_sub(wait.map_or(0, |it| it.delay_us))
    }

    /// Describes the time that a fault has lost, if its end was due and came at these times.
    fn shortening(&self, shift: &Shift, due_us: u64, ended_us: u64) -> Option<String> {
        let planned_us = due_us
            .saturating_sub(shift.start.start)
            .min(shift.fault.lasts.map_or(u64::MAX, micros));
        let lost_us = planned_us.saturating_sub(ended_us.saturating_sub(shift.start.end));
        is_significant(lost_us, planned_us).then(|| {
            format!(
                "{}, so it lasted {} less than planned",
                self.describe(shift),
                time(lost_us)
            )
        })
    }
}

fn is_prolonged(shift: &Shift, gained_us: u64, planned_us: u64) -> bool {
    let doubling = StepDelay::doubling(shift.fault, Duration::from_micros(planned_us));
    is_significant(gained_us, planned_us)
        || doubling.is_some_and(|it| gained_us >= micros(it) && !is_mild(shift))
}

fn is_significant(change_us: u64, planned_us: u64) -> bool {
    change_us >= micros(TOLERANCE).max(planned_us / 4)
}

fn shares_server(one: &Injection, other: &Injection) -> bool {
    servers(one).any(|server| servers(other).any(|it| it == server))
}

/// The servers of an injection. Those that a restart found down appear only in its heal.
fn servers<'a>(injection: &'a Injection) -> impl Iterator<Item = &'a str> {
    let lines = injection.breaks.iter().chain(&injection.heals);
    let own = lines.filter(|it| it.fault == injection.fault);
    own.flat_map(|it| &it.resolved).map(|it| server_of(it))
}
