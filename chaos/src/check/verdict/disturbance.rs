//! Disturbances: what the test or the machine did to a system, and for which the system is not blamed.
//!
//! A violation that a disturbance explains is withdrawn. It stays visible in [`CheckResult::withdrawn`], and never
//! counts as a violation.

use crate::plan::Expect;
use crate::saved::result::{CheckResult, ReasonCode};

type Explanation<'a> = Box<dyn Fn(&CheckResult) -> Option<String> + 'a>;

/// A possible cause of violations other than a bug.
pub(crate) struct Disturbance<'a> {
    reason: ReasonCode,
    explain: Explanation<'a>,
    began_us: Option<u64>,
    spares_expected: bool,
    spares_accompanied: bool,
}

impl<'a> Disturbance<'a> {
    /// `explain` receives a violated check, and describes the disturbance if it may have caused all of the violations. The
    /// check's evidence then becomes `{damage}, but {description}`.
    pub fn new(
        reason: ReasonCode,
        explain: impl Fn(&CheckResult) -> Option<String> + 'a,
    ) -> Disturbance<'a> {
        Disturbance {
            reason,
            explain: Box::new(explain),
            began_us: None,
            spares_expected: false,
            spares_accompanied: false,
        }
    }

    /// Spares the checks whose first violation had been observed by this time.
    pub fn beginning_at(self, at_us: u64) -> Disturbance<'a> {
        Disturbance {
            began_us: Some(at_us),
            ..self
        }
    }

    /// Spares the violations that the plan expects.
    pub fn sparing_expected(self) -> Disturbance<'a> {
        Disturbance {
            spares_expected: true,
            ..self
        }
    }

    /// Spares a violation if that of another check stands too, and so decides the run.
    pub fn sparing_accompanied(self) -> Disturbance<'a> {
        Disturbance {
            spares_accompanied: true,
            ..self
        }
    }

    fn excuse(&self, check: &CheckResult, expect: &Expect) -> Option<(ReasonCode, String)> {
        let is_earlier = (self.began_us).is_some_and(|at_us| check.observed_us() <= at_us);
        if is_earlier || (self.spares_expected && expect.accepts(&check.property)) {
            return None;
        }
        Some((self.reason, (self.explain)(check)?))
    }
}

/// Makes each violated check inconclusive that a disturbance explains. Of several, the first in the table of reasons is reported.
pub(super) fn withdraw(checks: &mut [CheckResult], disturbances: &[Disturbance], expect: &Expect) {
    withdraw_for(
        checks,
        disturbances
            .iter()
            .filter(|cause| !cause.spares_accompanied),
        expect,
    );
    if checks.iter().filter(|check| check.is_violated()).count() == 1 {
        withdraw_for(
            checks,
            disturbances.iter().filter(|cause| cause.spares_accompanied),
            expect,
        );
    }
}

fn withdraw_for<'a, 'b: 'a>(
    checks: &mut [CheckResult],
    disturbances: impl Iterator<Item = &'a Disturbance<'b>> + Clone,
    expect: &Expect,
) {
    for check in checks.iter_mut().filter(|check| check.is_violated()) {
        let excuses = (disturbances.clone()).filter_map(|cause| cause.excuse(check, expect));
        if let Some((reason, text)) = excuses.min() {
            check.withdraw(reason, &text);
        }
    }
}
