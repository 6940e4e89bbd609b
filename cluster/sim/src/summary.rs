//! A supervisor's report on a finished simulation.

use crate::code::{Coverage, Firing};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Virtual time between two entries of [`Summary::checkpoints`].
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Summary {
    /// The exit code of the harness, or 128 plus its fatal signal.
    pub exit_code: i32,
    /// The reason that the supervisor gave up, if it did.
    pub failure: Option<String>,
    pub virtual_us: u64,
    /// Intercepted system calls of subjects.
    pub calls: u64,
    /// A hash of each such call with its time, its thread and the offset of its instruction in a page, of the data written, and of the paths changed.
    pub digest: u64,
    /// The low bits of the digest after each interval.
    pub checkpoints: Vec<u32>,
    /// CRC-32C of executables, of the files that their arguments name, and of their libraries, by path.
    pub programs: BTreeMap<String, u32>,
    /// The [`short_checksum`] of each other file of the machine that was read.
    #[serde(default)]
    pub files: BTreeMap<String, u16>,
    /// The paths that were executed, each with its canonical form.
    #[serde(default)]
    pub commands: BTreeMap<String, String>,
    /// The directories of the project that were listed.
    #[serde(default)]
    pub listings: BTreeMap<String, Listing>,
    pub gaps: Vec<Gap>,
    /// The number of times that a thread was stalled.
    #[serde(default)]
    pub stalls: u64,
    /// The node that was throttled for longest.
    #[serde(default)]
    pub throttling: Option<Throttling>,
    /// The subjects, if the simulation ended at [`crate::guest::stop_after`]. They exist until the supervisor exits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<Vec<StoppedProcess>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub firings: Vec<Firing>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coverage: Vec<Coverage>,
    /// The limits of failpoints and coverage in these programs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub code_notes: Vec<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoppedProcess {
    /// The hostname.
    pub node: String,
    pub program: String,
    /// In the supervisor's PID namespace.
    pub pid: u32,
}

/// The virtual time that a node's threads lost because they seemed to busy-wait. They may have been working.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Throttling {
    /// The hostname.
    pub node: String,
    pub delay_us: u64,
}

/// A point at which the simulation departed from Linux or from determinism.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub kind: GapKind,
    /// The hostname.
    pub node: String,
    pub program: String,
    /// Virtual time of the first occurrence.
    pub first_us: u64,
    pub count: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GapKind {
    /// This system call failed because it is not modelled.
    Call(String),
    /// This interface is missing, as in many containers. Programs then use another.
    Fallback(String),
    /// A thread that made no system call for long was preempted at an arbitrary instruction.
    Preemption,
    /// A program seems to have an instruction that returns random numbers, and that could not be replaced.
    Randomness,
}

/// The `d_type` of each entry of a directory, by name.
pub type Listing = BTreeMap<String, u8>;

/// The CRC-32C of a regular file.
pub fn checksum(path: &Path) -> Option<u32> {
    let file = path.is_file().then(|| File::open(path))?.ok()?;
    let mut sum = crc32c::Crc32cWriter::new(io::sink());
    io::copy(&mut BufReader::with_capacity(128 << 10, file), &mut sum).ok()?;
    Some(sum.crc32c())
}

/// Twelve bits of the [`checksum`]: enough to notice a change, and too few to recover a password from.
pub fn short_checksum(path: &Path) -> Option<u16> {
    checksum(path).map(|sum| sum as u16 >> 4)
}
