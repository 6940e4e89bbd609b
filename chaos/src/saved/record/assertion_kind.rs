//! The kinds of assertions in Antithesis's SDKs, and their statuses.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The kind of an assertion, by its name in the SDKs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum AssertionKind {
    /// The condition is true whenever it is evaluated, and it should be evaluated.
    Always,
    /// The condition is true whenever it is evaluated.
    AlwaysOrUnreachable,
    /// The code is never reached.
    Unreachable,
    /// The condition should be true at least once.
    Sometimes,
    /// The code should be reached at least once.
    Reachable,
}

/// The status of an assertion in one run. Over several runs, the status is the last of these that occurred.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AssertionStatus {
    /// An `Always` or `Reachable` was not evaluated, or a `Sometimes` was never true. This changes no verdict.
    NotReached,
    Holds,
    Violated,
}

impl AssertionKind {
    /// Whether an assertion of this kind can be violated. The others measure coverage.
    pub fn is_invariant(self) -> bool {
        !matches!(self, AssertionKind::Sometimes | AssertionKind::Reachable)
    }

    /// The status after one evaluation with this result, or after a mere declaration.
    pub(crate) fn status(self, condition: Option<bool>) -> AssertionStatus {
        use AssertionKind::*;
        match (self, condition) {
            (Unreachable, Some(_)) | (Always | AlwaysOrUnreachable, Some(false)) => {
                AssertionStatus::Violated
            }
            (Always | Sometimes | Reachable, None) | (Sometimes, Some(false)) => {
                AssertionStatus::NotReached
            }
            _ => AssertionStatus::Holds,
        }
    }
}

impl fmt::Display for AssertionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
