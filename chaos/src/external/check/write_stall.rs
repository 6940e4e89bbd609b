//! Measures the period at the end of the traffic in which every write failed.
//!
//! The closing phase decides whether the writes come back. Without its evidence, such a period prevents a pass.

use paxosctl_judge::workloads::{OpKind, Operation, steps};
use paxosctl_text::timestamp;

use super::context::Context;
use super::{error_rate, rows, services};
use crate::saved::history::Phase;
use crate::saved::record::{Retries, Service};
use crate::saved::result::WriteStall;
use crate::workload::{ModelExt, SessionState};

/// Fewer failed writes, or a shorter period, are ordinary errors.
const MIN_ATTEMPTS: usize = 3;
const MIN_LENGTH_US: u64 = 500_000;
/// Writes that fail for this long after a fault, and until the end, prevent a pass.
const MIN_SUSPICIOUS_US: u64 = 1_000_000;

/// The period at the end of the traffic in which every write failed.
pub(super) fn find(context: &Context) -> Option<WriteStall> {
    let failures = last_failures(context);
    let from_us = failures.iter().map(|write| write.called_us).min()?;
    let end_us = (context.history.end_us).min(context.workload.end.last_reads_us);
    let to_us = failures.iter().map(|it| it.returned_us.min(end_us)).max()?;
    (failures.len() >= MIN_ATTEMPTS && to_us >= from_us + MIN_LENGTH_US)
        .then_some(WriteStall { from_us, to_us })
}

/// Whether a write succeeded in the closing phase.
pub(super) fn has_closing_write(context: &Context) -> bool {
    let mut servers =
        (context.circumstances.roll_call.iter()).flat_map(|roll_call| &roll_call.servers);
    let has_recovered = |retries: &Retries| {
        retries.has_recovered && matches!(retries.service, Service::Key { is_write: true, .. })
    };
    let mut commands = (context.circumstances.commands.iter()).flat_map(|all| &all.tallies);
    servers.any(|server| server.write.after)
        || (context.plan.workload.spec().runs_commands
            && commands.any(|tally| tally.role.is_load() && tally.has_final_success))
        || services::retries(context).any(|(_, retries)| has_recovered(retries))
}

/// Describes writes that kept failing after the last fault, if no later write is known to have succeeded.
pub(super) fn unresolved(context: &Context) -> Option<String> {
    if context.plan.expect.traffic.after == Some(0) || has_closing_write(context) {
        return None;
    }
    let faults = context.injections.iter().filter(|it| it.was_attempted());
    let ends_us = faults.map(|fault| match context.is_late_firing(fault) {
        true => None,
        false => fault.healed_us(),
    });
    let healed_us = ends_us
        .map(|end_us| end_us.unwrap_or(u64::MAX))
        .max()
        .unwrap_or(0);
    let stall = find(context)?;
    let from_us = stall.from_us.max(healed_us);
    let to_us = stall.to_us.min(context.history.phase(Phase::Heal)?);
    (to_us.saturating_sub(from_us) >= MIN_SUSPICIOUS_US).then(|| {
        format!(
            "no write was acknowledged from {} on, with no fault active",
            timestamp(from_us)
        )
    })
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
        (write.function == OpKind::Transfer || error_rate::is_error(write))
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
        OpKind::Txn if context.plan.workload.spec().session != SessionState::Consumer => {
            steps(&context.workload, operation).any(|(name, ..)| !values.is(name, &"r".into()))
        }
        _ => !rows::is_read(context, operation),
    }
}
