//! Decides whether to trust a leader query that names a server which has restarted.
//!
//! Until their election timeout, followers still name a leader that has restarted, and a fault on the leader would hit a
//! follower. The server's own vote settles the question. If a probe never yields such a vote, its answer counts once the system
//! has acknowledged a write since the restart, because that takes a live leader. Where no write can tell, it counts after a
//! timeout. Neither is proof, so the history records that the server was presumed to lead.
//!
//! A fault that was due before this evidence is not injected into that server. The server may have led all along, and the wait
//! would have changed what the plan tests, for example two crashes with no write in between.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_engine::system::{Command, ProtocolSpec};
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::Outcome;

use crate::backend::external::node_map::NodeMap;
use crate::backend::external::server::Server;
use crate::clock::monotonic;

/// The assumed upper bound of the followers' election timeout.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// A command with one of these placeholders is run once per server.
const SERVER_PLACEHOLDERS: [&str; 5] = ["{ip}", "{name}", "{i}", "{dir}", "{rank}"];

/// A leader query, and what it is asked about.
#[derive(Debug, Clone, Copy)]
pub(super) struct LeaderProbe<'a> {
    pub command: &'a Command,
    /// The role that defines the probe; `None` for the description's `leader`.
    pub role: Option<&'a str>,
    pub key: Option<&'a str>,
}

pub(super) fn is_per_server(command: &Command) -> bool {
    (command.0.iter()).any(|arg| SERVER_PLACEHOLDERS.iter().any(|it| arg.contains(it)))
}

/// Whether a probe cannot relay a follower's outdated view. A built-in probe compares the servers' views itself, and
/// `echo s1` declares a static primary.
fn is_authoritative(command: &Command) -> bool {
    let program = command.0.first().and_then(|it| it.rsplit('/').next());
    matches!(program, Some("echo" | "printf")) || ProtocolSpec::from_command(command).is_some()
}

/// The trust level of the votes for a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    Full,
    /// The followers have probably noticed the server's restart.
    Presumed,
    /// The followers may not have noticed the restart yet.
    Pending,
    /// Leaders name themselves to this probe, so the server must do so too.
    NeedsSelfVote,
}

impl Trust {
    pub fn counts_votes(self) -> bool {
        matches!(self, Trust::Full | Trust::Presumed)
    }
}

/// Monotonic invocation times of the latest write, and of the latest acknowledged write.
#[derive(Debug, Clone, Copy, Default)]
struct Writes {
    attempted: Duration,
    acknowledged: Duration,
}

impl Writes {
    fn merge(&mut self, other: Writes) {
        self.attempted = self.attempted.max(other.attempted);
        self.acknowledged = self.acknowledged.max(other.acknowledged);
    }

