//! Builds the indexed chat history from history lines, in one pass.

mod nodes;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use paxosctl_faults::ServerId;
use paxosctl_node::ids::{Ballot, ClientId, Slot};
use paxosctl_node::value::Value;
use rustc_hash::FxHashMap;

use self::nodes::NodeRef;
use super::index::{Ack, ChatHistory, HOLE, Replica, ServerRecord, StrayAck};
use super::sessions::acknowledge;
use super::{ByClient, apply};
use crate::saved::history::{HistoryEnding, Line, RunHeader, RunRecord};
use crate::under_test::{LogSource, NodeChange};

/// More slots than any history holds; a larger number in a file is corruption.
const MAX_SLOT: u64 = 1 << 30;

/// Consumes the lines of a history in order.
#[derive(Default)]
pub struct HistoryBuilder {
    history: Option<ChatHistory>,
    /// Indexes of each node, in the history's node order.
    node_refs: Vec<NodeRef>,
    /// The first value seen in each slot, which nearly every replica shares.
    first_in_slot: Vec<u32>,
    /// Further values per slot, where replicas differ.
    others_in_slot: BTreeMap<u64, Vec<u32>>,
    ballot_of: FxHashMap<Ballot, u32>,
    /// Acknowledgements that came before their message in the file.
    early_acks: Vec<(ClientId, u64, Ack)>,
    last_ballot: u32,
    /// For each server, the latest time at which a fault rolled its WAL back.
    rolled_back_us: BTreeMap<String, u64>,
}

impl HistoryBuilder {
    /// Whether the header line has been added.
    pub fn has_header(&self) -> bool {
        self.history.is_some()
    }

    /// Adds one line. The error is a readable description of what is wrong with it.
    // Inlined so that node lines, the most common kind, need not be moved as a whole.
    #[inline(always)]
    pub fn add(&mut self, line: Line) -> Result<(), String> {
        match line {
            Line::Node { at_us, node, what } => {
                self.add_node_event(at_us, &node, &mut None, what.into())
            }
            line => self.add_other(line),
        }
    }

    fn add_other(&mut self, line: Line) -> Result<(), String> {
        let line = match line {
            Line::Run(header) => return self.add_header(header),
            Line::Slot {
                server,
                slot,
                value,
            } => return self.add_slot(server, slot, value),
            line => line,
        };
        if let Line::Action(action) = &line {
            for change in &action.changes {
                if let NodeChange::RolledBack { node } = change {
                    let latest_us = self.rolled_back_us.entry(node.clone()).or_default();
                    *latest_us = action.at_us.max(*latest_us);
                }
            }
        }
        let history = open_history(&mut self.history)?;
        let Some(line) = history.course.absorb(line) else {
            return Ok(());
        };
        match line {
            Line::Log {
                server,
                source,
                chosen,
            } => {
                let replica = replica(history, server)?;
                if chosen.0 > MAX_SLOT {
                    return Err(format!("chosen index {chosen} of {server} is out of range"));
                }
                replica.source = source;
                replica.chosen = chosen.0;
                // If a log appears again later in the file, the later copy wins.
                replica.values.clear();
                replica.disorder.clear();
            }
            Line::SameSlots {
                server,
                log_of,
                first,
                upto,
            } => copy_slots(history, server, log_of, first..=upto)?,
            Line::End { circumstances, .. } => history.circumstances = *circumstances,
            Line::Hits(hits) => {
                history.extend_to(hits.at_us);
                history.packets_hit.push(hits);
            }
            Line::Call(_) | Line::Return(_) | Line::Leader { .. } | Line::Record(_) => {
                return Err("this line type is not valid in a chat history".to_string());
            }
            _ => unreachable!("handled above"),
        }
        Ok(())
    }

    fn add_header(&mut self, header: RunHeader) -> Result<(), String> {
        if self.history.is_some() {
            return Err("a second `run` line: two histories in one file".to_string());
        }
        header.check_version()?;
        let replicas = header
            .servers
            .iter()
            .map(|name| {
                Ok(Replica {
                    server: name.parse()?,
                    name: name.clone(),
                    source: LogSource::Unreadable {
                        reason: "not recorded in the history".to_string(),
                    },
                    chosen: 0,
                    values: Vec::new(),
                    disorder: Vec::new(),
                    chat: 0,
                    messages: 0,
                })
            })
            .collect::<Result<Vec<Replica>, String>>()?;
        if replicas.is_empty() {
            return Err("the `run` line names no servers".to_string());
        }
        self.history = Some(ChatHistory {
            circumstances: Default::default(),
            servers: header
                .servers
                .iter()
                .map(|_| ServerRecord::default())
                .collect(),
            replicas,
            course: RunRecord::new(header),
            nodes: Vec::new(),
            sessions: Vec::new(),
            messages: Vec::new(),
            stray_acks: Vec::new(),
            conflicting_acks: Vec::new(),
            repeated_says: Vec::new(),
            values: Vec::new(),
            chats: Vec::new(),
            ballots: Vec::new(),
            packets_hit: Vec::new(),
            session_of: ByClient::default(),
            node_of: FxHashMap::default(),
        });
        Ok(())
    }

