//! The arguments of the manual fault commands. Selectors, links and durations use plan syntax and are parsed by the
//! plan parser.

use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, Subcommand};
use paxosctl_engine::fault::{FaultKind, HealPolicy, KINDS, ParamType, SelectorKind};
use paxosctl_engine::plan::{parse_duration, shell_quote};
use paxosctl_faults::ServerId;

use crate::state::FaultId;

/// Selects the cluster that a command acts on.
#[derive(Debug, Args)]
pub struct ClusterArg {
    /// The cluster's name; required if several are running
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
}

/// The options of every command that injects or heals a fault.
#[derive(Debug, Args)]
pub struct FaultOptions {
    /// Print the fault's id and the observed changes as JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub on: ClusterArg,
}

#[derive(Debug, Args)]
pub struct HealArgs {
    /// Heal only these nodes: s1, leader, a Compose service name, … [default: everything]
    #[arg(value_name = "TARGET")]
    pub targets: Vec<String>,
    /// Heal only this fault, such as h2; `paxosctl ps` lists the ids
    #[arg(long, conflicts_with = "targets")]
    pub id: Option<FaultId>,
    /// Return only when the servers are ready, and the chat's logs are level
    #[arg(long)]
    pub wait: bool,
    /// With --wait: fail after this time, and name what is missing
    #[arg(long, value_name = "TIME", default_value = "30s", requires = "wait", value_parser = parse_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    pub options: FaultOptions,
}

