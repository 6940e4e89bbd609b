//! Finds the leader of a role, a shard or a key by running a probe on demand.

use std::collections::BTreeMap;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::system::{Command, Group};
use paxosctl_engine::under_test::ServerQuery;

use super::ExternalBackend;
use super::exec::Exec;
use super::leader::most_voted;
use super::leader_evidence::{LeaderProbe, Trust, is_per_server};
use super::node_map::{NodeMap, PROBER};
use super::sandbox::Sandbox;
use crate::program::clock::monotonic;
use crate::program::process::wait::{FAST_POLL_INTERVAL, ProcessMonitor};

/// Time allowed for one run of a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Once one server has named a leader, the least time for which the other servers' answers are awaited.
const MIN_GRACE: Duration = Duration::from_millis(500);

/// The answers of one round of a probe.
struct ProbeRound {
    /// The leader according to each server that named one.
    votes: BTreeMap<String, String>,
    /// The reason that the last of the other servers named none.
    problem: Option<String>,
}

impl ProbeRound {
    fn count(&self, server: &str) -> usize {
        self.votes.values().filter(|it| *it == server).count()
    }
}

impl ExternalBackend {
    /// Answers a selector's question.
    ///
    /// # Errors
    /// The reason that no server was found.
    pub(super) fn find_server(&mut self, query: &ServerQuery) -> Result<String, String> {
        let group = |name: &str| {
            let group = self.map.layout.find(name).cloned();
            group.ok_or_else(|| query.unknown())
        };
        let found = match query {
            ServerQuery::Leader(name) => {
                let group = group(name)?;
                self.group_leader(&group)
            }
            ServerQuery::Ahead(name) => {
                let servers = group(name)?.servers;
                let ahead = self.most_advanced_of(&servers);
                ahead.ok_or_else(|| "no server reports its replication progress".to_owned())
            }
            ServerQuery::KeyLeader(key) => self.key_leader(key),
            _ => return Err(query.unknown()),
        };
        found.map_err(|reason| format!("{}: {reason}", query.unknown()))
    }

    /// Whether the answer is the tracked leader, because the role has no probe of its own.
    pub(super) fn is_answered_by_tracker(&self, query: &ServerQuery) -> bool {
        let ServerQuery::Leader(name) = query else {
            return false;
        };
        let group = self.map.layout.find(name);
        group.is_some_and(|it| self.role_probe(it).is_none())
    }

    fn role_probe(&self, group: &Group) -> Option<Command> {
        self.map.description.role(&group.role)?.leader
    }

    pub(super) fn group_leader(&mut self, group: &Group) -> Result<String, String> {
        let Some(command) = self.role_probe(group) else {
            return match self.leader() {
                Some(leader) if group.contains(&leader) => Ok(leader),
                Some(leader) => Err(format!("the leader is {leader}")),
                None => Err("the system has no leader now".into()),
            };
        };
        let probe = LeaderProbe {
            command: &command,
            role: Some(&group.role),
            key: None,
        };
        let leader = self.ask_leader(probe, &group.servers, &group.servers)?;
        if self.map.layout.groups.contains(group) {
            self.role_leaders.confirm(group, &command, &leader);
            self.poll_role_leaders();
        }
        Ok(leader)
    }

    fn key_leader(&mut self, key: &str) -> Result<String, String> {
        let command = self.map.description.leader_command(key);
        let command = command.ok_or("there is no leader probe")?;
        let asked: Vec<String> = self
            .map
            .layout
            .client_servers()
            .into_iter()
            .cloned()
            .collect();
        let all: Vec<String> = self.servers.iter().map(|it| it.name.clone()).collect();
        let probe = LeaderProbe {
            command: &command,
            role: None,
            key: Some(key),
        };
        self.ask_leader(probe, &asked, &all)
    }

