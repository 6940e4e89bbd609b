//! Finds the `cas` operations that probably failed because no server evaluated them. Clients report a mismatch as `fail` too, so such a
//! failure can prevent a pass, but proves no outage.

use std::collections::{BTreeMap, HashMap, HashSet};

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::Operation;

use super::context::is_failed_cas;
use super::{Context, error_rate};
use crate::workload::interner::ValueId;
use crate::workload::{OpKind, Outcome};

/// A healthy register rarely has more consecutive mismatches.
const MAX_MISMATCHES: usize = 4;
/// A number that takes more values than this in the texts of mismatches is no status code.
const MAX_CODES: usize = 4;
/// The phrase by which a client declares a mismatch.
const MISMATCH: &str = "cas mismatch";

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
    /// The times of the acknowledged writes before and after the series, if both exist.
    acks_us: Option<(u64, u64)>,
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
                    acks_us: previous_us.map(|it| (it, operation.returned_us)),
                    ..series
                }));
            }
        }
    }
    closed.extend(open.into_values());
    closed
}

/// The texts that declare a mismatch. If there are none, the texts that resemble a failure on a healthy key: one between two acknowledged
/// writes within the limit, outside faults and their recoveries. No outage above the limit can produce such a failure.
fn mismatch_texts(context: &Context, all: &[Series], limit_us: u64) -> HashSet<ValueId> {
    let values = &context.history.asked.values;
    let mut texts = HashMap::new();
    for failure in all.iter().flat_map(|it| &it.failures) {
        texts
            .entry(failure.error)
            .or_insert_with(|| values.display_plain(failure.error, usize::MAX));
    }
    let select = |is_mismatch: &dyn Fn(&str) -> bool| -> HashSet<ValueId> {
        let mismatches = texts.iter().filter(|it| is_mismatch(it.1));
        mismatches.map(|it| *it.0).collect()
    };
    let declared = select(&|it| it.to_lowercase().contains(MISMATCH));
    if !declared.is_empty() {
        return declared;
    }
    let faults_us = context.history.fault_intervals_us();
    let mut healthy = Templates::default();
    for series in all {
        let Some((from_us, _)) = series.acks_us.filter(|it| it.1 - it.0 <= limit_us) else {
            continue;
        };
        let next_fault = faults_us
            .iter()
            .find(|it| it.1.saturating_add(limit_us) >= from_us);
        let next_fault_us = next_fault.map_or(u64::MAX, |it| it.0);
        for failure in &series.failures {
            if from_us <= failure.called_us && failure.returned_us < next_fault_us {
                healthy.insert(&texts[&failure.error]);
            }
        }
    }
    select(&|it| healthy.matches(it))
}

/// Error texts by their wording, each with the values of its numbers.
#[derive(Default)]
struct Templates<'a>(HashMap<Vec<&'a str>, Vec<HashSet<&'a str>>>);

impl<'a> Templates<'a> {
    fn insert(&mut self, text: &'a str) {
        let seen = self.0.entry(wording(text)).or_default();
        for (position, number) in numbers(text).enumerate() {
            if position == seen.len() {
                seen.push(HashSet::new());
            }
            seen[position].insert(number);
        }
    }

    /// Whether a text has a known wording and known status codes. Numbers that quote keys or values may differ.
    fn matches(&self, text: &str) -> bool {
        self.0.get(&wording(text)).is_some_and(|seen| {
            numbers(text).enumerate().all(|(position, number)| {
                seen.get(position)
                    .is_some_and(|it| it.len() > MAX_CODES || it.contains(number))
            })
        })
    }
}

fn wording(text: &str) -> Vec<&str> {
    let words = text.split(char::is_numeric);
    words.filter(|it| !it.is_empty()).collect()
}

fn numbers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_numeric())
        .filter(|it| !it.is_empty())
}