/// A parsed fault command. The subcommands are generated from the fault kinds.
#[derive(Debug)]
pub struct FaultCommand {
    pub kind: &'static FaultKind,
    /// The selector: nodes, a link, or partition groups.
    pub selector: String,
    /// The other parameters, by their plan keys. Each variable has an entry of its own.
    pub parameters: Vec<(&'static str, String)>,
    /// The plan key for the duration, and its value.
    pub duration: Option<(&'static str, String)>,
    pub options: FaultOptions,
}

/// The fault kinds that have a command.
pub fn manual_fault_kinds() -> impl Iterator<Item = &'static FaultKind> {
    KINDS.iter().copied().filter(|kind| kind.has_command)
}

/// The fault kind's name, with dashes.
pub fn command_name(kind: &FaultKind) -> String {
    kind.name.replace('_', "-")
}

/// The plan key for a fault's duration, and the help text of its option.
fn duration_option(kind: &FaultKind) -> Option<(&'static str, &'static str)> {
    match kind.default_effect().heal_policy() {
        HealPolicy::Healed | HealPolicy::HealedAndStartsAgain => Some((
            "for",
            "Heal the fault after this time [default: it stays until `paxosctl heal`]",
        )),
        HealPolicy::StartsAgain => Some((
            "restart_after",
            "Restart the nodes after this time [default: they stay down until `paxosctl heal`]",
        )),
        HealPolicy::AtOnce | HealPolicy::Never => None,
    }
}

/// The key, the value's name and the help of each option that narrows a fault's calls.
fn pattern_options(kind: &FaultKind) -> Vec<(&'static str, &'static str, &'static str)> {
    if kind.target != SelectorKind::Calls {
        return Vec::new();
    }
    vec![
        ("from", "CALLER", "Only the calls of this caller"),
        (
            "name",
            "PATTERN",
            "Only the calls with this name, such as \"POST /charge*\"",
        ),
    ]
}

fn command(kind: &'static FaultKind) -> Command {
    let (name, help) = match kind.target {
        SelectorKind::Links => (
            "LINK",
            "The links, in quotes: \"s1 -> s2\", \"leader <-> followers\", …",
        ),
        SelectorKind::Groups => (
            "GROUPS",
            "The groups, in quotes: \"s1 | s2,s3\", \"leader | rest\", \"s1 -> s2\" (one way), halves, …",
        ),
        SelectorKind::Call | SelectorKind::Calls => (
            "CALLEE",
            "The callee: a role, a server, a sidecar, a Compose service name, or any",
        ),
        SelectorKind::Step => (
            "TARGET",
            "The servers: s1, leader, \"ahead()\", a Compose service name, …",
        ),
        SelectorKind::Nodes | SelectorKind::Alone => (
            "TARGET",
            "The nodes: s1, leader, followers, \"random(1)\", all, a Compose service name, …",
        ),
        SelectorKind::Servers
        | SelectorKind::AllServers
        | SelectorKind::Modes
        | SelectorKind::Member
        | SelectorKind::NewMember => (
            "TARGET",
            "The servers: s1, leader, follower, servers, a Compose service name, …",
        ),
    };
    let target = Arg::new("on").value_name(name).required(true);
    let target = match kind.target {
        SelectorKind::Links | SelectorKind::Groups | SelectorKind::Calls => target.help(help),
        // `kill s1 s2` is `kill s1,s2`.
        _ => target.help(help).num_args(1..).action(ArgAction::Append),
    };
    let mut arguments = vec![target];
    for (key, value, help) in pattern_options(kind) {
        arguments.push(Arg::new(key).long(key).value_name(value).help(help));
    }
    for key in kind.keys {
        let argument = Arg::new(key.name).help(key.help());
        let argument = match key.takes {
            // The step precedes the target on the command line.
            ParamType::Step => {
                arguments.insert(0, argument.value_name("STEP").required(true));
                continue;
            }
            ParamType::Mode => argument.value_name("MODE").required(true),
            ParamType::Messages => argument
                .long(key.name)
                .value_name(if key.is_port() { "PORTS" } else { "KINDS" })
                .value_delimiter(','),
            ParamType::Flag => argument
                .long(key.name)
                .action(ArgAction::Set)
                .num_args(0)
                .default_missing_value("true"),
            ParamType::Variables | ParamType::Headers => argument
                .long(key.name)
                .value_name(value_name(key.takes))
                .value_parser(assignment)
                .action(ArgAction::Append),
            param_type => {
                let argument = argument.long(key.name).value_name(value_name(param_type));
                argument.required(key.needed.is_some())
            }
        };
        arguments.push(
            argument.allow_hyphen_values(matches!(key.takes, ParamType::Jump | ParamType::Rate)),
        );
    }
    if let Some((key, help)) = duration_option(kind) {
        let long = key.replace('_', "-");
        let argument = Arg::new(key).long(long).value_name("TIME").help(help);
        arguments.push(argument.visible_aliases((key != "for").then_some("for")));
    }
    let command = Command::new(command_name(kind)).args(arguments);
    // Set the description last, because the added arguments bring their own.
    FaultOptions::augment_args(command).about(kind.about)
}

fn assignment(text: &str) -> Result<String, &'static str> {
    let assignment = text.contains('=').then(|| text.to_owned());
    assignment.ok_or("write NAME=VALUE, or 'NAME={secret:NAME}' for a secret")
}

/// Advice for a link or partition that the shell may have split or redirected.
pub(crate) fn quoting_hint(kind: &FaultKind) -> String {
    let name = command_name(kind);
    match kind.target {
        SelectorKind::Groups => format!(
            "quote the groups, or the shell treats `|` as a pipe and `>` as a redirection: paxosctl {name} \
             \"s1 | s2,s3\"; `paxosctl isolate s1` disconnects single nodes"
        ),
        _ => format!(
            "quote the link, or the shell treats `>` as a redirection: paxosctl {name} \"s1 -> s2\" for one \
             direction, \"s1 <-> s2\" for both"
        ),
    }
}

/// Advice for a link fault that was given nodes: the command for all their links, with its required options.
pub(crate) fn link_hint(kind: &FaultKind, nodes: &str) -> String {
    let required = kind.keys.iter().filter(|key| key.needed.is_some());
    let options: String = required
        .map(|key| format!(" --{} {}", key.name, value_name(key.takes)))
        .collect();
    let link = match nodes {
        // These targets leave no server for `rest`.
        "all" | "servers" | "rest" => "servers <-> servers".to_owned(),
        _ => format!("{nodes} <-> rest"),
    };
    format!(
        "name both ends of the link, and give values as options: paxosctl {} {}{options}",
        command_name(kind),
        shell_quote(&link)
    )
}

