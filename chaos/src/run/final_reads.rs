//! The final reads, repeated in rounds while replicas lag.
//!
//! Only the last round reaches the history: earlier rounds are readiness probes, not evidence. The exception is a
//! difference in indeterminate writes, which takes the last two rounds to prove.
//!
//! | case | the reads are repeated |
//! |---|---|
//! | the claim is `linearizable`, `strong-snapshot-isolation` or a stronger isolation level | never, because a stale read violates the claim. This does not apply to `bank` and `long-fork`, which do not test real-time order |
//! | a round shows something that lag cannot explain, such as a value that no client wrote | no further |
//! | the plan has `expect: {converged_within: 5s}` | until 5 s after the last heal |
//! | the plan expects the violation, as in `expect: {violated: [lost]}`, and the replicas agree | until the results have not changed for 2 s |

use std::time::Duration;

use super::closing::SILENCE_TIMEOUTS;
use super::{Progress, QUIET_PERIOD, Run, RunAbort, TimeLimit};
use crate::check::spec::CheckId;
use crate::fault::SystemClass;
use crate::saved::history::{Line, Phase, micros};
use crate::system::Claim;
use crate::under_test::Op;

/// Time limit of one round, not counting the startup of clients.
const ROUND_TIMEOUT: Duration = Duration::from_secs(30);
/// Servers are read in turn, so a round that has begun to get answers has [`ROUND_TIMEOUT`] per this many servers.
const SERVERS_PER_TIMEOUT: u32 = 10;

/// Bounds of the pause between two rounds, which grows with the time already waited.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// A violation that the plan expects is accepted once the reads have not changed for this long.
const EXPECTED_STABLE_FOR: Duration = Duration::from_secs(2);

/// A round reports its progress after this time, and then at [`PROGRESS_INTERVAL`].
const FIRST_PROGRESS: Duration = Duration::from_secs(5);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

