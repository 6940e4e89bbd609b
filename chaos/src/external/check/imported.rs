//! Checks a history that was imported from another tool, or exported from a run.

use super::{Context, claimed, error_rate, operations, reads_observed, rows, workload};
use crate::check::{CheckReport, EvidenceGap, Examination, Relevance, common_rows};
use crate::saved::result::ReasonCode::{KeysUnread, NothingCompared, TooManyErrors};
use crate::saved::result::{CheckId, CheckResult, Conclusion, Outcome, RunResult};
use crate::workload::{Model, Workload};

/// Checks an imported history, of which only the operations and their workload are known. A history in which no
/// check made a comparison is inconclusive.
pub fn judge_operations(context: &Context, requested: &Workload) -> RunResult {
    let mut checks = match requested {
        Workload::Planned(_) => workload(context),
        Workload::Foreign(_) => operations(context, requested),
    };
    if context.plan.workload == Model::Counter
        && context.workload.is_linearizable()
        && !context.workload.is_run()
    {
        // `stale` checks every read, so no final read is needed (as in Jepsen's `counter` checker).
        let open = |check: &&mut CheckResult| {
            check.id() == CheckId::Lost && check.outcome == Outcome::Inconclusive
        };
        for check in checks.iter_mut().filter(open) {
            check.skip(check.evidence.clone());
        }
    }
    let gaps = untested_checks(context, requested, &checks);
    if gaps.is_empty() && checks.iter().all(CheckResult::passes) {
        checks.extend(exported_traffic(context));
    }
    let mut reports = Vec::from_iter(checks.into_iter().map(CheckReport::from));
    for report in &mut reports {
        forget_times(context, &mut report.result);
    }
    let rows = RunResult {
        traffic: rows::traffic(context),
        clients: rows::clients(context),
        errors: rows::errors(context),
        windows: Vec::new(),
        ..common_rows(context)
    };
    let mut examination = Examination::new(context, rows, reports);
    examination.case.gaps = gaps;
    examination.conclude()
}

fn untested_checks(
    context: &Context,
    requested: &Workload,
    checks: &[CheckResult],
) -> Vec<EvidenceGap> {
    let gap = |check: &CheckResult, text: &str| EvidenceGap {
        check: check.id(),
        reason: NothingCompared,
        text: text.to_owned(),
        relevance: Relevance::IfChecksPass,
    };
    if (checks.iter()).all(|check| check.outcome == Outcome::NotJudged) {
        // The reason of the first check is as good as any other.
        return Vec::from_iter(checks.first().map(|first| gap(first, &first.evidence)));
    }
    let is_planned = matches!(requested, Workload::Planned(_));
    if is_planned && let Some(gap) = claimed::gap(context, checks.iter()) {
        return vec![gap];
    }
    // The other Jepsen checkers of sets judge a read whenever it was made.
    let needs_later_read = is_planned || requested.model() != Model::Set;
    if !needs_later_read || !claimed::reads_precede_writes(context) {
        return Vec::new();
    }
    let holding = (checks.iter()).filter(|check| check.outcome == Outcome::Holds);
    Vec::from_iter(holding.map(|check| gap(check, "nothing was read after a write")))
}

/// The `traffic` check of an exported run that tested next to nothing.
fn exported_traffic(context: &Context) -> Option<CheckResult> {
    let (reason, text) = match error_rate::excess(context, context.exported_faults_us.clone()?) {
        Some(text) => (TooManyErrors, text),
        None => (KeysUnread, reads_observed::unread_registers(context)?),
    };
    let check = CheckResult::new(CheckId::Traffic, Conclusion::Inconclusive(reason), text);
    Some(check.with_comparisons(0))
}

/// Removes the times that mean nothing outside a run.
fn forget_times(context: &Context, check: &mut CheckResult) {
    for violation in &mut check.violations {
        // The faults that were active at that time are unknown.
        violation.at_us = None;
    }
    if let Some(damage) = &mut check.damage
        && !context.history.asked.is_timed()
    {
        (damage.from_us, damage.to_us) = (None, None);
        (damage.observed_us, damage.first_observed_us) = (None, None);
    }
}
