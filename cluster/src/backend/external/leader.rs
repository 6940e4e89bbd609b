//! Tracks the leader by running the description's leader command.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_engine::system::{Command, tracked_key};
use paxosctl_hosts::{Network, Program};

use super::exec::Exec;
use super::node_map::{NodeMap, OBSERVER};
use super::sandbox::Sandbox;
use super::server::Server;
use super::start::StartError;
use crate::program::clients::jsonl::LEADER_KEY_ENV;
use crate::program::clients::login::mask_output;
use crate::program::clock::monotonic;

/// Effectively no timeout: the command may keep running and print each change.
const NO_TIMEOUT: Duration = Duration::from_secs(1 << 30);
/// Interval between two queries, across all servers.
const QUERY_INTERVAL: Duration = Duration::from_millis(200);
/// A command with one of these placeholders is run once per server.
const SERVER_PLACEHOLDERS: [&str; 4] = ["{ip}", "{name}", "{i}", "{dir}"];

/// Tracks the leader from a separate host that no fault affects.
#[derive(Debug)]
pub struct LeaderTracker {
    sandbox: Sandbox,
    command: Command,
    queries: Vec<LeaderQuery>,
    /// Whether the query for some server has named that server. With some commands, only followers name the leader.
    pub(super) has_self_votes: bool,
    /// The leader's name.
    pub leader: Option<String>,
    /// Description of the last result, for messages.
    pub last: String,
}

/// The leader command for one node.
#[derive(Debug)]
struct LeaderQuery {
    node: String,
    exec: Option<Exec>,
    next_at: Duration,
    /// Whether the current run has printed anything yet.
    has_printed: bool,
    /// The leader according to this query.
    reported: Option<String>,
    /// The server that this query named last, if it has been down since.
    outdated: Option<String>,
    /// The number of the node's restarts that this query has seen.
    restarts: u64,
    /// Whether the node has restarted, and has not named itself since.
    is_unconfirmed: bool,
    /// The number of the command's runs that have ended.
    exits: u64,
}

impl LeaderTracker {
    pub fn new(
        command: &Command,
        map: &NodeMap,
        network: &Network,
    ) -> Result<LeaderTracker, StartError> {
        let for_key = tracked_key(&map.description, map.workload)
            .and_then(|key| map.description.leader_command(key));
        let command = for_key.as_ref().unwrap_or(command);
        let args = command.0.iter();
        let mut matches = args.flat_map(|arg| SERVER_PLACEHOLDERS.map(|item| arg.contains(item)));
        let nodes: Vec<String> = match matches.any(|is_there| is_there) {
            true => map.layout.client_servers().into_iter().cloned().collect(),
            false => vec![OBSERVER.to_owned()],
        };
        let queries = nodes.into_iter().map(|node| LeaderQuery {
            node,
            exec: None,
            next_at: Duration::ZERO,
            has_printed: false,
            reported: None,
            outdated: None,
            restarts: 0,
            exits: 0,
            is_unconfirmed: false,
        });
        Ok(LeaderTracker {
            sandbox: Sandbox::start(OBSERVER, map, network)?,
            command: command.clone(),
            queries: queries.collect(),
            has_self_votes: false,
            leader: None,
            last: "the leader probe has printed nothing yet".into(),
        })
    }

    /// The number of times that the leader was asked in vain. `None` if leaders name themselves, or it is never asked.
    pub(super) fn missed_self_votes(&self) -> Option<u64> {
        let own = self
            .queries
            .iter()
            .find(|it| Some(&it.node) == self.leader.as_ref())?;
        (!self.has_self_votes).then_some(own.exits)
    }

    /// Advances all queries and updates the leader.
    pub fn pump(&mut self, map: &NodeMap, servers: &[Server]) {
        let pause = QUERY_INTERVAL * self.queries.len() as u32;
        let is_up = |name: &str| servers.iter().any(|it| it.name == name && it.is_up(None));
        let mut changed = false;
        for query in &mut self.queries {
            let before = query.reported.clone();
            if let Some(server) = servers
                .iter()
                .find(|it| it.name == query.node && it.restarts != query.restarts)
            {
                query.reset(server.restarts, &mut self.sandbox);
                changed = true;
            }
            if let Some(last) = query.poll(&self.command, &mut self.sandbox, map, pause) {
                self.last = last;
            }
            query.expire(is_up, &mut self.sandbox);
            let names_itself = query.reported.as_ref() == Some(&query.node);
            self.has_self_votes |= names_itself;
            query.is_unconfirmed &= !names_itself;
            changed |= query.reported != before;
        }
        if !changed {
            return;
        }
        // The other servers probably know the new leader too, so query them soon.
        for query in &mut self.queries {
            query.next_at = query.next_at.min(monotonic() + QUERY_INTERVAL);
        }
        // Until their election timeout, followers still name a leader that has restarted.
        let unconfirmed = self
            .queries
            .iter()
            .filter(|it| it.is_unconfirmed && self.has_self_votes);
        let unconfirmed = BTreeSet::from_iter(unconfirmed.map(|it| it.node.as_str()));
        let reports = self
            .queries
            .iter()
            .filter_map(|one| one.reported.as_deref())
            .filter(|leader| !unconfirmed.contains(leader));
        self.leader = most_voted(reports, self.leader.as_deref());
    }
}

