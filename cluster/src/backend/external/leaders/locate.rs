//! Finds the leader of a role, a shard or a key by running a probe on demand. Several probes can run at once.

use std::collections::BTreeMap;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::system::{Command, Group};
use paxosctl_engine::under_test::{JobId, ServerQuery};

use super::Leaders;
use super::evidence::{LeaderProbe, Trust, is_per_server};
use super::positions::PositionRound;
use super::tracker::most_voted;
use crate::backend::external::host::{Exec, Sandbox};
use crate::backend::external::journal::Journal;
use crate::backend::external::node_map::{NodeMap, PROBER};
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

/// Time allowed for one run of a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Once one server has named a leader, the least time for which the other servers' answers are awaited.
const MIN_GRACE: Duration = Duration::from_millis(500);

/// The search for one server.
#[derive(Debug)]
pub struct Probe {
    /// The start of the message if no server is found.
    unknown: Option<String>,
    search: Search,
}

#[derive(Debug)]
enum Search {
    Done(Result<String, String>),
    Leader(Box<LeaderRound>),
    Position(PositionRound),
}

/// One round of a leader query.
#[derive(Debug)]
struct LeaderRound {
    command: Command,
    /// The group whose leader is sought, or else the key.
    group: Option<Group>,
    key: Option<String>,
    /// The trust in each possible answer when the round began. Later evidence says nothing about the answer.
    candidates: BTreeMap<String, Trust>,
    /// Until a server is ready, even its own answer may come from the files of its previous life.
    starting: Vec<String>,
    voters: usize,
    pending: Vec<(String, Exec)>,
    /// The leader according to each server that named one.
    votes: BTreeMap<String, String>,
    /// The reason that the last of the other servers named none.
    problem: Option<String>,
    begun: Duration,
    grace_end: Duration,
}

impl LeaderRound {
    fn probe(&self) -> LeaderProbe<'_> {
        LeaderProbe {
            command: &self.command,
            role: self.group.as_ref().map(|group| group.role.as_str()),
            key: self.key.as_deref(),
        }
    }

    fn count(&self, server: &str) -> usize {
        self.votes.values().filter(|vote| *vote == server).count()
    }

    /// The time until which the silent voters are awaited. The round at startup shows whether leaders name themselves.
    fn deadline(&self, is_startup: bool) -> Duration {
        let has_majority = self
            .candidates
            .keys()
            .any(|server| 2 * self.count(server) > self.voters);
        let silent_nominee = self.pending.iter().find(|(voter, _)| self.count(voter) > 0);
        match silent_nominee.map(|(voter, _)| self.candidates[voter]) {
            Some(Trust::NeedsSelfVote) => self.begun + PROBE_TIMEOUT,
            Some(trust) if trust != Trust::Full || is_startup => self.grace_end,
            _ if has_majority => Duration::ZERO,
            _ => self.grace_end,
        }
    }
}

impl Leaders {
    /// Begins to answer a selector's question. Without one, it looks for the most advanced server that serves clients.
    pub fn start_probe(&mut self, query: Option<&ServerQuery>, nodes: &Nodes) -> JobId {
        let group = |name: &str| {
            let group = nodes.map().layout.find(name).cloned();
            group.ok_or_else(|| "there is no such role".to_owned())
        };
        let client_servers =
            Vec::from_iter(nodes.map().layout.client_servers().into_iter().cloned());
        let search = match query {
            None => PositionRound::begin(&client_servers, nodes).map(Search::Position),
            Some(ServerQuery::Ahead(name)) => group(name)
                .and_then(|group| PositionRound::begin(&group.servers, nodes))
                .map(Search::Position),
            Some(ServerQuery::Leader(name)) => {
                group(name).and_then(|group| self.ask_group(&group, nodes))
            }
            Some(ServerQuery::KeyLeader(key)) => match nodes.description().leader_command(key) {
                Some(command) => {
                    self.ask_leader(command, None, Some(key.clone()), &client_servers, nodes)
                }
                None => Err("there is no leader query".to_owned()),
            },
        };
        self.add_probe(search, query.map(ServerQuery::unknown))
    }

    /// Begins to look for the leader of a group.
    pub fn start_group_probe(&mut self, group: &Group, nodes: &Nodes) -> JobId {
        let search = self.ask_group(group, nodes);
        self.add_probe(search, None)
    }

