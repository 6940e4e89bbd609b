//! Lowers the server launch specification and its per-server overrides.

use std::collections::BTreeMap;
use std::path::{Component, Path};
use std::time::Duration;

use super::client_spec::{read_probe, uses_builtin};
use super::commands::{command_list, read_command, read_processes, read_template};
use super::container::{read_container, read_waits_for};
use super::node_options::node_options;
use super::placeholders::{PlaceholderScope, TemplateKind};
use super::roles::SIZE_KEYS;
use crate::plan::error::suggest_or_list;
use crate::plan::node_names::{NodeNames, read_server};
use crate::plan::raw::{KeyMap, RawEntry, RawHttp, RawOverrides, add_unknown_key, map_entries};
use crate::plan::reader::Reader;
use crate::plan::yaml::Content;
use crate::system::{
    FileTemplate, HttpProbe, NodeOptions, Overrides, ReadinessProbe, ServerSpec, StopSignal,
};

/// Default time for a server to become ready.
pub(super) const DEFAULT_READY_TIMEOUT: Duration = Duration::from_secs(60);

/// The required keys of `servers`, each with the hint for when it is missing.
pub(super) const REQUIRED_KEYS: [(&str, &str); 2] = [
    (
        "start",
        "add the command that starts a server: start: \"./kv --listen {ip}:7000\"",
    ),
    (
        "ready",
        "add a readiness condition: ready: {tcp: 7000}, {http: {port: 8080, path: /health}}, \
         {prints: \"ready\"} or {run: \"./kv ping {ip}\"}",
    ),
];

/// The part of a description that defines how the servers are run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ServerSource {
    Servers,
    /// Each role completes the settings of `servers`.
    Roles,
    /// `only` gives each server an image.
    Only,
    /// A Compose file; `servers` selects among its services.
    Compose,
}

pub(super) fn server_spec(
    reader: &mut Reader,
    entry: RawEntry,
    placeholders: &PlaceholderScope,
    source: ServerSource,
) -> Option<ServerSpec> {
    let default_timeout = match source {
        ServerSource::Compose => 2 * DEFAULT_READY_TIMEOUT,
        ServerSource::Servers | ServerSource::Roles | ServerSource::Only => DEFAULT_READY_TIMEOUT,
    };
    if source == ServerSource::Compose && !entry.value.is_map() {
        return Some(ServerSpec::from_overrides(
            Overrides::default(),
            default_timeout,
        ));
    }
    let services = &["services"][..usize::from(source == ServerSource::Compose)];
    let keys = [RawOverrides::KEYS, &["within"], &SIZE_KEYS, services].concat();
    let key_map = reader.key_map(entry.value, "`servers`", &keys)?;
    let has = |key| key_map.get(key).is_some() || key_map.meant.contains(&key);
    let is_enough = source != ServerSource::Servers || has("image");
    for (key, help) in REQUIRED_KEYS
        .into_iter()
        .filter(|(key, _)| !is_enough && !has(key))
    {
        let message = format!("`{key}` is missing in `servers`");
        reader.error(entry.key.span, message, help);
    }
    reject_per_server_keys(reader, &key_map);
    let within = key_map.get("within");
    let within = within.map_or(Some(default_timeout), |within| {
        reader.positive_duration(within)
    });
    let all = read_overrides(reader, &RawOverrides::of(key_map), placeholders);
    let is_complete = is_enough || all.start.is_some() && all.ready.is_some();
    is_complete.then_some(ServerSpec::from_overrides(all, within?))
}

/// Rejects the keys that several servers cannot share.
pub(super) fn reject_per_server_keys(reader: &mut Reader, key_map: &KeyMap) {
    for key in ["address", "extra_addresses", "hostname"] {
        if let Some(entry) = key_map.get(key) {
            let help = format!("set it per server: only: {{s1: {{{key}: …}}}}");
            let message = format!("servers cannot share one `{key}`");
            reader.error(entry.key.span, message, help);
        }
    }
}

