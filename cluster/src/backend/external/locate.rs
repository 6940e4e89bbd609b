//! Finds the leader of a role, a shard or a key by running a probe on demand.

use std::collections::BTreeMap;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::system::{Command, Group};
use paxosctl_engine::under_test::ServerQuery;
use paxosctl_hosts::Program;

use super::ExternalBackend;
use super::exec::Exec;
use super::leader::with_key;
use super::node_map::{NodeMap, PROBER};
use super::sandbox::Sandbox;
use super::start::StartError;
use crate::program::clock::monotonic;
use crate::program::process::wait::{FAST_POLL_INTERVAL, ProcessMonitor};

/// Time allowed for one run of a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Once one server has named a leader, the least time for which the other servers' answers are awaited.
const MIN_GRACE: Duration = Duration::from_millis(500);
/// A command with one of these placeholders is run once per server.
const SERVER_PLACEHOLDERS: [&str; 5] = ["{ip}", "{name}", "{i}", "{dir}", "{rank}"];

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

    pub(super) fn group_leader(&mut self, group: &Group) -> Result<String, String> {
        let role = self.map.description.role(&group.role);
        let Some(command) = role.and_then(|role| role.leader) else {
            return match self.leader() {
                Some(leader) if group.contains(&leader) => Ok(leader),
                Some(leader) => Err(format!("the leader is {leader}")),
                None => Err("the system has no leader now".into()),
            };
        };
        let leader = self.ask_leader(&command, None, &group.servers, &group.servers)?;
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
        self.ask_leader(&command, Some(key), &asked, &all)
    }

    /// Runs a leader probe for the running servers among `asked`, or once if it names no single server. Returns the
    /// one of `candidates` that most of them report.
    fn ask_leader(
        &mut self,
        command: &Command,
        key: Option<&str>,
        asked: &[String],
        candidates: &[String],
    ) -> Result<String, String> {
        self.role_leaders.abandon_probe();
        let mut asked: Vec<&String> = asked.iter().filter(|name| self.is_running(name)).collect();
        if !is_per_server(command) {
            asked.truncate(1);
        }
        let mut sandbox = match self.prober.take() {
            Some(sandbox) => sandbox,
            None => Sandbox::start(PROBER, &self.map, &self.network).map_err(|e| e.to_string())?,
        };
        let mut self_votes = Vec::new();
        let mut last = "none of its servers is running".to_owned();
        let mut pending = Vec::new();
        for server in &asked {
            match start(command, key, server, &mut sandbox, &self.map) {
                Ok(exec) => pending.push((*server, exec)),
                Err(error) => last = error,
            }
        }
        // Until their election timeout, followers still name a leader that has restarted. It must confirm that, if leaders do.
        let restarted = |name: &&String| {
            self.servers
                .iter()
                .any(|it| it.name == **name && it.restarts > 0)
        };
        let doubted = Vec::from_iter(
            asked
                .iter()
                .copied()
                .filter(restarted)
                .filter(|_| self.has_self_votes(command, key)),
        );
        // The probe at startup shows whether they do.
        let awaited = if self.ready.is_some() {
            &doubted
        } else {
            &asked
        };
        let begun = monotonic();
        let mut deadline = begun + PROBE_TIMEOUT;
        let mut votes: BTreeMap<String, usize> = BTreeMap::new();
        let mut is_answered = false;
        while !pending.is_empty() && !self.interrupt.is_set() {
            let awaits_leader = pending
                .iter()
                .any(|(voter, _)| votes.contains_key(*voter) && awaited.contains(voter));
            let is_over = match awaits_leader {
                true => monotonic() >= begun + PROBE_TIMEOUT,
                false => {
                    monotonic() >= deadline || votes.values().any(|count| 2 * count > asked.len())
                }
            };
            if is_over {
                break;
            }
            self.wait(FAST_POLL_INTERVAL);
            for (voter, mut exec) in std::mem::take(&mut pending) {
                match poll(&mut exec, &mut sandbox, &self.map) {
                    None => pending.push((voter, exec)),
                    Some(Ok(leader))
                        if candidates.contains(&leader) && self.is_running(&leader) =>
                    {
                        self_votes.extend((*voter == leader).then_some(voter));
                        *votes.entry(leader).or_default() += 1;
                        deadline = deadline.min(monotonic() + MIN_GRACE.max(monotonic() - begun));
                        is_answered = true;
                    }
                    Some(answer) => {
                        last = answer.map_or_else(
                            |reason| reason,
                            |other| format!("the leader probe named {other}, which is not one of its running servers"),
                        );
                        is_answered = true;
                    }
                }
            }
        }
        if !pending.is_empty() && !is_answered {
            last = "the leader probe named no server in time".into();
        }
        // A probe may keep running to print each change.
        sandbox.terminate(Signal::SIGKILL);
        self.prober = Some(sandbox);
        if !self_votes.is_empty() && !self.self_voting_probes.contains(command) {
            self.self_voting_probes.push(command.clone());
        }
        for server in doubted
            .iter()
            .filter(|it| !self_votes.contains(it) && votes.remove(**it).is_some())
        {
            last = format!("{server} has restarted, and does not name itself as the leader");
        }
        let winner = votes.into_iter().max_by_key(|(_, count)| *count);
        winner.map(|(leader, _)| leader).ok_or(last)
    }

    /// Waits for the first leader's own answer. Returns a warning if a probe gets its answers only from followers.
    ///
    /// # Errors
    /// The run was interrupted.
    pub(super) fn check_self_votes(&mut self) -> Result<Option<String>, StartError> {
        let missed = |backend: &Self| backend.leader_tracker.as_ref()?.missed_self_votes();
        // The running command may have begun before the election.
        let (enough, deadline) = (missed(self).unwrap_or(0) + 2, monotonic() + PROBE_TIMEOUT);
        while missed(self).is_some_and(|it| it < enough) && monotonic() < deadline {
            self.check_interrupt()?;
            self.wait(FAST_POLL_INTERVAL);
        }
        let mut of_roles = self
            .map
            .layout
            .groups
            .iter()
            .filter_map(|it| self.map.description.role(&it.role)?.leader);
        let is_silent = missed(self).is_some()
            || of_roles.any(|it| is_per_server(&it) && !self.has_self_votes(&it, None));
        let warning = "warning: a leader did not name itself to its probe, so a fault on the leader may hit a former one that has just restarted";
        Ok(is_silent.then(|| warning.to_owned()))
    }

    /// Whether a leader is known to name itself when this probe asks it.
    fn has_self_votes(&self, command: &Command, key: Option<&str>) -> bool {
        let is_tracked = key
            .and(self.leader_tracker.as_ref())
            .is_some_and(|it| it.has_self_votes);
        is_per_server(command) && (is_tracked || self.self_voting_probes.contains(command))
    }

    pub(super) fn is_running(&self, name: &str) -> bool {
        let mut servers = self.servers.iter();
        servers.any(|it| it.name == name && it.is_up(None) && !it.sandbox.is_paused())
    }
}

pub(super) fn is_per_server(command: &Command) -> bool {
    (command.0.iter()).any(|arg| SERVER_PLACEHOLDERS.iter().any(|it| arg.contains(it)))
}

/// Starts the probe for one server, in a host that no fault affects.
pub(super) fn start(
    command: &Command,
    key: Option<&str>,
    server: &str,
    sandbox: &mut Sandbox,
    map: &NodeMap,
) -> Result<Exec, String> {
    let program = map.program(command, server)?;
    let program = |stdout, stderr| Program {
        dir: map.data(PROBER),
        ..with_key(program(stdout, stderr), key)
    };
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
