//! Decides which final check runs next, and what its attempts amount to. It does no I/O.
//!
//! Checks are decided in their order, as in a shell, since one may need the files of an earlier one or clean up after it.
//! A check that has failed passes only after [`CONFIRMATIONS`] successes in a row, and is violated only if it never succeeded.

use std::collections::BTreeMap;
use std::time::Duration;

/// The successes in a row that outweigh a failure.
const CONFIRMATIONS: u32 = 5;
/// The bounds of the pause between two attempts. After a failure, it grows with the time already spent.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The time for which a check is retried if it is expected to fail.
const EXPECTED_FAILURE_PERIOD: Duration = Duration::from_secs(2);
/// The most time that a check regains, beyond the time limit, of what earlier checks have used.
const MAX_REGAINED_TIME: Duration = Duration::from_secs(2);

/// The attempts after which a check is tried again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    Never,
    /// Those that decide nothing, until the time limit.
    Undecided,
    /// Also failures, but only for [`EXPECTED_FAILURE_PERIOD`] unless it has succeeded.
    Briefly,
    /// Also failures, until the time limit.
    Always,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AttemptResult {
    Success,
    Failure,
    Undecided,
    NotStarted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    Retry,
    Passed,
    /// It failed and never succeeded.
    Failed,
    /// It both failed and succeeded, and did not settle.
    Mixed,
    Undecided,
}

/// What an attempt is to show about a check that has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// That its latest success lasts.
    Confirmation,
    /// That it fails for good. A failure of this attempt is a violation.
    Accusation,
}

#[derive(Debug, Default)]
pub(super) struct Round {
    /// The undecided checks, by their indexes.
    open: BTreeMap<usize, Progress>,
}

#[derive(Debug)]
struct Progress {
    retry: Retry,
    /// The start of its first attempt.
    began_at: Option<Duration>,
    /// The end of its latest attempt.
    ended_at: Option<Duration>,
    /// Whether its latest attempt began after the time limit.
    is_late: bool,
    has_failed: bool,
    has_succeeded: bool,
    /// The successes since its latest other result.
    streak: u32,
}

impl Round {
    pub fn new(checks: impl IntoIterator<Item = (usize, Retry)>) -> Round {
        let progress = |retry| Progress {
            retry,
            began_at: None,
            ended_at: None,
            is_late: false,
            has_failed: false,
            has_succeeded: false,
            streak: 0,
        };
        let checks = checks.into_iter();
        Round {
            open: checks
                .map(|(index, retry)| (index, progress(retry)))
                .collect(),
        }
    }

    /// The first undecided check that can run.
    pub fn next(&self, can_run: impl Fn(usize) -> bool) -> Option<usize> {
        self.open.keys().copied().find(|&index| can_run(index))
    }

    /// Begins an attempt of an open check, unless it has yet to pause. The round began at `since`, and `is_late` says whether its
    /// time limit has passed.
    pub fn try_attempt(
        &mut self,
        index: usize,
        since: Duration,
        now: Duration,
        is_late: bool,
    ) -> bool {
        let progress = self.open.get_mut(&index).expect("the check is open");
        let began_at = *progress.began_at.get_or_insert(now);
        let elapsed = now - began_at;
        let is_late = is_late && elapsed >= (began_at - since).min(MAX_REGAINED_TIME);
        let pause = match progress.streak {
            0 if is_late => Duration::ZERO,
            0 => (elapsed / 4).clamp(MIN_PAUSE, MAX_PAUSE),
            _ => MIN_PAUSE,
        };
        let is_brief = progress.retry == Retry::Briefly && !progress.has_succeeded;
        progress.is_late = is_late || (is_brief && elapsed >= EXPECTED_FAILURE_PERIOD);
        progress.ended_at.is_none_or(|ended| now >= ended + pause)
    }

    /// The purpose of the attempt that has just begun. `None` for a first attempt and an ordinary retry.
    pub fn purpose(&self, index: usize) -> Option<Purpose> {
        let progress = self
            .open
            .get(&index)
            .filter(|progress| progress.has_failed)?;
        if progress.streak > 0 {
            return Some(Purpose::Confirmation);
        }
        (progress.is_late && !progress.has_succeeded).then_some(Purpose::Accusation)
    }

