//! Lowers the commands and templates of a description, and validates their placeholders.

use super::placeholders::{PlaceholderScope, TemplateKind, near_misses};
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::plan::shell;
use crate::plan::yaml::Content;
use crate::system::{Command, Process};

/// Parses a command in shell syntax.
pub(super) fn read_command(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<Command> {
    let key = entry.name();
    if let Content::List(_) | Content::Map(_) = entry.value.content {
        let message = format!("a command must be a string, not {}", entry.value.describe());
        let help =
            format!("write it as in a shell, in quotes: {key}: \"./kv --listen {{ip}}:7000\"");
        reader.error(entry.value.span, message, help);
        return None;
    }
    let text = read_template(reader, entry, known, TemplateKind::Command)?;
    match shell::split(&text) {
        Ok(args) => Some(Command(args)),
        Err(error) => {
            reader.add_parse_errors(entry.value, vec![error]);
            None
        }
    }
}

/// Parses one command or a list of commands.
pub(super) fn command_list(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    known: &PlaceholderScope,
) -> Option<Vec<Command>> {
    let entry = entry?;
    let Content::List(nodes) = &entry.value.content else {
        return Some(vec![read_command(reader, entry, known)?]);
    };
    let commands = nodes.iter().map(|value| {
        let entry = RawEntry {
            key: entry.key,
            value,
        };
        read_command(reader, entry, known)
    });
    // Collect first, so that all errors are reported.
    commands.collect::<Vec<_>>().into_iter().collect()
}

/// Parses one unnamed process, or a map of processes by name.
pub(super) fn read_processes(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
) -> Option<Vec<Process>> {
    if !entry.value.is_map() {
        let command = read_command(reader, entry, known)?;
        let name = String::new();
        return Some(vec![Process { name, command }]);
    }
    const EXAMPLE: &str = "start: {redis: \"redis-server …\", sentinel: \"redis-sentinel …\"}";
    let pairs = reader.pairs(entry, EXAMPLE);
    let mut processes = Vec::new();
    for (name, entry) in &pairs {
        let is_name_char = |ch: char| ch.is_ascii_alphanumeric() || "-_".contains(ch);
        if name.is_empty() || !name.chars().all(is_name_char) {
            let message = format!("invalid process name `{name}`");
            let help = "use letters, digits, `-` and `_`: plans refer to a process as s1/redis";
            reader.error(entry.key.span, message, help);
        }
        if let Some(command) = read_command(reader, *entry, known) {
            let name = (*name).to_owned();
            processes.push(Process { name, command });
        }
    }
    (!pairs.is_empty() && processes.len() == pairs.len()).then_some(processes)
}

/// Parses a text with placeholders.
pub(super) fn read_template(
    reader: &mut Reader,
    entry: RawEntry,
    known: &PlaceholderScope,
    usage: TemplateKind,
) -> Option<String> {
    let text = match usage {
        TemplateKind::Command => reader.text(entry)?,
        // A file may be empty.
        TemplateKind::File => reader.any_text(entry)?,
    };
    let parse_errors = near_misses(text, known, usage);
    let is_valid = parse_errors.is_empty();
    reader.add_parse_errors(entry.value, parse_errors);
    is_valid.then(|| text.to_owned())
}
