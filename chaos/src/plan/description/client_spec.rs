//! Lowers client and probe commands: a custom command, or a built-in protocol client as in `{speaks: etcd, port:
//! 2379}`.

use super::client_access::ACCESS_KEYS;
use super::command_client::operation_command;
use super::commands::{read_command, read_template};
use super::placeholders::{PlaceholderScope, TemplateKind};
use super::server_spec::read_port;
use crate::plan::error::did_you_mean;
use crate::plan::http_matchers;
use crate::plan::raw::{RawEntry, add_unknown_key, map_entries};
use crate::plan::reader::Reader;
use crate::plan::yaml::Content;
use crate::system::{Command, PROTOCOLS, ProtocolSpec};

/// Options that take one of a fixed set of values.
const ENUM_OPTIONS: [(&str, &[&str]); 5] = [
    ("warnings", &["heed", "ignore"]),
    ("reads", &["linearizable", "serializable"]),
    ("talk_to", &["own", "leader"]),
    ("read_from", &["replica", "own", "leader"]),
    (
        "isolation",
        &[
            "read-uncommitted",
            "read-committed",
            "repeatable-read",
            "serializable",
        ],
    ),
];

/// Options whose values are response matchers.
const MATCHER_OPTIONS: [&str; 2] = ["ok", "failed"];

/// The part of a built-in client's command that the description determines.
struct BuiltinCommand {
    command: Vec<String>,
    /// `None` for a client that is given no addresses.
    port: Option<String>,
}

