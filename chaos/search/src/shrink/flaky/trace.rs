//! The course of a failing run: when its faults fired, what they hit, and when the violation showed.

use std::time::Duration;

use paxosctl_engine::check::spec::{CheckSpec, Subject, Tag};
use paxosctl_engine::saved::record::{CallKind, CallLog, HeldCall};
use paxosctl_engine::saved::result::{CheckId, Outcome, RunResult, Violation};

/// The course of a failing run.
#[derive(Debug, Clone, Default)]
pub struct Trace {
    /// In time order, without the faults that never fired.
    pub(super) firings: Vec<Firing>,
    /// The injections that came due, but found no target. In a simulation, they still shape the schedule.
    pub(super) misfires: Vec<Firing>,
    /// The time of the violation's first operation or event. Its cause is usually close.
    pub(super) began: Option<Duration>,
    /// The time by which the history contained the violation. Later faults played no part in it.
    pub(super) complete: Option<Duration>,
    /// The time of the first wrong response, which may long precede the final read that proves a loss.
    pub(super) first_wrong: Option<Duration>,
    /// The changes of the known leader, in time order.
    pub(super) leaders: Vec<(Duration, Option<String>)>,
    /// The kinds of call that were observed, each with its number.
    pub(super) calls: Vec<(CallKind, u32)>,
    /// The violated check.
    pub(super) check: String,
    /// Whether the violated check is one of the plan's own expectations.
    pub(super) is_expectation: bool,
    /// Whether a fault had no effect, which would make the run inconclusive on a corrected system.
    pub(super) has_idle_fault: bool,
}

/// One injection of a fault.
#[derive(Debug, Clone, Default)]
pub(super) struct Firing {
    pub fault: String,
    pub at: Duration,
    /// The nodes or links.
    pub resolved: Vec<String>,
    /// The call that triggered it.
    pub call: Option<HeldCall>,
    pub took_effect: bool,
    pub healed: Option<Duration>,
    /// The time from the heal until its servers were ready.
    pub ready: Duration,
    /// The time from the heal until the next acknowledgement.
    pub recovery: Duration,
}

impl Trace {
    pub(super) fn new(result: &RunResult, violations: &[&Violation], check: &str) -> Trace {
        let spec = CheckSpec::named(check);
        // Any system violates these under enough faults or without the right traffic, so the plan must not get harsher.
        let is_expectation = spec.subject == Subject::Expectation || spec.has(Tag::PlanSensitive);
        let time = Duration::from_micros;
        let injections = result.faults.iter().map(|row| Firing {
            fault: row.fault.clone(),
            at: time(row.fired_at_us),
            resolved: row.resolved.clone(),
            call: row.call.clone(),
            took_effect: row.bit,
            healed: row.healed_at_us.map(time),
            ready: time(row.ready_us.unwrap_or_default()),
            recovery: time(row.recovery_us.unwrap_or_default()),
        });
        let (firings, misfires) =
            injections.partition(|it| it.took_effect || !it.resolved.is_empty());
        let complete = violations.iter().filter_map(|violation| {
            let operations = violation.operations.iter();
            let ends = operations.map(|row| row.returned_us.unwrap_or(row.called_us));
            ends.chain(violation.at_us).max()
        });
        Trace {
            firings,
            misfires,
            first_wrong: result
                .first_wrong_response()
                .filter(|_| !is_expectation)
                .map(|it| time(it.0)),
            began: violations.iter().filter_map(|it| it.at_us).min().map(time),
            // A stall or a latency is reported at its start.
            complete: complete.min().filter(|_| !is_expectation).map(time),
            leaders: Vec::new(),
            calls: Vec::new(),
            check: check.to_owned(),
            is_expectation,
            has_idle_fault: (result.check(CheckId::FaultsBit))
                .is_some_and(|check| check.outcome == Outcome::Inconclusive),
        }
    }

    /// Adds a change of the known leader, from the run's history. Changes must come in time order.
    pub fn record_leader(&mut self, at: Duration, server: Option<String>) {
        self.leaders.push((at, server));
    }

    /// Adds the calls from the run's history.
    pub fn record_calls(&mut self, log: CallLog) {
        self.calls = log.kinds.into_iter().map(|kind| (kind, 0)).collect();
        for batch in log.batches {
            if let Some((_, count)) = self.calls.get_mut(batch.kind as usize) {
                *count += batch.count;
            }
        }
    }

    pub(super) fn leader_at(&self, at: Duration) -> Option<&str> {
        let last = self.leaders.iter().rfind(|(since, _)| *since <= at)?;
        last.1.as_deref()
    }

    /// The times at which another server became the leader.
    pub(super) fn leader_changes(&self) -> Vec<Duration> {
        let known = self.leaders.iter();
        let mut known: Vec<_> = known.filter(|(_, server)| server.is_some()).collect();
        known.dedup_by_key(|(_, server)| server);
        known.iter().skip(1).map(|(at, _)| *at).collect()
    }

    pub(super) fn firings_of<'a>(&'a self, fault: &str) -> impl Iterator<Item = &'a Firing> {
        self.firings.iter().filter(move |it| it.fault == fault)
    }

    /// The firing that stands for a fault: its last before the violation began, or else its first.
    pub(super) fn firing(&self, fault: &str) -> Option<&Firing> {
        let is_before = |firing: &&Firing| self.began.is_some_and(|began| firing.at <= began);
        let before = self.firings_of(fault).filter(is_before).last();
        before.or_else(|| self.firings_of(fault).next())
    }
}
