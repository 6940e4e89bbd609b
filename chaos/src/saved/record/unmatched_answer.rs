//! An `answer` pointer of the built-in HTTP client that matched no response.

use std::fmt;

use paxosctl_text::sanitize;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnmatchedAnswer {
    pub pointer: String,
    /// The start of one response's body.
    pub body: String,
}

impl fmt::Display for UnmatchedAnswer {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let (pointer, body) = (sanitize(&self.pointer), sanitize(&self.body));
        write!(
            f,
            "the `answer` pointer `{pointer}` never matched, and lost data can look the same; one response was `{body}`"
        )
    }
}
