//! Exports a run's history in formats that other tools read: Jepsen's EDN, or JSON lines.
//!
//! Both hold the same lines, in the order of time: every call and return of a client's operation, and the fault actions
//! in between. Calls come before returns of the same microsecond, so that no order is claimed that was not seen.
//!
//! | EDN | JSON | meaning |
//! |---|---|---|
//! | `:index` | `index` | the line's number, from 0 |
//! | `:time` | `time_ns` | nanoseconds since the cluster was ready |
//! | `:process` | `process` | a number for a client process, which runs one operation at a time and none after an indeterminate one; `:nemesis` for faults; `:unexplained` for acknowledgements that fit no operation |
//! | `:type` | `type` | `invoke`, `ok`, `fail` (it did not happen, and never will), or `info`: indeterminate for a client, started or completed for the nemesis |
//! | `:f` | `f` | of the chat `append`, a message, and `read`, its length; of other systems `read`, `write`, `cas`, `add`, `append`, `enqueue` or `dequeue`; of the nemesis the action as the history names it (`kill`, `start`, `links`), or `died` for an unexpected exit; unexplained `stray-ack` and `conflicting-ack` |
//! | `:key` | `key` | which register, where operations name one |
//! | `:value` | `value` | the message's text, or the operation's argument; for a read nil, and on completion the value read; of the nemesis the nodes or links |
//! | `:position` | `position` | of an acknowledged message its index in the chat, from 1 |
//! | `:final?` | `final` | `true` for the final reads; never for the chat |
//! | `:client` | `client` | the client's node: `ann` |
//! | `:session` | `session` | the client's session, 16 hexadecimal digits; of other systems than the chat only on an `ok`, and only if the run checks session guarantees |
//! | `:server` | `server` | the responding server: `s1` |
//! | `:fault` | `fault` | the fault that an action serves: `f1`, or `heal` at the end |
//! | `:planned` | `planned` | the fault as written in the plan: `kill leader` |
//! | `:effect` | `effect` | the observed changes of a completed action: `[{"change":"exited","node":"s1","status":"signal 9"}]` |
//! | `:error` | `error` | why an operation failed or is indeterminate, or an action could not be executed; of `died`, how the process ended |
//! | `:failure` | `failure` | of other systems, on a `fail`: its class, if that is known: `refused`, `aborted`, `unreached` or `error` |
//! | `:for-process` | `for_process` | of other systems, on a call: the process that made it, where `process` is a spare number because that process returned in the same microsecond |
//! | `:run` | `run` | of other systems, on the last line: how the run ended. `servers`, how many of them were `running`, whether the run was `complete`, `final_reads_ns`, the time at which the final reads began, or nil, and `faults_ns`, the start and the end of each fault |
//!
//! Absent fields are omitted, except `value`, which is then nil. An operation that never completed gets its `info` at
//! the end of the history.

mod edn;
mod line;
mod order;

pub use line::{Function, Kind, Line, Process, Value};
pub(crate) use line::{action, blank, died};
pub(crate) use order::{LineNumberer, TimedEvent, merge_by_time};

use std::io::{self, Write};

/// Export format of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Edn,
    JsonLines,
}

impl Format {
    /// Writes one line.
    pub(crate) fn write(self, line: &Line, out: &mut impl Write) -> io::Result<()> {
        match self {
            Format::Edn => writeln!(out, "{}", edn::Edn(line)),
            Format::JsonLines => {
                let mut text = serde_json::to_vec(line)?;
                paxosctl_judge::interner::unwrap_numbers(&mut text, 0);
                text.push(b'\n');
                out.write_all(&text)
            }
        }
    }
}
