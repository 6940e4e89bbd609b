//! The faults at single calls that may each explain a failure, and the short plans that try them.
//!
//! A *suspect* is one fault with a trigger on one kind of call, by roles and name. It comes from a fault that a call triggered, or from a
//! call that a timed fault has hit. Its plan has no arming time, so it depends little on the speed of the machine.

use std::cmp::Reverse;
use std::time::Duration;

use super::repeat::{LEAD_IN, TAIL, is_repeatable, with_traffic_until};
use super::rewrite::{MARGIN, round_up, with_faults};
use super::trace::{Firing, Trace};
use crate::shrink::FailureRate;
use paxosctl_engine::fault::lose::LOSE;
use paxosctl_engine::fault::{
    CallPattern, CallSelector, CallStage, FaultEffect, FaultSpec, NodeSelector, Selector,
};
use paxosctl_engine::plan::{Arming, Fault, Plan, Trigger, TriggerEvent};
use paxosctl_engine::saved::result::RunResult;
use paxosctl_engine::system::Layout;

/// The highest `nth`. Above 1, it spares the retry of a call that was hit, and reaches connections that are in use again.
const MAX_NTH: u32 = 5;
/// The firings of a fault that takes no time, at a frequent call. One name may stand for several statements, of which only one matters.
const FIRINGS: u32 = 3;
/// The traffic lasts this many times as long as a trigger is expected to wait.
const WAIT_MARGIN: u32 = 3;
const MIN_TRAFFIC: Duration = Duration::from_secs(2);
/// The time between the armings of two suspects in one plan.
const ARMING_STEP: Duration = Duration::from_millis(100);
/// The calls that are held at once. More might block every session of the load.
const CONCURRENT_HOLDS: u32 = 3;
/// The most suspects that are derived from timed faults.
const MAX_DERIVED: usize = 16;
/// A fault is likelier to be the cause if the violation began within this time.
const NEARNESS: Duration = Duration::from_secs(2);
/// The failures in fresh runs without which no call is named as the cause. A busy machine may leave few runs decided.
pub(super) const MIN_FAILURES: u32 = 4;

#[derive(Debug, Clone)]
pub(super) struct Suspect {
    fault: Fault,
    /// Under `spare: majority`, the trigger that keeps the fault at the failing run's victim.
    victim_trigger: Option<Trigger>,
    /// Its relative chance to be the cause.
    weight: u32,
    /// The time that its trigger may take to fire.
    wait: Duration,
    /// The time from its trigger until the system has recovered.
    outage: Duration,
    /// Whether the failing run had this fault, rather than a timed one that resembles it.
    pub has_fired: bool,
}

struct Evidence<'a> {
    plan: &'a Plan,
    trace: &'a Trace,
    layout: Layout,
}

/// The suspects of a failing run, the likeliest first.
pub(super) fn suspects(plan: &Plan, trace: &Trace) -> Vec<Suspect> {
    let layout = plan.layout();
    let evidence = Evidence {
        plan,
        trace,
        layout,
    };
    let limit = trace.complete.map_or(Duration::MAX, |at| at + MARGIN);
    let mut found = Vec::new();
    for fault in plan.faults.iter().filter(|fault| is_repeatable(fault)) {
        let firings = trace.firings_of(&fault.id);
        for firing in firings.filter(|firing| firing.took_effect && firing.at <= limit) {
            match &firing.call {
                Some(call) => {
                    found.push(evidence.suspect(fault, firing, call.stage, call.pattern()));
                }
                None => found.extend(evidence.derived(fault, firing)),
            }
        }
    }
    found.sort_by_key(|suspect| (!suspect.has_fired, Reverse(suspect.weight)));
    let mut distinct: Vec<Suspect> = Vec::new();
    for suspect in found {
        let is_new = distinct.iter().all(|known| known.fault != suspect.fault);
        if is_new && (suspect.has_fired || distinct.len() < MAX_DERIVED) {
            distinct.push(suspect);
        }
    }
    distinct
}

