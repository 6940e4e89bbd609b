//! Tracks the leader by running the description's leader command.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_engine::system::{Command, tracked_key};
use paxosctl_engine::under_test::Observation;
use paxosctl_hosts::{Network, Program};

use super::ExternalBackend;
use super::exec::Exec;
use super::leader_evidence::{LeaderEvidence, LeaderProbe, Trust, is_per_server};
use super::node_map::{NodeMap, OBSERVER};
use super::sandbox::Sandbox;
use super::server::Server;
use super::start::StartError;
use crate::program::clients::jsonl::LEADER_KEY_ENV;
use crate::program::clients::login::mask_output;
use crate::program::clock::monotonic;

/// Effectively no timeout: the command may keep running and print each change.
const NO_TIMEOUT: Duration = Duration::from_secs(1 << 30);
/// The answer of a command that keeps running, while no server leads.
const NO_LEADER: &str = "-";
/// Interval between two queries, across all servers.
const QUERY_INTERVAL: Duration = Duration::from_millis(200);

/// Tracks the leader from a separate host that no fault affects.
#[derive(Debug)]
pub struct LeaderTracker {
    sandbox: Sandbox,
    command: Command,
    queries: Vec<LeaderQuery>,
    /// The servers that have restarted, by name.
    restarted: BTreeMap<String, Incarnation>,
    /// The leader's name.
    pub leader: Option<String>,
    /// The reason that the server with the most votes is not the leader.
    pub doubt: Option<String>,
    /// Description of the last result, for messages.
    pub last: String,
}

/// A server since its latest restart.
#[derive(Debug)]
struct Incarnation {
    restarts: u64,
    trust: Trust,
}

/// The leader command for one node.
#[derive(Debug)]
struct LeaderQuery {
    node: String,
    exec: Option<Exec>,
    next_at: Duration,
    /// Whether the current run has printed anything yet.
    has_printed: bool,
    /// The last vote of the current run, without any other output that has followed.
    last_vote: Option<Vote>,
    superseded: Option<SupersededRun>,
    /// The leader according to this query.
    reported: Option<String>,
}

/// A run that may have read its view before some servers restarted. It votes on the other servers until a new run answers.
#[derive(Debug)]
struct SupersededRun {
    exec: Exec,
    restarted: BTreeSet<String>,
    /// Its last vote, without any other output that has followed.
    vote: Option<Vote>,
    /// Whether it is a command that keeps running, and its view may be newer than the first answer of a new run.
    is_current: bool,
}

impl SupersededRun {
    fn names_restarted(&self) -> bool {
        matches!(&self.vote, Some(Vote::Server(server)) if self.restarted.contains(server))
    }
}

#[derive(Debug, PartialEq)]
enum Vote {
    NoLeader,
    Server(String),
}

impl Vote {
    /// `None` for other output, such as a log line.
    fn parse(line: &str, map: &NodeMap) -> Option<Vote> {
        match line.trim() {
            NO_LEADER => Some(Vote::NoLeader),
            _ => map.resolve_server(line).map(Vote::Server),
        }
    }
}

impl ExternalBackend {
    /// Advances the tracker, and reports a change of leader.
    pub(super) fn poll_leader(&mut self) {
        if let Some(tracker) = &mut self.leader_tracker {
            // Until a server is ready, even its own answer may come from the files of its previous life.
            for (index, server) in self.servers.iter().enumerate() {
                if server.restarts > 0 && !self.restarting.contains_key(&index) {
                    tracker.update_trust(server, &self.map, &self.leader_evidence);
                }
            }
            tracker.poll_queries(&self.map, &mut self.leader_evidence);
            tracker.count_votes(&self.servers, &mut self.leader_evidence);
        }
        let server = self.leader();
        if server != self.reported_leader {
            self.reported_leader.clone_from(&server);
            self.terms.begin(server.as_deref());
            self.watches.set_leader(server.as_deref());
            self.failpoints.set_leader(server.as_deref());
            let at_us = self.now_us();
            self.inbox.push(Observation::Leader { at_us, server });
        }
    }

