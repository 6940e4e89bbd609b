//! The parsed history of a run of an external system.

use std::collections::BTreeMap;
use std::ops::Deref;

use paxosctl_judge::workloads::{FinalReads, History, NEVER, Operation};

use crate::check::OpenRequest;
use crate::saved::history::{
    Connectivity, HistoryEnding, Phase, ProcessState, RunRecord, VoterSet,
};
use crate::saved::record::{Circumstances, Record};
use crate::system::Layout;
use crate::under_test::{LinkHits, MessageCounts};

/// Everything recorded about a run. Times are microseconds since the cluster was ready.
#[derive(Debug)]
pub struct OpHistory {
    pub course: RunRecord,
    /// The clients' operations.
    pub asked: History,
    /// Maps the index of each scripted operation in the plan's traffic to its index in the history.
    pub planned: BTreeMap<u32, u32>,
    /// Leader changes with their times; `None` if no leader is known.
    pub leaders: Vec<(u64, Option<String>)>,
    /// In time order.
    pub hits: Vec<LinkHits>,
    pub records: Vec<Record>,
    pub circumstances: Circumstances,
    pub messages: Option<MessageCounts>,
}

/// Gives access to the run record.
impl Deref for OpHistory {
    type Target = RunRecord;

    fn deref(&self) -> &RunRecord {
        &self.course
    }
}

impl OpHistory {
    /// An empty history, after its header line.
    pub(super) fn new(course: RunRecord) -> OpHistory {
        OpHistory {
            course,
            asked: History::default(),
            planned: BTreeMap::new(),
            leaders: Vec::new(),
            hits: Vec::new(),
            records: Vec::new(),
            circumstances: Circumstances::default(),
            messages: None,
        }
    }

    /// Server liveness and connectivity over time.
    pub(super) fn reach(&self, layout: Layout) -> Connectivity {
        let servers = self.header.servers.len();
        Connectivity::with_layout(
            &self.course,
            vec![Vec::new(); servers],
            VoterSet::with_newcomers(&self.header.servers, &self.circumstances.removals),
            layout,
            &self.hits,
        )
        .with_removals(&self.circumstances.removals)
        .with_name_outages(&self.circumstances.name_outages)
        .with_thread_holds(&self.course, &self.circumstances.thread_holds)
    }

    /// Start of the reads that must show the final state; [`NEVER`] unless the run completed. The last reads of an
    /// unfinished run may have met replicas that were still catching up, so they count as ordinary reads.
    pub(super) fn final_reads_us(&self) -> u64 {
        let began_us = self.phase(Phase::FinalReads);
        let is_complete = self.ending == HistoryEnding::Complete;
        began_us.filter(|_| is_complete).unwrap_or(NEVER)
    }

    /// The final phase of the run.
    pub(super) fn end(&self, reach: &Connectivity) -> FinalReads {
        let layout = &reach.layout;
        let servers = self.header.servers.iter();
        let servers: Vec<&String> = servers
            .filter(|it| layout.serves_clients(it) && !reach.has_never_joined(it))
            .collect();
        let runs = |server: &str| {
            reach.lifetimes.at_end(server) == ProcessState::Up
                && !reach.is_absent(server, self.end_us)
        };
        // However many servers answer, a write may survive in a shard that has lost its quorum.
        let are_groups_up = !layout.is_structured || layout.has_quorums(runs);
        FinalReads {
            last_reads_us: self.final_reads_us(),
            is_complete: self.ending == HistoryEnding::Complete,
            servers: servers.len(),
            running: servers
                .iter()
                .filter(|it| are_groups_up && runs(it))
                .count(),
        }
    }

    /// The start and the end of each injected fault, sorted by the start. The end is [`NEVER`] if the fault was not
    /// healed.
    pub(super) fn fault_intervals_us(&self) -> Vec<(u64, u64)> {
        let injected = self
            .injections()
            .into_iter()
            .filter(|injection| injection.was_attempted());
        let mut intervals_us: Vec<_> = injected
            .map(|injection| (injection.begun_us(), injection.healed_us().unwrap_or(NEVER)))
            .collect();
        intervals_us.sort_by_key(|it| it.0);
        intervals_us
    }

    /// The intervals during which a server was observed to lead its role or shard, if that has a probe, or else the system.
    pub(super) fn leadership_spans(
        &self,
        server: &str,
        layout: &Layout,
    ) -> impl Iterator<Item = (u64, u64)> {
        let of_group = self.circumstances.role_leaders.iter();
        let of_group = of_group.filter(|change| layout.label(server) == Some(&change.group));
        let mut changes: Vec<_> = of_group
            .map(|it| (it.at_us, it.server.as_deref()))
            .collect();
        if changes.is_empty() {
            changes.extend(
                self.leaders
                    .iter()
                    .map(|(at_us, it)| (*at_us, it.as_deref())),
            );
        }
        changes.push((self.end_us, None));
        let terms = changes.windows(2).filter(|pair| pair[0].1 == Some(server));
        Vec::from_iter(terms.map(|pair| (pair[0].0, pair[1].0))).into_iter()
    }

    /// An operation as a request that was open until `to_us`.
    pub(super) fn open_request(&self, operation: &Operation, to_us: u64) -> OpenRequest {
        OpenRequest {
            from_us: operation.called_us,
            to_us,
            acked: operation.is_ok(),
            requester: self.asked.client_index(operation),
        }
    }
}
