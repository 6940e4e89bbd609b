//! Derived data that several chat checks share, computed once.

use std::collections::BTreeMap;
use std::ops::Deref;

use paxosctl_judge::parallel::in_order;
use paxosctl_node::ids::ClientId;
use paxosctl_node::value::Value;
use paxosctl_text::truncate;

use super::acceptances::AcceptanceIndex;
use super::threads_for;
use crate::chat::history::{
    AppliedMessage, ChatHistory, ConfigEpochs, HOLE, Message, NO_MESSAGE, Replica, ServerRecord,
};
use crate::check::{AckGaps, CheckBase, OpenRequest};
use crate::plan::{Plan, TrafficAction, probe};
use crate::saved::history::{Connectivity, HistoryEnding, IntervalIndex, Phase, ProcessState};
use crate::saved::result::ReasonCode;
use crate::under_test::{LinkHits, LogSource, NodeChange};

/// The history and the plan with data derived from them, shared by the checks and the report.
pub struct ChatContext<'a> {
    /// The name of the probe, if the run had one.
    probe: String,
    pub(crate) history: &'a ChatHistory,
    base: CheckBase<'a>,
    /// For each message: its index in the chat of the longest log, or 0.
    pub(crate) index_of: Vec<u32>,
    pub(crate) acceptances: AcceptanceIndex,
    pub(crate) epochs: ConfigEpochs,
    /// The highest chosen index known to any server, over time. Both components ascend.
    pub(crate) chosen_front: Vec<(u64, u32)>,
    /// For slot 1, 2, … of the longest log: the digest of its value; `None` for a hole.
    pub(crate) log_digests: Vec<Option<u32>>,
    /// The packets that link faults affected, by the generation of their rules.
    pub(super) packets_hit: IntervalIndex<LinkHits>,
    /// The `link_hits` of all nodes, by their generation.
    pub(super) messages_hit: IntervalIndex<&'a (u64, String, u64)>,
    /// Reason that the tail of the log may be lost, if any. Acknowledged or delivered messages may then lie beyond the
    /// end of all logs.
    pub(crate) lost_tail: Option<(ReasonCode, String)>,
    /// Time by which every server's disk had been damaged. The servers then form a new cluster that cannot remember the
    /// old one.
    all_wiped_us: Option<u64>,
}

/// Gives access to the system-independent part.
impl<'a> Deref for ChatContext<'a> {
    type Target = CheckBase<'a>;

    fn deref(&self) -> &CheckBase<'a> {
        &self.base
    }
}

/// Results that are computed in parallel.
enum DerivedPart {
    Gaps(AckGaps),
    LogDigests(Vec<Option<u32>>),
    Acceptances(AcceptanceIndex),
    ChosenFront(Vec<(u64, u32)>),
}

