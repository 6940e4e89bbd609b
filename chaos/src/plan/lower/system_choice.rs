//! Lowers the choice of the system under test: `system`, `workload` and `claims`.

use std::path::{Path, PathBuf};

use serde_json::Value as Json;

use super::Lowering;
use super::system::{Origin, PlaceholderScope, SIZE_KEYS};
use crate::plan::error::did_you_mean;
use crate::plan::files::absolute;
use crate::plan::raw::{
    RawDescription, RawEntry, RawFault, RawOverrides, RawPlan, RawTraffic, add_unknown_key,
};
use crate::plan::yaml::{self, Content, YamlNode};
use crate::plan::{capabilities, files, json};
use crate::system::{
    self, Description, Previous, ProtocolSpec, RequiredProgram, System, UnmarkedProgram,
};
use crate::units;
use crate::workload::Model;

/// The name of the built-in chat.
const CHAT: &str = "chat";

fn is_file(name: &str) -> bool {
    name.contains('/') || name.ends_with(".yaml") || name.ends_with(".yml")
}

/// Whether the value of `system` lets the user define the nodes, rather than naming a built-in system or Maelstrom nodes.
fn is_own_description(system: &YamlNode) -> bool {
    match system.value_of("use") {
        Some(used) => is_own_description(used) || system.value_of("roles").is_some(),
        None if system.is_map() => system.value_of("maelstrom").is_none(),
        None => system.text().is_some_and(is_file),
    }
}

impl Lowering {
    /// Determines the system and workload, on which the rest of the lowering depends. `None` if the description has
    /// errors: its roles, servers and actions are then uncertain, so errors in the rest of the plan could be false.
    pub(super) fn choose_system(&mut self, raw: &RawPlan, path: &Path) -> Option<()> {
        let errors_before = self.errors.count();
        self.system = match raw.system {
            Some(system) => self.parse_system(system, path),
            None if raw.is_meant("system") => None,
            None => Some(System::Chat),
        };
        let is_described = raw
            .system
            .is_some_and(|system| is_own_description(system.value));
        if is_described && self.errors.count() > errors_before {
            return None;
        }
        self.choose_workload(raw);
        Some(())
    }

    /// Checks what does not depend on the system: the keys of traffic items and faults, and the times.
    pub(super) fn check_without_system(&mut self, raw: &RawPlan) {
        let traffic = self.items(raw.traffic, RawTraffic::read);
        let faults = self.items(raw.faults, RawFault::read);
        let times = traffic.iter().map(|(_, item)| [item.at, item.lasts]);
        let times = times.chain(faults.iter().map(|(_, item)| [item.at, item.lasts]));
        for time in times.chain([[raw.settle, raw.stalls]]).flatten().flatten() {
            self.duration(time);
        }
    }

    fn choose_workload(&mut self, raw: &RawPlan) {
        self.names.has_balancer = matches!(self.system, Some(System::Chat));
        if let Some(System::Described(description)) = &mut self.system
            && description.maelstrom.is_some()
        {
            let mut description = description.clone();
            self.maelstrom_workload(&mut description, raw);
            self.system = Some(System::Described(description));
            return;
        }
        if self.system.is_none() && self.names.server_naming.is_maelstrom() {
            // Maelstrom's workloads have other names than those of other systems.
            self.is_workload_known = false;
            return;
        }
        let offered = self.system.as_ref().and_then(|system| system.description());
        let offered = offered.map_or(Model::ALL.to_vec(), |external| external.workloads.clone());
        self.workload = offered.first().copied().unwrap_or_default();
        self.is_workload_known = self.system.is_some();
        let Some(entry) = raw.workload else {
            return;
        };
        let Some(model) = self.model(entry.value) else {
            self.is_workload_known = false;
            return;
        };
        self.workload = model;
        self.is_workload_known = offered.contains(&model);
        if !self.is_workload_known {
            let offered: Vec<&str> = offered.iter().map(|model| model.as_str()).collect();
            let name = self.system.as_ref().map_or("it", |system| system.name());
            let message = format!("{name} does not support the {} workload", model.as_str());
            let help = format!("its system description lists {}", offered.join(", "));
            self.errors.error_with_help(entry.value.span, message, help);
        }
    }

