//! Connectivity between nodes over time, and from it the periods in which a quorum was possible.

mod groups;
mod over_time;

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::OrderBy;
use paxosctl_tables::ServerId;
use paxosctl_tables::link::{LinkFault, MessageKind, Rule, Side};

use super::{FaultSpan, IntervalIndex, ProcessIndex, ProcessStates, RunRecord};
use crate::name;
use crate::record::{NameOutage, Removal, ThreadHold};
use crate::system::Layout;
use crate::under_test::{Action, LinkHits, NodeChange};

/// By sender and receiver, the spans in which all messages were dropped.
type Cuts<Spans> = BTreeMap<String, BTreeMap<String, Spans>>;

/// State of a run's processes and links over time.
///
/// There are two interpretations, because a fault takes effect at an unknown time between its start and its
/// observation. A safety check counts only what was certainly broken; a liveness check excuses everything that may have
/// been.
#[derive(Debug)]
pub struct Connectivity {
    pub lifetimes: ProcessStates,
    pub(crate) processes: ProcessIndex,
    cuts: Cuts<IntervalIndex<FaultSpan>>,
    /// The packets that link faults affected, by the generation of their rules.
    pub(crate) hits: IntervalIndex<LinkHits>,
    pub(crate) servers: Vec<String>,
    /// For each server, the spans in which it does not vote because its promises were lost. They are sorted and disjoint.
    non_voting: Vec<Vec<FaultSpan>>,
    voter_sets: Vec<VoterSet>,
    pub(crate) layout: Layout,
    /// Spans in which some sidecar did not serve, besides those in which a fault kept it down.
    sidecar_outages: IntervalIndex<(u64, u64)>,
    removals: IntervalIndex<Removal>,
    name_outages: IntervalIndex<NameOutage>,
    /// Times at which anything changes, ascending from 0.
    pub(crate) change_times: Vec<u64>,
}

/// A set of voters, and the period in which it may be in force.
#[derive(Debug)]
pub struct VoterSet {
    pub from_us: u64,
    pub to_us: u64,
    /// For each server of the run, whether it is a voter.
    pub members: Vec<bool>,
}

impl VoterSet {
    /// A single voter set of all servers, for the whole run.
    pub fn all_servers(servers: usize) -> Vec<VoterSet> {
        vec![VoterSet {
            from_us: 0,
            to_us: u64::MAX,
            members: vec![true; servers],
        }]
    }

    /// The voter sets of an external system. A new server may or may not vote from the first attempt to make it a voter until it has
    /// joined, so two sets overlap then.
    pub(crate) fn with_newcomers(servers: &[String], removals: &[Removal]) -> Vec<VoterSet> {
        let mut joins = Vec::from_iter(removals.iter().filter(|it| it.is_new));
        let is_initial = |server: &String| joins.iter().all(|it| it.server != *server);
        let mut members = Vec::from_iter(servers.iter().map(is_initial));
        joins.order_by(|it| it.may_vote_us);
        let (mut sets, mut from_us) = (Vec::new(), 0);
        for join in joins {
            let index = servers.iter().position(|it| *it == join.server);
            if let Some((index, may_vote_us)) = index.zip(join.may_vote_us) {
                let to_us = join.to_us.unwrap_or(u64::MAX);
                sets.push(VoterSet {
                    from_us,
                    to_us,
                    members: members.clone(),
                });
                (members[index], from_us) = (true, may_vote_us);
            }
        }
        sets.push(VoterSet {
            from_us,
            to_us: u64::MAX,
            members,
        });
        sets
    }

    fn is_majority(&self, votes: impl Fn(usize) -> bool) -> bool {
        let members = (0..self.members.len()).filter(|&server| self.members[server]);
        let all = members.clone().count();
        members.filter(|&server| votes(server)).count() > all / 2
    }
}

