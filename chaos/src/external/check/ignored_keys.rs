//! Recognizes a client that ignores the `key` of set, log and queue operations, as one written for a single collection
//! does. All keys then share one collection, and checking them separately would accuse a correct system.
//!
//! In a shared collection, a read of a key returns the elements of other keys as often as those were written. A server
//! that misplaces an element now and then stays far below that share, and is still accused. So is a server that
//! mixes the keys up only at some point, because no shared collection explains the reads that keep them apart.

use std::collections::{HashMap, HashSet};

use paxosctl_judge::workloads::{self, NO_SERVER, OpKind, Operation};
use paxosctl_text::count;

use super::context::Context;
use crate::check::Findings;
use crate::check::spec::Timing;
use crate::saved::result::{CheckId, CheckResult, ReasonCode};
use crate::system::Claim;
use crate::workload::interner::ValueId;
use crate::workload::{ModelExt, Readback, Workload};

/// Keys count as ignored from this fraction of the foreign elements that a shared collection would return.
const MIN_FRACTION: f64 = 0.25;
/// Reads prove that keys are kept apart if a shared collection returns them with less than this probability.
const MAX_CHANCE: f64 = 1e-6;
/// Number of elements that a final read must lack to contradict another.
const MIN_MISSING: usize = 10;

/// The inconclusive check that replaces those of the workload; `None` unless the keys were ignored.
pub(super) fn check(context: &Context) -> Option<CheckResult> {
    let (history, model) = (&context.history.asked, context.plan.workload);
    let mut keys = history.operations.iter().map(|operation| operation.key);
    let first = keys.next()?;
    if !model.is_collection() || !context.workload.is_run() || keys.all(|key| key == first) {
        return None;
    }
    let writes = history.operations.iter();
    let writes = writes.filter(|operation| !operation.function.returns_value());
    let written: HashSet<(ValueId, ValueId)> = writes.map(|op| (op.key, op.value)).collect();
    let elements: HashSet<ValueId> = written.iter().map(|&(_, element)| element).collect();
    let mut elements_of: HashMap<ValueId, u64> = HashMap::new();
    for &(key, _) in &written {
        *elements_of.entry(key).or_default() += 1;
    }
    let (mut returned, mut foreign, mut if_shared) = (0, 0, 0.0);
    let mut example = None;
    let reads = history.operations.iter();
    for read in reads.filter(|read| read.is_ok() && read.function.returns_value()) {
        let values = returned_by(context, read);
        let own = elements_of.get(&read.key).copied().unwrap_or(0);
        for &element in values.iter().filter(|value| elements.contains(value)) {
            returned += 1;
            if_shared += 1.0 - own as f64 / elements.len() as f64;
            if !written.contains(&(read.key, element)) {
                foreign += 1_u64;
                example.get_or_insert(read);
            }
        }
    }
    let example = example.filter(|_| foreign as f64 >= MIN_FRACTION * if_shared)?;
    if keeps_keys_apart(context, &written) || !is_one_collection(context) {
        return None;
    }
    let mut findings = Findings::new(context, CheckId::Invented);
    findings.undecided(ReasonCode::KeyIgnored, format!(
        "the client or the server ignores `key`: {foreign} of {} read were written to another key, as in {}. \
         Make the client keep one {} per key, or set `keys: 1` in the load",
        count(returned, "element"),
        context.workload.describe_op(example),
        model.as_str()
    ));
    Some(findings.finish(returned, String::new()))
}

