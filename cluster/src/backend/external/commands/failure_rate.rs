//! Compares the rate at which a short load command fails after the faults with its earlier rate, as the closing phase does for clients.

use std::time::Duration;

use paxosctl_engine::saved::record::{ErrorCount, LastingErrors};

use paxosctl_engine::run::closing::error_rate::{
    CumulativeSum, FIRST_OPERATIONS, LoadErrors, Route,
};

/// A command does not say which server it has used.
const ROUTE: Route = (None, true);

#[derive(Debug, Default)]
pub(super) struct FailureRate {
    errors: LoadErrors,
    /// The number of successes in a row, and the monotonic time of the latest fault before them.
    streak: (u32, Duration),
    /// Whether an execution has failed after a success, since the latest fault. The failures before a late recovery are no rate.
    has_relapsed: bool,
    /// Set while the command is repeated, until its rate is back.
    sum: Option<CumulativeSum>,
}

impl FailureRate {
    /// Adds an execution that ended with `error`, or else succeeded. `last_fault` is zero before the first fault.
    pub fn record(&mut self, error: Option<String>, last_fault: Duration) {
        let is_error = error.is_some();
        self.errors.record(ROUTE, is_error, !last_fault.is_zero());
        self.errors.last_error = error.or(self.errors.last_error.take());
        let earlier = self.successes_since(last_fault);
        self.has_relapsed =
            (self.has_relapsed && self.streak.1 == last_fault) || (is_error && earlier > 0);
        self.streak = (if is_error { 0 } else { earlier + 1 }, last_fault);
        self.sum.take_if(|sum| sum.add(is_error));
    }

    fn successes_since(&self, last_fault: Duration) -> u32 {
        let (successes, since) = self.streak;
        if since == last_fault { successes } else { 0 }
    }

    /// Begins to sample, if any execution has failed: those since the last fault may be too few to show a higher rate.
    /// The successes since the last fault count already.
    pub fn begin_sampling(&mut self, last_fault: Duration) {
        if self.errors.last_error.is_some() && self.errors.earlier(&|_| true).operations > 0 {
            self.errors.resume(&|_| true);
            let mut sum = CumulativeSum::new(self.baseline().rate());
            let mut successes = 0..self.successes_since(last_fault).min(FIRST_OPERATIONS);
            self.sum = (!successes.any(|_| sum.add(false))).then_some(sum);
        }
    }

    fn baseline(&self) -> ErrorCount {
        self.errors.earlier(&|_| true).smoothed()
    }

    pub fn is_sampled(&self) -> bool {
        self.sum.is_some()
    }

    /// Ends the sampling, and describes a rate that has not come back.
    pub fn take_lasting(&mut self, name: &str) -> Option<LastingErrors> {
        self.sum.take()?;
        let errors = LastingErrors {
            may_be_misdirected: false,
            client: format!("the load command {name}"),
            earlier: self.errors.earlier(&|_| true),
            latest: self.errors.latest(&|_| true),
            error: self.errors.last_error.clone(),
        };
        (self.has_relapsed && errors.latest.exceeds(self.baseline())).then_some(errors)
    }
}
