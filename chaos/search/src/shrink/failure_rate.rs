//! The measured failure rate of a plan that fails only sometimes.

use std::fmt;

use paxosctl_engine::wilson;

/// Number of failures among repeated runs of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FailureRate {
    pub failed: u32,
    pub runs: u32,
}

/// `fails in 7 of 10 runs: 70.0% (95% interval 39.7% to 89.2%)`
impl fmt::Display for FailureRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FailureRate { failed, runs } = *self;
        if runs == 0 {
            return f.write_str("was not rerun");
        }
        let rate = wilson::rate(failed as usize, runs as usize);
        write!(f, "fails in {failed} of {runs} runs: {rate}")
    }
}