fn value_name(param_type: ParamType) -> &'static str {
    match param_type {
        ParamType::Time | ParamType::SomeTime | ParamType::Jump => "TIME",
        ParamType::Share => "SHARE",
        ParamType::ByteRate => "RATE",
        ParamType::Files => "PATTERN",
        ParamType::Bytes => "BYTES",
        ParamType::Count { .. } => "N",
        ParamType::Rate => "SPEED",
        ParamType::Word { .. } | ParamType::WordOrNothing { .. } | ParamType::Flag => "WORD",
        ParamType::Messages => "KINDS",
        ParamType::Program => "PROGRAM",
        ParamType::Image => "IMAGE",
        ParamType::Variables | ParamType::Headers => "NAME=VALUE",
        ParamType::Status => "STATUS",
        ParamType::Text => "TEXT",
        ParamType::Step => "STEP",
        ParamType::Mode => "MODE",
    }
}

impl Subcommand for FaultCommand {
    fn augment_subcommands(commands: Command) -> Command {
        commands.subcommands(manual_fault_kinds().map(command))
    }

    fn augment_subcommands_for_update(commands: Command) -> Command {
        FaultCommand::augment_subcommands(commands)
    }

    fn has_subcommand(name: &str) -> bool {
        manual_fault_kinds().any(|kind| command_name(kind) == name)
    }
}

impl FromArgMatches for FaultCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<FaultCommand, clap::Error> {
        let known = matches.subcommand().and_then(|(name, matches)| {
            let kind = manual_fault_kinds().find(|kind| command_name(kind) == name)?;
            Some((kind, matches))
        });
        let (kind, matches) = known.ok_or(clap::Error::new(ErrorKind::MissingSubcommand))?;
        let text = |key: &str| {
            let values = matches.get_many::<String>(key)?;
            Some(values.cloned().collect::<Vec<_>>().join(","))
        };
        let pattern = pattern_options(kind).into_iter();
        let mut parameters =
            Vec::from_iter(pattern.filter_map(|(key, ..)| Some((key, text(key)?))));
        for key in kind.keys {
            if key.is_map() {
                let values = matches.get_many::<String>(key.name).into_iter().flatten();
                parameters.extend(values.map(|value| (key.name, value.clone())));
            } else {
                parameters.extend(text(key.name).map(|value| (key.name, value)));
            }
        }
        Ok(FaultCommand {
            kind,
            selector: text("on").unwrap_or_default(),
            parameters,
            duration: duration_option(kind).and_then(|(key, _)| Some((key, text(key)?))),
            options: FaultOptions::from_arg_matches(matches)?,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = FaultCommand::from_arg_matches(matches)?;
        Ok(())
    }
}

#[derive(Debug, Subcommand)]
pub enum MembersCommand {
    /// Paxos chat: show the members, and which of them vote
    Members {
        /// Print JSON instead of a table
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        on: ClusterArg,
    },
    /// Paxos chat: add a server, and wait until it votes
    Add {
        /// The next unused name, such as s4, or the name of a removed server
        server: ServerId,
        #[command(flatten)]
        options: FaultOptions,
    },
    /// Paxos chat: remove a server; its data is archived
    Remove {
        /// The server: s2, leader, follower, "server-of(ann)", …; a leader hands over first
        target: String,
        #[command(flatten)]
        options: FaultOptions,
    },
    /// Paxos chat: give a server an empty disk for its damaged one, so that it votes again
    Replace {
        /// The server: s2, leader, follower, "server-of(ann)", …
        target: String,
        #[command(flatten)]
        options: FaultOptions,
    },
}
