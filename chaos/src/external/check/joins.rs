//! Looks for evidence that new servers have joined, where the roll call demands no answer of them.
//!
//! A command that succeeds and a readiness probe that passes are no evidence: both also occur if the server runs outside the
//! cluster. Silence is no violation either, because some systems serve only through their leader.
//!
//! A join is *confirmed* if the new server has the cluster's state, or if clients are served without the first server, during the run
//! or after it. An answer does not confirm it, because a server outside the cluster may forward requests.

use paxosctl_judge::workloads::Operation;
use paxosctl_text::sanitize;

use super::context::Context;
use crate::check::{EvidenceGap, Relevance};
use crate::saved::record::Service;
use crate::saved::result::{CheckId, ReasonCode};

const CHANGED_DIGEST: &str = "a `digest` that ends up different from an empty server's";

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

/// The leader probe is no answer, because a server outside the cluster may lead a cluster of its own.
fn has_answered(context: &Context, server: &str) -> bool {
    let history = context.history;
    let mut attendances = (history.circumstances.roll_call.iter()).flat_map(|call| &call.servers);
    let mut operations = history.asked.operations.iter();
    let was_served_by_it = |operation: &Operation| history.asked.server(operation) == Some(server);
    attendances.any(|attendance| {
        attendance.server.as_deref() == Some(server)
            && (attendance.read.after || attendance.write.after)
    }) || operations.any(|operation| operation.is_ok() && was_served_by_it(operation))
}

fn shares_digest(context: &Context, server: &str) -> bool {
    let mut digests = context.circumstances.digests.iter();
    digests.any(|digests| digests.confirm_join(server, &context.plan.newcomers()))
}

/// Whether the first server was down, or cut off from all other servers.
fn is_founder_out(context: &Context, at_us: u64) -> bool {
    let (servers, connectivity) = (&context.history.header.servers, &context.connectivity);
    servers.split_first().is_some_and(|(founder, others)| {
        connectivity.processes.surely_out(founder, at_us)
            || (others.iter()).all(|peer| connectivity.surely_cut(founder, peer, at_us))
    })
}

/// Whether a client was served while it could not reach the first server. This needs no response that names its server.
fn has_served_without_founder(context: &Context) -> bool {
    let (history, connectivity) = (context.history, &context.connectivity);
    let Some(founder) = history.header.servers.first() else {
        return false;
    };
    let is_out = |client: &str, at_us| {
        is_founder_out(context, at_us)
            && (connectivity.processes.surely_out(founder, at_us)
                || connectivity.surely_cut(founder, client, at_us))
    };
    history.asked.operations.iter().any(|operation| {
        let client = history.asked.client(operation);
        operation.is_ok()
            && is_out(client, operation.called_us)
            && is_out(client, operation.returned_us)
    })
}

/// Whether a cluster that began with one member is known to have grown. `None` if it began with several, or got no new server.
fn is_growth_confirmed(context: &Context, added: &[&str]) -> Option<bool> {
    (context.plan.initial_members() == 1 && !added.is_empty()).then(|| {
        added.iter().any(|server| shares_digest(context, server))
            || takeover(context) == Some(true)
            || has_served_without_founder(context)
    })
}

/// Whether the new servers answered when the first was killed after the run, if it was.
fn takeover(context: &Context) -> Option<bool> {
    let mut retries = super::services::retries(context);
    retries.find_map(|(_, retries)| {
        (retries.service == Service::Takeover).then_some(retries.has_recovered)
    })
}

fn list(servers: &[&str]) -> String {
    sanitize(&servers.join(", ")).to_string()
}

/// The gap of a run that may have tested a single server. With more initial members, the roll call tells whether new
/// servers must answer.
pub(super) fn gap(context: &Context) -> Option<EvidenceGap> {
    let added = added_servers(context);
    if is_growth_confirmed(context, &added)? {
        return None;
    }
    let lack = match takeover(context) {
        Some(_) => "served a client after the first server was killed",
        None if added.iter().any(|server| has_answered(context, server)) => {
            "served a client while the first server was out"
        }
        None => "answered a client",
    };
    let text = format!(
        "nothing shows that {} joined: no new server is known to have {lack}, or printed a `digest` of the first server's writes",
        list(&added)
    );
    Some(EvidenceGap {
        check: CheckId::Settled,
        reason: ReasonCode::JoinUnconfirmed,
        text,
        relevance: Relevance::Always,
    })
}

/// The notes on new servers that the run could not check completely.
pub(super) fn notes(context: &Context) -> Vec<String> {
    let added = added_servers(context);
    let is_confirmed = is_growth_confirmed(context, &added);
    if is_confirmed == Some(false) {
        return Vec::new();
    }
    let (mut joined, others): (Vec<&str>, Vec<&str>) = added
        .iter()
        .partition(|server| shares_digest(context, server));
    let (answering, unknown): (Vec<&str>, Vec<&str>) = others
        .iter()
        .partition(|server| has_answered(context, server));
    let mut notes = Vec::new();
    if is_confirmed.is_none() && !answering.is_empty() {
        notes.push(format!(
            "the join of {} is not confirmed, because a server outside the cluster may forward requests; that needs {CHANGED_DIGEST}",
            list(&answering)
        ));
    }
    if !unknown.is_empty() {
        notes.push(format!(
            "no answer is known to have come from {}; to confirm each join, a run needs {CHANGED_DIGEST}",
            list(&unknown)
        ));
    }
    joined.extend(answering);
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
