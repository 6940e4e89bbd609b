//! Request throughput of real systems on isolated hosts, compared with plain loopback.

use serde::Serialize;

use super::cluster::System;
use super::load_process::Rate;
use super::placement::{Hosting, Placement};
use super::row::{self, format_time};
use crate::cli::BenchNetworkArgs;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::{note, print, wide_columns};
use crate::state::bench_dir::WorkDir;

/// One system on both networks, as medians over all rounds.
#[derive(Debug, Clone, Serialize)]
struct NetworkComparison {
    system: &'static str,
    clients: u32,
    connections: u32,
    loopback_per_s: f64,
    isolated_per_s: f64,
    /// Median of the per-round ratios, because the machine's background load varies between rounds.
    share: f64,
    loopback_p50_us: f64,
    isolated_p50_us: f64,
}

/// Measures each system, alternating between the two networks.
pub(super) fn measure(
    systems: &[System],
    clients: u32,
    args: &BenchNetworkArgs,
    work_dir: &mut WorkDir,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let mut all = Vec::new();
    for system in systems {
        let mut rounds: Vec<[Rate; 2]> = Vec::new();
        for _ in 0..args.rounds {
            note(&format!("{}: {clients} clients", system.name()));
            let mut both = [Rate::default(); 2];
            for (rate, hosting) in both.iter_mut().zip([Hosting::None, Hosting::Hosts]) {
                let mut placement = Placement::new(work_dir, hosting)?;
                *rate = placement.measure_rate(
                    system,
                    clients,
                    args.connections,
                    args.ms,
                    interrupt,
                )?;
                placement.clear(work_dir)?;
            }
            rounds.push(both);
        }
        let median = |value: fn(&[Rate; 2]) -> f64| row::median(&rounds, value);
        all.push(NetworkComparison {
            system: system.name(),
            clients,
            connections: args.connections,
            loopback_per_s: median(|both| both[0].acks_per_s),
            isolated_per_s: median(|both| both[1].acks_per_s),
            share: median(|both| both[1].acks_per_s / both[0].acks_per_s),
            loopback_p50_us: median(|both| both[0].p50_us),
            isolated_p50_us: median(|both| both[1].p50_us),
        });
    }
    show(&all, args.json)
}

fn show(all: &[NetworkComparison], json: bool) -> Result<(), Failure> {
    if json {
        return all
            .iter()
            .try_for_each(|comparison| print(&row::json(comparison)));
    }
    let rows = all.iter().map(|comparison| {
        vec![
            comparison.system.to_owned(),
            comparison.clients.to_string(),
            format!("{:.0}", comparison.loopback_per_s),
            format!("{:.0}", comparison.isolated_per_s),
            format!("{:.0} %", comparison.share * 100.0),
            format_time(comparison.loopback_p50_us),
            format_time(comparison.isolated_p50_us),
        ]
    });
    let header = [
        "SYSTEM",
        "CLIENTS",
        "LOOPBACK/S",
        "ISOLATED/S",
        "SHARE",
        "P50",
        "P50 ISOLATED",
    ];
    print("\n")?;
    print(&wide_columns(&header, rows))
}
