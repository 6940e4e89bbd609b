//! Measures `fdatasync` latency on the disk that holds a cluster's data.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::exit::Failure;

/// About the size of the WAL record for one message.
const RECORD: [u8; 128] = [b'x'; 128];
const SYNCS: usize = 200;
/// Time limit, so a slow disk gets fewer samples.
const MAX_DURATION: Duration = Duration::from_millis(500);

/// Latency of one append plus `fdatasync`, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SyncLatency {
    pub p50_us: f64,
    pub min_us: f64,
}

/// Appends small records to a file in `dir`, syncs each, and removes the file.
///
/// # Errors
/// The file cannot be written.
pub fn measure(dir: &Path) -> Result<SyncLatency, Failure> {
    let path = dir.join("fdatasync");
    let failed = |error| Failure::file("write", &path, error);
    let mut file = OpenOptions::new()
        .append(true)
        .create_new(true)
        .open(&path)
        .map_err(failed)?;
    let latencies = append(&mut file).map_err(failed)?;
    std::fs::remove_file(&path).map_err(failed)?;
    Ok(summarize(latencies))
}

fn append(file: &mut File) -> std::io::Result<Vec<Duration>> {
    let began = Instant::now();
    let mut latencies = Vec::new();
    while latencies.len() < SYNCS && (began.elapsed() < MAX_DURATION || latencies.is_empty()) {
        let at = Instant::now();
        file.write_all(&RECORD)?;
        file.sync_data()?;
        latencies.push(at.elapsed());
    }
    Ok(latencies)
}

fn summarize(mut latencies: Vec<Duration>) -> SyncLatency {
    latencies.sort_unstable();
    let us = |at: usize| {
        latencies
            .get(at)
            .map_or(0.0, |latencies| latencies.as_secs_f64() * 1e6)
    };
    SyncLatency {
        p50_us: us(latencies.len() / 2),
        min_us: us(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_has_median_and_minimum() {
        let latencies = [5, 1, 9].map(Duration::from_micros).to_vec();
        let expected = SyncLatency {
            p50_us: 5.0,
            min_us: 1.0,
        };
        assert_eq!(summarize(latencies), expected);
    }

    #[test]
    fn a_disk_is_measured_and_nothing_is_left_on_it() {
        let dir = tempfile::tempdir().expect("a directory");
        let syncs = measure(dir.path()).expect("a disk");
        assert!(syncs.min_us > 0.0 && syncs.min_us <= syncs.p50_us);
        assert_eq!(
            std::fs::read_dir(dir.path()).expect("a directory").count(),
            0
        );
    }
}
