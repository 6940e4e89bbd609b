//! Lowers a description's `workloads`, and what it promises for them: `claims` and `sessions`.

use std::collections::BTreeMap;

use paxosctl_judge::txn::Level;

use super::scope::Implied;
use crate::plan::error::{did_you_mean, suggest_or_list};
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::system::{Claim, ProtocolSpec, SessionScope};
use crate::workload::Model;

pub(super) fn read_workloads(reader: &mut Reader, entry: Option<RawEntry>) -> Vec<Model> {
    let Some(entry) = entry else {
        return Model::ALL.to_vec();
    };
    let mut models = Vec::new();
    for node in reader.texts(entry) {
        if let Some(model) = read_model(reader, node)
            && !models.contains(&model)
        {
            models.push(model);
        }
    }
    if matches!(&entry.value.content, Content::List(nodes) if nodes.is_empty()) {
        let help = "remove the key to allow all workloads";
        reader.error(entry.value.span, "`workloads` is empty", help);
    }
    models
}

/// Parses a workload name.
pub(in crate::plan) fn read_model(reader: &mut Reader, node: &YamlNode) -> Option<Model> {
    let name = node.text().unwrap_or_default().trim();
    let found = crate::workload::named(name);
    if found.is_none() {
        let help = suggest_or_list(
            name,
            &Model::describable().map(Model::as_str).collect::<Vec<_>>(),
            "there are",
        );
        let message = format!("unknown workload `{name}`");
        reader.error(node.span, message, help);
    }
    found
}

/// Parses the claim of a system with these workloads. The claims of transactions are isolation levels.
pub(in crate::plan) fn read_claim(
    reader: &mut Reader,
    entry: RawEntry,
    workloads: &[Model],
    is_maelstrom: bool,
) -> Option<Claim> {
    let name = reader.text(entry)?.trim();
    let known = Claim::all().find(|claim| claim.as_str() == name);
    let found = known.or_else(|| Level::named(name).map(Claim::Isolation));
    // Maelstrom nodes give their levels in `system`, and accept these claims for any workload.
    let is_plain = |claim: &Claim| matches!(claim, Claim::Linearizable | Claim::Durable);
    let fits = |claim: &Claim| {
        let mut workloads = workloads
            .iter()
            .filter(|_| !(is_maelstrom && *claim == Claim::AtLeastOnce));
        workloads.any(|model| claim.applies_to(*model)) || (is_maelstrom && is_plain(claim))
    };
    if let Some(claim) = found.filter(fits) {
        return Some(claim);
    }
    let message = match (found, workloads) {
        (Some(_), [model, ..]) => {
            format!("`{name}` does not apply to the {} workload", model.as_str())
        }
        _ => format!("unknown claim `{name}`"),
    };
    let help = match workloads.iter().all(|model| model.has_transactions()) {
        _ if workloads.iter().all(|model| model.has_fixed_claim()) => {
            "remove `claims`: this workload checks one fixed property".to_owned()
        }
        true => suggest_level(name),
        false if known.is_some() => {
            let others: Vec<&str> = Claim::all().filter(fits).map(Claim::as_str).collect();
            format!("expected one of {}", others.join(", "))
        }
        false => did_you_mean(
            name,
            Claim::all().map(Claim::as_str),
            "write linearizable (each operation takes effect atomically between its invocation \
             and its response) or durable (no acknowledged write is lost)",
        ),
    };
    reader.error(entry.value.span, message, help);
    None
}

/// Parses a description's claims and returns that of its first workload. There is one claim for all workloads that
/// it fits, or a claim per workload; the latter are stored until the plan's workload is known.
pub(super) fn read_claims(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    workloads: &[Model],
    implied: &mut Implied,
) -> Claim {
    const EXAMPLE: &str = "claims: {register: linearizable, set: durable}";
    let Some(entry) = entry else {
        return Claim::default();
    };
    if !entry.value.is_map() {
        return read_claim(reader, entry, workloads, false).unwrap_or_default();
    }
    let mut claims = BTreeMap::new();
    for (name, entry) in reader.pairs(entry, EXAMPLE) {
        let Some(model) = read_model(reader, entry.key) else {
            continue;
        };
        if !workloads.contains(&model) {
            let offered: Vec<&str> = workloads.iter().map(|model| model.as_str()).collect();
            let message = format!("a claim for the {name} workload, which is not in `workloads`");
            let help = format!("`workloads` lists {}", offered.join(", "));
            reader.error(entry.key.span, message, help);
        }
        // After an error use the default, to avoid follow-up errors.
        let claim = read_claim(reader, entry, &[model], false);
        claims.insert(model, claim.unwrap_or_default());
    }
    let first = workloads
        .iter()
        .find_map(|model| claims.get(model))
        .copied();
    implied.workload_claims = Some(claims);
    first.unwrap_or_default()
}

/// Adjusts the claims when a plan overrides PostgreSQL's isolation level, to what its manual promises for that
/// level. MariaDB promises nothing more for transactions across servers.
pub(super) fn claim_isolation(
    protocol: &ProtocolSpec,
    entry: RawEntry,
    requested: &[String],
    implied: &mut Implied,
) {
    if protocol.name != "postgres" {
        return;
    }
    implied.isolation_span = Some(entry.value.span);
    let promised = match requested.first().map(String::as_str) {
        Some("serializable") => "serializable",
        // PostgreSQL implements this as snapshot isolation, which allows write skew.
        Some("repeatable-read") => "snapshot-isolation",
        _ => "read-committed",
    };
    let claims = implied
        .workload_claims
        .iter_mut()
        .flat_map(BTreeMap::values_mut);
    for claim in claims.filter(|claim| matches!(claim, Claim::Isolation(_))) {
        *claim = Level::named(promised).map_or(*claim, Claim::Isolation);
    }
}

/// Parses the scope of a session.
pub(super) fn read_sessions(reader: &mut Reader, entry: RawEntry) -> Option<SessionScope> {
    match reader.text(entry)?.trim() {
        "connection" => Some(SessionScope::Connection),
        "client" => Some(SessionScope::Client),
        other => {
            let help = "a session is scoped to a connection or a client: write sessions: connection or sessions: client";
            let message = format!("`sessions` cannot be `{other}`");
            reader.error(entry.value.span, message, help);
            None
        }
    }
}

/// The hint for an unknown isolation level.
pub(in crate::plan) fn suggest_level(name: &str) -> String {
    let names: Vec<&str> = Level::all().map(Level::name).collect();
    suggest_or_list(name, &names, "expected one of")
}
