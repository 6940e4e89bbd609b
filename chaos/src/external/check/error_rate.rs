//! A run is inconclusive if nearly all of its operations outside faults ended in errors (P6): a client that is
//! misconfigured, or that talks to the wrong server, exercises next to nothing.
//!
//! A refusal or an abort is a valid response, not an error: see [`failure`]. An indeterminate operation is always an error.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use paxosctl_judge::workloads::{OpKind, Operation};
use paxosctl_text::{count, percent, sanitize};

use super::context::Context;
use crate::external::failure::{self, may_be_refused};
use crate::plan::TrafficAction;
use crate::workload::interner::ValueId;
use crate::workload::{FailureClass, ModelExt, Outcome};

/// The highest share of errors, in percent, with which a run can pass.
const MAX_PERCENT: u64 = 90;
/// Number of writes outside faults after which a key without any acknowledgement counts as unreachable.
const MIN_ATTEMPTS: u64 = 20;
/// The same in a sharded system, unless so many later writes succeeded that every shard must be serving.
const MIN_SHARD_ATTEMPTS: u64 = 3;
const MIN_RECOVERED: usize = 100;
/// The number of deletions that must find nothing, if none succeeds.
const MIN_DELETIONS: usize = 5;
/// The longest error text that is quoted, in characters.
pub(super) const MAX_CHARS: usize = 200;

/// Describes the excess of errors, with the most common one; `None` if the run may pass. `faults_us`: the start and the
/// end of each fault.
pub(super) fn excess(context: &Context, faults_us: Vec<(u64, u64)>) -> Option<String> {
    of_all_operations(context, faults_us.clone())
        .or_else(|| of_one_key(context, faults_us))
        .or_else(|| of_deletions(context))
}

/// Describes deletions that never found anything. A load deletes only what it has seen, so their requests may be wrong.
fn of_deletions(context: &Context) -> Option<String> {
    let history = &context.history.asked;
    let mut deletions = context.own_ops().filter(|it| is_deletion(context, it));
    let is_of_load = |it: &&Operation| {
        let mut traffic = context.plan.traffic.iter();
        traffic.any(|traffic| matches!(&traffic.what, TrafficAction::Load { name, .. } if name == history.client(it)))
    };
    let missed = Vec::from_iter(
        context
            .own_ops()
            .filter(|it| found_nothing(context, it))
            .filter(is_of_load),
    );
    (missed.len() >= MIN_DELETIONS && !deletions.any(Operation::is_ok)).then(|| {
        let error = history.values.display_plain(missed[0].error, MAX_CHARS);
        format!(
            "none of {} found anything to delete: {}",
            count(missed.len() as u64, "deletion"),
            sanitize(&error)
        )
    })
}

/// Describes a set, log or queue that never acknowledged a write while others did. Its shard was not tested.
fn of_one_key(context: &Context, faults_us: Vec<(u64, u64)>) -> Option<String> {
    if !context.plan.workload.is_collection() {
        return None;
    }
    let is_write = |write: &&Operation| !write.key.is_null() && !write.function.returns_value();
    let history = &context.history.asked;
    let acked = history
        .operations
        .iter()
        .filter(is_write)
        .filter(|write| write.is_ok());
    let served: HashSet<ValueId> = acked.map(|write| write.key).collect();
    let mut attempts: HashMap<ValueId, u64> = HashMap::new();
    let mut writes = outside_faults(context, faults_us).filter(is_write);
    let last = writes.find(|write| {
        let attempts = attempts.entry(write.key).or_default();
        *attempts += 1;
        *attempts >= MIN_ATTEMPTS && !served.contains(&write.key)
    })?;
    Some(describe_unwritten(context, last.key, last))
}

/// Describes a key of a sharded system that never acknowledged a write, although several were sent outside faults and restarts.
pub(super) fn unwritten_key(context: &Context, mut faults_us: Vec<(u64, u64)>) -> Option<String> {
    if !context.is_sharded() {
        return None;
    }
    let first_fault_us = faults_us.first().map_or(u64::MAX, |it| it.0);
    let writes = || {
        context
            .service_ops()
            .map(|it| it.1)
            .filter(|it| !it.key.is_null())
    };
    let served: HashSet<ValueId> = writes().filter(|it| it.is_ok()).map(|it| it.key).collect();
    let starting = context.connectivity.lifetimes.starting.values().flatten();
    faults_us.extend(starting.map(|span| (span.from_us, span.to_us)));
    let errors = outside_faults(context, faults_us)
        .filter(|it| !it.function.is_read_only() && !it.key.is_null() && is_error(it));
    let errors = Vec::from_iter(errors);
    // A load retires keys, so a key may have been in use only while its shard recovered from a fault.
    let last_error_us = errors.last()?.called_us;
    let has_recovered = writes()
        .filter(|it| it.is_ok() && it.returned_us > last_error_us)
        .count()
        >= MIN_RECOVERED;
    let mut attempts: HashMap<ValueId, u64> = HashMap::new();
    let mut unserved = errors.iter().filter(|it| {
        !served.contains(&it.key) && (it.returned_us < first_fault_us || !has_recovered)
    });
    let last = unserved.find(|write| {
        let attempts = attempts.entry(write.key).or_default();
        *attempts += 1;
        *attempts >= MIN_SHARD_ATTEMPTS
    })?;
    Some(describe_unwritten(context, last.key, last))
}

