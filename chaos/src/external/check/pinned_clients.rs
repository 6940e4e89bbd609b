//! Keeps the cluster from being blamed for clients that cannot fail over, and whose servers a fault has taken.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::workloads::Operation;
use paxosctl_text::timestamp;

use super::Context;
use super::key_outages::KeyAvailability;
use crate::check::Gap;
use crate::history::micros;
use crate::plan::TrafficAction;
use crate::result::{CheckResult, Outcome};
use crate::schedule::assigned_server;
use crate::system::ProtocolSpec;

/// The spans in which each client may have been cut off from all servers that it is pinned to.
pub(super) struct PinnedOutages<'a> {
    context: &'a Context<'a>,
    by_client: BTreeMap<u32, Vec<(u64, u64)>>,
}

impl<'a> PinnedOutages<'a> {
    pub fn new(context: &'a Context<'a>) -> Self {
        PinnedOutages {
            context,
            by_client: BTreeMap::new(),
        }
    }

    /// Sorted and disjoint. Empty if the operation's client can fail over.
    pub fn of(&mut self, operation: &Operation) -> &[(u64, u64)] {
        let (context, history) = (self.context, &self.context.history.asked);
        let index = history.client_index(operation);
        self.by_client.entry(index).or_insert_with(|| {
            let client = &history.clients[index as usize];
            let Some(servers) = pinned_servers(context, client) else {
                return Vec::new();
            };
            let own = history
                .operations
                .iter()
                .filter(|it| history.client_index(it) == index);
            match own
                .filter_map(|it| history.server(it))
                .all(|it| servers.contains(it))
            {
                true => context
                    .connectivity
                    .unavailable_spans_via(client, |it| servers.contains(it)),
                // It has found another server.
                false => Vec::new(),
            }
        })
    }
}

/// The only servers that a client's command lets it use.
fn pinned_servers(context: &Context, client: &str) -> Option<BTreeSet<String>> {
    let command = &context
        .plan
        .system
        .description()
        .filter(|it| !it.is_sharded())?
        .client;
    let option = |flag| command.0.iter().skip_while(|it| *it != flag).nth(1);
    let addresses = match ProtocolSpec::from_command(command) {
        Some(_) if option("--talk-to").is_some_and(|it| it == "leader") => return None,
        Some(_) => option("--own")?.clone(),
        None => command.0.join(" "),
    };
    let all = context.history.header.servers.iter();
    let mut servers = BTreeSet::from_iter(
        all.filter(|it| addresses.contains(&format!("{{{it}.")))
            .cloned(),
    );
    if addresses.contains("{server:") {
        servers.extend(assigned_servers(context, client));
    }
    (!servers.is_empty() && !addresses.contains("{servers")).then_some(servers)
}

fn assigned_servers(context: &Context, client: &str) -> Vec<String> {
    if let Some(server) = context.plan.cluster.own_servers.get(client) {
        return vec![server.to_string()];
    }
    let sessions = context.plan.traffic.iter().find_map(|it| match &it.what {
        TrafficAction::Load { name, load } if name == client => Some(load.clients),
        _ => None,
    });
    let (servers, seed) = (
        context.connectivity.layout.client_servers(),
        context.history.header.seed,
    );
    (0..sessions.unwrap_or(1))
        .take(servers.len())
        .filter_map(|process| assigned_server(&servers, seed, client, process))
        .map(|it| it.to_string())
        .collect()
}

/// Makes a missed limit inconclusive if no client was waiting for a server that could have answered.
pub(super) fn withdraw_violations(context: &Context, checks: &mut [CheckResult]) {
    let expect = &context.plan.expect;
    let limits = expect
        .unavailable_max
        .into_iter()
        .chain(expect.recovered_within);
    let spans = limits
        .min()
        .map_or_else(Vec::new, |it| stranded_spans(context, micros(it)));
    let Some((from_us, _)) = spans.first() else {
        return;
    };
    let excused = Context::with_exempt_spans(context.history, context.plan, &spans);
    let excused = super::availability_checks(&excused, &KeyAvailability::new(&excused));
    for excused in excused.iter().flatten() {
        if let Some(check) = checks.iter_mut().find(|it| it.property == excused.property)
            && check.outcome == Outcome::Violated
            && excused.outcome != Outcome::Violated
        {
            let reason = format!(
                "the limit was missed, but the waiting clients could not reach their assigned servers from {} on",
                timestamp(*from_us)
            );
            crate::check::starvation::withdraw(check, Outcome::Inconclusive, reason);
        }
    }
}

/// The parts of the long gaps in which all clients that waited in the gap were cut off.
fn stranded_spans(context: &Context, limit_us: u64) -> Vec<(u64, u64)> {
    let gaps = context.gaps.longer_than(limit_us);
    let mut outages = PinnedOutages::new(context);
    let mut seen = BTreeSet::new();
    let mut reachable = vec![Vec::new(); gaps.len()];
    let mut has_waiter = vec![false; gaps.len()];
    for (_, operation) in context.service_ops() {
        // The prompt response that ends a gap shows no outage.
        if operation.is_ok() && !is_slow(operation, limit_us) {
            continue;
        }
        let first = gaps.partition_point(|it| it.to_us <= operation.called_us);
        for index in (first..gaps.len()).take_while(|it| gaps[*it].from_us < operation.returned_us)
        {
            if seen.insert((index, context.history.asked.client_index(operation))) {
                let parts = gaps[index].without(outages.of(operation));
                reachable[index].extend(parts.into_iter().map(span));
                has_waiter[index] = true;
            }
        }
    }
    let mut stranded = Vec::new();
    for index in (0..gaps.len()).filter(|it| has_waiter[*it]) {
        reachable[index].sort_unstable();
        stranded.extend(gaps[index].without(&reachable[index]).into_iter().map(span));
    }
    stranded
}

/// Whether an operation took a quarter of the limit.
pub(super) fn is_slow(operation: &Operation, limit_us: u64) -> bool {
    operation.returned_us.saturating_sub(operation.called_us) >= limit_us / 4
}

fn span(gap: Gap) -> (u64, u64) {
    (gap.from_us, gap.to_us)
}
