//! An event that helps to explain a violation.

use serde::{Deserialize, Serialize};

/// A fault, a change of leader, a failed call or a notable log line near the gravest violation. The selection may change between
/// releases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct KeyEvent {
    pub at_us: u64,
    pub kind: KeyEventKind,
    /// The node, the fault or the check.
    pub source: String,
    pub text: String,
    /// For a log line, the number of other lines that differ from it only in their arguments.
    pub similar: u64,
    /// Whether the terminal and Markdown reports show the event too.
    pub major: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum KeyEventKind {
    Fault,
    Heal,
    Leader,
    Exit,
    Violation,
    Log,
    Call,
}
