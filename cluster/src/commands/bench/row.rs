//! Benchmark results, formatted as table rows or JSON.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_node::server::MAX_SESSIONS;
use serde::Serialize;

use super::disk::SyncLatency;
use super::stats::Measurement;
use crate::exit::Failure;
use crate::output::wide_columns;

/// One measurement.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    /// The Cargo profile of this build.
    pub build: &'static str,
    pub system: &'static str,
    pub servers: u16,
    pub clients: u32,
    /// Connections per server.
    pub connections: u32,
    pub in_flight: u32,
    pub bytes: u32,
    pub seconds: f64,
    pub acks: u64,
    pub acks_per_s: f64,
    pub p50_us: f64,
    pub p95_us: f64,
    pub p99_us: f64,
    pub p999_us: f64,
    pub max_us: f64,
    /// Average per server.
    pub fsyncs_per_s: f64,
    pub messages_per_fsync: f64,
    pub fdatasync_p50_us: f64,
    pub fdatasync_min_us: f64,
    /// CPU seconds per million messages, by node; `load` is the load generator.
    pub cpu: BTreeMap<String, f64>,
    /// Number of elections started, or of leader changes observed.
    pub elections: u64,
    /// Set on the first system's row: its throughput and p50 divided by the baseline's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ratio: Option<Ratio>,
}

#[derive(Debug, Clone, Copy, Serialize)]
pub struct Ratio {
    pub acks_per_s: f64,
    pub p50: f64,
}

/// Cluster size and load parameters of a benchmark.
#[derive(Debug, Clone, Copy)]
pub struct LoadShape {
    pub servers: u16,
    pub clients: u32,
    /// Connections per server; at most the number of clients.
    pub connections: u32,
    pub in_flight: u32,
    pub bytes: u32,
}

impl LoadShape {
    /// # Errors
    /// There are more clients than the servers have sessions.
    pub fn validated(self) -> Result<LoadShape, Failure> {
        let max_clients = MAX_SESSIONS * usize::from(self.servers);
        if self.clients as usize > max_clients {
            return Err(Failure::Usage(format!(
                "a server handles at most {MAX_SESSIONS} clients: with --servers {} the maximum is {max_clients}",
                self.servers
            )));
        }
        Ok(self)
    }
}

/// Result of one round, or of several merged rounds.
#[derive(Debug, Clone)]
pub struct Round {
    pub measured: Measurement,
    /// Sum over all servers.
    pub fsyncs: u64,
    pub cpu_s: BTreeMap<String, f64>,
    pub elections: u64,
    pub disk: SyncLatency,
}

impl Row {
    pub fn new(system: &'static str, shape: LoadShape, round: &Round) -> Row {
        let measured = &round.measured;
        let (acks, seconds) = (measured.acks(), measured.lasted.as_secs_f64());
        let fsyncs = round.fsyncs as f64 / f64::from(shape.servers);
        let millions = acks as f64 / 1e6;
        let cpu = round.cpu_s.iter();
        Row {
            build: super::PROFILE,
            system,
            servers: shape.servers,
            clients: shape.clients,
            connections: shape.connections,
            in_flight: shape.in_flight,
            bytes: shape.bytes,
            seconds,
            acks,
            acks_per_s: measured.acks_per_s(),
            p50_us: measured.percentile_us(50.0),
            p95_us: measured.percentile_us(95.0),
            p99_us: measured.percentile_us(99.0),
            p999_us: measured.percentile_us(99.9),
            max_us: measured.max_us(),
            fsyncs_per_s: fsyncs / seconds,
            messages_per_fsync: div_or_zero(acks as f64, fsyncs),
            fdatasync_p50_us: round.disk.p50_us,
            fdatasync_min_us: round.disk.min_us,
            cpu: cpu
                .map(|(node, s)| (node.clone(), div_or_zero(*s, millions)))
                .collect(),
            elections: round.elections,
            ratio: None,
        }
    }
}

impl Round {
    /// Merges two rounds.
    pub fn merge(mut self, other: Round) -> Round {
        self.measured = self.measured.merge(&other.measured);
        self.fsyncs += other.fsyncs;
        self.elections += other.elections;
        for (node, seconds) in other.cpu_s {
            *self.cpu_s.entry(node).or_default() += seconds;
        }
        // The midpoint of the two medians approximates the combined median.
        self.disk.p50_us = f64::midpoint(self.disk.p50_us, other.disk.p50_us);
        self.disk.min_us = self.disk.min_us.min(other.disk.min_us);
        self
    }
}

