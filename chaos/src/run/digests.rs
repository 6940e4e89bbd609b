//! Collects the replicas' digests after the final reads, in rounds until those of each shard are equal.
//!
//! One round with equal digests ends a shard's comparison, so state that moves now and then does no harm. A difference
//! is followed until `settle` is over and the digests have stopped changing. The `converged` check judges the last round.

use std::time::Duration;

use super::{Progress, Run, RunAbort, SHORT_TICK, TimeLimit};
use crate::history::micros;
use crate::record::{Digests, ShardDigests};

const STABLE: Duration = Duration::from_micros(ShardDigests::STABLE_US);
/// Time for which an optional command that fails is repeated.
const OPTIONAL_RETRY_TIME: Duration = Duration::from_millis(500);
/// Bounds of the pause between two rounds, which grows with the time already waited.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// Time after which the wait is reported.
const REPORT_AFTER: Duration = Duration::from_secs(2);

impl Run<'_> {
    /// `None` if there is nothing to compare, or the result could not affect the run.
    pub(super) fn compare_digests(
        &mut self,
        settle: TimeLimit,
    ) -> Result<Option<Digests>, RunAbort> {
        let Some(probe) = self.operator().and_then(|it| it.digest.as_ref()) else {
            return Ok(None);
        };
        if self.plan.expect.omits("converged") || self.tracker.level().is_none() {
            return Ok(None);
        }
        let replicas = self.replicas();
        let mut shards = vec![ShardDigests::default(); replicas.len()];
        let first = self.backend.now();
        let mut is_reported = false;
        // The start of the first round after `settle`.
        let mut overtime = None;
        loop {
            let begun = self.backend.now();
            if begun >= self.deadline(settle) {
                overtime.get_or_insert(begun);
            }
            let mut is_over = true;
            for (servers, shard) in replicas.iter().zip(&mut shards) {
                if shard.printed.len() < servers.len() || shard.differ() {
                    self.read_digests(servers, shard)?;
                }
                let has_lasted = |from, length| begun >= self.deadline(TimeLimit { from, length });
                is_over &= if shard.differ() {
                    let may_end = overtime.is_some() || self.plan.expect.accepts("converged");
                    (may_end && has_lasted(Duration::from_micros(shard.since_us), STABLE))
                        || overtime.is_some_and(|from| has_lasted(from, 2 * STABLE))
                } else {
                    let may_end = overtime.is_some() || probe.optional;
                    shard.failed.is_empty() || (may_end && begun >= first + OPTIONAL_RETRY_TIME)
                };
            }
            if is_over {
                return Ok(Some(Digests {
                    from_us: micros(first),
                    at_us: micros(begun),
                    shards,
                }));
            }
            let at = self.backend.now();
            if at >= first + REPORT_AFTER && !std::mem::replace(&mut is_reported, true) {
                let line = "waiting for the replicas to print the same digest";
                (self.progress)(Progress::Logged { at, line });
            }
            let next = at + ((at - first) / 4).clamp(MIN_PAUSE, MAX_PAUSE);
            while self.backend.now() < next {
                self.wait(next)?;
            }
        }
    }

    /// The running members of each shard that serves clients and has at least two.
    fn replicas(&self) -> Vec<Vec<String>> {
        let groups = self.plan.layout().groups.into_iter();
        let members = groups
            .filter(|group| group.serves_clients)
            .map(|mut group| {
                group
                    .servers
                    .retain(|it| !self.tracker.down().contains(it) && !self.is_absent(it));
                group.servers
            });
        members.filter(|servers| servers.len() > 1).collect()
    }

    /// Runs the command on these servers at the same time.
    fn read_digests(
        &mut self,
        servers: &[String],
        shard: &mut ShardDigests,
    ) -> Result<(), RunAbort> {
        let start = |server: &String| self.operator_backend().start_digest(server);
        let commands: Vec<_> = servers.iter().map(start).collect();
        let before = std::mem::take(shard);
        for (server, command) in servers.iter().zip(commands) {
            loop {
                match self.operator_backend().take_result(command) {
                    Some(Ok(digest)) => break shard.printed.push((server.clone(), digest)),
                    Some(Err(reason)) => break shard.failed.push((server.clone(), reason)),
                    None => self.wait(self.backend.now() + SHORT_TICK)?,
                }
            }
        }
        shard.since_us = match shard.printed == before.printed {
            true => before.since_us,
            false => micros(self.backend.now()),
        };
        Ok(())
    }
}
