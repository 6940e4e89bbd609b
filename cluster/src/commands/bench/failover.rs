//! `bench failover`: the gap in acknowledgements when the leader is killed under load.

use std::path::Path;
use std::time::Duration;

use serde::Serialize;

use super::baseline;
use super::cluster::{Cluster, System};
use super::load::RunningLoad;
use super::row::{self, LoadShape, format_time};
use crate::cli::FailoverArgs;
use crate::clock::monotonic;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{note, print, wide_columns};
use crate::state::bench_dir::WorkDir;

/// Duration of fault-free load before each kill.
const STEADY_PERIOD: Duration = Duration::from_secs(1);
/// Only acknowledgements this long after a kill are attributed to the new leader: requests in flight may still be
/// acknowledged just after it.
const MIN_WAIT_AFTER_KILL: Duration = Duration::from_secs(1);
/// Acknowledgements have resumed if the latest is younger than this.
const MAX_ACK_AGE: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time allowed for electing a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// Failover gaps of one system.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct FailoverResult {
    system: &'static str,
    servers: u16,
    clients: u32,
    kills: u32,
    median_ms: f64,
    p90_ms: f64,
    max_ms: f64,
    /// Number of elections; ideally one per killed leader.
    elections: u64,
    gaps_ms: Vec<f64>,
}

pub(super) fn measure(args: &FailoverArgs) -> Result<Exit, Failure> {
    let systems = baseline::systems(&args.compare)?;
    let shape = LoadShape {
        servers: args.servers,
        clients: args.clients,
        connections: args.clients,
        in_flight: 1,
        bytes: 64,
    }
    .validated()?;
    let interrupt = super::begin()?;
    let mut work_dir = WorkDir::new()?;
    let mut all = Vec::new();
    for system in &systems {
        let gaps = measure_failovers(args.kills, shape, system, &work_dir.next_path(), &interrupt)?;
        if args.json {
            print(&row::json(&gaps))?;
        }
        all.push(gaps);
    }
    if !args.json {
        print(&table(&all))?;
    }
    Ok(Exit::Success)
}

fn measure_failovers(
    kills: u32,
    shape: LoadShape,
    system: &System,
    dir: &Path,
    interrupt: &Interrupt,
) -> Result<FailoverResult, Failure> {
    let mut cluster = system.start(shape.servers, dir, interrupt)?;
    let load = cluster.start_load(shape)?;
    load.await_first_acks(interrupt)?;
    load.stats().track_gaps();
    let before = cluster.sample(&load)?;
    let mut gaps = Vec::new();
    for number in 1..=kills {
        load.wait(STEADY_PERIOD, interrupt)?;
        let leader = await_leader(cluster.as_ref(), &load, interrupt)?;
        let killed_at = monotonic();
        cluster.kill(leader)?;
        await_acks_resume(&load, killed_at, interrupt)?;
        let gap = load.stats().longest_gap_since(killed_at);
        let took = format_time(gap.as_secs_f64() * 1e6);
        note(&format!(
            "{}: kill {number} of {kills}: {took}",
            system.name()
        ));
        gaps.push(gap);
        cluster.restart(leader)?;
        cluster.await_caught_up(interrupt)?;
    }
    let after = cluster.sample(&load)?;
    let totals = load.finish()?;
    cluster.verify_acks(totals, interrupt)?;
    cluster.shut_down()?;
    let elections = after.elections.saturating_sub(before.elections);
    Ok(FailoverResult::new(system.name(), shape, elections, gaps))
}

fn await_leader(
    cluster: &dyn Cluster,
    load: &RunningLoad,
    interrupt: &Interrupt,
) -> Result<usize, Failure> {
    let deadline = monotonic() + LEADER_TIMEOUT;
    loop {
        if let Some(leader) = cluster.leader() {
            return Ok(leader);
        }
        if monotonic() >= deadline {
            return Err(Failure::Cluster(format!(
                "the servers did not agree on a leader within {} s",
                LEADER_TIMEOUT.as_secs()
            )));
        }
        load.wait(POLL_INTERVAL, interrupt)?;
    }
}

/// Waits until acknowledgements resume after a kill.
fn await_acks_resume(
    load: &RunningLoad,
    killed_at: Duration,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    load.wait(MIN_WAIT_AFTER_KILL, interrupt)?;
    let deadline = killed_at + LEADER_TIMEOUT;
    loop {
        let last = load.stats().last_ack().unwrap_or_default();
        let now = monotonic();
        if last > killed_at && now.saturating_sub(last) < MAX_ACK_AGE {
            return Ok(());
        }
        if now >= deadline {
            return Err(Failure::Cluster(format!(
                "nothing was acknowledged within {} s of killing the leader",
                LEADER_TIMEOUT.as_secs()
            )));
        }
        load.wait(POLL_INTERVAL, interrupt)?;
    }
}

impl FailoverResult {
    fn new(
        system: &'static str,
        shape: LoadShape,
        elections: u64,
        gaps: Vec<Duration>,
    ) -> FailoverResult {
        let gaps_ms: Vec<f64> = gaps.iter().map(|gap| gap.as_secs_f64() * 1e3).collect();
        FailoverResult {
            system,
            servers: shape.servers,
            clients: shape.clients,
            kills: u32::try_from(gaps_ms.len()).unwrap_or(u32::MAX),
            median_ms: row::quantile(&gaps_ms, 0.5),
            p90_ms: row::quantile(&gaps_ms, 0.9),
            max_ms: row::quantile(&gaps_ms, 1.0),
            elections,
            gaps_ms,
        }
    }
}

fn table(all: &[FailoverResult]) -> String {
    let header = [
        "SYSTEM",
        "KILLS",
        "MEDIAN",
        "P90",
        "MAX",
        "ELECTIONS",
        "EACH, MS",
    ];
    let ms = |ms: f64| format_time(ms * 1e3);
    let rows = all.iter().map(|gaps| {
        let each: Vec<String> = gaps.gaps_ms.iter().map(|ms| format!("{ms:.0}")).collect();
        vec![
            gaps.system.to_owned(),
            gaps.kills.to_string(),
            ms(gaps.median_ms),
            ms(gaps.p90_ms),
            ms(gaps.max_ms),
            gaps.elections.to_string(),
            each.join(" "),
        ]
    });
    wide_columns(&header, rows)
}
