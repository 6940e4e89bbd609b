//! Looks for evidence that new servers have joined, where the roll call demands no answer of them.
//!
//! A command that succeeds and a readiness probe that passes are no evidence: both also occur if the server runs outside the
//! cluster. Silence is no violation either, because some systems serve only through their leader.

use paxosctl_judge::workloads::Operation;
use paxosctl_text::sanitize;

use super::context::Context;
use crate::check::Doubt;
use crate::record::NO_REPLICA;
use crate::result::ReasonCode;

/// The new servers whose addition is complete. Empty if the roll call has found a violation, which says more.
fn added_servers<'a>(context: &'a Context) -> Vec<&'a str> {
    let (circumstances, layout) = (&context.circumstances, &context.connectivity.layout);
    let mut roll_call = circumstances.roll_call.iter();
    if roll_call.any(|roll_call| !roll_call.shortfalls(layout).is_empty()) {
        return Vec::new();
    }
    let removals = circumstances.removals.iter();
    let additions = removals.filter(|removal| removal.is_new && removal.to_us.is_some());
    additions.map(|addition| &*addition.server).collect()
}

/// Whether the server has answered a client, or has the state of an initial member. The leader probe is no evidence, because a server
/// outside the cluster may lead a cluster of its own.
fn has_joined(context: &Context, server: &str) -> bool {
    let history = context.history;
    let mut attendances = (history.circumstances.roll_call.iter()).flat_map(|call| &call.servers);
    let mut operations = history.asked.operations.iter();
    let was_served_by_it = |operation: &Operation| history.asked.server(operation) == Some(server);
    attendances.any(|attendance| {
        attendance.server.as_deref() == Some(server)
            && (attendance.read.after || attendance.write.after)
    }) || operations.any(|operation| operation.is_ok() && was_served_by_it(operation))
        || shares_digest(context, server)
}

/// A server outside the cluster stays in the initial state, to which the cluster may return, as a drained queue does.
fn shares_digest(context: &Context, server: &str) -> bool {
    let newcomers = context.plan.newcomers();
    let is_initial = |other: &&str| newcomers.iter().all(|newcomer| newcomer != other);
    let shards = (context.circumstances.digests.iter()).flat_map(|digests| &digests.shards);
    let mut classes = shards
        .filter(|shard| !shard.is_unchanged)
        .flat_map(|shard| shard.classes());
    classes.any(|(digest, servers)| {
        !["", NO_REPLICA].contains(&digest)
            && servers.contains(&server)
            && servers.iter().any(is_initial)
    })
}

/// Whether a client was served while the first server was down or isolated. This needs no response that names its server.
fn has_served_without_founder(context: &Context) -> bool {
    let (history, connectivity) = (context.history, &context.connectivity);
    let Some((founder, others)) = history.header.servers.split_first() else {
        return false;
    };
    let is_out = |client: &str, at_us| {
        let mut peers = others.iter().map(String::as_str).chain([client]);
        connectivity.processes.surely_out(founder, at_us)
            || peers.all(|peer| connectivity.surely_cut(founder, peer, at_us))
    };
    history.asked.operations.iter().any(|operation| {
        let client = history.asked.client(operation);
        operation.is_ok()
            && is_out(client, operation.called_us)
            && is_out(client, operation.returned_us)
    })
}

/// Whether the cluster began with one member, and may have that member alone at the end.
fn may_not_have_grown(context: &Context, added: &[&str]) -> bool {
    context.plan.initial_members() == 1
        && !added.is_empty()
        && !added.iter().any(|server| has_joined(context, server))
        && !has_served_without_founder(context)
}

fn list(servers: &[&str]) -> String {
    sanitize(&servers.join(", ")).to_string()
}

/// Blocks the pass of a run that may have tested a single server. With more initial members, the roll call tells whether new
/// servers must answer.
pub(super) fn doubt(context: &Context) -> Option<Doubt> {
    let added = added_servers(context);
    may_not_have_grown(context, &added).then(|| {
        let text = format!(
            "nothing shows that {} joined: no new server is known to have answered a client, or printed a `digest` of the first server's writes",
            list(&added)
        );
        Doubt::blocking(ReasonCode::JoinUnconfirmed, "settled", text)
    })
}

/// The notes on new servers that the run could not check completely.
pub(super) fn notes(context: &Context) -> Vec<String> {
    let added = added_servers(context);
    if may_not_have_grown(context, &added) {
        return Vec::new();
    }
    let (mut joined, unconfirmed): (Vec<&str>, Vec<&str>) =
        added.iter().partition(|server| has_joined(context, server));
    let mut notes = Vec::new();
    if !unconfirmed.is_empty() {
        notes.push(format!(
            "{} answered no client, so the join was not checked; that needs a `digest` that differs from an empty server's",
            list(&unconfirmed)
        ));
    }
    let roll_call = context.circumstances.roll_call.iter();
    let silent = Vec::from_iter(roll_call.flat_map(|call| call.silent_newcomers()));
    joined.retain(|server| silent.contains(server));
    if context.plan.initial_members() == 1 && !joined.is_empty() {
        notes.push(format!(
            "{} joined, but answered no client after the run; that is correct only if the leader alone answers. To tell, start with two members",
            list(&joined)
        ));
    }
    notes
}