    /// While writes fail, the election is probably not over, so the timeout runs from the last attempt.
    fn trust(self, restarted_at: Duration, now: Duration) -> Trust {
        let has_timed_out = now >= restarted_at.max(self.attempted) + ELECTION_TIMEOUT;
        match self.acknowledged > restarted_at || has_timed_out {
            true => Trust::Presumed,
            false => Trust::Pending,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct LeaderEvidence {
    /// Whether a leader is presumed at once. An interactive cluster may have no traffic.
    pub is_interactive: bool,
    /// The [`LeaderProbe::role`] of each probe to which a leader has named itself.
    self_voting: Vec<Option<String>>,
    /// The invocation time and key of each outstanding write, by id.
    outstanding: BTreeMap<u64, (Duration, Option<String>)>,
    writes: Writes,
    writes_by_key: BTreeMap<String, Writes>,
    /// The servers that were [`Trust::Presumed`] when a probe last named them.
    presumed: BTreeSet<String>,
    /// The monotonic time at which each server was last named in vain.
    rejected_at: BTreeMap<String, Duration>,
    /// Each server's `rejected_at` when it was last presumed to lead.
    awaited_until: BTreeMap<String, Duration>,
}

impl LeaderEvidence {
    /// Tracks the clients' writes in a run that began at the monotonic time `since`.
    pub fn observe(&mut self, observation: &Observation, since: Duration) {
        let mut write = Writes::default();
        let key = match observation {
            Observation::Call(call) if !call.operation.only_reads() => {
                let key = call
                    .operation
                    .key
                    .as_ref()
                    .and_then(|key| key.as_str())
                    .map(str::to_owned);
                write.attempted = since + Duration::from_micros(call.at_us);
                self.outstanding
                    .insert(call.id, (write.attempted, key.clone()));
                key
            }
            Observation::Return(response) => match self.outstanding.remove(&response.id) {
                Some((invoked_at, key)) if response.outcome == Outcome::Ok => {
                    write.acknowledged = invoked_at;
                    key
                }
                _ => return,
            },
            _ => return,
        };
        self.writes.merge(write);
        if let Some(key) = key {
            self.writes_by_key.entry(key).or_default().merge(write);
        }
    }

    pub fn record_self_vote(&mut self, probe: LeaderProbe) {
        if !self.has_self_votes(probe) {
            self.self_voting.push(probe.role.map(str::to_owned));
        }
    }

    fn has_self_votes(&self, probe: LeaderProbe) -> bool {
        self.self_voting
            .iter()
            .any(|role| role.as_deref() == probe.role)
    }

    /// The trust in a run of the probe that starts now and names `server`, unless the server names itself.
    pub fn trust(&self, probe: LeaderProbe, server: &Server, map: &NodeMap) -> Trust {
        let has_rivals = match probe.role.and(map.layout.group_of(&server.name)) {
            Some(group) => group.servers.len() > 1,
            None => map
                .layout
                .groups
                .iter()
                .flat_map(|it| &it.servers)
                .any(|it| *it != server.name),
        };
        if server.restarts == 0 || !has_rivals || is_authoritative(probe.command) {
            return Trust::Full;
        }
        let is_asked = probe.role.is_some() || map.layout.client_servers().contains(&&server.name);
        if is_asked && self.has_self_votes(probe) {
            Trust::NeedsSelfVote
        } else if self.is_interactive {
            Trust::Presumed
        } else {
            self.dependent_writes(probe, map)
                .trust(server.started_at, monotonic())
        }
    }

    /// The writes that need the leader which this probe finds.
    fn dependent_writes(&self, probe: LeaderProbe, map: &NodeMap) -> Writes {
        let mut serving = map.layout.groups.iter().filter(|it| it.serves_clients);
        let leads_all = !map.description.is_sharded()
            && probe
                .role
                .is_none_or(|role| serving.any(|it| it.role == role));
        // A counter and unique ids are stored under the workload's name.
        if leads_all || probe.key == Some(map.workload.as_str()) {
            return self.writes;
        }
        let of_key = probe.key.and_then(|key| self.writes_by_key.get(key));
        of_key.copied().unwrap_or_default()
    }

    /// Accepts a probe's answer.
    ///
    /// # Errors
    /// The reason that the answer does not count.
    pub fn accept(&mut self, server: String, trust: Trust) -> Result<String, String> {
        if !trust.counts_votes() {
            self.rejected_at.insert(server.clone(), monotonic());
            return Err(format!(
                "the leader query names {server}, which has restarted and has not named itself since; see \"Restarted leaders\" in docs/reference/descriptions.md"
            ));
        }
        if trust == Trust::Presumed {
            self.presumed.insert(server.clone());
            let wait = self
                .rejected_at
                .get(&server)
                .map(|at| (server.clone(), *at));
            self.awaited_until.extend(wait);
        } else {
            self.presumed.remove(&server);
        }
        Ok(server)
    }

    pub fn awaited_until(&self, server: &str) -> Option<Duration> {
        self.awaited_until.get(server).copied()
    }

    pub fn is_presumed(&self, server: &str) -> bool {
        self.presumed.contains(server)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_for_a_presumed_leader_outlasts_its_term() {
        let mut evidence = LeaderEvidence::default();
        for (trust, expected) in [
            (Trust::Pending, (false, false)),
            (Trust::Presumed, (true, true)),
            (Trust::Full, (false, true)),
        ] {
            assert_eq!(
                evidence.accept("s1".into(), trust).is_ok(),
                trust.counts_votes()
            );
            let was_awaited = evidence.awaited_until("s1").is_some();
            assert_eq!(
                (evidence.is_presumed("s1"), was_awaited),
                expected,
                "{trust:?}"
            );
        }
    }

    #[test]
    fn only_constant_and_built_in_probes_are_authoritative() {
        for (command, expected) in [
            ("echo s1", true),
            ("/bin/echo s1", true),
            ("paxosctl speak etcd", true),
            ("./leader echo", false),
        ] {
            let command = Command(command.split(' ').map(str::to_owned).collect());
            assert_eq!(is_authoritative(&command), expected, "{command:?}");
        }
    }

    #[test]
    fn a_later_write_or_the_timeout_ends_the_doubt() {
        let seconds = Duration::from_secs;
        for (attempted, acknowledged, now, expected) in [
            (5, 5, 14, Trust::Pending),
            (6, 6, 6, Trust::Presumed),
            (0, 0, 14, Trust::Pending),
            (0, 0, 15, Trust::Presumed),
            (20, 4, 29, Trust::Pending),
            (20, 4, 30, Trust::Presumed),
        ] {
            let writes = Writes {
                attempted: seconds(attempted),
                acknowledged: seconds(acknowledged),
            };
            assert_eq!(
                writes.trust(seconds(5), seconds(now)),
                expected,
                "{writes:?} at {now} s"
            );
        }
    }
}
