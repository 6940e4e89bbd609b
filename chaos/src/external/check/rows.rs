//! Builds the tables of a run's result from its history.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::{OpKind, Operation, kafka};
use paxosctl_text::sanitize;

use super::broadcast_cost::stable;
use super::context::Context;
use super::load_limits;
use crate::check::ack_latency::weighted_latency;
use crate::name::server_of;
use crate::saved::history::ProcessState;
use crate::saved::result::{
    ClientRow, ErrorRow, FaultRow, GroupRow, MessageCounts, ReplicaRow, TrafficSummary,
};
use crate::system::tracked_key;
use crate::under_test::NodeChange;
use crate::workload::{ModelExt, Outcome, SessionState};

/// Limit on the servers listed in a client's route.
const MAX_ROUTE_LENGTH: usize = 20;
/// Only this many of the most common errors are listed.
const MAX_ERRORS: usize = 5;
/// Longer error texts have their middle elided.
const MAX_ERROR_CHARS: usize = 200;

/// One row per server, in the plan's order.
pub(super) fn servers(context: &Context) -> Vec<ReplicaRow> {
    let history = context.history;
    let mut responses = vec![0; history.asked.servers.len()];
    for operation in &history.asked.operations {
        if let Some(responses) = responses.get_mut(usize::from(operation.server)) {
            *responses += u64::from(operation.is_ok());
        }
    }
    let has_leaders = !history.leaders.is_empty() || !history.circumstances.role_leaders.is_empty();
    let newcomers = context.plan.newcomers();
    let row = |name: &String| {
        let is_start = |change: &NodeChange| matches!(change, NodeChange::Started { node, .. } if server_of(node) == name);
        let started = history.actions.iter();
        let started = started.filter(|line| line.changes.iter().any(is_start));
        let exits = history.circumstances.allowed_exits.iter();
        let started = started.count() + exits.filter(|exit| server_of(&exit.node) == name).count();
        let first_starts = usize::from(newcomers.contains(name));
        let state = match context.connectivity.lifetimes.at_end(name) {
            _ if context.connectivity.has_never_joined(name) => "not joined",
            _ if context.connectivity.is_absent(name, history.end_us) => "removed",
            ProcessState::Up => "up",
            ProcessState::Down => "down",
            ProcessState::Paused => "paused",
        };
        let mut known = history.asked.servers.iter();
        let known = known.position(|known| known == name);
        let led = history.leadership_spans(name, &context.connectivity.layout);
        let led = led.map(|(from_us, to_us)| to_us.saturating_sub(from_us));
        ReplicaRow {
            server: name.clone(),
            state: state.to_owned(),
            restarts: started.saturating_sub(first_starts) as u64,
            led_us: has_leaders.then(|| led.sum()),
            answered: known.map(|index| responses[index]),
            ..ReplicaRow::default()
        }
    };
    history.header.servers.iter().map(row).collect()
}

/// The roles and shards; none if all servers are alike.
pub(super) fn groups(context: &Context) -> Vec<GroupRow> {
    let groups = context.connectivity.layout.groups.iter();
    let named = groups.filter(|group| group.name != crate::system::ALL_SERVERS);
    let row = |group: &crate::system::Group| GroupRow {
        name: group.name.clone(),
        servers: group.servers.clone(),
    };
    named.map(row).collect()
}

/// The groups in which only the leader of one key was tracked, each with that key.
pub(super) fn leader_keys(context: &Context, groups: &[GroupRow]) -> BTreeMap<String, String> {
    let description = context.plan.system.description();
    let key = description.and_then(|it| tracked_key(it, context.plan.workload));
    let probed = &context.history.circumstances.role_leaders;
    let others = groups
        .iter()
        .filter(|group| probed.iter().all(|it| it.group != group.name));
    others
        .filter_map(|group| Some((group.name.clone(), key?.to_owned())))
        .collect()
}

