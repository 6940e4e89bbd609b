//! Lowers `roles`, and the keys of `servers` that give the size and shape of a system without roles.

use std::collections::BTreeMap;

use super::client_spec::read_probe;
use super::commands::read_command;
use super::parts::{LoweredPart, part_marker};
use super::placeholders::{PlaceholderScope, is_free_list_name};
use super::scope::{Implied, UseScope};
use super::server_spec::{REQUIRED_KEYS, ServerSource, read_overrides, reject_per_server_keys};
use crate::fault::Pick;
use crate::name::SHAPES;
use crate::plan::container_values::is_free_name;
use crate::plan::error::suggest_or_list;
use crate::plan::raw::{KeyMap, RawDescription, RawEntry, RawOverrides, entries};
use crate::plan::reader::Reader;
use crate::system::{
    ALL_SERVERS, Command, Description, EmbeddedPart, MAX_SERVERS, Overrides, Role,
};
use crate::units;

/// The keys that a role shares with `servers`, apart from the launch settings.
pub(super) const SIZE_KEYS: [&str; 3] = ["count", "shard_size", "tolerates"];
const ROLE_KEYS: [&str; 7] = [
    "use",
    "part",
    "clients",
    "within",
    "once_ready",
    "leader",
    "position",
];

const EXAMPLE: &str = "roles: {controllers: {count: 3, start: …}, brokers: {count: 3, start: …}}";

/// A role whose size is known, and whose commands are not lowered yet: they may refer to every role.
pub(super) struct DeclaredRole<'a> {
    pub role: Role,
    /// The role's entry and its keys; `None` for a system without roles, and for the roles of a part.
    source: Option<(RawEntry<'a>, KeyMap<'a>)>,
}

/// Reads the names and sizes of the roles, with the plan's resizing, and sets the number of servers.
/// Also returns the parts, renamed for their place in the system.
pub(super) fn declare_roles<'a>(
    reader: &mut Reader,
    raw: &RawDescription<'a>,
    mut parts: Vec<LoweredPart<'a>>,
    scope: UseScope,
    implied: &mut Implied,
) -> (Vec<DeclaredRole<'a>>, Vec<(RawEntry<'a>, EmbeddedPart)>) {
    let mut embedded = Vec::new();
    let shared = raw
        .servers
        .into_iter()
        .flat_map(|servers| entries(servers.value));
    let shared: Vec<(&str, RawEntry)> = shared.filter(|(key, _)| SIZE_KEYS.contains(key)).collect();
    let Some(roles) = raw.roles else {
        let Some((_, first)) = shared.first() else {
            return (Vec::new(), embedded);
        };
        let get = |wanted: &str| Some(shared.iter().find(|(key, _)| *key == wanted)?.1);
        let role = role_size(reader, ALL_SERVERS, *first, &get, scope);
        if let Some(count) = role.count.filter(|_| !scope.has_plan_size) {
            implied.servers = count;
        }
        return (vec![DeclaredRole { role, source: None }], embedded);
    };
    for (key, entry) in &shared {
        let message = format!("`servers` cannot have `{key}` in a system with roles");
        reader.error(entry.key.span, message, "set it in each role");
    }
    let keys = [RawOverrides::KEYS, &SIZE_KEYS, &ROLE_KEYS].concat();
    let mut declared: Vec<DeclaredRole> = Vec::new();
    for (name, entry) in reader.pairs(roles, EXAMPLE) {
        check_role_name(reader, name, entry, raw);
        if let Some(part) = parts.extract_if(.., |part| part.name == name).next() {
            let counts = declared.iter().filter_map(|own| own.role.count);
            let offset = counts.fold(0, u16::saturating_add).min(MAX_SERVERS);
            let part = EmbeddedPart::new(name, offset, part.description, part.serves_clients);
            for role in part.roles.clone() {
                if role.name != name && roles.value.value_of(&role.name).is_some() {
                    let message = format!(
                        "the embedded description has a role `{}`, and that name is taken",
                        role.name
                    );
                    reader.error(entry.key.span, message, "rename the other role");
                }
                declared.push(DeclaredRole { role, source: None });
            }
            embedded.push((entry, part));
            continue;
        }
        let Some(key_map) = reader.key_map(entry.value, "a role", &keys) else {
            continue;
        };
        if key_map.get("count").is_none() && !key_map.meant.contains(&"count") {
            let message = format!("`count` is missing in the role `{name}`");
            let help = "add the number of its servers: count: 3";
            reader.error(entry.key.span, message, help);
        }
        let mut role = role_size(reader, name, entry, &|key| key_map.get(key), scope);
        role.count.get_or_insert(1);
        let source = Some((entry, key_map));
        declared.push(DeclaredRole { role, source });
    }
    let total: u64 = (declared.iter())
        .filter_map(|declared| declared.role.count.map(u64::from))
        .sum();
    if total > u64::from(MAX_SERVERS) {
        let message = format!("the roles have {total} servers");
        let help = format!("one machine runs up to {MAX_SERVERS}");
        reader.error(roles.key.span, message, help);
        declared.iter_mut().for_each(|it| it.role.count = Some(1));
        implied.servers = MAX_SERVERS;
    } else if total > 0 {
        implied.servers = total as u16;
    } else if roles.value.is_map() && entries(roles.value).next().is_none() {
        let help = format!("write {EXAMPLE}");
        reader.error(roles.value.span, "`roles` is empty", help);
    }
    (declared, embedded)
}

