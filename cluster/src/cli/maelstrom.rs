//! The arguments of `maelstrom`, with the flags and defaults of the original Maelstrom.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::report::ReportParser;
use super::{ProgressKind, Report};

#[derive(Debug, Subcommand)]
pub enum MaelstromCommand {
    /// Start the nodes, run a workload, inject faults, and check the history
    Test(Box<MaelstromArgs>),
    /// Maelstrom's other commands, which print what to use instead
    #[command(external_subcommand)]
    Other(Vec<String>),
}

#[derive(Debug, Args)]
pub struct MaelstromArgs {
    /// The workload: echo, unique-ids, broadcast, g-set, g-counter, pn-counter, lin-kv, txn-list-append,
    /// txn-rw-register, kafka
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv")]
    pub workload: String,
    /// The node's executable
    #[arg(long, value_name = "FILE")]
    pub bin: PathBuf,
    /// Number of nodes, named n0, n1, … [default: five, named n1 to n5]
    #[arg(long, value_name = "N")]
    pub node_count: Option<u16>,
    /// Node names, such as n1,n2,n3
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub nodes: Vec<String>,
    /// A node name; repeatable
    #[arg(short, long, value_name = "NAME", hide = true)]
    pub node: Vec<String>,
    /// A file of node names, one per line
    #[arg(long, value_name = "FILE", hide = true)]
    pub nodes_file: Option<PathBuf>,
    /// Duration of the workload, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 60.0, value_parser = parse_seconds)]
    pub time_limit: f64,
    /// Total requests per second; with 0, nodes get only the final requests
    #[arg(long, value_name = "RATE", default_value_t = 5.0, value_parser = parse_rate)]
    pub rate: f64,
    /// Number of concurrent clients; `2n` means two per node
    #[arg(long, value_name = "N", default_value = "1n", value_parser = parse_concurrency)]
    pub concurrency: Concurrency,
    /// Mean network latency between nodes, in milliseconds
    #[arg(long, value_name = "MILLIS", default_value_t = 0)]
    pub latency: u32,
    /// Distribution of the network latency
    #[arg(long, value_name = "KIND", value_enum, default_value_t = LatencyDist::Constant)]
    pub latency_dist: LatencyDist,
    /// Topology given to broadcast nodes: grid, line, total, tree2, tree3, tree4
    #[arg(long, value_name = "KIND", default_value = "grid")]
    pub topology: String,
    /// Comma-separated faults: partition, kill, pause, drop, delay, duplicate, reorder
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub nemesis: Vec<String>,
    /// Approximate time between nemesis operations, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 10.0, value_parser = parse_seconds)]
    pub nemesis_interval: f64,
    /// Comma-separated isolation levels to check
    #[arg(
        long,
        value_name = "LEVELS",
        value_delimiter = ',',
        default_value = "strict-serializable"
    )]
    pub consistency_models: Vec<String>,
    /// Skip idle time while all nodes are waiting, so that a test takes seconds
    #[arg(long)]
    pub fast: bool,
    /// Minimum fraction of requests that must succeed: 0 to 1, or `total`
    #[arg(long, value_name = "SHARE", value_parser = parse_availability)]
    pub availability: Option<f64>,
    /// Fail if the mean number of messages between nodes per operation exceeds N
    #[arg(long, value_name = "N")]
    pub max_msgs_per_op: Option<f64>,
    /// Fail if the median latency exceeds this many milliseconds (stable latency for broadcast and g-set, otherwise
    /// response time)
    #[arg(long, value_name = "MILLIS")]
    pub max_median_latency: Option<u32>,
    /// Like --max-median-latency, for the maximum latency
    #[arg(long, value_name = "MILLIS")]
    pub max_latency: Option<u32>,
    /// Number of keys in use at a time [default: 10]
    #[arg(long, value_name = "N")]
    pub key_count: Option<u32>,
    /// Maximum number of reads and writes per transaction [default: 4]
    #[arg(long, value_name = "N")]
    pub max_txn_length: Option<u32>,
    /// Number of writes to a key before it is replaced by a new one [default: 16]
    #[arg(long, value_name = "N")]
    pub max_writes_per_key: Option<u64>,
    /// Print the nodes' standard error
    #[arg(long)]
    pub log_stderr: bool,
    /// Print every message when it is sent
    #[arg(long)]
    pub log_net_send: bool,
    /// Print every message when it is received
    #[arg(long)]
    pub log_net_recv: bool,
    /// Number of tests, with consecutive seeds
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub test_count: u32,
    /// Random seed [default: a new one]
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Print the equivalent plan and exit
    #[arg(long)]
    pub show_plan: bool,
    /// Report format, and optionally the file to write it to; repeatable [default: table]
    #[arg(long = "report", value_name = "KIND[=PATH]", value_parser = ReportParser)]
    pub reports: Vec<Report>,
    /// Show the evidence of every check, and all violations
    #[arg(long)]
    pub verbose: bool,
    /// Format of the progress output on standard error
    #[arg(long, value_name = "HOW", value_enum, default_value_t = ProgressKind::Auto)]
    pub progress: ProgressKind,
    /// Arguments for the executable; put them after `--` if any starts with a dash
    pub arguments: Vec<String>,
    #[command(flatten)]
    pub login: LoginArgs,
}

