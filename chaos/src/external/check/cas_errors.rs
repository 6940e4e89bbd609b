//! Distinguishes a `cas` that no server evaluated from one that found another value. Clients report both as `fail`, so only the error
//! text differs. Such a failure can therefore prevent a pass, but proves no outage.

use std::collections::{HashMap, HashSet};

use paxosctl_judge::workloads::Operation;

use super::Context;
use super::context::is_failed_cas;
use super::error_rate::{self, MAX_CHARS};
use crate::workload::interner::ValueId;
use crate::workload::{OpKind, Outcome};

/// A number in an error text that takes more values than this is no status code.
const MAX_CODES: usize = 4;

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
    let texts = Vec::from_iter(
        others
            .iter()
            .map(|it| history.values.display_plain(it.error, MAX_CHARS)),
    );
    let patterns = patterns(&texts);
    let others = others.iter().zip(&patterns);
    let first_fault_us = context
        .history
        .fault_intervals_us()
        .iter()
        .map(|it| it.0)
        .min();
    let early = others
        .clone()
        .filter(|(it, _)| Some(it.returned_us) < first_fault_us);
    let mismatches: HashSet<_> = early.map(|it| it.1).collect();
    let new = others.filter(|(_, pattern)| !mismatches.is_empty() && !mismatches.contains(pattern));
    errors
        .iter()
        .chain(new.map(|it| it.0))
        .map(|it| it.error)
        .collect()
}

/// Splits each text into its wording and its status codes. Numbers that quote keys or values are dropped.
fn patterns(texts: &[String]) -> Vec<(String, Vec<&str>)> {
    let wording = |text: &str| text.replace(char::is_numeric, "");
    let mut seen: HashMap<_, HashSet<&str>> = HashMap::new();
    for text in texts {
        for (position, number) in numbers(text).enumerate() {
            seen.entry((wording(text), position))
                .or_default()
                .insert(number);
        }
    }
    let patterns = texts.iter().map(|text| {
        let codes = numbers(text)
            .enumerate()
            .filter(|(position, _)| seen[&(wording(text), *position)].len() <= MAX_CODES);
        (wording(text), codes.map(|it| it.1).collect())
    });
    patterns.collect()
}

fn numbers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_numeric())
        .filter(|it| !it.is_empty())
}
