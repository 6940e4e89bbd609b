//! Command-line arguments, parsed with clap. [`crate::program::commands::execute`] runs the command.

mod added;
mod bench;
mod check;
mod compose;
mod examples;
mod explore;
mod groups;
mod image;
mod inject;
mod maelstrom;
mod node;
mod plan;
mod report;
mod runs;
mod shard;
mod suggestions;
mod synonyms;
mod system;
mod transactions;
mod watch;

pub(crate) use added::{Added, HealOptions, LogsOptions, PsOptions, UpOptions};
pub use bench::{
    Baseline, BenchArgs, BenchCheckArgs, BenchCommand, BenchDiskArgs, BenchNetworkArgs,
    BenchSimArgs, CompareArgs, FailoverArgs, HistoryArgs, SoakArgs, StartupArgs, ThroughputArgs,
};
pub use check::{CheckArgs, HistoryModel};
pub(crate) use compose::ComposeOptions;
pub(crate) use explore::ExploreArgs;
pub use image::ImageCommand;
pub(crate) use inject::quoting_hint;
pub use inject::{ClusterArg, FaultCommand, MembersCommand};
pub use maelstrom::{LatencyDist, MaelstromArgs, MaelstromCommand};
pub use node::{
    BalancerArgs, ClientArgs, CompanionArgs, NodeArgs, NodeCommand, OnDamageArg, ServerArgs,
};
pub use plan::{ExampleFor, PlanCommand};
pub use report::{Report, ReportKind};
pub use runs::{CrashArgs, RunArgs, SelftestArgs, SeriesArgs, ShrinkArgs};
pub use shard::{Shard, ShardArg};
pub use system::SystemCommand;
pub use transactions::{Output, TransactionArgs};
pub use watch::WatchArgs;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use plan::PlanParser;
use report::ReportParser;

use crate::program::clients::{ServeArgs, SpeakCommand};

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
    subcommands = [explore::command()],
    mut_subcommands = |command| examples::attach(added::extend(command)),
    after_help = "Exit codes: 0 pass, 1 violated, 2 usage error, 3 could not run, 4 inconclusive"
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: CliCommand,
}

/// A parsed command line.
pub(crate) enum Invocation {
    Released(Box<Cli>, Added),
    Explore(ExploreArgs),
}

/// Parses a command line, which starts with the program's name.
///
/// # Errors
/// A usage error, or a request for help or the version.
pub(crate) fn parse(arguments: &[OsString]) -> Result<Invocation, clap::Error> {
    let matches = Cli::command().try_get_matches_from(arguments);
    let matches = matches.map_err(|error| {
        suggestions::improve(
            error,
            &Cli::command(),
            arguments.get(1..).unwrap_or_default(),
        )
    })?;
    if let Some(matches) = matches.subcommand_matches(explore::NAME) {
        return ExploreArgs::from_arg_matches(matches).map(Invocation::Explore);
    }
    let cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut Cli::command()))?;
    Ok(Invocation::Released(Box::new(cli), Added::new(&matches)))
}

#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Run a plan: start a cluster, inject faults, check the history
    Run(RunArgs),
    /// Start a cluster and keep it running, to inject faults manually
    Up(UpArgs),
    /// Stop a cluster that `up` started
    Down {
        /// The cluster's name; required if several are running
        cluster: Option<String>,
        /// Stop every cluster that was started from this directory
        #[arg(long, conflicts_with = "cluster")]
        all: bool,
    },
    #[command(flatten)]
    Break(FaultCommand),
    /// Resume paused nodes (SIGCONT)
    Resume {
        /// The nodes: s1, leader, followers, balancer, all, a Compose service name, …
        target: String,
        #[command(flatten)]
        on: ClusterArg,
    },
    /// Heal manually injected faults, and restart killed or stopped nodes
    Heal {
        #[command(flatten)]
        on: ClusterArg,
    },
    #[command(flatten)]
    Members(MembersCommand),
    /// Show a running cluster's nodes and active faults
    Ps {
        /// The cluster's name; required if several are running
        cluster: Option<String>,
    },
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
        /// Plan files, or names of built-in plans (see `paxosctl plan list`)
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
        after_long_help = crate::program::clients::EXAMPLE
    )]
    Speak(SpeakCommand),
    /// Serve a program that handles operations on stdin and stdout, such as a wrapper around an embedded database
    Serve(ServeArgs),
    /// Run one node of the Paxos chat in the foreground (used by other commands)
    #[command(subcommand)]
    Node(NodeCommand),
}

