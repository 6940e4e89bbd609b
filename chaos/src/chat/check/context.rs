//! What several checks need, worked out once.

use std::collections::BTreeMap;
use std::ops::Deref;

use paxosctl_judge::parallel::in_order;
use paxosctl_node::ids::ClientId;
use paxosctl_node::value::Value;

use super::acceptances::Acceptances;
use super::threads_for;
use crate::chat::history::{Applied, Eras, Evidence, HOLE, Message, NO_MESSAGE, Replica, Server};
use crate::check::{Asked, Gaps, Ground};
use crate::history::{Ending, Phase, Reach, State};
use crate::plan::{Plan, Say};
use crate::report::clip;
use crate::under_test::{Change, LogSource};

/// The evidence and the plan, with what is derived from them: what judging a run and showing it share.
pub struct Context<'a> {
    pub(crate) evidence: &'a Evidence,
    ground: Ground<'a>,
    /// For each message: its index in the chat of the longest log, or 0.
    pub(crate) index_of: Vec<u32>,
    pub(crate) acceptances: Acceptances,
    pub(crate) eras: Eras,
    /// How far the server that knew most knew the log as chosen, over time: both ascend.
    pub(crate) chosen_front: Vec<(u64, u32)>,
    /// For slot 1, 2, … of the longest log: the digest of its value; `None` for a hole.
    pub(crate) log_digests: Vec<Option<u32>>,
    /// Why the end of the log may be lost, if it may: then what was acknowledged or shown can stand
    /// beyond the end of all logs.
    pub(crate) lost_end: Option<String>,
    /// From when on nobody can remember what was before, because every server's disk had been
    /// changed: what they form then is another cluster.
    forgotten_us: Option<u64>,
}

/// What all systems have in common.
impl<'a> Deref for Context<'a> {
    type Target = Ground<'a>;

    fn deref(&self) -> &Ground<'a> {
        &self.ground
    }
}

/// What can be worked out at the same time.
enum Shared {
    Gaps(Gaps),
    LogDigests(Vec<Option<u32>>),
    Acceptances(Acceptances),
    ChosenFront(Vec<(u64, u32)>),
}

