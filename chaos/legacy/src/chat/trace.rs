//! Step-by-step trace of a simulated run: the messages between nodes and the nodes' events.

use paxosctl_engine as engine;

use crate::internal::Convert;
use crate::report::RunResult;

pub use paxosctl_engine::chat::trace::{
    MessageOutcome, Sequence, TraceEvent, TraceStep, diagram, section, text,
};

#[doc(hidden)]
pub use crate::aliases::chat_trace::*;

/// Selects the steps around the first violation. Returns `None` if there is none or the trace is empty.
pub fn sequence(steps: &[TraceStep], result: &RunResult) -> Option<Sequence> {
    engine::chat::trace::sequence(steps, &result.to_engine())
}

/// Like `sequence`, for other programs such as Maelstrom nodes. Selects the requests and responses of the violation's
/// operations, and the server-to-server messages meanwhile. The window extends further after a single operation, whose
/// effect may have been lost later.
pub fn sequence_of_messages(steps: &[TraceStep], result: &RunResult) -> Option<Sequence> {
    engine::chat::trace::sequence_of_messages(steps, &result.to_engine())
}