impl Connectivity {
    /// `non_voting` holds each server's non-voting spans. `voter_sets` must be sorted and cover all times.
    pub(crate) fn new(
        record: &RunRecord,
        non_voting: Vec<Vec<FaultSpan>>,
        voter_sets: Vec<VoterSet>,
    ) -> Connectivity {
        Connectivity::with_layout(record, non_voting, voter_sets, Layout::default(), &[])
    }

    /// Like [`Connectivity::new`], for a system that may have roles, shards and sidecars.
    pub(crate) fn with_layout(
        record: &RunRecord,
        non_voting: Vec<Vec<FaultSpan>>,
        voter_sets: Vec<VoterSet>,
        layout: Layout,
        hits: &[LinkHits],
    ) -> Connectivity {
        let added = &record.header.servers[record.formed_with()..];
        let process_states = ProcessStates::new(record, added);
        let processes = ProcessIndex::new(&process_states);
        let cuts = cuts(record, hits, &layout.sidecars, &processes);
        let mut change_times: Vec<u64> = process_states.change_times().collect();
        let cut = cuts.values().flat_map(BTreeMap::values).flatten();
        for span in cut.chain(non_voting.iter().flatten()) {
            change_times.extend([
                span.from_us,
                span.surely_from_us,
                span.surely_to_us,
                span.to_us,
            ]);
        }
        for voter_set in &voter_sets {
            change_times.extend([voter_set.from_us, voter_set.to_us]);
        }
        change_times.push(0);
        change_times.retain(|&at_us| at_us != u64::MAX);
        change_times.sort_unstable();
        change_times.dedup();
        let startups = groups::sidecar_startups(record, &layout.sidecars, &process_states);
        let index = |(to, spans)| {
            (
                to,
                IntervalIndex::new(spans, |span: &FaultSpan| (span.from_us, span.to_us)),
            )
        };
        let cuts = cuts
            .into_iter()
            .map(|(from, cuts)| (from, cuts.into_iter().map(index).collect()));
        let mut connectivity = Connectivity {
            sidecar_outages: IntervalIndex::default(),
            removals: IntervalIndex::default(),
            name_outages: IntervalIndex::default(),
            lifetimes: process_states,
            processes,
            cuts: cuts.collect(),
            hits: IntervalIndex::new(hits.to_vec(), |hits| (hits.generation, hits.generation)),
            servers: record.header.servers.clone(),
            non_voting,
            voter_sets,
            layout,
            change_times,
        };
        connectivity.add_sidecar_outages(&startups);
        connectivity
    }

    /// Counts removed servers as possibly down, even while they run.
    pub(crate) fn with_removals(mut self, removals: &[Removal]) -> Connectivity {
        self.removals = IntervalIndex::new(removals.to_vec(), |removal| {
            (removal.from_us, removal.to_us.unwrap_or(u64::MAX))
        });
        let times = removals.iter().flat_map(|it| [Some(it.from_us), it.to_us]);
        self.with_change_times(times.flatten())
    }

    /// Counts a server as possibly down while other nodes cannot resolve its names.
    pub(crate) fn with_name_outages(mut self, outages: &[NameOutage]) -> Connectivity {
        self.name_outages = IntervalIndex::new(outages.to_vec(), |it| {
            (it.from_us, it.to_us.unwrap_or(u64::MAX))
        });
        let times = outages.iter().flat_map(|it| [Some(it.from_us), it.to_us]);
        self.with_change_times(times.flatten())
    }

    fn with_change_times(mut self, times: impl Iterator<Item = u64>) -> Connectivity {
        self.change_times.extend(times);
        self.change_times.sort_unstable();
        self.change_times.dedup();
        self
    }

    fn is_unresolvable(&self, server: &str, at_us: u64) -> bool {
        let mut outages = self.name_outages.candidates(at_us, at_us).iter();
        outages.any(|it| {
            it.server == server && (it.from_us..it.to_us.unwrap_or(u64::MAX)).contains(&at_us)
        })
    }