fn check_role_name(reader: &mut Reader, name: &str, entry: RawEntry, raw: &RawDescription) {
    let is_keyword = SHAPES.contains(&name)
        || Pick::parse(name).is_some()
        || ["of", "ahead", "shard", "program", "bundled"].contains(&name)
        || !is_free_list_name(&name.replace('-', "_"));
    let mut sidecars = raw.sidecars.into_iter().flat_map(|all| entries(all.value));
    let help = if !is_free_name(name) || !name.starts_with(|ch: char| ch.is_ascii_alphabetic()) {
        "begin with a letter, use letters, digits, `-` and `_`, and do not use the name of a server or a target"
    } else if is_keyword {
        "that word is a fault target or a placeholder; a plural such as `shards` is free"
    } else if sidecars.any(|(sidecar, _)| sidecar == name) {
        "a sidecar has that name"
    } else {
        return;
    };
    let message = format!("invalid role name `{name}`");
    reader.error(entry.key.span, message, help);
}

/// Parses `count`, `shard_size` and `tolerates`.
fn role_size<'a>(
    reader: &mut Reader,
    name: &str,
    owner: RawEntry,
    get: &dyn Fn(&str) -> Option<RawEntry<'a>>,
    scope: UseScope,
) -> Role {
    let stated = get("count").and_then(|count| server_number(reader, count, 1));
    let resized = scope.role_sizes.iter().find(|(role, ..)| role == name);
    let resized = resized.filter(|_| name != ALL_SERVERS).cloned();
    let mut role = Role {
        name: name.to_owned(),
        count: resized.as_ref().map(|(_, count, _)| *count).or(stated),
        shard_size: get("shard_size").and_then(|size| server_number(reader, size, 1)),
        ..Role::default()
    };
    let blamed = resized.map_or(owner.key.span, |(.., span)| span);
    if let (Some(count), Some(size)) = (role.count, role.shard_size)
        && !count.is_multiple_of(size)
    {
        let message = format!("{count} servers cannot be divided into shards of {size}");
        let help = format!(
            "the number counts the servers of all shards: use {}",
            count.next_multiple_of(size)
        );
        reader.error(blamed, message, help);
    }
    if let Some(entry) = get("tolerates") {
        read_tolerance(reader, entry, stated, &mut role);
    }
    role
}

pub(in crate::plan) fn server_number(
    reader: &mut Reader,
    entry: RawEntry,
    min: u16,
) -> Option<u16> {
    let number = reader.whole_number(entry, min.into(), MAX_SERVERS.into())?;
    u16::try_from(number).ok()
}

/// `tolerates: 1`, or `tolerates: {per_shard: 1, total: 2}`.
fn read_tolerance(reader: &mut Reader, entry: RawEntry, count: Option<u16>, role: &mut Role) {
    let mut per_group = Some(entry);
    if entry.value.is_map() {
        let keys = ["per_shard", "total"];
        let Some(raw) = reader.key_map(entry.value, "`tolerates`", &keys) else {
            return;
        };
        if role.shard_size.is_none() {
            let message = "`per_shard` and `total` need `shard_size`";
            let help = "without shards, write a number: tolerates: 1";
            reader.error(entry.value.span, message, help);
        }
        per_group = raw.get("per_shard");
        role.tolerates_total = raw
            .get("total")
            .and_then(|total| server_number(reader, total, 0));
    }
    let max = role.shard_size.or(count).unwrap_or(MAX_SERVERS);
    let number = reader.whole_number(per_group, 0, max.into());
    role.tolerates = number.map(|number| number as u16);
}

