//! The entries that record a client's malformed output lines in its stderr log.

/// Prefix of the entry written to the client's stderr log for each malformed output line.
pub const MALFORMED_PREFIX: &str = "paxosctl: not a valid response";

/// The entry for an output line and its parse error.
pub fn entry(line: &str, reason: &str) -> String {
    format!("{MALFORMED_PREFIX} ({reason}): {line}\n")
}

/// Whether [`entry`] wrote this line of the log, rather than the client.
pub(crate) fn is_entry(logged: &str) -> bool {
    let rest = logged.strip_prefix(MALFORMED_PREFIX);
    rest.is_some_and(|rest| rest.starts_with(" ("))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_distinguished_from_the_output_of_the_client() {
        assert!(is_entry(&entry("connected", "expected value")));
        assert!(!is_entry("connected"));
    }
}