impl<'a> Context<'a> {
    /// Works out what is derived.
    pub fn new(evidence: &'a Evidence, plan: &'a Plan) -> Context<'a> {
        let mut index_of = vec![0; evidence.messages.len()];
        for (place, applied) in evidence.chat().iter().enumerate() {
            if applied.message != NO_MESSAGE {
                index_of[applied.message as usize] = place as u32 + 1;
            }
        }
        let eras = Eras::of(evidence);
        let (silenced, electorates) = (eras.silenced(evidence), eras.electorates(evidence));
        let reach = Reach::of(&evidence.course, silenced, electorates);
        let mut shared = in_order(threads_for(evidence), 4, |part| match part {
            0 => Shared::Gaps(gaps(evidence, &reach)),
            1 => Shared::LogDigests(log_digests(evidence)),
            2 => Shared::Acceptances(Acceptances::of(evidence, &eras)),
            _ => Shared::ChosenFront(chosen_front(evidence)),
        })
        .into_iter();
        let (
            Some(Shared::Gaps(gaps)),
            Some(Shared::LogDigests(log_digests)),
            Some(Shared::Acceptances(acceptances)),
            Some(Shared::ChosenFront(chosen_front)),
        ) = (shared.next(), shared.next(), shared.next(), shared.next())
        else {
            unreachable!("the parts come in their order");
        };
        Context {
            evidence,
            lost_end: lost_end(evidence, &reach),
            forgotten_us: match eras.is_single() {
                true => (0..evidence.servers.len()).try_fold(0, |latest, server| {
                    Some(reach.damaged_us(server)?.max(latest))
                }),
                // New disks learned from old ones.
                false => None,
            },
            eras,
            ground: Ground {
                course: &evidence.course,
                plan,
                firings: evidence.firings(),
                reach,
                gaps,
                // They end when that happens.
                failed: Vec::new(),
                thing: "message",
                said: "said",
            },
            index_of,
            acceptances,
            chosen_front,
            log_digests,
        }
    }

    /// When each message was said.
    pub(crate) fn said_us(&self) -> Vec<u64> {
        self.asked().map(|asked| asked.from_us).collect()
    }

    /// What was said, as something that was asked.
    pub(crate) fn asked(&self) -> impl Iterator<Item = Asked> {
        let messages = self.evidence.messages.iter();
        messages.map(|message| asked(self.evidence, message))
    }

    /// All times from saying to acknowledgement, ascending.
    pub(crate) fn latencies(&self) -> Vec<u64> {
        let messages = self.evidence.messages.iter();
        let mut sorted: Vec<u64> = messages
            .filter_map(|message| Some(message.ack?.at_us.saturating_sub(message.said_us)))
            .collect();
        sorted.sort_unstable();
        sorted
    }

    /// Whether the run was killed: then records of one server may be there and those of another,
    /// which came before them, not.
    pub(crate) fn is_cut_short(&self) -> bool {
        self.evidence.ending == Ending::CutShort
    }

    /// The digest of the chosen value of a slot, where the longest log has it.
    pub(crate) fn chosen_digest(&self, slot: u32) -> Option<u32> {
        let place = slot.checked_sub(1)?;
        self.log_digests.get(place as usize).copied().flatten()
    }

    /// `2 of 3 servers are a majority`, of those who vote in the slot.
    pub(crate) fn majority_text(&self, slot: u64) -> String {
        let era = self.eras.in_slot(slot);
        let (majority, all) = (era.majority(), era.seats.len());
        format!("{majority} of {all} servers are a majority")
    }

    /// Whether the server left the cluster, or was never added to it.
    pub(crate) fn is_absent(&self, server: &str) -> bool {
        let changes = self.evidence.actions.iter().flat_map(|line| &line.changes);
        let mut left =
            changes.filter(|change| matches!(change, Change::Left { node, .. } if node == server));
        left.next().is_some() || self.evidence.node(server).is_none()
    }

    /// Whether the logs were being read by then: what happened since need not be in them.
    pub(crate) fn is_after_reads(&self, at_us: u64) -> bool {
        let reads_us = self.evidence.phase(Phase::FinalReads);
        reads_us.is_some_and(|reads_us| at_us >= reads_us)
    }

    /// Whether what happened then may stand beyond the end of the logs: they were being read by then,
    /// or lost their end.
    pub(crate) fn may_be_beyond(&self, at_us: u64) -> bool {
        self.lost_end.is_some() || self.is_after_reads(at_us)
    }

    /// Whether no server could remember by then what had been before.
    pub(crate) fn is_forgotten(&self, at_us: u64) -> bool {
        self.forgotten_us.is_some_and(|since_us| at_us >= since_us)
    }

    /// From when on the replicas are to come level: all was healed, and the loads that had to be
    /// stopped had left.
    pub(crate) fn calm_us(&self) -> Option<u64> {
        let healed_us = self.evidence.phase(Phase::Heal)?;
        let left = (self.evidence.nodes.iter())
            .filter(|node| self.is_load(&node.name))
            .flat_map(|node| node.stopping.iter().map(|&(at_us, _)| at_us))
            .filter(|&at_us| !self.is_after_reads(at_us));
        Some(left.fold(healed_us, u64::max))
    }

    /// The index of a message in the chat of the longest log, or 0.
    pub(crate) fn index_of_message(&self, client: ClientId, seq: u64) -> u64 {
        let session = self.evidence.session(client);
        let message = session.and_then(|session| session.message(seq));
        message.map_or(0, |message| u64::from(self.index_of[message as usize]))
    }

    /// When the first server knew the slot as chosen.
    pub(crate) fn chosen_us(&self, slot: u64) -> Option<u64> {
        let place = self
            .chosen_front
            .partition_point(|&(_, upto)| u64::from(upto) < slot);
        self.chosen_front.get(place).map(|&(at_us, _)| at_us)
    }

    /// `ann's message 3 "hello"`
    pub(crate) fn name(&self, message: &Message) -> String {
        format!(
            "{}'s message {} \"{}\"",
            clip(self.evidence.speaker(message), 40),
            message.seq,
            clip(message.text(), 40)
        )
    }

    /// The same for a message that took effect, which perhaps nobody said.
    pub(crate) fn name_applied(&self, applied: &Applied) -> String {
        match self.evidence.messages.get(applied.message as usize) {
            Some(message) => self.name(message),
            None => {
                let command = self.evidence.command(applied);
                format!(
                    "{}'s message {} \"{}\"",
                    clip(&command.name, 40),
                    command.seq,
                    clip(&command.text, 40)
                )
            }
        }
    }

    /// Whether any log was read.
    pub(crate) fn has_logs(&self) -> bool {
        self.evidence.replicas.iter().any(Context::readable)
    }

    /// Whether a log that is missing needs a reason: a run that did not come to its end has one.
    pub(crate) fn owes_logs(&self) -> bool {
        self.evidence.ending == Ending::Complete
    }

    /// Whether the log could be read.
    pub(crate) fn readable(replica: &Replica) -> bool {
        !matches!(replica.source, LogSource::Unreadable { .. })
    }

    /// The replicas whose live servers gave their logs at the end.
    pub(crate) fn live(&self) -> impl Iterator<Item = &'a Replica> {
        self.evidence
            .replicas
            .iter()
            .filter(|replica| replica.source == LogSource::Served)
    }

    /// Whether the process is a load and not a chat client.
    pub(crate) fn is_load(&self, node: &str) -> bool {
        self.plan
            .traffic
            .iter()
            .any(|traffic| matches!(&traffic.what, Say::Load { name, .. } if name == node))
    }

    /// Whether the process runs until the end of the run, as far as the history tells.
    pub(crate) fn lives_to_end(&self, node: &str) -> bool {
        let left = self
            .plan
            .traffic
            .iter()
            .any(|traffic| matches!(&traffic.what, Say::Leave { client } if client == node));
        let stopped = self.evidence.node(node).is_some_and(|node| {
            let started = node.started_us.last().copied().unwrap_or(0);
            let settled = self.evidence.phase(Phase::FinalReads).unwrap_or(u64::MAX);
            node.stopping
                .iter()
                .any(|&(at_us, _)| at_us >= started && at_us < settled)
        });
        !left && !stopped && self.reach.lifetimes.at_end(node) == State::Up
    }
}

