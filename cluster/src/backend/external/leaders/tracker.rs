//! Tracks the leader by running the description's leader command.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::system::{Command, tracked_key};
use paxosctl_hosts::Network;

use super::evidence::{LeaderEvidence, LeaderProbe, Trust, is_per_server};
use super::query::LeaderQuery;
use crate::backend::external::error::StartError;
use crate::backend::external::host::Sandbox;
use crate::backend::external::node_map::{NodeMap, OBSERVER};
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::Server;
use crate::clients::leaders::SLOW_POLLS_FACTOR;
use crate::clock::monotonic;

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
    /// The server with the most votes, while it is [`Trust::Pending`].
    pub pending: Option<String>,
    /// The monotonic time until which the leader depended on disputed votes; [`Duration::MAX`] while it does.
    pub disputed_until: Option<Duration>,
    /// Description of the last result, for messages.
    pub last: String,
}

/// A server since its latest restart.
#[derive(Debug)]
struct Incarnation {
    restarts: u64,
    trust: Trust,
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
        Ok(LeaderTracker {
            sandbox: Sandbox::start(OBSERVER, map, network)?,
            command: command.clone(),
            queries: nodes.into_iter().map(LeaderQuery::new).collect(),
            restarted: BTreeMap::new(),
            leader: None,
            doubt: None,
            pending: None,
            disputed_until: None,
            last: "the leader query has printed nothing yet".into(),
        })
    }

    pub fn poll(&mut self, nodes: &Nodes, evidence: &mut LeaderEvidence) {
        // Until a server is ready, even its own answer may come from the files of its previous life.
        for (index, server) in nodes.servers().iter().enumerate() {
            if server.restarts > 0 && !nodes.is_starting(index) {
                self.update_trust(server, nodes.map(), evidence);
            }
        }
        self.poll_queries(nodes.map(), evidence);
        self.count_votes(nodes.servers(), evidence);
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
            let names_it = query.vote().server() == Some(name);
            if (names_it && (is_new || has_evidence)) || (is_new && query.node == *name) {
                query.reset(&mut self.sandbox);
            } else if has_evidence {
                query.supersede(Some(name), &mut self.sandbox);
            } else if is_new && !trust.counts_votes() {
                // The restart may have left the run with a dead connection.
                query.supersede(None, &mut self.sandbox);
            }
        }
    }

    fn poll_queries(&mut self, map: &NodeMap, evidence: &mut LeaderEvidence) {
        // The first answer is awaited before the run begins.
        let is_slow = map.polls_slowly && map.has_had_fault;
        let factor = if is_slow { SLOW_POLLS_FACTOR } else { 1 };
        let pause = QUERY_INTERVAL * self.queries.len() as u32 * factor;
        let mut changed = false;
        for query in &mut self.queries {
            let before = query.vote().server().map(str::to_owned);
            let Some(last) = query.poll(&self.command, &mut self.sandbox, map, pause) else {
                continue;
            };
            self.last = last;
            changed |= query.vote().server() != before.as_deref();
            if query.vote().server() == Some(&query.node) {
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
        let votes = self.queries.iter().filter_map(|it| it.vote().server());
        let named = most_voted(votes.filter(is_up), self.leader.as_deref());
        let votes = self.queries.iter().map(LeaderQuery::vote);
        let votes = votes.map(|it| (it.server().filter(is_up), it.is_disputed()));
        self.disputed_until = match is_outcome_disputed(votes) {
            true => Some(Duration::MAX),
            false => self.disputed_until.map(|until| until.min(monotonic())),
        };
        self.pending = named.clone().filter(|it| trust(it) == Trust::Pending);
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

fn probe<'a>(command: &'a Command, map: &NodeMap) -> LeaderProbe<'a> {
    LeaderProbe {
        command,
        role: None,
        key: tracked_key(&map.description, map.workload),
    }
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

/// Whether the disputed votes could decide the outcome. Each vote is a server and whether it is disputed.
fn is_outcome_disputed<'a>(votes: impl Iterator<Item = (Option<&'a str>, bool)> + Clone) -> bool {
    let disputed = votes.clone().filter(|it| it.1).count();
    let certain = votes.filter_map(|(server, is_disputed)| server.filter(|_| !is_disputed));
    let count = |server| certain.clone().filter(|it| *it == server).count();
    let is_decided = |server| {
        let rivals = certain.clone().filter(|it| *it != server);
        count(server) > rivals.map(count).max().unwrap_or(0) + disputed
    };
    disputed > 0 && !certain.clone().any(is_decided)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dispute_matters_only_if_it_could_decide_the_outcome() {
        for (votes, expected) in [
            ("s1 s2", false),
            ("s1?", true),
            ("s1 s1?", true),
            ("s1 s1 s2?", false),
            ("s1 s1 s2 s1?", true),
            ("s1 s1 s1 s2 s3 s2?", false),
        ] {
            let parsed = votes
                .split(' ')
                .map(|it| (Some(&it[..2]), it.ends_with('?')));
            assert_eq!(is_outcome_disputed(parsed), expected, "{votes}");
        }
    }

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