    pub(crate) fn with_thread_holds(
        mut self,
        record: &RunRecord,
        holds: &[ThreadHold],
    ) -> Connectivity {
        if !holds.is_empty() {
            self.lifetimes.add_thread_holds(record, holds);
            self.processes = ProcessIndex::new(&self.lifetimes);
            self.change_times.extend(self.lifetimes.change_times());
            self.change_times.sort_unstable();
            self.change_times.dedup();
        }
        self
    }

    /// Whether an operator action may have removed the server at this time.
    pub(crate) fn is_absent(&self, server: &str, at_us: u64) -> bool {
        let mut own = self
            .removals
            .candidates(at_us, at_us)
            .iter()
            .filter(|it| it.server == server);
        own.any(|it| it.from_us <= at_us && it.to_us.is_none_or(|to_us| at_us < to_us))
    }

    /// Whether the server is new, and never became a voting member.
    pub(crate) fn has_never_joined(&self, server: &str) -> bool {
        let mut open = self
            .removals
            .candidates(0, 0)
            .iter()
            .filter(|it| it.to_us.is_none());
        open.any(|it| it.is_new && it.server == server)
    }

    /// Number of final members that may still vote at the end: their disk was not damaged, and they did not report that
    /// they do not vote.
    pub fn voters_left(&self) -> usize {
        let votes = |server: &usize| self.non_voting[*server].iter().all(|s| s.to_us != u64::MAX);
        self.last_members().filter(votes).count()
    }

    /// Number of members at the end.
    pub fn members_left(&self) -> usize {
        self.last_members().count()
    }

    fn last_members(&self) -> impl Iterator<Item = usize> {
        let last = self.voter_sets.last();
        let members = last
            .into_iter()
            .flat_map(|last| last.members.iter().enumerate());
        members
            .filter(|(_, is_member)| **is_member)
            .map(|(server, _)| server)
    }

    /// The voter sets that may be in force at this time.
    fn voter_sets_at(&self, at_us: u64) -> impl Iterator<Item = &VoterSet> {
        let all = self.voter_sets.iter();
        all.filter(move |voter_set| voter_set.from_us <= at_us && at_us < voter_set.to_us)
    }

    /// Whether the servers that satisfy `predicate` are a quorum of every voter set that may be in force at this time.
    pub(crate) fn are_majority(&self, at_us: u64, predicate: impl Fn(usize) -> bool) -> bool {
        let mut voter_sets = self.voter_sets_at(at_us);
        voter_sets.all(|voter_set| voter_set.is_majority(&predicate))
    }

    /// Sorted, disjoint spans in which no set of mutually reachable servers, even indirectly, is a quorum. A message
    /// sent in such a span can still be acknowledged in it if servers come and go: see [`Connectivity::may_be_chosen_within`].
    pub fn surely_no_majority(&self) -> Vec<(u64, u64)> {
        self.spans_where(|at_us| self.lacks_majority(at_us, |_| false))
    }

    /// Sorted, disjoint spans in which every possible quorum includes a restarted server that is not yet ready.
    pub(crate) fn majority_starting(&self) -> Vec<(u64, u64)> {
        let starting = &self.lifetimes.starting;
        let ends = starting
            .values()
            .flatten()
            .flat_map(|span| [span.from_us, span.to_us]);
        let times: BTreeSet<u64> = ends.chain(self.change_times.iter().copied()).collect();
        let mut spans = Vec::new();
        for (&from_us, &to_us) in times.iter().zip(times.iter().skip(1)) {
            // A server is not ready either while it is being stopped or started, which takes a while after a power loss.
            let is_starting = |name: &str| {
                self.processes.maybe_out(name, from_us)
                    || self.lifetimes.was_starting(name, from_us + 1)
            };
            if self.lacks_majority(from_us, is_starting) && !self.lacks_majority(from_us, |_| false)
            {
                push_span(&mut spans, from_us, to_us);
            }
        }
        spans
    }

