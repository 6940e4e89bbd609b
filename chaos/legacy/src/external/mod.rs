//! Runs of external systems under test: their parsed history, their checks, and their report data.

pub mod check;
pub mod export;
pub mod import;

use std::collections::BTreeMap;
use std::io::Read;
use std::ops::Deref;

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use paxosctl_judge::workloads::History;

use crate::external::check::Context;
use crate::history::{HistoryError, RunRecord};
use crate::internal::{Convert, released};
use crate::report::{RunResult, Timeline};
use crate::under_test::{LinkHits, MessageCounts};

pub use paxosctl_engine::record::{
    AssertionRecord, ClockGaps, Fate, OutsideData, UnreadAssertions,
};

/// Everything recorded about a run. Times are microseconds since the cluster was ready.
#[derive(Debug)]
pub struct OpHistory {
    pub course: RunRecord,
    /// The clients' operations.
    pub asked: History,
    /// Maps the index of each scripted operation in the plan's traffic to its index in the history.
    pub planned: BTreeMap<u32, u32>,
    /// Leader changes with their times; `None` if no leader is known.
    pub leaders: Vec<(u64, Option<String>)>,
    pub hits: Vec<LinkHits>,
    pub messages: Option<MessageCounts>,
}

impl Convert for OpHistory {
    type Engine = engine::external::OpHistory;

    fn into_engine(self) -> Self::Engine {
        let OpHistory {
            course,
            asked,
            planned,
            leaders,
            hits: lines,
            messages,
        } = self;
        let (mut hits, mut records) = (Vec::new(), Vec::new());
        for line in lines {
            match stored::history::decode_record(&line) {
                Some(record) => records.push(record),
                None => hits.push(line),
            }
        }
        Self::Engine {
            course,
            asked,
            planned,
            leaders,
            hits,
            records,
            circumstances: Default::default(),
            messages,
        }
    }

    fn from_engine(value: Self::Engine) -> OpHistory {
        let Self::Engine {
            course,
            asked,
            planned,
            leaders,
            mut hits,
            circumstances: _,
            records,
            messages,
        } = value;
        if !records.is_empty() {
            hits.extend(records.into_iter().map(stored::history::encode_record));
            hits.sort_by_key(|line| line.at_us);
        }
        OpHistory {
            course,
            asked,
            planned,
            leaders,
            hits,
            messages,
        }
    }
}

impl OpHistory {
    /// Copies the history for the engine. The released type is not `Clone`.
    pub(crate) fn to_engine(&self) -> engine::external::OpHistory {
        let copy = OpHistory {
            course: self.course.clone(),
            asked: self.asked.clone(),
            planned: self.planned.clone(),
            leaders: self.leaders.clone(),
            hits: self.hits.clone(),
            messages: self.messages.clone(),
        };
        copy.into_engine()
    }
}

impl Deref for OpHistory {
    type Target = RunRecord;

    fn deref(&self) -> &RunRecord {
        &self.course
    }
}

/// Reads a whole history.
pub fn read(reader: impl Read + Send) -> Result<OpHistory, HistoryError> {
    engine::external::read(reader).map(released)
}

/// Builds the timeline of a run. `result` is the result of checking the same history.
pub fn timeline(context: &Context, result: &RunResult) -> Timeline {
    engine::external::timeline(context.engine(), &result.to_engine())
}
