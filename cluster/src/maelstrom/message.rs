//! Messages: who sends what to whom, as one JSON object a line.

use paxosctl_judge::values;
use serde::Deserialize;
use serde_json::{Value as Json, json};

/// A message on its way. The network reads its envelope, and passes the line on as it was written.
#[derive(Debug, Clone)]
pub struct Message {
    pub src: String,
    pub dest: String,
    /// The `type` of its body; empty where a node leaves it out.
    pub kind: String,
    pub in_reply_to: Option<u64>,
    /// With its line feed.
    pub line: Vec<u8>,
}

#[derive(Deserialize)]
struct Envelope {
    src: String,
    dest: String,
    body: Head,
}

#[derive(Deserialize)]
struct Head {
    #[serde(rename = "type", default)]
    kind: Json,
    #[serde(default)]
    in_reply_to: Json,
}

#[derive(Deserialize)]
struct Whole {
    body: Json,
}

impl Message {
    /// Reads a line of a node.
    ///
    /// # Errors
    /// It is no message, and why.
    pub fn read(line: &[u8]) -> Result<Message, String> {
        let envelope: Envelope = serde_json::from_slice(line).map_err(|error| error.to_string())?;
        Ok(Message {
            src: envelope.src,
            dest: envelope.dest,
            kind: envelope.body.kind.as_str().unwrap_or_default().to_owned(),
            in_reply_to: envelope.body.in_reply_to.as_u64(),
            line: [line, b"\n"].concat(),
        })
    }

    pub fn new(src: &str, dest: &str, body: &Json) -> Message {
        let mut line =
            values::to_text(&json!({"src": src, "dest": dest, "body": body})).into_bytes();
        line.push(b'\n');
        Message {
            src: src.to_owned(),
            dest: dest.to_owned(),
            kind: body["type"].as_str().unwrap_or_default().to_owned(),
            in_reply_to: body["in_reply_to"].as_u64(),
            line,
        }
    }

    /// All that it says.
    pub fn body(&self) -> Json {
        let whole = values::parse::<Whole>(&self.line);
        whole.map_or(Json::Null, |whole| whole.body)
    }
}
