//! Finds the server with the highest replication position.

use std::cmp::Reverse;
use std::time::Duration;

use paxosctl_engine::system::Command;

use crate::backend::external::host::Exec;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

/// Time allowed for servers to report their replication position.
const POSITION_TIMEOUT: Duration = Duration::from_secs(10);
const NO_POSITION: &str = "no server reports its replication progress";

/// The queries of all candidates. They run concurrently and are retried, because a slow server may be the furthest ahead.
#[derive(Debug)]
pub(super) struct PositionRound {
    command: Command,
    deadline: Duration,
    queries: Vec<PositionQuery>,
}

#[derive(Debug)]
struct PositionQuery {
    /// Index of the server.
    index: usize,
    exec: Option<Exec>,
    position: Option<i128>,
}

impl PositionRound {
    pub(super) fn begin(candidates: &[String], nodes: &Nodes) -> Result<PositionRound, String> {
        let command = candidates
            .first()
            .and_then(|first| nodes.map().position_probe(first));
        let indexes = candidates
            .iter()
            .filter_map(|name| nodes.server_index(name).ok());
        Ok(PositionRound {
            command: command.ok_or(NO_POSITION)?,
            deadline: monotonic() + POSITION_TIMEOUT,
            queries: indexes
                .map(|index| PositionQuery {
                    index,
                    exec: None,
                    position: None,
                })
                .collect(),
        })
    }

    /// The most advanced server that still runs, once all have answered or the time is over.
    pub(super) fn poll(&mut self, nodes: &mut Nodes) -> Option<Result<String, String>> {
        self.queries
            .retain(|query| nodes.is_running(&nodes.server(query.index).name));
        for query in self
            .queries
            .iter_mut()
            .filter(|query| query.position.is_none())
        {
            let (server, map) = nodes.with_map(query.index);
            let Some(exec) = &mut query.exec else {
                query.exec = server.probe(&self.command, map, POSITION_TIMEOUT).ok();
                continue;
            };
            if let Some(done) = exec.try_wait(&mut server.sandbox) {
                query.position = done.is_well().then(|| done.answer.parse().ok()).flatten();
                query.exec = None;
            }
        }
        if self.queries.iter().any(|query| query.position.is_none()) && monotonic() < self.deadline
        {
            return None;
        }
        // Ties go to the first server.
        let known = self
            .queries
            .iter()
            .filter_map(|query| Some((query.position?, Reverse(query.index))));
        let best = known
            .max()
            .map(|(_, Reverse(index))| nodes.server(index).name.clone());
        Some(best.ok_or_else(|| NO_POSITION.to_owned()))
    }
}