    /// Whether there is certainly no quorum at this time without the excluded servers.
    fn lacks_majority(&self, at_us: u64, is_excluded: impl Fn(&str) -> bool) -> bool {
        let open = self.open_links(at_us, FaultSpan::surely, |name| {
            self.processes.surely_out(name, at_us) || is_excluded(name)
        });
        let open = components(open);
        if self.layout.is_structured {
            return self.lacks_group_quorum(&open);
        }
        let mut voter_sets = self.voter_sets_at(at_us);
        voter_sets.all(|voter_set| {
            !open.iter().any(|component| {
                let votes = |server| component[server] && self.may_vote(server, at_us);
                voter_set.is_majority(votes)
            })
        })
    }

    /// Whether the server has not certainly stopped voting at this time.
    fn may_vote(&self, server: usize, at_us: u64) -> bool {
        !self.non_voting[server]
            .iter()
            .any(|span| span.surely(at_us))
    }

    /// Time at which a fault first damaged the server's disk, if any did.
    pub(crate) fn damaged_us(&self, server: usize) -> Option<u64> {
        self.non_voting[server].first().map(|span| span.from_us)
    }

    /// Sorted, disjoint spans in which possibly no server had two-way connectivity with a quorum. No progress is
    /// required in them.
    pub fn maybe_no_majority(&self) -> Vec<(u64, u64)> {
        self.spans_where(|at_us| self.serving(at_us).is_empty())
    }

    /// For each server that could lead at this time, because it certainly has two-way connectivity with a quorum: the
    /// servers connected to it, through which it can serve clients.
    pub(crate) fn serving(&self, at_us: u64) -> Vec<Vec<&str>> {
        let open = self.open_links(at_us, FaultSpan::maybe, |name| {
            self.processes.maybe_out(name, at_us)
                || self.is_absent(name, at_us)
                || self.is_unresolvable(name, at_us)
        });
        if self.layout.is_structured {
            return self.serving_in_groups(&open, at_us);
        }
        let both = |a: usize, b: usize| open[a][b] && open[b][a];
        let votes = |server: usize| {
            let spans = &self.non_voting[server];
            let next = spans.get(spans.partition_point(|span| span.to_us <= at_us));
            !next.is_some_and(|span| span.maybe(at_us))
                && self.reaches_sidecars(&self.servers[server], at_us)
        };
        let all = 0..self.servers.len();
        let possible_leaders = all.clone().filter(|&leader| {
            votes(leader) && self.are_majority(at_us, |other| votes(other) && both(leader, other))
        });
        possible_leaders
            .map(|leader| {
                let connected = all.clone().filter(|&server| both(leader, server));
                connected
                    .map(|server| self.servers[server].as_str())
                    .collect()
            })
            .collect()
    }

    /// Whether both nodes were certainly running and connected in both directions.
    pub(crate) fn surely_connected(&self, one: &str, other: &str, at_us: u64) -> bool {
        !self.processes.maybe_out(one, at_us)
            && !self.processes.maybe_out(other, at_us)
            && !self.maybe_cut(one, other, at_us)
            && !self.maybe_cut(other, one, at_us)
    }

    /// Sorted, disjoint spans in which this client may have been unable to reach a serving server, under some possible
    /// leader. Its requests need no response in them.
    pub(crate) fn unavailable_spans(&self, client: &str) -> Vec<(u64, u64)> {
        self.unavailable_spans_via(client, |_| true)
    }

    /// The same for a client that uses only some of the servers.
    pub(crate) fn unavailable_spans_via(
        &self,
        client: &str,
        uses: impl Fn(&str) -> bool,
    ) -> Vec<(u64, u64)> {
        self.spans_where(|at_us| {
            let mut serving = self.serving(at_us);
            // With roles, each server is a set of its own, and the unused ones do not matter.
            if self.layout.is_structured {
                serving.retain(|servers| servers.iter().any(|it| uses(it)));
            }
            let is_connected =
                |server: &&str| uses(server) && self.surely_connected(client, server, at_us);
            let is_reachable = |servers: &Vec<&str>| servers.iter().any(is_connected);
            serving.is_empty()
                || !serving.iter().all(is_reachable)
                || !self.reaches_sidecars(client, at_us)
        })
    }

