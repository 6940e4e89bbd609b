//! Finds the clients that never reach a server again after it has moved, as one does that resolves its name only once.
//!
//! The roll call cannot show this, because its client processes are new. It is the control instead: the server answers it the same kind of operation.

use std::collections::BTreeMap;

use paxosctl_judge::workloads::Operation;
use paxosctl_text::{sanitize, time};

use super::context::Context;
use super::error_rate::is_error;
use super::outage_scopes::stores;
use crate::check::Findings;
use crate::saved::history::micros;

/// A client whose operations on a server all ended in errors from the last heal on, although the server had answered it before.
pub(super) struct Stranded<'a> {
    client: &'a str,
    server: &'a str,
    from_us: u64,
    to_us: u64,
}

impl Stranded<'_> {
    fn describe(&self) -> String {
        format!(
            "{} did not reach {} at its new address in the {} after its recovery, although a new client process did",
            sanitize(self.client),
            sanitize(self.server),
            time(self.to_us - self.from_us)
        )
    }
}

pub(super) fn find<'a>(context: &'a Context) -> Vec<Stranded<'a>> {
    let history = &context.history.asked;
    let moves = &context.circumstances.new_addresses;
    let attendances = context
        .circumstances
        .roll_call
        .iter()
        .flat_map(|it| &it.servers);
    // For each server that has moved: whether it answered a read, and a write.
    let mut servers = BTreeMap::from_iter(
        attendances.filter_map(|it| Some((it.server.as_deref()?, [it.read.after, it.write.after]))),
    );
    servers.retain(|server, _| moves.iter().any(|it| it.server == *server));
    let mut routes: BTreeMap<(u32, &str), Vec<&Operation>> = BTreeMap::new();
    for operation in context.own_ops().filter(|_| !servers.is_empty()) {
        let kind = usize::from(stores(context, operation));
        let has_control = |server: &&str| servers.get(server).is_some_and(|answers| answers[kind]);
        if let Some(server) = history.server(operation).filter(has_control) {
            routes
                .entry((history.client_index(operation), server))
                .or_default()
                .push(operation);
        }
    }
    let heals_us = context
        .injections
        .iter()
        .map(|it| it.healed_us().unwrap_or(u64::MAX));
    let starts = context.connectivity.lifetimes.starting.values().flatten();
    let recovered_us = heals_us
        .chain(starts.map(|span| span.to_us))
        .max()
        .unwrap_or(0);
    let stranded = routes
        .into_iter()
        .filter_map(|((client, server), operations)| {
            let (earlier, later) =
                operations.split_at(operations.partition_point(|it| it.called_us < recovered_us));
            let (first, last) = later.first().zip(later.last())?;
            let is_stranded =
                earlier.iter().any(|it| it.is_ok()) && later.iter().all(|it| is_error(context, it));
            is_stranded.then(|| Stranded {
                client: &history.clients[client as usize],
                server,
                from_us: first.called_us,
                to_us: last
                    .returned_us
                    .clamp(last.called_us, context.history.end_us.max(last.called_us)),
            })
        });
    stranded.collect()
}

/// A client may cache an address for as long as the plan allows for a recovery.
fn limit_us(context: &Context) -> u64 {
    micros(
        context
            .plan
            .expect
            .recovered_within
            .unwrap_or(context.plan.settle),
    )
}

pub(super) fn check(context: &Context, clients: &[Stranded], findings: &mut Findings) {
    let limit_us = limit_us(context);
    for stranded in clients {
        let period = (stranded.from_us, stranded.to_us);
        if period.1 - period.0 > limit_us && !findings.excuse_delay(period, limit_us) {
            let message = format!("{}; the limit is {}", stranded.describe(), time(limit_us));
            findings.violate_by(stranded.server, stranded.to_us, message);
        }
    }
}

/// The notes on clients whose traffic ended before the limit.
pub(super) fn notes(context: &Context, clients: &[Stranded]) -> Vec<String> {
    let limit_us = limit_us(context);
    let brief = (clients.iter()).filter(|stranded| stranded.to_us - stranded.from_us <= limit_us);
    brief
        .map(|stranded| {
            format!(
                "{}; with traffic for more than {}, that would be a violation",
                stranded.describe(),
                time(limit_us)
            )
        })
        .collect()
}
