//! Builds the report's timeline for a run of an external system.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::{NEVER, OpKind, Operation};
use paxosctl_text::sanitize;

use super::check::Context;
use crate::plan::{TrafficAction, probe};
use crate::report::Timeline;
use crate::report::timeline::{
    Connection, Lane, LaneKind, LeaderTerm, MAX_TEXTS, OpColumns, OpOutcome, OpRows, TimelineOp,
    bands, clamp_spans, marks,
};
use crate::saved::history::IntMap;
use crate::saved::result::{OpDamage, RunResult};
use crate::workload::Outcome;
use crate::workload::interner::ValueId;

/// Length limit in characters for a displayed key.
const MAX_KEY_CHARS: usize = 24;

/// Builds the timeline of a run. `result` is the result of checking the same history.
pub fn timeline(context: &Context, result: &RunResult) -> Timeline {
    let history = context.history;
    let lanes = lanes(context);
    Timeline {
        end_us: history.end_us,
        phases: history.phases.clone(),
        operations: operations(context, result),
        lanes,
        bands: bands(result),
        no_majority: clamp_spans(context.connectivity.surely_no_majority(), history.end_us),
        majority_starting: clamp_spans(context.connectivity.majority_starting(), history.end_us),
        majority_uncertain: clamp_spans(context.connectivity.majority_uncertain(), history.end_us),
        majority_unassured: clamp_spans(context.connectivity.maybe_no_majority(), history.end_us),
        has_majority: context.connectivity.layout.is_one_majority(),
        probe: Some(probe::client_name(context.plan)),
        chosen: Vec::new(),
        marks: marks(result, history.end_us),
        resources: history.circumstances.resources.clone(),
        failed_calls: (history.circumstances.calls.iter())
            .flat_map(|log| log.iter())
            .filter(|(kind, _)| !kind.outcome.is_success())
            .map(|(kind, batch)| (kind.clone(), *batch))
            .collect(),
    }
}

/// The servers, followed by the clients in the order of their first operations.
fn lanes(context: &Context) -> Vec<Lane> {
    let history = context.history;
    let layout = &context.connectivity.layout;
    let lifetimes = &context.connectivity.lifetimes;
    let lane = |name: &str, kind, lifetime| {
        let end_us = history.end_us;
        Lane::new(name, kind, lifetime, lifetimes, &history.deaths, end_us)
    };
    let lead = |(from_us, to_us)| LeaderTerm {
        from_us,
        to_us,
        superseded_us: None,
        ballot: String::new(),
    };
    let servers = history.header.servers.iter().map(|name| Lane {
        role: layout.label(name).map(sanitize),
        leads: history.leadership_spans(name, layout).map(lead).collect(),
        ..lane(name, LaneKind::Server, (0, history.end_us))
    });
    let mut ops: Vec<Vec<&Operation>> = vec![Vec::new(); history.asked.clients.len()];
    for operation in &history.asked.operations {
        let client = history.asked.client_index(operation);
        ops[client as usize].push(operation);
    }
    let mut sessions = vec![0; history.asked.clients.len()];
    for process in &history.asked.processes {
        sessions[process.client as usize] += 1;
    }
    let loads: BTreeSet<&str> = (context.plan.traffic.iter())
        .filter_map(|traffic| match &traffic.what {
            TrafficAction::Load { name, .. } => Some(name.as_str()),
            _ => None,
        })
        .collect();
    let clients =
        history
            .asked
            .clients
            .iter()
            .zip(&ops)
            .zip(sessions)
            .map(|((name, ops), sessions)| {
                // A load's process exists only while the load runs.
                let until_us = |op: &&Operation| op.returned_us.min(history.end_us);
                let lifetime = match loads.contains(name.as_str()) {
                    true => (
                        ops.first().map_or(0, |first| first.called_us),
                        ops.iter().map(until_us).max().unwrap_or(history.end_us),
                    ),
                    false => (0, history.end_us),
                };
                Lane {
                    sessions,
                    joined: match loads.contains(name.as_str()) {
                        true => Vec::new(),
                        false => server_spans(context, ops),
                    },
                    ..lane(name, LaneKind::Client, lifetime)
                }
            });
    servers.chain(clients).collect()
}

