//! Command-line arguments, parsed with clap. [`crate::commands::execute`] runs the command.

mod bench;
mod check;
mod cluster;
mod compose;
mod coverage;
mod examples;
mod explore;
mod groups;
mod image;
mod index;
mod inject;
mod keep;
mod maelstrom;
mod node;
mod plan;
mod report;
mod runs;
mod shard;
mod spawned;
mod suggestions;
mod synonyms;
mod system;
mod transactions;
mod watch;

pub use bench::{
    Baseline, BenchArgs, BenchCheckArgs, BenchCommand, BenchDiskArgs, BenchNetworkArgs,
    BenchSimArgs, CompareArgs, FailoverArgs, HistoryArgs, SoakArgs, StartupArgs, ThroughputArgs,
};
pub use check::{CheckArgs, HistoryModel};
pub use cluster::{ChatArgs, DiskArg, ExecArgs, LogsArgs, PsArgs, UpArgs};
pub use compose::ComposeOptions;
pub use coverage::CoverageArgs;
pub use explore::ExploreArgs;
pub use image::ImageCommand;
pub(crate) use index::command_index;
pub use inject::{ClusterArg, FaultCommand, FaultOptions, HealArgs, MembersCommand};
pub(crate) use inject::{link_hint, quoting_hint};
pub use keep::KeepArgs;
pub use maelstrom::{LatencyDist, MaelstromArgs, MaelstromCommand};
pub use node::{CompanionArgs, NodeArgs, NodeCommand, OnDamageArg};
pub(crate) use plan::PlanParser;
pub use plan::{ExampleFor, PlanCommand};
pub use report::{Report, ReportArgs, ReportCommand, ReportKind};
pub use runs::{CrashArgs, DebuggerArgs, RunArgs, SelftestArgs, SeriesArgs, ShrinkArgs};
pub use shard::{Shard, ShardArg};
pub use system::SystemCommand;
pub use transactions::Output;
pub use watch::WatchArgs;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, CommandFactory, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;

use crate::clients::operate::OperateArgs;
use crate::clients::{ServeArgs, SpeakCommand};

const VERSION: &str = if cfg!(debug_assertions) {
    concat!(env!("CARGO_PKG_VERSION"), " (debug build)")
} else {
    env!("CARGO_PKG_VERSION")
};

/// Jepsen-style fault injection for replicated systems: one machine, no root.
#[derive(Debug, Parser)]
#[command(
    name = "paxosctl",
    version = VERSION,
    max_term_width = 100,
    help_template = groups::template(),
    mut_subcommands = examples::attach,
    after_help = "Exit codes: 0 pass, 1 violated, 2 usage error, 3 could not run, 4 inconclusive"
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: CliCommand,
}

/// Parses a command line, which starts with the program's name.
///
/// # Errors
/// A usage error, or a request for help or the version.
pub(crate) fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    if let Some(command) = spawned::parse(arguments) {
        return Ok(Cli { command });
    }
    Cli::try_parse_from(arguments).map_err(|error| {
        suggestions::improve(
            error,
            &Cli::command(),
            arguments.get(1..).unwrap_or_default(),
        )
    })
}

