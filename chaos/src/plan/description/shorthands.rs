//! Applies the *shorthands* beside `use`, such as `program` and `arguments`, which edit a lowered description.
//!
//! Their relative paths start at `dir`, the directory of the file that has them.

use std::path::Path;

use serde_json::Value as Json;

use super::access_overrides::{make_tls_portable, override_access};
use super::claims::{claim_isolation, read_sessions};
use super::client_spec::option_values;
use super::operator::read_digest;
use super::placeholders::PlaceholderScope;
use super::program_overrides::{override_arguments, override_program};
use super::releases::read_previous;
use super::roles::SIZE_KEYS;
use super::scope::{Implied, UseScope};
use super::server_spec::{read_env, read_files};
use super::survives::read_survives;
use super::{read_crash, read_needs};
use crate::plan::error::PlanErrors;
use crate::plan::files::absolute;
use crate::plan::json;
use crate::plan::raw::{RawDescription, RawEntry, RawOverrides, add_unknown_key};
use crate::plan::reader::Reader;
use crate::plan::yaml::YamlNode;
use crate::system::{Description, Previous, ProtocolSpec, RequiredProgram, UnmarkedProgram};
use crate::units;

/// Applies `arguments` from the command line to a description, as a plan does beside `use`.
///
/// # Errors
/// The text is invalid, or the servers would not get the arguments.
pub fn add_arguments(
    description: &mut Description,
    servers: u16,
    arguments: &str,
) -> Result<(), PlanErrors> {
    let text = if arguments.starts_with('{') && arguments.contains(": ") {
        format!("arguments: {arguments}")
    } else {
        format!("arguments: {}", serde_json::Value::from(arguments))
    };
    // An exported plan must spell the changed system out.
    description.used = None;
    Reader::parse(Path::new("--arguments"), &text, |reader, root| {
        let (scope, implied) = (UseScope::default(), &mut Implied::assuming(servers));
        apply_shorthands(reader, root, description, Path::new(""), scope, implied);
        Some(())
    })
}

/// Applies the shorthands beside `use`: `{use: etcd, program: ./bin/etcd, reads: serializable}`. Returns them with
/// absolute paths.
pub(super) fn apply_shorthands(
    reader: &mut Reader,
    shorthands: &YamlNode,
    description: &mut Description,
    dir: &Path,
    scope: UseScope,
    implied: &mut Implied,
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
    let pairs = reader.pairs(entry, "system: {use: etcd, program: ./bin/etcd}");
    let mut texts = PlaceholderScope::from_description(description, implied.servers);
    texts.roles.extend(scope.outer_roles.iter().cloned());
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
                needs = read_needs(reader, Some(*entry), &absolute(dir));
                for need in &mut needs {
                    need.program = resolve_program(&need.program, dir);
                }
                let is_replaced = |existing: &RequiredProgram| {
                    needs.iter().any(|need| need.program == existing.program)
                };
                description.needs.retain(|existing| !is_replaced(existing));
                description.needs.extend(needs.clone());
            }
            "program" => override_program(reader, *entry, description, dir),
            "arguments" => override_arguments(reader, *entry, description, &texts),
            "image" => {
                let image = reader.text(*entry).map(|image| resolve_image(image, dir));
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
                let env = read_env(reader, *entry, &texts);
                // Individually listed servers take all their settings from `only`, and roles override `servers`.
                let are_listed = description.fixed_server_count().is_some();
                for (name, at) in &mut description.only {
                    if are_listed || texts.roles.contains(name) {
                        at.env.get_or_insert_default().extend(env.clone());
                    }
                }
                description.servers.env.extend(env);
            }
            "digest" => {
                description.operator.digest = read_digest(reader, *entry, &texts, description)
            }
            "previous" => {
                description.previous = read_previous(reader, *entry, description, &texts);
                if let Some(Previous { upgrade, .. }) = &mut description.previous {
                    upgrade.program =
                        (upgrade.program.as_ref()).map(|name| resolve_program(name, dir));
                    upgrade.image = (upgrade.image.as_ref()).map(|name| resolve_image(name, dir));
                }
            }
            "sessions" => description.sessions = read_sessions(reader, *entry).unwrap_or_default(),
            "survives" => read_survives(reader, Some(*entry), description),
            "crash" => {
                let crash = read_crash(reader, *entry, description.crash);
                description.crash = crash.unwrap_or_default();
            }
            "files" => {
                for file in read_files(reader, *entry, &texts) {
                    description.put_file(file);
                }
            }
            _ => match ProtocolSpec::from_command(&description.client) {
                Some(protocol) if protocol.all_options().any(|option| option == *key) => {
                    if let Some(values) = option_values(reader, protocol, key, *entry, &texts) {
                        check_option(reader, protocol, *entry, &values, implied);
                        description.set_option(key, &values);
                    }
                }
                protocol => {
                    let options = protocol.into_iter().flat_map(ProtocolSpec::all_options);
                    let mut keys: Vec<&str> = KEYS.into_iter().chain(options).collect();
                    let others = RawDescription::KEYS.iter();
                    keys.extend(others.filter(|key| !KEYS.contains(key)));
                    let mut section = "`system`";
                    if !scope.outer_roles.is_empty() {
                        section = "a role";
                        keys.extend(SIZE_KEYS.iter().chain(RawOverrides::KEYS));
                        keys.sort_unstable();
                        keys.dedup();
                    }
                    add_unknown_key(entry.key, entry.value, section, &keys, &mut reader.errors);
                }
            },
        }
    }
    override_access(reader, entry, description, &texts, dir);
    description.prune_needs(&before);
    portable_use(&pairs, &needs, dir)
}

