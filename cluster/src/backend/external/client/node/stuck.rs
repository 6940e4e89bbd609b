//! Keeps a client process whose operations have all timed out alive beside its replacement, to see whether it ever answers.

use std::time::Duration;

use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::StuckClient;
use paxosctl_engine::workload::Operation;

use super::process::ClientProcess;
use super::{Client, ClientKind, OP_TIMEOUT};
use crate::backend::external::node_map::READER;
use crate::clients::jsonl::ClientLine;
use crate::clock::monotonic;

#[derive(Debug)]
pub(super) struct StuckProcess {
    process: ClientProcess,
    /// Its index among the records of the run, once it has one.
    record: Option<usize>,
}

impl Client {
    /// Takes a process out of service, so that it is replaced.
    pub(super) fn set_aside(&mut self, process: ClientProcess) {
        match self.kind {
            ClientKind::Plan(_) if self.name != READER => self.stuck.push(StuckProcess {
                process,
                record: None,
            }),
            _ => self.sandbox.kill(process.command.pid),
        }
    }

    pub fn has_stuck_process(&self) -> bool {
        !self.stuck.is_empty()
    }

    /// Updates the records of the stuck processes, and ends those that have answered or only have requests that `may_block`, given whether they have dequeued an element.
    /// The run began at the monotonic time `since`.
    pub fn track_stuck(
        &mut self,
        since: Duration,
        records: &mut Vec<StuckClient>,
        may_block: impl Fn(&Operation, bool) -> bool,
    ) {
        let mut numbers = Vec::new();
        self.stuck.retain_mut(|StuckProcess { process, record }| {
            let index = *record.get_or_insert_with(|| {
                let last = process.open.values().map(|open| open.deadline).max();
                let from_us = micros(last.unwrap_or_default().saturating_sub(since + OP_TIMEOUT));
                records.push(StuckClient {
                    client: self.name.clone(),
                    server: process.target(),
                    from_us,
                    to_us: from_us,
                    is_silent: false,
                });
                records.len() - 1
            });
            let mut lines = Vec::new();
            process.write();
            let is_silent = !process.open.values().all(|open| may_block(&open.operation, process.has_received))
                // One for each position bounds the number of processes in a long outage.
                && !numbers.contains(&process.number)
                && process.read(&mut lines)
                && !lines.iter().any(|line| matches!(line, ClientLine::Answer(_)));
            if is_silent {
                numbers.push(process.number);
                (records[index].to_us, records[index].is_silent) =
                    (micros(monotonic().saturating_sub(since)), true);
            } else {
                self.sandbox.kill(process.command.pid);
            }
            is_silent
        });
    }
}
