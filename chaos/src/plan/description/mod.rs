//! Lowers system descriptions: how servers are run and how clients reach them.
//!
//! A description knows nothing of its plan but a [`UseScope`], and tells it nothing but what is [`Implied`].

mod access_overrides;
mod claims;
mod client_access;
mod client_spec;
mod command_client;
mod commands;
mod container;
mod derived;
mod events;
mod lookup;
mod merge;
mod node_options;
mod operator;
mod parts;
mod placeholders;
mod program_overrides;
mod releases;
mod roles;
mod scope;
mod server_spec;
mod shorthands;
mod support;
mod survives;
mod test_commands;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use access_overrides::check_access_keys;
use claims::{read_claims, read_sessions, read_workloads};
use client_access::read_client_access;
use client_spec::{client_command, protocol_and_port, read_probe};
use command_client::limit_to_commands;
use commands::{read_command, read_template};
use container::{check_images, read_services};
use derived::derived_description;
use operator::{operator_actions, read_digest};
use parts::{embed_parts, read_parts};
use placeholders::{PlaceholderScope, TemplateKind, is_free_list_name};
use releases::read_previous;
use roles::{DeclaredRole, check_roles, declare_roles, list_scope, read_roles};
use server_spec::{ServerSource, read_only, server_spec};
use support::read_support;
use survives::read_survives;
use test_commands::test_commands;

use crate::name::parse_title;
use crate::plan::compose::{ComposeNodes, is_compose, read_compose, refuse_compose};
use crate::plan::error::SourceSpan;
use crate::plan::files::{absolute, dir_of};
use crate::plan::header::{name_from_path, parse_name, read_version};
use crate::plan::node_names::MAX_SERVERS;
use crate::plan::raw::{RawCrash, RawDescription, RawEntry, RawList, entries, is_a_plan};
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::system::{
    ALL_SERVERS, Command, CrashSettings, DependencyOrder, Description, LeaderProbe, ListScope,
    ListTemplate, Overrides, RequiredProgram, ServerSpec,
};

pub(super) use claims::{read_claim, read_model, suggest_level};
pub(super) use derived::is_merged_key;
pub(super) use events::{file_activity, read_events};
pub(super) use lookup::{CHAT, is_file, named_system};
pub(super) use releases::{NO_IMAGE, read_variables};
pub(super) use roles::server_number;
pub(super) use scope::{Implied, Origin, UseScope};
pub use shorthands::{absolute_image, add_arguments};
pub(super) use shorthands::{read_program, reject_unmarked, resolve_image};
pub(super) use test_commands::IN_IMAGES;

/// Lowers a description file that no plan uses, so that it may name any server.
pub(super) fn standalone_description(
    reader: &mut Reader,
    root: &YamlNode,
    path: &Path,
    is_built_in: bool,
) -> Option<Description> {
    let origin = Origin::file(path, is_built_in);
    let implied = &mut Implied::assuming(MAX_SERVERS as u16);
    read_description(reader, root, &origin, UseScope::default(), implied)
}

