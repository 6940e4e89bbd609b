//! The arguments of `up`, and of the commands that use a running cluster: `ps`, `exec`, `logs` and `chat`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{ArgAction, Args, ValueEnum};

use super::ComposeOptions;
use super::plan::PlanParser;
use crate::backend::external::PublishRequest;

#[derive(Debug, Args)]
pub struct UpArgs {
    /// A plan (file or built-in name; its traffic and faults are ignored), a built-in system such as etcd, a system
    /// description, or a Compose file
    #[arg(default_value = "chat", value_parser = PlanParser, hide_possible_values = true)]
    pub plan: PathBuf,
    /// Number of servers [default: the plan's, else that of the cluster's data, else 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(paxosctl_engine::system::MAX_SERVERS)))]
    pub servers: Option<u16>,
    /// Run in the background: return as soon as the cluster is ready
    #[arg(short = 'd', long)]
    pub detach: bool,
    /// Also open the live dashboard, like `paxosctl watch`
    #[arg(long)]
    pub watch: bool,
    /// Print the dashboard's URL instead of opening a browser
    #[arg(long, requires = "watch")]
    pub no_open: bool,
    /// Further arguments for each server, like `arguments` in a plan; by role or process: '{redis: --appendonly no}'
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub arguments: Option<String>,
    /// The Compose services that are the servers, such as kv1,kv2,kv3; the others run as sidecars
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        conflicts_with = "servers"
    )]
    pub services: Vec<String>,
    /// The cluster's name, to run several side by side [default: the plan's name]
    #[arg(long, visible_alias = "cluster")]
    pub name: Option<String>,
    /// Stop the cluster when this process exits, such as a test runner
    #[arg(long, value_name = "PID")]
    pub owner: Option<u32>,
    /// Once the cluster is ready, print its status as JSON, like `paxosctl ps --json`
    #[arg(long)]
    pub json: bool,
    /// Delete the data left by an earlier `up` of this cluster
    #[arg(long)]
    pub fresh: bool,
    /// Kind of storage for the servers' data; overrides the plan
    #[arg(long, value_enum, value_name = "KIND")]
    pub disk: Option<DiskArg>,
    /// Start the servers on copies of DIR/s1, DIR/s2, …, such as a crash state saved by `crash`; if the cluster has data, needs another --name, or --fresh
    #[arg(long, value_name = "DIR", conflicts_with = "restored")]
    pub on: Option<PathBuf>,
    /// Paxos chat only: the servers' directories were restored from backups of different times; continue from their
    /// combined contents
    #[arg(long, conflicts_with = "fresh")]
    pub restored: bool,
    /// Publish a TCP port of every server on 127.0.0.1; HOST counts up from s1 [default: all listening ports]
    #[arg(short, long, value_name = "[HOST:]PORT", num_args = 0..=1, default_missing_value = "all", value_parser = parse_publish)]
    pub publish: Vec<PublishRequest>,
    /// Further Compose files, merged over the first in this order
    #[arg(value_name = "COMPOSE_FILE")]
    pub more_files: Vec<PathBuf>,
    /// Ignored, so that `-f a.yml -f b.yml` works as in Docker
    #[arg(short = 'f', long = "file", action = ArgAction::Count, hide = true)]
    pub file_flags: u8,
    #[command(flatten)]
    pub compose: ComposeOptions,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum DiskArg {
    /// An ordinary directory; no disk faults
    Plain,
    /// A file system that supports disk faults and power loss
    Breakable,
}

#[derive(Debug, Args)]
pub struct PsArgs {
    /// The cluster's name; required if several are running
    pub cluster: Option<String>,
    /// The cluster's name, as an option
    #[arg(long = "cluster", value_name = "NAME", conflicts_with = "cluster")]
    pub cluster_flag: Option<String>,
    /// Print JSON instead of tables
    #[arg(long)]
    pub json: bool,
    /// Ignored, because stopped nodes are always listed; accepted for compatibility with Docker
    #[arg(short, long, hide = true)]
    pub all: bool,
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
    /// Ignored; accepted for compatibility with Docker
    #[arg(short, long, hide = true)]
    pub interactive: bool,
    /// Ignored; accepted for compatibility with Docker
    #[arg(short, long, hide = true)]
    pub tty: bool,
    /// Ignored; accepted for compatibility with Docker
    #[arg(short = 'T', long, hide = true)]
    pub no_tty: bool,
}

#[derive(Debug, Args)]
pub struct LogsArgs {
    /// Show only these nodes: servers such as s1, or Compose service names [default: all]
    #[arg(id = "node", value_name = "NODE")]
    pub nodes: Vec<String>,
    /// Keep printing new lines, until Ctrl-C
    #[arg(short, long)]
    pub follow: bool,
    /// The cluster's name; required if several are running
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
    /// Show only the last N lines of each log [default: all]
    #[arg(short = 'n', long, value_name = "N", value_parser = parse_tail)]
    pub tail: Option<usize>,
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

fn parse_publish(text: &str) -> Result<PublishRequest, &'static str> {
    match text.strip_prefix("127.0.0.1:").unwrap_or(text) {
        "all" => Ok(PublishRequest::Listening),
        port => (port.parse().map(PublishRequest::Port)).map_err(
            |_| "expected PORT or HOST:PORT, such as 16379:6379; write the plan before --publish",
        ),
    }
}

fn parse_tail(text: &str) -> Result<usize, &'static str> {
    match text {
        "all" => Ok(usize::MAX),
        _ => (text.parse()).map_err(|_| "expected a number of lines, or `all`"),
    }
}
