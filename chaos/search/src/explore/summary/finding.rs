//! A distinct violation, with its circumstances.

use serde::{Deserialize, Serialize};

use super::confirmation::Confirmation;
use paxosctl_engine::saved::result::Stack;

/// A group of runs that violate the same check in the same way.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Finding {
    pub check: String,
    /// The key by which duplicates are grouped.
    pub signature: String,
    pub origin: Origin,
    /// The kinds that each cause the violation alone.
    pub kinds: Vec<String>,
    /// The damage, a violation, the workload and the cluster size of the first run.
    pub summary: String,
    pub example: String,
    pub workload: String,
    pub servers: u16,
    /// The time from the start of the exploration to the end of the first run.
    pub found_after_us: u64,
    pub occurrences: u64,
    /// The directories of the first few runs.
    pub runs: Vec<String>,
    /// The minimized plan.
    pub plan: Option<String>,
    /// The failures and the runs in the last attempt to reproduce the finding; `None` if there was none.
    pub rate: Option<[u32; 2]>,
    /// The outcome of minimization: `2 faults, fails in 7 of 10 runs`.
    pub reproduction: Option<String>,
    /// What the only fault of the minimized plan did, if it hit one kind of call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// Present in a search with `--sim`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) simulation: Option<Confirmation>,
    /// Whether failpoints on the request path found it. Other faults probably have another cause for the same violation.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) by_failpoints: bool,
    /// At the failpoints of the minimized plan, or else of the first run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) stacks: Vec<Stack>,
}

/// The circumstances of a finding.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Origin {
    NoFaults,
    /// One claimed fault kind alone.
    SingleKind,
    #[default]
    Search,
    /// A fault kind or a cluster size that the system does not claim to support. A violation at another size
    /// makes the search inconclusive; one under a fault kind does not affect the verdict.
    Unclaimed,
    /// A rolling upgrade. The previous release alone does not show the violation.
    Upgrade,
    /// A rolling upgrade, but the previous release alone shows the violation too. It does not affect the verdict.
    PreviousRelease,
    /// A rolling upgrade, and it is unknown which of the two holds. The search is inconclusive.
    Unattributed,
}

impl Finding {
    pub(crate) fn new(check: &str, signature: String, origin: Origin) -> Finding {
        Finding {
            check: check.to_owned(),
            signature,
            origin,
            ..Finding::default()
        }
    }

    /// Whether the finding breaks a claim, and so decides the verdict.
    pub fn counts(&self) -> bool {
        !matches!(
            self.origin,
            Origin::Unclaimed | Origin::PreviousRelease | Origin::Unattributed
        )
    }

    /// Whether the finding occurred without faults, at a cluster size that calibration tried on its own accord.
    pub(super) fn is_at_other_size(&self) -> bool {
        self.origin == Origin::Unclaimed && self.kinds.is_empty()
    }

    pub(crate) fn has_same_origin(&self, other: &Finding) -> bool {
        self.origin == other.origin
            && self.is_at_other_size() == other.is_at_other_size()
            && self.by_failpoints == other.by_failpoints
    }

    /// Takes over the runs of a finding that this one replaces.
    pub(crate) fn inherit(&mut self, earlier: Finding) {
        self.occurrences = earlier.occurrences;
        self.found_after_us = earlier.found_after_us;
        self.runs = earlier.runs;
        self.simulation = earlier.simulation;
    }

    /// The check, the damage and the circumstances on one line.
    pub fn headline(&self) -> String {
        if let Some(cause) = &self.cause {
            return format!("{}: {}, after {cause}", self.check, self.summary);
        }
        let kinds = self.kinds.join(" or ");
        let circumstances = match self.origin {
            Origin::NoFaults => ", without any fault".to_owned(),
            Origin::SingleKind => format!(", under {kinds} alone"),
            Origin::Search if !self.stacks.is_empty() => ", in a run with failpoints".to_owned(),
            Origin::Search => String::new(),
            Origin::Upgrade => ", in a rolling upgrade or its rollback".to_owned(),
            Origin::PreviousRelease => ", which the previous release also shows alone".to_owned(),
            Origin::Unattributed => {
                ", in a rolling upgrade, or perhaps in the previous release alone".to_owned()
            }
            Origin::Unclaimed if self.is_at_other_size() => {
                format!(", with {} servers and no fault", self.servers)
            }
            Origin::Unclaimed => format!(", under {kinds}, which is not claimed"),
        };
        format!("{}: {}{circumstances}", self.check, self.summary)
    }
}
