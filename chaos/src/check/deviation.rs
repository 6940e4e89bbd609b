//! Finds the first point at which a wait made a run deviate from its plan. docs/design/scheduling.md states the rule under "Deviations".
//!
//! The run loop records every wait. A step's actual time is its planned time plus its waits, so that the ordinary jitter of a
//! machine changes no comparison. The rule has no exceptions: if it flags a harmless wait, remove the wait in `schedule::order`.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::OrderBy;
use paxosctl_text::time;

use super::nodes_alive::has_crash;
use super::{CheckBase, Disturbance};
use crate::check::spec::Subject;
use crate::fault::FaultEffect;
use crate::plan::{Fault, Plan, depends_on_order};
use crate::saved::history::{FaultStep, HEAL, Injection, Phase, micros};
use crate::saved::record::{PlanStep, StepDelay};
use crate::saved::result::{CheckId, CheckResult, FaultRow, ReasonCode, ViolationKind};
use crate::under_test::ExitStatus;

const MIN_SHIFT_US: u64 = StepDelay::MIN.as_micros() as u64;
/// A duration that changes by this much, and by a quarter, is not the planned one.
const MIN_DURATION_CHANGE_US: u64 = 500_000;

/// A difference between a run and its plan that may change the verdict.
pub(crate) struct Deviation {
    pub at_us: u64,
    pub description: String,
}

/// The time of a step.
#[derive(Clone, Copy)]
struct Moment<'a> {
    planned_us: u64,
    actual_us: u64,
    /// Orders the steps of one time: heals come first, and then injections by their number in the plan.
    rank: usize,
    /// The longest of the waits that have moved it.
    wait: Option<&'a StepDelay>,
}

impl<'a> Moment<'a> {
    fn on_time(at_us: u64) -> Self {
        Moment {
            planned_us: at_us,
            actual_us: at_us,
            rank: 0,
            wait: None,
        }
    }

    fn after_waits(mut self, waits: impl IntoIterator<Item = &'a StepDelay>) -> Self {
        for wait in waits {
            self.actual_us = self.actual_us.saturating_add(wait.delay_us);
            self.wait = self
                .wait
                .into_iter()
                .chain([wait])
                .max_by_key(|wait| wait.delay_us);
        }
        self
    }

    /// The end of something that begins at this moment.
    fn plus(self, length_us: u64) -> Self {
        Moment {
            planned_us: self.planned_us.saturating_add(length_us),
            actual_us: self.actual_us.saturating_add(length_us),
            rank: 0,
            ..self
        }
    }

    fn shift_us(self) -> u64 {
        self.actual_us - self.planned_us
    }
}

/// One injection, or one entry of the traffic. It ends where it starts if the plan gives it no duration.
struct Span<'a> {
    name: PlanStep,
    start: Moment<'a>,
    end: Moment<'a>,
    /// `None` for traffic.
    fault: Option<(&'a Fault, &'a Injection<'a>)>,
}

impl<'a> Span<'a> {
    fn has_waited(&self) -> bool {
        self.start.wait.is_some() || self.end.wait.is_some()
    }

    /// The interval that contains its planned and its actual times.
    fn bounds_us(&self) -> (u64, u64) {
        let (start, end) = (self.start, self.end);
        (
            start.planned_us.min(end.planned_us),
            start.actual_us.max(end.actual_us),
        )
    }

    /// Its start and end, as the plan relates them to another span. A triggered fault is planned for its event, beside the steps
    /// that had really begun by then.
    fn beside(&self, other: &Span) -> [Moment<'a>; 2] {
        let is_triggered = other.fault.is_some_and(|(fault, _)| fault.when.is_some());
        let moments = [self.start, self.end];
        if is_triggered && self.start.actual_us <= other.start.planned_us {
            return moments.map(|moment| Moment {
                rank: moment.rank,
                ..Moment::on_time(moment.actual_us)
            });
        }
        moments
    }
}

