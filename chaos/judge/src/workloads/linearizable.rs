//! The `linearizable` check: each operation takes effect at one instant between its call and its response (Herlihy and
//! Wing 1990), checked key by key (their locality).
//!
//! Registers use the search of [`crate::linearizability`], sets and logs [`super::set_log_linearizability`]. For sets and logs, lost, unexpected,
//! duplicated, reordered and stale elements are reported by their own checks, and this one is then skipped. Counters
//! are searched on behalf of [`super::counter`].

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};
use paxosctl_text::{count, sanitize};

use super::amount::Amount;
use super::checked::Checked;
use super::context::Context;
use super::findings::Violation;
use super::history::Operation;
use super::op_findings::OpFindings;
use super::partition_by_key::{KeyPartition, partition_by_key};
use super::set_log_linearizability::{self, OrderConflict};
use super::workload::{Model, OpKind};
use crate::int_map::IntMap;
use crate::interner::ValueId;
use crate::linearizability::{Budget, Judgement, Undecided, Verdict, judge, quick_check};
use crate::parallel::{available_threads, in_order};

/// Search limits: CPU time per thread, so that a busy machine does not change the result, and total memory.
const MAX_CPU_TIME: Duration = Duration::from_secs(30);
const MAX_BYTES: usize = 2 << 30;

const NOT_LINEARIZABLE: &str = "are not linearizable";
const NO_COMPARISON: &str = "no key was read after a write to it";

/// `others` are the checks that explain a set's or a log's violations more directly.
pub(crate) fn check(context: &Context, others: &[Checked]) -> Checked {
    let mut findings = OpFindings::new("linearizable");
    let all = count(context.history.operations.len() as u64, "operation");
    if context.model == Model::Register {
        let keys = search(context, &mut findings).unwrap_or_default();
        if !context.history.operations.iter().any(observes) {
            findings.undecided("nothing was read".to_owned());
        }
        let findings = findings.finish(format!("{all} on {}", count(keys as u64, "key")));
        return findings.or_undecided(comparisons(context), NO_COMPARISON);
    }
    let mut violated = others.iter().filter(|other| !other.violations.is_empty());
    if let Some(other) = violated.next() {
        return Checked::skipped(
            "linearizable",
            &format!("{} reports the violation", other.property),
        );
    }
    if context.tallies.iter().all(|tally| tally.reads.is_empty()) {
        return Checked::skipped("linearizable", "nothing was read");
    }
    let has_fast_check = |tally: &&_| set_log_linearizability::is_applicable(context, tally);
    for tally in context.tallies.iter().filter(has_fast_check) {
        if let Some(conflict) = set_log_linearizability::find_conflict(context, tally) {
            let violation = order_violation(context, &conflict);
            findings.violate(&violation.operations.clone(), || violation);
        }
    }
    findings.count_as(context.tallies.len() as u64, "key", NOT_LINEARIZABLE);
    if !context.tallies.iter().all(|tally| has_fast_check(&tally)) {
        // The search covers all keys, so it counts those again that the fast check reported.
        search(context, &mut findings);
    }
    findings
        .finish(all)
        .or_undecided(comparisons(context), NO_COMPARISON)
}

/// Counts the successful reads and compare-and-sets that ended after a change of their key was first attempted.
fn comparisons(context: &Context) -> u64 {
    let operations = || context.history.operations.iter();
    let changes = operations().filter(|op| op.function != OpKind::Read);
    let mut changed_us: IntMap<ValueId, u64> = IntMap::default();
    for change in changes {
        let first_us = changed_us.entry(change.key).or_insert(change.called_us);
        *first_us = change.called_us.min(*first_us);
    }
    let is_after = |op: &Operation| {
        changed_us
            .get(&op.key)
            .is_some_and(|&us| us <= op.returned_us)
    };
    let compared = operations().filter(|op| observes(op) && is_after(op));
    compared.count() as u64
}

/// Whether an operation's response depends on the state.
fn observes(operation: &Operation) -> bool {
    operation.is_ok() && matches!(operation.function, OpKind::Read | OpKind::Cas)
}

fn order_violation(context: &Context, conflict: &OrderConflict) -> Violation {
    match *conflict {
        OrderConflict::Incomparable(op, other) => context.violation(
            format!(
                "neither read can precede the other: {}; and {}",
                context.describe_op_at(op),
                context.describe_op_at(other)
            ),
            &[other, op],
        ),
        OrderConflict::Backwards { earlier, later } => context.violation(
            format!(
                "the reads order the first operation before the second, but the second completed before the first was invoked: {}; and {}",
                context.describe_op_at(earlier),
                context.describe_op_at(later)
            ),
            &[later, earlier],
        ),
    }
}

/// CPU time of this thread, in nanoseconds.
fn thread_cpu_ns() -> u64 {
    let time = clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID);
    let time = Duration::from(time.expect("each thread has this clock"));
    time.as_nanos() as u64
}

