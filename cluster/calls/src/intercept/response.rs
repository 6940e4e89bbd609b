//! An HTTP response that is sent in the callee's name.

use std::fmt::Write;

use http::StatusCode;

use crate::http::StatusLine;

/// The headers that frame the message, and that only [`ForgedResponse::encode`] may set.
const FRAMING_HEADERS: [&str; 3] = ["connection", "content-length", "transfer-encoding"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForgedResponse {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: String,
    /// Whether the callee executes the request first.
    pub executes: bool,
}

impl ForgedResponse {
    /// The message, which announces that the connection closes. `is_head` is for a request with that method.
    pub(super) fn encode(&self, is_head: bool) -> Vec<u8> {
        let status = self.status;
        let code = StatusCode::from_u16(status).ok();
        let reason = code.and_then(|code| code.canonical_reason()).unwrap_or("");
        let mut text = format!("HTTP/1.1 {status} {reason}\r\nConnection: close\r\n");
        for (name, value) in &self.headers {
            if !FRAMING_HEADERS.contains(&name.to_ascii_lowercase().as_str()) {
                let _ = write!(text, "{name}: {value}\r\n");
            }
        }
        if (StatusLine {
            status,
            is_persistent: false,
        })
        .has_body()
        {
            let body = if is_head { "" } else { &self.body };
            let _ = write!(text, "Content-Length: {}\r\n\r\n{body}", self.body.len());
        } else {
            text += "\r\n";
        }
        text.into_bytes()
    }
}
