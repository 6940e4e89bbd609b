//! Lowers the roles that have `use`. Each such *part* is lowered as a system of its own, and then embedded.

use std::path::Path;

use super::client_access::{self, read_client_access};
use super::commands::read_command;
use super::derived::{Merged, lower_merged, merge_used};
use super::map_keys;
use super::operator::action_role;
use super::placeholders::PlaceholderScope;
use super::roles::{DeclaredRole, SIZE_KEYS};
use super::scope::{Implied, UseScope};
use super::server_spec::read_overrides;
use crate::plan::raw::{RawDescription, RawEntry, RawOverrides, entries, entry_of};
use crate::plan::reader::Reader;
use crate::plan::yaml::YamlNode;
use crate::system::{Description, EmbeddedPart, Part, StartCondition, part_role};
use crate::units;

/// The keys that say how a whole system is tested. A part does not inherit them, and a role cannot have them.
const TEST_KEYS: [&str; 7] = [
    "workloads",
    "claims",
    "load",
    "templates",
    "supports",
    "sessions",
    "digest",
];
/// Server keys that are also shorthands, which add to what all servers of the part have.
const SHORTHANDS: [&str; 3] = ["env", "files", "image"];

/// A role with `use`.
pub(super) struct LoweredPart<'a> {
    pub name: &'a str,
    pub description: Description,
    /// Whether clients use its servers.
    pub serves_clients: bool,
}

fn is_part(role: &YamlNode) -> bool {
    role.value_of("use").is_some()
}

/// The role of a description that takes the name of the part: the first that serves clients.
fn main_role(root: &YamlNode) -> Option<String> {
    let roles = entries(root.value_of("roles")?);
    let main = roles.min_by_key(|(_, role)| {
        let serves = role.value.value_of("clients").and_then(YamlNode::boolean);
        !serves.unwrap_or(!is_part(role.value))
    });
    main.map(|(name, _)| name.to_owned())
}

/// Puts server keys into a role of a description, or else into its `servers`.
fn at_role(role: Option<&str>, keys: YamlNode) -> YamlNode {
    match role {
        Some(role) => YamlNode::single("roles", YamlNode::single(role, keys)),
        None => YamlNode::single("servers", keys),
    }
}

/// Lowers each role that has `use`. `None` if one cannot be lowered, so that its roles are unknown.
pub(super) fn read_parts<'a>(
    reader: &mut Reader,
    raw: &RawDescription<'a>,
    here: &Path,
    scope: UseScope,
    implied: &mut Implied,
) -> Option<Vec<LoweredPart<'a>>> {
    let roles = Vec::from_iter(raw.roles.iter().flat_map(|roles| entries(roles.value)));
    let has_own_roles = roles.iter().any(|(_, role)| !is_part(role.value));
    let outer_roles = map_keys(raw.roles);
    let mut parts = Vec::new();
    for (name, entry) in roles.into_iter().filter(|(_, role)| is_part(role.value)) {
        let used = entry_of(entry.value, "use")?;
        let merged = merge_used(reader, used, &here.join("system.yaml"), Some(here), scope)?;
        let merged = apply_role(reader, name, entry, merged, scope);
        // `apply_role` has put the plan's sizes into the YAML. A part has no claims of its own.
        let part_scope = UseScope {
            outer_roles: &outer_roles,
            depth: scope.depth + 1,
            ..UseScope::default()
        };
        let mut own = Implied::assuming(implied.servers);
        let lowered = lower_merged(reader, merged, part_scope, &mut own);
        implied.isolation_span = own.isolation_span.or(implied.isolation_span);
        implied.ttl_span = implied.ttl_span.or(own.ttl_span);
        let description = lowered?;
        if raw.compose.is_some() || description.fixed_server_count().is_some() {
            let message =
                "a role with `use` cannot be combined with servers that are listed one by one";
            let help =
                "add the service to the Compose file, or describe its servers under `servers`";
            reader.error(used.value.span, message, help);
            return None;
        }
        let serves = entry_of(entry.value, "clients").filter(|entry| !entry.value.is_map());
        let serves = reader.parse_scalar(serves, units::boolean);
        parts.push(LoweredPart {
            name,
            description,
            serves_clients: serves.unwrap_or(!has_own_roles),
        });
    }
    Some(parts)
}