impl Evidence<'_> {
    /// The suspect that injects `fault` at these calls.
    fn suspect(
        &self,
        fault: &Fault,
        firing: &Firing,
        stage: CallStage,
        pattern: CallPattern,
    ) -> Suspect {
        let (mut count, mut is_write) = (0, false);
        for (kind, calls) in &self.trace.calls {
            if pattern.name.as_ref() == Some(&kind.name)
                && kind.pattern(&self.layout).as_ref() == Some(&pattern)
            {
                count += calls;
                is_write |= kind.is_write;
            }
        }
        let end = self.plan.traffic_end();
        let interval = end / count.max(1);
        let nth = (LEAD_IN.div_duration_f64(interval) as u32).clamp(1, MAX_NTH);
        let is_instantaneous = fault.spec.effect().is_instantaneous();
        let is_near = (self.trace.began)
            .is_some_and(|began| began < end && began.abs_diff(firing.at) < NEARNESS);
        let factors = [
            (is_near, 8),
            (is_write, 4),
            (stage == CallStage::Response, 3),
            (is_instantaneous, 2),
        ];
        let applicable = factors.iter().filter(|(applies, _)| *applies);
        let trigger = |pattern| {
            let mut event = TriggerEvent::call(stage, pattern);
            if let TriggerEvent::Match(wanted) = &mut event {
                wanted.nth = nth.into();
            }
            Trigger::from(event)
        };
        let victim_trigger = match fault.awaited_call() {
            Some(own) if self.plan.system.spares_majority() => Some(trigger(CallPattern {
                name: pattern.name.clone(),
                ..own.pattern.clone()
            })),
            _ => None,
        };
        let has_fired = firing.call.is_some();
        let delay = if has_fired { fault.at } else { Duration::ZERO };
        let repeats = is_instantaneous && nth > 1 && !self.trace.is_expectation;
        Suspect {
            fault: Fault {
                id: String::new(),
                line: 0,
                at: delay,
                when: Some(trigger(pattern)),
                every: None,
                times: if repeats { FIRINGS } else { 1 },
                drawn_by: None,
                ..fault.clone()
            },
            victim_trigger,
            weight: applicable.map(|(_, factor)| factor).product(),
            wait: (interval * nth * WAIT_MARGIN).min(end),
            outage: delay + fault.lasts.unwrap_or_default() + firing.ready,
            has_fired,
        }
    }

    /// The suspects that do to one call what a timed fault may have done to it. Calls within a role are left out: those of a
    /// replication protocol are too many for one to matter.
    fn derived(&self, timed: &Fault, firing: &Firing) -> Vec<Suspect> {
        let description = self.plan.system.description();
        let survives_loss = description.is_some_and(|known| known.survives.claims(&LOSE, false));
        let mut found = Vec::new();
        for (kind, _) in &self.trace.calls {
            let pattern = kind.pattern(&self.layout);
            let Some(pattern) = pattern.filter(|pattern| pattern.from != pattern.to) else {
                continue;
            };
            let mut add = |stage, spec, lasts| {
                let fault = Fault {
                    spec,
                    lasts,
                    ..timed.clone()
                };
                found.push(self.suspect(&fault, firing, stage, pattern.clone()));
            };
            let mut spec = timed.spec.clone();
            let is_interrupted = !kind.outcome.is_served();
            match spec.effect() {
                FaultEffect::Responses(forged) => {
                    if kind.code == Some(forged.status.to_string()) {
                        spec.on = Selector::Calls(CallSelector::Held);
                        let keys = spec.kind.keys.iter();
                        keys.filter(|key| key.name == "probability")
                            .for_each(|key| spec.params.reset(key));
                        add(CallStage::Request, spec, None);
                    }
                }
                // The call that matters may have ended just before the fault.
                FaultEffect::Kill | FaultEffect::Pause
                    if firing.resolved.contains(&kind.caller) =>
                {
                    if kind.is_write || is_interrupted {
                        spec.on = Selector::Nodes(NodeSelector::Caller);
                        add(CallStage::Response, spec, timed.lasts);
                    }
                }
                _ if is_interrupted && survives_loss => {
                    add(CallStage::Response, FaultSpec::on_held_call(&LOSE), None);
                }
                _ => {}
            }
        }
        found
    }
}

