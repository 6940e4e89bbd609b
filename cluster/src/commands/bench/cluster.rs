//! Common interface of the benchmarked clusters.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::etcd::{self, Etcd};
use super::load::{LoadTotals, RunningLoad};
use super::nodes::ChatCluster;
use super::row::LoadShape;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::process::{ProcStat, Process};

/// The system to benchmark.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum System {
    Paxosctl,
    Etcd(etcd::Program),
}

/// A running cluster. Dropping it terminates all its processes.
pub trait Cluster {
    /// Starts client load against the cluster.
    ///
    /// # Errors
    /// The load could not be started.
    fn start_load(&self, shape: LoadShape) -> Result<RunningLoad, Failure>;

    /// Samples the nodes' counters.
    ///
    /// # Errors
    /// A server does not report its status.
    fn sample_servers(&self) -> Result<Sample, Failure>;

    /// Samples the nodes' counters and the CPU time of the load generator.
    ///
    /// # Errors
    /// A server does not report its status.
    fn sample(&self, load: &RunningLoad) -> Result<Sample, Failure> {
        let mut sample = self.sample_servers()?;
        sample.cpu.push(CpuUsage {
            node: "load".into(),
            used: load.cpu(),
        });
        Ok(sample)
    }

    /// Waits for the servers to converge, then checks that they store every acknowledged write and no duplicates.
    ///
    /// # Errors
    /// The servers do not converge, or the count is wrong.
    fn verify_acks(&self, totals: LoadTotals, interrupt: &Interrupt) -> Result<(), Failure>;

    /// Index of the leader, if the nodes agree on one.
    fn leader(&self) -> Option<usize>;

    /// Kills a node.
    ///
    /// # Errors
    /// The process did not exit.
    fn kill(&mut self, node: usize) -> Result<(), Failure>;

    /// Restarts a node on its existing data directory.
    ///
    /// # Errors
    /// The process cannot be spawned.
    fn restart(&mut self, node: usize) -> Result<(), Failure>;

    /// Waits until every server responds and has reached the highest log position at the time of the call.
    ///
    /// # Errors
    /// A server does not catch up, or the benchmark was interrupted.
    fn await_caught_up(&mut self, interrupt: &Interrupt) -> Result<(), Failure>;

    /// Terminates all processes.
    ///
    /// # Errors
    /// A process is still running.
    fn shut_down(&mut self) -> Result<(), Failure>;
}

/// CPU time used by a node.
#[derive(Debug, Clone, PartialEq)]
pub struct CpuUsage {
    pub node: String,
    pub used: Duration,
}

/// Cumulative counters since the cluster started.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Sample {
    /// WAL syncs, summed over all servers.
    pub syncs: u64,
    /// Number of elections started, or of leader changes observed.
    pub elections: u64,
    pub cpu: Vec<CpuUsage>,
}

impl System {
    pub fn name(&self) -> &'static str {
        match self {
            System::Paxosctl => "paxosctl",
            System::Etcd(_) => "etcd",
        }
    }

    /// Starts a new cluster in `dir` and waits until it is ready.
    ///
    /// # Errors
    /// The cluster did not start.
    pub fn start(
        &self,
        servers: u16,
        dir: &Path,
        interrupt: &Interrupt,
    ) -> Result<Box<dyn Cluster>, Failure> {
        Ok(match self {
            System::Paxosctl => Box::new(ChatCluster::start(servers, dir, interrupt)?),
            System::Etcd(program) => Box::new(Etcd::start(program, servers, dir, interrupt)?),
        })
    }
}

impl Sample {
    /// CPU seconds used since an earlier sample, by node.
    pub fn cpu_since(&self, before: &Sample) -> BTreeMap<String, f64> {
        let pairs = self.cpu.iter().zip(&before.cpu);
        pairs
            .map(|(after, before)| {
                let used = after.used.saturating_sub(before.used);
                (after.node.clone(), used.as_secs_f64())
            })
            .collect()
    }
}

/// Kills a process and waits for it to exit.
///
/// # Errors
/// The process did not exit.
pub fn kill(process: &mut Process) -> Result<(), Failure> {
    match process.kill()? {
        true => Ok(()),
        false => Err(Failure::Cluster(format!(
            "{} cannot be killed",
            process.name()
        ))),
    }
}

/// CPU time used by a process so far; zero if it has exited.
pub fn cpu_time(process: &Process) -> Duration {
    ProcStat::read(process.pid()).map_or(Duration::ZERO, |stat| stat.cpu)
}
