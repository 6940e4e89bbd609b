//! The retry loop of one client process, for the roll calls and for the retries of services.

use std::time::Duration;

/// The pause of a process after it has tried each of its operations.
const PAUSE: Duration = Duration::from_millis(100);

/// Gives turns to a list of operations, cyclically and one at a time.
#[derive(Debug, Default, Clone)]
pub(super) struct Rotation {
    /// The index of the operation in flight, or else of the next candidate.
    turn: usize,
    in_flight: Option<u64>,
    paused_until: Duration,
}

impl Rotation {
    /// The operation to send now: the next of `count` that `is_pending`.
    pub fn due_turn(
        &self,
        now: Duration,
        count: usize,
        is_pending: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        if self.is_waiting() || now < self.paused_until {
            return None;
        }
        let mut turns = (0..count).map(|after| (self.turn + after) % count);
        turns.find(|turn| is_pending(*turn))
    }

    pub fn begin(&mut self, turn: usize, id: u64) {
        (self.turn, self.in_flight) = (turn, Some(id));
    }

    pub fn is_waiting(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Ends the turn of the operation with this id, and returns it. The following operation is next.
    pub fn complete(&mut self, id: u64) -> Option<usize> {
        self.in_flight.take_if(|open| *open == id)?;
        self.turn += 1;
        Some(self.turn - 1)
    }

    pub fn skip_to(&mut self, turn: usize) {
        self.turn = turn;
    }

    pub fn pause(&mut self, now: Duration) {
        self.paused_until = now + PAUSE;
    }
}
