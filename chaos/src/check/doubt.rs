//! Doubts: facts about a run that qualify the results of its checks.
//!
//! A source, such as starvation or a sidecar's exit, examines the unqualified results and returns a [`Doubt`] for each check that it
//! covers. [`apply`] combines the doubts, and its result does not depend on their order. docs/design/exemptions.md lists the sources.

use super::{CheckBase, FaultImpact, deviation, starvation};
use crate::check::spec::Subject;
use crate::saved::result::{CheckId, CheckResult, Outcome, ReasonCode, RunResult, ViolationKind};
use crate::under_test::ExitStatus;

/// A reason to distrust the result of one check.
#[derive(Debug, Clone)]
pub(crate) struct Doubt {
    code: ReasonCode,
    /// The name of the check that the doubt covers.
    check: String,
    effect: Effect,
    text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    BlocksPass,
    WithdrawsViolation,
}

impl Doubt {
    /// Makes a check inconclusive that holds or was skipped, unless a violation stands in the run. Such a run needs no further
    /// evidence, and a plan that expects the violation must keep its verdict. `text` becomes the evidence.
    pub fn blocking(code: ReasonCode, check: &str, text: String) -> Doubt {
        Doubt {
            code,
            check: check.to_owned(),
            effect: Effect::BlocksPass,
            text,
        }
    }

    /// Makes a violated check inconclusive. The evidence becomes `{damage}, but {text}`.
    pub fn withdrawing(code: ReasonCode, check: &str, text: String) -> Doubt {
        Doubt {
            effect: Effect::WithdrawsViolation,
            ..Doubt::blocking(code, check, text)
        }
    }
}

/// Applies the doubts. Of several that cover a check, the first in the table of reasons is reported.
pub(crate) fn apply(checks: &mut [CheckResult], doubts: &[Doubt]) {
    let find = |check: &CheckResult, effect: Effect| {
        let covering = doubts.iter();
        covering
            .filter(|doubt| doubt.effect == effect && doubt.check == check.property)
            .min_by_key(|doubt| (doubt.code, &doubt.text))
    };
    let is_violated = |check: &CheckResult| check.outcome == Outcome::Violated;
    for check in checks.iter_mut().filter(|check| is_violated(check)) {
        if let Some(doubt) = find(check, Effect::WithdrawsViolation) {
            check.withdraw(doubt.code, &doubt.text);
        }
    }
    if checks.iter().any(is_violated) {
        return;
    }
    for check in checks.iter_mut().filter(|check| check.passes()) {
        if let Some(doubt) = find(check, Effect::BlocksPass) {
            check.make_inconclusive(doubt.code, doubt.text.clone());
        }
    }
}

/// Applies a system's own `doubts` together with those that every run can have, and enters the machine's delays into the result.
/// `reads_end_us` is the end of the final reads, if the run went on after them.
pub(crate) fn qualify(
    base: &CheckBase,
    impact: &dyn FaultImpact,
    reads_end_us: Option<u64>,
    result: &mut RunResult,
    mut doubts: Vec<Doubt>,
) {
    doubts.extend(after_deviation(base, &result.checks));
    doubts.extend(starvation::doubts(base, reads_end_us, result));
    apply(&mut result.checks, &doubts);
    result.machine = starvation::delays(base, &result.checks);
    starvation::suspect(base, impact, result);
}

/// Whether any process of a server has crashed.
pub(crate) fn has_crash(base: &CheckBase) -> bool {
    let mut deaths = base.record.deaths.iter();
    !base.circumstances.shutdown_crashes.is_empty()
        || !base.circumstances.child_crashes.is_empty()
        || deaths.any(|death| (ExitStatus::parse(&death.status).crash(&death.last_lines)).is_some())
}

/// Withdraws the violations that were first observed after the run deviated from its plan. A crash or a panic is a bug under any schedule,
/// and so is a violation of the chat's safety. The deviation also prevents a pass, through `faults-bit`.
fn after_deviation(base: &CheckBase, checks: &[CheckResult]) -> Vec<Doubt> {
    let Some(deviation) = deviation::first(base) else {
        return Vec::new();
    };
    let mut deaths = base.record.deaths.iter();
    let has_crash = has_crash(base)
        || deaths.any(|death| !matches!(ExitStatus::parse(&death.status), ExitStatus::Code(_)));
    let later = checks.iter().filter(|check| {
        let is_safety = matches!(check.spec().subject, Subject::Data | Subject::Protocol);
        let is_always_a_bug = (is_safety && base.plan.system.description().is_none())
            || (has_crash && check.id() == CheckId::NodesAlive)
            || check
                .violations
                .iter()
                .any(|violation| matches!(violation.kind, ViolationKind::Panic { .. }));
        let stands = is_always_a_bug || base.plan.expect.accepts(&check.property);
        deviation.at_us < check.observed_us() && !stands
    });
    let text = || deviation.description.clone();
    let doubts =
        later.map(|check| Doubt::withdrawing(ReasonCode::Deviation, &check.property, text()));
    doubts.collect()
}
