//! What checks find that judge by the servers' logs.

use super::context::Context;
pub(crate) use crate::check::Findings;
use crate::report::CountedCheck;

impl Findings<'_> {
    /// Notes that so many of all these lie beyond the end of the logs. Where a fault may have taken
    /// that end ([`Context::lost_end`]) nobody is to blame, but nothing is proved either.
    pub fn beyond(&mut self, context: &Context, number: u64, all: &str) {
        if let Some(why) = context.lost_end.as_ref().filter(|_| number > 0) {
            self.undecided(format!(
                "{number} of {all} beyond the end of the logs: {why}"
            ));
        }
    }

    /// The result of a check that judges by the servers' logs: without any there was nothing to judge.
    pub fn finish_by_logs(
        self,
        context: &Context,
        comparisons: u64,
        evidence: String,
    ) -> CountedCheck {
        if self.is_silent() && !context.has_logs() {
            return self.not_judged("no log was read");
        }
        self.finish(comparisons, evidence)
    }
}
