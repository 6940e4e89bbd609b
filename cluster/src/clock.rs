//! Real clocks: the monotonic clock that all nodes of a machine share, and the wall clock for directory names.

use paxosctl_engine::under_test::ExecutionMode;
use std::time::{SystemTime, UNIX_EPOCH};

/// The machine's monotonic clock, with which nodes timestamp their events.
pub use paxosctl_faults::monotonic;

/// The current UTC time as a directory name: `20260131T235959Z`.
pub fn utc_stamp() -> String {
    format_utc(SystemTime::now())
}

/// The current time in milliseconds since the Unix epoch, for timestamps that users see.
pub fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    })
}

fn format_utc(time: SystemTime) -> String {
    // The formatter panics on a time before the epoch.
    let stamp = humantime::format_rfc3339_seconds(time.max(UNIX_EPOCH));
    stamp.to_string().replace(['-', ':'], "")
}

/// The mode of the programs that this process starts: their clocks are virtual if ours are.
pub fn execution_mode() -> ExecutionMode {
    match paxosctl_sim::guest::is_simulated() {
        true => ExecutionMode::Deterministic,
        false => ExecutionMode::Processes,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn known_times() {
        let offset = Duration::from_secs(951_782_399);
        assert_eq!(format_utc(UNIX_EPOCH + offset), "20000228T235959Z");
        assert_eq!(format_utc(UNIX_EPOCH - offset), "19700101T000000Z");
    }
}
