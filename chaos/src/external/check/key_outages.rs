//! Availability per key. In a sharded system, the acknowledgements of one shard hide the outage of another, so
//! `unavailable`, `recovered` and `traffic` also examine the writes to each key.
//!
//! The writes to one key only sample its shard's state, and some fail because their client is connected to a faulty
//! server. A few failures in a row therefore make a check inconclusive. Only many failures while no fault is active
//! violate it.

use paxosctl_judge::workloads::Operation;
use paxosctl_text::{count, sanitize, time, timestamp};

use super::context::{Context, RETRY_WINDOW_US};
use super::error_rate::{self, MAX_CHARS};
use super::key_writes::{
    KeyWrites, MIN_CONCLUSIVE, MIN_SUSPICIOUS, Outage, has_start_between, is_required,
    outside_faults,
};
use crate::check::Findings;
use crate::history::micros;
use crate::result::{CheckResult, Outcome, ReasonCode};

/// Number of consecutive acknowledged writes, to any keys, which show that all shards serve.
const MIN_RECOVERED: usize = 100;

/// The writes of a run by key. Empty unless the system is sharded.
pub(super) struct KeyAvailability<'a> {
    context: &'a Context<'a>,
    faults_us: Vec<(u64, u64)>,
    /// In the order of first use.
    keys: Vec<KeyWrites<'a>>,
}