/// Whether the history is correct if all keys name one collection. The final reads were not repeated, so replicas may
/// lag if the claim allows that, but each only grows.
fn is_one_collection(context: &Context) -> bool {
    let (mut merged, model) = (context.history.asked.clone(), context.plan.workload);
    merged
        .operations
        .iter_mut()
        .for_each(|it| it.key = ValueId::NOTHING);
    let shared = workloads::Context::new(
        &merged,
        model,
        context.workload.is_linearizable(),
        context.workload.end,
    );
    let is_allowed = |check: CheckId| {
        (Claim::allows_lag(context.plan) && check.spec().timing == Timing::Lag)
            || (context.claim == Claim::AtLeastOnce && check == CheckId::Doubled)
    };
    let found = workloads::judge(&shared, &Workload::Planned(model));
    if found
        .iter()
        .any(|it| !it.violations.is_empty() && !is_allowed(CheckId::named(it.property)))
    {
        return false;
    }
    let has_server =
        |read: &Operation| read.server != NO_SERVER || context.history.header.servers.len() == 1;
    // A fault may roll a replica back, so the reads between the first fault and the final reads are left out.
    let first_fault_us = context
        .injections
        .iter()
        .map(|it| it.begun_us())
        .min()
        .unwrap_or(u64::MAX);
    let reads = merged
        .operations
        .iter()
        .filter(|it| it.function == OpKind::Read && it.is_ok() && has_server(it));
    let mut last = HashMap::new();
    reads
        .filter(|it| it.returned_us < first_fault_us || context.workload.is_final(it))
        .all(|read| {
            let state: HashSet<&ValueId> = returned_by(context, read).iter().collect();
            // Each session may have a snapshot of its own.
            let session = (!context.workload.is_final(read)).then_some(read.process);
            last.insert((read.server, session), (read, state.clone()))
                .is_none_or(|(earlier, before)| {
                    let is_ordered =
                        earlier.process == read.process && earlier.returned_us <= read.called_us;
                    before.is_subset(&state) || (!is_ordered && state.is_subset(&before))
                })
        })
}

fn returned_by<'a>(context: &'a Context, read: &'a Operation) -> &'a [ValueId] {
    match read.function {
        OpKind::Dequeue => std::slice::from_ref(&read.value),
        _ => (context.history.asked.values.list(read.value)).unwrap_or_default(),
    }
}

/// Whether some reads contradict a shared collection, however stale its replicas are. `written` holds each written key
/// and element.
fn keeps_keys_apart(context: &Context, written: &HashSet<(ValueId, ValueId)>) -> bool {
    let operations = context.history.asked.operations.iter();
    let (reads, writes): (Vec<&Operation>, Vec<&Operation>) =
        operations.partition(|op| op.function.returns_value());
    // For each element, its key's share of the writes so far: the chance that a shared collection has it there.
    let mut chance_of: HashMap<ValueId, f64> = HashMap::new();
    let mut writes_to: HashMap<ValueId, f64> = HashMap::new();
    for (index, write) in writes.iter().enumerate() {
        let own = writes_to.entry(write.key).or_default();
        *own += 1.0;
        chance_of.insert(write.value, *own / (index + 1) as f64);
    }
    // The chance that a read returns only its key's elements; `None` if it returned others.
    let chance = |read: &Operation| -> Option<f64> {
        let elements: HashSet<ValueId> = returned_by(context, read).iter().copied().collect();
        let known = elements
            .iter()
            .filter_map(|it| Some((*it, *chance_of.get(it)?)));
        known
            .map(|(it, chance)| written.contains(&(read.key, it)).then_some(chance))
            .product()
    };
    let reads: Vec<&Operation> = reads.into_iter().filter(|read| read.is_ok()).collect();
    if context.plan.workload.spec().readback == Readback::Drain {
        let mut streak = 1.0;
        // A long history has more chances of a lucky streak.
        return reads.iter().any(|read| {
            streak = chance(read).map_or(1.0, |chance| streak * chance);
            streak < MAX_CHANCE / reads.len() as f64
        });
    }
    let finals = || reads.iter().filter(|read| context.workload.is_final(read));
    let lacks_most_of = |read: &Operation, other: &Operation| {
        let [own, all] = [read, other].map(|read| returned_by(context, read).len());
        read.server == other.server && read.key != other.key && 2 * own + MIN_MISSING <= all
    };
    reads.iter().any(|read| {
        chance(read).is_some_and(|chance| {
            chance < MAX_CHANCE
                || (context.workload.is_final(read)
                    && finals().any(|other| lacks_most_of(read, other)))
        })
    })
}
