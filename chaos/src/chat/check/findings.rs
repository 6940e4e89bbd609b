//! Result helpers for checks that depend on the servers' logs.

use super::context::ChatContext;
pub(crate) use crate::check::Findings;
use crate::saved::result::CheckResult;

impl Findings<'_> {
    /// Records that `number` of `all` items lie beyond the end of the logs. If a fault may have lost that tail
    /// ([`ChatContext::lost_tail`]), the check is inconclusive rather than failed.
    pub fn report_past_log_end(&mut self, context: &ChatContext, number: u64, all: &str) {
        if let Some((code, reason)) = context.lost_tail.as_ref().filter(|_| number > 0) {
            self.undecided(
                *code,
                format!("{number} of {all} beyond the end of the logs: {reason}"),
            );
        }
    }

    /// Finishes a check that depends on the servers' logs, which is skipped if no log was read.
    pub fn finish_if_logs_read(
        self,
        context: &ChatContext,
        comparisons: u64,
        summary: String,
    ) -> CheckResult {
        if self.is_silent() && !context.has_logs() {
            return self.skipped("no log was read");
        }
        self.finish(comparisons, summary)
    }
}
