//! Merges similar calls into batches, whose number is bounded.
//!
//! New calls are merged over a short window. When the batches become too many, all are merged again, over a window that
//! doubles until half of the room is free. No such merge bridges one of the longest pauses between the load's successes,
//! so an outage keeps its exact bounds in a run of any length.

use paxosctl_engine::saved::record::CallBatch;

/// A batch needs 32 bytes in memory, and about as many in the history.
const MAX_BATCHES: usize = 300_000;
const LOAD_WINDOW_US: u64 = 20_000;
const OTHER_WINDOW_US: u64 = 500_000;
const KEPT_PAUSES: usize = 100;
/// The last class begins at ten days.
const LATENCY_CLASSES: usize = 160;
const NO_BATCHES: [u32; LATENCY_CLASSES] = [u32::MAX; LATENCY_CLASSES];

/// How the calls of a kind are merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    LoadSuccess,
    Load,
    Other,
}

#[derive(Debug, Default)]
pub(super) struct Batches {
    batches: Vec<CallBatch>,
    /// The index of the latest batch, by kind and latency class. A map would slow the compaction, for which the switch waits.
    open: Vec<[u32; LATENCY_CLASSES]>,
    /// How often the window for old batches has been doubled.
    doublings: u32,
    /// The number of batches after the last compaction.
    compacted: usize,
}

/// Latencies of one class differ by less than a fifth: the fourth root of 2 is 1.19.
fn latency_class(batch: &CallBatch) -> usize {
    (((batch.latency_us() as f32).log2() * 4.0) as usize).min(LATENCY_CLASSES - 1)
}

impl Batches {
    pub fn all(&self) -> &[CallBatch] {
        &self.batches
    }

    /// Adds a call, as a batch of one. `role_of` gives the role of a kind.
    pub fn add(&mut self, call: CallBatch, role_of: impl Fn(u32) -> Role) {
        self.merge(call, role_of(call.kind), 0);
        if self.batches.len() >= self.compacted.max(MAX_BATCHES / 2) + MAX_BATCHES / 2 {
            self.compact(&role_of);
        }
    }

    fn merge(&mut self, new: CallBatch, role: Role, doublings: u32) {
        let window_us = match role {
            Role::LoadSuccess | Role::Load => LOAD_WINDOW_US << doublings,
            Role::Other => OTHER_WINDOW_US << doublings,
        };
        let kind = new.kind as usize;
        self.open.resize(self.open.len().max(kind + 1), NO_BATCHES);
        let index = &mut self.open[kind][latency_class(&new)];
        if let Some(batch) = self.batches.get_mut(*index as usize)
            && batch.first_end_us <= new.first_end_us
            && new.last_end_us < batch.first_end_us + window_us
            && let Some(count) = batch.count.checked_add(new.count)
        {
            batch.count = count;
            batch.started_us = batch.started_us.min(new.started_us);
            batch.last_end_us = batch.last_end_us.max(new.last_end_us);
        } else {
            *index = self.batches.len() as u32;
            self.batches.push(new);
        }
    }

    fn compact(&mut self, role_of: &impl Fn(u32) -> Role) {
        self.batches.sort_by_key(|batch| batch.first_end_us);
        let bounds = self.pause_bounds(role_of);
        let duration_us =
            self.batches[self.batches.len() - 1].first_end_us - self.batches[0].first_end_us;
        loop {
            self.open.clear();
            let mut bounds = bounds.iter().peekable();
            for batch in std::mem::take(&mut self.batches) {
                while bounds
                    .next_if(|&&bound_us| bound_us <= batch.first_end_us)
                    .is_some()
                {
                    for (kind, open) in (0..).zip(&mut self.open) {
                        if role_of(kind) != Role::Other {
                            *open = NO_BATCHES;
                        }
                    }
                }
                self.merge(batch, role_of(batch.kind), self.doublings);
            }
            if self.batches.len() <= MAX_BATCHES / 2
                || LOAD_WINDOW_US << self.doublings > duration_us
            {
                break;
            }
            self.doublings += 1;
        }
        self.compacted = self.batches.len();
    }

    /// The sorted starts and ends of the longest pauses between the load's successes. The batches must be sorted.
    fn pause_bounds(&self, role_of: &impl Fn(u32) -> Role) -> Vec<u64> {
        let mut pauses = Vec::new();
        let mut last_success_us = None;
        for batch in (self.batches.iter()).filter(|batch| role_of(batch.kind) == Role::LoadSuccess)
        {
            if let Some(start_us) = last_success_us
                && batch.first_end_us > start_us + LOAD_WINDOW_US
            {
                pauses.push([start_us + 1, batch.first_end_us]);
            }
            last_success_us = last_success_us.max(Some(batch.last_end_us));
        }
        pauses.sort_by_key(|[start_us, end_us]| std::cmp::Reverse(end_us - start_us));
        pauses.truncate(KEPT_PAUSES);
        pauses.sort_unstable();
        pauses.into_flattened()
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    fn call(kind: u32, end_us: u64, latency_us: u64) -> CallBatch {
        CallBatch {
            kind,
            count: 1,
            started_us: end_us - latency_us,
            first_end_us: end_us,
            last_end_us: end_us,
        }
    }

    #[test]
    fn merges_calls_of_one_kind_window_and_latency() {
        let mut batches = Batches::default();
        let role_of = |kind| [Role::Load, Role::Other][kind as usize];
        for (kind, end_us, latency_us) in [
            (0, 10_000, 1100),
            (1, 10_000, 1100),
            (0, 11_000, 1400),
            (0, 29_000, 1200),
            (0, 30_000, 1100),
            (1, 400_000, 1100),
        ] {
            batches.add(call(kind, end_us, latency_us), role_of);
        }
        let summary = |batch: &CallBatch| {
            (
                batch.kind,
                batch.count,
                batch.first_end_us,
                batch.last_end_us,
            )
        };
        assert_eq!(
            Vec::from_iter(batches.all().iter().map(summary)),
            [
                (0, 2, 10_000, 29_000),
                (1, 2, 10_000, 400_000),
                (0, 1, 11_000, 11_000),
                (0, 1, 30_000, 30_000)
            ]
        );
    }

    #[test]
    fn slow_load_with_many_names_stays_bounded_and_keeps_its_outage() {
        const CALLS: u64 = 500_000;
        let outage_us = 1_000_000_000..1_000_500_000;
        let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        let mut batches = Batches::default();
        for end_us in (10..)
            .map(|number| number * 10_000)
            .filter(|end_us| !outage_us.contains(end_us))
            .take(CALLS as usize)
        {
            let call = call(
                random.random_range(0..40),
                end_us,
                random.random_range(1000..20_000),
            );
            batches.add(call, |_| Role::LoadSuccess);
            assert!(batches.all().len() < MAX_BATCHES);
        }
        let all = batches.all();
        assert_eq!(
            all.iter().map(|batch| u64::from(batch.count)).sum::<u64>(),
            CALLS
        );
        assert!(all.iter().all(
            |batch| batch.last_end_us < outage_us.start || batch.first_end_us >= outage_us.end
        ));
        assert!(
            all.iter()
                .all(|batch| (1000..20_000).contains(&batch.latency_us()))
        );
    }
}