    fn add_probe(&mut self, search: Result<Search, String>, unknown: Option<String>) -> JobId {
        let search = search.unwrap_or_else(|reason| Search::Done(Err(reason)));
        self.probes.insert(Probe { unknown, search })
    }

    /// The server, or the reason that none was found, once the probe has ended.
    pub fn poll_probe(
        &mut self,
        id: JobId,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) -> Option<Result<String, String>> {
        let mut probe = self.probes.jobs.remove(&id)?;
        let found = match &mut probe.search {
            Search::Done(found) => Some(found.clone()),
            Search::Leader(round) => self
                .collect_votes(round, nodes, journal)
                .then(|| self.elect(round, nodes)),
            Search::Position(round) => round.poll(nodes),
        };
        let Some(found) = found else {
            self.probes.jobs.insert(id, probe);
            return None;
        };
        self.end_probe(id, nodes, journal);
        Some(found.map_err(|reason| match probe.unknown {
            Some(unknown) => format!("{unknown}: {reason}"),
            None => reason,
        }))
    }

    /// Forgets a probe, which kills its commands. The last probe also takes along whatever they have left behind.
    pub fn end_probe(&mut self, id: JobId, nodes: &Nodes, journal: &mut Journal) {
        self.probes.jobs.remove(&id);
        if let Some(sandbox) = &mut self.prober
            && self.probes.jobs.is_empty()
        {
            self.roles.abandon_probe();
            sandbox.terminate(Signal::SIGKILL);
        }
        self.poll_roles(nodes, journal);
    }

    fn ask_group(&mut self, group: &Group, nodes: &Nodes) -> Result<Search, String> {
        match (role_probe(group, nodes), self.current(nodes)) {
            (Some(command), _) => {
                self.ask_leader(command, Some(group.clone()), None, &group.servers, nodes)
            }
            (None, Some(leader)) if group.contains(&leader) => Ok(Search::Done(Ok(leader))),
            (None, Some(leader)) => Err(format!("the leader is {leader}")),
            (None, None) => Err("the system has no leader now".into()),
        }
    }

    /// Starts a leader query for the running servers among `asked`, or once if it names no single server.
    fn ask_leader(
        &mut self,
        command: Command,
        group: Option<Group>,
        key: Option<String>,
        asked: &[String],
        nodes: &Nodes,
    ) -> Result<Search, String> {
        self.roles.abandon_probe();
        let mut asked: Vec<&String> = asked.iter().filter(|name| nodes.is_running(name)).collect();
        if !is_per_server(&command) {
            asked.truncate(1);
        }
        let starting = (0..nodes.servers().len()).filter(|&index| nodes.is_starting(index));
        let starting = starting.map(|index| nodes.server(index).name.clone());
        let mut round = LeaderRound {
            command,
            group,
            key,
            candidates: BTreeMap::new(),
            starting: starting.collect(),
            voters: asked.len(),
            pending: Vec::new(),
            votes: BTreeMap::new(),
            problem: None,
            begun: monotonic(),
            grace_end: monotonic() + PROBE_TIMEOUT,
        };
        for server in nodes.servers() {
            if round
                .group
                .as_ref()
                .is_none_or(|group| group.contains(&server.name))
            {
                let trust = self.evidence.trust(round.probe(), server, nodes.map());
                round.candidates.insert(server.name.clone(), trust);
            }
        }
        let sandbox = match &mut self.prober {
            Some(sandbox) => sandbox,
            none => none.insert(
                Sandbox::start(PROBER, nodes.map(), nodes.network())
                    .map_err(|error| error.to_string())?,
            ),
        };
        for server in asked {
            match start(
                &round.command,
                round.key.as_deref(),
                server,
                sandbox,
                nodes.map(),
            ) {
                Ok(exec) => round.pending.push((server.clone(), exec)),
                Err(error) => round.problem = Some(error),
            }
        }
        Ok(Search::Leader(Box::new(round)))
    }

