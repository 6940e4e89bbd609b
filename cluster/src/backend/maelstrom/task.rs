//! The work of a Maelstrom client: operations of the plan, or the final reads.

use std::collections::VecDeque;
use std::time::Duration;

use paxosctl_engine::workload::{Operation, Outcome};

use crate::backend::common::load::{CompletedOp, OpSource};

/// Maximum number of attempts for a final read that gets no response.
const MAX_READ_ATTEMPTS: u32 = 3;

/// The source of a client's operations.
#[derive(Debug)]
pub enum Task {
    Plan(OpSource),
    /// The final reads: each session's remaining reads with their attempt counts, and the deadline for retrying
    /// failures.
    FinalReads(Vec<VecDeque<(Operation, u32)>>, Duration),
    /// Polls every log from its start, until each session has all acknowledged messages or this deadline passes.
    FinalPolls(Duration),
}

impl Task {
    pub fn complete(&mut self, completed: &CompletedOp, now: Duration) {
        match self {
            Task::Plan(source) => source.complete(completed),
            Task::FinalReads(left, until) => {
                let left = &mut left[completed.session as usize];
                let Some((operation, tries)) = left.pop_front() else {
                    return;
                };
                let tries_again = match completed.outcome {
                    Outcome::Ok => false,
                    Outcome::Fail => now < *until,
                    Outcome::Unknown => tries + 1 < MAX_READ_ATTEMPTS,
                };
                if tries_again {
                    left.push_back((operation, tries + 1));
                }
            }
            Task::FinalPolls(_) => {}
        }
    }
}
