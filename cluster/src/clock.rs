//! Real clocks: the monotonic clock that all nodes of a machine share, and the wall clock for directory names.

use paxosctl_engine::under_test::ExecutionMode;
use std::time::{SystemTime, UNIX_EPOCH};

/// The machine's monotonic clock, with which nodes timestamp their events.
pub use paxosctl_faults::monotonic;

/// The current UTC time as a directory name: `20260131T235959Z`.
pub fn utc_stamp() -> String {
    let seconds = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs());
    format_utc(seconds)
}

/// The current time in milliseconds since the Unix epoch, for timestamps that users see.
pub fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    })
}

/// Seconds since the Unix epoch as a compact UTC time. The date follows Howard Hinnant's
/// "chrono-Compatible Low-Level Date Algorithms", `civil_from_days`.
fn format_utc(seconds: u64) -> String {
    let (days, rest) = (seconds / 86_400, seconds % 86_400);
    let shifted = days + 719_468;
    let era = shifted / 146_097;
    let day_of_era = shifted % 146_097;
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_index = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_index + 2) / 5 + 1;
    let month = if month_index < 10 {
        month_index + 3
    } else {
        month_index - 9
    };
    let year = year_of_era + era * 400 + u64::from(month <= 2);
    format!(
        "{year:04}{month:02}{day:02}T{:02}{:02}{:02}Z",
        rest / 3600,
        rest / 60 % 60,
        rest % 60
    )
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
    use super::*;

    #[test]
    fn known_times() {
        assert_eq!(format_utc(0), "19700101T000000Z");
        assert_eq!(format_utc(951_782_399), "20000228T235959Z");
        assert_eq!(format_utc(951_782_400), "20000229T000000Z");
        assert_eq!(format_utc(1_735_689_599), "20241231T235959Z");
        assert_eq!(format_utc(4_102_444_800), "21000101T000000Z");
    }
}
