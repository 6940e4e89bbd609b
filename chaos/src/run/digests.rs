//! Collects the replicas' digests at the end of a run, in rounds until those of each shard are equal.
//!
//! One round with equal digests ends a shard's comparison, so state that moves now and then does no harm. A difference
//! is followed until `settle` or `converged_within` is over and the digests have stopped changing. The `converged` check judges the last round.

use std::time::Duration;

use super::{Progress, Run, RunAbort, SHORT_TICK, TimeLimit};
use crate::check::spec::CheckId;
use crate::saved::history::micros;
use crate::saved::record::{Digests, NO_REPLICA, ShardDigests};
use crate::system::DigestProbe;
use crate::workload::{ModelExt, Readback};

const STABLE: Duration = Duration::from_micros(ShardDigests::STABLE_US);
/// Time for which an optional command that fails is repeated.
const OPTIONAL_RETRY_TIME: Duration = Duration::from_millis(500);
/// Bounds of the pause between two rounds, which grows with the time already waited.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// Time after which the wait is reported.
const REPORT_AFTER: Duration = Duration::from_secs(2);

impl<'a> Run<'a> {
    /// The digest command, if its result can affect the run.
    fn digest_probe(&mut self) -> Option<&'a DigestProbe> {
        self.operator()?
            .digest
            .as_ref()
            .filter(|_| !self.plan.expect.omits(CheckId::Converged))
    }

    /// Compares the digests of a growing cluster's queue. Once the final reads have drained it, it looks like that of a server that
    /// never joined.
    pub(super) fn compare_undrained_digests(
        &mut self,
        settle: TimeLimit,
    ) -> Result<Option<Digests>, RunAbort> {
        if self.plan.workload.spec().readback != Readback::Drain || self.plan.newcomers().is_empty()
        {
            return Ok(None);
        }
        self.compare_digests(settle)
    }

    /// The comparison after the final reads, unless the one before them has already shown a difference.
    pub(super) fn compare_final_digests(
        &mut self,
        settle: TimeLimit,
        undrained: Option<Digests>,
    ) -> Result<Option<Digests>, RunAbort> {
        let earlier = undrained.iter().flat_map(|digests| &digests.shards);
        if earlier.clone().any(ShardDigests::differ) {
            return Ok(undrained);
        }
        let mut digests = self.compare_digests(settle)?;
        let shards = digests.iter_mut().flat_map(|digests| &mut digests.shards);
        for (shard, earlier) in shards.zip(earlier) {
            shard.is_unchanged &= earlier.is_unchanged || !earlier.failed.is_empty();
        }
        Ok(digests)
    }

    /// `None` if there is nothing to compare, or the result could not affect the run.
    fn compare_digests(&mut self, settle: TimeLimit) -> Result<Option<Digests>, RunAbort> {
        let Some(probe) = self
            .digest_probe()
            .filter(|_| self.tracker.level().is_some())
        else {
            return Ok(None);
        };
        let initial = self.operator_backend().initial_digests().into_iter();
        let holders = initial.filter_map(|(server, result)| {
            Some((server, result.ok().filter(|it| it != NO_REPLICA)?))
        });
        let initial = Vec::from_iter(holders);
        let (replicas, mut shards) = self.shards(&initial);
        let own_limit = self
            .plan
            .expect
            .converged_within
            .map(|length| TimeLimit { length, ..settle });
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
                    // A single round may have met state that moves now and then.
                    shard.is_late |=
                        begun > first && own_limit.is_some_and(|it| begun >= self.deadline(it));
                    let may_end = overtime.is_some() || shard.is_late;
                    (may_end && has_lasted(Duration::from_micros(shard.since_us), STABLE))
                        || overtime.is_some_and(|from| has_lasted(from, 2 * STABLE))
                } else {
                    let may_end = overtime.is_some()
                        || (probe.optional && !shard.has_broken_replica(probe.is_built_in()));
                    shard.failed.is_empty() || (may_end && begun >= first + OPTIONAL_RETRY_TIME)
                };
            }
            if is_over {
                for shard in &mut shards {
                    shard.is_unchanged = initial.iter().any(|(server, digest)| {
                        shard.initial.contains(server)
                            && shard.printed.iter().any(|(_, last)| last == digest)
                    });
                    if let [(_, most), (_, others), ..] = &shard.classes()[..] {
                        shard.difference = self
                            .operator_backend()
                            .digest_difference([most[0], others[0]]);
                    }
                }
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

    /// For each shard that serves clients and has at least two running members: those members, and an empty comparison.
    fn shards(&self, initial: &[(String, String)]) -> (Vec<Vec<String>>, Vec<ShardDigests>) {
        let newcomers = self.plan.newcomers();
        let groups = self.plan.layout().groups.into_iter();
        let shards = groups
            .filter(|group| group.serves_clients)
            .map(|mut group| {
                let (initial, digests): (Vec<String>, String) = initial
                    .iter()
                    .filter(|it| group.contains(&it.0))
                    .cloned()
                    .unzip();
                let away = group
                    .servers
                    .extract_if(.., |it| {
                        self.tracker.down().contains(it) || self.is_absent(it)
                    })
                    .filter(|it| !(newcomers.contains(it) && self.is_absent(it)))
                    .filter(|it| initial.is_empty() || initial.contains(it) || !self.is_absent(it))
                    .count();
                (
                    group.servers,
                    ShardDigests {
                        began_empty: digests.is_empty() && !initial.is_empty(),
                        initial,
                        away,
                        ..ShardDigests::default()
                    },
                )
            });
        shards.filter(|(servers, _)| servers.len() > 1).unzip()
    }

    /// Runs the command on these servers at the same time.
    fn read_digests(
        &mut self,
        servers: &[String],
        shard: &mut ShardDigests,
    ) -> Result<(), RunAbort> {
        let start = |server: &String| self.operator_backend().start_digest(server);
        let commands: Vec<_> = servers.iter().map(start).collect();
        let before = std::mem::take(&mut shard.printed);
        shard.failed.clear();
        for (server, command) in servers.iter().zip(commands) {
            loop {
                match self.operator_backend().take_result(command) {
                    Some(Ok(digest)) => break shard.printed.push((server.clone(), digest)),
                    Some(Err(reason)) => break shard.failed.push((server.clone(), reason)),
                    None => self.wait(self.backend.now() + SHORT_TICK)?,
                }
            }
        }
        if shard.printed != before {
            shard.since_us = micros(self.backend.now());
        }
        Ok(())
    }
}
