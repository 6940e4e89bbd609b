//! Builds the report's timeline of a chat run.

use std::borrow::Cow;
use std::collections::HashMap;

use paxosctl_text::{sanitize, truncate};

use super::check::ChatContext;
use super::history::{ChatHistory, ServerEventKind, ServerRecord, Session};
use crate::report::Timeline;
use crate::report::timeline::{
    Connection, Lane, LaneKind, LeaderTerm, OpColumns, OpOutcome, StepSeries, TimelineOp, bands,
    clamp_spans, marks,
};
use crate::saved::history::{Connectivity, in_range};
use crate::saved::result::{ReplicaRow, RunResult};

/// Collects all timed events of a run. `result` is the check result of the same history.
pub fn timeline(context: &ChatContext, result: &RunResult) -> Timeline {
    let history = context.history;
    let lanes = lanes(history, &context.connectivity, &result.replicas);
    Timeline {
        end_us: history.end_us,
        phases: history.phases.clone(),
        operations: operations(context, result, &lanes),
        lanes,
        bands: bands(result),
        majority_starting: Vec::new(),
        majority_uncertain: Vec::new(),
        majority_unassured: clamp_spans(context.connectivity.maybe_no_majority(), history.end_us),
        has_majority: true,
        probe: None,
        no_majority: clamp_spans(context.connectivity.surely_no_majority(), history.end_us),
        chosen: (history.servers.iter())
            .map(|server| chosen_steps(server, history.end_us))
            .collect(),
        marks: marks(result, history.end_us),
        resources: Vec::new(),
        failed_calls: Vec::new(),
    }
}

fn lanes(history: &ChatHistory, reach: &Connectivity, replicas: &[ReplicaRow]) -> Vec<Lane> {
    let servers = &history.header.servers;
    let leaderships = leaderships(history, reach);
    let mut lanes: Vec<Lane> = servers
        .iter()
        .zip(leaderships)
        .map(|(name, leaderships)| Lane {
            leads: leaderships,
            member: membership_spans(replicas, name, history.end_us),
            ..lane(history, reach, name, LaneKind::Server)
        })
        .collect();
    let others = history.nodes.iter().map(|node| node.name.as_str());
    let mut balancers = Vec::new();
    let mut clients: Vec<&str> = history.header.clients.iter().map(String::as_str).collect();
    clients.retain(|name| history.node(name).is_some());
    for name in others.filter(|name| !servers.iter().any(|server| server == name)) {
        if name == "balancer" {
            balancers.push(lane(history, reach, name, LaneKind::Balancer));
        } else if !clients.contains(&name) {
            clients.push(name);
        }
    }
    lanes.extend(balancers);
    lanes.extend(clients.into_iter().map(|name| {
        let sessions: Vec<&Session> = history.sessions_of(name).collect();
        let joined = match sessions[..] {
            [session] => server_spans(session, history.end_us),
            _ => Vec::new(),
        };
        Lane {
            sessions: sessions.len(),
            joined,
            ..lane(history, reach, name, LaneKind::Client)
        }
    }));
    lanes
}

fn membership_spans(replicas: &[ReplicaRow], name: &str, end_us: u64) -> Vec<(u64, u64)> {
    let row = replicas.iter().find(|row| row.server == name);
    let rows = row.into_iter().flat_map(|row| &row.member);
    rows.map(|row| (row.from_us, row.to_us.unwrap_or(end_us)))
        .collect()
}

fn lane(history: &ChatHistory, reach: &Connectivity, name: &str, kind: LaneKind) -> Lane {
    let node = history.node(name);
    let began_us = node.and_then(|node| node.started_us.first()).copied();
    // The lane of a client that exited gracefully ends at its exit.
    let left_us = node
        .filter(|node| kind == LaneKind::Client && node.started_us.len() == 1)
        .and_then(|node| node.stopping.last())
        .map_or(history.end_us, |&(at_us, _)| at_us);
    let lived = (began_us.unwrap_or(0), left_us);
    let end_us = history.end_us;
    Lane::new(name, kind, lived, &reach.lifetimes, &history.deaths, end_us)
}

