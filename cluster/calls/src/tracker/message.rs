//! The requests and responses that have been read, and that their receivers have not seen yet.

use crate::event::{Direction, Name, Reply};

/// A request, or the start of a response, that waits to pass.
#[derive(Debug)]
pub(super) struct Pending {
    pub id: u64,
    /// `None` if the bytes have reached their receiver already.
    pub stop: Option<u32>,
    /// The reply and the code of a response, once they are known.
    pub reply: Option<(Reply, Option<String>)>,
}

/// A pending message that can still be kept from its receiver.
#[derive(Debug)]
pub(crate) struct Message<'a> {
    pub direction: Direction,
    /// The call's id in its conversation.
    pub id: u64,
    /// The sequence number of the first byte that must not pass.
    pub stop: u32,
    /// False for a response whose reply is still unknown, and which may yet be retracted.
    pub is_decided: bool,
    pub is_http: bool,
    pub name: &'a Name,
    pub examination: &'a mut Examination,
}

/// What is remembered about a call between its messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Examination {
    #[default]
    Uncounted,
    /// The matchers of this stage have counted it.
    Counted(Direction),
    /// It has fired a matcher or a rule, and fires no other.
    Fired,
}

/// An end of a connection that was forged for its caller.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Interruption {
    Reset,
    /// An HTTP response to this call, and then a FIN.
    Response {
        id: u64,
        status: u16,
    },
}
