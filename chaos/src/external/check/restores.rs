//! Requires evidence that each restore brought data back, and reports which writes it was allowed to undo.

use paxosctl_judge::workloads::OpKind;
use paxosctl_text::{count, timestamp};

use super::context::Context;
use crate::check::{EvidenceGap, Relevance};
use crate::run::restores::completed;
use crate::saved::result::ReasonCode::NoDataAcrossFault;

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
        format!(
            "{} was allowed to undo {}, from the start of its backup at {} until {}",
            injection.describe(),
            count(writes.count() as u64, "acknowledged write"),
            timestamp(restore.backup_us),
            timestamp(restore.ended_us)
        )
    });
    notes.collect()
}