impl<'a> KeyAvailability<'a> {
    pub fn new(context: &'a Context<'a>) -> KeyAvailability<'a> {
        KeyAvailability {
            context,
            faults_us: context.history.fault_intervals_us(),
            keys: KeyWrites::by_key(context, context.service_ops().map(|it| it.1), &|it| {
                error_rate::is_error(context, it) && is_required(context, it)
            }),
        }
    }

    /// Describes a key that never acknowledged a write, although several were sent outside faults and restarts.
    pub fn never_written(&self) -> Option<String> {
        let starting = &self.context.connectivity.lifetimes.starting;
        let meets_restart = |write: &Operation| {
            let mut spans = starting.values().flatten();
            spans.any(|span| span.from_us <= write.returned_us && write.called_us <= span.to_us)
        };
        // A load retires keys, so a key may have been in use only while its shard recovered from a fault.
        let first_fault_us = self.faults_us.first().map(|&(from_us, _)| from_us);
        let transient_from_us = first_fault_us.filter(|_| self.has_recovered());
        let mut unwritten = self.keys.iter().filter(|writes| writes.acks_us.is_empty());
        unwritten.find_map(|writes| {
            let first_us = writes.failures.first()?.returned_us;
            if transient_from_us.is_some_and(|from_us| from_us <= first_us) {
                return None;
            }
            let write = outside_faults(&writes.failures, &self.faults_us)
                .filter(|write| !meets_restart(write))
                .nth(MIN_SUSPICIOUS - 1)?;
            Some(error_rate::describe_unwritten(
                self.context,
                writes.key,
                write,
            ))
        })
    }

    /// Whether so many writes succeeded after the last failure outside faults that every shard must be serving.
    fn has_recovered(&self) -> bool {
        let failures =
            (self.keys.iter()).flat_map(|writes| outside_faults(&writes.failures, &self.faults_us));
        let last_us = failures.map(|write| write.called_us).max();
        let acks = self.keys.iter().flat_map(|writes| &writes.acks_us);
        acks.filter(|&&at_us| Some(at_us) > last_us).count() >= MIN_RECOVERED
    }

    /// Replaces an `unavailable` check that is not violated if some key's writes failed for longer than the limit.
    pub fn refine_unavailable(&self, check: CheckResult) -> CheckResult {
        let limit = self.context.plan.expect.unavailable_max;
        let Some(limit_us) = limit
            .map(micros)
            .filter(|_| check.outcome != Outcome::Violated)
        else {
            return check;
        };
        let mut findings = Findings::new(self.context, "unavailable");
        for outage in self.outages() {
            if outage.end_us() - outage.start_us() > limit_us {
                let since = format!("from {} on", timestamp(outage.start_us()));
                self.report(&mut findings, outage, (outage.start_us(), &since), limit_us);
            }
        }
        let predicate = format!("of single keys exceeded the limit of {}", time(limit_us));
        findings.count_as(None, "outage", &predicate);
        replace(check, findings)
    }

    /// Replaces a `recovered` check that is not violated if some key's writes still failed when the limit had passed.
    pub fn refine_recovered(&self, check: CheckResult) -> CheckResult {
        let context = self.context;
        let limit = context.plan.expect.recovered_within;
        let Some(limit_us) = limit
            .map(micros)
            .filter(|_| check.outcome != Outcome::Violated)
        else {
            return check;
        };
        let mut findings = Findings::new(context, "recovered");
        let outages = self.outages();
        let mut attempted = 0;
        for injection in context.injections.iter().filter(|one| one.was_attempted()) {
            attempted += 1;
            let recovery = context.ack_recovery(injection);
            let Some(from_us) = recovery.and_then(|recovery| recovery.required_from_us) else {
                continue;
            };
            let ongoing = outages.iter().filter(|outage| {
                outage.last_ack_us < Some(from_us)
                    && outage.end_us() > from_us.saturating_add(limit_us)
            });
            let longest = ongoing
                .map(|outage| outage.since(from_us))
                .filter(|outage| !self.is_interrupted(from_us, outage.start_us()))
                .max_by_key(|outage| outage.failures.len());
            if let Some(outage) = longest {
                let since = format!("after healing {}", injection.describe());
                self.report(&mut findings, outage, (from_us, &since), limit_us);
            }
        }
        let predicate = format!("left a key unavailable for over {}", time(limit_us));
        findings.count_as(attempted, "fault", &predicate);
        replace(check, findings)
    }

    fn outages(&self) -> Vec<Outage<'_>> {
        let series = self.keys.iter().flat_map(KeyWrites::series);
        series
            .flat_map(|it| {
                it.split(|write, next| self.is_interrupted(write.called_us, next.called_us))
            })
            .collect()
    }

    /// Whether failures at these times belong to different outages: a quorum was lost between them, or they are far
    /// apart and a new fault explains the second.
    fn is_interrupted(&self, from_us: u64, to_us: u64) -> bool {
        has_start_between(&self.context.gaps.no_quorum, from_us, to_us)
            || (to_us.saturating_sub(from_us) > RETRY_WINDOW_US
                && has_start_between(&self.faults_us, from_us, to_us))
    }

    /// Reports an outage that exceeds the limit when measured from `from_us`. `since` describes that time.
    fn report(
        &self,
        findings: &mut Findings,
        outage: Outage,
        (from_us, since): (u64, &str),
        limit_us: u64,
    ) {
        if outage.failures.len() < MIN_SUSPICIOUS {
            return;
        }
        let values = &self.context.history.asked.values;
        let message = format!(
            "no write to the key {} was acknowledged for {} {since}, in {} with a quorum available; the limit is {}",
            sanitize(&values.display_plain(outage.key, MAX_CHARS)),
            time(outage.end_us() - from_us),
            count(outage.failures.len() as u64, "attempt"),
            time(limit_us)
        );
        // A transaction may have failed because of another of its keys.
        let single =
            outside_faults(outage.failures, &self.faults_us).filter(|write| !write.key.is_null());
        if single.count() >= MIN_CONCLUSIVE && outage.start_us() - from_us <= limit_us {
            if findings.excuse_delay((from_us, outage.end_us()), limit_us) {
                return;
            }
            findings.extent.add(None, Some((from_us, outage.end_us())));
            findings.extent.observe(from_us + limit_us);
            findings.violate_with(Some(from_us), || message);
        } else {
            findings.undecided(ReasonCode::WritesStalled, message);
        }
    }
}

fn replace(check: CheckResult, findings: Findings) -> CheckResult {
    let is_open = check.outcome == Outcome::Inconclusive;
    match findings.is_silent() || (is_open && findings.count() == 0) {
        true => check,
        false => findings.finish(1, String::new()),
    }
}