impl LeaderQuery {
    /// Begins anew after the node's restart. After a power loss, the running command might wait forever.
    fn reset(&mut self, restarts: u64, sandbox: &mut Sandbox) {
        (self.restarts, self.is_unconfirmed, self.reported) = (restarts, true, None);
        if let Some(exec) = self.exec.take() {
            exec.kill(sandbox);
        }
    }

    /// Forgets a leader that is down. A command that keeps running prints only changes, so it is restarted if it has printed
    /// nothing by the time that the server is up again.
    fn expire(&mut self, is_up: impl Fn(&str) -> bool, sandbox: &mut Sandbox) {
        if let Some(leader) = self.reported.take_if(|it| !is_up(it)) {
            self.outdated = Some(leader);
        }
        if self.outdated.take_if(|it| is_up(it)).is_some()
            && let Some(exec) = self.exec.take_if(|_| self.has_printed)
        {
            exec.kill(sandbox);
        }
    }

    /// Starts the command when it is due and parses its output. Returns a description of any new result.
    fn poll(
        &mut self,
        command: &Command,
        sandbox: &mut Sandbox,
        map: &NodeMap,
        pause: Duration,
    ) -> Option<String> {
        let Some(exec) = &mut self.exec else {
            if monotonic() >= self.next_at {
                self.next_at = monotonic() + pause;
                self.has_printed = false;
                match start(command, &self.node, sandbox, map) {
                    Ok(exec) => self.exec = Some(exec),
                    Err(error) => return Some(error),
                }
            }
            return None;
        };
        let done = exec.try_wait(sandbox);
        let answer = match &done {
            Some(done) => done.answer.clone(),
            None => exec
                .take_lines()
                .into_iter()
                .rfind(|it| !it.is_empty())
                .unwrap_or_default(),
        };
        let line = mask_output(&answer);
        let mut status = None;
        if !line.is_empty() {
            self.has_printed = true;
            self.outdated = None;
            self.reported = map.resolve_server(&answer);
            status = Some(format!("the leader probe printed `{line}`"));
        }
        if let Some(done) = done {
            self.exec = None;
            self.exits += 1;
            self.next_at = monotonic() + pause;
            if !done.is_well() {
                self.reported = None;
                status = Some(format!("the leader probe failed ({}): {line}", done.status));
            } else if !self.has_printed {
                self.reported = None;
                status = Some("the leader probe printed nothing".into());
            }
        }
        status
    }
}

/// Tells a leader probe which key it is asked about.
pub(super) fn with_key(mut program: Program, key: Option<&str>) -> Program {
    program
        .env
        .extend(key.map(|key| (LEADER_KEY_ENV.into(), key.into())));
    program
}

fn start(
    command: &Command,
    node: &str,
    sandbox: &mut Sandbox,
    map: &NodeMap,
) -> Result<Exec, String> {
    let program = map.program(command, node)?;
    // The command runs in the observer's host.
    let program = |stdout, stderr| Program {
        dir: map.data(OBSERVER),
        ..with_key(
            program(stdout, stderr),
            tracked_key(&map.description, map.workload),
        )
    };
    Exec::start(sandbox, NO_TIMEOUT, false, program).map_err(|error| error.to_string())
}

/// The server that most responses name. Ties go to the previous leader, so that the result does not flap between two
/// servers that both claim to lead.
pub(super) fn most_voted<'a>(
    reports: impl Iterator<Item = &'a str>,
    before: Option<&str>,
) -> Option<String> {
    let mut votes: BTreeMap<&str, u32> = BTreeMap::new();
    for server in reports {
        *votes.entry(server).or_default() += 1;
    }
    let winner = votes
        .iter()
        .max_by_key(|(server, count)| (**count, before == Some(**server)));
    winner.map(|(server, _)| (*server).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_is_chosen_by_plurality() {
        let named = |reports: &[&'static str], before| most_voted(reports.iter().copied(), before);
        assert_eq!(named(&[], Some("s1")), None);
        // A partitioned leader does not know of its successor.
        assert_eq!(
            named(&["s1", "s2", "s2"], Some("s1")).as_deref(),
            Some("s2")
        );
        for before in ["s1", "s2"] {
            assert_eq!(named(&["s1", "s2"], Some(before)).as_deref(), Some(before));
        }
    }
}
