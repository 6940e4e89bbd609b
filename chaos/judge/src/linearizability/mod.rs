//! Linearizability checker (Herlihy and Wing 1990) for small histories of any system: registers, key-value stores,
//! logs, counters and locks.
//!
//! [`import()`] parses a history, and [`judge`] checks it. Keys are independent (Herlihy and Wing's locality), so each is
//! checked separately.
//!
//! The problem is NP-complete: well-behaved histories take about linear time, others may take practically forever. The
//! check therefore has a budget, and exhausting it is a separate verdict.

mod cache;
mod check;
mod convert;
mod custom;
mod explain;
mod history;
pub(crate) mod import;
mod longest_prefix;
mod model;
mod monotonic_counter;
mod readings;
mod recorder;
mod search;
mod subset_sums;
#[cfg(test)]
mod tests;
mod timeline;
mod undo_list;
mod violation_window;

pub use crate::clip::elide_middle;
pub use crate::format::ImportError;
pub use crate::format::{Value, json_value, quoted};
pub(crate) use check::quick_check;
pub use check::{
    Budget, ExhaustedResource, Judgement, Undecided, Verdict, check_standalone, judge,
};
pub use custom::{Inconclusive, ModelResult, SequentialModel, check_model, check_model_by_key};
pub use explain::{LinearizedOp, OpSummary, Violation};
pub use history::{Call, FailedCas, History, Lock, ModelKind, ModelOptions, NilRead, Operation};
pub(crate) use import::{HOLDER_FIELDS, RawEvent, TOKEN_FIELDS, import_raw, inherit_holders};
pub use import::{Request, import, import_fenced, initial};
pub(crate) use monotonic_counter::{TimedCounterOp, find_linearization};
pub use recorder::{Invocation, Outcome, RecordedOperation, Recorder, Recording};
pub(crate) use subset_sums::SubsetSums;
pub use violation_window::{ViolationWindow, WindowOp};
