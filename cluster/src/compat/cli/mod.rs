//! Command-line arguments, parsed with clap. [`crate::commands::execute`] runs the command.

// Types that equal the working ones are re-exported, and the others are copies. A copy whose working type has more
// arguments keeps its own clap attributes: flattened into another program's command, it must not claim more options.

mod check;
mod cluster;
mod command;
mod fault;
mod saved_runs;
mod subcommands;
#[cfg(test)]
mod tests;

use clap::builder::TypedValueParser;
use clap::{Arg, ArgGroup, ArgMatches, Args, Command, CommandFactory, FromArgMatches, Id, Parser};

use crate::program::cli::{self as working, ReportParser};

pub use crate::program::cli::{
    BalancerArgs, Baseline, BenchCheckArgs, BenchDiskArgs, BenchNetworkArgs, BenchSimArgs,
    ChatArgs, ClientArgs, ClusterArg, CompanionArgs, CompareArgs, CrashArgs, DiskArg, ExampleFor,
    ExportArgs, ExportFormat, FailoverArgs, HistoryArgs, ImageCommand, LatencyDist, LogCommand,
    MaelstromArgs, MaelstromCommand, MembersCommand, NodeArgs, NodeCommand, OnDamageArg, Output,
    ProgressKind, Report, ReportKind, RunArgs, SchemaKind, SelftestArgs, SeriesArgs, ServerArgs,
    Shard, ShardArg, SoakArgs, StartupArgs, ThroughputArgs, TransactionArgs,
};
pub use check::{CheckArgs, HistoryModel};
pub use cluster::{ExecArgs, LogsArgs, UpArgs, WatchArgs};
pub use command::CliCommand;
pub use fault::FaultCommand;
pub use saved_runs::{ReportArgs, ReportCommand, ShrinkArgs};
pub use subcommands::{BenchArgs, BenchCommand, PlanCommand, SystemCommand};

#[doc(hidden)]
pub use self::{
    Baseline as Compared, BenchCommand as BenchTyped, CliCommand as Typed, ClusterArg as OnCluster,
    DiskArg as DiskTyped, FaultCommand as BreakTyped, ImageCommand as ImageTyped,
    LogCommand as LogTyped, MaelstromCommand as MaelstromTyped, MembersCommand as MembersTyped,
    NodeCommand as NodeTyped, OnDamageArg as OnDamageTyped, PlanCommand as PlanTyped,
    ReportCommand as ReportTyped, SystemCommand as SystemTyped,
};

/// The program's command line. It accepts every option, including those for which [`CliCommand`] has no field.
#[derive(Debug)]
pub struct Cli {
    pub command: CliCommand,
}

impl Parser for Cli {}

impl CommandFactory for Cli {
    fn command() -> Command {
        adapt(working::Cli::command())
    }

    fn command_for_update() -> Command {
        adapt(working::Cli::command_for_update())
    }
}

impl Args for Cli {
    fn group_id() -> Option<Id> {
        working::Cli::group_id()
    }

    fn augment_args(command: Command) -> Command {
        adapt(working::Cli::augment_args(command))
    }

    fn augment_args_for_update(command: Command) -> Command {
        adapt(working::Cli::augment_args_for_update(command))
    }
}

impl FromArgMatches for Cli {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Cli, clap::Error> {
        Cli::from_arg_matches_mut(&mut matches.clone())
    }

    fn from_arg_matches_mut(matches: &mut ArgMatches) -> Result<Cli, clap::Error> {
        CliCommand::from_arg_matches_mut(matches).map(|command| Cli { command })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.command.update_from_arg_matches(matches)
    }

    fn update_from_arg_matches_mut(&mut self, matches: &mut ArgMatches) -> Result<(), clap::Error> {
        self.command.update_from_arg_matches_mut(matches)
    }
}

/// Gives the working command's arguments the ids, value types and defaults that the copied types read.
fn adapt(root: Command) -> Command {
    root.mut_subcommands(|command| match command.get_name() {
        "shrink" => command.mut_arg("tries", |tries| {
            tries.default_value("2").hide_default_value(true)
        }),
        "system" => command.mut_subcommands(|command| match command.get_name() {
            "check" => rename(command, "Check", "smoke_test", "tried"),
            _ => command,
        }),
        "report" => command.mut_subcommands(|command| match command.get_name() {
            "merge" => rename(command, "Merge", "reports", "page").mut_arg("page", |page| {
                page.value_parser(ReportParser.map(saved_runs::page_of))
            }),
            _ => command,
        }),
        _ => command,
    })
}

/// Changes the id of an argument, also in the group that clap derives for its command.
fn rename(command: Command, group: &'static str, from: &str, to: &'static str) -> Command {
    let renamed = |id: &Id| if id == from { to.into() } else { id.clone() };
    command
        .mut_arg(from, |argument: Arg| argument.id(to))
        .mut_group(group, |old| {
            ArgGroup::new(group)
                .multiple(true)
                .args(old.get_args().map(renamed))
        })
}