/// Rejects an option that could have no effect, and records an option's effect on the system's claims.
fn check_option(
    reader: &mut Reader,
    protocol: &ProtocolSpec,
    entry: RawEntry,
    values: &[String],
    implied: &mut Implied,
) {
    let option = entry.name();
    let servers = u64::from(implied.servers);
    // JetStream allows at most five replicas of a stream, and a Redis primary is not its own replica.
    let max = match (protocol.name, option) {
        ("nats", "replicas") => servers.min(5),
        ("redis", "wait") => servers - 1,
        (_, "ttl" | "max_age") => {
            reader.parse_scalar(entry, units::duration);
            if option == "ttl" {
                implied.ttl_span.get_or_insert(entry.value.span);
            }
            return;
        }
        _ => {
            if option == "isolation" {
                claim_isolation(protocol, entry, values, implied);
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
        reader.error(entry.value.span, message, help);
    }
}

/// Parses a program: a path relative to `dir`, or a name in `PATH`.
pub(in crate::plan) fn read_program(
    reader: &mut Reader,
    entry: RawEntry,
    dir: &Path,
) -> Option<String> {
    let program = unresolved_program(reader, entry)?;
    Some(resolve_program(program, dir))
}

/// Parses a program as it is written.
pub(super) fn unresolved_program<'a>(reader: &mut Reader, entry: RawEntry<'a>) -> Option<&'a str> {
    let program = reader.text(entry)?.trim();
    if program.contains(" -") {
        let help = "put options in `arguments`: arguments: \"--verbose\"";
        let message = "`program` takes a program name without options";
        reader.error(entry.value.span, message, help);
        return None;
    }
    Some(program)
}

/// Reports that the description does not identify the program to replace.
pub(in crate::plan) fn reject_unmarked(
    reader: &mut Reader,
    entry: RawEntry,
    why: &UnmarkedProgram,
) {
    reader.error(entry.value.span, why.to_string(), UnmarkedProgram::HELP);
}

/// Resolves a program path relative to `dir`.
fn resolve_program(program: &str, dir: &Path) -> String {
    if !program.contains('/') || program.starts_with('{') {
        return program.to_owned();
    }
    absolute(&dir.join(program)).display().to_string()
}

/// Resolves an image path relative to `dir`.
pub(in crate::plan) fn resolve_image(image: &str, dir: &Path) -> String {
    let image = image.trim();
    if !(image.starts_with('.') || image.contains(".tar") || image.ends_with(".tgz")) {
        return image.to_owned();
    }
    let prefix = if image.starts_with('/') { "" } else { "./" };
    resolve_program(&format!("{prefix}{image}"), dir)
}

/// Resolves an image path relative to the working directory.
pub fn absolute_image(image: &str) -> String {
    resolve_image(image, Path::new("."))
}

/// Formats the overrides with absolute paths, for plans written to another directory: `{use: etcd, program:
/// /home/ann/etcd}`.
fn portable_use(pairs: &[(&str, RawEntry)], needs: &[RequiredProgram], dir: &Path) -> String {
    let pairs = pairs.iter().map(|(key, entry)| {
        let mut value = entry.value.json();
        resolve_release(key, &mut value, dir);
        if *key == "tls" {
            make_tls_portable(&mut value, dir);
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

/// Resolves the paths of the programs and images in the value of this key.
fn resolve_release(key: &str, value: &mut Json, dir: &Path) {
    match (key, value) {
        ("previous", Json::Object(map)) => {
            for (key, value) in map {
                resolve_release(key, value, dir);
            }
        }
        ("program" | "previous", value) => {
            for leaf in leaves(value) {
                if let Json::String(program) = leaf {
                    *program = resolve_program(program.trim(), dir);
                }
            }
        }
        ("image", Json::String(image)) => *image = resolve_image(image, dir),
        _ => {}
    }
}

/// The values of nested maps, such as programs by role and process.
fn leaves(value: &mut Json) -> Vec<&mut Json> {
    match value {
        Json::Object(map) => map.values_mut().flat_map(leaves).collect(),
        one => vec![one],
    }
}
