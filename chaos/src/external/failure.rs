//! Classifies failed operations, so that a healthy system's refusals are not taken for errors.
//!
//! A client should declare the [`FailureClass`] of a failure, since only the client knows the server's error codes. If it does not,
//! [`classify`] infers the class from the error's text where the operation enters: in the backend, or when a history is read or
//! imported. Everything else decides on the class.
//!
//! The lists of fragments are frozen. A change would alter the verdicts of stored histories.

use std::collections::HashMap;

use paxosctl_judge::linearizability::elide_middle;
use paxosctl_judge::workloads::History;

use crate::workload::{FailureClass, OpKind, Outcome};

/// The number of characters that are searched, at the two ends of an error. The middle of a longer one is usually a stack trace.
const MAX_SEARCHED_CHARS: usize = 200;

/// The phrase by which a client declares that a deletion found nothing.
const ALREADY_ABSENT: &str = "already absent";

/// The phrase by which a client declares that a `cas` found another value.
const MISMATCH: &str = "cas mismatch";

/// Lower-case fragments of the errors by which a bank that limits overdrafts refuses a transfer.
const OVERDRAFT_WORDS: [&str; 6] = [
    "insufficient",
    "funds",
    "balance",
    "negative",
    "overdra",
    "constraint",
];

/// Lower-case fragments of errors that mean an abort, whatever the operation. The codes are Maelstrom's.
const ABORTS: [&str; 10] = [
    "abort",
    "conflict",
    "deadlock",
    "could not serialize",
    "serialization failure",
    "rolled back",
    "try restarting transaction",
    "another transaction",
    "error 14:",
    "error 30:",
];

/// Lower-case fragments of errors that mean that the client reached no server.
const UNREACHED: [&str; 5] = [
    "connect",
    "econn",
    "broken pipe",
    "no route to host",
    "unreachable",
];

/// Lower-case fragments of further errors that mean that no server evaluated the operation, whatever it was.
const UNSERVED: [&str; 29] = [
    "unavailable",
    "no leader",
    "not leader",
    "not the leader",
    "notleader",
    "not_leader",
    "no quorum",
    "no such operation",
    "not supported",
    "internal error",
    "internal server error",
    "http 5",
    "due to timeout",
    "clusterdown ",
    "crossslot ",
    "readonly ",
    "loading ",
    "starting up",
    "shutting down",
    "too many clients",
    "unsupported",
    "permission denied",
    "authenticat",
    "syntax error",
    "out of memory",
    "error 1:",
    "error 10:",
    "error 11:",
    "error 12:",
];

/// Lower-case fragments of errors that mean a timeout. That is a refusal only of a request for a lock.
const TIMEOUTS: [&str; 3] = ["timeout", "timed out", "deadline exceeded"];

/// The class of an operation's error: the `declared` one, or else the one that the text suggests. `None` if the operation may be
/// refused, and the text does not tell whether it was.
pub fn classify(
    function: OpKind,
    declared: Option<FailureClass>,
    error: &str,
) -> Option<FailureClass> {
    if declared.is_some() {
        return declared;
    }
    let text = elide_middle(error, MAX_SEARCHED_CHARS).to_lowercase();
    let has = |fragments: &[&str]| fragments.iter().any(|fragment| text.contains(fragment));
    let lacks_table = has(&["relation "]) && has(&["does not exist"]);
    let is_about_lock = function == OpKind::Acquire || has(&["lock"]);
    if error.contains(ALREADY_ABSENT) {
        Some(FailureClass::Refused)
    } else if has(&UNREACHED) && !has(&UNSERVED) {
        Some(FailureClass::Unreached)
    } else if has(&UNSERVED) || lacks_table || text.starts_with("moved ") {
        Some(FailureClass::Error)
    } else if function == OpKind::Cas && has(&[MISMATCH]) {
        Some(FailureClass::Refused)
    } else if has(&ABORTS) {
        Some(FailureClass::Aborted)
    } else if !may_be_refused(function) || (has(&TIMEOUTS) && !is_about_lock) {
        Some(FailureClass::Error)
    } else if function == OpKind::Transfer && has(&OVERDRAFT_WORDS) {
        Some(FailureClass::Refused)
    } else {
        None
    }
}

