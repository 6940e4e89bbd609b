//! The event sequence and per-operation data that are precomputed for a search.

use std::collections::HashMap;

use super::model::Model;
use super::search::Entry;
use super::undo_list::NONE;
use crate::OrderBy;

#[derive(Debug, Clone, Copy)]
pub(super) enum Event {
    Call(u32),
    Return(u32),
}

/// Immutable data of one operation.
#[derive(Debug, Clone, Copy)]
pub(super) struct OpInfo {
    pub called: u32,
    /// [`NONE`] if indeterminate.
    pub returned: u32,
    /// Bit index in the set of open operations, or of indeterminate operations.
    pub bit: u32,
    /// The previous equal indeterminate operation, in call order.
    pub previous_equal: u32,
    pub overwrites: bool,
    /// Whether the operation is legal in every state, so that it can have been overwritten unobserved.
    pub is_blind: bool,
}

/// Calls and returns in order, with precomputed data. Positions are indexes into `events`.
pub(super) struct Timeline {
    pub events: Vec<Event>,
    /// An operation whose response is impossible. `events` ends before its return.
    pub impossible: Option<u32>,
    /// Indexed by operation.
    pub ops: Vec<OpInfo>,
    /// For each event, the operation of the next return (at or after it) whose response depends on the state.
    pub observer: Vec<u32>,
    /// For each event, the number of overwriting operations called before it.
    pub overwriting_calls: Vec<u32>,
    /// Sizes in words of the bitsets of open and of indeterminate operations.
    pub open_words: usize,
    pub unknown_words: usize,
}

impl Timeline {
    /// Builds the timeline of at most the first `end` events.
    pub fn new<M: Model>(model: &M, entries: &[Entry<M::Op>], end: usize) -> Timeline {
        let mut order: Vec<(u64, Event)> = Vec::with_capacity(entries.len() * 2);
        for (operation, entry) in (0..).zip(entries) {
            order.push((entry.called, Event::Call(operation)));
            if let Some(returned) = entry.returned {
                order.push((returned, Event::Return(operation)));
            }
        }
        order.order_by(|&(time, _)| time);
        let mut events: Vec<Event> = order.into_iter().map(|(_, event)| event).collect();
        events.truncate(end);
        let impossible = events
            .iter()
            .enumerate()
            .find_map(|(position, event)| match *event {
                Event::Return(operation) => model
                    .is_impossible(entries[operation as usize].op)
                    .then_some((position, operation)),
                Event::Call(_) => None,
            });
        events.truncate(impossible.map_or(events.len(), |(position, _)| position));
        let mut ops: Vec<OpInfo> = entries
            .iter()
            .map(|entry| OpInfo {
                called: 0,
                returned: NONE,
                bit: 0,
                previous_equal: NONE,
                overwrites: model.overwrites(entry.op),
                is_blind: !model.observes(entry.op),
            })
            .collect();
        let (mut free, mut open_bits) = (Vec::new(), 0);
        let mut unknown_bits = 0;
        let mut last_equal: HashMap<M::Op, u32> = HashMap::new();
        let mut overwriting_calls = Vec::with_capacity(events.len() + 1);
        let mut overwriting = 0;
        for (position, event) in (0..).zip(&events) {
            overwriting_calls.push(overwriting);
            match *event {
                Event::Call(operation) => {
                    let this = &mut ops[operation as usize];
                    this.called = position;
                    overwriting += u32::from(this.overwrites);
                    if entries[operation as usize].returned.is_some() {
                        this.bit = free.pop().unwrap_or(open_bits);
                        open_bits = open_bits.max(this.bit + 1);
                    } else {
                        this.bit = unknown_bits;
                        unknown_bits += 1;
                        let before = last_equal.insert(entries[operation as usize].op, operation);
                        this.previous_equal = before.unwrap_or(NONE);
                    }
                }
                Event::Return(operation) => {
                    let this = &mut ops[operation as usize];
                    this.returned = position;
                    free.push(this.bit);
                }
            }
        }
        let mut observer = vec![NONE; events.len()];
        let mut next = NONE;
        for (position, event) in events.iter().enumerate().rev() {
            if let Event::Return(operation) = *event
                && model.observes(entries[operation as usize].op)
            {
                next = operation;
            }
            observer[position] = next;
        }
        Timeline {
            events,
            impossible: impossible.map(|(_, operation)| operation),
            ops,
            observer,
            overwriting_calls,
            open_words: u32::div_ceil(open_bits, 64) as usize,
            unknown_words: u32::div_ceil(unknown_bits, 64) as usize,
        }
    }

    /// Number of events before an operation's return.
    pub fn return_position(&self, operation: u32) -> usize {
        self.ops[operation as usize].returned as usize
    }

    /// Memory usage in bytes.
    pub fn bytes(&self) -> usize {
        let event = size_of::<Event>() + 2 * size_of::<u32>();
        self.events.len() * event + self.ops.len() * size_of::<OpInfo>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_estimate_covers_the_data_of_each_event() {
        let timeline = Timeline {
            events: vec![Event::Call(0); 100],
            impossible: None,
            ops: Vec::new(),
            observer: vec![0; 100],
            overwriting_calls: vec![0; 100],
            open_words: 0,
            unknown_words: 0,
        };
        let used = size_of_val(&timeline.events[..])
            + size_of_val(&timeline.observer[..])
            + size_of_val(&timeline.overwriting_calls[..]);
        assert_eq!(timeline.bytes(), used);
    }
}