    /// Returns whether the round is over.
    fn collect_votes(&mut self, round: &mut LeaderRound, nodes: &Nodes, journal: &Journal) -> bool {
        let now = monotonic();
        for (voter, mut exec) in std::mem::take(&mut round.pending) {
            let sandbox = self.prober.as_mut().expect("the round runs in it");
            match poll(&mut exec, &voter, sandbox, nodes.map()) {
                None => round.pending.push((voter, exec)),
                Some(Ok(leader)) => drop(round.votes.insert(voter, leader)),
                Some(Err(reason)) => round.problem = Some(reason),
            }
        }
        // Other faults go on meanwhile, and may have hit the server since it was named.
        round.votes.retain(|_, leader| {
            let has_restarted = nodes.servers().iter().any(|server| server.name == *leader && server.started_at > round.begun);
            let counts = round.candidates.contains_key(leader) && nodes.is_running(leader) && !has_restarted;
            if !counts {
                round.problem = Some(format!(
                    "the leader query named {leader}, which was not one of its running servers throughout"
                ));
            }
            counts
        });
        if !round.votes.is_empty() {
            round.grace_end = round.grace_end.min(now + MIN_GRACE.max(now - round.begun));
        }
        let is_late =
            !round.pending.is_empty() && now >= round.deadline(journal.began_at().is_none());
        if is_late {
            round
                .problem
                .get_or_insert_with(|| "the leader query named no server in time".into());
        }
        is_late || round.pending.is_empty()
    }

    /// The candidate that most voters have named, if their votes can be trusted.
    fn elect(&mut self, round: &mut LeaderRound, nodes: &Nodes) -> Result<String, String> {
        for (voter, leader) in &round.votes {
            if voter == leader && is_per_server(&round.command) && !round.starting.contains(voter) {
                self.evidence.record_self_vote(round.probe());
                round.candidates.insert(leader.clone(), Trust::Full);
            }
        }
        let named = most_voted(round.votes.values().map(String::as_str), None);
        let named = named.ok_or_else(|| {
            round
                .problem
                .take()
                .unwrap_or("none of its servers is running".into())
        })?;
        let trust = round.candidates[&named];
        let leader = self.evidence.accept(named, trust)?;
        if let Some(group) = round
            .group
            .as_ref()
            .filter(|group| nodes.map().layout.groups.contains(group))
        {
            self.roles.confirm(group, &round.command, &leader);
        }
        Ok(leader)
    }
}

/// Whether the answer is the tracked leader, because the role has no probe of its own.
pub fn is_answered_by_tracker(query: &ServerQuery, nodes: &Nodes) -> bool {
    let ServerQuery::Leader(name) = query else {
        return false;
    };
    let group = nodes.map().layout.find(name);
    group.is_some_and(|it| role_probe(it, nodes).is_none())
}

fn role_probe(group: &Group, nodes: &Nodes) -> Option<Command> {
    nodes.description().role(&group.role)?.leader
}

/// Starts the probe for one server, in a host that no fault affects.
pub fn start(
    command: &Command,
    key: Option<&str>,
    server: &str,
    sandbox: &mut Sandbox,
    map: &NodeMap,
) -> Result<Exec, String> {
    let program = map.leader_probe(command, server, PROBER, key)?;
    Exec::start(sandbox, PROBE_TIMEOUT, false, program).map_err(|error| error.to_string())
}

/// The server that a probe has named, or the reason that it exited without naming one. `None` while it is silent.
pub fn poll(
    exec: &mut Exec,
    asked: &str,
    sandbox: &mut Sandbox,
    map: &NodeMap,
) -> Option<Result<String, String>> {
    // A part numbers its servers from 1.
    let offset = map.description.part_offset(asked);
    let resolve = |answer: &str| match answer.trim().parse::<u16>() {
        Ok(number @ 1..) => map.resolve_server(&number.saturating_add(offset).to_string()),
        _ => map.resolve_server(answer),
    };
    let Some(done) = exec.try_wait(sandbox) else {
        let line = exec.last_whole_line()?;
        return resolve(&line).map(Ok);
    };
    Some(match done.outcome() {
        Err(reason) => Err(format!("the leader query failed ({reason})")),
        Ok(line) if line.is_empty() => Err("the leader query printed nothing".into()),
        Ok(line) => resolve(&done.answer)
            .ok_or_else(|| format!("the leader query printed `{line}`, which names no server")),
    })
}
