//! Saves disk recordings next to their run's history, so that they can be explored again.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;

use paxosctl_engine::saved::history::Line;
use paxosctl_hosts::Recording;
use serde::{Deserialize, Serialize};

use super::RecordedRun;
use crate::exit::Failure;
use crate::private_fs;
use crate::state::RunDir;

const METADATA_FILE: &str = "about.json";

/// Metadata saved with the recordings.
#[derive(Debug, Serialize, Deserialize)]
struct RecordingMetadata {
    /// Format version of this file.
    version: u32,
    /// Time origin of the history, on the recordings' clock.
    ready_us: u64,
    servers: usize,
}

impl RecordedRun {
    /// Saves the recordings in the run directory, which already holds the history.
    ///
    /// # Errors
    /// The files cannot be written.
    pub fn save(&self, run: &RunDir) -> Result<(), Failure> {
        let dir = run.recorded();
        let metadata = RecordingMetadata {
            version: 1,
            ready_us: self.ready.as_micros() as u64,
            servers: self.disks.len(),
        };
        let write = || -> io::Result<()> {
            private_fs::make_dir(&dir)?;
            for (number, disk) in (1..).zip(self.disks.iter()) {
                let options = private_fs::options()
                    .write(true)
                    .create(true)
                    .open(dir.join(disk_file_name(number)));
                let mut file = BufWriter::new(options?);
                disk.write(&mut file)?;
                file.flush()?;
            }
            private_fs::write(&dir.join(METADATA_FILE), serde_json::to_string(&metadata)?)
        };
        write().map_err(|error| Failure::file("write", &dir, error))
    }

    /// Loads the recordings and history of a run.
    ///
    /// # Errors
    /// The run's disks were not recorded, or its files are incomplete.
    pub fn open(run: &RunDir) -> Result<RecordedRun, Failure> {
        let dir = run.recorded();
        let read = || -> io::Result<RecordedRun> {
            let metadata: RecordingMetadata =
                serde_json::from_slice(&fs::read(dir.join(METADATA_FILE))?)?;
            let numbers = 1..=metadata.servers;
            let disks =
                numbers.map(|number| Recording::read(&fs::read(dir.join(disk_file_name(number)))?));
            let mut lines = Vec::new();
            for line in BufReader::new(File::open(run.history())?).lines() {
                let line = Line::read(line?.as_bytes())?;
                if let Line::Run(_) | Line::Call(_) | Line::Return(_) | Line::End { .. } = line {
                    lines.push(line);
                }
            }
            Ok(RecordedRun {
                lines,
                disks: Arc::new(disks.collect::<io::Result<_>>()?),
                ready: Duration::from_micros(metadata.ready_us),
            })
        };
        read().map_err(|error| Failure::file("read", &dir, error))
    }
}

fn disk_file_name(number: usize) -> String {
    format!("s{number}.disk")
}
