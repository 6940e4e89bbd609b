//! Requires evidence that each restore brought data back, and reports which writes it was allowed to undo.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::workloads::{OpKind, Restore};
use paxosctl_text::{count, timestamp};

use super::context::Context;
use crate::check::{EvidenceGap, Relevance};
use crate::run::restores::completed;
use crate::saved::result::ReasonCode::NoDataAcrossFault;
use crate::workload::ModelExt;

/// The gaps of a run in which the restore of an empty backup would not have shown.
pub(super) fn gaps(context: &Context) -> Vec<EvidenceGap> {
    let restores = completed(context.plan, &context.injections);
    let mut untested = restores.iter();
    let Some((injection, _)) = untested.find(|(_, it)| !it.is_tested(&context.workload)) else {
        return Vec::new();
    };
    let text = format!(
        "nothing that was written before the backup was read after {}, so an empty backup would not show: write before the backup, and \
         leave some of those keys unchanged",
        injection.describe()
    );
    let checks = context.claim.deciding_checks(context.plan.workload);
    let gaps = checks.into_iter().map(|check| EvidenceGap {
        check,
        reason: NoDataAcrossFault,
        text: text.clone(),
        relevance: Relevance::Always,
    });
    gaps.collect()
}

pub(super) fn notes(context: &Context) -> Vec<String> {
    let restores = completed(context.plan, &context.injections).into_iter();
    let notes = restores.map(|(injection, restore)| {
        let operations = context.history.asked.operations.iter();
        let writes = operations
            .filter(|op| op.is_ok() && op.function != OpKind::Read && restore.overlaps(op));
        let unverified = match overwritten_keys(context, &restore) {
            0 => String::new(),
            keys => format!(
                "; {} could not be verified, because a write preceded the first read after it",
                count(keys as u64, "register")
            ),
        };
        format!(
            "{} was allowed to undo {}, from the start of its backup at {} until {}{unverified}",
            injection.describe(),
            count(writes.count() as u64, "acknowledged write"),
            timestamp(restore.backup_us),
            timestamp(restore.ended_us)
        )
    });
    notes.collect()
}

/// The number of the plan's registers that the backup had to hold, and that were written after the restore before they were read.
fn overwritten_keys(context: &Context, restore: &Restore) -> usize {
    if !context.plan.workload.spec().checks.replaces_data {
        return 0;
    }
    let (mut saved, mut overwritten) = (BTreeSet::new(), BTreeSet::new());
    let mut first_reads_us = BTreeMap::new();
    let operations = context.history.asked.operations.iter();
    for op in operations.filter(|op| op.is_ok() && !context.is_probe(op)) {
        if op.function == OpKind::Read {
            if op.called_us > restore.ended_us {
                let first_us = first_reads_us.entry(op.key).or_insert(op.returned_us);
                *first_us = op.returned_us.min(*first_us);
            }
        } else if op.returned_us < restore.backup_us {
            saved.insert(op.key);
        } else if op.returned_us > restore.ended_us
            && (first_reads_us.get(&op.key)).is_none_or(|read_us| op.called_us < *read_us)
        {
            overwritten.insert(op.key);
        }
    }
    saved.intersection(&overwritten).count()
}