    /// Runs a leader probe for the running servers among `asked`, or once if it names no single server. Returns the
    /// one of `candidates` that most of them report.
    fn ask_leader(
        &mut self,
        probe: LeaderProbe,
        asked: &[String],
        candidates: &[String],
    ) -> Result<String, String> {
        self.role_leaders.abandon_probe();
        let mut asked: Vec<&String> = asked.iter().filter(|name| self.is_running(name)).collect();
        if !is_per_server(probe.command) {
            asked.truncate(1);
        }
        // Evidence that arrives while the probe runs says nothing about its answer.
        let candidates = self
            .servers
            .iter()
            .filter(|it| candidates.contains(&it.name));
        let trust = |server| self.leader_evidence.trust(probe, server, &self.map);
        let mut candidates = BTreeMap::from_iter(candidates.map(|it| (it.name.clone(), trust(it))));
        // Until a server is ready, even its own answer may come from the files of its previous life.
        let starting = Vec::from_iter(
            self.restarting
                .keys()
                .map(|it| self.servers[*it].name.clone()),
        );
        let mut sandbox = match self.prober.take() {
            Some(sandbox) => sandbox,
            None => Sandbox::start(PROBER, &self.map, &self.network).map_err(|e| e.to_string())?,
        };
        let ProbeRound { votes, problem } =
            self.collect_votes(probe, &asked, &candidates, &mut sandbox);
        // A probe may keep running to print each change.
        sandbox.terminate(Signal::SIGKILL);
        self.prober = Some(sandbox);

        for (voter, leader) in &votes {
            if voter == leader && is_per_server(probe.command) && !starting.contains(voter) {
                self.leader_evidence.record_self_vote(probe);
                candidates.insert(leader.clone(), Trust::Full);
            }
        }
        let named = most_voted(votes.values().map(String::as_str), None);
        let named =
            named.ok_or_else(|| problem.unwrap_or("none of its servers is running".into()))?;
        let trust = candidates[&named];
        self.leader_evidence.accept(named, trust)
    }

    fn collect_votes(
        &mut self,
        probe: LeaderProbe,
        asked: &[&String],
        candidates: &BTreeMap<String, Trust>,
        sandbox: &mut Sandbox,
    ) -> ProbeRound {
        let mut round = ProbeRound {
            votes: BTreeMap::new(),
            problem: None,
        };
        let mut pending = Vec::new();
        for server in asked {
            match start(probe.command, probe.key, server, sandbox, &self.map) {
                Ok(exec) => pending.push((*server, exec)),
                Err(error) => round.problem = Some(error),
            }
        }
        let begun = monotonic();
        let mut grace_end = begun + PROBE_TIMEOUT;
        while !pending.is_empty() && !self.interrupt.is_set() {
            let has_majority = candidates
                .keys()
                .any(|it| 2 * round.count(it) > asked.len());
            let silent_nominee = pending.iter().find(|(voter, _)| round.count(voter) > 0);
            let deadline = match silent_nominee.map(|(voter, _)| candidates[*voter]) {
                Some(Trust::NeedsSelfVote) => begun + PROBE_TIMEOUT,
                // The round at startup shows whether leaders name themselves.
                Some(trust) if trust != Trust::Full || self.ready.is_none() => grace_end,
                _ if has_majority => break,
                _ => grace_end,
            };
            if monotonic() >= deadline {
                round
                    .problem
                    .get_or_insert_with(|| "the leader probe named no server in time".into());
                break;
            }
            self.wait(FAST_POLL_INTERVAL);
            for (voter, mut exec) in std::mem::take(&mut pending) {
                match poll(&mut exec, sandbox, &self.map) {
                    None => pending.push((voter, exec)),
                    Some(Ok(leader))
                        if candidates.contains_key(&leader) && self.is_running(&leader) =>
                    {
                        round.votes.insert(voter.clone(), leader);
                        grace_end = grace_end.min(monotonic() + MIN_GRACE.max(monotonic() - begun));
                    }
                    Some(Ok(other)) => {
                        round.problem = Some(format!(
                            "the leader probe named {other}, which is not one of its running servers"
                        ));
                    }
                    Some(Err(reason)) => round.problem = Some(reason),
                }
            }
        }
        round
    }

    pub(super) fn is_running(&self, name: &str) -> bool {
        let mut servers = self.servers.iter();
        servers.any(|it| it.name == name && it.is_up(None) && !it.sandbox.is_paused())
    }
}

/// Starts the probe for one server, in a host that no fault affects.
pub(super) fn start(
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
pub(super) fn poll(
    exec: &mut Exec,
    sandbox: &mut Sandbox,
    map: &NodeMap,
) -> Option<Result<String, String>> {
    let Some(done) = exec.try_wait(sandbox) else {
        let line = exec.last_whole_line()?;
        return map.resolve_server(&line).map(Ok);
    };
    Some(match done.outcome() {
        Err(reason) => Err(format!("the leader probe failed ({reason})")),
        Ok(line) if line.is_empty() => Err("the leader probe printed nothing".into()),
        Ok(line) => (map.resolve_server(&done.answer))
            .ok_or_else(|| format!("the leader probe printed `{line}`, which names no server")),
    })
}