/// Lowers `clients`: the command that performs operations.
pub(super) fn client_command(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<Command> {
    if !uses_builtin(entry) {
        return run_command(reader, entry, known);
    }
    let BuiltinCommand { mut command, port } = builtin_command(reader, entry, known)?;
    let own = port.as_ref().map(|port| format!("{{server:{port}}}"));
    let defaults = [
        ("--model", "{workload}"),
        ("--concurrency", "{concurrency}"),
    ];
    for (flag, value) in defaults
        .into_iter()
        .chain(own.as_deref().map(|own| ("--own", own)))
    {
        if !command.iter().any(|arg| arg == flag) {
            command.extend([flag.to_owned(), value.to_owned()]);
        }
    }
    command.extend(port.map(|port| format!("{{servers:{port}}}")));
    Some(Command(command))
}

/// Lowers a probe: a custom command, or a built-in client with this flag.
pub(super) fn read_probe(
    reader: &mut Reader,
    entry: RawEntry,
    flag: &str,
    known: &PlaceholderScope,
) -> Option<Command> {
    if !uses_builtin(entry) {
        return run_command(reader, entry, known);
    }
    let BuiltinCommand { mut command, port } = builtin_command(reader, entry, known)?;
    let Some(port) = port else {
        let key = entry.name();
        let message = "`speaks: command` is only a client";
        let help = format!("write the command itself: {key}: {{run: \"./program {{ip}}\"}}");
        reader.error(entry.key.span, message, help);
        return None;
    };
    command.extend(["--model", "{workload}", flag].map(str::to_owned));
    // The leader probe queries all servers, for as long as the run lasts.
    match flag {
        "--who-leads" => command.extend(["--follow".to_owned(), format!("{{servers:{port}}}")]),
        _ => command.push(format!("{{ip}}:{port}")),
    }
    Some(Command(command))
}

/// `{run: …}`
fn run_command(reader: &mut Reader, entry: RawEntry, known: &PlaceholderScope) -> Option<Command> {
    const KEYS: [&str; 2] = ["run", "speaks"];
    let key = entry.name();
    let section = format!("`{key}`");
    let access_keys = ACCESS_KEYS.into_iter().filter(|_| key == "clients");
    let keys: Vec<&str> = KEYS.into_iter().chain(access_keys).collect();
    map_entries(entry.value, &section, &keys, &mut reader.errors)?;
    let pairs = reader.pairs(entry, "clients: {run: …}");
    let mut run = None;
    let mut is_reported = false;
    for (name, entry) in pairs {
        if name == "run" {
            run = read_command(reader, entry, known);
            is_reported = run.is_none();
        } else {
            add_unknown_key(entry.key, entry.value, &section, &keys, &mut reader.errors);
            is_reported = true;
        }
    }
    if run.is_none() && !is_reported {
        let help = format!("write {key}: {{run: \"./program {{ip}}\"}} or {key}: {{speaks: etcd}}");
        let message = format!("`{key}` has no command");
        reader.error(entry.value.span, message, help);
    }
    run
}

/// The protocol name and port of a built-in client. Errors are reported elsewhere.
pub(super) fn protocol_and_port(clients: RawEntry) -> Option<(String, String)> {
    let Content::Map(entries) = &clients.value.content else {
        return None;
    };
    let value = |wanted: &str| {
        let entry = entries.iter().find(|(key, _)| key.text() == Some(wanted));
        entry.and_then(|(_, value)| value.text()).map(str::to_owned)
    };
    Some((value("speaks")?, value("port")?))
}

fn builtin_command(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<BuiltinCommand> {
    let key = entry.name();
    let pairs = reader.pairs(entry, "clients: {speaks: etcd}");
    let (_, name) = pairs.iter().find(|(key, _)| *key == "speaks")?;
    let protocol = read_protocol(reader, *name)?;
    let mut command = ["paxosctl", "speak", protocol.name]
        .map(str::to_owned)
        .to_vec();
    let mut port = match &known.port {
        Some((name, port)) if name == protocol.name => Some(port.clone()),
        _ => protocol.port.map(|port| port.to_string()),
    };
    let mut is_valid = true;
    for (option, entry) in pairs {
        match option {
            "speaks" => {}
            "port" if !protocol.runs_commands() => {
                port = read_port(reader, entry).map(|port| port.to_string());
                is_valid &= port.is_some();
            }
            _ => match read_option(reader, protocol, option, entry, known, key == "clients") {
                Some(args) => command.extend(args),
                None => is_valid = false,
            },
        }
    }
    if protocol.runs_commands() {
        return is_valid.then_some(BuiltinCommand {
            command,
            port: None,
        });
    }
    if port.is_none() && is_valid {
        let message = format!("`port` is missing in `{key}`");
        let help = format!(
            "set the port on which the servers listen: {{speaks: {}, port: 8080}}",
            protocol.name
        );
        reader.error(entry.key.span, message, help);
    }
    let port = Some(port.filter(|_| is_valid)?);
    Some(BuiltinCommand { command, port })
}

fn read_protocol(reader: &mut Reader, entry: RawEntry) -> Option<&'static ProtocolSpec> {
    let name = reader.text(entry)?;
    let found = ProtocolSpec::find(name);
    if found.is_none() {
        let names = PROTOCOLS.map(|protocol| protocol.name);
        let help = format!(
            "built-in clients: {}; for other protocols write your own: clients: {{run: \"./client \
             {{servers:7000}}\"}}",
            names.join(", ")
        );
        let help = did_you_mean(name, names, help);
        let message = format!("there is no built-in client for `{name}`");
        reader.error(entry.value.span, message, help);
    }
    found
}

/// Converts `reads: serializable` to `--reads serializable`; a list repeats the option.
fn read_option(
    reader: &mut Reader,
    protocol: &ProtocolSpec,
    option: &str,
    entry: RawEntry,
    known: &PlaceholderScope,
    is_client: bool,
) -> Option<Vec<String>> {
    if protocol.access_keys().contains(&option) {
        let message = format!("a query or readiness request has no `{option}` of its own");
        let help = "set it under `clients`: both use the clients' settings";
        reader.error(entry.key.span, message, help);
        return None;
    }
    if !protocol.all_options().any(|known| known == option) {
        let keys: Vec<&str> = ["speaks"]
            .into_iter()
            .chain((!protocol.runs_commands()).then_some("port"))
            .chain(protocol.all_options())
            .chain(protocol.access_keys().iter().copied().filter(|_| is_client))
            .collect();
        let section = format!("`speaks: {}`", protocol.name);
        add_unknown_key(entry.key, entry.value, &section, &keys, &mut reader.errors);
        return None;
    }
    let flag = format!("--{}", option.replace('_', "-"));
    let values = option_values(reader, protocol, option, entry, known)?.into_iter();
    Some(values.flat_map(|value| [flag.clone(), value]).collect())
}

/// Parses the values of a built-in client's option.
pub(super) fn option_values(
    reader: &mut Reader,
    protocol: &ProtocolSpec,
    option: &str,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<Vec<String>> {
    if MATCHER_OPTIONS.contains(&option) {
        let matchers = http_matchers::read(option, entry.value, &mut reader.errors)?;
        let is_command = protocol.runs_commands();
        if matchers
            .statuses()
            .any(|status| status.is_exit() != is_command)
        {
            let (message, help) = match is_command {
                true => (
                    "a command has no HTTP status",
                    "match its exit code: exit: 1",
                ),
                false => (
                    "a response has no exit code",
                    "match its status: status: 503",
                ),
            };
            reader.error(entry.value.span, message, help);
        }
        return Some(vec![matchers.to_string()]);
    }
    if protocol.runs_commands() && http_matchers::OPERATIONS.contains(&option) {
        return Some(vec![operation_command(reader, entry, known)?]);
    }
    let mut values = Vec::new();
    for value in reader.texts(entry) {
        let entry = RawEntry { value, ..entry };
        let text = read_template(reader, entry, known, TemplateKind::Command)?;
        let allowed = ENUM_OPTIONS.iter().find(|(name, _)| *name == option);
        if let Some((_, allowed)) = allowed
            && !allowed.contains(&text.as_str())
        {
            let message = format!("`{option}` cannot be `{text}`");
            let help = format!("write {}", allowed.join(" or "));
            reader.error(value.span, message, help);
            return None;
        }
        values.push(text);
    }
    (!values.is_empty()).then_some(values)
}

/// Whether the entry selects a built-in client.
pub(super) fn uses_builtin(entry: RawEntry) -> bool {
    match &entry.value.content {
        Content::Map(entries) => entries.iter().any(|(key, _)| key.text() == Some("speaks")),
        _ => false,
    }
}
