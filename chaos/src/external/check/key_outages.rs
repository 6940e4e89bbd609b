//! Availability per key. In a sharded system, the acknowledgements of one shard hide the outage of another, so
//! `unavailable`, `recovered` and `traffic` also examine the writes to each key.
//!
//! The writes to one key only sample its shard's state, and some fail because their client is connected to a faulty
//! server. A few failures in a row therefore make a check inconclusive. Only many failures while no fault is active
//! violate it.

use std::collections::HashMap;

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::{Operation, steps};
use paxosctl_text::{count, sanitize, time, timestamp};

use super::context::{Context, RETRY_WINDOW_US, is_failed_cas};
use super::error_rate::{self, MAX_CHARS};
use super::{cas_errors, final_outage};
use crate::check::{Findings, Gap};
use crate::history::{Phase, micros};
use crate::result::{CheckResult, Outcome};
use crate::workload::OpKind;
use crate::workload::interner::ValueId;

/// Number of consecutive failed writes to a key that make a check inconclusive.
const MIN_SUSPICIOUS: usize = 3;
/// Number of consecutive failed writes to a key, outside faults, that violate a check.
const MIN_CONCLUSIVE: usize = 20;
/// Number of consecutive acknowledged writes, to any keys, which show that all shards serve.
const MIN_RECOVERED: usize = 100;

/// The writes to one key.
struct KeyWrites<'a> {
    key: ValueId,
    /// Times of the acknowledgements, ascending.
    acks_us: Vec<u64>,
    /// The writes that ended in an error although a response was required, in call order.
    failures: Vec<&'a Operation>,
}

/// Consecutive failed writes to one key, with no acknowledgement between their calls. Never empty.
#[derive(Clone, Copy)]
struct Outage<'a> {
    key: ValueId,
    /// Time of the key's last acknowledgement before the outage.
    last_ack_us: Option<u64>,
    failures: &'a [&'a Operation],
    /// Whether the key acknowledged nothing afterwards, until the end of the traffic.
    is_final: bool,
}

impl Outage<'_> {
    fn start_us(&self) -> u64 {
        self.failures[0].called_us
    }

    fn end_us(&self) -> u64 {
        self.failures[self.failures.len() - 1].called_us
    }
}

/// The writes of a run by key. Empty unless the system is sharded.
pub(super) struct KeyAvailability<'a> {
    context: &'a Context<'a>,
    faults_us: Vec<(u64, u64)>,
    /// In the order of first use.
    keys: Vec<KeyWrites<'a>>,
}

