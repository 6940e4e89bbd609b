//! Applies history lines, node events and trace steps to the view model.

use paxosctl_engine::chat::trace::{MessageOutcome, TraceEvent, TraceStep};
use paxosctl_engine::external::failure::classify;
use paxosctl_engine::name::{parse_link, server_of};
use paxosctl_engine::saved::history::message_text::message_type;
use paxosctl_engine::saved::history::{ActionLine, HEAL, Line, Phase, injections};
use paxosctl_engine::saved::record::Fact;
use paxosctl_engine::under_test::{Action, NodeChange, clock_offset};
use paxosctl_engine::workload::{Call, Outcome, Return};
use paxosctl_faults::host::{ClockRate, HostFault, HostFaultRule};
use paxosctl_node::event::{Acceptance, Event};
use paxosctl_node::ids::{Ballot, Slot};
use paxosctl_text::truncate;

use super::super::event_format::describe;
use super::frame::{LogEntryKind, NodeView, Role};
use super::view_model::ViewModel;
use crate::backend::chat::BALANCER;
use crate::progress::describe_action;

/// Number of acceptances shown per server.
const MAX_ACCEPTED: usize = 8;
/// ID bit that distinguishes a chat session's reads from its messages.
const READ_FLAG: u64 = 1 << 63;

/// Time at which a line appears on the dashboard; `None` for lines without a time.
pub fn timestamp_us(line: &Line) -> Option<u64> {
    Some(match line {
        Line::Run(_) => 0,
        // A node keeps running for a while after it is asked to stop.
        Line::Action(line) if matches!(line.action, Action::Stop { .. }) => line.done_us,
        Line::Action(ActionLine { at_us, .. })
        | Line::Node { at_us, .. }
        | Line::Died { at_us, .. }
        | Line::Phase { at_us, .. }
        | Line::Call(Call { at_us, .. })
        | Line::Return(Return { at_us, .. })
        | Line::Leader { at_us, .. }
        | Line::End { at_us, .. } => *at_us,
        Line::Readiness(readiness) => readiness.at_us,
        Line::Hits(hits) => hits.at_us,
        Line::Record(record) => record.at_us,
        Line::Log { .. } | Line::Slot { .. } | Line::SameSlots { .. } | Line::Messages(_) => {
            return None;
        }
    })
}

impl ViewModel {
    /// Applies a history line at dashboard time `at_us`.
    pub fn apply_line(&mut self, at_us: u64, line: &Line) {
        match line {
            Line::Run(header) => {
                let formed = header.formed_with.map_or(usize::MAX, usize::from);
                for (index, server) in header.servers.iter().enumerate() {
                    self.set_node(server, Role::Server, "up").state =
                        (index < formed).then_some("up");
                }
                if header.system.is_none() {
                    self.set_node(BALANCER, Role::Balancer, "up");
                }
            }
            Line::Node { node, what, .. } => self.apply_event(at_us, node, what),
            Line::Died { node, status, .. } => {
                self.stop_process(node, "down", &[]);
                let text = format!("{node} exited unexpectedly ({status})");
                self.log(at_us, LogEntryKind::Fault, &text);
            }
            Line::Action(action) => self.apply_action(at_us, action),
            Line::Phase { phase, .. } if *phase == Phase::Heal => {
                let text = "end of the plan: healing all faults before the checks";
                self.log(at_us, LogEntryKind::Event, text);
            }
            Line::Call(call) => {
                let (id, function) = ((0, call.id), Some(call.operation.function));
                self.invoke(at_us, id, &call.client, function, || describe_call(call));
            }
            Line::Return(completion) => {
                let (id, server) = ((0, completion.id), completion.server.as_deref());
                let failed = self.pending_function(id).zip(completion.error.as_deref());
                let class = failed
                    .and_then(|(function, error)| classify(function, completion.failure, error));
                let outcome = (completion.outcome, class);
                self.complete(at_us, id, outcome, server, || describe_return(completion));
            }
            Line::Leader { server, .. } => self.set_leader(at_us, None, server),
            Line::Record(record) if let Fact::RoleLeader { group, server } = &record.fact => {
                self.set_leader(at_us, Some(group), server);
            }
            Line::Readiness(readiness) => {
                let server = &readiness.server;
                self.node(server).state = Some(if readiness.is_ready { "up" } else { "starting" });
                if readiness.is_ready {
                    self.log(
                        at_us,
                        LogEntryKind::Event,
                        &format!("{server} is ready again"),
                    );
                }
            }
            Line::Hits(hits) => {
                for (link, packets) in &hits.links {
                    if let Some((from, to)) = parse_link(link) {
                        self.count_fault_hits(&from, &to, *packets);
                    }
                }
            }
            _ => {}
        }
    }