/// The periods in which each server considered itself the leader.
fn leaderships(history: &ChatHistory, reach: &Connectivity) -> Vec<Vec<LeaderTerm>> {
    let mut elections: Vec<(u64, u32)> = Vec::new();
    for server in &history.servers {
        for event in &server.events {
            if let ServerEventKind::Leading(leading) = event.what {
                let ballot = server.leaderships[leading as usize].ballot;
                elections.push((event.at_us, ballot));
            }
        }
    }
    elections.sort_unstable();
    let servers = history.servers.iter().zip(&history.header.servers);
    servers
        .map(|(server, name)| {
            let down = reach
                .lifetimes
                .down
                .get(name)
                .map_or(&[][..], Vec::as_slice);
            let mut leaderships = Vec::new();
            let mut open: Option<(u64, u32)> = None;
            let mut close = |open: &mut Option<(u64, u32)>, at_us: u64| {
                let Some((from_us, ballot)) = open.take() else {
                    return;
                };
                // A killed process does not report stepping down.
                let died = in_range(down, from_us..at_us, |span| span.from_us).first();
                let to_us = died.map_or(at_us, |span| span.from_us);
                let during = in_range(&elections, from_us..to_us, |&(at_us, _)| at_us);
                let higher = during.iter().find(|&&(_, other)| {
                    history.ballots[other as usize] > history.ballots[ballot as usize]
                });
                leaderships.push(LeaderTerm {
                    from_us,
                    to_us,
                    superseded_us: higher.map(|&(at_us, _)| at_us),
                    ballot: history.ballots[ballot as usize].to_string(),
                });
            };
            for event in &server.events {
                match event.what {
                    ServerEventKind::Leading(leading) => {
                        let ballot = server.leaderships[leading as usize].ballot;
                        close(&mut open, event.at_us);
                        open = Some((event.at_us, ballot));
                    }
                    ServerEventKind::Started | ServerEventKind::SteppedDown(_) => {
                        close(&mut open, event.at_us)
                    }
                    ServerEventKind::Recovered(_)
                    | ServerEventKind::Formed
                    | ServerEventKind::NotVoting
                    | ServerEventKind::Promised(_)
                    | ServerEventKind::Accepted(_)
                    | ServerEventKind::Chosen(_)
                    | ServerEventKind::ChosenOnDisk(_)
                    | ServerEventKind::Members(_) => {}
                }
            }
            close(&mut open, history.end_us);
            leaderships
        })
        .collect()
}

fn server_spans(session: &Session, end_us: u64) -> Vec<Connection> {
    let mut server_spans: Vec<Connection> = Vec::new();
    let mut reroutes = session.reroutes.iter().peekable();
    for (index, join) in session.joins.iter().enumerate() {
        let next_us = session
            .joins
            .get(index + 1)
            .map_or(end_us, |next| next.at_us);
        while reroutes.next_if(|r| r.at_us < join.at_us).is_some() {}
        let left = reroutes.next_if(|reroute| reroute.at_us < next_us);
        server_spans.push(Connection {
            from_us: join.at_us,
            to_us: left.map_or(next_us, |reroute| reroute.at_us),
            server: join.server.to_string(),
            left: left.map(|reroute| truncate(&reroute.reason, 200)),
        });
    }
    server_spans
}

fn operations(context: &ChatContext, result: &RunResult, lanes: &[Lane]) -> OpColumns {
    let marks = super::check::Marks::new(context, result);
    let history = context.history;
    let lane_of: HashMap<&str, usize> = lanes
        .iter()
        .enumerate()
        .map(|(position, lane)| (lane.node.as_str(), position))
        .collect();
    let by: Vec<usize> = history
        .nodes
        .iter()
        .map(|node| {
            lane_of
                .get(sanitize(&node.name).as_str())
                .copied()
                .unwrap_or(0)
        })
        .collect();
    let logs_known = history.replicas.iter().all(ChatContext::readable);
    let mut rows: Vec<TimelineOp> = Vec::with_capacity(history.messages.len());
    for (message, &index) in history.messages.iter().zip(&context.index_of) {
        let outcome = match message.ack {
            Some(_) => OpOutcome::Ok,
            None if index == 0 && logs_known => OpOutcome::Failed,
            None => OpOutcome::Unknown,
        };
        let node = history.sessions[message.session as usize].node;
        rows.push(TimelineOp {
            called_us: message.said_us,
            response: message.ack.map(|ack| (ack.at_us, ack.server.0)),
            outcome,
            damage: marks.of_message(message),
            is_read: false,
            lane: by[node as usize],
            text: Some(Cow::Borrowed(message.text())),
        });
    }
    for session in &history.sessions {
        for read in &session.reads {
            rows.push(TimelineOp {
                called_us: read.asked_us,
                response: read.done.map(|(at_us, _, server)| (at_us, server.0)),
                outcome: read.done.map_or(OpOutcome::Failed, |_| OpOutcome::Ok),
                damage: marks.of_read(read.asked_us, read.done.map(|(at_us, ..)| at_us)),
                is_read: true,
                lane: by[session.node as usize],
                text: None,
            });
        }
    }
    OpColumns::new(rows)
}

fn chosen_steps(server: &ServerRecord, end_us: u64) -> StepSeries {
    let all: Vec<(u64, u32)> = server
        .events
        .iter()
        .filter_map(|event| Some((event.at_us, server.chosen_by(event.what)?)))
        .collect();
    StepSeries::new(&all, end_us)
}