/// Parses the scalar form of `after`: a server, a sidecar or a role.
pub(super) fn awaited_node(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<String> {
    let name = reader.text(entry)?.trim();
    if known
        .roles
        .iter()
        .chain(&known.services)
        .any(|node| node == name)
    {
        return Some(name.to_owned());
    }
    if known.roles.is_empty() || crate::name::looks_like_server(name) {
        let names = NodeNames::of_servers(known.servers);
        return read_server(reader, entry, &names).map(|server| server.to_string());
    }
    let roles: Vec<&str> = known.roles.iter().map(String::as_str).collect();
    let help = suggest_or_list(name, &roles, "the roles are");
    reader.error(entry.value.span, format!("unknown role `{name}`"), help);
    None
}

/// `only: {s1: {…}}`
pub(super) fn read_only(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    placeholders: &PlaceholderScope,
) -> BTreeMap<String, Overrides> {
    let mut only = BTreeMap::new();
    for (server, entry) in reader.pairs(entry, "only: {s1: {start: …}}") {
        // The description may cover more servers than this plan has.
        if !crate::name::looks_like_server(server) {
            let message = format!("`{server}` is not a server name");
            let help = "servers are s1, s2 and so on";
            reader.error(entry.key.span, message, help);
        }
        if let Some(raw) = RawOverrides::read(entry.value, &mut reader.errors) {
            only.insert(
                server.to_owned(),
                read_overrides(reader, &raw, placeholders),
            );
        }
    }
    only
}

pub(super) fn read_overrides(
    reader: &mut Reader,
    raw: &RawOverrides,
    known: &PlaceholderScope,
) -> Overrides {
    let awaited = raw.after.filter(|entry| entry.value.is_map());
    let (prepare, is_reusable) = prepare_entries(reader, raw.prepare);
    let mut overrides = Overrides {
        prepare: command_list(reader, prepare, known),
        is_reusable,
        files_once: raw.files_once.map(|entry| read_files(reader, entry, known)),
        files: raw.files.map(|entry| read_files(reader, entry, known)),
        start: raw.start.and_then(|entry| read_processes(reader, entry, known)),
        restart: raw.restart.and_then(|entry| read_processes(reader, entry, known)),
        env: raw.env.map(|entry| read_env(reader, entry, known)),
        after: raw
            .after
            .filter(|_| awaited.is_none())
            .and_then(|entry| awaited_node(reader, entry, known)),
        ready: raw.ready.and_then(|entry| readiness_probes(reader, entry, known)),
        waits_for: awaited.map_or(BTreeMap::new(), |entry| read_waits_for(reader, entry, known)),
        stop: raw.stop.and_then(|stop| {
            let help =
                "write the signal for a graceful stop, such as SIGINT; to send SIGKILL, use the `kill` fault";
            let problem = "not a signal for a graceful stop";
            reader.one_of(stop, &StopSignal::NAMES, problem, help)
        }),
        container: read_container(reader, raw, known),
        options: node_options(reader, raw, known),
    };
    // A stored plan does not distinguish an empty `env` from none if the node has options.
    let has_options = overrides.options != NodeOptions::default();
    overrides.env.take_if(|env| env.is_empty() && has_options);
    overrides
}

/// The commands of `prepare`, which has either them or `{run: …, reuse: true}`, and the value of `reuse`.
fn prepare_entries<'a>(
    reader: &mut Reader,
    entry: Option<RawEntry<'a>>,
) -> (Option<RawEntry<'a>>, bool) {
    let Some(map) = entry.filter(|entry| entry.value.is_map()) else {
        return (entry, false);
    };
    let Some(keys) = reader.key_map(map.value, "`prepare`", &["run", "reuse"]) else {
        return (None, false);
    };
    if keys.get("run").is_none() && !keys.meant.contains(&"run") {
        let help = "write prepare: {run: \"./kv init\", reuse: true}";
        reader.error(map.key.span, "`run` is missing in `prepare`", help);
    }
    (keys.get("run"), reader.is_set(keys.get("reuse")))
}

pub(super) fn read_files(
    reader: &mut Reader,
    entry: RawEntry,
    placeholders: &PlaceholderScope,
) -> Vec<FileTemplate> {
    let mut files = Vec::new();
    for (path, entry) in reader.pairs(entry, "files: {kv.conf: \"peers = {servers:7000}\"}") {
        let inside = |part| matches!(part, Component::Normal(_) | Component::CurDir);
        if !Path::new(path).components().all(inside) {
            let message = format!("the file `{path}` is not in the server's directory");
            let help = "write a path below it, such as conf/kv.conf; commands refer to it as {dir}/conf/kv.conf";
            reader.error(entry.key.span, message, help);
        }
        if let Some(text) = read_template(reader, entry, placeholders, TemplateKind::File) {
            let path = path.to_owned();
            files.push(FileTemplate { path, text });
        }
    }
    files
}