/// Lowers the roles' commands. Their launch settings go into `only`.
pub(super) fn read_roles(
    reader: &mut Reader,
    declared: &[DeclaredRole],
    known: &PlaceholderScope,
    only: &mut BTreeMap<String, Overrides>,
) -> Vec<Role> {
    let mut roles = Vec::new();
    for DeclaredRole { role, source } in declared {
        let mut role = role.clone();
        if let Some((_, keys)) = source {
            let serves = reader.parse_scalar(keys.get("clients"), units::boolean);
            role.is_internal = serves == Some(false);
            role.ready_within = reader.positive_duration(keys.get("within"));
            role.once_ready = keys
                .get("once_ready")
                .and_then(|entry| read_command(reader, entry, known));
            role.leader = role_leader(reader, keys.get("leader"), known);
            role.position = (keys.get("position"))
                .and_then(|entry| read_probe(reader, entry, "--position", known));
            role.part = (keys.get("part")).and_then(|entry| part_marker(reader, entry, known));
            if role.count != Some(1) {
                reject_per_server_keys(reader, keys);
            }
            let settings = read_overrides(reader, &RawOverrides::of(keys.clone()), known);
            only.insert(role.name.clone(), settings);
        }
        roles.push(role);
    }
    roles
}

/// A role's leader probe. A built-in probe asks the servers of one shard.
fn role_leader(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    known: &PlaceholderScope,
) -> Option<Command> {
    let entry = entry?;
    let mut command = read_probe(reader, entry, "--who-leads", known)?;
    if command.in_image().is_some() {
        let help =
            "this command runs outside the servers: use a program of this machine, or `speaks`";
        let message = "`exec` needs an image, and this command has none";
        reader.error(entry.key.span, message, help);
    }
    if super::client_spec::uses_builtin(entry) {
        let servers = command.0.last_mut()?;
        *servers = servers.replace("{servers:", "{shard:");
    }
    Some(command)
}

/// Checks that every role can be started, and that clients have a server.
pub(super) fn check_roles(
    reader: &mut Reader,
    declared_roles: &[DeclaredRole],
    description: &Description,
    source: ServerSource,
) {
    let roles = description.roles();
    for (role, declared) in roles.iter().zip(declared_roles) {
        let Some((entry, keys)) = &declared.source else {
            continue;
        };
        let spec = Overrides::from(description.server_spec(&role.name));
        let is_optional = source != ServerSource::Roles || spec.container.image.is_some();
        let [(key, help), _] = REQUIRED_KEYS;
        // A value with errors was reported already.
        let is_written = keys.get(key).is_some() || keys.meant.contains(&key);
        if spec.start.is_none() && !is_written && !is_optional {
            let message = format!("`{key}` is missing in the role `{}`", role.name);
            reader.error(entry.key.span, message, help);
        }
        let mut described = declared_roles.iter().filter(|own| own.source.is_some());
        if described
            .next_back()
            .is_some_and(|last| last.role.name != role.name)
        {
            continue;
        }
        if roles.iter().all(|role| role.is_internal) {
            let help = "remove `clients: false` from the role that clients connect to";
            reader.error(entry.key.span, "no role serves clients", help);
        }
        let counts = description
            .fixed_server_count()
            .zip(description.server_count());
        if let Some((listed, total)) = counts.filter(|(listed, total)| listed != total) {
            let message = format!("the roles have {total} servers, and {listed} are listed");
            let help = "the roles divide the listed servers in order, so their counts must add up";
            reader.error(entry.key.span, message, help);
        }
    }
}

/// Parses the `of` of a list: a role, or `shard` for the node's own shard.
pub(super) fn list_scope(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<String> {
    let name = reader.text(entry)?.trim();
    let roles = known.roles.iter().map(String::as_str);
    let scopes: Vec<&str> = roles.chain(["shard", ALL_SERVERS]).collect();
    if !scopes.contains(&name) {
        let help = suggest_or_list(name, &scopes, "a list can be of");
        let message = format!("unknown role `{name}`");
        reader.error(entry.value.span, message, help);
        return None;
    }
    Some(name.to_owned())
}
