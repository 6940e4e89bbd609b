//! The ids of manual faults.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Identifies a manual fault from `up` to `down`: `h1`, `h2`, …
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct FaultId(u64);

impl FaultId {
    pub fn next(self) -> FaultId {
        FaultId(self.0 + 1)
    }
}

impl fmt::Display for FaultId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "h{}", self.0)
    }
}

impl FromStr for FaultId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<FaultId, Self::Err> {
        let number = text.strip_prefix('h').and_then(|rest| rest.parse().ok());
        let id = number.filter(|number| *number > 0).map(FaultId);
        id.ok_or("expected a fault's id, such as h1; `paxosctl ps` lists them")
    }
}

impl From<FaultId> for String {
    fn from(id: FaultId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for FaultId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<FaultId, Self::Error> {
        text.parse()
    }
}
