//! Dashboard actions. Each menu item is a paxosctl command, executed as a subprocess.
//!
//! A click runs the command that the page shows: the subprocess and the displayed command line come from the same
//! arguments.

use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use paxosctl_engine::fault::{FaultKind, KINDS, SelectorKind};
use paxosctl_engine::name::server_of;
use paxosctl_engine::run::shell_quote;
use paxosctl_engine::system::System;
use paxosctl_faults::ServerId;
use serde::Serialize;

use crate::backend::chat::BALANCER;
use crate::commands::inject::disk_refusal;
use crate::supervisor::ClusterStatus;

/// The most common actions: scope, label and command. `{a}` and `{b}` are placeholders for nodes.
const PRIMARY_ITEMS: [(MenuScope, &str, &[&str]); 13] = [
    (MenuScope::Node, "Kill", &["kill", "{a}"]),
    (MenuScope::Node, "Pause", &["pause", "{a}"]),
    (MenuScope::Node, "Resume", &["resume", "{a}"]),
    (MenuScope::Node, "Restart", &["restart", "{a}"]),
    (MenuScope::Server, "Isolate", &["partition", "{a} | rest"]),
    (MenuScope::Server, "Power off", &["power-off", "{a}"]),
    (
        MenuScope::Server,
        "Clock jump",
        &["clock", "{a}", "--jump=+30s"],
    ),
    (
        MenuScope::Link,
        "Partition both ways",
        &["partition", "{a} | {b}"],
    ),
    (
        MenuScope::Link,
        "Partition {a} → {b}",
        &["partition", "{a} -> {b}"],
    ),
    (
        MenuScope::Link,
        "Partition {b} → {a}",
        &["partition", "{b} -> {a}"],
    ),
    (
        MenuScope::Link,
        "Delay",
        &["delay", "{a} <-> {b}", "--by=150ms"],
    ),
    (
        MenuScope::Link,
        "Packet loss",
        &["drop", "{a} <-> {b}", "--probability=30%"],
    ),
    (MenuScope::All, "Heal", &["heal"]),
];

/// The kind of element whose menu contains an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum MenuScope {
    Node,
    Server,
    Link,
    All,
}

#[derive(Debug, Clone, Serialize)]
pub struct MenuItem {
    #[serde(rename = "for")]
    whom: MenuScope,
    label: &'static str,
    words: Vec<String>,
    /// Whether the item is listed under "More".
    is_more: bool,
}

/// The menu for a cluster: the primary items and every other fault kind that needs only a target, as far as it supports them.
pub fn menu(system: &System, cluster: &ClusterStatus) -> Vec<MenuItem> {
    let is_supported = |item: &MenuItem| {
        FaultKind::by_name(&item.words[0].replace('-', "_")).is_none_or(|kind| {
            let effect = (kind.effect)(&kind.default_params());
            kind.unsupported_hint(&system.classes()).is_none()
                && (cluster.external.status.uses_names || !effect.is_address_fault())
                && disk_refusal(cluster.disks, effect, "").is_none()
        })
    };
    let first = PRIMARY_ITEMS.iter().map(|&(scope, label, args)| MenuItem {
        whom: scope,
        label,
        words: args.iter().map(|arg| (*arg).to_owned()).collect(),
        is_more: false,
    });
    let more = |kind: &FaultKind| {
        let (scope, target) = match kind.target {
            SelectorKind::Nodes => (MenuScope::Node, "{a}"),
            SelectorKind::Servers | SelectorKind::AllServers => (MenuScope::Server, "{a}"),
            SelectorKind::Links => (MenuScope::Link, "{a} <-> {b}"),
            _ => return None,
        };
        let command = kind.name.replace('_', "-");
        let is_offered = kind.has_command
            && kind.keys.iter().all(|key| key.needed.is_none())
            && PRIMARY_ITEMS.iter().all(|(_, _, args)| args[0] != command);
        is_offered.then(|| MenuItem {
            whom: scope,
            label: kind.about,
            words: vec![command, target.to_owned()],
            is_more: true,
        })
    };
    first
        .chain(KINDS.iter().copied().filter_map(more))
        .filter(is_supported)
        .collect()
}

impl MenuItem {
    /// The command's arguments for these nodes. `None` unless `on` fills every placeholder and holds only names of nodes or processes, or
    /// lists of them.
    pub fn args(&self, on: &[String]) -> Option<Vec<String>> {
        let is_node = |name: &str| name == BALANCER || server_of(name).parse::<ServerId>().is_ok();
        let fill = |arg: &String| {
            let placeholders = ["{a}", "{b}"].into_iter().zip(on);
            let arg = placeholders.fold(arg.clone(), |arg, (placeholder, name)| {
                arg.replace(placeholder, name)
            });
            (!arg.contains('{')).then_some(arg)
        };
        let are_nodes = on.iter().flat_map(|names| names.split(',')).all(is_node);
        are_nodes.then(|| self.words.iter().map(fill).collect())?
    }
}

/// Result of a menu command.
#[derive(Debug, Serialize)]
pub struct CommandResult {
    /// The equivalent command line.
    command: String,
    is_well: bool,
    /// stdout and stderr.
    printed: String,
    said: String,
}

/// Formats arguments as a shell command: `paxosctl partition 's1 | rest'`.
pub fn command_line(args: &[String]) -> String {
    let args: Vec<String> = args.iter().map(|word| shell_quote(word)).collect();
    format!("paxosctl {}", args.join(" "))
}

/// Runs paxosctl with these arguments and waits for it to exit.
pub fn run(args: &[String]) -> CommandResult {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("paxosctl").args(args).stdin(Stdio::null());
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (succeeded, stdout, stderr) = match command.output() {
        Ok(output) => (
            output.status.success(),
            text(&output.stdout),
            text(&output.stderr),
        ),
        Err(error) => (
            false,
            String::new(),
            format!("cannot run the command: {error}"),
        ),
    };
    CommandResult {
        command: command_line(args),
        is_well: succeeded,
        printed: stdout,
        said: stderr,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::Cli;
    use crate::supervisor::DiskSupport;

    #[test]
    fn every_item_is_a_command_and_takes_nothing_but_nodes() {
        let names = |names: [&str; 2]| names.map(str::to_owned);
        let disks = DiskSupport::ChatWal {
            can_roll_back: true,
        };
        for item in menu(
            &System::Chat,
            &ClusterStatus {
                disks,
                ..ClusterStatus::default()
            },
        ) {
            let args = item.args(&names(["s1,s3", "balancer"])).expect("nodes");
            let line = ["paxosctl".to_owned()].into_iter().chain(args);
            assert!(Cli::try_parse_from(line).is_ok(), "{item:?}");
            assert_eq!(item.args(&names(["--program=sh", "s1"])), None);
            assert_eq!(item.args(&[]).is_some(), item.whom == MenuScope::All);
        }
    }
}