/// Lowers a whole description.
pub(super) fn read_description(
    reader: &mut Reader,
    root: &YamlNode,
    origin: &Origin,
    scope: UseScope,
    implied: &mut Implied,
) -> Option<Description> {
    if root.value_of("use").is_some() {
        return derived_description(reader, root, origin, scope, implied);
    }
    let start = root.span.first_character();
    check_is_description(reader, root, origin)?;
    let raw = RawDescription::read(root, &mut reader.errors)?;
    if (origin.is_file || raw.version.is_some()) && !raw.is_meant("version") {
        read_version(reader, raw.version, start, "description");
    }
    let name = match raw.name {
        Some(name) => parse_name(reader, name, "a system", parse_title),
        None => name_from_path(origin.path, "system"),
    };
    let here = read_here(reader, raw.here, origin);
    let composed = read_compose(reader, &raw, &here);
    let is_composed = composed.is_some();
    let ComposeNodes {
        servers: mut only,
        mut sidecars,
    } = composed.unwrap_or_default();
    let parts = read_parts(reader, &raw, &here, scope, implied)?;
    let (declared, parts) = declare_roles(reader, &raw, parts, scope, implied);
    let known = placeholder_scope(&raw, &declared, sidecars.keys(), implied.servers, scope);
    let (lists, list_scopes) = read_lists(reader, raw.lists, &known);
    let (servers, source) = launch_settings(reader, &raw, &known, &mut only, start);
    let roles = read_roles(reader, &declared, &known, &mut only);
    // If the Compose file has errors, its services are unknown.
    let own_sidecars = raw.sidecars.filter(|_| is_composed);
    read_services(reader, own_sidecars, &known, &mut sidecars);
    let client = client_program(reader, &raw, &known);
    let access = raw
        .clients
        .map(|clients| read_client_access(reader, clients, &known));
    let once_ready = raw
        .once_ready
        .and_then(|entry| read_command(reader, entry, &known));
    let leader = raw
        .leader
        .and_then(|entry| read_probe(reader, entry, "--who-leads", &known));
    let position = raw
        .position
        .and_then(|entry| read_probe(reader, entry, "--position", &known));
    let workloads = read_workloads(reader, raw.workloads);
    let claims = read_claims(reader, raw.claims, &workloads, implied);
    let about = reader.text(raw.about).unwrap_or_default();
    let mut description = Description {
        used: None,
        name,
        about: about.split_whitespace().collect::<Vec<_>>().join(" "),
        here,
        needs: Vec::new(),
        servers: servers?,
        server_groups: roles,
        only,
        sidecars,
        lists,
        list_scopes,
        once_ready,
        leader: leader.map(|run| LeaderProbe { run }),
        position,
        steps: BTreeMap::new(),
        operator: Default::default(),
        client: client?,
        client_access: access.unwrap_or_default(),
        commands: Default::default(),
        workloads,
        claims,
        survives: Default::default(),
        events: Default::default(),
        previous: None,
        supports: read_support(reader, raw.supports).unwrap_or_default(),
        crash: raw
            .crash
            .and_then(|entry| read_crash(reader, entry, CrashSettings::default()))
            .unwrap_or_default(),
        sessions: raw
            .sessions
            .and_then(|entry| read_sessions(reader, entry))
            .unwrap_or_default(),
        maelstrom: None,
    };
    test_commands(reader, &raw, &known, &mut description, scope, implied);
    operator_actions(reader, raw.steps, &known, &mut description);
    description.operator.digest = raw
        .digest
        .and_then(|entry| read_digest(reader, entry, &known, &description));
    if let Some(counted) = description.fixed_server_count() {
        description.crash.servers = counted;
    }
    if let Some(clients) = raw.clients {
        check_access_keys(reader, clients, &description);
        limit_to_commands(reader, clients, &mut description);
    }
    read_survives(reader, raw.survives, &mut description);
    description.events = read_events(reader, raw.events, None, None, &Default::default(), None);
    description.needs = read_needs(reader, raw.needs, &description.here);
    embed_parts(reader, &declared, parts, &known, &mut description);
    check_roles(reader, &declared, &description, source);
    let events = &mut description.events;
    let listed = read_events(reader, None, raw.require, raw.forbid, events, None);
    events.required.extend(listed.required);
    events.forbidden.extend(listed.forbidden);
    if let Some(entry) = raw.previous {
        description.previous = read_previous(reader, entry, &description, &known);
    }
    check_images(reader, &description, &raw);
    description.share_options();
    description.add_needs();
    let nodes = raw.roles.or(raw.only).or(raw.servers);
    check_start_cycles(reader, &description, nodes, implied.servers);
    is_composed.then_some(description)
}

/// Rejects a file that is empty, a plan or a Compose file.
fn check_is_description(reader: &mut Reader, root: &YamlNode, origin: &Origin) -> Option<()> {
    let start = root.span.first_character();
    if root.content == Content::Empty {
        let help = "begin with version: 1 and servers: {start: \"./kv --listen {ip}:7000\", ready: {tcp: 7000}}";
        reader.error(root.span, "the description is empty", help);
        return None;
    }
    if origin.is_file && is_a_plan(root) {
        let message = "this is a plan, not a system description";
        let help = "`paxosctl validate` checks plans; the plan's `system` key names its system description";
        reader.error(start, message, help);
        return None;
    }
    if is_compose(root) {
        refuse_compose(reader, start, origin.path, "the description of a system");
        return None;
    }
    Some(())
}

