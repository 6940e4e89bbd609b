//! Distinguishes a `cas` that no server evaluated from one that found another value. Clients report both as `fail`, so only the error
//! text differs. Such a failure can therefore prevent a pass, but proves no outage.

use std::collections::{HashMap, HashSet};

use paxosctl_judge::workloads::Operation;

use super::Context;
use super::context::is_failed_cas;
use super::error_rate::{self, MAX_CHARS};
use crate::workload::interner::ValueId;
use crate::workload::{OpKind, Outcome};

pub(super) fn is_cas_error(context: &Context, operation: &Operation) -> bool {
    is_failed_cas(operation)
        && context
            .cas_errors
            .get_or_init(|| error_texts(context))
            .contains(&operation.error)
}

/// The texts that are known errors, that reads or writes fail with too, or that differ from all mismatches before the first fault.
fn error_texts(context: &Context) -> HashSet<ValueId> {
    let history = &context.history.asked;
    let (mut firsts, mut general) = (HashMap::new(), HashSet::new());
    for failure in history
        .operations
        .iter()
        .filter(|it| it.outcome == Outcome::Fail)
    {
        if failure.function == OpKind::Cas {
            firsts.entry(failure.error).or_insert(failure);
        } else if !failure.error.is_null() {
            general.insert(failure.error);
        }
    }
    let (errors, others): (Vec<&Operation>, Vec<_>) = firsts
        .into_values()
        .partition(|it| general.contains(&it.error) || error_rate::is_error(context, it));
    // A mismatch may quote its key and values.
    let pattern = |it: &Operation| {
        history
            .values
            .display_plain(it.error, MAX_CHARS)
            .replace(char::is_numeric, "")
    };
    let first_fault_us = context
        .history
        .fault_intervals_us()
        .iter()
        .map(|it| it.0)
        .min();
    let mismatches: HashSet<String> = others
        .iter()
        .filter(|it| Some(it.returned_us) < first_fault_us)
        .map(|it| pattern(it))
        .collect();
    let new = others
        .iter()
        .filter(|it| !mismatches.is_empty() && !mismatches.contains(&pattern(it)));
    errors.iter().chain(new).map(|it| it.error).collect()
}
