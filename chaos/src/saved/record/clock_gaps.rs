//! The programs that a server's skewed clock did not reach, as the history records them.

use serde::{Deserialize, Serialize};

/// Programs on one server that clock skew did not reach.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockGaps {
    pub server: String,
    /// One sentence for each program and cause.
    pub gaps: Vec<String>,
    /// Whether the server's own program is among them, so that the skew tested nothing.
    pub misses_server: bool,
}

impl ClockGaps {
    /// A record with these fields.
    pub fn new(server: &str, gaps: Vec<String>, misses_server: bool) -> ClockGaps {
        ClockGaps {
            server: server.to_owned(),
            gaps,
            misses_server,
        }
    }
}
