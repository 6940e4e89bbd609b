//! The line on stderr with which a built-in client or probe announces that it created a stream, table or queue.

use std::time::Duration;

use crate::clock::monotonic;
use crate::output::note;

/// Set for a probe of servers that the built-in client does not use. The PostgreSQL probes then create no tables.
pub(crate) const NO_CLIENT_ENV: &str = "PAXOSCTL_NO_CLIENT";
const PREFIX: &str = "paxosctl.created ";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Creation {
    /// On the monotonic clock, which all hosts share.
    pub at: Duration,
    /// `the stream paxosctl_set`
    pub object: String,
}

impl Creation {
    pub fn parse(line: &[u8]) -> Option<Creation> {
        let rest = std::str::from_utf8(line.strip_prefix(PREFIX.as_bytes())?).ok()?;
        let (at_us, object) = rest.strip_suffix('\n')?.split_once(' ')?;
        Some(Creation {
            at: Duration::from_micros(at_us.parse().ok()?),
            object: object.to_owned(),
        })
    }
}

pub(super) fn announce(object: &str) {
    note(&format!("{PREFIX}{} {object}", monotonic().as_micros()));
}
