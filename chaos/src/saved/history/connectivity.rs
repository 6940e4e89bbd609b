//! Connectivity between nodes over time, and from it the periods in which a quorum was possible.

mod cuts;
mod groups;
mod over_time;
mod server_periods;
mod voter_set;

use std::collections::{BTreeMap, BTreeSet};

use super::{FaultSpan, IntervalIndex, ProcessIndex, ProcessStates, RunRecord};
use crate::saved::record::{NameOutage, Removal, ThreadHold};
use crate::system::Layout;
use crate::under_test::LinkHits;
use cuts::{Cuts, cuts};
use server_periods::ServerPeriods;
pub use voter_set::VoterSet;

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
    removals: ServerPeriods,
    /// The new servers that never became voting members.
    never_joined: Vec<String>,
    name_outages: ServerPeriods,
    /// Times at which anything changes, ascending from 0.
    pub(crate) change_times: Vec<u64>,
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
            removals: ServerPeriods::default(),
            never_joined: Vec::new(),
            name_outages: ServerPeriods::default(),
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
        let periods = removals
            .iter()
            .map(|removal| (&removal.server, removal.from_us, removal.to_us));
        self.removals = self.index_periods(ServerPeriods::new(periods));
        let open = removals
            .iter()
            .filter(|removal| removal.is_new && removal.to_us.is_none());
        self.never_joined = open.map(|removal| removal.server.clone()).collect();
        self
    }

    /// Counts a server as possibly down while other nodes cannot resolve its names.
    pub(crate) fn with_name_outages(mut self, outages: &[NameOutage]) -> Connectivity {
        let periods = outages
            .iter()
            .map(|outage| (&outage.server, outage.from_us, outage.to_us));
        self.name_outages = self.index_periods(ServerPeriods::new(periods));
        self
    }

    /// Adds the bounds of the periods to the change times.
    fn index_periods(&mut self, periods: ServerPeriods) -> ServerPeriods {
        self.change_times.extend(periods.change_times());
        self.change_times.sort_unstable();
        self.change_times.dedup();
        periods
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
        self.removals.contains(server, at_us)
    }

    /// Whether the server is new, and never became a voting member.
    pub(crate) fn has_never_joined(&self, server: &str) -> bool {
        self.never_joined.iter().any(|name| name == server)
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
        // A server is not ready either while it is being stopped or started, which takes a while after a power loss.
        self.majority_needs(|name, at_us| {
            self.processes.maybe_out(name, at_us) || self.lifetimes.was_starting(name, at_us + 1)
        })
    }

    /// Sorted, disjoint spans in which every possible quorum includes a server with a process that is down or paused.
    pub(crate) fn majority_uncertain(&self) -> Vec<(u64, u64)> {
        self.majority_needs(|name, at_us| {
            let mut stopped = self.lifetimes.stopped_processes(name);
            stopped.any(|(process, ..)| self.processes.maybe_out(process, at_us))
        })
    }

    /// Sorted, disjoint spans in which every possible quorum includes a server that satisfies `predicate` at that time.
    fn majority_needs(&self, predicate: impl Fn(&str, u64) -> bool) -> Vec<(u64, u64)> {
        let starting = &self.lifetimes.starting;
        let ends = starting
            .values()
            .flatten()
            .flat_map(|span| [span.from_us, span.to_us]);
        let times: BTreeSet<u64> = ends.chain(self.change_times.iter().copied()).collect();
        let mut spans = Vec::new();
        for (&from_us, &to_us) in times.iter().zip(times.iter().skip(1)) {
            if self.lacks_majority(from_us, |name| predicate(name, from_us))
                && !self.lacks_majority(from_us, |_| false)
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
                || self.name_outages.contains(name, at_us)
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

    /// Whether all messages from one node to the other were certainly dropped.
    pub(crate) fn surely_cut(&self, from: &str, to: &str, at_us: u64) -> bool {
        self.is_cut(from, to, at_us, FaultSpan::surely)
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

    /// Sorted, disjoint spans in which a predicate on the connectivity holds.
    pub(crate) fn spans_where(&self, predicate: impl Fn(u64) -> bool) -> Vec<(u64, u64)> {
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
