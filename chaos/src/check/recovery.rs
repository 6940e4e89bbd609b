//! Measures how the plan's own traffic resumed after a heal.

use super::CheckBase;
use crate::saved::history::Injection;

/// Allowance for the pacing of a load, when two recoveries are compared.
const RECOVERY_MARGIN_US: u64 = 500_000;

impl CheckBase<'_> {
    /// Whether a trigger fired again so shortly before the end of the traffic that no acknowledgement could be expected
    /// afterwards, judging by the fault's other recoveries. A plan cannot prevent such a firing, nor time the first firing at a call.
    pub(crate) fn is_late_firing(&self, injection: &Injection) -> bool {
        let rearms = self.fault_of(injection).is_some_and(|it| it.rearms());
        let is_unanswered = |at_us| self.gaps.next_ack_us(at_us).is_none();
        let is_at_call = injection.call().is_some();
        if !(rearms || is_at_call) || !injection.healed_us().is_some_and(is_unanswered) {
            return false;
        }
        let firings = || {
            self.injections
                .iter()
                .filter(|it| it.fault == injection.fault)
        };
        let recoveries = firings().filter_map(|firing| self.ack_recovery_us(firing));
        let slowest_us = recoveries.max().or(is_at_call.then_some(0));
        let (Some(slowest_us), Some(last)) = (slowest_us, firings().next_back()) else {
            return false;
        };
        let usual_us = slowest_us.max(self.restart_readiness(last).ready_us.unwrap_or(0));
        self.required_after_us(last) <= 2 * usual_us + RECOVERY_MARGIN_US
    }

    /// Time from an injection's heal until an acknowledgement was last required.
    fn required_after_us(&self, injection: &Injection) -> u64 {
        let last_us = self.gaps.ack_required.last().map_or(0, |span| span.1);
        last_us.saturating_sub(injection.healed_us().unwrap_or(u64::MAX))
    }

    /// Time from the first request that required an acknowledgement after an injection's heal to the next acknowledgement.
    pub(crate) fn ack_recovery_us(&self, injection: &Injection) -> Option<u64> {
        let from_us = self.gaps.next_required_us(injection.healed_us()?)?;
        Some(self.gaps.next_ack_us(from_us)? - from_us)
    }
}
