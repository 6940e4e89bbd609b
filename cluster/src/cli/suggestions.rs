//! Tips for unknown commands and options.
//!
//! Clap suggests whatever is spelled similarly, however loosely: `wipe` for `inspect`. Here a known synonym comes
//! first, then a near miss in spelling, and a destructive command or option is never suggested for its spelling alone.

use std::ffi::OsString;
use std::path::Path;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use paxosctl_engine::fault::{HealPolicy, SelectorKind};
use paxosctl_engine::plan::closest;
use paxosctl_engine::plan::shell_path;

use super::inject::{command_name, link_hint, manual_fault_kinds, quoting_hint};
use super::synonyms;
use crate::plans::{self, BuiltIn};

/// Options that delete data or widen what a command stops.
const DESTRUCTIVE_OPTIONS: [&str; 4] = ["fresh", "on", "restored", "all"];

/// Replaces clap's suggestions in a usage error. `arguments` excludes the program's name.
pub(super) fn improve(
    mut error: clap::Error,
    root: &Command,
    arguments: &[OsString],
) -> clap::Error {
    let mut command = root;
    let mut path = Vec::new();
    for argument in arguments {
        let Some(inner) = command.find_subcommand(argument) else {
            break;
        };
        path.push(inner.get_name());
        command = inner;
    }
    let path = path.join(" ");
    let unknown = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let tip = match error.kind() {
        ErrorKind::InvalidSubcommand => Some(for_command(
            command,
            &path,
            &unknown(ContextKind::InvalidSubcommand),
        )),
        ErrorKind::UnknownArgument => {
            for_argument(command, &path, &unknown(ContextKind::InvalidArg))
        }
        _ => return error,
    };
    error.remove(ContextKind::SuggestedSubcommand);
    error.remove(ContextKind::SuggestedArg);
    if let Some(tip) = tip {
        let tips = ContextValue::StyledStrs(vec![tip.into()]);
        error.insert(ContextKind::Suggested, tips);
    } else if command.get_positionals().next().is_some()
        && !["exec", "maelstrom test"].contains(&path.as_str())
    {
        // Clap's advice to pass the option as a value helps only where a program's arguments follow.
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Whether two names differ only in case and separators: `power_off`, `PowerOff`.
fn is_same_name(left: &str, right: &str) -> bool {
    let letters = |name: &str| name.to_lowercase().replace(['-', '_'], "");
    letters(left) == letters(right)
}

fn contains(names: &str, wanted: &str) -> bool {
    names.split(' ').any(|name| is_same_name(name, wanted))
}

/// The name that `typed` misspells or abbreviates.
fn by_spelling<'a>(typed: &str, names: &[&'a str]) -> Option<&'a str> {
    let abbreviated =
        || (names.iter().copied()).find(|name| typed.len() > 2 && name.starts_with(typed));
    closest(typed, names.iter().copied()).or_else(abbreviated)
}

/// Whether a command ends processes or connections, or loses data.
fn is_destructive(name: &str) -> bool {
    let mut kinds = manual_fault_kinds();
    let effect = kinds
        .find(|kind| command_name(kind) == name)
        .map(|kind| kind.default_effect());
    contains("down remove replace drop reset", name)
        || effect.is_some_and(|effect| {
            effect.is_disk_fault() || effect.heal_policy() != HealPolicy::Healed
        })
}

fn for_command(parent: &Command, path: &str, typed: &str) -> String {
    let prefix = format!("paxosctl {path}");
    let prefix = prefix.trim_end();
    let visible = parent.get_subcommands().filter(|one| !one.is_hide_set());
    let mut names: Vec<&str> = visible.map(Command::get_name).collect();
    if let Some(name) = names.iter().find(|name| is_same_name(name, typed)) {
        return format!("did you mean `{prefix} {name}`?");
    }
    let mut synonyms = synonyms::COMMANDS.iter();
    if let Some((.., tip)) = synonyms.find(|(of, words, _)| *of == path && contains(words, typed)) {
        return (*tip).to_owned();
    }
    let as_plan = Path::new(typed);
    if path.is_empty() && (BuiltIn::find(as_plan).is_some() || plans::file(as_plan).is_some()) {
        let plan = shell_path(typed);
        return format!("to run it as a plan: `paxosctl run {plan}`");
    }
    names.retain(|name| !is_destructive(name));
    match by_spelling(typed, &names) {
        Some(name) => format!("did you mean `{prefix} {name}`?"),
        None if path == "log" => "`paxosctl logs [NODE]` shows the nodes' logs".to_owned(),
        None => format!("`{prefix} --help` lists the commands"),
    }
}

