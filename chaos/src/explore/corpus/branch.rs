//! Cuts a parent short at one occurrence of an event. The run is then cheaper, and no later fault repairs the damage.

use rand::seq::IndexedRandom;

use super::Parent;
use super::event::Event;
use crate::explore::candidate::{Candidate, Room};
use crate::explore::generate::schedule::Schedule;

/// The paces by which the event may come earlier or later in real time than it did in the parent's run.
const SLACK: f64 = 1.0;
/// The resolution of the observed times, in seconds.
const RESOLUTION: f64 = 0.02;
/// The paces that the fault at the event gets before the run's tail.
const AFTERMATH: f64 = 1.5;

/// The moment at which a mutation leaves its parent. Times are in paces.
pub(super) struct Branch {
    /// The time at which triggers are armed.
    pub from: f64,
    /// The time of the occurrence.
    at: f64,
}

impl Branch {
    /// `None` if the parent must stay whole, or has the event all the time.
    pub fn choose(
        parent: &Parent,
        event: &Event,
        schedule: &mut Schedule,
        is_simulated: bool,
    ) -> Option<Branch> {
        let (candidate, times) = (&parent.candidate, parent.run.times.get(event)?);
        let is_whole = !candidate.release.is_current()
            || candidate.has_own_faults
            || candidate.room != Room::Anywhere;
        if is_whole || parent.run.counts[event] > times.len() as u64 * 2 {
            return None;
        }
        let at = times
            .choose(&mut schedule.rng)?
            .min(*times.choose(&mut schedule.rng)?)
            / schedule.pace;
        let lead = RESOLUTION / schedule.pace + if is_simulated { 0.0 } else { SLACK };
        (at * schedule.pace < candidate.length.as_secs_f64()).then_some(Branch {
            from: (at - lead).max(0.0),
            at,
        })
    }

    /// The occurrences of an event in the parent's run around this moment.
    pub fn count(&self, parent: &Parent, event: &Event) -> u64 {
        let times = parent.run.times.get(event).into_iter().flatten();
        times
            .filter(|it| {
                (self.from..self.at + SLACK / 4.0).contains(&(*it / parent.candidate.pace))
            })
            .count() as u64
    }

    /// Drops the faults that came later, and heals the others soon. Returns the time by which they are healed.
    pub fn cut(&self, parent: &Parent, candidate: &mut Candidate) -> f64 {
        // A file operation has the time of the poll before it, and so may seem to precede the fault that caused it.
        let (last, end) = (
            self.at * candidate.pace + 5.0 * RESOLUTION,
            self.at + SLACK + AFTERMATH,
        );
        candidate.faults.retain_mut(|fault| {
            let injected = parent
                .run
                .injections
                .get(&fault.name())
                .filter(|it| **it <= last);
            injected
                .inspect(|at| fault.lasts = fault.lasts.min(end * candidate.pace - **at))
                .is_some()
        });
        end
    }
}
