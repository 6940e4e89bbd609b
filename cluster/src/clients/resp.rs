//! RESP2, the Redis wire protocol: <https://redis.io/docs/latest/develop/reference/protocol-spec/>.

use bytes::Bytes;
use paxosctl_calls::resp::Header;

use super::stream::{BufferedStream, OpError, protocol_error};

/// Maximum nesting depth of arrays. Redis needs three levels.
const MAX_DEPTH: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// A string, or the digits of an integer.
    Text(Bytes),
    Nil,
    List(Vec<Reply>),
    /// An error reply.
    Error(String),
}

impl Reply {
    /// The reply as a string, if it is one.
    pub fn text(&self) -> Option<&str> {
        match self {
            Reply::Text(text) => std::str::from_utf8(text).ok(),
            _ => None,
        }
    }

    pub fn number(&self) -> Option<i64> {
        self.text()?.parse().ok()
    }

    /// The items of a list; empty for other replies.
    pub fn items(&self) -> &[Reply] {
        match self {
            Reply::List(items) => items,
            _ => &[],
        }
    }
}

/// Appends an encoded command to `out`.
pub fn encode_command(out: &mut Vec<u8>, args: &[&str]) {
    out.extend_from_slice(format!("*{}\r\n", args.len()).as_bytes());
    for arg in args {
        out.extend_from_slice(format!("${}\r\n", arg.len()).as_bytes());
        out.extend_from_slice(arg.as_bytes());
        out.extend_from_slice(b"\r\n");
    }
}

/// Reads the reply to one command.
///
/// # Errors
/// The connection closed, or the reply is not valid RESP.
pub async fn reply(wire: &mut BufferedStream) -> Result<Reply, OpError> {
    // Stack of incomplete lists, each with its number of missing items.
    let mut open: Vec<(usize, Vec<Reply>)> = Vec::new();
    loop {
        let line = wire.read_line().await?;
        let malformed = || protocol_error("Redis", &line);
        let mut reply = match Header::parse(&line).ok_or_else(malformed)? {
            Header::Simple(text) => Reply::Text(line.slice_ref(text)),
            Header::Error(text) => Reply::Error(String::from_utf8_lossy(text).into_owned()),
            Header::Nil => Reply::Nil,
            Header::Bulk(length) => {
                let text = wire.read_exact(length).await?;
                wire.read_exact(2).await?;
                Reply::Text(text)
            }
            Header::Aggregate(0) => Reply::List(Vec::new()),
            Header::Aggregate(length) if open.len() < MAX_DEPTH => {
                open.push((length, Vec::new()));
                continue;
            }
            _ => return Err(malformed()),
        };
        // The last item of a list completes that list, which may in turn complete its parent.
        loop {
            let Some((missing, items)) = open.last_mut() else {
                return Ok(reply);
            };
            items.push(reply);
            *missing -= 1;
            if *missing > 0 {
                break;
            }
            let (_, items) = open.pop().expect("it was there");
            reply = Reply::List(items);
        }
    }
}
