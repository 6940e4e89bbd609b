//! The subcommands of `plan`, `system` and `bench`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{
    BenchCheckArgs, BenchDiskArgs, BenchNetworkArgs, BenchSimArgs, ExampleFor, FailoverArgs,
    HistoryArgs, SoakArgs, StartupArgs, ThroughputArgs,
};
use crate::program::cli::{self as working, ComposeOptions, PlanParser};

#[derive(Debug, Subcommand)]
pub enum PlanCommand {
    /// List the built-in plans, each with a summary
    List,
    /// Print a built-in plan, as a starting point for your own
    Show {
        /// The plan's name in `paxosctl plan list`
        #[arg(value_parser = PlanParser, hide_possible_values = true)]
        name: PathBuf,
    },
    /// Print a commented, runnable plan that shows every key
    Example {
        /// The system to write it for; plans for all external systems look like the one for etcd
        #[arg(default_value = "chat")]
        system: ExampleFor,
    },
    /// Export a cluster's manually injected faults as a plan that replays them
    Export {
        /// The cluster's name; required if several are running
        cluster: Option<String>,
        /// Output file [default: standard output]
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
}

impl PlanCommand {
    pub(super) fn into_working(self) -> working::PlanCommand {
        use working::PlanCommand as Working;
        match self {
            Self::List => Working::List,
            Self::Show { name } => Working::Show { name },
            Self::Example { system } => Working::Example { system },
            Self::Export { cluster, output } => Working::Export {
                cluster,
                output,
                cluster_flag: None,
            },
        }
    }
}

#[derive(Debug, Subcommand)]
pub enum SystemCommand {
    /// List the built-in systems, and which of them are installed
    List,
    /// Print a built-in system description or a bundled client, as a starting point for your own
    Show {
        /// The system's name in `paxosctl system list`, or the NAME of a `{bundled:NAME}` placeholder
        name: String,
    },
    /// Validate a system description
    Check {
        /// A system description: a YAML file, or a name from `paxosctl system list`
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Also run a smoke test: start the system, run every operation once, kill and restart a server
        #[arg(long = "try")]
        tried: bool,
    },
    /// Generate a commented system description for your own system
    New {
        /// The system's name; writes NAME.yaml unless it exists [default: kv, or the Compose project]
        name: Option<String>,
        /// Generate the description and a starter plan from this Compose file; repeat it to merge several
        #[arg(long, value_name = "FILE", conflicts_with_all = ["example", "store"])]
        from: Option<PathBuf>,
        /// The Compose services that are the servers, such as kv1,kv2,kv3 [default: detected from the file]
        #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "from")]
        services: Vec<String>,
        /// Generate a complete example: a small replicated server in Python, its client, its system description,
        /// and plans that break it
        #[arg(long, conflicts_with = "name")]
        example: bool,
        /// Generate a Python wrapper for an embedded database library, and its system description
        #[arg(long, conflicts_with_all = ["name", "example"])]
        store: bool,
    },
}

impl SystemCommand {
    pub(super) fn into_working(self) -> working::SystemCommand {
        use working::SystemCommand as Working;
        match self {
            Self::List => Working::List,
            Self::Show { name } => Working::Show { name },
            Self::Check { file, tried } => Working::Check {
                file,
                smoke_test: tried,
            },
            Self::New {
                name,
                from,
                services,
                example,
                store,
            } => Working::New {
                name,
                from: Vec::from_iter(from),
                services,
                example,
                store,
                compose: ComposeOptions::default(),
            },
        }
    }
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BenchArgs {
    #[command(flatten)]
    pub throughput: ThroughputArgs,
    #[command(subcommand)]
    pub what: Option<BenchCommand>,
}

impl BenchArgs {
    pub(super) fn into_working(self) -> working::BenchArgs {
        let BenchArgs { throughput, what } = self;
        working::BenchArgs {
            throughput,
            command: what.map(BenchCommand::into_working),
        }
    }
}

#[derive(Debug, Subcommand)]
pub enum BenchCommand {
    /// Measure failover time by repeatedly killing the leader under load
    Failover(FailoverArgs),
    /// Measure cluster startup and shutdown time
    Startup(StartupArgs),
    /// Measure throughput and resource use as the log grows
    History(HistoryArgs),
    /// Soak test: kill and pause random nodes under full load, then check that nothing was lost
    Soak(SoakArgs),
    /// Measure the checkers' time and memory on long synthetic histories
    Check(BenchCheckArgs),
    /// Measure simulation speed, in simulated seconds per second
    Sim(BenchSimArgs),
    /// Compare the virtual network's speed with plain loopback
    Network(BenchNetworkArgs),
    /// Compare fsync on the fault-injecting file system with a plain directory
    Disk(BenchDiskArgs),
    /// Measure fsync latency (used by other benchmarks)
    #[command(hide = true)]
    Syncs,
    /// Generate load (used by other benchmarks)
    #[command(hide = true)]
    Talk,
}

impl BenchCommand {
    fn into_working(self) -> working::BenchCommand {
        use working::BenchCommand as Working;
        match self {
            Self::Failover(args) => Working::Failover(args),
            Self::Startup(args) => Working::Startup(args),
            Self::History(args) => Working::History(args),
            Self::Soak(args) => Working::Soak(args),
            Self::Check(args) => Working::Check(args),
            Self::Sim(args) => Working::Sim(args),
            Self::Network(args) => Working::Network(args),
            Self::Disk(args) => Working::Disk(args),
            Self::Syncs => Working::Syncs,
            Self::Talk => Working::Load,
        }
    }
}
