//! Generates docs/reference/cli.md from the declarations of the command line.

use std::collections::HashMap;

use clap::{Arg, ArgAction, Command, CommandFactory};
use paxosctl::internal::Cli;

use super::reference::expect_generated;
use crate::support::Workdir;

/// The page under construction. It describes an argument once, and later commands refer to that description.
#[derive(Default)]
struct Page {
    text: String,
    /// The first command that has each argument, by the argument's entry.
    first_use: HashMap<String, String>,
}

impl Page {
    /// Adds a command and its subcommands. `path` is the command's name after those of its parents.
    fn add_command(&mut self, path: &str, command: &Command) {
        let about = escape(&command.get_about().expect("a summary").to_string());
        self.text += &format!("\n### {path}\n\n{about}.\n");

        let mut arguments = Vec::from_iter(command.get_arguments().filter(|arg| is_listed(arg)));
        arguments.sort_by_key(|arg| !arg.is_positional());
        let mut entries = String::new();
        let mut shared: Vec<(String, Vec<String>)> = Vec::new();
        for arg in arguments {
            let entry = format!("- `{}`: {}\n", label(arg), description(arg));
            let first_use = self.first_use.entry(entry.clone());
            let earlier = first_use.or_insert_with(|| path.to_owned());
            let name = arg
                .get_long()
                .map_or(label(arg), |long| format!("--{long}"));
            if earlier == path {
                entries += &entry;
            } else if let Some((_, names)) = shared.iter_mut().find(|(of, _)| of == earlier) {
                names.push(name);
            } else {
                shared.push((earlier.clone(), vec![name]));
            }
        }
        for (earlier, names) in shared {
            let (names, anchor) = (names.join("`, `"), earlier.replace(' ', "-"));
            entries += &format!("- `{names}`: as for [{earlier}](#{anchor}).\n");
        }
        if !entries.is_empty() {
            self.text += &format!("\n{entries}");
        }
        for subcommand in command.get_subcommands() {
            let name = subcommand.get_name();
            if !subcommand.is_hide_set() && name != "help" && path != "help" {
                self.add_command(&format!("{path} {name}"), subcommand);
            }
        }
    }
}

fn is_listed(arg: &Arg) -> bool {
    !arg.is_hide_set() && !matches!(arg.get_action(), ArgAction::Help | ArgAction::Version)
}

/// `-j, --jobs <N>` or `<PLAN>...`
fn label(arg: &Arg) -> String {
    match arg.get_short().zip(arg.get_long()) {
        Some((short, _)) => format!("-{short}, {arg}"),
        None => arg.to_string(),
    }
}

/// The argument's help, with its possible values, its default and its aliases.
fn description(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help());
    let mut text = help.map(ToString::to_string).unwrap_or_default();
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values = values.iter().filter(|value| !value.is_hide_set());
        let values = Vec::from_iter(values.map(|value| format!("`{}`", value.get_name())));
        if !values.is_empty() && !arg.is_hide_possible_values_set() {
            text += &format!(" [values: {}]", values.join(", "));
        }
        let defaults = arg.get_default_values().iter();
        let defaults = Vec::from_iter(defaults.map(|value| value.to_string_lossy()));
        if !defaults.is_empty() && !arg.is_hide_default_value_set() {
            text += &format!(" [default: `{}`]", defaults.join(","));
        }
    }
    if arg.is_required_set() && !arg.is_positional() {
        text += " [required]";
    }
    for alias in arg.get_visible_aliases().unwrap_or_default() {
        text += &format!(" [alias: `--{alias}`]");
    }
    escape(&Vec::from_iter(text.split_whitespace()).join(" "))
}

/// Escapes the characters outside code spans that Markdown would interpret.
fn escape(text: &str) -> String {
    let spans = text.split('`').enumerate().map(|(index, span)| {
        if index % 2 == 0 {
            span.replace('<', "\\<").replace('*', "\\*")
        } else {
            span.to_owned()
        }
    });
    Vec::from_iter(spans).join("`")
}

#[apply(fast!)]
fn command_line_reference_is_up_to_date() {
    let mut cli = Cli::command();
    cli.build();
    // The page has the groups and the order of `paxosctl commands`, which lists every command.
    let index = Workdir::new().run(&["commands"]);
    let mut page = Page::default();
    for line in index.expect_code(0).stdout.lines() {
        if let Some(row) = line.strip_prefix("  ") {
            let name = row.split(' ').next().expect("a name");
            page.add_command(name, cli.find_subcommand(name).expect(name));
        } else if let Some(task) = line.strip_suffix(':') {
            page.text += &format!("\n## {task}\n");
        }
    }
    expect_generated("docs/reference/cli.md", "commands", &(page.text + "\n"));
}