    fn maybe_cut(&self, from: &str, to: &str, at_us: u64) -> bool {
        self.is_cut(from, to, at_us, FaultSpan::maybe)
    }

    fn is_cut(
        &self,
        from: &str,
        to: &str,
        at_us: u64,
        is_in_force: fn(&FaultSpan, u64) -> bool,
    ) -> bool {
        let spans = self.cuts.get(from).and_then(|cuts| cuts.get(to));
        spans.is_some_and(|spans| {
            spans
                .candidates(at_us, at_us)
                .iter()
                .any(|span| is_in_force(span, at_us))
        })
    }

    /// Adjacency matrix of the servers' working links. A running server reaches itself.
    fn open_links(
        &self,
        at_us: u64,
        cut: fn(&FaultSpan, u64) -> bool,
        out: impl Fn(&str) -> bool,
    ) -> Vec<Vec<bool>> {
        let out: Vec<bool> = self.servers.iter().map(|name| out(name)).collect();
        let count = self.servers.len();
        let mut open = vec![vec![false; count]; count];
        for from in 0..count {
            for to in 0..count {
                let is_cut =
                    from != to && self.is_cut(&self.servers[from], &self.servers[to], at_us, cut);
                open[from][to] = !out[from] && !out[to] && !is_cut;
            }
        }
        open
    }

    fn spans_where(&self, predicate: impl Fn(u64) -> bool) -> Vec<(u64, u64)> {
        let mut spans: Vec<(u64, u64)> = Vec::new();
        for (index, &from_us) in self.change_times.iter().enumerate() {
            let to_us = self
                .change_times
                .get(index + 1)
                .copied()
                .unwrap_or(u64::MAX);
            if predicate(from_us) {
                push_span(&mut spans, from_us, to_us);
            }
        }
        spans
    }
}

/// Appends a span, merging it with the last one if they are adjacent.
pub(crate) fn push_span(spans: &mut Vec<(u64, u64)>, from_us: u64, to_us: u64) {
    match spans.last_mut() {
        Some(last) if last.1 == from_us => last.1 = to_us,
        _ => spans.push((from_us, to_us)),
    }
}

/// For each server, its strongly connected component.
fn components(mut reach: Vec<Vec<bool>>) -> Vec<Vec<bool>> {
    let count = reach.len();
    for via in 0..count {
        let onward = reach[via].clone();
        for from in reach.iter_mut().filter(|from| from[via]) {
            for (to, onward) in from.iter_mut().zip(&onward) {
                *to |= onward;
            }
        }
    }
    let both = |a: usize, b: usize| reach[a][b] && reach[b][a];
    (0..count)
        .map(|a| (0..count).map(|b| both(a, b)).collect())
        .collect()
}