/// Searches key by key, the easy keys first. Returns the number of keys; `None` if some counters are hard, because
/// those are not searched further.
pub(super) fn search(context: &Context, findings: &mut OpFindings) -> Option<usize> {
    let threads = available_threads();
    let max_ns = MAX_CPU_TIME.as_nanos() as u64 * threads as u64;
    // CPU time used by the finished parts.
    let used_ns = AtomicU64::new(0);
    let check_part = |part: &KeyPartition, judge: fn(&_, &Budget) -> Judgement| {
        let history = match context.model {
            Model::Counter => part.to_history(context).into_counters(),
            _ => part.to_history(context),
        };
        let began_ns = thread_cpu_ns();
        let elapsed = || thread_cpu_ns().saturating_sub(began_ns);
        let budget = Budget {
            bytes: (MAX_BYTES / threads).saturating_sub(history.bytes()),
            give_up: &|| match context.deadline() {
                Some(deadline) => Instant::now() > deadline,
                None => used_ns.load(Ordering::Relaxed).saturating_add(elapsed()) > max_ns,
            },
        };
        let result = judge(&history, &budget);
        used_ns.fetch_add(elapsed(), Ordering::Relaxed);
        result
    };
    let parts = partition_by_key(context);
    let first = in_order(threads, parts.len(), |index| {
        check_part(&parts[index], quick_check)
    });
    let undecided: Vec<usize> = (0..parts.len())
        .filter(|&index| first[index].verdict == Verdict::Unknown)
        .collect();
    let found = |result: &Judgement| result.verdict == Verdict::NotLinearizable;
    if context.model == Model::Counter && !undecided.is_empty() && !first.iter().any(found) {
        return None;
    }
    // One non-linearizable key fails the whole history.
    let second = match first.iter().any(found) {
        true => Vec::new(),
        false => in_order(threads, undecided.len(), |index| {
            check_part(&parts[undecided[index]], judge)
        }),
    };
    let decided = first.iter().filter(|op| found(op));
    let results = decided.chain(&second);
    let keys: usize = parts.iter().map(|part| part.keys).sum();
    let violated: usize = results.clone().map(|result| result.violated_keys).sum();
    let last_round = if second.is_empty() { &first } else { &second };
    let is_partial = last_round.iter().any(|result| result.undecided_keys > 0);
    let amount = Amount::new(violated as u64, "key", NOT_LINEARIZABLE);
    findings.set_amount(amount.of(keys as u64).at_least(is_partial));
    report(context, results, max_ns, findings);
    Some(keys)
}

/// Merges the results of all parts into `findings`.
fn report<'a>(
    context: &Context,
    results: impl Iterator<Item = &'a Judgement>,
    max_ns: u64,
    findings: &mut OpFindings,
) {
    let mut undecided: (usize, Option<Undecided>) = (0, None);
    for result in results {
        for violation in &result.violations {
            // If the needed state once held, only what happened since explains why it no longer does.
            let (timeline, fitted) = (&violation.timeline, violation.timeline.fitted);
            let overwrite = timeline
                .operations
                .iter()
                .filter(|op| {
                    op.placed.place > fitted
                        && op.state_before != op.placed.state
                        && !op.placed.operation.unknown
                })
                .filter_map(|op| op.placed.place)
                .min();
            let window = timeline
                .operations
                .iter()
                .filter(|op| fitted.and(overwrite).is_none() || op.placed.place == overwrite);
            let lines = window.map(|op| op.placed.operation.called_line);
            let lines = [violation.stuck.called_line].into_iter().chain(lines);
            let operations: Vec<u32> = lines.map(|line| (line - 1) as u32).collect();
            findings.violate(&operations, || search_violation(context, violation));
        }
        findings.and_more((result.violated_keys - result.violations.len()) as u64);
        undecided.0 += result.undecided_keys;
        undecided.1 = undecided.1.or_else(|| result.undecided.first().cloned());
    }
    if let (keys @ 1.., Some(first)) = undecided {
        let of_key = first
            .key
            .map_or_else(String::new, |key| format!(" of {}", sanitize(&key)));
        let time = match context.deadline() {
            Some(_) => "the time budget".to_owned(),
            None => format!("{} s of CPU time", Duration::from_nanos(max_ns).as_secs()),
        };
        findings.undecided(format!(
            "{} could not be decided within {time} and {} GiB, the first with {}{of_key}: use fewer clients per key, more keys or a shorter load",
            count(keys as u64, "key"),
            MAX_BYTES >> 30,
            count(first.operations as u64, "operation"),
        ));
    }
}

/// Converts a violation of the search, with its window of operations.
fn search_violation(context: &Context, found: &crate::linearizability::Violation) -> Violation {
    let index_of_line = |line: u64| (line - 1) as u32;
    let stuck = index_of_line(found.stuck.called_line);
    let mut message = format!("{} cannot be linearized", context.describe_op_at(stuck));
    if let Some(reason) = &found.reason {
        message.push('\n');
        message.push_str(reason);
    }
    Violation {
        around: Some(found.timeline.clone()),
        ..context.violation(message, &[stuck])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizability::{ExhaustedResource, ModelKind};
    use crate::workloads::context::FinalReads;
    use crate::workloads::findings::Verdict;
    use crate::workloads::history::{History, NEVER};

    #[test]
    fn inconclusive_keys_of_all_parts_are_reported() {
        let history = History::default();
        let end = FinalReads {
            last_reads_us: NEVER,
            is_complete: true,
            servers: 3,
            running: 3,
        };
        let context = Context::new(&history, Model::Register, true, end);
        let part = |undecided_keys: usize| Judgement {
            undecided_keys,
            undecided: vec![
                Undecided {
                    key: Some("\"x\"".to_owned()),
                    operations: 7,
                    why: ExhaustedResource::Time,
                    reached_line: None,
                };
                undecided_keys
            ],
            ..Judgement::undecided(ModelKind::Register)
        };
        let mut findings = OpFindings::new("linearizable");
        let parts = [part(2), part(1), part(0)];
        report(&context, parts.iter(), 1_000_000_000, &mut findings);
        let result = findings.finish(String::new());
        assert_eq!(result.verdict(), Verdict::Undecided);
        let reason = &result.undecided[0];
        let wanted = "3 keys could not be decided within 1 s of CPU time";
        assert!(reason.starts_with(wanted), "{reason}");
        assert!(reason.contains("the first with 7 operations of \"x\""));
    }
}