/// The run's first deviation.
pub(crate) fn first(base: &CheckBase) -> Option<Deviation> {
    let waits = waits(base);
    if waits.is_empty() {
        return None;
    }
    let mut spans = fault_spans(base, &waits);
    let mut action_ends_us = BTreeMap::new();
    for span in &spans {
        if let Some((_, action)) = span
            .fault
            .filter(|(_, injection)| injection.is_operator_action())
        {
            let end_us = action_ends_us.entry(span.start.planned_us).or_insert(0);
            *end_us = action.in_force_us().max(*end_us);
        }
    }
    let mut found = Vec::from_iter(
        spans
            .iter()
            .filter_map(|span| changed_duration(span, &action_ends_us)),
    );
    let is_ordered = depends_on_order(base.plan);
    if is_ordered {
        spans.extend(traffic_spans(base.plan, &waits));
        found.extend(waits.iter().filter_map(overtaken_operation));
    }
    // Only spans whose bounds intersect can overlap or change their order.
    let mut order = Vec::from_iter(0..spans.len());
    order.order_by(|&index| spans[index].bounds_us());
    let mut of_pairs = Vec::new();
    for (position, &index) in order.iter().enumerate() {
        let intersects = |next: &&usize| spans[**next].bounds_us().0 <= spans[index].bounds_us().1;
        for &next in order[position + 1..].iter().take_while(intersects) {
            let pair = (index.min(next), index.max(next));
            let (one, other) = (&spans[pair.0], &spans[pair.1]);
            if one.fault.is_some() && (one.has_waited() || other.has_waited()) {
                let mut changes = Vec::from_iter(changed_overlap(one, other));
                if is_ordered {
                    changes.extend(reordering(one, other));
                    changes.extend(reordering(other, one));
                }
                of_pairs.extend(changes.into_iter().map(|change| (pair, change)));
            }
        }
    }
    of_pairs.order_by(|(pair, _)| *pair);
    found.extend(of_pairs.into_iter().map(|(_, change)| change));
    found.into_iter().min_by_key(|deviation| deviation.at_us)
}

/// All waits. Older histories list the probes apart.
fn waits(base: &CheckBase) -> Vec<StepDelay> {
    let probes = base
        .circumstances
        .probe_delays
        .iter()
        .map(|probe| StepDelay {
            step: PlanStep::Injection {
                fault: probe.fault.clone(),
                firing: probe.firing,
            },
            due_us: probe.from_us,
            delay_us: probe.to_us.saturating_sub(probe.from_us),
            blocked_by: PlanStep::TargetSelection,
            overtaking_line: None,
        });
    let steps = base.circumstances.step_delays.iter().cloned();
    steps.chain(probes).collect()
}

/// The injections of the planned faults. Random faults have no chosen time, and neither have the faults on a held call.
fn fault_spans<'a>(base: &'a CheckBase, waits: &'a [StepDelay]) -> Vec<Span<'a>> {
    let mut by_step: BTreeMap<_, Vec<&StepDelay>> = BTreeMap::new();
    for wait in waits {
        if let PlanStep::Injection { fault, firing } | PlanStep::Heal { fault, firing } = &wait.step
        {
            let is_heal = matches!(wait.step, PlanStep::Heal { .. });
            by_step
                .entry((fault.as_str(), *firing, is_heal))
                .or_default()
                .push(wait);
        }
    }
    let waits_of = |injection: &'a Injection, is_heal| {
        let found = by_step.get(&(injection.fault, injection.number, is_heal));
        found.into_iter().flatten().copied()
    };
    let ranks = BTreeMap::from_iter(base.plan.faults.iter().map(|fault| &fault.id).zip(1..));
    let injections = base.injections_by_id();
    let start_of = |fault: &Fault, injection: &'a Injection| {
        let planned_us = match fault.when {
            None => micros(fault.injection_time(injection.number)),
            Some(_) => waits_of(injection, false)
                .map(|wait| wait.due_us)
                .fold(injection.begun_us(), u64::min),
        };
        let planned = Moment {
            rank: ranks[&fault.id],
            ..Moment::on_time(planned_us)
        };
        planned.after_waits(waits_of(injection, false))
    };
    let heal_of = |fault: &Fault, injection: &'a Injection| {
        let start = start_of(fault, injection);
        let due = match fault.lasts {
            Some(lasts) => start.plus(micros(lasts)),
            None if fault.spec.effect().is_instantaneous() => start,
            None => {
                let healed_us = base.record.phase(Phase::Heal).unwrap_or(base.record.end_us);
                Moment::on_time(
                    waits_of(injection, true)
                        .map(|wait| wait.due_us)
                        .fold(healed_us, u64::min),
                )
            }
        };
        due.after_waits(waits_of(injection, true))
    };
    // A `restart`, or the heal of a kill, also ends the other faults on its nodes. A pause ends with the kill itself.
    let ended_by_other = |injection: &Injection, is_pause: bool| {
        let line = injection
            .heals
            .last()
            .filter(|line| ![HEAL, injection.fault].contains(&line.fault.as_str()))?;
        let other = *injections.get(&(line.fault.as_str(), line.firing))?;
        let fault = base.fault_of(other)?;
        Some(match line.step {
            FaultStep::Heal if !is_pause => heal_of(fault, other),
            _ => start_of(fault, other),
        })
    };
    let spans = base.injections.iter().filter_map(|injection| {
        let fault = base.fault_of(injection)?;
        let is_action = matches!(fault.spec.effect(), FaultEffect::Step(_));
        let end = ended_by_other(injection, fault.spec.effect() == FaultEffect::Pause)
            .filter(|_| !is_action && !fault.spec.effect().is_instantaneous());
        let is_timed = fault.drawn_by.is_none() && injection.call_fault().is_none();
        (injection.was_attempted() && is_timed).then(|| Span {
            name: PlanStep::Injection {
                fault: fault.id.clone(),
                firing: injection.number,
            },
            start: start_of(fault, injection),
            end: end.unwrap_or_else(|| heal_of(fault, injection)),
            fault: Some((fault, injection)),
        })
    });
    spans.collect()
}

