//! The run's clock, and everything that the components report to the run loop.

use std::time::Duration;

use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{Circumstances, Fact, Record};
use paxosctl_engine::under_test::Observation;

use crate::clock::monotonic;

/// Polling interval for state changes that raise no event.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// First ID of generated operations, which the plan does not list.
const FIRST_ID: u64 = 1 << 32;

#[derive(Debug, Default)]
pub struct Journal {
    /// Monotonic time at which the run began.
    began_at: Option<Duration>,
    /// The observations that the run loop has not polled yet.
    inbox: Vec<Observation>,
    circumstances: Circumstances,
    ids: IdCounters,
}

impl Journal {
    /// Begins the run at this monotonic time.
    pub fn begin(&mut self, at: Duration) {
        self.began_at = Some(at);
    }

    /// `None` while the system starts.
    pub fn began_at(&self) -> Option<Duration> {
        self.began_at
    }

    /// The history's time zero on the monotonic clock. Before the run, it is the present.
    pub fn origin(&self) -> Duration {
        self.began_at.unwrap_or_else(monotonic)
    }

    /// The time since the run began.
    pub fn now(&self) -> Duration {
        self.began_at.map_or(Duration::ZERO, |began_at| {
            monotonic().saturating_sub(began_at)
        })
    }

    pub fn now_us(&self) -> u64 {
        micros(self.now())
    }

    pub fn push(&mut self, observation: Observation) {
        self.inbox.push(observation);
    }

    pub fn extend(&mut self, observations: impl IntoIterator<Item = Observation>) {
        self.inbox.extend(observations);
    }

    /// Reports a fact that was observed just now.
    pub fn report(&mut self, fact: Fact) {
        let at_us = self.now_us();
        self.push(Observation::Record(Record { at_us, fact }));
    }

    pub fn retain(&mut self, is_kept: impl FnMut(&Observation) -> bool) {
        self.inbox.retain(is_kept);
    }

    pub fn inbox(&self) -> &[Observation] {
        &self.inbox
    }

    pub fn inbox_mut(&mut self) -> &mut Vec<Observation> {
        &mut self.inbox
    }

    pub fn circumstances(&self) -> &Circumstances {
        &self.circumstances
    }

    pub fn circumstances_mut(&mut self) -> &mut Circumstances {
        &mut self.circumstances
    }

    pub fn ids(&mut self) -> &mut IdCounters {
        &mut self.ids
    }
}

/// The run's next operation ID and process number.
#[derive(Debug)]
pub struct IdCounters {
    id: u64,
    process: u64,
}

impl Default for IdCounters {
    fn default() -> IdCounters {
        IdCounters {
            id: FIRST_ID,
            process: 0,
        }
    }
}

impl IdCounters {
    pub fn next_id(&mut self) -> u64 {
        take_next(&mut self.id)
    }

    pub fn next_process(&mut self) -> u64 {
        take_next(&mut self.process)
    }
}

fn take_next(number: &mut u64) -> u64 {
    *number += 1;
    *number - 1
}