    /// Refuses a workload that the system's built-in client does not implement: every operation would fail.
    pub(super) fn check_client(&mut self, raw: &RawPlan) {
        let description = self.system.as_ref().and_then(System::description);
        let Some(client) = description.map(|description| &description.client) else {
            return;
        };
        if let Some(traffic) = raw.traffic
            && description.is_some_and(Description::lacks_traffic)
        {
            let (message, help) = Description::NO_TRAFFIC;
            self.errors.error_with_help(traffic.key.span, message, help);
        }
        // A command with a `--model` of its own does not follow the plan's workload.
        let follows_plan = client.0.iter().any(|arg| arg.contains("{workload}"));
        let (Some(protocol), Some(system)) = (ProtocolSpec::from_command(client), raw.system)
        else {
            return;
        };
        let is_used = follows_plan && self.is_workload_known && raw.traffic.is_some();
        if !is_used || self.workload == Model::Commands || protocol.supports(self.workload) {
            return;
        }
        let listed = match &system.value.content {
            Content::Map(entries) => entries
                .iter()
                .find(|(key, _)| key.text() == Some("workloads")),
            _ => None,
        };
        let named = raw.workload.map(|entry| entry.value);
        let node = named
            .or(listed.map(|(_, value)| value))
            .unwrap_or(system.value);
        let supported = Model::describable().filter(|model| protocol.supports(*model));
        let supported: Vec<&str> = supported.map(Model::as_str).collect();
        let workload = self.workload.as_str();
        let message = format!(
            "`speaks: {}` does not support the {workload} workload",
            protocol.name
        );
        let help = format!(
            "it supports {}; for other workloads, write your own client: clients: {{run: ./client}}",
            supported.join(", ")
        );
        self.errors.error_with_help(node.span, message, help);
    }

    /// Whether the plan's system supports this key, such as `traffic.say`. Systems with a `workload` have clients that
    /// invoke operations; the chat's clients join and send messages.
    pub(super) fn supports(&self, key: &str) -> bool {
        capabilities::supports(self.system.as_ref(), key)
    }

    /// Lowers `system`: a name, a file, a known system with overrides, or an inline description.
    fn parse_system(&mut self, entry: RawEntry, path: &Path) -> Option<System> {
        let external = match &entry.value.content {
            Content::Map(entries) if has_key(entries, "maelstrom") => self.maelstrom(entry, path),
            Content::Map(_) => {
                let origin = Origin {
                    path,
                    is_file: false,
                    is_built_in: false,
                };
                self.description(entry.value, &origin)
            }
            _ if self.text(entry)?.trim() == CHAT => return Some(System::Chat),
            _ => {
                let (root, path, is_built_in) = self.named_system(entry, path)?;
                let origin = Origin {
                    path: &path,
                    is_file: true,
                    is_built_in,
                };
                self.description(&root, &origin)
            }
        };
        external.map(|description| System::Described(Box::new(description)))
    }

    /// Reads a built-in description by name, or a file relative to `path`. Returns its YAML, its path, and whether it is
    /// built in.
    pub(super) fn named_system(
        &mut self,
        entry: RawEntry,
        path: &Path,
    ) -> Option<(YamlNode, PathBuf, bool)> {
        let name = self.text(entry)?.trim().to_owned();
        if let Some(builtin) = system::builtin(&name) {
            let file = PathBuf::from(format!("{name}.yaml"));
            return Some((self.description_file(&file, builtin.text)?, file, true));
        }
        if !is_file(&name) {
            let names = system::builtins().iter().map(|system| system.name);
            let key = entry.key.text().unwrap_or_default();
            let names: Vec<&str> = names.chain((key != "use").then_some(CHAT)).collect();
            let all = names.join(", ");
            let help = format!(
                "the built-in systems are {all}; for your own, give a file relative to {}: \
                     {key}: {name}.yaml",
                owner_of(entry)
            );
            let help = did_you_mean(&name, names, help);
            let message = format!("unknown system `{name}`");
            self.errors.error_with_help(entry.value.span, message, help);
            return None;
        }
        let file = path.parent().unwrap_or(Path::new("")).join(&name);
        let text = files::read(&file, files::MAX_FILE_BYTES).map(paxosctl_text::decode);
        match text {
            Ok(Ok(text)) => Some((self.description_file(&file, &text)?, file, false)),
            Ok(Err(decode_failure)) => {
                let file = self.errors.add_file(file, decode_failure.text.clone());
                self.errors.decode_error(file, &decode_failure);
                None
            }
            Err(error) => {
                let message = format!(
                    "cannot read the system description {}: {error}",
                    file.display()
                );
                let help = format!("the path is relative to {}", owner_of(entry));
                self.errors.error_with_help(entry.value.span, message, help);
                None
            }
        }
    }