fn traffic_spans<'a>(plan: &Plan, waits: &'a [StepDelay]) -> Vec<Span<'a>> {
    let starts = plan
        .traffic
        .iter()
        .map(|traffic| Moment::on_time(micros(traffic.at)));
    let mut starts = Vec::from_iter(starts);
    for wait in waits {
        if let PlanStep::Traffic { index, .. } = wait.step
            && let Some(start) = starts.get_mut(index)
        {
            // An operation that follows another is due only when that has completed.
            *start = Moment::on_time(wait.due_us).after_waits([wait]);
        }
    }
    let entries = plan.traffic.iter().zip(starts).enumerate();
    let spans = entries.map(|(index, (traffic, start))| Span {
        name: PlanStep::Traffic {
            index,
            line: traffic.line,
        },
        start,
        end: start.plus(micros(traffic.ends() - traffic.at)),
        fault: None,
    });
    spans.collect()
}

/// Describes the wait that has moved one of these moments furthest, and its consequence.
fn deviation(moments: &[Moment], at_us: u64, consequence: String) -> Option<Deviation> {
    let wait = moments
        .iter()
        .max_by_key(|moment| moment.shift_us())?
        .wait?;
    let description = format!("{wait}, so {consequence}");
    Some(Deviation { at_us, description })
}

/// `action_ends_us` gives, by their planned start, the time at which the last of the operator actions ended.
fn changed_duration(span: &Span, action_ends_us: &BTreeMap<u64, u64>) -> Option<Deviation> {
    let (fault, injection) = span.fault?;
    let Span { start, end, .. } = *span;
    let planned_us = end.planned_us.saturating_sub(start.planned_us);
    // A trigger that holds its server begins the fault.
    let from_us = if fault.holds_server() {
        start.planned_us
    } else {
        start.actual_us
    };
    // No fault ends before its own shutdown, nor before an action that the plan puts at the same time as its end.
    let action_end_us = action_ends_us.get(&end.planned_us).copied();
    let earliest_end_us = injection.in_force_us().max(action_end_us.unwrap_or(0));
    let min_us = earliest_end_us.saturating_sub(injection.begun_us());
    let actual_us = end.actual_us.saturating_sub(from_us);
    let gained_us = actual_us.saturating_sub(planned_us.max(min_us));
    let change_us = gained_us.max(planned_us.saturating_sub(actual_us));
    let is_doubled = gained_us >= planned_us.max(MIN_SHIFT_US);
    if !is_doubled && change_us < MIN_DURATION_CHANGE_US.max(planned_us / 4) {
        return None;
    }
    let at_us = if gained_us > 0 {
        end.actual_us - gained_us
    } else {
        start.planned_us
    };
    let (name, actual, planned) = (&span.name, time(actual_us), time(planned_us));
    deviation(
        &[start, end],
        at_us,
        format!("{name} lasted {actual} instead of {planned}"),
    )
}

