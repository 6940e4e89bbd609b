//! Benchmarks simulation speed: virtual time simulated and checked per second on one core.

use std::fmt;
use std::path::Path;
use std::time::Instant;

use serde::Serialize;

use crate::chat::sim::{self, SimOptions};
use crate::plan;
use crate::saved::result::Verdict;

/// Simulation speed under each load.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct SimulationBench {
    pub servers: u16,
    /// Virtual seconds of each run.
    pub virtual_s: u64,
    /// Runs per load. Ambient noise differs between them.
    pub seeds: u64,
    pub loads: Vec<SimulationLoad>,
}

/// Results for one load.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct SimulationLoad {
    pub load: &'static str,
    /// Virtual seconds simulated per real second.
    pub simulated_per_s: f64,
    /// Virtual seconds per real second, including checking.
    pub judged_per_s: f64,
    /// Includes checking.
    pub us_per_message: f64,
}

const SERVERS: u16 = 3;

/// Label and plan fragment of each load.
const LOADS: [(&str, &str); 3] = [
    ("idle", "{clients: 1, rate: 0.1/s, bytes: 64..64}"),
    (
        "4 clients, 50 messages/s",
        "{clients: 4, rate: 50/s, bytes: 64..64}",
    ),
    (
        "4 clients, 200 messages/s",
        "{clients: 4, rate: 200/s, bytes: 64..64}",
    ),
];

/// Simulates each load for `virtual_s` virtual seconds with `seeds` seeds, on one core.
///
/// # Errors
/// A cluster did not become ready, or a run failed, which makes its speed meaningless.
pub fn simulation(virtual_s: u64, seeds: u64) -> Result<SimulationBench, String> {
    let loads = LOADS
        .into_iter()
        .map(|(label, load)| measure(label, load, virtual_s, seeds))
        .collect::<Result<Vec<SimulationLoad>, String>>()?;
    Ok(SimulationBench {
        servers: SERVERS,
        virtual_s,
        seeds,
        loads,
    })
}

fn measure(
    label: &'static str,
    load: &str,
    seconds: u64,
    seeds: u64,
) -> Result<SimulationLoad, String> {
    let text = format!(
        "version: 1\nname: bench\ncluster: {{servers: {SERVERS}, clients: [ann]}}\ntraffic:\n  - {{at: 0s, for: {seconds}s, load: {load}}}\n"
    );
    let plan = plan::parse(Path::new("bench.yaml"), &text).map_err(|error| error.to_string())?;
    let (mut simulating, mut total_s) = (0.0, 0.0);
    let (mut virtual_s, mut messages) = (0.0, 0);
    for seed in 1..=seeds {
        let started = Instant::now();
        let simulated = sim::run(
            &plan,
            seed,
            SimOptions::default(),
            &mut |_| {},
            &mut |_| {},
            &|| false,
        )
        .map_err(|error| format!("{label}, seed {seed}: {error}"))?;
        simulating += started.elapsed().as_secs_f64();
        let result = simulated.check(&plan);
        total_s += started.elapsed().as_secs_f64();
        if result.verdict == Verdict::Violated {
            return Err(format!(
                "{label}, seed {seed}: {}",
                result.reason_texts().join("; ")
            ));
        }
        virtual_s += result.duration_us as f64 / 1e6;
        messages += result.traffic.acked;
    }
    Ok(SimulationLoad {
        load: label,
        simulated_per_s: virtual_s / simulating,
        judged_per_s: virtual_s / total_s,
        us_per_message: total_s * 1e6 / messages.max(1) as f64,
    })
}

impl fmt::Display for SimulationBench {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} servers, {} s of virtual time, {} seeds, one core\n\n\
             {:<34} {:>14} {:>14} {:>14}",
            self.servers,
            self.virtual_s,
            self.seeds,
            "load",
            "simulated",
            "with checks",
            "µs per message"
        )?;
        for load in &self.loads {
            writeln!(
                f,
                "{:<34} {:>9.0} s/s {:>9.0} s/s {:>14.1}",
                load.load, load.simulated_per_s, load.judged_per_s, load.us_per_message
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_load_has_results() {
        let results = simulation(5, 2).expect("sound runs");
        assert_eq!(results.loads.len(), LOADS.len());
        for load in &results.loads {
            assert!(load.simulated_per_s >= load.judged_per_s, "{load:?}");
            assert!(load.judged_per_s > 0.0 && load.us_per_message > 0.0);
            assert!(results.to_string().contains(load.load));
        }
    }
}
