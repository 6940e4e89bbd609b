//! The top-level commands.

use std::path::PathBuf;

use clap::Subcommand;
use clap_complete::Shell;

use super::{
    BenchArgs, ChatArgs, CheckArgs, ClusterArg, CrashArgs, ExecArgs, ExportArgs, FaultCommand,
    ImageCommand, LogCommand, LogsArgs, MaelstromCommand, MembersCommand, NodeCommand, PlanCommand,
    ReportArgs, RunArgs, SchemaKind, SelftestArgs, ShrinkArgs, SystemCommand, UpArgs, WatchArgs,
};
use crate::program::cli::{self as working, PlanParser};
use crate::program::clients::{ServeArgs, SpeakCommand};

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

impl CliCommand {
    pub(in crate::compat) fn into_working(self) -> working::CliCommand {
        use working::CliCommand as Working;
        match self {
            Self::Run(args) => Working::Run {
                regression: None,
                args,
                debugger: Default::default(),
            },
            Self::Members(args) => Working::Members(args),
            Self::Chat(args) => Working::Chat(args),
            Self::Image(args) => Working::Image(args),
            Self::Maelstrom(args) => Working::Maelstrom(args),
            Self::Export(args) => Working::Export(args),
            Self::Log(args) => Working::Log(args),
            Self::Crash(args) => Working::Crash(args),
            Self::Selftest(args) => Working::Selftest(args),
            Self::Speak(args) => Working::Speak(args),
            Self::Serve(args) => Working::Serve(args),
            Self::Node(args) => Working::Node(args),
            Self::Up(args) => Working::Up(args.into_working()),
            Self::Watch(args) => Working::Watch(args.into_working()),
            Self::Exec(args) => Working::Exec(args.into_working()),
            Self::Logs(args) => Working::Logs(args.into_working()),
            Self::Check(args) => Working::Check(args.into_working()),
            Self::Plan(args) => Working::Plan(args.into_working()),
            Self::System(args) => Working::System(args.into_working()),
            Self::Report(args) => Working::Report(args.into_working()),
            Self::Shrink(args) => Working::Shrink(args.into_working()),
            Self::Bench(args) => Working::Bench(args.into_working()),
            Self::Break(args) => Working::Fault(args.into_working()),
            Self::Down { cluster, all } => Working::Down {
                cluster,
                all,
                cluster_flag: None,
            },
            Self::Resume { target, on } => Working::Resume {
                targets: vec![target],
                on,
            },
            Self::Heal { on } => Working::Heal {
                targets: Vec::new(),
                on,
            },
            Self::Ps { cluster } => Working::Ps(working::PsArgs {
                cluster,
                cluster_flag: None,
                json: false,
                all: false,
            }),
            Self::Validate { plans } => Working::Validate { plans },
            Self::Schema { of } => Working::Schema { of },
            Self::Completions { shell } => Working::Completions { shell },
        }
    }
}