    /// Parses a description's own file; errors point into that file.
    fn description_file(&mut self, path: &Path, text: &str) -> Option<YamlNode> {
        let file = self.errors.add_file(path.to_owned(), text.to_owned());
        yaml::read_file(text, file, &mut self.errors)
    }

    /// Applies the shorthands beside `use`: `{use: etcd, program: ./bin/etcd, reads: serializable}`. Returns them with
    /// absolute paths.
    pub(super) fn apply_shorthands(
        &mut self,
        shorthands: &YamlNode,
        description: &mut Description,
    ) -> String {
        const KEYS: [&str; 16] = [
            "use",
            "program",
            "image",
            "arguments",
            "env",
            "files",
            "crash",
            "sessions",
            "survives",
            "needs",
            "user",
            "password",
            "database",
            "tls",
            "digest",
            "previous",
        ];
        let entry = RawEntry {
            key: shorthands,
            value: shorthands,
        };
        let pairs = self.pairs(entry, "system: {use: etcd, program: ./bin/etcd}");
        let mut texts = PlaceholderScope::from_description(description, self.names.servers);
        texts.roles.extend(self.outer_roles.clone());
        let before = description.programs();
        let mut needs = Vec::new();
        if let Some(inherited) = &mut description.operator.digest {
            // It may not work with another program, image or login.
            inherited.optional = true;
        }
        for (key, entry) in &pairs {
            match *key {
                "use" | "user" | "password" | "database" | "tls" => {}
                extension if extension.starts_with("x-") => {}
                "needs" => {
                    let here = absolute(self.path.parent().unwrap_or(Path::new("")));
                    needs = self.needs(Some(*entry), &here);
                    for need in &mut needs {
                        need.program = self.resolve_program(&need.program);
                    }
                    let is_replaced = |existing: &RequiredProgram| {
                        needs.iter().any(|need| need.program == existing.program)
                    };
                    description.needs.retain(|existing| !is_replaced(existing));
                    description.needs.extend(needs.clone());
                }
                "program" => self.override_program(*entry, description),
                "arguments" => self.override_arguments(*entry, description, &texts),
                "image" => {
                    let image = self.text(*entry).map(|image| self.resolve_image(image));
                    let only = description.only.values_mut().map(|at| &mut at.container);
                    let only = only.filter(|container| container.image.is_some());
                    only.for_each(|container| container.image.clone_from(&image));
                    let has_own_images = description.servers.container.image.is_none()
                        && !description.roles().is_empty()
                        && !description.images().is_empty();
                    if description.fixed_server_count().is_none() && !has_own_images {
                        description.servers.container.image = image;
                    }
                }
                "env" => {
                    let env = self.env(*entry, &texts);
                    // Individually listed servers take all their settings from `only`, and roles override `servers`.
                    let are_listed = description.fixed_server_count().is_some();
                    for (name, at) in &mut description.only {
                        if are_listed || texts.roles.contains(name) {
                            at.env.get_or_insert_default().extend(env.clone());
                        }
                    }
                    description.servers.env.extend(env);
                }
                "digest" => description.operator.digest = self.digest(*entry, &texts, description),
                "previous" => {
                    let previous = self.previous(*entry, description);
                    description.previous = previous.map(|it| Previous {
                        program: self.resolve_program(&it.program),
                        ..it
                    });
                }
                "sessions" => description.sessions = self.sessions(*entry).unwrap_or_default(),
                "survives" => self.survives(Some(*entry), description),
                "crash" => {
                    let crash = self.crash(*entry, description.crash);
                    description.crash = crash.unwrap_or_default();
                }
                "files" => {
                    let files = self.files(*entry, &texts);
                    files
                        .into_iter()
                        .for_each(|file| description.put_file(file));
                }
                _ => match ProtocolSpec::from_command(&description.client) {
                    Some(protocol) if protocol.all_options().any(|option| option == *key) => {
                        if let Some(values) = self.option_values(protocol, key, *entry, &texts) {
                            self.check_option(protocol, *entry, &values);
                            description.set_option(key, &values);
                        }
                    }
                    protocol => {
                        let options = protocol.into_iter().flat_map(ProtocolSpec::all_options);
                        let mut keys: Vec<&str> = KEYS.into_iter().chain(options).collect();
                        let others = RawDescription::KEYS.iter();
                        keys.extend(others.filter(|key| !KEYS.contains(key)));
                        let mut section = "`system`";
                        if !self.outer_roles.is_empty() {
                            section = "a role";
                            keys.extend(SIZE_KEYS.iter().chain(RawOverrides::KEYS));
                            keys.sort_unstable();
                            keys.dedup();
                        }
                        add_unknown_key(entry.key, entry.value, section, &keys, &mut self.errors);
                    }
                },
            }
        }
        self.override_access(entry, description, &texts);
        description.prune_needs(&before);
        self.portable_use(&pairs, &needs)
    }

