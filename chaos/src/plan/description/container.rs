//! Lowers the container keys that accompany `image`, and the sidecar services.

use std::collections::BTreeMap;

use super::commands::read_command;
use super::placeholders::PlaceholderScope;
use super::server_spec::read_overrides;
use crate::plan::container_values::{host_name, is_free_name, path_in_image, read_address};
use crate::plan::error::suggest_or_list;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{RawDescription, RawEntry, RawOverrides, entry_of};
use crate::plan::reader::Reader;
use crate::system::{
    ALL_SERVERS, Command, Container, Description, Mount, MountMode, MountSource, ServerSpec,
    Sidecar, SidecarLifetime, StartCondition, UidMode,
};

pub(super) fn read_container(
    reader: &mut Reader,
    raw: &RawOverrides,
    known: &PlaceholderScope,
) -> Container {
    let mut text = |entry: Option<RawEntry>| Some(reader.text(entry)?.trim().to_owned());
    let (image, user) = (text(raw.image), text(raw.user));
    let volumes = reader.texts(raw.volumes);
    let names = reader.texts(raw.names);
    Container {
        image,
        user,
        entrypoint: raw
            .entrypoint
            .and_then(|entry| match reader.any_text(entry)? {
                "" => Some(Command(Vec::new())),
                _ => read_command(reader, entry, known),
            }),
        volumes: (volumes.into_iter())
            .filter_map(|node| path_in_image(reader, node))
            .collect(),
        mounts: read_mounts(reader, raw.mounts),
        workdir: reader.text(raw.workdir).map(str::to_owned),
        ids: reader.one_of(
            raw.ids,
            &UidMode::NAMES,
            "not a valid value of `ids`",
            "write one or many",
        ),
        hostname: raw
            .hostname
            .and_then(|entry| host_name(reader, entry.value)),
        names: (names.into_iter())
            .filter_map(|node| host_name(reader, node))
            .collect(),
        address: raw.address.and_then(|entry| read_address(reader, entry)),
    }
}

/// Rejects keys that need an image where there is none.
pub(super) fn check_images(reader: &mut Reader, description: &Description, raw: &RawDescription) {
    let leader = description.leader.as_ref().map(|leader| &leader.run);
    for (command, entry) in [
        (leader, raw.leader),
        (Some(&description.client), raw.clients),
    ] {
        if let Some((_, entry)) = command.and_then(Command::in_image).zip(entry) {
            let help =
                "this command runs outside the servers: use a program of this machine, or `speaks`";
            let message = "`exec` needs an image, and this command has none";
            reader.error(entry.key.span, message, help);
        }
    }
    // The shared settings need no image if roles or individually listed servers complete them.
    let is_listed = description.fixed_server_count().is_some();
    let shared = (!is_listed && description.roles().is_empty()).then_some(ALL_SERVERS);
    let nodes = description.only.keys().chain(description.sidecars.keys());
    let nodes = nodes.filter(|node| !is_listed || description.role(node).is_none());
    let mut reported = Vec::new();
    for node in nodes.map(String::as_str).chain(shared) {
        let spec = description.server_spec(node);
        if spec.container.image.is_some() {
            continue;
        }
        for key in keys_that_need_an_image(&spec) {
            let entry = setting_of(node, key, description, raw);
            let Some(entry) = entry.or(raw.servers).or(raw.roles) else {
                continue;
            };
            if !reported.contains(&entry.key.span) {
                reported.push(entry.key.span);
                let help = "add image: redis:7, or remove the key; without an image, programs store their data in {dir}";
                reader.error(entry.key.span, format!("`{key}` needs `image`"), help);
            }
        }
    }
}

