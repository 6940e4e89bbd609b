//! Events that fault rules delay, and that a heal brings forward.

use std::collections::BTreeMap;

use paxosctl_faults::Hold;
use paxosctl_faults::link::{LinkHolds, Side};
use paxosctl_node::net_faults::NodeLinks;

use super::queue::SimEvent;
use super::world::Simulation;
use crate::saved::history::micros;

#[derive(Debug, Default)]
pub(super) struct HeldEvents {
    /// By the number that their [`SimEvent::Release`] carries.
    events: BTreeMap<u64, HeldEvent>,
    last_number: u64,
}

#[derive(Debug)]
struct HeldEvent {
    /// The time at which the event would fire without the hold.
    from_us: u64,
    /// The time of its earliest release.
    due_us: u64,
    hold: Hold,
    event: SimEvent,
}

impl Simulation {
    /// Schedules an event for `from_us` plus the hold.
    pub(super) fn schedule_held(&mut self, from_us: u64, hold: Hold, event: SimEvent) {
        if hold.total().is_zero() {
            return self.queue.schedule(from_us, event);
        }
        self.held.last_number += 1;
        let (number, due_us) = (self.held.last_number, from_us + micros(hold.total()));
        let held = HeldEvent {
            from_us,
            due_us,
            hold,
            event,
        };
        self.held.events.insert(number, held);
        self.queue.schedule(due_us, SimEvent::Release(number));
    }

    /// Schedules an earlier release for each event whose hold a change of the rules has shortened.
    pub(super) fn reschedule_held(&mut self) {
        for (&number, held) in &mut self.held.events {
            let due_us = held.from_us + micros(held.hold.total());
            if due_us < std::mem::replace(&mut held.due_us, due_us) {
                self.queue.schedule(due_us, SimEvent::Release(number));
            }
        }
    }

    /// Fires a held event, unless an earlier release did.
    pub(super) fn release(&mut self, number: u64) {
        if let Some(held) = self.held.events.remove(&number) {
            self.step(held.event);
        }
    }
}

/// The hold of a handshake frame, or `None` if it is dropped.
pub(super) fn handshake(links: &mut NodeLinks, side: Side, peer: &str) -> Option<Hold> {
    links.handshake(side, peer)?;
    Some(links.take_shortest_hold())
}
