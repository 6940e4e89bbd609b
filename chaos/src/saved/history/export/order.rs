//! Merges a history's operations and faults in time order, for any kind of operation.

use std::io;

use paxosctl_judge::OrderBy;

use super::Line;
use crate::saved::history::{ActionLine, Death, RunRecord};

/// The event behind one exported line.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TimedEvent<'a, O> {
    Operation(O),
    /// A fault action, and whether this is its completion rather than its start.
    Action(&'a ActionLine, bool),
    Death(&'a Death),
}

/// Merges timed invocations and completions with the fault actions and deaths. At equal times invocations come first
/// and completions last, so that no unobserved order is implied.
pub(crate) fn merge_by_time<O>(
    record: &RunRecord,
    calls: impl Iterator<Item = (u64, O)>,
    returns: impl Iterator<Item = (u64, O)>,
) -> impl Iterator<Item = (u64, TimedEvent<'_, O>)> {
    let calls = calls.map(|(at_us, call)| (at_us, 0, TimedEvent::Operation(call)));
    let returns = returns.map(|(at_us, completion)| (at_us, 4, TimedEvent::Operation(completion)));
    let mut events: Vec<(u64, u8, TimedEvent<O>)> = calls.chain(returns).collect();
    for action in &record.actions {
        events.push((action.at_us, 1, TimedEvent::Action(action, false)));
        events.push((action.done_us, 3, TimedEvent::Action(action, true)));
    }
    let deaths = record.deaths.iter();
    events.extend(deaths.map(|death| (death.at_us, 2, TimedEvent::Death(death))));
    events.order_by(|&(at_us, rank, _)| (at_us, rank));
    let events = events.into_iter();
    events.map(|(at_us, _, event)| (at_us, event))
}

/// Numbers and timestamps lines, and passes them to a sink.
pub(crate) struct LineNumberer<'a> {
    sink: &'a mut dyn FnMut(&Line) -> io::Result<()>,
    next: u64,
}

impl<'a> LineNumberer<'a> {
    pub fn new(sink: &'a mut dyn FnMut(&Line) -> io::Result<()>) -> LineNumberer<'a> {
        LineNumberer { sink, next: 0 }
    }

    pub fn emit(&mut self, at_us: u64, mut line: Line) -> io::Result<()> {
        line.index = self.next;
        line.time_ns = at_us.saturating_mul(1000);
        self.next += 1;
        (self.sink)(&line)
    }
}