    /// Declares that the cluster is interactive, so that finding its leader must not depend on traffic.
    pub(crate) fn set_interactive(&mut self) {
        self.leader_evidence.is_interactive = true;
    }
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
        let nodes: Vec<String> = match is_per_server(command) {
            true => map.layout.client_servers().into_iter().cloned().collect(),
            false => vec![OBSERVER.to_owned()],
        };
        let queries = nodes.into_iter().map(|node| LeaderQuery {
            node,
            exec: None,
            next_at: Duration::ZERO,
            has_printed: false,
            last_vote: None,
            superseded: None,
            reported: None,
        });
        Ok(LeaderTracker {
            sandbox: Sandbox::start(OBSERVER, map, network)?,
            command: command.clone(),
            queries: queries.collect(),
            restarted: BTreeMap::new(),
            leader: None,
            doubt: None,
            last: "the leader probe has printed nothing yet".into(),
        })
    }

    /// Discards the answers from before a server's restart, and later those from before its votes count again.
    fn update_trust(&mut self, server: &Server, map: &NodeMap, evidence: &LeaderEvidence) {
        let Server { name, restarts, .. } = server;
        let known = self
            .restarted
            .get(name)
            .filter(|it| it.restarts == *restarts);
        if known.is_some_and(|it| it.trust != Trust::Pending) {
            return;
        }
        let is_new = known.is_none();
        let trust = evidence.trust(probe(&self.command, map), server, map);
        self.restarted.insert(
            name.clone(),
            Incarnation {
                restarts: *restarts,
                trust,
            },
        );
        let has_evidence = trust == Trust::Presumed || (!is_new && trust.counts_votes());
        for query in &mut self.queries {
            let names_it = query.reported.as_ref() == Some(name);
            if (names_it && (is_new || has_evidence)) || (is_new && query.node == *name) {
                query.reset(&mut self.sandbox);
            } else if has_evidence {
                query.supersede(name, &mut self.sandbox);
            }
        }
    }

    fn poll_queries(&mut self, map: &NodeMap, evidence: &mut LeaderEvidence) {
        let pause = QUERY_INTERVAL * self.queries.len() as u32;
        let mut changed = false;
        for query in &mut self.queries {
            query.poll_superseded(&mut self.sandbox, map);
            let before = query.reported.clone();
            let Some(last) = query.poll(&self.command, &mut self.sandbox, map, pause) else {
                continue;
            };
            self.last = last;
            changed |= query.reported != before;
            if query.reported.as_ref() == Some(&query.node) {
                evidence.record_self_vote(probe(&self.command, map));
                if let Some(incarnation) = self.restarted.get_mut(&query.node) {
                    incarnation.trust = Trust::Full;
                }
            }
        }
        if changed {
            self.query_soon();
        }
    }

    /// After a change, the other servers' answers are probably outdated too.
    fn query_soon(&mut self) {
        for query in &mut self.queries {
            query.next_at = query.next_at.min(monotonic() + QUERY_INTERVAL);
        }
    }

    fn count_votes(&mut self, servers: &[Server], evidence: &mut LeaderEvidence) {
        let is_up = |name: &&str| servers.iter().any(|it| it.name == *name && it.is_up(None));
        let trust = |name: &str| self.restarted.get(name).map_or(Trust::Full, |it| it.trust);
        let votes = self.queries.iter().filter_map(|it| it.reported.as_deref());
        let named = most_voted(votes.filter(is_up), self.leader.as_deref());
        let answer = named.map(|it| evidence.accept(it.clone(), trust(&it)));
        self.doubt = answer.clone().and_then(Result::err);
        let leader = answer.and_then(Result::ok);
        if let Some(leader) = &leader {
            // The probe has moved on, so a later vote for another server is about a new term.
            for (name, incarnation) in &mut self.restarted {
                if name != leader && incarnation.trust == Trust::Presumed {
                    incarnation.trust = Trust::Full;
                }
            }
        }
        if leader != self.leader {
            self.leader = leader;
            self.query_soon();
        }
    }
}