impl<'a> ChatContext<'a> {
    /// Computes the derived data.
    pub fn new(history: &'a ChatHistory, plan: &'a Plan) -> ChatContext<'a> {
        let mut index_of = vec![0; history.messages.len()];
        for (position, applied) in history.chat().iter().enumerate() {
            if applied.message != NO_MESSAGE {
                index_of[applied.message as usize] = position as u32 + 1;
            }
        }
        let epochs = ConfigEpochs::new(history);
        let (silenced, electorates) = (
            epochs.non_voting_spans(history),
            epochs.electorates(history),
        );
        let connectivity = Connectivity::new(&history.course, silenced, electorates);
        let probe = probe::client_name(plan);
        let mut shared = in_order(threads_for(history), 4, |part| match part {
            0 => DerivedPart::Gaps(gaps(history, &connectivity, &probe)),
            1 => DerivedPart::LogDigests(log_digests(history)),
            2 => DerivedPart::Acceptances(AcceptanceIndex::new(history, &epochs)),
            _ => DerivedPart::ChosenFront(chosen_front(history)),
        })
        .into_iter();
        let (
            Some(DerivedPart::Gaps(gaps)),
            Some(DerivedPart::LogDigests(log_digests)),
            Some(DerivedPart::Acceptances(acceptances)),
            Some(DerivedPart::ChosenFront(chosen_front)),
        ) = (shared.next(), shared.next(), shared.next(), shared.next())
        else {
            unreachable!("the parts come in their order");
        };
        let messages_hit = history.nodes.iter().flat_map(|node| &node.link_hits);
        ChatContext {
            history,
            packets_hit: IntervalIndex::new(history.packets_hit.clone(), |hits| {
                (hits.generation, hits.generation)
            }),
            messages_hit: IntervalIndex::new(messages_hit.collect(), |hits| (hits.0, hits.0)),
            probe,
            lost_tail: lost_tail(history, &connectivity),
            all_wiped_us: match epochs.is_single() {
                true => (0..history.servers.len()).try_fold(0, |latest, server| {
                    Some(connectivity.damaged_us(server)?.max(latest))
                }),
                // With membership changes, new disks caught up from old ones.
                false => None,
            },
            epochs,
            base: CheckBase {
                circumstances: &history.circumstances,
                record: &history.course,
                plan,
                faults: plan.faults.iter().map(|it| (&*it.id, it)).collect(),
                injections: history.injections(),
                connectivity,
                gaps,
                // Chat servers exit when their disk fails.
                failed_disks: Vec::new(),
                request_noun: "message",
                request_verb: "sent",
            },
            index_of,
            acceptances,
            chosen_front,
            log_digests,
        }
    }

    /// Send time of each message. Those of the probe count as sent before every fault.
    pub(crate) fn send_times_us(&self) -> Vec<u64> {
        let messages = self.history.messages.iter();
        messages
            .map(|it| if self.is_probe(it) { 0 } else { it.said_us })
            .collect()
    }

    pub(crate) fn is_probe(&self, message: &Message) -> bool {
        self.history.sender(message) == self.probe
    }

    /// The messages of the plan's clients.
    pub(crate) fn own_messages(&self) -> impl Iterator<Item = &'a Message> + Clone {
        self.history
            .messages
            .iter()
            .filter(|message| !self.is_probe(message))
    }

    /// The messages of the plan's clients as generic requests.
    pub(crate) fn requests(&self) -> impl Iterator<Item = OpenRequest> {
        self.own_messages()
            .map(|message| open_request(self.history, message))
    }

    /// All latencies from sending to acknowledgement, ascending.
    pub(crate) fn latencies(&self) -> Vec<u64> {
        let mut sorted: Vec<u64> = self
            .own_messages()
            .filter_map(|message| Some(message.ack?.at_us.saturating_sub(message.said_us)))
            .collect();
        sorted.sort_unstable();
        sorted
    }

    /// Whether the run was killed. One server's events may then be present while earlier events of another are missing.
    pub(crate) fn is_cut_short(&self) -> bool {
        self.history.ending == HistoryEnding::CutShort
    }

    /// The digest of the chosen value of a slot, where the longest log has it.
    pub(crate) fn chosen_digest(&self, slot: u32) -> Option<u32> {
        let position = slot.checked_sub(1)?;
        self.log_digests.get(position as usize).copied().flatten()
    }

    /// `2 of 3 servers are a majority`, for the voters of the slot.
    pub(crate) fn quorum_text(&self, slot: u64) -> String {
        let epoch = self.epochs.in_slot(slot);
        let (majority, all) = (epoch.quorum_size(), epoch.voters.len());
        format!("{majority} of {all} servers are a majority")
    }

    /// Whether the server left the cluster, or was never added to it.
    pub(crate) fn is_absent(&self, server: &str) -> bool {
        let changes = self.history.actions.iter().flat_map(|line| &line.changes);
        let mut left = changes
            .filter(|change| matches!(change, NodeChange::Left { node, .. } if node == server));
        left.next().is_some() || self.history.node(server).is_none()
    }

    /// Whether the final reads had begun by `at_us`. Later events need not be in the logs.
    pub(crate) fn is_after_reads(&self, at_us: u64) -> bool {
        let reads_us = self.history.phase(Phase::FinalReads);
        reads_us.is_some_and(|reads_us| at_us >= reads_us)
    }

    /// Whether an event at `at_us` may lie beyond the end of the logs, because the final reads had begun or the tail
    /// was lost.
    pub(crate) fn may_be_past_log_end(&self, at_us: u64) -> bool {
        self.lost_tail.is_some() || self.is_after_reads(at_us)
    }

    /// Whether all servers had lost their earlier state by `at_us`.
    pub(crate) fn is_after_total_loss(&self, at_us: u64) -> bool {
        self.all_wiped_us.is_some_and(|since_us| at_us >= since_us)
    }

    /// Time from which the replicas must converge: all faults were healed, and the loads that had to be stopped had
    /// left.
    pub(crate) fn quiescent_us(&self) -> Option<u64> {
        let healed_us = self.history.phase(Phase::Heal)?;
        let left = (self.history.nodes.iter())
            .filter(|node| self.is_load(&node.name))
            .flat_map(|node| node.stopping.iter().map(|&(at_us, _)| at_us))
            .filter(|&at_us| !self.is_after_reads(at_us));
        Some(left.fold(healed_us, u64::max))
    }

    /// The index of a message in the chat of the longest log, or 0.
    pub(crate) fn index_of_message(&self, client: ClientId, seq: u64) -> u64 {
        let session = self.history.session(client);
        let message = session.and_then(|session| session.message(seq));
        message.map_or(0, |message| u64::from(self.index_of[message as usize]))
    }

    /// Time at which the first server knew the slot as chosen.
    pub(crate) fn chosen_us(&self, slot: u64) -> Option<u64> {
        let position = self
            .chosen_front
            .partition_point(|&(_, upto)| u64::from(upto) < slot);
        self.chosen_front.get(position).map(|&(at_us, _)| at_us)
    }

    /// Describes a message: `ann's message 3 "hello"`.
    pub(crate) fn describe(&self, message: &Message) -> String {
        format!(
            "{}'s message {} \"{}\"",
            truncate(self.history.sender(message), 40),
            message.seq,
            truncate(message.text(), 40)
        )
    }

    /// Describes an applied message, which possibly no client sent.
    pub(crate) fn describe_applied(&self, applied: &AppliedMessage) -> String {
        match self.history.messages.get(applied.message as usize) {
            Some(message) => self.describe(message),
            None => {
                let command = self.history.command(applied);
                format!(
                    "{}'s message {} \"{}\"",
                    truncate(&command.name, 40),
                    command.seq,
                    truncate(&command.text, 40)
                )
            }
        }
    }

    /// Whether any log was read.
    pub(crate) fn has_logs(&self) -> bool {
        self.history.replicas.iter().any(ChatContext::readable)
    }

    /// Whether the logs must have been read, which is so only for a complete run.
    pub(crate) fn requires_logs(&self) -> bool {
        self.history.ending == HistoryEnding::Complete
    }

    /// Whether the log could be read.
    pub(crate) fn readable(replica: &Replica) -> bool {
        !matches!(replica.source, LogSource::Unreadable { .. })
    }

    /// The replicas whose running servers returned their logs at the end.
    pub(crate) fn live(&self) -> impl Iterator<Item = &'a Replica> {
        self.history
            .replicas
            .iter()
            .filter(|replica| replica.source == LogSource::Served)
    }

    /// Whether the process is a load or the probe, and not a chat client.
    pub(crate) fn is_load(&self, node: &str) -> bool {
        node == self.probe
            || self.plan.traffic.iter().any(
                |traffic| matches!(&traffic.what, TrafficAction::Load { name, .. } if name == node),
            )
    }

    /// Whether the process runs until the end of the run, according to the history.
    pub(crate) fn runs_to_end(&self, node: &str) -> bool {
        let left = self.plan.traffic.iter().any(
            |traffic| matches!(&traffic.what, TrafficAction::Leave { client } if client == node),
        );
        let stopped = self.history.node(node).is_some_and(|node| {
            let started = node.started_us.last().copied().unwrap_or(0);
            let settled = self.history.phase(Phase::FinalReads).unwrap_or(u64::MAX);
            node.stopping
                .iter()
                .any(|&(at_us, _)| at_us >= started && at_us < settled)
        });
        !left && !stopped && self.connectivity.lifetimes.at_end(node) == ProcessState::Up
    }
}