#[derive(Debug, Args)]
pub struct UpArgs {
    /// A plan (file or built-in name; its traffic and faults are ignored), a built-in system such as etcd, a system
    /// description, or a Compose file
    #[arg(value_parser = PlanParser, hide_possible_values = true)]
    pub plan: PathBuf,
    /// Number of servers [default: the plan's, or 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(paxosctl_engine::system::MAX_SERVERS)))]
    pub servers: Option<u16>,
    /// Run in the background: return as soon as the cluster is ready
    #[arg(short = 'd', long)]
    pub detach: bool,
    /// Also open the live dashboard, like `paxosctl watch`
    #[arg(long)]
    pub watch: bool,
    /// The Compose services that are the servers, such as kv1,kv2,kv3; the others run as sidecars
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        conflicts_with = "servers"
    )]
    pub services: Vec<String>,
    /// The cluster's name, to run several side by side [default: the plan's name]
    #[arg(long)]
    pub name: Option<String>,
    /// Delete the data left by an earlier `up` of this cluster
    #[arg(long)]
    pub fresh: bool,
    /// Kind of storage for the servers' data; overrides the plan
    #[arg(long, value_enum, value_name = "KIND")]
    pub disk: Option<DiskArg>,
    /// Start the servers on copies of DIR/s1, DIR/s2, …, such as a crash state saved by `crash`
    #[arg(long, value_name = "DIR", conflicts_with_all = ["fresh", "restored"])]
    pub on: Option<PathBuf>,
    /// Paxos chat only: the servers' directories were restored from backups of different times; continue from their
    /// combined contents
    #[arg(long, conflicts_with = "fresh")]
    pub restored: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum DiskArg {
    /// An ordinary directory; no disk faults
    Plain,
    /// A file system that supports disk faults and power loss
    Breakable,
}

#[derive(Debug, Args)]
pub struct ExecArgs {
    /// The node: a server such as s1, or a Compose service name
    pub node: String,
    /// The command and its arguments, such as `-- etcdctl get x`
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    pub command: Vec<OsString>,
    /// For a node that runs from an image: take the program from this machine, not from the image
    #[arg(long)]
    pub host: bool,
    /// The cluster's name; required if several are running
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
}

#[derive(Debug, Args)]
pub struct LogsArgs {
    /// Show only these nodes: servers such as s1, or Compose service names [default: all]
    pub node: Option<String>,
    /// Keep printing new lines, until Ctrl-C
    #[arg(short, long)]
    pub follow: bool,
    /// The cluster's name; required if several are running
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
}

#[derive(Debug, Args)]
pub struct ChatArgs {
    /// Your name in the chat [default: your user name]
    #[arg(long)]
    pub name: Option<String>,
    /// The cluster's name; required if several are running
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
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

#[derive(Debug, Subcommand)]
pub enum ReportCommand {
    /// Merge the shards of a series (`run --shard`) into one verdict
    Merge {
        /// The --out directories of the shards
        #[arg(value_name = "DIR")]
        dirs: Vec<PathBuf>,
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
        /// Also write an HTML report of the series, such as html=night.html
        #[arg(long = "report", value_name = "html=FILE", value_parser = report::parse_html_report)]
        page: Option<PathBuf>,
        /// Compare with an earlier series, whose shards are in this directory
        #[arg(long, value_name = "DIR")]
        against: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct ReportArgs {
    #[command(subcommand)]
    pub other: Option<ReportCommand>,
    /// The directory of a saved run (it contains `result.json`)
    #[arg(required = true)]
    pub run_dir: Option<PathBuf>,
    /// Show the evidence of every check, and all violations
    #[arg(long)]
    pub verbose: bool,
    /// Report format, and optionally the file to write it to; repeatable [default: table]
    #[arg(long = "report", value_name = "KIND[=PATH]", value_parser = ReportParser)]
    pub reports: Vec<Report>,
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