/// Describes a key that never acknowledged a write, with the error of one attempt.
fn describe_unwritten(context: &Context, key: ValueId, attempt: &Operation) -> String {
    let values = &context.history.asked.values;
    format!(
        "no write to the key {} was acknowledged, even outside faults: {}",
        sanitize(&values.display_plain(key, MAX_CHARS)),
        sanitize(&values.display_plain(attempt.error, MAX_CHARS))
    )
}

fn is_deletion(context: &Context, operation: &Operation) -> bool {
    operation.function == OpKind::Write
        && (operation.value.is_null() || context.plan.workload.spec().has(OpKind::Remove))
}

/// Whether an operation is a deletion that found nothing to delete.
pub(super) fn found_nothing(context: &Context, operation: &Operation) -> bool {
    (operation.outcome, operation.failure) == (Outcome::Fail, Some(FailureClass::Refused))
        && is_deletion(context, operation)
}

/// [`failure::is_error`], for an operation of the history.
pub(super) fn is_error(operation: &Operation) -> bool {
    failure::is_error(operation.function, operation.outcome, operation.failure)
}

impl Context<'_> {
    /// Whether an operation failed as the workload intends, such as a `cas` that found another value.
    pub(crate) fn is_refusal(&self, operation: &Operation) -> bool {
        operation.outcome == Outcome::Fail && !is_error(operation)
    }
}

fn of_all_operations(context: &Context, faults_us: Vec<(u64, u64)>) -> Option<String> {
    let mut total = 0;
    // Number of operations that a healthy server never refuses.
    let mut unconditional = 0;
    let mut failures: HashMap<ValueId, Failures> = HashMap::new();
    for (index, operation) in outside_faults(context, faults_us).enumerate() {
        let may_be_refused = may_be_refused(operation.function);
        total += 1;
        unconditional += u64::from(!may_be_refused);
        if operation.is_ok() {
            continue;
        }
        let failures = failures.entry(operation.error).or_insert(Failures {
            first: index,
            ..Failures::default()
        });
        match (operation.outcome, operation.failure) {
            (Outcome::Fail, Some(FailureClass::Aborted)) => {}
            // A failure of unknown class gets the benefit of the doubt here, even that of a transaction.
            (Outcome::Fail, Some(FailureClass::Refused) | None) => {
                failures.refusals += u64::from(may_be_refused);
            }
            (outcome, _) => {
                failures.errors += 1;
                failures.unconditional += u64::from(outcome == Outcome::Fail && !may_be_refused);
            }
        }
    }
    let values = &context.history.asked.values;
    let by_text = failures.iter().map(|(&error, failures)| {
        let text = match error.is_null() {
            true => "no answer".to_owned(),
            false => values.display_plain(error, MAX_CHARS),
        };
        let errors = failures.count_errors(unconditional);
        (errors, Reverse(failures.first), text)
    });
    let by_text: Vec<_> = by_text.collect();
    let errors: u64 = by_text.iter().map(|(errors, ..)| errors).sum();
    let (times, _, text) = by_text.into_iter().max()?;
    (errors * 100 > total * MAX_PERCENT).then(|| {
        format!(
            "{errors} of {} outside faults ({}) ended in errors; the most common, {}: {}",
            count(total, "operation"),
            percent(errors, total),
            count(times, "time"),
            sanitize(&text)
        )
    })
}

/// The operations that did not succeed and have the same error text.
#[derive(Default)]
struct Failures {
    /// The index of the first, which breaks ties between equally common errors.
    first: usize,
    errors: u64,
    /// Those of the errors that are definite failures of operations that are never refused.
    unconditional: u64,
    /// Apparent refusals of operations that a healthy server [may refuse](may_be_refused).
    refusals: u64,
}

impl Failures {
    /// Number of these failures that are errors. `unconditional` is the number of all operations that are never
    /// refused.
    fn count_errors(&self, unconditional: u64) -> u64 {
        // An error that most reads and writes fail with is not a refusal when a `cas` fails with it.
        let is_general = 2 * self.unconditional > unconditional;
        self.errors + if is_general { self.refusals } else { 0 }
    }
}

/// The operations before the final reads that overlap no active fault.
fn outside_faults<'a>(
    context: &'a Context,
    mut faults: Vec<(u64, u64)>,
) -> impl Iterator<Item = &'a Operation> {
    faults.sort_unstable();
    // From here on, the second number is the latest end so far.
    for index in 1..faults.len() {
        faults[index].1 = faults[index].1.max(faults[index - 1].1);
    }
    context.own_ops().filter(move |operation| {
        let begun = faults.partition_point(|&(from_us, _)| from_us <= operation.returned_us);
        begun == 0 || faults[begun - 1].1 < operation.called_us
    })
}
