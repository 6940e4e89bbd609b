//! The failure rate on which a kept plan's number of runs is based.
//!
//! A minimization runs plans concurrently, and CI runs them one at a time. Load widens many races, so in real time the rate of the
//! minimization is used only if the bug can no longer be measured.

use std::ops::Range;

use paxosctl_engine::shrink::FailureRate;

use crate::program::exit::Failure;

/// The seeds of a measurement, unless the user chooses their number.
pub(super) const DEFAULT_RUNS: u32 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Estimate {
    /// The rate applies to the runs of a CI job.
    Representative(FailureRate),
    /// The rate of the minimization. The plan no longer fails.
    Unconfirmed(FailureRate),
    /// The rate of serial runs, which failed at most half as often as the concurrent ones.
    NeedsLoad(FailureRate),
}

impl Estimate {
    /// Measures a real-time plan whose minimization had the rate `known`. `measure` takes offsets from the plan's seed, and a number of jobs.
    pub fn in_real_time(
        known: FailureRate,
        jobs: usize,
        measure: impl Fn(Range<u32>, usize) -> Result<FailureRate, Failure>,
    ) -> Result<Estimate, Failure> {
        let mut decided = 0;
        // Concurrent runs show sooner whether the bug is still there.
        for first in (1..=DEFAULT_RUNS).step_by(jobs) {
            let batch = measure(first..first + jobs as u32, jobs)?;
            decided += batch.runs;
            if batch.failed > 0 {
                let serial = measure(1..DEFAULT_RUNS + 1, 1)?;
                return Ok(
                    match 2 * serial.failed * known.runs <= known.failed * serial.runs {
                        true => Estimate::NeedsLoad(serial),
                        false => Estimate::Representative(serial),
                    },
                );
            }
        }
        match decided {
            0 => Err(undecided()),
            _ => Ok(Estimate::Unconfirmed(known)),
        }
    }

    pub fn rate(self) -> FailureRate {
        match self {
            Estimate::Representative(rate)
            | Estimate::Unconfirmed(rate)
            | Estimate::NeedsLoad(rate) => rate,
        }
    }

    pub fn caveat(self) -> Option<&'static str> {
        match self {
            Estimate::Representative(_) => None,
            Estimate::Unconfirmed(_) => Some(
                "It did not fail again, so this rate is from the minimization, whose load may have raised it. \
                 To measure it without load, keep the plan while the bug is present.",
            ),
            Estimate::NeedsLoad(_) => Some(
                "It failed more often beside other runs, so the bug may need a busy machine. \
                 Run the plan with `--jobs`, or look for the bug with `explore --sim`.",
            ),
        }
    }
}

pub(super) fn undecided() -> Failure {
    Failure::Cluster(
        "no run was decided: the machine is too busy, or the system acknowledged nothing"
            .to_owned(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undecided_runs_do_not_show_a_fix() {
        let [known, none] = [9, 0].map(|runs| FailureRate { failed: runs, runs });
        assert!(Estimate::in_real_time(known, 4, |_, _| Ok(none)).is_err());
    }

    #[test]
    fn serial_runs_decide_while_the_bug_is_present() {
        let rate = |failed| FailureRate { failed, runs: 10 };
        for (failing_offset, serial, expected) in [
            (1, 5, Estimate::Representative(rate(5))),
            (1, 4, Estimate::NeedsLoad(rate(4))),
            (10, 0, Estimate::NeedsLoad(rate(0))),
            (99, 0, Estimate::Unconfirmed(rate(9))),
        ] {
            let estimate = Estimate::in_real_time(rate(9), 4, |offsets, jobs| match jobs {
                1 => Ok(rate(serial)),
                _ => Ok(rate(offsets.contains(&failing_offset).into())),
            });
            assert_eq!(estimate.ok(), Some(expected));
        }
    }
}