/// The names that the description's templates can refer to. `composed` are the sidecars of its Compose file.
fn placeholder_scope<'a>(
    raw: &RawDescription,
    declared: &[DeclaredRole],
    composed: impl Iterator<Item = &'a String>,
    servers: u16,
    scope: UseScope,
) -> PlaceholderScope {
    let mut services = map_keys(raw.sidecars);
    services.extend(composed.cloned());
    let mut roles = map_keys(raw.roles);
    let of_parts = declared.iter().filter(|own| own.role.part.is_some());
    for role in (of_parts.map(|own| &own.role.name)).chain(scope.outer_roles) {
        if !roles.contains(role) {
            roles.push(role.clone());
        }
    }
    PlaceholderScope {
        lists: map_keys(raw.lists),
        services,
        servers,
        roles,
        shards: declared
            .iter()
            .flat_map(|own| own.role.shard_names(servers))
            .collect(),
        is_structured: declared.iter().any(|it| it.role.is_structured()),
        port: raw.clients.and_then(|clients| protocol_and_port(clients)),
    }
}

/// Lowers `servers`, and merges the description's `only` into `only`, which holds the servers of its Compose file.
fn launch_settings(
    reader: &mut Reader,
    raw: &RawDescription,
    placeholders: &PlaceholderScope,
    only: &mut BTreeMap<String, Overrides>,
    start: SourceSpan,
) -> (Option<ServerSpec>, ServerSource) {
    let overrides = read_only(reader, raw.only, placeholders);
    let has_image = |changes: &Overrides| changes.container.image.is_some();
    let source = match raw.compose {
        Some(_) => ServerSource::Compose,
        None if !overrides.is_empty() && overrides.values().all(has_image) => ServerSource::Only,
        None if raw.roles.is_some() => ServerSource::Roles,
        None => ServerSource::Servers,
    };
    let mut servers = match raw.servers {
        Some(servers) => server_spec(reader, servers, placeholders, source),
        None if raw.is_meant("servers") || source == ServerSource::Compose => None,
        None if raw.is_embedded() => Some(test_commands::idle_server()),
        None if source != ServerSource::Servers => Some(ServerSpec::from_overrides(
            Overrides::default(),
            server_spec::DEFAULT_READY_TIMEOUT,
        )),
        None => {
            let help = "add a start command and a readiness condition: servers: {start: \"./kv \
                        --listen {ip}:7000\", ready: {tcp: 7000}}";
            reader.error(start, "`servers` is missing", help);
            None
        }
    };
    if let Some(all) = servers.as_mut().filter(|_| source == ServerSource::Compose) {
        // The description's settings for all servers override the Compose file.
        let mut rest = ServerSpec::from_overrides(Overrides::default(), all.ready_within);
        // Clients get these variables too, as without Compose, except those that refer to an image's files.
        let shared = all
            .env
            .iter()
            .filter(|(name, _)| *name != "PATH" && !name.starts_with("LD_"));
        rest.env = shared
            .map(|(name, text)| (name.to_owned(), text.to_owned()))
            .collect();
        let all = Overrides::from(std::mem::replace(all, rest));
        only.values_mut()
            .for_each(|server| server.merge(all.clone()));
    }
    for (server, changes) in overrides {
        if source != ServerSource::Compose || only.contains_key(&server) {
            only.entry(server).or_default().merge(changes);
        }
    }
    (servers, source)
}

/// Lowers the command of `clients`. It is empty in a system without clients.
fn client_program(
    reader: &mut Reader,
    raw: &RawDescription,
    placeholders: &PlaceholderScope,
) -> Option<Command> {
    match raw.clients {
        Some(RawEntry { key, value }) => {
            let value = &client_access::without_access_keys(value);
            client_command(reader, RawEntry { key, value }, placeholders)
        }
        None if raw.is_meant("clients") => None,
        None => Some(Command(Vec::new())),
    }
}

/// Parses the settings for crash testing; omitted keys keep their current values.
fn read_crash(
    reader: &mut Reader,
    entry: RawEntry,
    defaults: CrashSettings,
) -> Option<CrashSettings> {
    let raw = RawCrash::read(entry.value, &mut reader.errors)?;
    let servers = reader.whole_number(raw.servers, 1, MAX_SERVERS);
    Some(CrashSettings {
        servers: servers.map_or(defaults.servers, |servers| servers as u16),
        may_lose: reader.duration(raw.may_lose).unwrap_or(defaults.may_lose),
    })
}

