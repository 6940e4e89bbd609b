//! Locates the lost writes of a set, log or queue among those that survived.

use std::collections::HashSet;

use paxosctl_judge::workloads::{Checked, Operation};

use super::context::Context;
use crate::saved::result::{CheckId, Loss};

const MAX_RANGES: usize = 8;
/// More characters than a `u64` has.
const MAX_ELEMENT_CHARS: usize = 24;

/// `None` unless the check found lost elements, and decided on all others.
pub(super) fn find(context: &Context, checked: &Checked) -> Option<Loss> {
    let is_applicable = CheckId::named(checked.property) == CheckId::Lost
        && checked.undecided.is_empty()
        // The writes that a restore undid would count as survivors.
        && context.restores().is_empty()
        && context.workload.model.is_collection();
    let impact = checked
        .impact()
        .filter(|it| is_applicable && !it.amount.is_lower_bound)?;
    let lost = || {
        impact
            .affected
            .iter()
            .map(|&index| context.workload.operation(index))
    };
    let acks_us = || lost().filter(|op| op.is_ok()).map(|op| op.returned_us);
    let (first_us, last_us) = acks_us().min().zip(acks_us().max())?;
    let function = lost().next()?.function;
    let keys: HashSet<_> = lost().map(|op| op.key).collect();
    let affected: HashSet<u32> = impact.affected.iter().copied().collect();
    let survivors = |is_wanted: &dyn Fn(&Operation) -> bool| {
        let all = (0..).zip(&context.history.asked.operations);
        let writes = all.filter(|(_, op)| op.is_ok() && op.function == function && is_wanted(op));
        writes
            .filter(|(index, _)| !affected.contains(index))
            .count() as u64
    };
    let faults = context.injections.iter().filter(|it| it.was_attempted());
    let fault_us = faults.map(|it| it.begun_us()).min().unwrap_or(0);
    let values = &context.history.asked.values;
    let elements = lost().map(|op| values.display(op.value, MAX_ELEMENT_CHARS).parse().ok());
    let elements: Option<Vec<u64>> = elements.collect();
    let mut elements = elements.filter(|_| keys.len() == 1).unwrap_or_default();
    elements.sort_unstable();
    let mut ranges = elements
        .chunk_by(|a, b| b - a <= 1)
        .map(|run| [run[0], run[run.len() - 1]]);
    Some(Loss {
        ranges: ranges.by_ref().take(MAX_RANGES).collect(),
        more_ranges: ranges.count() as u64,
        survivors_before: survivors(&|op| op.returned_us < first_us),
        survivors_between: survivors(&|op| (first_us..=last_us).contains(&op.returned_us)),
        survivors_until_fault: survivors(&|op| {
            last_us < op.called_us && op.returned_us < fault_us && keys.contains(&op.key)
        }),
    })
}