fn changed_overlap(one: &Span, other: &Span) -> Option<Deviation> {
    other.fault?;
    let ([start, end], [other_start, other_end]) = (one.beside(other), other.beside(one));
    let moments = [start, end, other_start, other_end];
    // A step without a duration overlaps a fault that surrounds it.
    let overlap_from = |time: fn(Moment) -> u64| {
        let [start, end, other_start, other_end] =
            moments.map(|moment| (time(moment), moment.rank));
        (start < other_end && other_start < end).then(|| start.max(other_start).0)
    };
    let planned = overlap_from(|moment| moment.planned_us);
    let actual = overlap_from(|moment| moment.actual_us);
    if moments
        .iter()
        .all(|moment| moment.shift_us() < MIN_SHIFT_US)
    {
        return None;
    }
    let verb = if actual.is_some() {
        "overlapped"
    } else {
        "did not overlap"
    };
    let consequence = format!("{} and {} {verb}", one.name, other.name);
    deviation(&moments, planned.xor(actual)?, consequence)
}

/// A step of `other` that ran before a step of `one` which the plan puts first. At equal times, traffic comes before faults.
fn reordering(one: &Span, other: &Span) -> Option<Deviation> {
    let others = other.beside(one);
    one.beside(other).into_iter().find_map(|late| {
        let overtaker = others.iter().find(|step| {
            let is_later = late.planned_us < step.planned_us
                || (late.planned_us == step.planned_us && one.fault.is_none());
            is_later && step.actual_us < late.actual_us
        })?;
        deviation(
            &[late],
            overtaker.actual_us,
            format!("a step of {} overtook it", other.name),
        )
    })
}

/// The order of two operations matters only if they conflict, which the run loop has recorded.
fn overtaken_operation(wait: &StepDelay) -> Option<Deviation> {
    let line = wait.overtaking_line?;
    Some(Deviation {
        at_us: wait.due_us,
        description: format!("{wait}, so the operation in line {line} may have overtaken it"),
    })
}

/// Describes the longest notable wait of a planned fault or of traffic.
pub(crate) fn longest_delay(base: &CheckBase) -> Option<String> {
    let random = base
        .plan
        .faults
        .iter()
        .filter(|fault| fault.drawn_by.is_some());
    let random = BTreeSet::from_iter(random.map(|fault| fault.id.as_str()));
    let mut waits = waits(base);
    waits.retain(|wait| {
        wait.delay_us >= MIN_SHIFT_US
            && wait
                .step
                .injection()
                .is_none_or(|(id, _)| !random.contains(id))
    });
    let longest = waits.iter().max_by_key(|wait| wait.delay_us);
    longest.map(ToString::to_string)
}

/// Adds the notable waits of each injection to its row.
pub(crate) fn annotate(base: &CheckBase, rows: &mut [FaultRow]) {
    let ids = rows.iter().map(|row| (row.fault.clone(), row.firing));
    let index_of = BTreeMap::from_iter(ids.zip(0..));
    for wait in waits(base)
        .iter()
        .filter(|wait| wait.delay_us >= MIN_SHIFT_US)
    {
        if let Some((fault, firing)) = wait.step.injection()
            && let Some(&index) = index_of.get(&(fault.to_owned(), firing))
        {
            rows[index].effect += &format!("; {wait}");
        }
    }
}

/// Explains the violations that were first observed after the run deviated from its plan. A crash or a panic is a bug under any
/// schedule, and so is a violation of the chat's safety. The deviation also prevents a pass, through `faults-bit`.
pub(super) fn disturbance<'a>(base: &'a CheckBase) -> Option<Disturbance<'a>> {
    let deviation = first(base)?;
    let is_chat = base.plan.system.description().is_none();
    let mut deaths = base.record.deaths.iter();
    let has_crash = has_crash(base)
        || deaths.any(|death| !matches!(ExitStatus::parse(&death.status), ExitStatus::Code(_)));
    let explain = move |check: &CheckResult| {
        let is_safety = matches!(check.spec().subject, Subject::Data | Subject::Protocol);
        let mut violations = check.violations.iter();
        let is_always_a_bug = (is_safety && is_chat)
            || (has_crash && check.id() == CheckId::NodesAlive)
            || violations.any(|violation| matches!(violation.kind, ViolationKind::Panic { .. }));
        (check.is_of_history() && !is_always_a_bug).then(|| deviation.description.clone())
    };
    let disturbance = Disturbance::new(ReasonCode::Deviation, explain);
    Some(disturbance.beginning_at(deviation.at_us).sparing_expected())
}
