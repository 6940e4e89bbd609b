//! Interprets the calls of a run's load against what was usual for their names before the first fault.
//!
//! The closing phase and the checks share these definitions. docs/reference/calls.md gives them to users.

mod services;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;

use crate::saved::record::{CallBatch, CallKind, CallLevel, CallLog, CallOutcome};
pub use services::{Closing, Survey};

/// No wait below this is an error, and every response within it is prompt.
const MIN_WAIT_US: u64 = 200_000;
/// Without a success before the first fault, the early period is the first part in this many of the traffic.
const EARLY_ONE_IN: u64 = 4;
/// An opaque turn may be a message that needs no response, so a port must answer this many turns for each that it does not.
const ANSWERED_TURNS_PER_WAIT: u64 = 10;

/// The load's calls.
#[derive(Debug)]
pub struct LoadCalls<'a> {
    /// In the order of their ends.
    calls: Vec<Calls<'a>>,
    names: Vec<Name>,
    /// The end of the early period, which shows how the system works without faults.
    early_until_us: u64,
}

/// A batch of the load's calls.
#[derive(Debug, Clone, Copy)]
pub struct Calls<'a> {
    pub kind: &'a CallKind,
    pub batch: &'a CallBatch,
    /// A number that the calls of one name share.
    pub name: usize,
    is_early: bool,
}

/// The usual behaviour of one name: that of its early calls, or of all if it has none.
#[derive(Debug, Default)]
struct Name {
    /// The number of served calls by their latency, and the number of unanswered calls.
    latencies: BTreeMap<u64, u64>,
    unanswered: u64,
    slowest_success_us: u64,
    has_early_calls: bool,
    has_early_success: bool,
    has_early_refusal: bool,
    last_success_us: Option<u64>,
}

impl Calls<'_> {
    pub fn count(&self) -> u64 {
        self.batch.count.into()
    }

    pub fn is_served(&self) -> bool {
        self.kind.outcome.is_served()
    }

    /// Whether these are attempts to connect, which have no successes of their own.
    pub fn are_connections(&self) -> bool {
        self.kind.level == CallLevel::Connection
    }

    /// `POST /orders to s1: 500`
    pub fn describe(&self) -> String {
        let outcome = match (&self.kind.code, self.kind.outcome) {
            (_, CallOutcome::Unanswered) | (None, _) => "no response",
            (Some(code), _) => code,
        };
        format!("{} to {}: {outcome}", self.kind.name, self.kind.callee)
    }
}

impl<'a> LoadCalls<'a> {
    /// `None` if the load made no call that was seen.
    pub fn new(log: &'a CallLog, first_fault_us: Option<u64>, traffic_end_us: u64) -> Option<Self> {
        let first_us = log.of_load().map(|(_, batch)| batch.started_us).min()?;
        let mut successes = log.of_load().filter(|(kind, _)| kind.outcome.is_success());
        let first_success_us = successes.next().map(|(_, batch)| batch.first_end_us);
        let early_until_us = match first_fault_us {
            Some(fault_us) if first_success_us.is_some_and(|at_us| at_us < fault_us) => fault_us,
            _ => first_us + traffic_end_us.saturating_sub(first_us) / EARLY_ONE_IN,
        };
        let mut numbers = BTreeMap::new();
        let names = Vec::from_iter(log.kinds.iter().map(|kind| {
            let next = numbers.len();
            *numbers.entry(&kind.name).or_insert(next)
        }));
        let calls = log.of_load().map(|(kind, batch)| Calls {
            kind,
            batch,
            name: names[batch.kind as usize],
            // A call that had waited for long before the fault did not wait because of it.
            is_early: batch.first_end_us < early_until_us
                || batch.started_us + MIN_WAIT_US < early_until_us,
        });
        let mut load = LoadCalls {
            calls: calls.collect(),
            names: Vec::from_iter((0..numbers.len()).map(|_| Name::default())),
            early_until_us,
        };
        load.learn_names();
        Some(load)
    }