/// Infers the classes that a stored or imported history lacks.
pub(super) fn classify_history(history: &mut History) {
    let mut inferred = HashMap::new();
    let operations = history.operations.iter_mut();
    for operation in operations.filter(|op| !op.is_ok() && op.failure.is_none()) {
        let (function, error) = (operation.function, operation.error);
        operation.failure = *inferred.entry((function, error)).or_insert_with(|| {
            let text = history.values.display_plain(error, usize::MAX);
            classify(function, None, &text)
        });
    }
}

/// Whether an operation neither succeeded nor failed as it may in a healthy system. `class` is the result of [`classify`].
pub fn is_error(function: OpKind, outcome: Outcome, class: Option<FailureClass>) -> bool {
    match (outcome, class) {
        (Outcome::Ok, _) | (Outcome::Fail, Some(FailureClass::Refused | FailureClass::Aborted)) => {
            false
        }
        // The other operations that may be refused have an obvious reason for it, such as a lock that is held.
        (Outcome::Fail, None) => matches!(function, OpKind::Txn | OpKind::Transfer),
        (Outcome::Fail, Some(_)) | (Outcome::Unknown, _) => true,
    }
}

/// Whether a healthy server responds to some operations of this kind with `fail`.
pub(super) fn may_be_refused(function: OpKind) -> bool {
    match function {
        OpKind::Cas
        | OpKind::Acquire
        | OpKind::Release
        | OpKind::Dequeue
        | OpKind::Txn
        | OpKind::Transfer => true,
        OpKind::Read
        | OpKind::Write
        | OpKind::Delete
        | OpKind::Remove
        | OpKind::Add
        | OpKind::Append
        | OpKind::Enqueue
        | OpKind::Echo
        | OpKind::Generate
        | OpKind::Run
        | OpKind::Send
        | OpKind::Poll => false,
    }
}

#[cfg(test)]
mod tests {
    use FailureClass::{Aborted, Error, Refused, Unreached};
    use OpKind::{Acquire, Cas, Delete, Transfer, Txn, Write};

    use super::*;

    #[test]
    fn an_undeclared_class_follows_from_the_operation_and_the_text() {
        for (function, error, class) in [
            (Delete, "404 (already absent)", Some(Refused)),
            (Cas, "409 (cas mismatch): Conflict", Some(Refused)),
            (Cas, "it is 1", None),
            (Write, "it is 1", Some(Error)),
            (Write, "deadlock detected", Some(Aborted)),
            (Cas, "Connection refused", Some(Unreached)),
            (Cas, "no leader: cannot connect", Some(Error)),
            (Cas, "timed out", Some(Error)),
            (Acquire, "timed out", None),
            (Transfer, "violates check constraint", Some(Refused)),
            (
                Transfer,
                "relation \"balances\" does not exist",
                Some(Error),
            ),
        ] {
            assert_eq!(classify(function, None, error), class, "{error}");
        }
    }

    #[test]
    fn the_middle_of_a_long_error_is_not_searched() {
        let frames = "\n    at next (driver.js:1)".repeat(6);
        let error = format!("could not serialize access{frames}\n    at Connection.emit{frames}");
        assert_eq!(classify(Txn, None, &error), Some(Aborted));
    }

    #[test]
    fn a_declared_class_overrides_the_text() {
        assert_eq!(classify(Write, Some(Error), "request aborted"), Some(Error));
        assert_eq!(
            classify(Cas, Some(Refused), "it is \"unavailable\""),
            Some(Refused)
        );
    }

    #[test]
    fn an_unexplained_failure_is_an_error_of_a_transaction_but_not_of_a_cas() {
        let errors = [Txn, Transfer, Cas].map(|function| is_error(function, Outcome::Fail, None));
        assert_eq!(errors, [true, true, false]);
        assert!(is_error(Cas, Outcome::Unknown, Some(Refused)));
    }
}
