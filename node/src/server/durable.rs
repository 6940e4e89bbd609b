//! Holds messages back until the WAL writes that they depend on are durable.
//!
//! Records go to the disk in numbered writes. A message marked "after persist" is held until every earlier record is
//! durable: a promise or an acceptance is never sent earlier, and its event is logged before it is sent.

use std::collections::VecDeque;

use crate::event::{Acceptance, Event};
use crate::ids::{ServerId, Slot};
use crate::wal::Record;
use crate::wire::PeerMessage;

#[derive(Debug, Default)]
pub struct PendingWrites {
    last_write: u64,
    waiting: VecDeque<PendingWrite>,
    /// The chosen index that is durable.
    chosen: Slot,
}

#[derive(Debug)]
struct PendingWrite {
    write: u64,
    released: WriteEffects,
}

/// The events and messages that are released when a write becomes durable.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct WriteEffects {
    pub events: Vec<Event>,
    pub send: Vec<(ServerId, PeerMessage)>,
    /// Number of the replica's own records that are durable with this write.
    pub replica_upto: u64,
    /// Whether the write contains `Record::Formed`.
    pub formed: bool,
    /// Whether the write records that the log was rolled back to an older copy.
    pub rolled_back: bool,
}

impl PendingWrites {
    /// `chosen` is the chosen index of the recovered log.
    pub fn new(chosen: Slot) -> PendingWrites {
        PendingWrites {
            chosen,
            ..PendingWrites::default()
        }
    }

    pub fn durable_chosen(&self) -> Slot {
        self.chosen
    }

    /// Numbers a write of `records`, and holds `send` until it is durable.
    pub fn write(
        &mut self,
        records: &[Record],
        replica_upto: u64,
        send: Vec<(ServerId, PeerMessage)>,
    ) -> u64 {
        self.last_write += 1;
        self.waiting.push_back(PendingWrite {
            write: self.last_write,
            released: WriteEffects {
                events: events_for(records),
                send,
                replica_upto,
                formed: records.contains(&Record::Formed),
                rolled_back: records.contains(&Record::SetBack),
            },
        });
        self.last_write
    }

    /// The number of the last write.
    pub fn last_write(&self) -> u64 {
        self.last_write
    }

    /// Holds `send` until every write so far is durable. Returns it if no write is pending.
    pub fn hold(&mut self, mut send: Vec<(ServerId, PeerMessage)>) -> Vec<(ServerId, PeerMessage)> {
        match self.waiting.back_mut() {
            Some(waiting) => {
                waiting.released.send.append(&mut send);
                Vec::new()
            }
            None => send,
        }
    }

    /// Given that every write up to number `write` is durable, removes the oldest such write and returns its effects.
    pub fn pop_durable(&mut self, write: u64) -> Option<WriteEffects> {
        self.waiting
            .front()
            .filter(|waiting| waiting.write <= write)?;
        let released = self.waiting.pop_front()?.released;
        if let Some(Event::ChosenOnDisk { upto }) = released.events.last() {
            self.chosen = self.chosen.max(*upto);
        }
        Some(released)
    }

    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }
}

/// The events to log once `records` are durable. The chosen index comes last.
fn events_for(records: &[Record]) -> Vec<Event> {
    let mut events = Vec::new();
    let mut chosen = Slot(0);
    for record in records {
        match record {
            Record::Promised { ballot } => events.push(Event::Promised { ballot: *ballot }),
            Record::Accepted {
                ballot,
                slot,
                value,
            } => events.push(Event::Accepted(Acceptance {
                ballot: *ballot,
                slot: *slot,
                digest: value.digest(),
            })),
            Record::Formed => events.push(Event::Formed),
            Record::Chosen { upto: slot } | Record::Learned { slot, .. } => {
                chosen = chosen.max(*slot);
            }
            Record::Member(_)
            | Record::Opened
            | Record::Lost
            | Record::Voted { .. }
            | Record::PeerVoted(_)
            | Record::SetBack
            | Record::Level { .. }
            | Record::Joins(_)
            | Record::Changed { .. } => {}
        }
    }
    if chosen > Slot(0) {
        events.push(Event::ChosenOnDisk { upto: chosen });
    }
    events
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Ballot;

    const S2: ServerId = ServerId(2);

    fn promise(round: u64) -> Record {
        Record::Promised {
            ballot: Ballot::new(round, S2),
        }
    }

    fn message(you: u64) -> Vec<(ServerId, PeerMessage)> {
        vec![(S2, PeerMessage::Remembered { you })]
    }

    #[test]
    fn durable_records_produce_events() {
        let value = crate::value::Value::Noop;
        let slot = Slot(7);
        let acceptance = Acceptance {
            ballot: Ballot::new(1, S2),
            slot,
            digest: value.digest(),
        };
        let accepted = Record::Accepted {
            slot,
            ballot: acceptance.ballot,
            value: value.clone(),
        };
        let learned = Record::Learned {
            slot: Slot(6),
            value,
        };
        let chosen = Record::Chosen { upto: Slot(5) };
        assert_eq!(
            events_for(&[Record::Opened, chosen.clone(), learned, accepted]),
            [
                Event::Accepted(acceptance),
                Event::ChosenOnDisk { upto: Slot(6) }
            ]
        );
        assert_eq!(
            events_for(&[promise(1), chosen]),
            [
                Event::Promised {
                    ballot: Ballot::new(1, S2)
                },
                Event::ChosenOnDisk { upto: Slot(5) }
            ]
        );
        assert!(events_for(&[Record::Opened]).is_empty());
    }

    #[test]
    fn messages_wait_for_their_write_and_all_earlier_writes() {
        let mut durable = PendingWrites::default();
        assert_eq!(durable.hold(message(0)), message(0));
        let first = durable.write(&[promise(1)], 1, message(1));
        let second = durable.write(&[promise(2)], 2, message(2));
        assert!(durable.hold(message(3)).is_empty());
        let released = durable.pop_durable(first).unwrap();
        assert_eq!(durable.pop_durable(first), None);
        assert_eq!(released.send, message(1));
        assert_eq!(
            released.events,
            [Event::Promised {
                ballot: Ballot::new(1, S2)
            }]
        );
        let released = durable.pop_durable(second).unwrap();
        assert_eq!(released.send, [message(2), message(3)].concat());
        assert_eq!(released.replica_upto, 2);
        assert!(durable.is_idle());
    }
}
