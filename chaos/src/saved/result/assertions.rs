//! The assertions that a system makes through Antithesis's SDKs, as a run's result lists them.

use serde::{Deserialize, Serialize};

pub use crate::saved::record::{AssertionKind, AssertionStatus};

/// One assertion, and what a run showed about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AssertionRow {
    /// The assertion's id, which is usually its message.
    pub id: String,
    pub kind: AssertionKind,
    pub status: AssertionStatus,
    /// File and line of the assertion, if the SDK reports them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
}
