//! `bench`: benchmarks of clusters of real processes, started as by `up`.
//!
//! The nodes' event reports are not read during a benchmark.

mod baseline;
mod cluster;
mod disk;
mod etcd;
mod failover;
mod fuse_disk;
mod harness;
mod history;
mod load;
mod load_process;
mod network;
mod nodes;
pub(crate) mod peer_server;
mod placement;
mod rates;
mod row;
mod soak;
mod startup;
mod stats;
mod throughput;

pub use peer_server::serve_in_host;

use crate::cli::{BenchArgs, BenchCommand};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::note;

/// Runs the selected benchmark and prints the results.
///
/// # Errors
/// The arguments conflict, the baseline is not installed, or the cluster failed to run or lost acknowledged writes.
pub fn bench(args: BenchArgs) -> Result<Exit, Failure> {
    match args.command {
        None => throughput::measure(&args.throughput),
        Some(BenchCommand::Failover(args)) => failover::measure(&args),
        Some(BenchCommand::Startup(args)) => startup::measure(&args),
        Some(BenchCommand::History(args)) => history::measure(&args),
        Some(BenchCommand::Soak(args)) => soak::measure(&args),
        Some(BenchCommand::Check(args)) => harness::check(&args),
        Some(BenchCommand::Sim(args)) => harness::simulation(&args),
        Some(BenchCommand::Network(args)) => network::measure(&args),
        Some(BenchCommand::Disk(args)) => fuse_disk::measure(&args),
        Some(BenchCommand::Syncs) => fuse_disk::syncs(),
        Some(BenchCommand::Load) => load_process::run_load(),
    }
}

/// Starts a benchmark: reports the build profile and installs the interrupt handler.
fn begin() -> Result<Interrupt, Failure> {
    note(&describe_build());
    Interrupt::install()
}

/// The Cargo profile of this build.
pub(super) const PROFILE: &str = env!("PAXOSCTL_PROFILE");

/// Describes this build, and the command that benchmarks the fastest one.
fn describe_build() -> String {
    let tuned = "`cargo run --profile tuned -- bench` measures the fastest build";
    match PROFILE {
        "tuned" => "this is the tuned build".to_owned(),
        _ if cfg!(debug_assertions) => format!("this is a debug build, which is slow: {tuned}"),
        other => format!("this is the {other} build: {tuned}"),
    }
}