/// Computes, for every directed link, the spans in which all messages were dropped.
///
/// A port fault may cut a link on which `hits` shows that it dropped a packet, but never certainly does: other ports stay open.
fn cuts(
    record: &RunRecord,
    hits: &[LinkHits],
    sidecars: &[String],
    processes: &ProcessIndex,
) -> Cuts<Vec<FaultSpan>> {
    let hit_links: BTreeSet<(&str, &str)> = (hits.iter())
        .flat_map(|hits| hits.links.iter().map(|(link, _)| (&*hits.rule, &**link)))
        .collect();
    let drops_on_port = |rule: &Rule, from: &str, to: &str| {
        !rule.ports().is_empty() && hit_links.contains(&(&*rule.id, &*name::link(from, to)))
    };
    let mut names: Vec<&str> = record.header.servers.iter().map(String::as_str).collect();
    names.extend(
        record
            .header
            .clients
            .iter()
            .chain(sidecars)
            .map(String::as_str),
    );
    names.push("balancer");
    let mut cuts = Cuts::<Vec<FaultSpan>>::new();
    let mut rule_sets: Vec<_> = record
        .actions
        .iter()
        .filter_map(|line| match &line.action {
            Action::Links { rules } => Some((line, rules)),
            _ => None,
        })
        .collect();
    rule_sets.order_by(|(line, _)| line.at_us);
    for (line, rules) in rule_sets {
        // A node certainly enforces the rules only if it reported them, or is down and will start with them. A paused
        // node briefly keeps its old rules when it resumes.
        let enforces = |node: &str| {
            line.changes.iter().any(|change| match change {
                NodeChange::Links { node: changed, .. } => changed == node,
                NodeChange::LinksLater { node: changed, .. } => {
                    changed == node && !processes.maybe_paused(node, line.done_us)
                }
                _ => false,
            })
        };
        let total: Vec<&Rule> = rules
            .iter()
            .filter(|rule| loses_all_of_a_kind(rule))
            .collect();
        for from in &names {
            let sent = total.iter().filter(|rule| matches(&rule.from, from));
            let sent: Vec<&Rule> = sent.copied().collect();
            for to in names.iter().filter(|to| *to != from) {
                let matching: Vec<&&Rule> = sent
                    .iter()
                    .filter(|rule| matches(&rule.to, to))
                    .filter(|rule| cuts_off(rule, from, to) || drops_on_port(rule, from, to))
                    .collect();
                let whole = || matching.iter().filter(|rule| cuts_off(rule, from, to));
                let sure = whole().any(|rule| match rule.on {
                    Side::Send => enforces(from),
                    Side::Receive => enforces(to),
                });
                let open = (cuts.get_mut(*from))
                    .and_then(|cuts| cuts.get_mut(*to)?.last_mut())
                    .filter(|span| span.to_us == u64::MAX);
                match (matching.is_empty(), open) {
                    (true, Some(span)) => {
                        span.surely_to_us = span.surely_to_us.min(line.at_us);
                        span.to_us = line.done_us;
                    }
                    (false, Some(span)) if whole().next().is_none() => {
                        span.surely_to_us = match span.surely_from_us {
                            u64::MAX => span.surely_to_us,
                            _ => span.surely_to_us.min(line.at_us),
                        };
                    }
                    (false, Some(span)) if sure => {
                        // Certain from now on at the latest.
                        span.surely_from_us = span.surely_from_us.min(line.done_us);
                    }
                    (false, None) => {
                        let surely_from_us = if sure { line.done_us } else { u64::MAX };
                        let span = FaultSpan::open(line.at_us, surely_from_us);
                        let cuts = cuts.entry(from.to_string()).or_default();
                        cuts.entry(to.to_string()).or_default().push(span);
                    }
                    _ => {}
                }
            }
        }
    }
    cuts
}

fn loses_all_of_a_kind(rule: &Rule) -> bool {
    rule.what == LinkFault::Drop && rule.probability >= 1.0
}

/// Whether the rule drops all message kinds that matter between the two nodes. A server in dead mode drops everything
/// except its registration.
fn cuts_off(rule: &Rule, from: &str, to: &str) -> bool {
    let is_server = |name: &str| name.parse::<ServerId>().is_ok();
    let needed = MessageKind::ALL.iter().filter(|kind| match kind {
        MessageKind::Control => from == "balancer" || to == "balancer",
        MessageKind::Request | MessageKind::LogRead | MessageKind::Session => {
            is_server(from) != is_server(to)
        }
        _ => is_server(from) && is_server(to),
    });
    let is_for_all = || needed.into_iter().all(|kind| rule.kinds.contains(kind));
    rule.types.is_empty() && (rule.kinds.is_empty() || is_for_all())
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern == "*" || pattern == name
}