    /// Rejects an option that could have no effect, and records an option's effect on the system's claims.
    fn check_option(&mut self, protocol: &ProtocolSpec, entry: RawEntry, values: &[String]) {
        let option = entry.key.text().unwrap_or_default();
        let servers = u64::from(self.names.servers);
        // JetStream allows at most five replicas of a stream, and a Redis primary is not its own replica.
        let max = match (protocol.name, option) {
            ("nats", "replicas") => servers.min(5),
            ("redis", "wait") => servers - 1,
            (_, "ttl" | "max_age") => {
                self.parse_scalar(entry, units::duration);
                self.ttl_span = self
                    .ttl_span
                    .or((option == "ttl").then_some(entry.value.span));
                return;
            }
            _ => {
                if option == "isolation" {
                    self.claim_isolation(protocol, entry, values);
                }
                return;
            }
        };
        for value in values {
            if value.parse::<u64>().is_ok_and(|number| number <= max) || value.contains('{') {
                continue;
            }
            let message = format!("`{option}` cannot be `{value}` with {servers} servers");
            let help = format!("the maximum is {max}; or add servers: cluster: {{servers: 5}}");
            self.errors.error_with_help(entry.value.span, message, help);
        }
    }

    /// Parses a program: a path relative to the plan, or a name in `PATH`.
    pub(super) fn program(&mut self, entry: RawEntry) -> Option<String> {
        let program = self.text(entry)?.trim();
        if program.contains(" -") {
            let help = "put options in `arguments`: arguments: \"--verbose\"";
            let message = "`program` takes a program name without options";
            self.errors.error_with_help(entry.value.span, message, help);
            return None;
        }
        Some(self.resolve_program(program))
    }

    /// Reports that the description does not identify the program to replace.
    pub(super) fn reject_unmarked(&mut self, entry: RawEntry, unmarked: &UnmarkedProgram) {
        let span = entry.value.span;
        self.errors
            .error_with_help(span, unmarked.to_string(), UnmarkedProgram::HELP);
    }

    /// Resolves a program path relative to the plan.
    fn resolve_program(&self, program: &str) -> String {
        if !program.contains('/') || program.starts_with('{') {
            return program.to_owned();
        }
        let joined = self.path.parent().unwrap_or(Path::new("")).join(program);
        absolute(&joined).display().to_string()
    }

