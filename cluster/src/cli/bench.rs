//! The arguments of `bench`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

/// The same limit as in a plan.
const MAX_SERVERS: i64 = 9;
/// Maximum unacknowledged messages per client. More would only queue in the client.
const MAX_IN_FLIGHT: i64 = 64;
/// The balancer's connection limit, less some headroom for other clients.
const MAX_CONNECTIONS: i64 = 4000;
/// The longest text that a server accepts.
const MAX_TEXT_BYTES: i64 = 65_536;

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct BenchArgs {
    #[command(flatten)]
    pub throughput: ThroughputArgs,
    #[command(subcommand)]
    pub command: Option<BenchCommand>,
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
    Load,
}

#[derive(Debug, Args)]
pub struct BenchNetworkArgs {
    /// Repetitions of each measurement; the median is shown
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub rounds: u32,
    /// Duration of each measurement, in milliseconds
    #[arg(long, value_name = "N", default_value_t = 500, value_parser = clap::value_parser!(u64).range(10..=60_000))]
    pub ms: u64,
    /// Also run N clients against the Paxos chat, and etcd if installed, on both networks
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub clients: Option<u32>,
    /// Connections per server, shared by the clients
    #[arg(long, value_name = "N", default_value_t = 1, requires = "clients", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub connections: u32,
    /// Print JSON lines instead of a table
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub struct BenchDiskArgs {
    /// Repetitions of each measurement; the median is shown
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub rounds: u32,
    /// Also run N clients against etcd on both kinds of storage; a list such as 1,16 is measured in turn
    #[arg(long, value_name = "N", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub clients: Vec<u32>,
    /// Duration of the measurement with clients, in milliseconds
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u64).range(10..=60_000))]
    pub ms: u64,
    /// Print JSON lines instead of a table
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub struct SoakArgs {
    /// Duration in minutes; allow about 1 GB of disk space per minute
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub minutes: u32,
    /// Number of servers
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(3..=MAX_SERVERS))]
    pub servers: u16,
    /// Number of closed-loop clients
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=4000))]
    pub clients: u32,
    /// Random seed, to repeat the same faults at the same intervals
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Print JSON lines instead of text
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub struct BenchCheckArgs {
    /// Number of messages and of transactions, such as 500k or 1M; a tenth of that is measured too
    #[arg(long, value_name = "N", default_value = "1M", value_parser = parse_count)]
    pub messages: u64,
    /// Number of replicas
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=MAX_SERVERS))]
    pub replicas: u16,
    /// Print JSON instead of a table
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub struct BenchSimArgs {
    /// Simulated seconds per run
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub seconds: u64,
    /// Number of runs per load
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub seeds: u64,
    /// Print JSON instead of a table
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// Number of messages, such as 500k or 10M
    #[arg(long, value_name = "N", default_value = "10M", value_parser = parse_count)]
    pub messages: u64,
    /// Number of servers
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(3..=MAX_SERVERS))]
    pub servers: u16,
    /// Number of clients
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=4000))]
    pub clients: u32,
    /// Maximum unacknowledged messages per client
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=MAX_IN_FLIGHT))]
    pub in_flight: u32,
    /// Message size in bytes
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=MAX_TEXT_BYTES))]
    pub bytes: u32,
    /// Print one JSON object per step instead of tables
    #[arg(long)]
    pub json: bool,
}

/// Parses a count of at least 10, with an optional suffix for thousands (`500k`) or millions (`10M`).
pub(super) fn parse_count(text: &str) -> Result<u64, String> {
    let (digits, unit) = match text.as_bytes().last() {
        Some(b'k') => (&text[..text.len() - 1], 1_000),
        Some(b'M') => (&text[..text.len() - 1], 1_000_000),
        _ => (text, 1),
    };
    let number: Option<u64> = digits.parse().ok();
    number
        .and_then(|number| number.checked_mul(unit))
        .filter(|number| (10..=1_000_000_000_000).contains(number))
        .ok_or_else(|| "expected a number from 10 to 1000000M, such as 5000, 500k or 10M".into())
}

#[derive(Debug, Args)]
pub struct FailoverArgs {
    /// Number of leader kills; the server restarts and catches up before the next kill
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub kills: u32,
    /// Number of clients
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=4000))]
    pub clients: u32,
    /// Number of servers
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(3..=MAX_SERVERS))]
    pub servers: u16,
    #[command(flatten)]
    pub compare: CompareArgs,
    /// Print one JSON object per system instead of a table
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub struct StartupArgs {
    /// Number of servers
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=MAX_SERVERS))]
    pub servers: u16,
    /// Number of clusters to start and stop
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub rounds: u32,
    /// Print one JSON object each for startup and shutdown instead of a table
    #[arg(long)]
    pub json: bool,
}

/// The load and output options of the throughput benchmark.
#[derive(Debug, Args)]
pub struct ThroughputArgs {
    /// Number of servers
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=MAX_SERVERS))]
    pub servers: u16,
    /// Numbers of concurrent clients; each gets a row
    #[arg(long, value_name = "LIST", value_delimiter = ',', default_value = "1,16,64,256,1024", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub clients: Vec<u32>,
    /// Message size in bytes
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=MAX_TEXT_BYTES))]
    pub bytes: u32,
    /// Seconds to measure per row, after one second of warm-up
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=86_400))]
    pub seconds: u32,
    /// Maximum unacknowledged messages per client
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=MAX_IN_FLIGHT))]
    pub in_flight: u32,
    /// Connections per server, shared by the clients; 1 matches a load in a plan, and the number of clients gives
    /// each its own
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=MAX_CONNECTIONS))]
    pub connections: u32,
    /// Repetitions per row, each on a new cluster; the results are pooled
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub rounds: u32,
    #[command(flatten)]
    pub compare: CompareArgs,
    /// Print one JSON object per row instead of a table
    #[arg(long)]
    pub json: bool,
}

/// The baseline system to compare with.
#[derive(Debug, Args)]
pub struct CompareArgs {
    /// Also measure another system under the same load, alternating with the Paxos chat, and print the ratio
    #[arg(long, value_name = "SYSTEM", value_enum)]
    pub compare: Option<Baseline>,
    /// The etcd executable [default: `etcd` in PATH]
    #[arg(long, value_name = "FILE", requires = "compare")]
    pub etcd: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Baseline {
    /// The installed etcd (Debian: etcd-server), with its default durability
    Etcd,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_may_be_of_thousands_and_millions() {
        assert_eq!(parse_count("10"), Ok(10));
        assert_eq!(parse_count("500k"), Ok(500_000));
        assert_eq!(parse_count("10M"), Ok(10_000_000));
        for invalid in [
            "",
            "k",
            "9",
            "1.5M",
            "10G",
            "-3k",
            "99999999999999999999M",
            "ä",
        ] {
            assert!(parse_count(invalid).is_err(), "{invalid}");
        }
    }
}
