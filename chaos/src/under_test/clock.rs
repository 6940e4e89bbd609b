//! Describes the observed changes of a clock.

use paxosctl_faults::host::ClockRate;

/// Describes a clock change: `clock jumped by +30 s`, or `clock ran at 1.5, and came to be +2 s off` if the drift is
/// known.
pub fn describe_clock_change(jump_us: i64, rate: ClockRate, gained_us: Option<i64>) -> String {
    if rate == ClockRate::TRUE {
        return format!("clock jumped by {}", clock_offset(jump_us));
    }
    // Drift since the clock was read does not count as a jump.
    if jump_us.abs() > 100_000 {
        let jump = clock_offset(jump_us / 10_000 * 10_000);
        return format!("clock jumped by {jump}, and ran at {rate}");
    }
    let gained = match gained_us {
        None => return format!("clock ran at {rate}"),
        Some(us) if us.abs() < 100_000 => format!("{:+.1} ms", us as f64 / 1e3),
        // The exact drift depends on when each server received the setting.
        Some(us) => clock_offset(us / 100_000 * 100_000),
    };
    format!("clock ran at {rate}, and drifted by {gained}")
}

/// `+30 s`, `-1.234 s`; beyond a day, `+1296000 s (15 days)`.
pub fn clock_offset(us: i64) -> String {
    let seconds = (us as f64 / 1e3).round() / 1e3;
    match (seconds.abs() / 8640.0).round() / 10.0 {
        days if days > 1.0 => format!("{seconds:+} s ({days} days)"),
        _ => format!("{seconds:+} s"),
    }
}