impl LeaderQuery {
    /// Discards the answer and starts the command anew. A command that keeps running prints only changes, and after a power
    /// loss it might wait forever.
    fn reset(&mut self, sandbox: &mut Sandbox) {
        (self.reported, self.next_at) = (None, Duration::ZERO);
        if let Some(exec) = self.exec.take() {
            exec.kill(sandbox);
        }
        if let Some(run) = self.superseded.take() {
            run.exec.kill(sandbox);
        }
    }

    /// Starts a new run, which alone may vote for `server`. The current run goes on, so that no other change of leader is
    /// missed while a slow command starts.
    fn supersede(&mut self, server: &str, sandbox: &mut Sandbox) {
        match (self.exec.take(), &self.superseded) {
            (Some(exec), Some(_)) => exec.kill(sandbox),
            (Some(exec), None) => {
                let restarted = BTreeSet::new();
                self.superseded = Some(SupersededRun {
                    exec,
                    restarted,
                    vote: self.last_vote.take(),
                    is_current: false,
                });
            }
            (None, _) => {}
        }
        if let Some(run) = &mut self.superseded {
            run.restarted.insert(server.to_owned());
            self.next_at = Duration::ZERO;
        }
    }

    fn poll_superseded(&mut self, sandbox: &mut Sandbox, map: &NodeMap) {
        let Some(run) = &mut self.superseded else {
            return;
        };
        let done = run.exec.try_wait(sandbox);
        let mut lines = match &done {
            Some(done) if done.is_well() => vec![done.answer.clone()],
            Some(_) => vec![NO_LEADER.to_owned()],
            None => run.exec.take_lines(),
        };
        lines.retain(|it| !it.is_empty());
        let vote = lines.iter().rev().find_map(|line| Vote::parse(line, map));
        if vote.is_some() && vote != run.vote {
            run.vote = vote;
            // Only a run that starts after this change can tell whether it is outdated.
            if let Some(exec) = self
                .exec
                .take_if(|_| run.names_restarted() && done.is_none())
            {
                exec.kill(sandbox);
                self.next_at = Duration::ZERO;
            }
        }
        // As in any run, a line that names no server withdraws the vote.
        if let Some(line) = lines.last() {
            let named = map.resolve_server(line);
            self.reported = named.clone().filter(|it| !run.restarted.contains(it));
            run.is_current = run.vote.is_some() && named == self.reported;
        }
        if done.is_some() {
            self.superseded = None;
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
                (self.has_printed, self.last_vote) = (false, None);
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
            None => (exec.take_lines().into_iter())
                .rfind(|it| !it.is_empty())
                .unwrap_or_default(),
        };
        let line = mask_output(&answer);
        // A banner is no reason to give up the old run.
        let vote = Vote::parse(&answer, map);
        let has_answered = done.is_some() || vote.is_some();
        self.last_vote = vote.or(self.last_vote.take());
        if let Some(run) = self.superseded.take_if(|_| has_answered) {
            if run.is_current {
                // The old run has caught up by now, so it may name the restarted servers again.
                let new = std::mem::replace(exec, run.exec);
                if done.is_none() {
                    new.kill(sandbox);
                }
                (self.has_printed, self.last_vote) = (true, run.vote);
                return None;
            }
            run.exec.kill(sandbox);
        } else if self.superseded.is_some() {
            return None;
        }
        let mut status = None;
        if !line.is_empty() {
            self.has_printed = true;
            self.reported = map.resolve_server(&answer);
            status = Some(format!("the leader probe printed `{line}`"));
        }
        if let Some(done) = done {
            self.exec = None;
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

fn probe<'a>(command: &'a Command, map: &NodeMap) -> LeaderProbe<'a> {
    LeaderProbe {
        command,
        role: None,
        key: tracked_key(&map.description, map.workload),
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