    fn learn_names(&mut self) {
        for calls in self.calls.iter().filter(|calls| calls.is_early) {
            self.names[calls.name].has_early_calls = true;
        }
        for calls in &self.calls {
            let (name, batch) = (&mut self.names[calls.name], calls.batch);
            let outcome = calls.kind.outcome;
            if outcome.is_success() {
                name.last_success_us = name.last_success_us.max(Some(batch.last_end_us));
            }
            if name.has_early_calls && !calls.is_early {
                continue;
            }
            name.has_early_success |= calls.is_early && outcome.is_success();
            name.has_early_refusal |= calls.is_early && outcome == CallOutcome::Refused;
            if outcome.is_served() {
                *name.latencies.entry(batch.latency_us()).or_default() += calls.count();
            } else if outcome == CallOutcome::Unanswered {
                name.unanswered += calls.count();
            }
            if outcome.is_success() && (!calls.is_early || batch.first_end_us < self.early_until_us)
            {
                name.slowest_success_us = name.slowest_success_us.max(batch.latency_us());
            }
        }
    }

    /// Leaves out the calls that began at or after this time.
    pub fn until(mut self, until_us: u64) -> Self {
        self.calls.retain(|calls| calls.batch.started_us < until_us);
        self
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Calls<'a>> + Clone {
        self.calls.iter().copied()
    }

    /// Whether a wait beyond `limit_us` is unusual for this name, which it is not for a long poll.
    pub fn is_usually_answered(&self, calls: Calls, limit_us: u64) -> bool {
        let name = &self.names[calls.name];
        let late = name.latencies.range(limit_us.saturating_add(1)..);
        let waited = name.unanswered + late.map(|(_, count)| count).sum::<u64>();
        let answered: u64 = name
            .latencies
            .range(..=limit_us)
            .map(|(_, count)| count)
            .sum();
        match calls.kind.level {
            CallLevel::Connection => true,
            CallLevel::Request => answered > waited && !calls.kind.may_block,
            CallLevel::Turn | CallLevel::Undecoded => {
                answered >= ANSWERED_TURNS_PER_WAIT * waited.max(1)
            }
        }
    }

    /// Whether the calls failed, or went unanswered from `from_us` on for much longer than their name usually takes.
    fn are_errors_since(&self, calls: Calls, from_us: u64) -> bool {
        let batch = calls.batch;
        let waited_us = batch
            .first_end_us
            .saturating_sub(from_us.max(batch.started_us));
        match calls.kind.outcome {
            CallOutcome::Failed => batch.last_end_us > from_us,
            CallOutcome::Unanswered => {
                waited_us > MIN_WAIT_US.max(2 * self.names[calls.name].slowest_success_us)
                    && self.is_usually_answered(calls, u64::MAX - 1)
            }
            CallOutcome::Succeeded | CallOutcome::Answered | CallOutcome::Refused => false,
        }
    }

    /// Whether the calls failed or hung. One that was merely in flight when its caller ended is no error.
    pub fn are_errors(&self, calls: Calls) -> bool {
        calls.kind.outcome == CallOutcome::Failed || self.are_errors_since(calls, 0)
    }

    /// Whether the responses were errors or refusals that took no longer than a success, so that no overload explains them.
    pub fn are_prompt_errors(&self, calls: Calls) -> bool {
        let usual_us = MIN_WAIT_US.max(self.names[calls.name].slowest_success_us);
        calls.kind.level == CallLevel::Request
            && matches!(
                calls.kind.outcome,
                CallOutcome::Failed | CallOutcome::Refused
            )
            && calls.batch.latency_us() <= usual_us
    }

    /// Whether these are refusals of a name that had none before the first fault, and has had no success since `from_us`.
    pub fn are_lasting_refusals(&self, calls: Calls, from_us: u64) -> bool {
        let name = &self.names[calls.name];
        calls.kind.outcome == CallOutcome::Refused
            && name.has_early_success
            && !name.has_early_refusal
            && name.last_success_us < Some(from_us.min(calls.batch.last_end_us))
    }

    /// Whether these are refusals of a name that had some before the first fault.
    pub fn are_usual_refusals(&self, calls: Calls) -> bool {
        calls.kind.outcome == CallOutcome::Refused && self.names[calls.name].has_early_refusal
    }

    /// Whether a call of this name has ever succeeded.
    pub fn has_succeeded(&self, calls: Calls) -> bool {
        self.names[calls.name].last_success_us.is_some()
    }
}
