//! The output of `paxosctl commands`: one line for each command, grouped by task.

use std::fmt::Write;

use clap::Command;

use super::groups::{CHAT_ONLY, FaultGroup, fault_commands};

/// The tasks, each with the names of its commands.
fn tasks() -> [(&'static str, String); 10] {
    [
        ("Run tests", "run explore crash maelstrom".into()),
        (
            "Write tests",
            "plan validate system image speak serve".into(),
        ),
        (
            "Examine results",
            "report shrink keep coverage check export schema".into(),
        ),
        (
            "Keep a cluster running",
            "up ps logs exec watch down".into(),
        ),
        (
            "Inject process and clock faults",
            fault_commands(FaultGroup::Process),
        ),
        ("Inject network faults", fault_commands(FaultGroup::Network)),
        ("Inject disk faults", fault_commands(FaultGroup::Disk)),
        ("Recover", fault_commands(FaultGroup::Recovery)),
        ("Use the Paxos chat", CHAT_ONLY.into()),
        ("Get help", "commands help completions".into()),
    ]
}

/// Lists the subcommands of `root`, each with the summary from its own help.
pub(crate) fn command_index(mut root: Command) -> String {
    // Building adds the command `help`.
    root.build();
    let mut text = String::new();
    for (task, names) in tasks() {
        let _ = writeln!(text, "{task}:");
        for name in names.split(' ') {
            let about = root.find_subcommand(name).and_then(Command::get_about);
            let about = about.expect("every listed command has a summary");
            let _ = writeln!(text, "  {name:<13}{about}");
        }
        text.push('\n');
    }
    text + "`paxosctl COMMAND --help` shows a command's options and examples.\n"
}