    /// Sets the leader of a role or shard, or else of the whole external system; `None` if no leader is known.
    pub fn set_leader(&mut self, at_us: u64, group: Option<&String>, leader: &Option<String>) {
        if self
            .leaders
            .insert(group.cloned(), leader.clone())
            .flatten()
            != *leader
        {
            let text = leader.as_ref().map(|name| format!("{name} is the leader"));
            let of = group.map_or_default(|group| format!(" of {group}"));
            self.log(
                at_us,
                LogEntryKind::Event,
                &(text.unwrap_or("no leader".into()) + &of),
            );
        }
    }

    /// Sets each node's clock skew from the active host fault rules.
    pub fn apply_host_faults(&mut self, rules: &[HostFaultRule]) {
        for node in &mut self.nodes {
            let own = rules.iter().filter(|rule| rule.node == node.name);
            let skews = own.filter_map(|rule| match rule.what {
                HostFault::Clock { jump_us, rate } => Some(match rate {
                    ClockRate::TRUE => clock_offset(jump_us),
                    rate => format!("× {}", rate),
                }),
                _ => None,
            });
            node.clock = skews.reduce(|one, other| format!("{one}, {other}"));
        }
    }

    /// Applies a trace step. Faults and process exits come from the history instead.
    pub fn apply_step(&mut self, step: &TraceStep) {
        match &step.what {
            TraceEvent::Event { node, event } => self.apply_event(step.at_us, node, event),
            TraceEvent::Sent {
                from,
                to,
                message,
                quiet,
                fate,
            } => {
                let kind = message_type(message);
                let text = self.is_stepping.then(|| truncate(message, 300));
                // A message dropped on arrival was already counted when it was sent.
                let count = u64::from(*fate != MessageOutcome::DroppedArriving);
                if let Some(sent) =
                    self.count_messages(from, to, &truncate(kind, 20).to_lowercase(), count)
                {
                    sent.lost += u64::from(!matches!(fate, MessageOutcome::Arrives { .. }));
                    (sent.is_quiet, sent.words) = (*quiet, text);
                }
            }
            TraceEvent::Action { .. } | TraceEvent::Ended { .. } => {}
        }
    }

    /// Applies an event reported by a chat node.
    pub fn apply_event(&mut self, at_us: u64, name: &str, event: &Event) {
        match event {
            Event::Say {
                client, seq, text, ..
            } => self.invoke(at_us, (client.0, *seq), name, None, || text.clone()),
            Event::Acked {
                client,
                seq,
                slot,
                server,
                ..
            } => {
                let (id, server) = ((client.0, *seq), server.to_string());
                self.complete(at_us, id, (Outcome::Ok, None), Some(&server), || {
                    describe_stored(slot.0)
                });
            }
            Event::ReadAsked { client, id } => {
                self.invoke(at_us, (client.0, id | READ_FLAG), name, None, || {
                    "(read)".into()
                });
            }
            Event::ReadDone {
                client,
                id,
                length,
                server,
            } => {
                let (id, server) = ((client.0, id | READ_FLAG), server.to_string());
                let describe = || format!("{length} messages");
                self.complete(at_us, id, (Outcome::Ok, None), Some(&server), describe);
            }
            Event::Delivered { .. } | Event::Page { .. } | Event::ChosenOnDisk { .. } => {}
            Event::Stopping { .. } if self.node(name).kind == Role::Client => {
                self.leave(at_us, name);
            }
            _ => {
                self.node(name).apply_event(event);
                self.apply_vote(at_us, name, event);
                if let Some(message) = log_text(name, event) {
                    self.log(at_us, LogEntryKind::Event, &message);
                }
            }
        }
    }