/// Applies a role's keys to the description that it uses. The plan's resizing of roles comes last.
fn apply_role(
    reader: &mut Reader,
    name: &str,
    entry: RawEntry,
    mut merged: Merged,
    scope: UseScope,
) -> Merged {
    let mut keys = entry.value.clone();
    // These two keys relate the part to the rest of the system.
    keys.take_entries(|key, value| key == "after" || (key == "clients" && !value.is_map()));
    for (key, entry) in entries(&keys.take_entries(|key, _| TEST_KEYS.contains(&key))) {
        let message = format!("a role cannot have `{key}`");
        let help = "it applies to the whole system: move it to the top level";
        reader.error(entry.key.span, message, help);
    }
    let inherited = &mut merged.root;
    inherited.take_entries(|key, _| ["load", "templates", "setup", "checks"].contains(&key));
    let main = main_role(inherited);
    let servers = inherited.value_of("servers");
    let stated = ["count", "shard_size"].map(|key| servers?.value_of(key));
    let count = stated.into_iter().flatten().next().cloned();
    if main.is_none() {
        let count = count.unwrap_or(YamlNode::string("1", entry.key.span));
        merged.extend(at_role(None, YamlNode::single("count", count)));
    }
    let server_keys = keys.take_entries(|key, _| {
        let is_server_key = RawOverrides::KEYS.contains(&key) || SIZE_KEYS.contains(&key);
        (is_server_key || key == "within") && !SHORTHANDS.contains(&key)
    });
    merged.extend(keys);
    merged.extend(at_role(main.as_deref(), server_keys));
    let roles = map_keys(entry_of(&merged.root, "roles"));
    let roles = roles.iter().map(|role| Some(role.as_str()));
    for role in roles.chain(main.is_none().then_some(None)) {
        let embedded = part_role(name, role.filter(|_| role != main.as_deref()));
        if let Some((_, count, span)) = scope.role_sizes.iter().find(|(role, ..)| *role == embedded)
        {
            let count = YamlNode::string(count.to_string(), *span);
            merged.extend(at_role(role, YamlNode::single("count", count)));
        }
    }
    merged
}

/// Adds the parts to a description, and makes its own roles wait for them.
pub(super) fn embed_parts(
    reader: &mut Reader,
    declared: &[DeclaredRole],
    parts: Vec<(RawEntry, EmbeddedPart)>,
    known: &PlaceholderScope,
    description: &mut Description,
) {
    let part_roles = parts.iter().flat_map(|(_, part)| &part.roles);
    let part_roles = Vec::from_iter(part_roles.map(|role| role.name.clone()));
    let mut are_parts_first = true;
    let mut embedded = Vec::new();
    for (entry, mut part) in parts {
        let mut role = entry.value.clone();
        let after = role.take_entries(|key, _| key == "after");
        if let Some(raw) = RawOverrides::read(&after, &mut reader.errors) {
            let own = read_overrides(reader, &raw, known);
            let mut awaited = own.waits_for;
            awaited.extend(own.after.map(|node| (node, StartCondition::Ready)));
            are_parts_first &= awaited.keys().all(|node| part_roles.contains(node));
            part.wait_for(&awaited);
        }
        if let Some(sidecar) = part.conflicting_sidecar(description, &embedded) {
            let message = format!(
                "the embedded description has a sidecar `{sidecar}`, and that name is taken"
            );
            reader.error(entry.key.span, message, "rename one of the two");
        }
        embedded.push(part);
    }
    let own_roles = declared.iter().filter(|own| own.role.part.is_none());
    for DeclaredRole { role, .. } in own_roles.filter(|_| !embedded.is_empty()) {
        let spec = description.server_spec(&role.name);
        let own = description.only.entry(role.name.clone()).or_default();
        if are_parts_first && spec.dependencies().next().is_none() {
            let ready = |role: &String| (role.clone(), StartCondition::Ready);
            own.waits_for = part_roles.iter().map(ready).collect();
        }
    }
    description.embed(embedded);
}

/// Lowers `part`, which marks the roles of a part in a description that paxosctl has written out.
pub(super) fn part_marker(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<Part> {
    let keys = [&["first", "once_ready"][..], &client_access::ACCESS_KEYS].concat();
    let keys = reader.key_map(entry.value, "`part`", &keys)?;
    let Some(first) = keys.get("first") else {
        let help = "to embed a description as the role, write use: postgres";
        let message = "`first` is missing in `part`";
        reader.error(entry.key.span, message, help);
        return None;
    };
    Some(Part {
        first: action_role(reader, first, known)?,
        once_ready: (keys.get("once_ready")).and_then(|entry| read_command(reader, entry, known)),
        access: read_client_access(reader, entry, known),
    })
}