/// The whole run's traffic, without the final reads.
pub(super) fn traffic(context: &Context) -> TrafficSummary {
    let sorted = load_limits::latencies(context);
    let gap = context.gaps.longest;
    let may_be_stale = context.plan.workload.spec().checks.has_stable_latency
        && !context.workload.is_linearizable();
    let mut traffic = TrafficSummary {
        latency: weighted_latency(sorted.iter().copied()),
        calls: load_limits::totals(context),
        longest_gap_us: gap.map(|gap| gap.length_us()),
        longest_gap_at_us: gap.map(|gap| gap.from_us),
        stable: may_be_stale.then(|| stable(context)).flatten(),
        counts_commands: context.plan.workload.spec().runs_commands,
        ..TrafficSummary::default()
    };
    for operation in context.own_ops() {
        if is_read(context, operation) {
            traffic.reads += 1;
            continue;
        }
        traffic.sent += 1;
        traffic.refused += u64::from(context.is_refusal(operation));
        match operation.outcome {
            Outcome::Ok => traffic.acked += 1,
            Outcome::Fail => traffic.failed += 1,
            Outcome::Unknown => traffic.unknown += 1,
        }
    }
    let probes =
        context.history.asked.operations.iter().filter(|operation| {
            context.is_probe(operation) && !context.workload.is_final(operation)
        });
    let writes = probes.filter(|operation| operation.is_ok() && !is_read(context, operation));
    traffic.probe_acked = writes.count() as u64;
    let messages = context.history.messages.as_ref();
    traffic.messages = messages.map(|messages| MessageCounts {
        all: messages.all,
        between_servers: messages.between_servers,
        operations: traffic.sent + traffic.reads,
        types: (messages.types.iter())
            .map(|(kind, count)| (sanitize(kind), *count))
            .collect(),
    });
    traffic
}

/// Whether an operation is a read, a poll, or a transaction of polls.
pub(super) fn is_read(context: &Context, operation: &Operation) -> bool {
    match operation.function {
        OpKind::Read | OpKind::Poll => true,
        OpKind::Txn if context.plan.workload.spec().session == SessionState::Consumer => {
            let steps = context.history.asked.values.json(operation.value);
            kafka::sent_keys(&steps).next().is_none()
        }
        _ => false,
    }
}

/// One row per client that sent a request, in the plan's order, followed by those that the plan does not name.
pub(super) fn clients(context: &Context) -> Vec<ClientRow> {
    let history = context.history;
    let mut rows: Vec<ClientRow> = history
        .asked
        .clients
        .iter()
        .map(|name| ClientRow {
            client: sanitize(name),
            ..ClientRow::default()
        })
        .collect();
    for process in &history.asked.processes {
        rows[process.client as usize].sessions += 1;
    }
    for operation in &history.asked.operations {
        let process = history.asked.processes[operation.process as usize];
        let row = &mut rows[process.client as usize];
        row.sent += 1;
        match operation.outcome {
            Outcome::Ok => row.acked += 1,
            Outcome::Fail => row.failed += 1,
            Outcome::Unknown => row.unknown += 1,
        }
        let Some(server) = history
            .asked
            .server(operation)
            .filter(|_| operation.is_ok())
        else {
            continue;
        };
        // Several sessions have no common route, so list their servers as a sorted set.
        if row.sessions > 1 {
            if let Err(index) = row.journey.binary_search_by(|known| {
                (known.len(), known.as_str()).cmp(&(server.len(), server))
            }) {
                row.journey.insert(index, server.to_owned());
            }
            continue;
        }
        if row.journey.last().is_none_or(|last| last != server) {
            match row.journey.len() {
                0..MAX_ROUTE_LENGTH => row.journey.push(server.to_owned()),
                _ => row.reroutes += 1,
            }
        }
    }
    let index = |row: &ClientRow| {
        let mut planned = history.header.clients.iter();
        planned
            .position(|name| sanitize(name) == row.client)
            .unwrap_or(usize::MAX)
    };
    rows.order_by(index);
    rows
}

/// The most common errors that clients reported. Refusals that belong to the workload are not errors.
pub(super) fn errors(context: &Context) -> Vec<ErrorRow> {
    let history = context.history;
    let mut times = BTreeMap::new();
    for operation in &history.asked.operations {
        if !operation.error.is_null()
            && !context.is_refusal(operation)
            && !context.is_probe(operation)
        {
            let client = history.asked.client_index(operation);
            *times.entry((client, operation.error)).or_default() += 1;
        }
    }
    let mut rows: Vec<_> = times.into_iter().collect();
    rows.order_by(|(_, times): &(_, u64)| Reverse(*times));
    let rows = rows.into_iter().take(MAX_ERRORS);
    rows.map(|((client, error), times)| ErrorRow {
        client: sanitize(&history.asked.clients[client as usize]),
        times,
        error: sanitize(&history.asked.values.display_plain(error, MAX_ERROR_CHARS)),
    })
    .collect()
}

/// Adds to each injection's effect the presumed leader on which it rests.
pub(super) fn add_presumed_leaders(context: &Context, rows: &mut [FaultRow]) {
    for presumed in &context.history.circumstances.presumed_leaders {
        let is_own =
            |it: &&mut FaultRow| it.fault == presumed.fault && it.firing == presumed.firing;
        if let Some(row) = rows.iter_mut().find(is_own) {
            let server = sanitize(&presumed.server);
            row.effect += &format!("; {server} was presumed to lead after its restart");
        }
    }
}