    /// A promise or acceptance implies an exchange with the ballot's owner. When stepping, each is its own step.
    fn apply_vote(&mut self, at_us: u64, name: &str, event: &Event) {
        let mut infer = |ballot: &Ballot, kinds| {
            if let Some(owner) = ballot.owner() {
                self.infer_exchange(&owner.to_string(), name, kinds);
            }
        };
        match event {
            Event::Promised { ballot } => infer(ballot, ["prepare", "promise"]),
            Event::Accepted(acceptance) => infer(&acceptance.ballot, ["accept", "accepted"]),
            _ => {}
        }
        let text = match event {
            _ if !self.is_stepping => return,
            Event::Promised { ballot } => format!("{name} promises ballot {ballot}"),
            Event::Accepted(Acceptance { ballot, slot, .. }) => {
                format!("{name} accepts slot {slot} in ballot {ballot}")
            }
            Event::Chosen { upto } => format!("{name} knows that slot {upto} is chosen"),
            _ => return,
        };
        self.log(at_us, LogEntryKind::Event, &text);
    }

    fn apply_action(&mut self, at_us: u64, line: &ActionLine) {
        match &line.action {
            _ if line.error.is_some() => {}
            Action::Links { rules } => self.rules.clone_from(rules),
            Action::Machine { rules } => self.apply_host_faults(rules),
            _ => {}
        }
        for change in &line.changes {
            match change {
                NodeChange::Exited { node, .. } => self.stop_process(node, "down", &line.resolved),
                NodeChange::Paused { node } => self.stop_process(node, "paused", &line.resolved),
                NodeChange::Resumed { node } | NodeChange::Joined { node, .. } => {
                    self.node(node).state = Some("up");
                    self.node(node).stopped.remove(node);
                }
                NodeChange::Started { node: process, .. } => {
                    let node = self.node(process);
                    node.state = node
                        .state
                        .filter(|state| *state == "starting")
                        .or(Some("up"));
                    node.stopped
                        .retain(|other, _| other != process && node.name != *process);
                }
                NodeChange::Left { node, .. } => self.node(node).state = None,
                _ => {}
            }
            if let NodeChange::Started { node, .. } | NodeChange::Resumed { node } = change {
                self.release(node, matches!(change, NodeChange::Started { .. }));
            }
        }
        let id = match line.firing {
            0 | 1 => line.fault.clone(),
            firing => format!("{}/{firing}", line.fault),
        };
        self.faults
            .retain(|(other, ..)| *other != id && line.fault != HEAL);
        if let [injection] = &injections(std::slice::from_ref(line))[..]
            && line.error.is_none()
        {
            let reported_us = self.heals_us.get(&(line.fault.clone(), line.firing));
            let healed_us = reported_us.copied().or(injection.healed_us());
            if healed_us.is_none() {
                let held = injection.held_nodes().into_iter();
                self.held
                    .extend(held.map(|node| (id.clone(), node.to_owned())));
            }
            self.faults
                .push((id, truncate(&line.planned, 100), healed_us));
        }
        self.log(at_us, LogEntryKind::Fault, &describe_action(line));
    }

