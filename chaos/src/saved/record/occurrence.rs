//! Occurrences of panics and forbidden events.

use serde::{Deserialize, Serialize};

/// The first of several alike occurrences of an event on one server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Occurrence {
    pub event: String,
    pub server: String,
    /// Zero for a panic during the startup of the cluster.
    pub at_us: u64,
    pub count: u64,
    /// The line of output, the file operation or the function. A panic also has its message, if that is in a later line.
    pub text: String,
}
