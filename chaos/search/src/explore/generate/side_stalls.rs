//! Adds *side stalls* to a sweep: one short stall in each of many functions that no run has stalled yet.
//!
//! A large program has thousands of functions, and a search only dozens of runs. A side stall costs no run and little virtual time,
//! and those of one action or recovery hold it in many places at once. It does not use up the function's turn.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::episodes::Sweep;
use crate::explore::Explorer;
use crate::explore::corpus::event::Event;
use crate::explore::corpus::ledger::Entry;
use crate::explore::corpus::stimulus::MIN_STALL_SECONDS;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::plan::Failpoint;

const MAX_SIDE_STALLS: usize = 400;
/// Bound on the summed seconds of a run's side stalls. They delay the events at which the sweep aims.
const TOTAL_SECONDS: f64 = 8.0;

impl Explorer {
    /// `label` names the sweep's workload.
    pub(super) fn add_side_stalls(&self, sweep: &mut Sweep, label: &str, rng: &mut ChaCha8Rng) {
        let is_usable = |event: &Event, entry: &Entry| {
            let has_cause = || {
                let mut causes = entry.stimuli.iter().filter_map(|own| own.faults.last());
                causes.any(|fault| sweep.schedule.has_like(fault))
            };
            matches!(event, Event::Failpoint(Failpoint::Entry(_)))
                && entry.firings() == 0
                && (entry.workloads.contains(label) && entry.is_steady() || has_cause())
        };
        if !(sweep.scope.may_stall && self.profile.allows_failpoints()) {
            return;
        }
        let mut queue = self.waiting_pairs(sweep, (Some(&PAUSE), false), &is_usable, rng);
        queue.truncate(MAX_SIDE_STALLS);
        let longest =
            MIN_STALL_SECONDS.min(TOTAL_SECONDS / queue.len() as f64) / sweep.schedule.pace;
        for pair in queue {
            // The request path must not stall everywhere at once, but some of its functions run only for the first requests.
            let is_late = pair.entry.is_steady() && rng.random_bool(0.5);
            let from = f64::from(is_late) * rng.random_range(0.0..sweep.now);
            let when = pair.event.on(sweep.scope.watched(None));
            let lasts = sweep.schedule.between(longest / 8.0, longest);
            sweep.schedule.add_stall(when.armed_at(from), 1, lasts);
        }
    }
}
