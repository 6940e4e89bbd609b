//! The error text for an unexpected HTTP status. The client protocol carries errors only as text, so the harness
//! decodes the status from it.

const PREFIX: &str = "HTTP status ";

/// The error for a response with this status. `detail` is empty or starts with a separator.
pub(super) fn encode(status: u16, detail: &str) -> String {
    format!("{PREFIX}{status}{detail}")
}

/// The status in an error that [`encode`] wrote.
pub(crate) fn decode(error: &str) -> Option<u16> {
    error.strip_prefix(PREFIX)?.get(..3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_survives_encoding() {
        assert_eq!(decode(&encode(202, "")), Some(202));
        assert_eq!(decode(&encode(503, ": 404 nodes are down")), Some(503));
        assert_eq!(decode("connection refused"), None);
    }
}