/// The successive servers that responded to a client.
fn server_spans(context: &Context, ops: &[&Operation]) -> Vec<Connection> {
    let mut spans: Vec<Connection> = Vec::new();
    for operation in ops.iter().filter(|operation| operation.is_ok()) {
        let Some(server) = context.history.asked.server(operation) else {
            continue;
        };
        match spans.last_mut().filter(|last| last.server == server) {
            Some(last) => last.to_us = last.to_us.max(operation.returned_us),
            None => spans.push(Connection {
                from_us: operation.called_us,
                to_us: operation.returned_us,
                server: sanitize(server),
                left: None,
            }),
        }
    }
    spans
}

fn operations(context: &Context, result: &RunResult) -> OpColumns {
    let history = context.history;
    let mut order: Vec<u32> = (0..history.asked.operations.len() as u32).collect();
    order.order_by(|&index| context.workload.operation(index).called_us);
    let servers = &history.header.servers;
    let via: Vec<u16> = (history.asked.servers.iter())
        .map(|name| {
            let index = servers.iter().position(|server| server == name);
            index.map_or(0, |index| index as u16 + 1)
        })
        .collect();
    let has_texts = order.len() <= MAX_TEXTS;
    let damaged = context.damaged_operations(result);
    let row = |&index: &u32| {
        let operation = context.workload.operation(index);
        let server = via.get(usize::from(operation.server));
        let completed = operation.returned_us != NEVER;
        let client = history.asked.client_index(operation);
        TimelineOp {
            called_us: operation.called_us,
            response: completed.then(|| (operation.returned_us, server.copied().unwrap_or(0))),
            outcome: match operation.outcome {
                Outcome::Ok => OpOutcome::Ok,
                Outcome::Unknown => OpOutcome::Unknown,
                Outcome::Fail if context.is_refusal(operation) => OpOutcome::Refused,
                Outcome::Fail => OpOutcome::Failed,
            },
            damage: damaged
                .as_ref()
                .map_or(OpDamage::None, |all| all[index as usize]),
            is_read: operation.function == OpKind::Read,
            lane: servers.len() + client as usize,
            text: has_texts.then(|| Cow::Owned(context.workload.format_op(operation))),
        }
    };
    // Both sorts are stable and use the same key, so the columns line up.
    let mut operations = OpColumns::new(order.iter().map(row).collect());
    operations.rows = Some(rows(context, result, &order));
    operations
}

fn rows(context: &Context, result: &RunResult, order: &[u32]) -> OpRows {
    let history = context.history;
    let mut rows = OpRows {
        clients: (0..history.asked.processes.len() as u32)
            .map(|process| context.workload.process_name(process))
            .collect(),
        ..OpRows::default()
    };
    let mut in_violations: BTreeMap<(u64, &str), Vec<&str>> = BTreeMap::new();
    for row in result
        .violations()
        .flat_map(|violation| &violation.operations)
    {
        let at = (row.called_us, row.client.as_str());
        in_violations.entry(at).or_default().push(&row.what);
    }
    let mut key_of: IntMap<ValueId, u32> = IntMap::default();
    for (number, &index) in order.iter().enumerate() {
        let operation = context.workload.operation(index);
        let keys = &mut rows.keys;
        let key = *key_of.entry(operation.key).or_insert_with(|| {
            keys.push(match operation.key.is_null() {
                true => String::new(),
                false => sanitize(&history.asked.values.display(operation.key, MAX_KEY_CHARS)),
            });
            keys.len() as u32 - 1
        });
        rows.client.push(operation.process);
        rows.key.push(key);
        let client = &rows.clients[operation.process as usize];
        let concerned = in_violations.get(&(operation.called_us, client.as_str()));
        if concerned.is_some_and(|descriptions| {
            descriptions.contains(&context.workload.format_op(operation).as_str())
        }) {
            rows.concerned.push(number);
        }
    }
    rows
}