    pub fn end_attempt(&mut self, index: usize, result: AttemptResult, now: Duration) -> Decision {
        let progress = self.open.get_mut(&index).expect("the check is open");
        let is_success = result == AttemptResult::Success;
        progress.ended_at = Some(now);
        progress.has_failed |= result == AttemptResult::Failure;
        progress.has_succeeded |= is_success;
        progress.streak = if is_success { progress.streak + 1 } else { 0 };
        let may_retry = !progress.is_late && progress.retry != Retry::Never;
        let is_confirmed = progress.streak >= CONFIRMATIONS || !progress.has_failed;
        let decision = match result {
            AttemptResult::Success if is_confirmed => Decision::Passed,
            AttemptResult::Success => Decision::Retry,
            AttemptResult::Failure if may_retry && progress.retry != Retry::Undecided => {
                Decision::Retry
            }
            AttemptResult::Failure if progress.has_succeeded => Decision::Mixed,
            AttemptResult::Failure => Decision::Failed,
            AttemptResult::Undecided if may_retry => Decision::Retry,
            AttemptResult::Undecided | AttemptResult::NotStarted => Decision::Undecided,
        };
        if decision != Decision::Retry {
            self.close(index);
        }
        decision
    }

    /// Ends the attempts of a check.
    pub fn close(&mut self, index: usize) {
        self.open.remove(&index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds a check one result every two seconds: `+` is a success, `-` a failure and `?` decides nothing. The time limit
    /// passes at `|`. Only the last result may decide.
    #[track_caller]
    fn decide(retry: Retry, results: &str) -> Decision {
        let (mut now, mut is_late, mut decision) = (Duration::ZERO, false, Decision::Retry);
        let mut round = Round::new([(0, retry)]);
        for symbol in results.chars() {
            let result = match symbol {
                '+' => AttemptResult::Success,
                '-' => AttemptResult::Failure,
                '?' => AttemptResult::Undecided,
                _ => {
                    is_late = true;
                    continue;
                }
            };
            assert_eq!(round.next(|_| true), Some(0), "{results}");
            assert!(
                round.try_attempt(0, Duration::ZERO, now, is_late),
                "{results}"
            );
            decision = round.end_attempt(0, result, now);
            now += MAX_PAUSE;
        }
        decision
    }

    #[test]
    fn only_lasting_success_outweighs_a_failure() {
        for (retry, results, decision) in [
            (Retry::Always, "+", Decision::Passed),
            (Retry::Always, "??+", Decision::Passed),
            (Retry::Always, "-+++++", Decision::Passed),
            (Retry::Always, "-++++-+++++", Decision::Passed),
            (Retry::Always, "-++?+++++", Decision::Passed),
            (Retry::Always, "--|+++++", Decision::Passed),
            (Retry::Always, "--|-", Decision::Failed),
            (Retry::Always, "-+-|-", Decision::Mixed),
            (Retry::Always, "-|++++-", Decision::Mixed),
            (Retry::Always, "-|?", Decision::Undecided),
            (Retry::Briefly, "--", Decision::Failed),
            (Retry::Briefly, "-+--+++++", Decision::Passed),
            (Retry::Undecided, "?-", Decision::Failed),
            (Retry::Never, "?", Decision::Undecided),
        ] {
            assert_eq!(decide(retry, results), decision, "{results}");
        }
    }

    #[test]
    fn a_check_is_decided_before_the_next_begins() {
        let mut round = Round::new([(3, Retry::Always), (4, Retry::Always)]);
        let limit = Duration::from_secs(10);
        assert!(round.try_attempt(3, Duration::ZERO, Duration::ZERO, false));
        round.end_attempt(3, AttemptResult::Failure, Duration::ZERO);
        assert_eq!(round.next(|_| true), Some(3));
        assert_eq!(round.next(|index| index == 4), Some(4));
        assert!(!round.try_attempt(3, Duration::ZERO, MIN_PAUSE / 2, false));

        for (index, now, decision) in [
            (3, limit, Decision::Failed),
            (4, limit, Decision::Retry),
            (4, limit + MAX_REGAINED_TIME, Decision::Failed),
        ] {
            assert_eq!(round.next(|_| true), Some(index));
            assert!(round.try_attempt(index, Duration::ZERO, now, true));
            let failure = AttemptResult::Failure;
            assert_eq!(round.end_attempt(index, failure, now), decision);
        }
    }
}