impl<'a> KeyAvailability<'a> {
    pub fn new(context: &'a Context<'a>) -> KeyAvailability<'a> {
        Self::of_writes(context, context.service_ops().map(|it| it.1))
    }

    /// Also counts the `cas` operations that seem to have ended in an error.
    pub fn with_cas_errors(context: &'a Context<'a>, limit_us: u64) -> KeyAvailability<'a> {
        if !context.is_sharded() {
            return Self::new(context);
        }
        let mut writes = cas_errors::suspects(context, limit_us);
        writes.extend(context.service_ops().map(|it| it.1));
        writes.order_by(|it| it.called_us);
        Self::of_writes(context, writes.into_iter())
    }

    fn of_writes(
        context: &'a Context<'a>,
        writes: impl Iterator<Item = &'a Operation>,
    ) -> KeyAvailability<'a> {
        let mut keys: Vec<KeyWrites> = Vec::new();
        let mut index_of: HashMap<ValueId, usize> = HashMap::new();
        let is_sharded = context.is_sharded();
        for operation in writes.take_while(|_| is_sharded) {
            let at_call = (context.history).open_request(operation, operation.called_us + 1);
            let is_failure = (error_rate::is_error(context, operation) || is_failed_cas(operation))
                && context.gaps.required_ack(&at_call);
            for key in written_keys(context, operation) {
                let index = *index_of.entry(key).or_insert(keys.len());
                if index == keys.len() {
                    keys.push(KeyWrites {
                        key,
                        acks_us: Vec::new(),
                        failures: Vec::new(),
                    });
                }
                if operation.is_ok() {
                    keys[index].acks_us.push(operation.returned_us);
                } else if is_failure {
                    keys[index].failures.push(operation);
                }
            }
        }
        for writes in &mut keys {
            writes.acks_us.sort_unstable();
        }
        KeyAvailability {
            context,
            faults_us: context.history.fault_intervals_us(),
            keys,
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
            let write = (self.outside_faults(&writes.failures))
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
        let failures = (self.keys.iter()).flat_map(|writes| self.outside_faults(&writes.failures));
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
            let remainders = ongoing.map(|outage| {
                let first = (outage.failures).partition_point(|write| write.called_us < from_us);
                Outage {
                    failures: &outage.failures[first..],
                    ..*outage
                }
            });
            let longest = remainders
                .filter(|outage| !self.is_interrupted(from_us, outage.start_us()))
                .max_by_key(|outage| outage.failures.len());
            if let Some(outage) = longest {
                let since = format!("after healing {}", injection.describe());
                self.report(&mut findings, outage, (from_us, &since), limit_us);
            }
        }
        if findings.is_silent()
            && let Some(reason) = outages
                .iter()
                .find_map(|it| self.describe_final(it, limit_us))
        {
            findings.undecided(reason);
        }
        let predicate = format!("left a key unavailable for over {}", time(limit_us));
        findings.count_as(attempted, "fault", &predicate);
        replace(check, findings)
    }

    /// Describes a long outage that never ended. It proves no violation, because the load may have retired the key.
    fn describe_final(&self, outage: &Outage, limit_us: u64) -> Option<String> {
        if !outage.is_final || outage.failures.len() < MIN_SUSPICIOUS {
            return None;
        }
        let returned_us = outage.failures.iter().map(|it| it.returned_us).max()?;
        let gap = Gap {
            from_us: outage.start_us(),
            to_us: returned_us.min(self.traffic_end_us()),
        };
        let values = &self.context.history.asked.values;
        final_outage::outlasts_faults(&self.faults_us, gap, limit_us).then(|| {
            format!(
                "no write was acknowledged from {} on for the key {}, in {} over {}",
                timestamp(gap.from_us),
                sanitize(&values.display_plain(outage.key, MAX_CHARS)),
                count(outage.failures.len() as u64, "attempt"),
                time(gap.length_us())
            )
        })
    }

    fn traffic_end_us(&self) -> u64 {
        let history = self.context.history;
        history.phase(Phase::Heal).unwrap_or(history.end_us)
    }

    fn outages(&self) -> Vec<Outage<'_>> {
        let end_us = self.traffic_end_us();
        let mut outages = Vec::new();
        for writes in &self.keys {
            let last_ack_us = |write: &Operation| {
                let earlier = (writes.acks_us).partition_point(|&at_us| at_us <= write.called_us);
                writes.acks_us[..earlier].last().copied()
            };
            let final_ack_us = writes.acks_us.iter().copied().rfind(|it| *it < end_us);
            let runs = writes.failures.chunk_by(|write, next| {
                last_ack_us(write) == last_ack_us(next)
                    && !self.is_interrupted(write.called_us, next.called_us)
            });
            outages.extend(runs.map(|failures| Outage {
                key: writes.key,
                last_ack_us: last_ack_us(failures[0]),
                is_final: final_ack_us <= last_ack_us(failures[0]),
                failures,
            }));
        }
        outages
    }

    /// Whether failures at these times belong to different outages: a quorum was lost between them, or they are far
    /// apart and a new fault explains the second.
    fn is_interrupted(&self, from_us: u64, to_us: u64) -> bool {
        let has_start_between = |spans: &[(u64, u64)]| {
            (spans.iter()).any(|&(start_us, _)| from_us < start_us && start_us <= to_us)
        };
        has_start_between(&self.context.gaps.no_quorum)
            || (to_us.saturating_sub(from_us) > RETRY_WINDOW_US
                && has_start_between(&self.faults_us))
    }

    fn outside_faults(&self, writes: &[&'a Operation]) -> impl Iterator<Item = &'a Operation> {
        writes.iter().copied().filter(|write| {
            let mut faults = self.faults_us.iter();
            !faults
                .any(|&(from_us, to_us)| from_us <= write.returned_us && write.called_us <= to_us)
        })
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
        let single = (self.outside_faults(outage.failures)).filter(|write| !write.key.is_null());
        if single.count() >= MIN_CONCLUSIVE && outage.start_us() - from_us <= limit_us {
            if findings.excuse_delay((from_us, outage.end_us()), limit_us) {
                return;
            }
            findings.extent.add(None, Some((from_us, outage.end_us())));
            findings.violate_with(Some(from_us), || message);
        } else {
            findings.undecided(message);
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

/// The keys that an operation changes if it succeeds. A dequeue that finds nothing changes none.
fn written_keys(context: &Context, operation: &Operation) -> Vec<ValueId> {
    let values = &context.history.asked.values;
    let mut keys = Vec::new();
    match operation.function {
        OpKind::Txn => {
            for (name, key, _) in steps(&context.workload, operation) {
                if !values.is(name, &"r".into()) && !keys.contains(&key) {
                    keys.push(key);
                }
            }
        }
        OpKind::Read | OpKind::Poll => {}
        OpKind::Dequeue if operation.is_ok() && operation.value.is_null() => {}
        _ if operation.key.is_null() => {}
        _ => keys.push(operation.key),
    }
    keys
}
