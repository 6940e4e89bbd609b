//! The top-level help, which fits on one screen. Clap cannot group subcommands, so they are written into its help
//! template.

use std::fmt::Write;

use clap::builder::StyledStr;
use clap::builder::styling::Styles;
use paxosctl_engine::fault::{FaultEffect, FaultKind};
use textwrap::{Options, WordSplitter};

use super::inject::{command_name, manual_fault_kinds};

const COLUMNS: usize = 80;

const EXAMPLES: [(&str, &str); 2] = [
    ("run quickstart", "test the built-in Paxos chat"),
    ("run etcd/leader-kill", "test etcd while its leader dies"),
];

/// The main commands, each row with a summary.
const MAIN: [(&str, &str); 8] = [
    (
        "run, maelstrom",
        "Run a plan or a Maelstrom test: inject faults, check results",
    ),
    (
        "explore",
        "Search a system for bugs, without writing a plan",
    ),
    (
        "plan, system",
        "List or show built-in plans and systems, or describe your own",
    ),
    (
        "check, validate",
        "Check a saved run or a Jepsen history; validate a plan",
    ),
    (
        "crash",
        "Test recovery from a power loss at every point of a run",
    ),
    (
        "report, shrink",
        "Show a saved run's report; minimize the plan of a failed run",
    ),
    (
        "up, down, watch",
        "Start a cluster and keep it running; stop it; watch it live",
    ),
    (
        "ps, logs, exec",
        "Show its nodes or their logs; run a command in a node",
    ),
];

const OTHER: &str = "keep coverage export schema image speak serve completions commands help";
pub(super) const CHAT_ONLY: &str = "chat members add remove replace mode log selftest bench node";

/// A group of the fault commands that are not specific to the chat.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultGroup {
    Process,
    Network,
    Disk,
    /// Operator actions, and the commands that end faults.
    Recovery,
}

/// The commands of a group, separated by spaces.
pub(super) fn fault_commands(group: FaultGroup) -> String {
    let group_of = |kind: &FaultKind| match kind.default_effect() {
        effect if effect.is_disk_fault() => Some(FaultGroup::Disk),
        effect if effect.is_address_fault() => Some(FaultGroup::Network),
        FaultEffect::Links(_) | FaultEffect::Responses(_) => Some(FaultGroup::Network),
        FaultEffect::Step(_) => Some(FaultGroup::Recovery),
        FaultEffect::Modes => None,
        _ => Some(FaultGroup::Process),
    };
    let kinds = manual_fault_kinds().filter(|kind| group_of(kind) == Some(group));
    let mut names: Vec<String> = kinds.map(command_name).collect();
    if group == FaultGroup::Recovery {
        names.extend(["resume".into(), "heal".into()]);
    }
    names.join(" ")
}

fn all_fault_commands() -> String {
    use FaultGroup::{Disk, Network, Process, Recovery};
    [Process, Network, Disk, Recovery]
        .map(fault_commands)
        .join(" ")
}

/// The template of the top-level help.
pub fn template() -> StyledStr {
    let styles = Styles::styled();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut text = format!("{{about}}\n\n{header}Examples:{header:#}\n");
    for (command, comment) in EXAMPLES {
        let _ = writeln!(text, "  paxosctl {command:<22}# {comment}");
    }
    let _ = writeln!(
        text,
        "\n{header}Usage:{header:#} paxosctl <COMMAND> [--help] | --version; `paxosctl commands` explains all"
    );
    for (names, summary) in MAIN {
        let _ = writeln!(text, "  {literal}{names:<16}{literal:#}{summary}");
    }
    let _ = writeln!(
        text,
        "{header}Faults{header:#}, for a cluster started by `up`:"
    );
    let options = Options::new(COLUMNS - 2).word_splitter(WordSplitter::NoHyphenation);
    for line in textwrap::wrap(&all_fault_commands(), options) {
        let _ = writeln!(text, "  {literal}{line}{literal:#}");
    }
    let _ = write!(
        text,
        "{header}More:{header:#} {literal}{OTHER}{literal:#}\n\
         {header}Paxos chat:{header:#} {literal}{CHAT_ONLY}{literal:#}{{after-help}}"
    );
    text.into()
}

#[cfg(test)]
mod tests {
    use clap::{Command, CommandFactory};

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_command_is_listed_once() {
        let commands = Cli::command();
        let visible = commands.get_subcommands().filter(|one| !one.is_hide_set());
        let mut all: Vec<&str> = visible.map(Command::get_name).collect();
        all.push("help");
        let faults = all_fault_commands();
        let mut listed: Vec<&str> = (MAIN.iter().flat_map(|(names, _)| names.split(", ")))
            .chain(faults.split(' '))
            .chain(OTHER.split(' ').chain(CHAT_ONLY.split(' ')))
            .collect();
        all.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, all);
    }
}