    /// Adds a slot of a replica's log.
    pub(super) fn add_slot(
        &mut self,
        server: ServerId,
        slot: Slot,
        value: Value,
    ) -> Result<(), String> {
        let history = open_history(&mut self.history)?;
        if slot.0 == 0 || slot.0 > MAX_SLOT {
            return Err(format!("slot {slot} of {server} is out of range"));
        }
        let index = slot.0 as usize - 1;
        if self.first_in_slot.len() <= index {
            self.first_in_slot.resize(index + 1, HOLE);
        }
        let first = &mut self.first_in_slot[index];
        let id = if *first == HOLE {
            *first = push_value(&mut history.values, value);
            *first
        } else if value == history.values[*first as usize] {
            *first
        } else {
            let others = self.others_in_slot.entry(slot.0).or_default();
            let mut matching = others.iter();
            let matching = matching.find(|&&id| value == history.values[id as usize]);
            match matching {
                Some(&id) => id,
                None => {
                    let id = push_value(&mut history.values, value);
                    others.push(id);
                    id
                }
            }
        };
        set_slot(replica(history, server)?, index, id);
        Ok(())
    }

    /// Completes the indexes. Returns `None` if there was no header line.
    pub fn finish(mut self) -> Option<ChatHistory> {
        let mut history = self.history.take()?;
        for (client, seq, ack) in self.early_acks {
            if !acknowledge(&mut history, client, seq, ack) {
                history.stray_acks.push(StrayAck { client, seq, ack });
            }
        }
        if history.ending == HistoryEnding::CutShort {
            forget_unfinished_logs(&mut history);
        }
        for replica in &mut history.replicas {
            let chosen = replica.chosen as usize;
            if replica.values.len() < chosen {
                replica.values.resize(chosen, HOLE);
            }
        }
        apply::apply_logs(&mut history);
        Some(history)
    }
}

/// A history truncated in its log section says nothing about the logs that are missing or incomplete, so those count as
/// unreadable.
fn forget_unfinished_logs(history: &mut ChatHistory) {
    for replica in &mut history.replicas {
        let read = !matches!(replica.source, LogSource::Unreadable { .. });
        if read && (replica.values.len() as u64) < replica.chosen {
            replica.source = LogSource::Unreadable {
                reason: "the history is truncated in the middle of this line".to_string(),
            };
            replica.values.clear();
            replica.disorder.clear();
            replica.chosen = 0;
        }
    }
}

fn open_history(history: &mut Option<ChatHistory>) -> Result<&mut ChatHistory, String> {
    match history {
        Some(history) if history.has_ended() => Err("a line after the `end` line".to_string()),
        Some(history) => Ok(history),
        None => Err("not a history: the first line must be the `run` line".to_string()),
    }
}

/// Copies a range of slots from another replica's log.
fn copy_slots(
    history: &mut ChatHistory,
    server: ServerId,
    log_of: ServerId,
    slots: RangeInclusive<Slot>,
) -> Result<(), String> {
    // Slots are numbered from 1, so slot 0 wraps to an invalid range.
    let range = slots.start().0.wrapping_sub(1) as usize..slots.end().0 as usize;
    let other = &replica(history, log_of)?.values;
    let values = match other.get(range.clone()) {
        Some(values) if !values.is_empty() && !values.contains(&HOLE) => values.to_vec(),
        _ => {
            return Err(format!(
                "slots {} to {} of {server} refer to the log of {log_of}, which does not have them",
                slots.start(),
                slots.end()
            ));
        }
    };
    let target = &mut replica(history, server)?.values;
    if range.start < target.len() {
        return Err(format!("duplicate slot {} of {server}", slots.start()));
    }
    target.resize(range.start, HOLE);
    target.extend(values);
    Ok(())
}

/// Stores a value in a replica's log at the zero-based index `index`.
fn set_slot(replica: &mut Replica, index: usize, value: u32) {
    let slot = index + 1;
    if index >= replica.values.len() {
        // Slots missing from the file stay holes, for the checks to report.
        replica.values.resize(index, HOLE);
        replica.values.push(value);
        return;
    }
    let name = &replica.name;
    let problem = if replica.values[index] == HOLE {
        replica.values[index] = value;
        let last = replica.values.len();
        format!("slot {slot} of {name}'s log comes after slot {last}")
    } else {
        format!("slot {slot} appears twice in {name}'s log")
    };
    replica.disorder.push((slot as u64, problem));
}

fn push_value(values: &mut Vec<Value>, value: Value) -> u32 {
    values.push(value);
    values.len() as u32 - 1
}

fn replica(history: &mut ChatHistory, server: ServerId) -> Result<&mut Replica, String> {
    history
        .replicas
        .iter_mut()
        .find(|replica| replica.server == server)
        .ok_or_else(|| format!("a log of {server}, which the `run` line does not name"))
}
