//! Detects writes that stopped for good.
//!
//! The first acknowledgement after a heal does not show a recovery. It may answer a request from before the fault, a
//! dequeue or a read-only transaction, or come just before the system turns read-only.

use paxosctl_judge::workloads::{OpKind, Operation, steps};
use paxosctl_text::timestamp;

use super::context::Context;
use super::{error_rate, rows};
use crate::saved::history::{Injection, Phase};
use crate::saved::result::WriteStall;
use crate::workload::Model;

/// Fewer failed writes, or a shorter period, are ordinary errors.
const MIN_ATTEMPTS: usize = 3;
const MIN_LENGTH_US: u64 = 500_000;
/// Writes that fail for this long after a fault, and until the end, prevent a pass.
const MIN_SUSPICIOUS_US: u64 = 1_000_000;
const MAX_ACTION_OUTAGE_US: u64 = 3_000_000;

/// The period at the end of the traffic in which every write failed.
pub(super) fn find(context: &Context) -> Option<WriteStall> {
    let failures = last_failures(context);
    let from_us = failures.iter().map(|write| write.called_us).min()?;
    let end_us = (context.history.end_us).min(context.workload.end.last_reads_us);
    let to_us = failures.iter().map(|it| it.returned_us.min(end_us)).max()?;
    (failures.len() >= MIN_ATTEMPTS && to_us >= from_us + MIN_LENGTH_US)
        .then_some(WriteStall { from_us, to_us })
}

/// Describes writes that kept failing from the end of a fault until the traffic ended. Reads, or a few writes just after
/// the fault, do not show that the system survived it.
pub(super) fn after_fault(context: &Context) -> Option<String> {
    if context.plan.expect.traffic.after == Some(0) {
        return None;
    }
    let failures = last_failures(context);
    let mut acked = context
        .service_ops()
        .filter(|(_, it)| it.is_ok() && is_write(context, it));
    let last_acked_us = acked.next_back().map(|(_, write)| write.called_us);
    let stalled_from = |calls_us: Vec<u64>, length_us| {
        let (&from_us, &to_us) = calls_us.first().zip(calls_us.last())?;
        (calls_us.len() >= MIN_ATTEMPTS && to_us >= from_us + length_us).then_some(from_us)
    };
    let stalled_us = stalled_from(undisturbed_failures(context, |_| true), MIN_SUSPICIOUS_US)
        .or_else(|| {
            // An operator action may take long, but is no reason for writes to fail throughout.
            stalled_from(
                undisturbed_failures(context, |it| !it.is_operator_action()),
                MAX_ACTION_OUTAGE_US,
            )
        });
    if let Some(from_us) = stalled_us
        && let Some(fault) = context
            .injections
            .iter()
            .rfind(|it| it.was_attempted() && it.begun_us() <= from_us)
            .filter(|it| !context.is_late_firing(it))
    {
        return Some(format!(
            "no write was acknowledged from {} on, after {}",
            timestamp(from_us),
            fault.describe()
        ));
    }
    let injections = context.injections.iter().rev();
    injections
        .filter(|it| it.was_attempted() && !context.is_late_firing(it))
        .find_map(|injection| {
            let healed_us = injection
                .healed_us()
                .filter(|&at_us| last_acked_us < Some(at_us))?;
            let later = Vec::from_iter(failures.iter().filter(|it| it.returned_us > healed_us));
            let (first, last) = (later.last()?, later.first()?);
            let from_us = first.called_us.max(healed_us);
            let to_us = last.returned_us.min(context.history.phase(Phase::Heal)?);
            (to_us >= from_us + MIN_SUSPICIOUS_US).then(|| {
                let (fault, from) = (injection.describe(), timestamp(from_us));
                format!("no write was acknowledged from {from} on, although {fault} had ended")
            })
        })
}

/// The invocation times of the longest series of [`last_failures`] during which none of the selected faults was active.
fn undisturbed_failures(context: &Context, disturbs: impl Fn(&Injection) -> bool) -> Vec<u64> {
    let faults = context
        .injections
        .iter()
        .filter(|it| it.was_attempted() && disturbs(it));
    let spans: Vec<(u64, u64)> = faults
        .map(|it| (it.begun_us(), it.healed_us().unwrap_or(u64::MAX)))
        .collect();
    let is_quiet = |from_us: &u64, to_us: &u64| {
        spans
            .iter()
            .all(|span| span.1 <= *from_us || *to_us < span.0)
    };
    let calls_us: Vec<u64> = last_failures(context)
        .iter()
        .rev()
        .map(|it| it.called_us)
        .filter(|it| is_quiet(it, it))
        .collect();
    let longest = calls_us
        .chunk_by(is_quiet)
        .max_by_key(|series| series[series.len() - 1] - series[0]);
    longest.unwrap_or_default().to_vec()
}

/// The writes that were invoked after the last acknowledged write, and failed although a response was required.
fn last_failures<'a>(context: &Context<'a>) -> Vec<&'a Operation> {
    let operations = context.service_ops().map(|(_, operation)| operation);
    let writes = operations.filter(|operation| is_write(context, operation));
    // Operations are in the order of their invocations.
    let later = writes.rev().take_while(|write| !write.is_ok());
    let failures = later.filter(|write| {
        let to_us = write.returned_us.min(context.history.end_us);
        let request = (context.history).open_request(write, to_us.max(write.called_us + 1));
        // A healthy bank refuses some transfers, but not all.
        (write.function == OpKind::Transfer || error_rate::is_error(context, write))
            && context.gaps.required_ack(&request)
    });
    failures.collect()
}

/// Whether the operation stores new data. A lock does not count, because it may stay taken after an indeterminate
/// acquisition. Nor does a `cas`, whose failures are ordinary.
pub(super) fn is_write(context: &Context, operation: &Operation) -> bool {
    let values = &context.history.asked.values;
    match operation.function {
        OpKind::Cas | OpKind::Dequeue | OpKind::Acquire | OpKind::Release => false,
        OpKind::Txn if context.plan.workload != Model::Stream => {
            steps(&context.workload, operation).any(|(name, ..)| !values.is(name, &"r".into()))
        }
        _ => !rows::is_read(context, operation),
    }
}
