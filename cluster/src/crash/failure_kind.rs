//! The ways in which a system fails to recover from a crash state.

use std::fmt;

use paxosctl_engine::check::spec::CheckId;

/// The category by which recovery failures are grouped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FailureKind {
    /// The recovery, or the reads after it, violate the named check.
    Violated(String),
    NoStart,
    NoSecondStart,
    NoStartAfterWrite,
    /// A second start returns other data than the first.
    DataChanged,
    NoWrites,
    NoReads,
}

impl FailureKind {
    /// Whether acknowledged writes were lost.
    pub fn is_loss(&self) -> bool {
        matches!(self, FailureKind::Violated(check) if check == CheckId::Lost.name())
    }

    /// What crash states of this kind did, for a sentence about them.
    pub fn past_tense(&self) -> String {
        let phrase = match self {
            FailureKind::Violated(_) if self.is_loss() => "lost acknowledged writes",
            FailureKind::Violated(check) => return format!("failed the `{check}` check"),
            FailureKind::NoStart => "did not start",
            FailureKind::NoSecondStart => "did not start a second time",
            FailureKind::NoStartAfterWrite => "did not start after a new write",
            FailureKind::DataChanged => "changed data without a write",
            FailureKind::NoWrites => "accepted no new writes",
            FailureKind::NoReads => "served no reads",
        };
        phrase.to_owned()
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FailureKind::Violated(check) => check,
            FailureKind::NoStart => "does not start",
            FailureKind::NoSecondStart => "does not start a second time",
            FailureKind::NoStartAfterWrite => "does not start after a new write",
            FailureKind::DataChanged => "data changes without writes",
            FailureKind::NoWrites => "accepts no new writes",
            FailureKind::NoReads => "serves no reads",
        })
    }
}
