//! The text by which a trace records a message: `Accept 3.1 slot 7`, `add_ok`.

/// The type of a traced message.
pub fn message_type(message: &str) -> &str {
    message.split([' ', ',', ':']).next().unwrap_or_default()
}

/// Whether a traced message carries chosen entries to a client.
pub(crate) fn is_delivery(message: &str) -> bool {
    message.starts_with("Deliver") || message.starts_with("Page")
}