/// Splits the suspects into at most `count` consecutive groups of similar weight.
pub(super) fn groups(mut suspects: &[Suspect], count: usize) -> Vec<&[Suspect]> {
    let mut groups = Vec::new();
    while !suspects.is_empty() {
        let total: u32 = suspects.iter().map(|suspect| suspect.weight).sum();
        let (share, mut sum) = (total / (count - groups.len()) as u32, 0);
        let fitting = suspects.iter().take_while(|suspect| {
            sum += suspect.weight;
            sum <= share
        });
        let (group, rest) = suspects.split_at(fitting.count().max(1));
        groups.push(group);
        suspects = rest;
    }
    groups
}

/// A short plan that arms the suspects one after the other, in their order. `effort` multiplies their firings and their time.
pub(super) fn plan_of(original: &Plan, suspects: &[Suspect], effort: u32) -> Plan {
    let (mut faults, mut armed, mut end) = (Vec::new(), Duration::ZERO, MIN_TRAFFIC);
    for (suspect, number) in suspects.iter().zip(1..) {
        let mut fault = suspect.fault.clone();
        fault.id = format!("f{number}");
        fault.times *= effort;
        // Several faults or firings must not hit several servers of a role.
        if suspects.len() > 1 || effort > 1 {
            fault.when = suspect.victim_trigger.clone().or(fault.when);
        }
        for when in fault.when.iter_mut().filter(|_| number > 1) {
            when.from = Some(Arming::Time(round_up(armed)));
        }
        end = end.max(armed + suspect.wait + suspect.outage + TAIL);
        armed += match fault.spec.on {
            Selector::Calls(_) => ARMING_STEP + suspect.outage / CONCURRENT_HOLDS,
            _ => ARMING_STEP + suspect.outage,
        };
        faults.push(fault);
    }
    let starts = original.traffic.iter().map(|traffic| traffic.at);
    let end = starts.min().unwrap_or_default() + round_up(end) * effort;
    with_traffic_until(&with_faults(original, faults), end)
}

/// The trigger of a plan whose only fault waits for a call.
pub fn sole_call_trigger(plan: &Plan) -> Option<&Trigger> {
    match plan.faults.as_slice() {
        [fault] if fault.awaited_call().is_some() => fault.when.as_ref(),
        _ => None,
    }
}

/// What the only fault of a plan did in a run, such as ``the response to `INSERT charges` from app to db was lost``. `None` unless
/// it hit one kind of call, and the plan's `rate` is too high for luck.
pub fn cause(plan: &Plan, result: &RunResult, rate: FailureRate) -> Option<String> {
    if sole_call_trigger(plan).is_none() || rate.failed < MIN_FAILURES.max(rate.runs / 2) {
        return None;
    }
    let mut calls = result.faults.iter().filter_map(|row| row.call.as_ref());
    let call = calls.next()?;
    if calls.any(|other| other.pattern() != call.pattern()) {
        return None;
    }
    let spec = &plan.faults[0].spec;
    let victim = match spec.nodes() {
        Some(NodeSelector::Caller) => Some(&call.from),
        Some(NodeSelector::Callee) => Some(&call.to),
        _ => None,
    };
    Some(match (spec.effect(), victim) {
        (FaultEffect::Call(fate), _) => fate.describe(call),
        (FaultEffect::Kill, Some(victim)) => format!("{victim} was killed at {call}"),
        (FaultEffect::Pause, Some(victim)) => format!("{victim} was paused at {call}"),
        _ => format!("`{spec}` was injected at {call}"),
    })
}