impl Run<'_> {
    /// End of the quiet period for replicas that converged at `since`.
    ///
    /// An external system needs no time to catch up if its final reads are repeated while it lags, or if it must not lag
    /// at all. The period then only leaves a server the time to crash after the last fault action.
    pub(super) fn quiet_until(&self, since: Duration) -> Duration {
        let is_lag_handled =
            self.convergence.is_some() || Claim::for_plan(self.plan) == Claim::Linearizable;
        if !is_lag_handled || !self.plan.system.classes().contains(&SystemClass::InHosts) {
            return since + QUIET_PERIOD;
        }
        // A write that returns at the very time at which the final reads begin would not be required of them.
        let since = since + Duration::from_millis(1);
        self.acted_at
            .map_or(since, |acted_at| since.max(acted_at + QUIET_PERIOD))
    }

    /// Performs the final reads. `settle` is the plan's limit of that name.
    pub(super) fn final_reads(&mut self, settle: TimeLimit) -> Result<(), RunAbort> {
        self.phase(Phase::FinalReads, self.backend.now() + ROUND_TIMEOUT);
        let own = self.plan.expect.converged_within;
        let length = own.map_or(settle.length, |own| own.min(settle.length));
        let done = self.read_until_converged(TimeLimit { length, ..settle });
        self.convergence = None;
        for line in std::mem::take(&mut self.round) {
            (self.sink)(line);
        }
        done
    }

    /// Repeats the reads until replicas converge. A round that shows lag is the last only if it began at or after the
    /// deadline.
    fn read_until_converged(&mut self, limit: TimeLimit) -> Result<(), RunAbort> {
        let first = self.backend.now();
        // The digest of the last round, and when the first round with that digest began.
        let mut stable: Option<(u64, Duration)> = None;
        let mut was_late = false;
        loop {
            let (begun, deadline) = (self.backend.now(), self.deadline(limit));
            let previous = std::mem::take(&mut self.round);
            if !self.read_round(begun)? {
                return Ok(());
            }
            let Some(lag) = self
                .convergence
                .as_ref()
                .and_then(|convergence| convergence.lag())
            else {
                return Ok(());
            };
            let is_repeated = stable.is_some_and(|(digest, _)| digest == lag.digest);
            // One round beyond the deadline may confirm a difference.
            let is_late = begun >= deadline;
            let is_last = is_late && (!lag.is_indeterminate || is_repeated || was_late);
            was_late = is_late;
            let now = self.backend.now();
            let since = match stable {
                Some((digest, since)) if digest == lag.digest => since,
                Some(_) => begun,
                None if is_last => begun,
                None => {
                    let remaining = deadline.saturating_sub(now);
                    let extent = match remaining < MIN_PAUSE {
                        true => "once more".to_owned(),
                        false => format!("for up to {:.1}s", remaining.as_secs_f64()),
                    };
                    let line = format!(
                        "replicas have not converged, or lack acknowledged writes: retrying the \
                         final reads {extent}"
                    );
                    (self.progress)(Progress::Logged {
                        at: now,
                        line: &line,
                    });
                    begun
                }
            };
            stable = Some((lag.digest, since));
            // Replicas that differ may still exchange their writes.
            let is_expected = |check: &&str| {
                self.plan.expect.accepts(check) && *check != CheckId::Agreement.name()
            };
            if is_last
                || (lag.checks.iter().all(is_expected) && begun >= since + EXPECTED_STABLE_FOR)
            {
                if lag.is_indeterminate && is_repeated {
                    self.round.splice(..0, previous);
                }
                return Ok(());
            }
            let pause = ((now - first) / 4).clamp(MIN_PAUSE, MAX_PAUSE);
            let next = deadline.min(now + pause);
            while self.backend.now() < next {
                self.wait(next)?;
            }
        }
    }

    /// Runs one round and returns whether it finished in time.
    fn read_round(&mut self, begun: Duration) -> Result<bool, RunAbort> {
        if let Some(convergence) = &mut self.convergence {
            convergence.begin_round(micros(begun));
        }
        self.tracker.submitted(&Op::ReadLogs);
        self.backend.submit(Op::ReadLogs);
        // A new client is started for each server, and again for a server that does not respond.
        let startups = 2 * u32::from(self.plan.cluster.servers);
        let (_, acked_before, _) = self.tracker.counts();
        let turns = u32::from(self.plan.cluster.servers).div_ceil(SERVERS_PER_TIMEOUT);
        let mut report_at = begun + FIRST_PROGRESS;
        while !self.tracker.has_read_all() {
            let timeout = match self.tracker.counts() {
                (_, acked, _) if acked == acked_before => self.first_response_timeout(),
                _ => ROUND_TIMEOUT * turns,
            };
            let limit = begun + timeout + self.client_startup() * startups;
            let now = self.backend.now();
            if now >= limit {
                return Ok(false);
            }
            if now >= report_at {
                report_at = now + PROGRESS_INTERVAL;
                let (_, acked, _) = self.tracker.counts();
                let line = format!(
                    "still waiting for the final reads: {} answered so far",
                    acked - acked_before
                );
                (self.progress)(Progress::Logged {
                    at: now,
                    line: &line,
                });
            }
            self.wait(limit)?;
        }
        Ok(true)
    }

    /// Time limit of a round in which no server has answered yet.
    fn first_response_timeout(&self) -> Duration {
        if !self.plan.system.classes().contains(&SystemClass::InHosts) {
            return ROUND_TIMEOUT;
        }
        let [first_try, second_try] = SILENCE_TIMEOUTS;
        let one_try_each = first_try * u32::from(self.plan.cluster.servers);
        let timeout = match self.tracker.level() {
            // The system has had all of `settle` to become ready, and violates `settled` whatever it answers.
            None if !self.has_crashed_minority() => one_try_each,
            // A weak readiness probe passes before the system has recovered, and survivors of a crash were not awaited.
            _ => (one_try_each + second_try).max(self.plan.settle.saturating_mul(3)),
        };
        timeout.min(ROUND_TIMEOUT.max(self.plan.settle))
    }

    /// Writes a call or response to the history, or buffers it until its round is known to be the last.
    pub(super) fn write_operation(&mut self, line: Line) {
        let in_round = match (&mut self.convergence, &line) {
            (Some(convergence), Line::Call(call)) => convergence.record_call(call),
            (Some(convergence), Line::Return(response)) => convergence.record_return(response),
            _ => false,
        };
        match in_round {
            true => self.round.push(line),
            false => (self.sink)(line),
        }
    }
}