fn keys_that_need_an_image(spec: &ServerSpec) -> impl Iterator<Item = &'static str> {
    let Container {
        image: _,
        names: _,
        address: _,
        entrypoint,
        volumes,
        mounts,
        user,
        workdir,
        ids,
        hostname,
    } = &spec.container;
    let keys = [
        ("entrypoint", entrypoint.is_some()),
        ("volumes", !volumes.is_empty()),
        ("mounts", !mounts.is_empty()),
        ("user", user.is_some()),
        ("workdir", workdir.is_some()),
        ("ids", ids.is_some()),
        ("hostname", hostname.is_some()),
        ("post_start", !spec.options.post_start.is_empty()),
        ("extra_hosts", !spec.options.extra_hosts.is_empty()),
    ];
    keys.into_iter()
        .filter_map(|(key, is_set)| is_set.then_some(key))
}

/// The entry from which a node or a role takes a server key.
fn setting_of<'a>(
    node: &str,
    key: &str,
    description: &Description,
    raw: &RawDescription<'a>,
) -> Option<RawEntry<'a>> {
    let role = description.role_of(node).map(|role| role.name);
    let sections = [
        (raw.sidecars, node),
        (raw.only, node),
        (raw.roles, role.as_deref().unwrap_or(node)),
    ];
    let own = sections.map(|(section, name)| entry_of(section?.value, name));
    let mut settings = own.into_iter().chain([raw.servers]).flatten();
    settings.find_map(|settings| entry_of(settings.value, key))
}

/// `{/etc/kv.conf: ./kv.conf, /scripts: "./scripts:ro"}`
fn read_mounts(reader: &mut Reader, entry: Option<RawEntry>) -> BTreeMap<String, Mount> {
    let mut mounts = BTreeMap::new();
    for (_, entry) in reader.pairs(entry, "mounts: {/etc/kv.conf: ./kv.conf}") {
        let (to, from) = (path_in_image(reader, entry.key), reader.text(entry));
        let mut endings = MountMode::SUFFIXES.into_iter();
        let mount = endings.find_map(|(ending, mode)| {
            let from = MountSource::parse(from?.trim().strip_suffix(ending)?);
            Some(Mount { from, mode })
        });
        mounts.extend(to.zip(mount));
    }
    mounts
}

/// `after: {s1: ready, db: started}`
pub(super) fn read_waits_for(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> BTreeMap<String, StartCondition> {
    let mut all = BTreeMap::new();
    for (name, entry) in reader.pairs(entry, "after: {s1: ready}") {
        let services = known.services.iter().chain(&known.roles);
        let services: Vec<&str> = services.map(String::as_str).collect();
        if !services.contains(&name) && !NodeNames::of_servers(known.servers).is_server(name) {
            let help = suggest_or_list(name, &services, "the nodes are s1, s2, … and");
            reader.error(entry.key.span, format!("unknown node `{name}`"), help);
        }
        let help = "write started or ready";
        let until = reader.one_of(entry, &StartCondition::NAMES, "not a start condition", help);
        all.extend(until.map(|until| (name.to_owned(), until)));
    }
    all
}

/// Merges the sidecars of `beside` into the existing services.
pub(super) fn read_services(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    known: &PlaceholderScope,
    all: &mut BTreeMap<String, Sidecar>,
) {
    let keys = [RawOverrides::KEYS, &["runs"]].concat();
    for (name, entry) in reader.pairs(entry, "beside: {init: {image: …, runs: once}}") {
        if !is_free_name(name) {
            let help = "use letters, digits, `-` and `_`, and not the name of a server or a client";
            let message = format!("invalid sidecar name `{name}`");
            reader.error(entry.key.span, message, help);
        }
        let section = "an entry of `beside`";
        let Some(key_map) = reader.key_map(entry.value, section, &keys) else {
            continue;
        };
        let (problem, help) = ("not a valid value of `runs`", "write once or always");
        let runs = reader.one_of(key_map.get("runs"), &SidecarLifetime::NAMES, problem, help);
        let changes = read_overrides(reader, &RawOverrides::of(key_map), known);
        let service = all.entry(name.to_owned()).or_default();
        service.settings.merge(changes);
        service.runs = runs.or(service.runs);
        if service.settings.start.is_none() && service.settings.container.image.is_none() {
            let message = format!("`{name}` has neither `image` nor `start`");
            let help = "add an image or a start command";
            reader.error(entry.key.span, message, help);
        }
    }
}
