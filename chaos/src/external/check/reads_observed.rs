//! Requires that some response observes the effect of the clients' writes (P6). A system that acknowledges everything
//! and serves no read would pass every other check.

use std::collections::{HashMap, HashSet};

use paxosctl_judge::workloads::{OpKind, Operation, steps};
use paxosctl_text::{count, sanitize};

use super::context::Context;
use super::error_rate::MAX_CHARS;
use crate::workload::{ModelExt, Readback};

/// The reason that acknowledged operations cannot be verified; `None` if any response observes them.
pub(super) fn no_reads_reason(context: &Context) -> Option<String> {
    let observes = |operation: &Operation| match operation.function {
        OpKind::Read | OpKind::Dequeue | OpKind::Poll | OpKind::Cas => true,
        // For these operations, the response is all there is to check.
        OpKind::Echo | OpKind::Generate | OpKind::Acquire | OpKind::Run => true,
        OpKind::Txn => {
            let is_read = |op_name| context.history.asked.values.is(op_name, &"r".into());
            steps(&context.workload, operation).any(|(op_name, ..)| is_read(op_name))
        }
        _ => false,
    };
    let operations = context.history.asked.operations.iter();
    let acked = operations.filter(|operation| operation.is_ok());
    if acked.clone().any(observes) {
        return None;
    }
    let acked = count(acked.count() as u64, "acknowledged operation");
    Some(format!(
        "no read was answered, so nothing verifies {acked}{}",
        unanswered_requests(context)
    ))
}

/// A system whose servers all run after the healing must answer some final read, or nothing shows that it recovered.
pub(super) fn unanswered_final_reads(context: &Context) -> Option<String> {
    let end = context.workload.end;
    let operations = context.history.asked.operations.iter();
    let mut reads = operations
        .filter(|read| {
            matches!(read.function, OpKind::Read | OpKind::Txn) && context.workload.is_final(read)
        })
        .peekable();
    let is_silent =
        end.running == end.servers && reads.peek().is_some() && !reads.any(Operation::is_ok);
    is_silent
        .then(|| "no final read was answered after healing, although all servers ran".to_owned())
}

/// Describes the registers with acknowledged writes and no successful final read. Under `linearizable` there is no
/// `lost` check to report them, and a history is linearizable however many of its reads fail.
///
/// Unless the system is known to be sharded, a key counts only if its read failed repeatedly while all servers ran:
/// the final reads of very many keys may just run out of time.
pub(super) fn unread_registers(context: &Context) -> Option<String> {
    let workload = &context.workload;
    if context.plan.workload.spec().readback != Readback::Key || !workload.is_linearizable() {
        return None;
    }
    let history = &context.history.asked;
    let (mut written, mut read) = (HashSet::new(), HashSet::new());
    let mut keys = Vec::new();
    let mut failed_reads = HashMap::new();
    for operation in &history.operations {
        let key = operation.key;
        match (operation.function, operation.is_ok()) {
            (OpKind::Read, _) if !workload.is_final(operation) => {}
            (OpKind::Read, true) => read.extend([key]),
            (OpKind::Read, false) => *failed_reads.entry(key).or_insert(0_u64) += 1,
            (_, true) if written.insert(key) => keys.push(key),
            _ => {}
        }
    }
    let is_sharded = context.is_sharded();
    let all_ran = workload.end.running == workload.end.servers;
    keys.retain(|key| {
        let failed_repeatedly = failed_reads.get(key).is_some_and(|&failures| failures > 1);
        !read.contains(key) && (is_sharded || (all_ran && failed_repeatedly))
    });
    let example = history.values.display_plain(*keys.first()?, MAX_CHARS);
    Some(format!(
        "the final reads got no answer for {} of {}, such as {}",
        keys.len(),
        count(written.len() as u64, "written key"),
        sanitize(&example)
    ))
}

/// A message suffix that lists the Maelstrom request types that never got their `_ok` response; empty if there are none
/// or that is unknown.
pub(super) fn unanswered_requests(context: &Context) -> String {
    let description = context.plan.system.description();
    let spec = description.and_then(|description| description.maelstrom.as_ref());
    let (Some(spec), Some(messages)) = (spec, &context.history.messages) else {
        return String::new();
    };
    let was_sent = |kind: &str| messages.types.contains_key(kind);
    let requests = spec.workload.requests().iter();
    let requests = requests.filter(|kind| was_sent(kind) && !was_sent(&format!("{kind}_ok")));
    let clauses: Vec<String> = requests
        .map(|kind| format!("no `{kind}` was answered with `{kind}_ok`"))
        .collect();
    match clauses.is_empty() {
        true => String::new(),
        false => format!(": {}", clauses.join(", ")),
    }
}