    /// Resolves an image path relative to the plan.
    fn resolve_image(&self, image: &str) -> String {
        let image = image.trim();
        match image.starts_with('.') || image.contains(".tar") || image.ends_with(".tgz") {
            true => self.resolve_program(&format!(
                "{}{image}",
                if image.starts_with('/') { "" } else { "./" }
            )),
            false => image.to_owned(),
        }
    }

    /// Formats the overrides with absolute paths, for plans written to another directory: `{use: etcd, program:
    /// /home/ann/etcd}`.
    fn portable_use(&self, pairs: &[(&str, RawEntry)], needs: &[RequiredProgram]) -> String {
        let pairs = pairs.iter().map(|(key, entry)| {
            let mut value = entry.value.json();
            for program in leaves(&mut value)
                .into_iter()
                .filter(|it| ["program", "previous"].contains(key) && it.is_string())
            {
                *program = self
                    .resolve_program(program.as_str().unwrap_or_default().trim())
                    .into();
            }
            if let ("image", Some(image)) = (*key, value.as_str()) {
                value = self.resolve_image(image).into();
            }
            if *key == "tls" {
                self.make_tls_portable(&mut value);
            }
            if *key == "needs" {
                let needs = needs.iter().cloned();
                let needs = needs.map(|need| (need.program, need.install.unwrap_or_default()));
                value = needs.collect();
            }
            format!("{key}: {}", json::written(&value))
        });
        format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
    }
}

/// The values of nested maps, such as programs by role and process.
fn leaves(value: &mut Json) -> Vec<&mut Json> {
    match value {
        Json::Object(map) => map.values_mut().flat_map(leaves).collect(),
        one => vec![one],
    }
}

/// The file at which the path in `system` or `use` starts.
fn owner_of(entry: RawEntry) -> &'static str {
    match entry.key.text() {
        Some("use") => "this file",
        _ => "the plan",
    }
}

fn has_key(entries: &[(YamlNode, YamlNode)], wanted: &str) -> bool {
    entries.iter().any(|(key, _)| key.text() == Some(wanted))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::plan::{Plan, PlanErrors, parse};
    use crate::system::{Command, ReadinessProbe};

    fn plan(system: &str, workload: &str) -> Result<Plan, PlanErrors> {
        let text = format!(
            "version: 1\nsystem: {system}\nworkload: {workload}\ncluster: {{servers: 5}}\n"
        );
        parse(Path::new("x.yaml"), &text)
    }

    #[test]
    fn option_reaches_every_command_that_needs_it() {
        let plan =
            plan("{use: nats, replicas: 5}", "log").unwrap_or_else(|errors| panic!("{errors}"));
        let nats = plan.system.description().expect("a description");
        let ReadinessProbe::Run(ready) = &nats.servers.ready[0] else {
            panic!("{:?}", nats.servers.ready);
        };
        // The first client to connect creates the stream.
        let leader = &nats.leader.as_ref().expect("it has one").run;
        for Command(args) in [&nats.client, ready, leader] {
            assert!(args.join(" ").contains("--replicas 5"), "{args:?}");
        }
    }

    #[test]
    fn an_option_without_effect_is_refused_at_its_line() {
        for (system, workload, message) in [
            (
                "{use: nats, replicas: 6}",
                "log",
                "`replicas` cannot be `6` with 5 servers",
            ),
            (
                "{use: etcd, ttl: 5s}",
                "set",
                "`ttl` has no effect on the set workload",
            ),
            (
                "{use: redis, wait: 5}",
                "set",
                "`wait` cannot be `5` with 5 servers",
            ),
            (
                "{use: postgres, isolation: serializable}",
                "set",
                "`isolation` has no effect on the set workload",
            ),
        ] {
            let errors = plan(system, workload).expect_err(system).errors;
            let reported: Vec<_> = errors
                .iter()
                .map(|error| (error.line, error.message.as_str()))
                .collect();
            assert_eq!(reported, [(2, message)]);
        }
    }
}