pub(super) fn read_env(
    reader: &mut Reader,
    entry: RawEntry,
    placeholders: &PlaceholderScope,
) -> BTreeMap<String, String> {
    let mut env = BTreeMap::new();
    for (name, entry) in reader.pairs(entry, "env: {KEY: text}") {
        if name.is_empty() || name.contains(['=', ' ']) {
            let message = format!("`{name}` is not a valid variable name");
            let help = "write env: {KEY: text}";
            reader.error(entry.key.span, message, help);
        }
        if let Some(text) = read_template(reader, entry, placeholders, TemplateKind::File) {
            env.insert(name.to_owned(), text);
        }
    }
    env
}

/// Parses the readiness probes: one, or several in a map or a list.
fn readiness_probes(
    reader: &mut Reader,
    entry: RawEntry,
    placeholders: &PlaceholderScope,
) -> Option<Vec<ReadinessProbe>> {
    let values = match &entry.value.content {
        Content::List(values) => values.iter().collect(),
        _ => vec![entry.value],
    };
    let mut all = Vec::new();
    let mut is_valid = true;
    for value in values {
        let entry = RawEntry {
            key: entry.key,
            value,
        };
        match readiness_item(reader, entry, placeholders) {
            Some(probes) => all.extend(probes),
            None => is_valid = false,
        }
    }
    if is_valid && all.is_empty() {
        let help = "write ready: {tcp: 7000}";
        reader.error(entry.value.span, "`ready` has no condition", help);
    }
    (is_valid && !all.is_empty()).then_some(all)
}

fn readiness_item(
    reader: &mut Reader,
    entry: RawEntry,
    placeholders: &PlaceholderScope,
) -> Option<Vec<ReadinessProbe>> {
    const KEYS: [&str; 5] = ["tcp", "http", "prints", "run", "speaks"];
    if uses_builtin(entry) {
        let command = read_probe(reader, entry, "--ready", placeholders)?;
        return Some(vec![ReadinessProbe::Run(command)]);
    }
    map_entries(entry.value, "`ready`", &KEYS, &mut reader.errors)?;
    let mut all = Vec::new();
    let pairs = reader.pairs(entry, "ready: {tcp: 7000}");
    for (key, entry) in &pairs {
        let probe = match *key {
            "tcp" if entry.value.text() == Some("any") => Some(ReadinessProbe::Listens),
            "tcp" => read_port(reader, *entry).map(ReadinessProbe::Tcp),
            "http" => read_http(reader, *entry).map(ReadinessProbe::Http),
            "prints" => reader
                .text(*entry)
                .map(|text| ReadinessProbe::Prints(text.to_owned())),
            "run" => read_command(reader, *entry, placeholders).map(ReadinessProbe::Run),
            "within" => {
                let help = "it belongs beside `ready`: servers: {ready: …, within: 60s}";
                reader.error(entry.key.span, "`within` is not a key of `ready`", help);
                None
            }
            _ => {
                add_unknown_key(entry.key, entry.value, "`ready`", &KEYS, &mut reader.errors);
                None
            }
        };
        all.extend(probe);
    }
    (all.len() == pairs.len()).then_some(all)
}

pub(super) fn read_port(reader: &mut Reader, entry: RawEntry) -> Option<u16> {
    let port = reader.whole_number(entry, 1, 65_535)?;
    u16::try_from(port).ok()
}

fn read_http(reader: &mut Reader, entry: RawEntry) -> Option<HttpProbe> {
    let raw = RawHttp::read(entry.value, &mut reader.errors)?;
    let Some(port) = raw.port else {
        if !raw.is_meant("port") {
            let help = "write http: {port: 8080, path: /health}";
            reader.error(entry.key.span, "`port` is missing in `http`", help);
        }
        return None;
    };
    let path = match raw.path {
        Some(path) => reader.text(path)?.to_owned(),
        None => "/".to_owned(),
    };
    let contains = match raw.contains {
        Some(contains) => Some(reader.text(contains)?.to_owned()),
        None => None,
    };
    if let (Some(entry), false) = (raw.path, path.starts_with('/')) {
        let help = format!("write path: /{path}");
        let message = "the path must begin with `/`";
        reader.error(entry.value.span, message, help);
    }
    Some(HttpProbe {
        port: read_port(reader, port)?,
        path,
        contains,
    })
}
