//! Lowers a plan's `program` and `arguments`, which may be given per role and per process.

use std::path::Path;

use super::commands::read_command;
use super::placeholders::PlaceholderScope;
use super::shorthands::{read_program, reject_unmarked};
use crate::plan::raw::{RawEntry, entries};
use crate::plan::reader::Reader;
use crate::system::{Command, DROPPED_ARGUMENTS, Description};

pub(super) fn override_program(
    reader: &mut Reader,
    entry: RawEntry,
    description: &mut Description,
    dir: &Path,
) {
    let roles = description.roles();
    let programs = |role: &str| {
        description
            .server_spec(role)
            .start
            .first()
            .map(|it| it.command.programs())
    };
    if !entry.value.is_map()
        && let Some(other) = roles
            .iter()
            .find(|role| programs(&role.name) != programs(&roles[0].name))
    {
        let message = format!("the roles of {} run different programs", description.name);
        let help = format!("name the role: program: {{{}: …}}", other.name);
        return reader.error(entry.value.span, message, help);
    }
    let replace = |reader: &mut Reader, entry: RawEntry, description: &mut Description| {
        for (process, entry) in per_process(reader, entry, description) {
            if let Some(program) = read_program(reader, entry, dir)
                && let Err(unmarked) = description.replace_program(&process, &program)
            {
                reject_unmarked(reader, entry, &unmarked);
            }
        }
    };
    per_role(reader, entry, description, replace);
}

pub(super) fn override_arguments(
    reader: &mut Reader,
    entry: RawEntry,
    description: &mut Description,
    known: &PlaceholderScope,
) {
    let append = |reader: &mut Reader, entry: RawEntry, description: &mut Description| {
        for (process, entry) in per_process(reader, entry, description) {
            if description.drops_arguments(&process) {
                let (message, help) = DROPPED_ARGUMENTS;
                reader.error(entry.value.span, message, help);
            }
            if let Some(Command(args)) = read_command(reader, entry, known) {
                description.append_arguments(&process, &args);
            }
        }
    };
    per_role(reader, entry, description, append);
}

/// Calls `apply` for each role of a map by role name, or else once for the whole system.
fn per_role(
    reader: &mut Reader,
    entry: RawEntry,
    description: &mut Description,
    apply: impl Fn(&mut Reader, RawEntry, &mut Description),
) {
    if !entries(entry.value).any(|(name, _)| description.role(name).is_some()) {
        return apply(reader, entry, description);
    }
    for (name, entry) in reader.pairs(entry, "arguments: {brokers: \"--verbose\"}") {
        if description.role(name).is_some() {
            description.edit_role(name, |role| apply(reader, entry, role));
            continue;
        }
        let roles: Vec<String> = description.roles().into_iter().map(|it| it.name).collect();
        let help = format!("the roles are {}", roles.join(", "));
        reader.error(entry.key.span, format!("unknown role `{name}`"), help);
    }
}

/// Reads a value for a server's only process, or a map of values by process name.
fn per_process<'a>(
    reader: &mut Reader,
    entry: RawEntry<'a>,
    description: &Description,
) -> Vec<(String, RawEntry<'a>)> {
    let key = entry.name();
    let count = description.roles().len().max(1);
    let specs = description
        .roles()
        .into_iter()
        .map(|role| description.server_spec(&role.name));
    let specs: Vec<_> = specs
        .chain([description.servers.clone()])
        .take(count)
        .collect();
    let mut names: Vec<&str> = Vec::new();
    for process in specs.iter().flat_map(|spec| &spec.start) {
        if !names.contains(&process.name.as_str()) {
            names.push(&process.name);
        }
    }
    let example = format!(
        "{key}: {{{}: …}}",
        names.first().copied().unwrap_or_default()
    );
    if !entry.value.is_map() {
        if names.len() > 1 {
            let message = format!("a server of {} has several processes", description.name);
            let help = format!("name the process: {example}");
            reader.error(entry.value.span, message, help);
            return Vec::new();
        }
        let name = names.first().copied().unwrap_or_default();
        return vec![(name.to_owned(), entry)];
    }
    let mut found = Vec::new();
    for (name, entry) in reader.pairs(entry, &example) {
        if names.contains(&name) {
            found.push((name.to_owned(), entry));
            continue;
        }
        let help = match names.as_slice() {
            [""] => format!("a server has only one process: write {key}: …"),
            names => format!("its processes are {}", names.join(", ")),
        };
        let message = format!("unknown process `{name}`");
        reader.error(entry.key.span, message, help);
    }
    found
}