/// What a message was as something that was asked. One that was never acknowledged is open to the end.
pub(crate) fn asked(evidence: &Evidence, message: &Message) -> Asked {
    Asked {
        from_us: message.said_us,
        to_us: message.ack.map_or(evidence.end_us, |ack| ack.at_us),
        acked: message.ack.is_some(),
        by: message.session,
    }
}

fn gaps(evidence: &Evidence, reach: &Reach) -> Gaps {
    let mut services = BTreeMap::new();
    let sessions = evidence.sessions.iter();
    let excuses = sessions.map(|session| {
        let name = &evidence.nodes[session.node as usize].name;
        let services = services.entry(name).or_insert_with(|| reach.services(name));
        services.unserved(session)
    });
    let excuses = excuses.collect();
    let messages = evidence.messages.iter();
    let asked = messages.map(|message| asked(evidence, message));
    Gaps::of(asked, reach.maybe_no_majority(), excuses)
}

/// The end of the log may be lost where so many disks were changed that no majority is left to remember
/// it. What a running server said it knows as chosen is not: if its log does not go so far, no fault is
/// to blame, and nothing is excused.
fn lost_end(evidence: &Evidence, reach: &Reach) -> Option<String> {
    let (servers, left) = (reach.members_left(), reach.voters_left());
    let reads_us = evidence.phase(Phase::FinalReads).unwrap_or(u64::MAX);
    let forgot = |(replica, server): (&Replica, &Server)| {
        let before = server.events.iter().rev();
        let mut before = before.skip_while(|event| event.at_us >= reads_us);
        let known = before.find_map(|event| server.chosen_by(event.what));
        replica.source == LogSource::Served
            && known.is_some_and(|known| u64::from(known) > replica.chosen)
    };
    let mut replicas = evidence.replicas.iter().zip(&evidence.servers);
    if left > servers / 2 || replicas.any(forgot) {
        return None;
    }
    let changed = servers - left;
    Some(format!(
        "the disks of {changed} of {servers} servers were changed"
    ))
}

fn chosen_front(evidence: &Evidence) -> Vec<(u64, u32)> {
    let mut front: Vec<(u64, u32)> = evidence
        .servers
        .iter()
        .flat_map(|server| {
            let mut known = 0;
            server.events.iter().filter_map(move |event| {
                let upto = server.chosen_by(event.what)?;
                // Only what is news to the server itself can be news to all.
                let news = upto > known;
                known = known.max(upto);
                news.then_some((event.at_us, upto))
            })
        })
        .collect();
    // Each server's part ascends, which this sort makes use of.
    front.sort();
    let mut furthest = 0;
    front.retain(|&(_, upto)| {
        let news = upto > furthest;
        furthest = furthest.max(upto);
        news
    });
    front
}

fn log_digests(evidence: &Evidence) -> Vec<Option<u32>> {
    let digests: Vec<u32> = evidence.values.iter().map(Value::digest).collect();
    let longest = evidence
        .replicas
        .iter()
        .filter(|replica| Context::readable(replica))
        // The first of the longest.
        .rev()
        .max_by_key(|replica| replica.values.len());
    longest.map_or(Vec::new(), |replica| {
        let values = replica.values.iter();
        values
            .map(|&value| (value != HOLE).then(|| digests[value as usize]))
            .collect()
    })
}

/// A value for a person: `no-op`, or its messages.
pub(crate) fn value_text(value: &Value) -> String {
    const SHOWN: usize = 3;
    let commands = value.commands();
    if commands.is_empty() {
        return "no-op".to_string();
    }
    let mut parts: Vec<String> = commands
        .iter()
        .take(SHOWN)
        .map(|command| {
            format!(
                "{} #{} \"{}\"",
                clip(&command.name, 24),
                command.seq,
                clip(&command.text, 40)
            )
        })
        .collect();
    if commands.len() > SHOWN {
        parts.push(format!("and {} more", commands.len() - SHOWN));
    }
    parts.join(", ")
}
