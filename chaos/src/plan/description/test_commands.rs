//! Lowers `setup`, `load`, `checks` and `templates`.

use super::commands::read_command;
use super::container::read_container;
use super::placeholders::PlaceholderScope;
use super::scope::{Implied, UseScope};
use super::server_spec::{DEFAULT_READY_TIMEOUT, awaited_node, read_env};
use crate::check::spec::check_title;
use crate::plan::error::suggest_or_list;
use crate::plan::raw::{KeyMap, RawDescription, RawEntry, RawOverrides, entries};
use crate::plan::reader::Reader;
use crate::plan::yaml::Content;
use crate::system::{
    ALL_SERVERS, CheckRules, Command, CommandRole, CommandSettings, Description, Overrides,
    Process, ReadinessProbe, Role, ServerSpec, Templates, TestCommand, TestCommands,
};
use crate::workload::Model;

/// The keys that every command has.
const SETTINGS: [&str; 7] = ["env", "image", "mounts", "user", "workdir", "in", "timeout"];
/// The value of `templates` that selects those in the nodes' images.
pub(in crate::plan) const IN_IMAGES: &str = "images";

impl RawDescription<'_> {
    pub(super) fn has_load(&self) -> bool {
        self.load.or(self.templates).is_some() || self.is_meant("load")
    }

    /// Whether the commands are the whole system, as for an embedded database.
    pub(super) fn is_embedded(&self) -> bool {
        let nodes = self.servers.or(self.roles).or(self.only).or(self.compose);
        self.has_load() && nodes.is_none() && !self.is_meant("servers")
    }
}

/// The server in which the commands of an embedded system run, so that faults reach them and their files.
pub(super) fn idle_server() -> ServerSpec {
    let command = |text: &str| Command(text.split(' ').map(str::to_owned).collect());
    let idle = Overrides {
        start: Some(vec![Process {
            name: String::new(),
            command: command("sleep 1000000000"),
        }]),
        ready: Some(vec![ReadinessProbe::Run(command("true"))]),
        ..Overrides::default()
    };
    ServerSpec::from_overrides(idle, DEFAULT_READY_TIMEOUT)
}

/// Adds the commands to a description, with their workload.
pub(super) fn test_commands(
    reader: &mut Reader,
    raw: &RawDescription,
    known: &PlaceholderScope,
    description: &mut Description,
    scope: UseScope,
    implied: &mut Implied,
) {
    let mut commands = TestCommands {
        named: Vec::new(),
        templates: read_templates(reader, raw.templates, known),
    };
    for section in [raw.setup, raw.load, raw.checks].into_iter().flatten() {
        for (name, entry) in named_commands(reader, section) {
            if commands.role_of(&name).is_some() {
                let message = format!("another command is named `{name}`");
                reader.error(entry.key.span, message, "choose another name");
            }
            let command = test_command(reader, section, name, entry, known);
            commands.named.extend(command);
        }
    }
    if let Some((_, load)) = raw.templates.zip(raw.load) {
        let help = "a template's drivers are the load: keep one of the two";
        let message = "`load` cannot be combined with `templates`";
        reader.error(load.key.span, message, help);
    }
    if raw.is_embedded() {
        for settings in commands.settings_mut() {
            if settings.container.is_empty() {
                settings.node.get_or_insert("s1".to_owned());
            }
        }
        description.server_groups = vec![Role {
            name: ALL_SERVERS.to_owned(),
            count: Some(1),
            ..Role::default()
        }];
        if !scope.has_plan_size {
            implied.servers = 1;
        }
    }
    if raw.has_load() && raw.clients.is_none() {
        description.workloads.clear();
    }
    let is_listed = description.workloads.contains(&Model::Commands);
    match raw.workloads {
        _ if raw.has_load() && !is_listed => description.workloads.push(Model::Commands),
        Some(entry) if is_listed && !raw.has_load() => {
            let message = "the commands workload needs `load` or `templates`";
            let help = "add a command: load: \"./load.sh {servers:8080}\"";
            reader.error(entry.value.span, message, help);
        }
        _ => {}
    }
    description.commands = commands;
}

