//! Finds the messages and reads that a run's violations affect, for its charts.

use std::collections::HashSet;

use super::context::ChatContext;
use super::{acked_present, reads};
use crate::chat::history::Message;
use crate::saved::result::{CheckId, OpDamage, RunResult};

/// The lost messages and the stale reads of a run.
#[derive(Default)]
pub(crate) struct Marks {
    /// Session and sequence number.
    pub(super) lost: HashSet<(u32, u64)>,
    /// Invocation and completion time.
    pub(super) stale: HashSet<(u64, u64)>,
}

impl Marks {
    /// Runs the violated checks again, since a result lists only the first few violations.
    pub(crate) fn new(context: &ChatContext, result: &RunResult) -> Marks {
        let mut marks = Marks::default();
        for check in result.violated() {
            match CheckId::named(check) {
                CheckId::AckedPresent => acked_present::check_marking(context, &mut marks),
                CheckId::Reads => reads::check_marking(context, &mut marks),
                _ => continue,
            };
        }
        marks
    }

    pub(crate) fn of_message(&self, message: &Message) -> OpDamage {
        match self.lost.contains(&(message.session, message.seq)) {
            true => OpDamage::Lost,
            false => OpDamage::None,
        }
    }

    pub(crate) fn of_read(&self, asked_us: u64, done_us: Option<u64>) -> OpDamage {
        match done_us.is_some_and(|done_us| self.stale.contains(&(asked_us, done_us))) {
            true => OpDamage::Stale,
            false => OpDamage::None,
        }
    }
}
