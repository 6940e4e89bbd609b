//! `bench startup`: cluster startup and shutdown time.

use serde::Serialize;

use super::cluster::Cluster;
use super::nodes::ChatCluster;
use super::row::{self, format_time};
use crate::cli::StartupArgs;
use crate::clock::monotonic;
use crate::exit::{Exit, Failure};
use crate::output::{print, wide_columns};
use crate::state::bench_dir::WorkDir;

/// Startup or shutdown times of all rounds, in milliseconds.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Timings {
    what: &'static str,
    servers: u16,
    rounds: u32,
    median_ms: f64,
    max_ms: f64,
    each_ms: Vec<f64>,
}

pub(super) fn measure(args: &StartupArgs) -> Result<Exit, Failure> {
    let interrupt = super::begin()?;
    let mut work_dir = WorkDir::new()?;
    let (mut up, mut down) = (Vec::new(), Vec::new());
    for _ in 0..args.rounds {
        let dir = work_dir.next_path();
        let began = monotonic();
        let mut nodes = ChatCluster::start(args.servers, &dir, &interrupt)?;
        let ready = monotonic();
        up.push((ready - began).as_secs_f64() * 1e3);
        nodes.shut_down()?;
        down.push((monotonic() - ready).as_secs_f64() * 1e3);
        work_dir.clear(&dir)?;
    }
    let times = |label, each_ms: Vec<f64>| Timings {
        what: label,
        servers: args.servers,
        rounds: args.rounds,
        median_ms: row::quantile(&each_ms, 0.5),
        max_ms: row::quantile(&each_ms, 1.0),
        each_ms,
    };
    let all = [times("up", up), times("down", down)];
    if args.json {
        for times in &all {
            print(&row::json(times))?;
        }
    } else {
        let rows = all.iter().map(|times| {
            vec![
                times.what.to_owned(),
                times.servers.to_string(),
                times.rounds.to_string(),
                format_time(times.median_ms * 1e3),
                format_time(times.max_ms * 1e3),
            ]
        });
        print(&wide_columns(
            &["", "SERVERS", "ROUNDS", "MEDIAN", "MAX"],
            rows,
        ))?;
    }
    Ok(Exit::Success)
}
