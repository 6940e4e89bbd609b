//! `bench disk`: performance of the FUSE disk that simulates power loss, compared with a plain directory.

use std::path::Path;

use serde::Serialize;

use super::cluster::System;
use super::disk::{self, SyncLatency};
use super::etcd;
use super::placement::{Hosting, Placement, SYNC_NODE};
use super::row::{self, format_time};
use crate::cli::BenchDiskArgs;
use crate::exit::{Exit, Failure};
use crate::output::{note, print, wide_columns};
use crate::state::bench_dir::WorkDir;

/// One metric on both disks, as medians over all rounds.
#[derive(Debug, Serialize)]
struct DiskComparison {
    what: String,
    plain: f64,
    own_disk: f64,
    /// `us`, or `per_s`.
    unit: &'static str,
    /// Median of the per-round ratios of FUSE disk to plain directory.
    share: f64,
}

pub(super) fn measure(args: &BenchDiskArgs) -> Result<Exit, Failure> {
    let interrupt = super::begin()?;
    let mut work_dir = WorkDir::new()?;
    let search = std::env::var_os("PATH").unwrap_or_default();
    let etcd = match args.clients.is_empty() {
        true => None,
        false => Some(System::Etcd(etcd::Program::find(None, &search)?)),
    };
    let mut syncs = Vec::new();
    let mut rates = vec![Vec::new(); args.clients.len()];
    for _ in 0..args.rounds {
        let mut both = |measure: &dyn Fn(&mut Placement) -> Result<f64, Failure>| {
            let mut values = [0.0; 2];
            let hostings = [Hosting::Hosts, Hosting::HostsWithDisks];
            for (value, hosting) in values.iter_mut().zip(hostings) {
                interrupt.check()?;
                let mut placement = Placement::new(&mut work_dir, hosting)?;
                *value = measure(&mut placement)?;
                placement.clear(&work_dir)?;
            }
            Ok::<_, Failure>(values)
        };
        syncs.push(both(&|placement| placement.sync_us(&interrupt))?);
        for (clients, rates) in args.clients.iter().zip(&mut rates) {
            let Some(etcd) = &etcd else { continue };
            note(&format!("etcd: {clients} clients"));
            rates.push(both(&|placement| {
                let rate = placement.measure_rate(etcd, *clients, 1, args.ms, &interrupt)?;
                Ok(rate.acks_per_s)
            })?);
        }
    }
    let mut all = vec![comparison("write and fdatasync".into(), "us", &syncs)];
    for (clients, rates) in args.clients.iter().zip(&rates) {
        all.push(comparison(
            format!("etcd, {clients} clients"),
            "per_s",
            rates,
        ));
    }
    show(&all, args.json)?;
    Ok(Exit::Success)
}

/// Prints the latency of an append plus sync in the server's directory. [`measure`] runs this inside a host.
pub(super) fn syncs() -> Result<Exit, Failure> {
    let SyncLatency { p50_us, .. } = disk::measure(Path::new(SYNC_NODE))?;
    print(&format!("{p50_us}\n"))?;
    Ok(Exit::Success)
}

fn comparison(label: String, unit: &'static str, rounds: &[[f64; 2]]) -> DiskComparison {
    DiskComparison {
        what: label,
        plain: row::median(rounds, |both| both[0]),
        own_disk: row::median(rounds, |both| both[1]),
        unit,
        share: row::median(rounds, |both| both[1] / both[0]),
    }
}

fn show(all: &[DiskComparison], json: bool) -> Result<(), Failure> {
    if json {
        return all
            .iter()
            .try_for_each(|comparison| print(&row::json(comparison)));
    }
    let rows = all.iter().map(|comparison| {
        let value = |value| match comparison.unit {
            "us" => format_time(value),
            _ => format!("{value:.0}/s"),
        };
        vec![
            comparison.what.clone(),
            value(comparison.plain),
            value(comparison.own_disk),
            format!("{:.0} %", comparison.share * 100.0),
        ]
    });
    print(&wide_columns(
        &["BENCHMARK", "PLAIN", "FUSE DISK", "SHARE"],
        rows,
    ))
}