    /// Ends the faults that held only this node down or paused. A server starts with all of its processes.
    fn release(&mut self, node: &str, has_started: bool) {
        let is_free =
            |(_, held): &mut (_, String)| held == node || (has_started && server_of(held) == node);
        for (fault, _) in Vec::from_iter(self.held.extract_if(.., is_free)) {
            if self.held.iter().all(|(other, _)| *other != fault) {
                self.faults.retain(|(other, ..)| *other != fault);
            }
        }
    }

    /// Records that a process exited or was paused. Its server takes on `state` only if the process is all of it, or the
    /// whole server is in `targeted`.
    fn stop_process(&mut self, process: &str, state: &'static str, targeted: &[String]) {
        let node = self.node(process);
        node.leads &= state != "down";
        if node.name == process || targeted.contains(&node.name) {
            node.state = node.state.and(Some(state));
        }
        node.stopped
            .extend((node.name != process).then(|| (process.to_owned(), state)));
    }
}

impl NodeView {
    fn apply_event(&mut self, event: &Event) {
        let entry = |vote: &Acceptance| (vote.slot.0, vote.ballot.to_string());
        match event {
            Event::Started { .. } => (self.state, self.leads) = (Some("up"), false),
            Event::Recovered {
                promised,
                accepted,
                chosen,
                ..
            } => {
                self.promised = promised.owner().map(|_| promised.to_string());
                let last = accepted.len().saturating_sub(MAX_ACCEPTED);
                self.accepted = accepted[last..].iter().map(entry).collect();
                self.chosen = Some(chosen.0);
            }
            Event::Promised { ballot } => self.promised = Some(ballot.to_string()),
            Event::Accepted(vote) => {
                if self.accepted.len() == MAX_ACCEPTED {
                    self.accepted.remove(0);
                }
                self.accepted.push(entry(vote));
                // Accepting in a ballot implies promising it.
                self.promised = Some(vote.ballot.to_string());
            }
            Event::Chosen { upto } => self.chosen = Some(upto.0),
            Event::Leading { .. } => self.leads = true,
            Event::SteppedDown { .. } => self.leads = false,
            Event::Formed => self.is_barred = false,
            Event::NotVoting { .. } => self.is_barred = true,
            Event::Joined { server, .. } => self.at = Some(server.to_string()),
            Event::Rerouting { .. } => self.at = None,
            _ => {}
        }
    }
}

/// Text of an event that belongs in the dashboard's event log.
fn log_text(name: &str, event: &Event) -> Option<String> {
    let separator = match event {
        Event::Leading { .. }
        | Event::SteppedDown { .. }
        | Event::Recovered {
            chosen: Slot(1..), ..
        }
        | Event::NotVoting { .. }
        | Event::Rerouting { .. } => " ",
        Event::Members { .. }
        | Event::LogSetAside { .. }
        | Event::DiskTrouble { .. }
        | Event::LoadDone { .. } => ": ",
        _ => return None,
    };
    Some(format!("{name}{separator}{}", describe(event)?))
}

/// Describes the response to a chat message. A server may not know the slot of a retried message.
pub fn describe_stored(slot: u64) -> String {
    match slot {
        0 => "committed".into(),
        slot => format!("committed in slot {slot}"),
    }
}

/// Formats an invocation: `write x 3`.
fn describe_call(call: &Call) -> String {
    let operation = &call.operation;
    let mut text = operation.function.as_str().to_owned();
    for value in operation.key.iter().chain(&operation.value) {
        text += &format!(
            " {}",
            value.as_str().map_or(value.to_string(), str::to_owned)
        );
    }
    text
}

/// Formats a completion: `ok 3`, `fail: no leader`.
fn describe_return(completion: &Return) -> String {
    let outcome = completion.outcome.as_str();
    match (&completion.error, &completion.value) {
        (Some(error), _) => format!("{outcome}: {error}"),
        (None, Some(value)) => format!("{outcome} {value}"),
        (None, None) => outcome.to_owned(),
    }
}