/// Sets the ratio of the first row to the second, if there is one.
pub fn compare(rows: &mut [Row]) {
    if let [first, other, ..] = rows {
        first.ratio = Some(Ratio {
            acks_per_s: div_or_zero(first.acks_per_s, other.acks_per_s),
            p50: div_or_zero(first.p50_us, other.p50_us),
        });
    }
}

/// Divides, returning 0 if the divisor is 0.
fn div_or_zero(value: f64, divisor: f64) -> f64 {
    if divisor > 0.0 { value / divisor } else { 0.0 }
}

/// Nearest-rank quantile; 0 for no values. The median of an even count is the lower middle value.
pub fn quantile(values: &[f64], fraction: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let rank = (sorted.len() as f64 * fraction).ceil() as usize;
    sorted.get(rank.saturating_sub(1)).copied().unwrap_or(0.0)
}

/// Median of `value` over all rounds.
pub fn median<T>(rounds: &[T], value: impl Fn(&T) -> f64) -> f64 {
    quantile(&rounds.iter().map(value).collect::<Vec<f64>>(), 0.5)
}

/// Serializes a row as one line of JSON.
pub fn json(row: &impl Serialize) -> String {
    let mut line = serde_json::to_string(row).expect("plain numbers are JSON");
    line.push('\n');
    line
}

/// Formats the rows as a table.
pub fn table(rows: &[Row]) -> String {
    let header = [
        "SYSTEM",
        "CLIENTS",
        "CONNECTIONS",
        "ACKS/S",
        "P50",
        "P95",
        "P99",
        "P99.9",
        "MAX",
        "FSYNCS/S",
        "MSGS/FSYNC",
        "FDATASYNC",
        "(MIN)",
        "RATIO",
        "P50 RATIO",
    ];
    let cells = rows.iter().map(|row| {
        vec![
            row.system.to_owned(),
            row.clients.to_string(),
            format!("{} per server", row.connections),
            format!("{:.0}", row.acks_per_s),
            format_time(row.p50_us),
            format_time(row.p95_us),
            format_time(row.p99_us),
            format_time(row.p999_us),
            format_time(row.max_us),
            format!("{:.0}", row.fsyncs_per_s),
            format!("{:.1}", row.messages_per_fsync),
            format_time(row.fdatasync_p50_us),
            format_time(row.fdatasync_min_us),
            row.ratio
                .map_or(String::new(), |ratio| format!("{:.2}", ratio.acks_per_s)),
            row.ratio
                .map_or(String::new(), |ratio| format!("{:.2}", ratio.p50)),
        ]
    });
    wide_columns(&header, cells)
}

/// Table of CPU time by node for one system.
pub fn cpu_table(system: &str, rows: &[Row]) -> String {
    let system_rows = || rows.iter().filter(|row| row.system == system);
    let nodes: BTreeSet<&String> = system_rows().flat_map(|row| row.cpu.keys()).collect();
    let mut header = vec!["SYSTEM", "CLIENTS"];
    header.extend(nodes.iter().map(|node| node.as_str()));
    let cells = system_rows().map(|row| {
        let mut cells = vec![row.system.to_owned(), row.clients.to_string()];
        let of_node = |node: &&String| row.cpu.get(*node).map(|seconds| format!("{seconds:.2}"));
        cells.extend(nodes.iter().map(|node| of_node(node).unwrap_or_default()));
        cells
    });
    wide_columns(&header, cells)
}

/// Formats a duration in µs, ms or s.
pub fn format_time(microseconds: f64) -> String {
    if microseconds < 1_000.0 {
        format!("{microseconds:.0} µs")
    } else if microseconds < 1_000_000.0 {
        format!("{:.2} ms", microseconds / 1e3)
    } else {
        format!("{:.2} s", microseconds / 1e6)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantile_uses_nearest_rank() {
        let values = [9.0, 1.0, 5.0, 7.0];
        assert_eq!(quantile(&values, 0.5), 5.0);
        assert_eq!(quantile(&values, 0.9), 9.0);
        assert_eq!(quantile(&values, 1.0), 9.0);
        assert_eq!(quantile(&values[..1], 0.5), 9.0);
        assert_eq!(quantile(&[], 0.5), 0.0);
    }

    #[test]
    fn times_have_the_unit_that_fits() {
        assert_eq!(format_time(999.0), "999 µs");
        assert_eq!(format_time(1_234.0), "1.23 ms");
        assert_eq!(format_time(2_500_000.0), "2.50 s");
    }
}
