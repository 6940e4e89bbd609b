//! Decides whether the calls of a client's command contradict the success that its exit code reports.

use std::fmt;

use paxosctl_engine::saved::record::{CallLevel, CallOutcome};

/// The calls that one write's command has made so far. Times are microseconds.
#[derive(Debug, Default)]
pub(super) struct WriteCalls {
    /// The start and the outcome of the decoded call that began last.
    last_decoded: Option<(u64, CallOutcome)>,
    /// The same for the calls that write. A `ROLLBACK` or a read may succeed after a write that did not.
    last_write: Option<(u64, CallOutcome)>,
    /// The start of the last attempt to connect that did not succeed.
    failed_connect_us: Option<u64>,
    /// The last end of a call on a connection that worked.
    connected_us: Option<u64>,
}

/// A reason that a write may not have taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteDoubt {
    NoConnection,
    LastCall(CallOutcome),
}

impl WriteCalls {
    pub fn add(
        &mut self,
        level: CallLevel,
        is_write: bool,
        outcome: CallOutcome,
        (started_us, ended_us): (u64, u64),
    ) {
        if level == CallLevel::Connection {
            self.failed_connect_us = self.failed_connect_us.max(Some(started_us));
            return;
        }
        self.connected_us = self.connected_us.max(Some(ended_us));
        let update = |last: &mut Option<(u64, CallOutcome)>| {
            if last.is_none_or(|(last_us, _)| started_us >= last_us) {
                *last = Some((started_us, outcome));
            }
        };
        if level == CallLevel::Request {
            update(&mut self.last_decoded);
        }
        if is_write {
            update(&mut self.last_write);
        }
    }

    /// A failed connection counts only if no call ended after it began: a client may fail over, or connect to all servers at once.
    pub fn doubt(&self) -> Option<WriteDoubt> {
        let mut last = self.last_decoded.into_iter().chain(self.last_write);
        match last.find(|(_, outcome)| !outcome.is_success()) {
            Some((_, outcome)) => Some(WriteDoubt::LastCall(outcome)),
            _ if self.failed_connect_us.is_some()
                && self.failed_connect_us >= self.connected_us =>
            {
                Some(WriteDoubt::NoConnection)
            }
            _ => None,
        }
    }
}

impl fmt::Display for WriteDoubt {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(match self {
            WriteDoubt::NoConnection => "it could not connect",
            WriteDoubt::LastCall(CallOutcome::Refused) => "its last call was refused",
            WriteDoubt::LastCall(CallOutcome::Unanswered) => "its last call got no response",
            WriteDoubt::LastCall(_) => "its last call failed",
        })
    }
}

#[cfg(test)]
mod tests {
    use CallLevel::{Connection, Request, Turn};
    use CallOutcome::{Answered, Failed, Refused, Succeeded, Unanswered};
    use WriteDoubt::{LastCall, NoConnection};

    use super::*;

    #[test]
    fn only_the_last_connection_and_the_last_decoded_call_decide() {
        let cases: [(&[_], _); 9] = [
            (&[], None),
            (&[(Connection, Failed, 0, 1)], Some(NoConnection)),
            (
                &[(Connection, Failed, 0, 1), (Request, Succeeded, 2, 3)],
                None,
            ),
            (
                &[(Request, Succeeded, 0, 1), (Connection, Failed, 2, 3)],
                Some(NoConnection),
            ),
            (
                &[(Turn, Answered, 0, 5), (Connection, Unanswered, 1, 9)],
                None,
            ),
            (&[(Turn, Failed, 0, 1)], None),
            (&[(Request, Failed, 0, 1), (Request, Succeeded, 2, 3)], None),
            (
                &[(Request, Succeeded, 2, 3), (Request, Unanswered, 0, 4)],
                None,
            ),
            (
                &[(Request, Succeeded, 0, 1), (Request, Refused, 0, 1)],
                Some(LastCall(Refused)),
            ),
        ];
        for (calls, doubt) in cases {
            let mut write = WriteCalls::default();
            for &(level, outcome, started_us, ended_us) in calls {
                write.add(level, false, outcome, (started_us, ended_us));
            }
            assert_eq!(write.doubt(), doubt, "{calls:?}");
        }
    }

    #[test]
    fn a_rollback_does_not_hide_a_refused_write() {
        let mut write = WriteCalls::default();
        write.add(Request, true, Refused, (0, 1));
        write.add(Request, false, Succeeded, (2, 3));
        assert_eq!(write.doubt(), Some(LastCall(Refused)));
        write.add(Request, true, Succeeded, (4, 5));
        assert_eq!(write.doubt(), None);
    }
}
