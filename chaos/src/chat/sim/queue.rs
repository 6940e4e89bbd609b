//! The simulation's event queue, ordered by virtual time.

use std::collections::{BTreeMap, VecDeque};

use super::network::Packet;

/// Index of a node in the simulation.
pub(super) type NodeIndex = usize;

/// One run of a node's process. Events addressed to an earlier run are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProcessRun {
    pub node: NodeIndex,
    pub number: u32,
}

/// An end of a connection: 0 is the dialler.
pub(super) type ConnEnd = usize;

// A wide tag keeps the fields word-aligned, which makes moves faster.
#[derive(Debug)]
#[repr(u64)]
pub(super) enum SimEvent {
    /// A message that the sender's link rules delayed is transmitted.
    Transmit {
        conn: usize,
        from: ConnEnd,
        packet: Box<Packet>,
    },
    /// A message reaches the other end.
    Arrive {
        conn: usize,
        from: ConnEnd,
        packet: Box<Packet>,
    },
    /// A message that the receiver's link rules delayed is delivered.
    Deliver {
        conn: usize,
        from: ConnEnd,
        packet: Box<Packet>,
    },
    /// An end is notified that its connection is closed.
    Closed {
        conn: usize,
        end: ConnEnd,
    },
    /// Ambient noise resets a connection.
    Break,
    /// A dialler's hello arrives.
    Hello {
        dial: u64,
    },
    /// The listener sends its welcome.
    Accept {
        dial: u64,
        listener: ProcessRun,
    },
    /// The welcome arrives.
    Welcome {
        dial: u64,
    },
    Established {
        dial: u64,
    },
    /// The dial timed out or was refused.
    DialFailed {
        dial: u64,
    },
    Redial {
        run: ProcessRun,
        route: super::network::Route,
    },
    /// The hold of the event with this number ends.
    Release(u64),
    /// The process starts running.
    Start(ProcessRun),
    /// A timer is due.
    Wake(ProcessRun),
    /// The process executes the effects of its pending inputs.
    Flush(ProcessRun),
    /// A WAL write is durable, or has failed.
    Written(ProcessRun),
    /// The process is killed.
    Die(ProcessRun),
    Terminate(ProcessRun),
    /// The process reloads its fault rules.
    Reload {
        run: ProcessRun,
        rule_set: RuleSet,
    },
    /// A client reads its next request.
    Request {
        run: ProcessRun,
    },
    /// A client has sent its last messages.
    Farewell(ProcessRun),
    /// A pending membership change is polled.
    PollReconfig(NodeIndex),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RuleSet {
    Links,
    Machine,
}

#[derive(Debug)]
struct ScheduledEvent {
    at_us: u64,
    event: SimEvent,
}

/// Maximum length of the near list. Few runs have this many pending events; tests use a small value to reach it.
const MAX_NEAR: usize = if cfg!(test) { 16 } else { 512 };

/// Event queue. Events with the same time fire in the order in which they were scheduled.
///
/// Most events are scheduled for the near future, ahead of almost all others, so a short sorted list moves less data
/// than a heap. When the list grows too long, its later half spills into a tree.
#[derive(Debug, Default)]
pub(super) struct EventQueue {
    /// Time of the last event returned.
    now_us: u64,
    /// Events scheduled for the current time after it was reached.
    due: VecDeque<SimEvent>,
    /// The next events, sorted with the earliest last.
    near: Vec<ScheduledEvent>,
    /// All later events, keyed by time and insertion order.
    far: BTreeMap<(u64, u64), SimEvent>,
    deferred: u64,
}

impl EventQueue {
    /// Schedules an event. An event in the past fires at the current time.
    pub fn schedule(&mut self, at_us: u64, event: SimEvent) {
        if at_us <= self.now_us {
            return self.due.push_back(event);
        }
        let far = self.far.first_key_value();
        if far.is_some_and(|(&(far_us, _), _)| at_us >= far_us) {
            return self.push_far(ScheduledEvent { at_us, event });
        }
        let earlier = self.near.iter().rev();
        let earlier = earlier.take_while(|scheduled| scheduled.at_us <= at_us);
        let index = self.near.len() - earlier.count();
        self.near.insert(index, ScheduledEvent { at_us, event });
        if self.near.len() > MAX_NEAR {
            self.spill();
        }
    }

    /// Pops the next event and its time, unless that is after `until_us`.
    // Inlined, because a result that is stored in pieces and loaded whole would stall the CPU on every event.
    #[inline(always)]
    pub fn next(&mut self, until_us: u64) -> Option<(u64, SimEvent)> {
        if self.near.is_empty() {
            self.refill();
        }
        let next_us = match self.near.last() {
            // This event was scheduled before those in `due`.
            Some(next) if next.at_us == self.now_us || self.due.is_empty() => next.at_us,
            _ if self.now_us > until_us => return None,
            _ => return Some((self.now_us, self.due.pop_front()?)),
        };
        if next_us > until_us {
            return None;
        }
        self.now_us = next_us;
        self.near.pop().map(|scheduled| (next_us, scheduled.event))
    }

    fn push_far(&mut self, scheduled: ScheduledEvent) {
        self.deferred += 1;
        self.far
            .insert((scheduled.at_us, self.deferred), scheduled.event);
    }

    /// Moves the later half of the near list to the tree. Events with the same time stay together.
    fn spill(&mut self) {
        let far_us = self.near[self.near.len() / 2].at_us;
        let later = self
            .near
            .partition_point(|scheduled| scheduled.at_us > far_us);
        for scheduled in Vec::from_iter(self.near.drain(..later)).into_iter().rev() {
            self.push_far(scheduled);
        }
    }

    /// Refills the empty near list from the tree.
    fn refill(&mut self) {
        while let Some(first) = self.far.first_entry() {
            let at_us = first.key().0;
            let is_together = self.near.last().is_some_and(|last| last.at_us == at_us);
            if self.near.len() >= MAX_NEAR / 2 && !is_together {
                break;
            }
            let event = first.remove();
            self.near.push(ScheduledEvent { at_us, event });
        }
        self.near.reverse();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(test_settings::seeded(256))]

        /// Compares the queue with a list that is sorted before every pop.
        #[test]
        fn events_are_ordered_by_time_then_insertion(
            steps in proptest::collection::vec((0..4_u64, 0..50_000_u64), 1..300),
        ) {
            let mut queue = EventQueue::default();
            let mut sorted: Vec<(u64, u64)> = Vec::new();
            let mut now_us = 0;
            for (number, (what, within)) in (0..).zip(steps) {
                if what > 0 {
                    let at_us = now_us + within / (1 << (4 * (what - 1)));
                    queue.schedule(at_us, SimEvent::Hello { dial: number });
                    sorted.push((at_us, number));
                    continue;
                }
                let until_us = now_us + within;
                while let Some((at_us, event)) = queue.next(until_us) {
                    sorted.sort();
                    let SimEvent::Hello { dial } = event else {
                        unreachable!("nothing else was planned");
                    };
                    prop_assert_eq!((at_us, dial), sorted.remove(0));
                }
                prop_assert!(sorted.iter().all(|&(at_us, _)| at_us > until_us));
                now_us = until_us;
            }
        }
    }
}