#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Run a plan: start a cluster, inject faults, check the history
    Run {
        #[command(flatten)]
        args: RunArgs,
        #[command(flatten)]
        debugger: DebuggerArgs,
        /// Run the plans of `paxosctl keep` in their own mode, and as often as they need, but at most MAX times; --runs and --for
        /// override that number
        #[arg(long, value_name = "MAX", value_parser = clap::value_parser!(u32).range(1..), conflicts_with_all = ["sim", "both", "keep", "keep_on_fail"])]
        regression: Option<u32>,
    },
    /// Start a cluster and keep it running, to inject faults manually
    Up(UpArgs),
    /// Stop a cluster that `up` started
    Down {
        /// The cluster's name; required if several are running
        cluster: Option<String>,
        /// Stop every cluster that was started from this directory
        #[arg(long, conflicts_with = "cluster")]
        all: bool,
        /// The cluster's name, as an option
        #[arg(long = "cluster", value_name = "NAME", conflicts_with_all = ["cluster", "all"])]
        cluster_flag: Option<String>,
    },
    #[command(flatten)]
    Fault(FaultCommand),
    /// Resume paused nodes (SIGCONT)
    Resume {
        /// The nodes: s1, leader, followers, balancer, all, a Compose service name, …
        #[arg(id = "target", value_name = "TARGET", required = true)]
        targets: Vec<String>,
        #[command(flatten)]
        options: FaultOptions,
    },
    /// Heal manually injected faults, and restart killed or stopped nodes
    Heal(HealArgs),
    #[command(flatten)]
    Members(MembersCommand),
    /// Show a running cluster's nodes and active faults
    Ps(PsArgs),
    /// Open a live dashboard of a cluster, or replay a saved run
    Watch(WatchArgs),
    /// Run a command inside a node of a running cluster
    Exec(ExecArgs),
    /// Show the logs of a cluster's nodes
    Logs(LogsArgs),
    /// Join a running Paxos chat cluster as a user
    Chat(ChatArgs),
    /// Validate plans without running them
    Validate {
        /// Plan files, directories of them, or names of built-in plans (see `paxosctl plan list`)
        #[arg(required = true, value_name = "PLAN", value_parser = PlanParser, hide_possible_values = true)]
        plans: Vec<PathBuf>,
    },
    /// Check a saved run again, or check a Jepsen history
    #[command(version)]
    Check(CheckArgs),
    /// List and show built-in plans, or export manual faults as a plan
    #[command(subcommand)]
    Plan(PlanCommand),
    /// List built-in systems, or describe your own
    #[command(subcommand)]
    System(SystemCommand),
    /// Pull, list and remove container images
    #[command(subcommand)]
    Image(ImageCommand),
    /// Test nodes written for Maelstrom (JSON lines on stdin and stdout)
    #[command(subcommand)]
    Maelstrom(MaelstromCommand),
    /// Print a saved run's report, or convert it to another format
    Report(ReportArgs),
    /// Print the JSON schema of `--report json` and `result.json`
    Schema {
        /// The schema to print
        #[arg(value_enum, default_value_t = SchemaKind::Result)]
        of: SchemaKind,
    },
    /// Export a saved run's history as Jepsen EDN or JSON lines
    Export(ExportArgs),
    /// Inspect the write-ahead logs of Paxos chat servers
    #[command(subcommand)]
    Log(LogCommand),
    /// Test recovery from a power loss at every point of a run
    Crash(CrashArgs),
    /// Minimize the plan of a failed run
    Shrink(ShrinkArgs),
    /// Save a minimized plan as a regression test
    Keep(KeepArgs),
    /// Show the functions that a simulation reached
    Coverage(CoverageArgs),
    /// Inject known bugs into the Paxos chat, and verify that the checks find them
    Selftest(SelftestArgs),
    /// Benchmark the Paxos chat (throughput, latency) and paxosctl itself
    Bench(BenchArgs),
    /// Print a shell completion script
    Completions {
        /// The shell to generate it for
        shell: Shell,
    },
    /// Run a built-in protocol client: JSON operations on stdin, results on stdout
    #[command(
        subcommand,
        subcommand_value_name = "PROTOCOL",
        subcommand_help_heading = "Protocols",
        after_long_help = crate::clients::EXAMPLE
    )]
    Speak(SpeakCommand),
    /// Run an operator action of a built-in system (used by their descriptions)
    #[command(
        hide = true,
        after_help = "Examples:\n  paxosctl operate etcd digest s1:2379"
    )]
    Operate(OperateArgs),
    /// Turn a JSON-lines program, such as an embedded database wrapper, into a server
    Serve(ServeArgs),
    /// Run one node of the Paxos chat in the foreground (used by other commands)
    #[command(subcommand)]
    Node(NodeCommand),
    /// Search for bugs without a plan: generate faults, minimize findings
    Explore(ExploreArgs),
    /// List every command with a summary, grouped by task
    Commands,
}

#[derive(Debug, Args)]
pub struct ExportArgs {
    /// The directory of a saved run (it contains `history.jsonl`)
    pub run_dir: PathBuf,
    /// Output format
    #[arg(long, value_enum)]
    pub format: ExportFormat,
    /// Output file [default: standard output]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ExportFormat {
    /// Jepsen's format: one EDN map per line
    Edn,
    /// One JSON object per line
    Jsonl,
}

/// The available JSON schemas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum SchemaKind {
    /// The result of one or more runs
    Result,
}

#[derive(Debug, Subcommand)]
pub enum LogCommand {
    /// Compare the servers' logs slot by slot; exit code 1 if they differ
    Compare {
        /// The directory of a cluster or of a run, or the directories of several servers
        #[arg(required = true)]
        dirs: Vec<PathBuf>,
    },
    /// Print a server's log, one record per line
    Dump {
        /// The server's directory (it contains `log/`)
        node_dir: PathBuf,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ProgressKind {
    /// A progress bar on a terminal, otherwise plain
    Auto,
    /// One line per event
    Plain,
    /// One JSON object per line
    Json,
    /// No progress output
    None,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clap_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_argument_has_help() {
        let mut pending = vec![Cli::command()];
        while let Some(command) = pending.pop() {
            for argument in command.get_arguments() {
                assert!(
                    argument.get_help().is_some(),
                    "`{}` of `{}` has no description",
                    argument.get_id(),
                    command.get_name()
                );
            }
            pending.extend(command.get_subcommands().cloned());
        }
    }
}
