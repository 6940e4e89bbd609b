//! The error of an operation, which histories and results store as text. A prefix encodes its kind.
//!
//! Only this module parses that text, so that no decision elsewhere depends on its wording.

use paxosctl_judge::txn::MISMATCH_PREFIX;

/// Prefix of the error of an operation that is indeterminate because its response violated the protocol. The problem
/// and the response follow. The terminal footer shows such errors.
pub const MALFORMED: &str = "malformed answer of ";

/// Prefix of the error of an operation that got no response while the node reported an internal error.
pub const RAISED: &str = "no answer, but an error of ";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    MalformedResponse,
    InternalError,
    Other,
}

pub(crate) fn kind(error: &str) -> ErrorKind {
    if error.starts_with(MALFORMED) {
        ErrorKind::MalformedResponse
    } else if error.starts_with(RAISED) {
        ErrorKind::InternalError
    } else {
        ErrorKind::Other
    }
}

/// The part of an error that describes a response that does not match its transaction. The node's name may precede it.
pub(crate) fn transaction_mismatch(error: &str) -> Option<&str> {
    error.find(MISMATCH_PREFIX).map(|at| &error[at..])
}
