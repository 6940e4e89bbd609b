//! Tells the responses to commands from the messages that the server pushes.

use std::collections::VecDeque;

use super::{Expected, MAX_STRING_BYTES};
use crate::event::{Direction, Reply};
use crate::ledger::Ledger;
use crate::reader::Reader;
use crate::resp::{Header, error_code, is_unavailable};

/// The role of the value that is being read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Role {
    #[default]
    Response,
    /// A push, or an array on a subscribed connection, whose first string tells its role.
    Unknown {
        is_push: bool,
    },
    Confirmation {
        is_push: bool,
    },
    /// A published message, or an invalidation.
    Message,
}

#[derive(Debug, Default)]
pub(super) struct Responses {
    reader: Reader,
    /// The values that are missing from the outermost value, at any depth.
    values_left: u64,
    /// The length of the string that is next, and whether it is an error.
    string: Option<(usize, bool)>,
    has_begun: bool,
    role: Role,
    error: Option<(Reply, String)>,
    /// Whether arrays are messages, as they are in RESP2 after `SUBSCRIBE`.
    is_subscribed: bool,
}

impl Responses {
    /// Returns `None` if the stream is malformed.
    pub fn push(
        &mut self,
        mut input: &[u8],
        queue: &mut VecDeque<Expected>,
        ledger: &mut Ledger,
    ) -> Option<()> {
        loop {
            let expected = queue.front().copied();
            if let Some((length, is_error)) = self.string {
                let Some(text) = self.reader.prefix(&mut input, length, MAX_STRING_BYTES) else {
                    return Some(());
                };
                self.string = None;
                self.reader.skip(2);
                self.read_text(&text, is_error);
            } else {
                if self.values_left == 0 {
                    ledger.start_message(Direction::Response, self.reader.position(input));
                }
                let Some(line) = self.reader.line(&mut input) else {
                    return Some(());
                };
                self.read_header(Header::parse(line.trim_ascii_end())?, expected);
            }
            let is_answer = match self.role {
                Role::Response => true,
                Role::Confirmation { .. } => expected == Some(Expected::Confirmation),
                Role::Unknown { .. } | Role::Message => false,
            };
            if self.values_left > 0 || self.string.is_some() {
                if is_answer && self.has_begun {
                    ledger.begin();
                }
                continue;
            }
            let (reply, code) = self.error.take().unzip();
            self.has_begun = false;
            if is_answer && queue.pop_front() != Some(Expected::Farewell) {
                ledger.respond(reply.unwrap_or(Reply::Success), code);
            }
        }
    }

    fn read_header(&mut self, header: Header<'_>, expected: Option<Expected>) {
        let is_outermost = !self.has_begun && self.values_left <= 1;
        self.values_left = self.values_left.saturating_sub(1);
        if is_outermost && !matches!(header, Header::Attributes(_)) {
            self.has_begun = true;
            self.role = match header {
                Header::Push(_) => Role::Unknown { is_push: true },
                Header::Aggregate(_)
                    if self.is_subscribed || expected == Some(Expected::Confirmation) =>
                {
                    Role::Unknown { is_push: false }
                }
                _ => Role::Response,
            };
        }
        match header {
            Header::Nil if is_outermost && expected == Some(Expected::Results) => {
                self.error = Some((Reply::Refusal, "WATCH".into()))
            }
            Header::Nil => {}
            // A confirmation ends with the number of subscriptions.
            Header::Simple(count) if self.role == (Role::Confirmation { is_push: false }) => {
                self.is_subscribed = count != b"0"
            }
            Header::Simple(text) => self.read_text(text, false),
            Header::Error(text) => self.read_text(text, true),
            Header::Bulk(length) => self.string = Some((length, false)),
            Header::BulkError(length) => self.string = Some((length, true)),
            Header::Aggregate(count) | Header::Push(count) => {
                self.values_left = self.values_left.saturating_add(count as u64)
            }
            Header::Attributes(count) => {
                self.values_left = self.values_left.saturating_add(count as u64 + 1)
            }
        }
    }

    /// An error counts at any depth, since a transaction reports those of its commands among its results.
    fn read_text(&mut self, text: &[u8], is_error: bool) {
        if is_error {
            let reply = if is_unavailable(text) {
                Reply::Failure
            } else {
                Reply::Refusal
            };
            self.error
                .get_or_insert_with(|| (reply, error_code(text).to_owned()));
        } else if let Role::Unknown { is_push } = self.role {
            self.role = match text {
                b"pong" if !is_push => Role::Response,
                _ if text.ends_with(b"subscribe") => Role::Confirmation { is_push },
                _ => Role::Message,
            };
        }
    }
}
