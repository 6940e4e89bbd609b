//! Finds the `cas` operations that probably failed because no server evaluated them. Clients report a mismatch as `fail` too, so such a
//! failure can prevent a pass, but proves no outage.

use std::collections::{BTreeMap, HashMap, HashSet};

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::Operation;

use super::context::is_failed_cas;
use super::error_rate::MAX_CHARS;
use super::{Context, error_rate};
use crate::workload::interner::ValueId;
use crate::workload::{OpKind, Outcome};

/// A healthy register rarely has more consecutive mismatches.
const MAX_MISMATCHES: usize = 4;
/// A number in an error text that takes more values than this is no status code.
const MAX_CODES: usize = 4;

/// Whether a `cas` failed with a known error, or with the text of a failed read or write.
pub(super) fn is_cas_error(context: &Context, operation: &Operation) -> bool {
    is_failed_cas(operation)
        && context
            .cas_errors
            .get_or_init(|| error_texts(context))
            .contains(&operation.error)
}

fn error_texts(context: &Context) -> HashSet<ValueId> {
    let operations = context.history.asked.operations.iter();
    let mut failures =
        Vec::from_iter(operations.filter(|it| it.outcome == Outcome::Fail && !it.error.is_null()));
    let mut seen = HashSet::new();
    failures.retain(|it| seen.insert((it.error, is_failed_cas(it))));
    failures.retain(|it| !is_failed_cas(it) || error_rate::is_error(context, it));
    failures.iter().map(|it| it.error).collect()
}

/// The failed `cas` operations on one key since its last acknowledged write.
#[derive(Default)]
struct Series<'a> {
    failures: Vec<&'a Operation>,
    /// Whether one of them expected the key's last observed value.
    should_have_matched: bool,
    /// The time between the acknowledged writes before and after the series, if both exist.
    ack_interval_us: Option<u64>,
}

/// The failed `cas` operations that mismatches hardly explain.
pub(super) fn suspects<'a>(context: &Context<'a>, limit_us: u64) -> Vec<&'a Operation> {
    let all = series(context);
    let mismatches = mismatch_texts(context, &all, limit_us);
    let mut suspects = Vec::new();
    for series in all {
        let is_unlikely = series.should_have_matched || series.failures.len() > MAX_MISMATCHES;
        suspects.extend(series.failures.into_iter().filter(|it| {
            is_unlikely || is_cas_error(context, it) || !mismatches.contains(&it.error)
        }));
    }
    suspects
}

fn series<'a>(context: &Context<'a>) -> Vec<Series<'a>> {
    let history = &context.history.asked;
    let mut operations = Vec::from_iter(&history.operations);
    operations.order_by(|it| it.returned_us);
    let (mut values, mut acks_us) = (HashMap::new(), HashMap::new());
    let (mut open, mut closed) = (BTreeMap::<_, Series>::new(), Vec::new());
    for operation in operations {
        let elements = history.values.list(operation.value).unwrap_or_default();
        let (expected, new) = match (operation.function, elements) {
            (OpKind::Cas, &[from, to]) => (from, to),
            _ => (operation.value, operation.value),
        };
        if is_failed_cas(operation) {
            let series = open.entry(operation.key).or_default();
            series.failures.push(operation);
            series.should_have_matched |= values
                .get(&operation.key)
                .map_or(expected.is_null(), |it| *it == expected);
        } else if operation.is_ok() {
            values.insert(operation.key, new);
            if operation.function != OpKind::Read {
                let previous_us = acks_us.insert(operation.key, operation.returned_us);
                closed.extend(open.remove(&operation.key).map(|series| Series {
                    ack_interval_us: previous_us.map(|it| operation.returned_us - it),
                    ..series
                }));
            }
        }
    }
    closed.extend(open.into_values());
    closed
}

/// The texts that say `mismatch`, or that have the pattern of a failure on a healthy key: one before the first fault, between
/// two acknowledged writes within the limit. No outage above the limit can produce such a failure.
fn mismatch_texts(context: &Context, all: &[Series], limit_us: u64) -> HashSet<ValueId> {
    let values = &context.history.asked.values;
    let texts: HashMap<_, _> = (all.iter().flat_map(|it| &it.failures))
        .map(|it| (it.error, values.display_plain(it.error, MAX_CHARS)))
        .collect();
    let patterns = patterns(&texts);
    let faults_us = context.history.fault_intervals_us();
    let first_fault_us = faults_us.first().map_or(u64::MAX, |it| it.0);
    let healthy: HashSet<_> = all
        .iter()
        .filter(|it| it.ack_interval_us.is_some_and(|it| it <= limit_us))
        .flat_map(|it| &it.failures)
        .filter(|it| it.returned_us < first_fault_us)
        .map(|it| &patterns[&it.error])
        .collect();
    texts
        .iter()
        .filter(|(id, text)| {
            text.to_lowercase().contains("mismatch") || healthy.contains(&patterns[id])
        })
        .map(|it| *it.0)
        .collect()
}

/// Splits each text into its wording and its status codes. Numbers that quote keys or values are dropped.
fn patterns(texts: &HashMap<ValueId, String>) -> HashMap<ValueId, (String, Vec<&str>)> {
    let wording = |text: &str| text.replace(char::is_numeric, "");
    let mut seen: HashMap<_, HashSet<&str>> = HashMap::new();
    for text in texts.values() {
        for (position, number) in numbers(text).enumerate() {
            let key = (wording(text), position);
            seen.entry(key).or_default().insert(number);
        }
    }
    let patterns = texts.iter().map(|(id, text)| {
        let codes = numbers(text)
            .enumerate()
            .filter(|(position, _)| seen[&(wording(text), *position)].len() <= MAX_CODES);
        (*id, (wording(text), codes.map(|it| it.1).collect()))
    });
    patterns.collect()
}

fn numbers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_numeric())
        .filter(|it| !it.is_empty())
}