/// The commands of a section: one, a list, or a map by name. Those without a name are named after the section.
fn named_commands<'a>(reader: &mut Reader, section: RawEntry<'a>) -> Vec<(String, RawEntry<'a>)> {
    let key = section.name();
    let stem = key.trim_end_matches('s');
    match &section.value.content {
        Content::List(nodes) => {
            let entry = |value| RawEntry { value, ..section };
            let numbered = (1..).zip(nodes);
            Vec::from_iter(numbered.map(|(n, value)| (format!("{stem}-{n}"), entry(value))))
        }
        Content::Map(_) if entries(section.value).all(|(key, _)| key != "run") => {
            let pairs = reader.pairs(section, "").into_iter();
            Vec::from_iter(pairs.map(|(name, entry)| (name.to_owned(), entry)))
        }
        _ => vec![(stem.to_owned(), section)],
    }
}

fn test_command(
    reader: &mut Reader,
    section: RawEntry,
    name: String,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<TestCommand> {
    let section = section.name();
    let mut known = known.clone();
    let own: &[&str] = match section {
        "load" => {
            known.lists.push("seconds".to_owned());
            &["run", "long", "violates"]
        }
        "checks" => &["run", "retry", "during", "violates"],
        _ => &["run", "after"],
    };
    let is_judged = section == "checks" || entries(entry.value).any(|(key, _)| key == "violates");
    let is_name_char = |ch: char| ch.is_ascii_alphanumeric() || "-_.".contains(ch);
    let problem = if name.is_empty() || !name.chars().all(is_name_char) {
        Some("use letters, digits, `-`, `_` and `.`")
    } else if SETTINGS.contains(&name.as_str()) || own.contains(&name.as_str()) {
        Some("that is a key of a command: add `run`, or choose another name")
    } else if is_judged && check_title(&name).is_some() {
        Some("a built-in check has that name: choose another")
    } else {
        None
    };
    if let Some(help) = problem {
        let message = format!("invalid command name `{name}`");
        reader.error(entry.key.span, message, help);
        return None;
    }
    let mut keys = None;
    if entry.value.is_map() {
        let allowed = [own, &SETTINGS].concat();
        keys = Some(reader.key_map(entry.value, "a command", &allowed)?);
    }
    let get = |key| keys.as_ref()?.get(key);
    let (long, retry, during) = (get("long"), get("retry"), get("during"));
    let (run, violates) = (get("run"), get("violates"));
    if run.is_none() && keys.is_some() {
        let message = format!("`run` is missing in the command `{name}`");
        let help = "add the command line: run: \"./check.sh {s1.ip}\"";
        reader.error(entry.key.span, message, help);
        return None;
    }
    let mut command = TestCommand {
        name,
        role: CommandRole::Setup,
        run: read_command(reader, run.unwrap_or(entry), &known)?,
        settings: keys.map_or_else(Default::default, |keys| read_settings(reader, keys, &known)),
    };
    command.role = match section {
        "load" if reader.is_set(long) || command.is_timed() => CommandRole::LongLoad,
        "load" => CommandRole::Load,
        "checks" => CommandRole::Check(check_rules(reader, retry, during, violates)),
        _ => CommandRole::Setup,
    };
    if command.role.is_load() {
        command.settings.violating_codes = exit_codes(reader, violates);
    }
    Some(command)
}

fn exit_codes(reader: &mut Reader, violates: Option<RawEntry>) -> Vec<i32> {
    let mut codes = Vec::new();
    if let Some(entry) = violates {
        for value in reader.texts(entry) {
            let code = reader.whole_number(RawEntry { value, ..entry }, 1, 125);
            codes.extend(code.map(|code| code as i32));
        }
    }
    codes
}

fn check_rules(
    reader: &mut Reader,
    retry: Option<RawEntry>,
    during: Option<RawEntry>,
    violates: Option<RawEntry>,
) -> CheckRules {
    let violating_codes = exit_codes(reader, violates);
    let is_continuous = reader.is_set(during);
    if let Some(during) = during
        && is_continuous
        && violating_codes.is_empty()
    {
        let message = "a check that runs during the faults needs `violates`";
        let help = "it will also fail when a server is down; list the exit codes that mean a violation: violates: [1]";
        reader.error(during.key.span, message, help);
    }
    CheckRules {
        retries: retry.is_none() || reader.is_set(retry),
        is_continuous,
        violating_codes,
    }
}

fn read_settings(reader: &mut Reader, keys: KeyMap, known: &PlaceholderScope) -> CommandSettings {
    let (node, timeout) = (keys.get("in"), keys.get("timeout"));
    let raw = RawOverrides::of(keys);
    let needs_image = raw.mounts.or(raw.user).or(raw.workdir);
    if let (Some(entry), None) = (needs_image, raw.image) {
        let help = "without an image, a command runs in the shared directory, and sees this machine's files";
        reader.error(entry.key.span, "this key needs `image`", help);
    }
    if let Some((node, _)) = node.zip(raw.image) {
        let help = "a command that runs in a node uses that node's image";
        let message = "`in` cannot be combined with `image`";
        reader.error(node.key.span, message, help);
    }
    CommandSettings {
        env: (raw.env.map(|entry| read_env(reader, entry, known))).unwrap_or_default(),
        container: read_container(reader, &raw, known),
        node: node.and_then(|entry| command_node(reader, entry, known)),
        timeout: reader.positive_duration(timeout),
        after: reader.each_scalar(raw.after, |reader, entry| {
            awaited_node(reader, entry, known)
        }),
        violating_codes: Vec::new(),
    }
}

fn command_node(reader: &mut Reader, entry: RawEntry, known: &PlaceholderScope) -> Option<String> {
    let name = reader.text(entry)?.trim();
    let servers = (1..=known.servers).map(|number| format!("s{number}"));
    let nodes = Vec::from_iter(servers.chain(known.services.iter().cloned()));
    if !nodes.iter().any(|node| node == name) {
        let nodes = Vec::from_iter(nodes.iter().map(String::as_str));
        let help = suggest_or_list(name, &nodes, "the nodes are");
        reader.error(entry.value.span, format!("unknown node `{name}`"), help);
    }
    Some(name.to_owned())
}

/// `./tests`, `images`, or a map with one of them as `from`.
fn read_templates(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    known: &PlaceholderScope,
) -> Option<Templates> {
    let entry = entry?;
    let (mut from, mut name, mut signal) = (entry, None, None);
    let mut settings = CommandSettings::default();
    if entry.value.is_map() {
        let allowed = [&["from", "name", "setup_complete"][..], &SETTINGS].concat();
        let keys = reader.key_map(entry.value, "`templates`", &allowed)?;
        let Some(source) = keys.get("from") else {
            let help = "write from: ./tests, or from: images";
            reader.error(entry.key.span, "`from` is missing in `templates`", help);
            return None;
        };
        (from, name, signal) = (source, keys.get("name"), keys.get("setup_complete"));
        settings = read_settings(reader, keys, known);
    }
    let from = reader.text(from)?.trim();
    let dir = (from != IN_IMAGES).then(|| from.trim_start_matches("{here}/").to_owned());
    if dir.is_some() && !settings.container.is_empty() {
        let help = "mount it at /opt/antithesis/test/v1 with `mounts`, and write from: images";
        let message = "an image does not see the templates of this directory";
        reader.error(entry.key.span, message, help);
    }
    let is_in_nodes = dir.is_none() && settings.container.is_empty();
    Some(Templates {
        name: reader.text(name).map(str::to_owned),
        awaits_signal: reader.is_set(signal) || (is_in_nodes && signal.is_none()),
        dir,
        settings,
    })
}
