//! Lowers the commands and templates of a description, and validates their placeholders.

use super::placeholders::{PlaceholderScope, TemplateKind, near_misses};
use crate::plan::lower::Lowering;
use crate::plan::raw::RawEntry;
use crate::plan::shell;
use crate::plan::yaml::Content;
use crate::system::{Command, Process};

impl Lowering {
    /// Parses a command in shell syntax.
    pub(in crate::plan::lower) fn command(
        &mut self,
        entry: RawEntry,
        known: &PlaceholderScope,
    ) -> Option<Command> {
        let key = entry.key.text().unwrap_or_default();
        if let Content::List(_) | Content::Map(_) = entry.value.content {
            self.errors.error_with_help(
                entry.value.span,
                format!("a command must be a string, not {}", entry.value.describe()),
                format!("write it as in a shell, in quotes: {key}: \"./kv --listen {{ip}}:7000\""),
            );
            return None;
        }
        let text = self.template(entry, known, TemplateKind::Command)?;
        match shell::split(&text) {
            Ok(args) => Some(Command(args)),
            Err(error) => {
                self.add_parse_errors(entry.value, vec![error]);
                None
            }
        }
    }

    /// Parses one command or a list of commands.
    pub(super) fn command_list(
        &mut self,
        entry: RawEntry,
        known: &PlaceholderScope,
    ) -> Option<Vec<Command>> {
        let Content::List(nodes) = &entry.value.content else {
            return Some(vec![self.command(entry, known)?]);
        };
        let commands = nodes.iter().map(|value| {
            let entry = RawEntry {
                key: entry.key,
                value,
            };
            self.command(entry, known)
        });
        // Collect first, so that all errors are reported.
        commands.collect::<Vec<_>>().into_iter().collect()
    }

    /// Parses one unnamed process, or a map of processes by name.
    pub(super) fn processes(
        &mut self,
        entry: RawEntry,
        known: &PlaceholderScope,
    ) -> Option<Vec<Process>> {
        if !entry.value.is_map() {
            let command = self.command(entry, known)?;
            let name = String::new();
            return Some(vec![Process { name, command }]);
        }
        const EXAMPLE: &str = "start: {redis: \"redis-server …\", sentinel: \"redis-sentinel …\"}";
        let pairs = self.pairs(entry, EXAMPLE);
        let mut processes = Vec::new();
        for (name, entry) in &pairs {
            let is_name_char = |ch: char| ch.is_ascii_alphanumeric() || "-_".contains(ch);
            if name.is_empty() || !name.chars().all(is_name_char) {
                self.errors.error_with_help(
                    entry.key.span,
                    format!("invalid process name `{name}`"),
                    "use letters, digits, `-` and `_`: plans refer to a process as s1/redis",
                );
            }
            if let Some(command) = self.command(*entry, known) {
                let name = (*name).to_owned();
                processes.push(Process { name, command });
            }
        }
        (!pairs.is_empty() && processes.len() == pairs.len()).then_some(processes)
    }

    /// Parses a text with placeholders.
    pub(super) fn template(
        &mut self,
        entry: RawEntry,
        known: &PlaceholderScope,
        usage: TemplateKind,
    ) -> Option<String> {
        let text = match usage {
            TemplateKind::Command => self.text(entry)?,
            // A file may be empty.
            TemplateKind::File => self.any_text(entry)?,
        };
        let parse_errors = near_misses(text, known, usage);
        let is_valid = parse_errors.is_empty();
        self.add_parse_errors(entry.value, parse_errors);
        is_valid.then(|| text.to_owned())
    }

    /// The text of a scalar, which may be empty.
    pub(in crate::plan) fn any_text<'a>(&mut self, entry: RawEntry<'a>) -> Option<&'a str> {
        match &entry.value.content {
            Content::Empty => Some(""),
            Content::Text(_) => entry.value.text(),
            _ => self.text(entry),
        }
    }

    /// The entries of a map whose keys are unique names. Errors are reported with `example` as the hint.
    pub(in crate::plan::lower) fn pairs<'a>(
        &mut self,
        entry: RawEntry<'a>,
        example: &str,
    ) -> Vec<(&'a str, RawEntry<'a>)> {
        let Content::Map(entries) = &entry.value.content else {
            let name = entry.key.text().unwrap_or_default();
            self.errors.error_with_help(
                entry.value.span,
                format!("`{name}` must be a map, not {}", entry.value.describe()),
                format!("write {example}"),
            );
            return Vec::new();
        };
        let mut pairs: Vec<(&str, RawEntry)> = Vec::new();
        for (key, value) in entries {
            let Some(name) = key.text() else {
                let message = format!("a name must be a string, not {}", key.describe());
                let help = format!("write {example}");
                self.errors.error_with_help(key.span, message, help);
                continue;
            };
            if let Some((_, first)) = pairs.iter().find(|(known, _)| *known == name) {
                let line = first.key.span.line;
                let message = format!("`{name}` is given twice");
                let help = format!("the first is in line {line}");
                self.errors.error_with_help(key.span, message, help);
                continue;
            }
            pairs.push((name, RawEntry { key, value }));
        }
        pairs
    }

    /// Like `pairs`, for an optional key.
    pub(in crate::plan) fn optional_pairs<'a>(
        &mut self,
        entry: Option<RawEntry<'a>>,
        example: &str,
    ) -> Vec<(&'a str, RawEntry<'a>)> {
        entry.map_or(Vec::new(), |entry| self.pairs(entry, example))
    }
}
