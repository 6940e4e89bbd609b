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
}

/// The failed `cas` operations that mismatches hardly explain.
pub(super) fn suspects<'a>(context: &Context<'a>) -> Vec<&'a Operation> {
    let mut operations = Vec::from_iter(&context.history.asked.operations);
    operations.order_by(|it| it.returned_us);
    let (mut values, mut open, mut closed) =
        (HashMap::new(), BTreeMap::<_, Series>::new(), Vec::new());
    for operation in operations {
        let elements = context
            .history
            .asked
            .values
            .list(operation.value)
            .unwrap_or_default();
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
                closed.extend(open.remove(&operation.key));
            }
        }
    }
    let all = closed.into_iter().chain(open.into_values());
    all.flat_map(|series| {
        let is_unlikely = series.should_have_matched || series.failures.len() > MAX_MISMATCHES;
        series
            .failures
            .into_iter()
            .filter(move |it| is_unlikely || is_cas_error(context, it))
    })
    .collect()
}