/// The base directory: `here` if given, otherwise the description's directory.
fn read_here(reader: &mut Reader, entry: Option<RawEntry>, origin: &Origin) -> PathBuf {
    let dir = dir_of(origin.path);
    match reader.text(entry) {
        Some(here) => absolute(&dir.join(here)),
        None if origin.is_built_in => PathBuf::from("/"),
        None => absolute(dir),
    }
}

/// `here` is the directory that `{here}` means in an install command.
fn read_needs(reader: &mut Reader, entry: Option<RawEntry>, here: &Path) -> Vec<RequiredProgram> {
    const EXAMPLE: &str = "needs: {etcd: \"sudo apt install etcd-server\"}";
    let Some(entry) = entry else {
        return Vec::new();
    };
    if !entry.value.is_map() {
        let programs = reader.texts(entry).into_iter();
        let programs = programs.filter_map(YamlNode::text).map(str::to_owned);
        let need = |program| RequiredProgram {
            program,
            install: None,
        };
        return programs.map(need).collect();
    }
    let mut needs = Vec::new();
    for (name, entry) in reader.pairs(entry, EXAMPLE) {
        // An empty value means that there is no install command.
        if let Some(install) = reader.any_text(entry) {
            let install = install.trim().replace("{here}", &quote_path(here));
            needs.push(RequiredProgram {
                program: name.to_owned(),
                install: Some(install).filter(|install| !install.is_empty()),
            });
        }
    }
    needs
}

fn read_lists(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    placeholders: &PlaceholderScope,
) -> (BTreeMap<String, ListTemplate>, BTreeMap<String, ListScope>) {
    const EXAMPLE: &str = "lists: {peers: {each: \"{name}=http://{ip}:2380\", join: \",\"}}";
    let (mut lists, mut scopes) = (BTreeMap::new(), BTreeMap::new());
    for (name, entry) in reader.pairs(entry, EXAMPLE) {
        if !is_free_list_name(name) {
            let message = format!("invalid list name `{name}`");
            let help = "use letters, digits and `_`, and not the name of a built-in placeholder";
            reader.error(entry.key.span, message, help);
        }
        let Some(raw) = RawList::read(entry.value, &mut reader.errors) else {
            continue;
        };
        let scope = ListScope {
            members: reader.is_set(raw.members),
            of: (raw.of.and_then(|of| list_scope(reader, of, placeholders)))
                .filter(|of| of != ALL_SERVERS),
            per_shard: raw.per.is_some_and(|per| {
                let units = [("server", false), ("shard", true)];
                reader.one_of(per, &units, "not a value of `per`", "write server or shard")
                    == Some(true)
            }),
        };
        if scope != ListScope::default() {
            scopes.insert(name.to_owned(), scope);
        }
        let Some(each) = raw.each else {
            if !raw.is_meant("each") {
                let message = format!("`each` is missing in the list `{name}`");
                let help = format!("add the text for each server: {EXAMPLE}");
                reader.error(entry.key.span, message, help);
            }
            continue;
        };
        let each = read_template(reader, each, placeholders, TemplateKind::Command);
        let join = match raw.join {
            Some(join) => reader.any_text(join),
            None => Some(","),
        };
        if let (Some(each), Some(join)) = (each, join) {
            let join = join.to_owned();
            lists.insert(name.to_owned(), ListTemplate { each, join });
        }
    }
    (lists, scopes)
}

/// Rejects cyclic start dependencies.
fn check_start_cycles(
    reader: &mut Reader,
    description: &Description,
    entry: Option<RawEntry>,
    servers: u16,
) {
    let order = DependencyOrder::new(description, servers);
    if let (Some(server), Some(entry)) = (order.cycle(), entry) {
        let message = format!("{server} is part of a cycle of start dependencies");
        let help = "remove `after` from one node of the cycle";
        reader.error(entry.key.span, message, help);
    }
}

/// A path as one word for a shell.
fn quote_path(path: &Path) -> String {
    crate::plan::shell::join_words(&[path.display().to_string()])
}

/// The keys of a map.
fn map_keys(entry: Option<RawEntry>) -> Vec<String> {
    let entries = entry.into_iter().flat_map(|entry| entries(entry.value));
    entries.map(|(name, _)| name.to_owned()).collect()
}

#[cfg(test)]
pub(crate) mod roles_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod use_tests;