fn for_argument(command: &Command, path: &str, typed: &str) -> Option<String> {
    let fault = manual_fault_kinds().find(|kind| command_name(kind) == path);
    let name = typed.trim_start_matches('-');
    if name.is_empty() || name == typed {
        // An extra positional argument: a value without its option, or part of a link or partition that was not quoted.
        return fault.and_then(|kind| match kind.target {
            SelectorKind::Links if typed.starts_with(|c: char| c.is_ascii_digit()) => {
                Some(link_hint(kind, "s2"))
            }
            SelectorKind::Links | SelectorKind::Groups => Some(quoting_hint(kind)),
            _ => None,
        });
    }
    let name = name.split('=').next().unwrap_or(name);
    let mut synonyms = synonyms::OPTIONS.iter();
    if let Some((.., tip)) =
        synonyms.find(|(of, words, _)| contains(of, path) && contains(words, name))
    {
        return Some((*tip).to_owned());
    }
    let visible = command.get_arguments().filter(|one| !one.is_hide_set());
    let longs = visible.filter_map(clap::Arg::get_long_and_visible_aliases);
    let mut longs: Vec<&str> = longs.flatten().collect();
    if fault.is_some() && longs.contains(&"for") && contains(synonyms::DURATION, name) {
        return Some("`--for 5s` heals the fault after that time".to_owned());
    }
    longs.retain(|long| !DESTRUCTIVE_OPTIONS.contains(long));
    longs.push("help");
    by_spelling(name, &longs).map(|long| format!("did you mean `--{long}`?"))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    fn find<'a>(root: &'a Command, path: &str) -> &'a Command {
        let names = path.split_whitespace();
        names.fold(root, |command, name| {
            (command.find_subcommand(name)).unwrap_or_else(|| panic!("no command `{path}`"))
        })
    }

    #[test]
    fn synonyms_are_not_commands_and_their_tips_name_commands() {
        let root = Cli::command();
        for (path, words, _) in synonyms::COMMANDS {
            for word in words.split(' ') {
                assert!(find(&root, path).find_subcommand(word).is_none(), "{word}");
            }
        }
        for (paths, _, _) in synonyms::OPTIONS {
            for path in paths.split(' ') {
                find(&root, path);
            }
        }
        for (.., tip) in synonyms::COMMANDS.iter().chain(synonyms::OPTIONS) {
            for named in tip.split("`paxosctl ").skip(1) {
                let name = named.split([' ', '`']).next().expect("a word");
                assert!(
                    name.starts_with("--") || root.find_subcommand(name).is_some(),
                    "{tip}"
                );
            }
        }
    }

    #[test]
    fn the_plan_keys_in_tips_are_valid() {
        let tips = synonyms::OPTIONS.iter().map(|(.., tip)| *tip);
        let mut count = 0;
        for tip in tips.filter(|tip| tip.starts_with("the plan sets")) {
            let snippet = tip.split('`').nth(1).expect("a snippet");
            let key = snippet.split(':').next().expect("a key");
            let snippet = snippet.replace("{disk", "{servers: 3, disk");
            let traffic = "traffic: [{at: 0s, for: 30s, load: {clients: 1}}]";
            let others = [
                "version: 1",
                "system: etcd",
                "cluster: {servers: 3}",
                traffic,
            ];
            let mut lines =
                Vec::from_iter(others.into_iter().filter(|line| !line.starts_with(key)));
            lines.push(&snippet);
            let plan = paxosctl_engine::plan::parse(Path::new("tip.yaml"), &lines.join("\n"));
            plan.unwrap_or_else(|errors| panic!("{tip}\n{errors}"));
            count += 1;
        }
        assert!(count > 5, "{count}");
    }

    #[test]
    fn no_misspelling_leads_to_a_destructive_command() {
        let root = Cli::command();
        let destructive =
            "kill stop restart down wipe power-off roll-back flip-byte torn-write remove replace";
        for name in destructive.split(' ') {
            let without = (0..name.len()).map(|at| format!("{}{}", &name[..at], &name[at + 1..]));
            let typos = without.chain([format!("{name}s"), name[..3].to_owned()]);
            for typo in typos.filter(|typo| !is_same_name(typo, name)) {
                let tip = for_command(&root, "", &typo);
                let suggests = |name| tip.contains(&format!("paxosctl {name}`"));
                assert!(!destructive.split(' ').any(suggests), "{typo}: {tip}");
            }
        }
    }
}
