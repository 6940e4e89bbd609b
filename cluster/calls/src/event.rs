//! The events of a conversation.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// From the side that opened the connection.
    Request,
    Response,
}

impl Direction {
    pub(crate) const BOTH: [Direction; 2] = [Direction::Request, Direction::Response];
}

/// A step of a call. Ids ascend within a conversation, and each request gets at most one [`Event::Response`].
///
/// `start` is the offset of the request's or the response's first byte in its stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A request, as soon as its name is known.
    Request {
        id: u64,
        name: Name,
        /// Whether the request may change the callee's data. Only a decoded request can say so.
        is_write: bool,
        start: u64,
    },
    /// The first byte of a response whose reply is not yet known.
    ResponseBegan { id: u64, start: u64 },
    /// Those bytes have turned out to be no response.
    ResponseRetracted { id: u64 },
    Response {
        id: u64,
        reply: Reply,
        /// The status or error code, such as `503`, `40001` or `NOSCRIPT`. A success has none, and an opaque reply has one only if a
        /// decoder has given up.
        code: Option<String>,
        start: u64,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Name {
    /// A decoded request, such as `POST /orders/?`. [`crate::Names`] hides the parts that turn out to vary.
    Request(String),
    /// A login or a negotiation of TLS. It is no call if it succeeds.
    Login,
    /// A turn in TLS or in a protocol without a decoder.
    Turn,
    /// A turn in a stream that a decoder recognized, and then could not follow.
    Undecoded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reply {
    Success,
    /// The callee works, and declines this request.
    Refusal,
    /// The callee cannot serve.
    Failure,
    /// The meaning of the response is unknown.
    Opaque,
}
