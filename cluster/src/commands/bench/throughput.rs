//! The default benchmark: write throughput and latency of a cluster.

use std::path::Path;
use std::time::Duration;

use super::baseline;
use super::cluster::System;
use super::disk;
use super::row::{self, LoadShape, Round, Row};
use crate::cli::ThroughputArgs;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{note, print};
use crate::state::bench_dir::WorkDir;

/// Period excluded from the measurement, starting once every client has had an acknowledgement.
const WARM_UP: Duration = Duration::from_secs(1);

pub(super) fn measure(args: &ThroughputArgs) -> Result<Exit, Failure> {
    let shape = |&clients: &u32| {
        let shape = LoadShape {
            servers: args.servers,
            clients,
            connections: args.connections.min(clients),
            in_flight: args.in_flight,
            bytes: args.bytes,
        };
        shape.validated()
    };
    let shapes: Result<Vec<LoadShape>, Failure> = args.clients.iter().map(shape).collect();
    let (systems, shapes) = (baseline::systems(&args.compare)?, shapes?);
    let seconds = Duration::from_secs(args.seconds.into());
    let interrupt = super::begin()?;
    let mut work_dir = WorkDir::new()?;
    let mut all = Vec::new();
    for &shape in &shapes {
        let mut rounds: Vec<Option<Round>> = vec![None; systems.len()];
        for _ in 0..args.rounds {
            for (system, so_far) in systems.iter().zip(&mut rounds) {
                note(&format!("{}: {} clients", system.name(), shape.clients));
                let dir = work_dir.next_path();
                let round = round(system, shape, seconds, &dir, &interrupt)?;
                work_dir.clear(&dir)?;
                *so_far = Some(match so_far.take() {
                    None => round,
                    Some(earlier) => earlier.merge(round),
                });
            }
        }
        let measured = systems.iter().zip(rounds.iter().flatten());
        let mut rows: Vec<Row> = measured
            .map(|(system, round)| Row::new(system.name(), shape, round))
            .collect();
        row::compare(&mut rows);
        if args.json {
            for row in &rows {
                print(&row::json(row))?;
            }
        }
        all.extend(rows);
    }
    if !args.json {
        print(&row::table(&all))?;
        print("\nCPU seconds per million messages\n")?;
        for system in &systems {
            print(&row::cpu_table(system.name(), &all))?;
        }
    }
    Ok(Exit::Success)
}

/// Starts a cluster, measures it, and shuts it down.
fn round(
    system: &System,
    shape: LoadShape,
    seconds: Duration,
    dir: &Path,
    interrupt: &Interrupt,
) -> Result<Round, Failure> {
    let mut cluster = system.start(shape.servers, dir, interrupt)?;
    let disk = disk::measure(dir)?;
    let load = cluster.start_load(shape)?;
    load.await_first_acks(interrupt)?;
    load.wait(WARM_UP, interrupt)?;
    let before = cluster.sample(&load)?;
    load.stats().begin();
    load.wait(seconds, interrupt)?;
    let measured = load.stats().end();
    let after = cluster.sample(&load)?;
    let totals = load.finish()?;
    cluster.verify_acks(totals, interrupt)?;
    cluster.shut_down()?;
    let measured = measured.filter(|measured| measured.acks() > 0);
    // A rate of 0 would be mistaken for a result.
    let measured = measured.ok_or_else(|| {
        Failure::Cluster(format!(
            "{} acknowledged no message in {} s, so there is nothing to measure",
            system.name(),
            seconds.as_secs()
        ))
    })?;
    Ok(Round {
        measured,
        fsyncs: after.syncs.saturating_sub(before.syncs),
        elections: after.elections.saturating_sub(before.elections),
        cpu_s: after.cpu_since(&before),
        disk,
    })
}
