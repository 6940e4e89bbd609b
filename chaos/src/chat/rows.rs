//! Builds the table rows of a chat run's result from its history.

use paxosctl_text::sanitize;

use super::check::ChatContext;
use super::history::{AppliedMessage, Replica};
use crate::check::ack_latency::latency;
use crate::fnv::fnv1a;
use crate::saved::history::ProcessState;
use crate::saved::result::{ClientRow, ReplicaRow, TrafficSummary};

/// One row per server, in plan order.
pub(crate) fn replicas(context: &ChatContext) -> Vec<ReplicaRow> {
    let history = context.history;
    let lags = worst_lags(context);
    let mut memberships = context.epochs.memberships(history);
    // Converged replicas share a chat, whose digest is computed once.
    let mut cache: Vec<((usize, usize), String)> = Vec::new();
    let mut digest_of = |replica: &Replica| {
        let key = (replica.chat, replica.messages);
        if let Some((_, digest)) = cache.iter().find(|(cache, _)| *cache == key) {
            return digest.clone();
        }
        let digest = digest(history.chat_of(replica));
        cache.push((key, digest.clone()));
        digest
    };
    history
        .replicas
        .iter()
        .enumerate()
        .map(|(index, replica)| {
            let readable = ChatContext::readable(replica);
            ReplicaRow {
                server: replica.name.clone(),
                state: state(context, index, replica),
                slots: replica.values.len() as u64,
                messages: replica.messages as u64,
                digest: readable.then(|| digest_of(replica)),
                restarts: history
                    .node(&replica.name)
                    .map_or(0, |node| node.started_us.len().saturating_sub(1) as u64),
                worst_lag_slots: lags[index],
                member: std::mem::take(&mut memberships[index]),
                ..ReplicaRow::default()
            }
        })
        .collect()
}

fn state(context: &ChatContext, index: usize, replica: &Replica) -> String {
    let label = match context.connectivity.lifetimes.at_end(&replica.name) {
        ProcessState::Down if context.history.node(&replica.name).is_none() => "never started",
        ProcessState::Down if context.is_absent(&replica.name) => "removed",
        ProcessState::Down => "down",
        ProcessState::Paused => "paused",
        ProcessState::Up if !ChatContext::readable(replica) => match context.requires_logs() {
            true => "unreadable",
            false => "log not read",
        },
        ProcessState::Up if context.history.servers[index].not_voting.is_some() => "not voting",
        ProcessState::Up => "up",
    };
    label.to_string()
}

/// The digest that [`ReplicaRow::digest`] describes.
fn digest(chat: &[AppliedMessage]) -> String {
    let hash = fnv1a(chat.iter().flat_map(|applied| {
        let (client, seq) = (applied.client.0.to_le_bytes(), applied.seq.to_le_bytes());
        let digest = applied.digest.to_le_bytes();
        client.into_iter().chain(seq).chain(digest)
    }));
    format!("{hash:016x}")
}

/// For each server, its maximum lag in slots behind the highest known chosen index.
fn worst_lags(context: &ChatContext) -> Vec<u64> {
    let servers = &context.history.servers;
    let names = &context.history.header.servers;
    let front = &context.chosen_front;
    let furthest = front.last().map_or(0, |&(_, upto)| u64::from(upto));
    servers
        .iter()
        .zip(names)
        .map(|(server, name)| {
            let mut own = 0;
            let mut next = 0;
            let mut front_now = 0;
            let mut worst = 0;
            // A server is furthest behind just before it learns something, and at the end.
            for event in &server.events {
                let Some(upto) = server.chosen_by(event.what).map(u64::from) else {
                    continue;
                };
                while next < front.len() && front[next].0 < event.at_us {
                    front_now = u64::from(front[next].1);
                    next += 1;
                }
                worst = worst.max(front_now.saturating_sub(own));
                own = upto;
            }
            match context.is_absent(name) {
                true => worst,
                false => worst.max(furthest.saturating_sub(own)),
            }
        })
        .collect()
}

/// Traffic summary of the whole run.
pub(crate) fn traffic(context: &ChatContext) -> TrafficSummary {
    let history = context.history;
    let sorted = context.latencies();
    let sent = context.own_messages().count() as u64;
    let acked = sorted.len() as u64;
    let unknown_in_log = history
        .messages
        .iter()
        .zip(&context.index_of)
        .filter(|(message, index)| {
            message.ack.is_none() && **index != 0 && !context.is_probe(message)
        })
        .count() as u64;
    let gap = context.gaps.longest;
    TrafficSummary {
        sent,
        acked,
        unknown: sent - acked,
        unknown_in_log,
        reads: history.sessions.iter().map(|s| s.reads.len() as u64).sum(),
        latency: latency(&sorted),
        longest_gap_us: gap.map(|gap| gap.length_us()),
        longest_gap_at_us: gap.map(|gap| gap.from_us),
        ..TrafficSummary::default()
    }
}

/// One row per client process that appeared: first those of the plan in its order, then any others.
pub(crate) fn clients(context: &ChatContext) -> Vec<ClientRow> {
    let history = context.history;
    let mut names: Vec<&str> = Vec::new();
    let cache = history.header.clients.iter().map(String::as_str);
    let seen = history
        .sessions
        .iter()
        .map(|session| history.nodes[session.node as usize].name.as_str());
    for name in cache.chain(seen) {
        if !names.contains(&name) && history.node(name).is_some() {
            names.push(name);
        }
    }
    names
        .into_iter()
        .map(|name| {
            let mut row = ClientRow {
                client: sanitize(name),
                ..ClientRow::default()
            };
            for session in history.sessions_of(name) {
                row.sessions += 1;
                row.sent += session.messages.len() as u64;
                row.acked += session
                    .messages
                    .iter()
                    .filter(|(_, m)| history.messages[*m as usize].ack.is_some())
                    .count() as u64;
                row.delivered += session.deliveries.len() as u64;
                row.reroutes += session.reroutes.len() as u64;
                for join in &session.joins {
                    let server = join.server.to_string();
                    if row.journey.last() != Some(&server) {
                        row.journey.push(server);
                    }
                }
            }
            row.unknown = row.sent - row.acked;
            if row.sessions > 1 && context.is_load(name) {
                // The sessions of a load have no single route.
                row.journey.clear();
            }
            row
        })
        .collect()
}