/// Maelstrom's SSH and logging options. They are accepted and ignored, so that existing scripts work.
#[derive(Debug, Args)]
pub struct LoginArgs {
    /// SSH user name (ignored)
    #[arg(long, hide = true)]
    username: Option<String>,
    /// SSH password (ignored)
    #[arg(long, hide = true)]
    password: Option<String>,
    /// Reject unknown SSH hosts (ignored)
    #[arg(long, hide = true)]
    strict_host_key_checking: bool,
    /// Do not use SSH (ignored)
    #[arg(long, hide = true)]
    no_ssh: bool,
    /// SSH private key (ignored)
    #[arg(long, hide = true)]
    ssh_private_key: Option<PathBuf>,
    /// Log as JSON (ignored)
    #[arg(long, hide = true)]
    logging_json: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LatencyDist {
    /// Always the mean
    Constant,
    /// Uniform between zero and twice the mean
    Uniform,
    /// Exponential: mostly short, with a long tail
    Exponential,
}

/// Number of concurrent clients, in total or per node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Concurrency {
    All(u32),
    EachNode(u32),
}

impl Concurrency {
    pub fn clients(self, nodes: u16) -> u32 {
        match self {
            Concurrency::All(clients) => clients,
            Concurrency::EachNode(clients) => clients.saturating_mul(nodes.into()),
        }
    }
}

fn parse_concurrency(text: &str) -> Result<Concurrency, String> {
    let (digits, variant): (_, fn(u32) -> Concurrency) = match text.strip_suffix('n') {
        Some(digits) => (digits, Concurrency::EachNode),
        None => (text, Concurrency::All),
    };
    let count: Option<u32> = digits.parse().ok().filter(|count| *count > 0);
    count
        .map(variant)
        .ok_or_else(|| "expected a total such as 10, or a number per node such as 2n".to_owned())
}

fn parse_positive(text: &str) -> Result<f64, String> {
    let number: Option<f64> = text.parse().ok();
    number
        .filter(|number| number.is_finite() && *number > 0.0)
        .ok_or_else(|| "expected a number above 0".to_owned())
}

fn parse_seconds(text: &str) -> Result<f64, String> {
    let seconds = parse_positive(text)
        .ok()
        .filter(|seconds| *seconds >= 0.001);
    seconds.ok_or_else(|| "expected a number of seconds, 0.001 or above".to_owned())
}

fn parse_rate(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(0.0) => Ok(0.0),
        _ => parse_positive(text).map_err(|_| "expected a number, 0 or above".to_owned()),
    }
}

fn parse_availability(text: &str) -> Result<f64, String> {
    let share = match text {
        "total" => Some(1.0),
        _ => text.parse().ok(),
    };
    share
        .filter(|share| (0.0..=1.0).contains(share))
        .ok_or_else(|| "expected `total`, or a number from 0 to 1".to_owned())
}
