//! Keeps a limit on outages from holding only because every client was waiting for a read, and so sent no write.

use super::Context;
use crate::check::{recovery, unavailable};
use crate::result::{CheckResult, Outcome};

/// Makes the checks inconclusive that would be violated if reads counted. A write might have succeeded, so they prove no violation.
pub(super) fn qualify(context: &Context, checks: &mut [CheckResult]) {
    let expect = &context.plan.expect;
    if expect.unavailable_max.or(expect.recovered_within).is_none() {
        return;
    }
    let with_reads = context.with_reads();
    let redone = [
        unavailable::check(&with_reads),
        recovery::check(&with_reads),
    ];
    for redone in redone.iter().flatten() {
        if let Some(violation) = redone.violations.first()
            && let Some(check) = checks.iter_mut().find(|it| it.property == redone.property)
            && super::would_pass(std::slice::from_ref(check))
        {
            let reason = format!(
                "unanswered reads may hide an outage of writes: {}",
                violation.message
            );
            check.downgrade(Outcome::Inconclusive, reason);
        }
    }
}