/// Converts a message to a generic request. An unacknowledged message stays open until the end of the run.
pub(crate) fn open_request(history: &ChatHistory, message: &Message) -> OpenRequest {
    OpenRequest {
        from_us: message.said_us,
        to_us: message.ack.map_or(history.end_us, |ack| ack.at_us),
        acked: message.ack.is_some(),
        requester: message.session,
    }
}

fn gaps(history: &ChatHistory, connectivity: &Connectivity, probe: &str) -> AckGaps {
    let mut availability = BTreeMap::new();
    let sessions = history.sessions.iter();
    let exemptions = sessions.map(|session| {
        let name = &history.nodes[session.node as usize].name;
        let availability = availability
            .entry(name)
            .or_insert_with(|| connectivity.availability(name));
        availability.unavailable_spans(session)
    });
    let exemptions = exemptions.collect();
    let messages = history
        .messages
        .iter()
        .filter(|it| history.sender(it) != probe);
    let requests = messages.map(|message| open_request(history, message));
    AckGaps::new(requests, connectivity.maybe_no_majority(), exemptions)
}

/// An unfinished run may have read only replicas that lag.
///
/// The tail of the log may be lost if so many disks were damaged that no quorum remembers it. But if a running server's
/// log is shorter than the chosen index that it reported, no fault is to blame, and nothing is excused.
fn lost_tail(history: &ChatHistory, connectivity: &Connectivity) -> Option<(ReasonCode, String)> {
    let mut served = history.replicas.iter().map(ChatContext::readable);
    if history.ending != HistoryEnding::Complete
        && served.clone().any(|it| it)
        && !served.all(|it| it)
    {
        let text = "the run ended before every log was read";
        return Some((ReasonCode::EndedEarly, text.to_owned()));
    }
    let (servers, left) = (connectivity.members_left(), connectivity.voters_left());
    let reads_us = history.phase(Phase::FinalReads).unwrap_or(u64::MAX);
    let forgot = |(replica, server): (&Replica, &ServerRecord)| {
        let before = server.events.iter().rev();
        let mut before = before.skip_while(|event| event.at_us >= reads_us);
        let known = before.find_map(|event| server.chosen_by(event.what));
        replica.source == LogSource::Served
            && known.is_some_and(|known| u64::from(known) > replica.chosen)
    };
    let mut replicas = history.replicas.iter().zip(&history.servers);
    if left > servers / 2 || replicas.any(forgot) {
        return None;
    }
    let changed = servers - left;
    let text = format!("the disks of {changed} of {servers} servers were changed");
    Some((ReasonCode::DisksLost, text))
}

