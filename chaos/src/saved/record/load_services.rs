//! The servers and names that the load's calls reached, as the closing phase left them.

use serde::{Deserialize, Serialize};

use super::ErrorCount;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoadServices {
    pub lost: Vec<LostService>,
    /// The servers that served before the faults or are in the load's lists, and that it could not be made to call after the faults.
    pub uncalled: Vec<String>,
    /// The first execution in the closing phase that was narrowed to one server. Later calls show nothing about the whole system.
    pub narrowed_us: Option<u64>,
    /// Whether the load was resumed until `settle` was over.
    pub was_late: bool,
    pub ended_us: u64,
}

/// Calls that used to succeed, and were still failing when the load ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostService {
    /// `None` for all calls to the servers.
    pub name: Option<String>,
    pub servers: Vec<String>,
    /// Whether some calls are still served.
    pub is_partial: bool,
    /// Whether the servers may be followers in a system in which only the leader serves. A control that rules it out clears this.
    pub may_be_follower: bool,
    pub earlier: ErrorCount,
    pub latest: ErrorCount,
    /// The recovery, or the last served call of a service that has stopped.
    pub from_us: u64,
    pub first_error_us: u64,
    /// The time of the last error, and its text.
    pub to_us: u64,
    pub error: String,
    /// Whether all errors were responses that came promptly.
    pub is_prompt: bool,
    /// Whether all failed calls began before the recovery, so that TCP may be waiting to retransmit them.
    pub is_inherited: bool,
}

impl LostService {
    /// `the calls of POST /orders to s1, s2`
    pub fn subject(&self) -> String {
        let servers = self.servers.join(", ");
        match &self.name {
            Some(name) => format!("the calls `{name}` to {servers}"),
            None => format!("the calls to {servers}"),
        }
    }

    /// Whether both losses may be of the same calls.
    pub fn overlaps(&self, other: &LostService) -> bool {
        self.name.is_none() || other.name.is_none() || self.name == other.name
    }
}
