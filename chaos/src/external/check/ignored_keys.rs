//! Recognizes a client that ignores the `key` of set, log and queue operations, as one written for a single collection
//! does. All keys then share one collection, and checking them separately would accuse a correct system.
//!
//! In a shared collection, a read of a key returns the elements of other keys as often as those were written. A server
//! that misplaces an element now and then stays far below that share, and is still accused.

use std::collections::{HashMap, HashSet};

use paxosctl_text::count;

use super::context::Context;
use crate::check::Findings;
use crate::result::CheckResult;
use crate::workload::OpKind;
use crate::workload::interner::ValueId;

/// Keys count as ignored from this fraction of the foreign elements that a shared collection would return.
const MIN_FRACTION: f64 = 0.25;

/// The inconclusive check that replaces those of the workload; `None` unless the keys were ignored.
pub(super) fn check(context: &Context) -> Option<CheckResult> {
    let (history, model) = (&context.history.asked, context.workload.model);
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
        let values = match read.function {
            OpKind::Dequeue => std::slice::from_ref(&read.value),
            _ => history.values.list(read.value).unwrap_or_default(),
        };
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
    let mut findings = Findings::new(context, "invented");
    findings.undecided(format!(
        "the client or the server ignores `key`: {foreign} of {} read were written to another key, as in {}. \
         Make the client keep one {} per key, or set `keys: 1` in the load",
        count(returned, "element"),
        context.workload.describe_op(example),
        model.as_str()
    ));
    Some(findings.finish(returned, String::new()))
}