fn chosen_front(history: &ChatHistory) -> Vec<(u64, u32)> {
    let mut front: Vec<(u64, u32)> = history
        .servers
        .iter()
        .flat_map(|server| {
            let mut known = 0;
            server.events.iter().filter_map(move |event| {
                let upto = server.chosen_by(event.what)?;
                // Only an index that is new to this server can be new to the cluster.
                let is_new = upto > known;
                known = known.max(upto);
                is_new.then_some((event.at_us, upto))
            })
        })
        .collect();
    // Each server's part is already sorted, which this sort exploits.
    front.sort();
    let mut furthest = 0;
    front.retain(|&(_, upto)| {
        let is_new = upto > furthest;
        furthest = furthest.max(upto);
        is_new
    });
    front
}

fn log_digests(history: &ChatHistory) -> Vec<Option<u32>> {
    let digests: Vec<u32> = history.values.iter().map(Value::digest).collect();
    let longest = history
        .replicas
        .iter()
        .filter(|replica| ChatContext::readable(replica))
        // Reverse, to get the first of the longest logs.
        .rev()
        .max_by_key(|replica| replica.values.len());
    longest.map_or(Vec::new(), |replica| {
        let values = replica.values.iter();
        values
            .map(|&value| (value != HOLE).then(|| digests[value as usize]))
            .collect()
    })
}

/// Formats a value as `no-op` or as its messages.
pub(crate) fn value_text(value: &Value) -> String {
    const MAX_LISTED: usize = 3;
    let commands = value.commands();
    if commands.is_empty() {
        return "no-op".to_string();
    }
    let mut parts: Vec<String> = commands
        .iter()
        .take(MAX_LISTED)
        .map(|command| {
            format!(
                "{} #{} \"{}\"",
                truncate(&command.name, 24),
                command.seq,
                truncate(&command.text, 40)
            )
        })
        .collect();
    if commands.len() > MAX_LISTED {
        parts.push(format!("and {} more", commands.len() - MAX_LISTED));
    }
    parts.join(", ")
}
