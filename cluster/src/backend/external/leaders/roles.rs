//! Tracks the leaders of roles and shards in the background, for reports and `ps`. No fault or check relies on them.
//!
//! A system may have dozens of groups, and a probe may start a JVM. Only one probe therefore runs at a time, followed by a
//! pause in proportion to its duration, and a change of leader may be seen seconds late.

use std::collections::BTreeMap;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::saved::record::Fact;
use paxosctl_engine::system::{Command, Group};

use super::evidence::is_per_server;
use super::locate;
use super::tracker::most_voted;
use crate::backend::external::host::{Exec, Sandbox};
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;
use crate::process::trial::is_trial;

/// The pause after a probe as a multiple of its duration, and the bounds of that pause.
const PAUSE_FACTOR: u32 = 4;
const MIN_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct RoleLeaders {
    queries: Vec<Query>,
    /// The index of the query that runs, or ran last.
    turn: usize,
    /// The running probe, with its start.
    probe: Option<(Exec, Duration)>,
    next_at: Duration,
    /// The leader of each tracked group.
    leaders: BTreeMap<String, Option<String>>,
}

/// One vote on the leader of a group.
#[derive(Debug)]
struct Query {
    group: Group,
    command: Command,
    /// The probe runs for the first of these servers that is running.
    servers: Vec<String>,
    answer: Option<String>,
}

impl RoleLeaders {
    /// Takes over the result of an on-demand probe, and tracks the group from now on.
    pub fn confirm(&mut self, group: &Group, command: &Command, leader: &str) {
        // The concurrent runs of a search cannot spare the processor time.
        if is_trial() {
            return;
        }
        self.leaders.entry(group.name.clone()).or_default();
        self.next_at = monotonic() + MIN_PAUSE;
        self.queries.retain(|query| query.group.name != group.name);
        let size = if is_per_server(command) {
            1
        } else {
            usize::MAX
        };
        self.queries
            .extend(group.servers.chunks(size).map(|servers| Query {
                group: group.clone(),
                command: command.clone(),
                servers: servers.to_vec(),
                answer: Some(leader.to_owned()),
            }));
    }

    /// Forgets the running probe, because an on-demand probe takes over its host and will kill it.
    pub fn abandon_probe(&mut self) {
        self.probe = None;
    }

    pub fn leaders(&self) -> &BTreeMap<String, Option<String>> {
        &self.leaders
    }

    /// Advances the probes in `host`, if that is free, and records changes of leader.
    pub(super) fn poll(
        &mut self,
        host: Option<&mut Sandbox>,
        nodes: &Nodes,
        journal: &mut Journal,
    ) {
        if self.queries.is_empty() {
            return;
        }
        if let Some(sandbox) = host {
            self.advance_probe(sandbox, nodes);
        }
        for query in &mut self.queries {
            // A restarted server must be named again before it counts as the leader.
            let has_voter = query.servers.iter().any(|server| nodes.is_running(server));
            query
                .answer
                .take_if(|leader| !has_voter || !nodes.is_running(leader));
        }
        for (group, leader) in &mut self.leaders {
            let queries = self.queries.iter().filter(|it| it.group.name == *group);
            let server = most_voted(
                queries.filter_map(|it| it.answer.as_deref()),
                leader.as_deref(),
            );
            if server != *leader {
                leader.clone_from(&server);
                let group = group.clone();
                journal.report(Fact::RoleLeader { group, server });
            }
        }
    }

    fn advance_probe(&mut self, sandbox: &mut Sandbox, nodes: &Nodes) {
        let now = monotonic();
        if let Some((exec, began)) = &mut self.probe {
            let query = &mut self.queries[self.turn];
            if let Some(answer) = locate::poll(exec, &query.servers[0], sandbox, nodes.map()) {
                query.answer = answer.ok().filter(|leader| query.group.contains(leader));
                self.next_at = now + ((now - *began) * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE);
                self.probe = None;
                // A probe may keep running to print each change.
                sandbox.terminate(Signal::SIGKILL);
            }
        } else if now >= self.next_at {
            self.next_at = now + MIN_PAUSE;
            self.turn = (self.turn + 1) % self.queries.len();
            let query = &self.queries[self.turn];
            if let Some(server) = query.servers.iter().find(|server| nodes.is_running(server)) {
                let exec = locate::start(&query.command, None, server, sandbox, nodes.map());
                self.probe = exec.ok().map(|exec| (exec, now));
            }
        }
    }
}
