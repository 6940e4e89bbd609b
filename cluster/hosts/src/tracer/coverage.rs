//! Finds the programs of a host that do not follow its clock, wholly or in part.
//!
//! Running processes are surveyed through `/proc`. The tracer logs what a survey cannot see: programs that have exited, and
//! uses of kernel features that keep the true time.

use std::collections::BTreeSet;
use std::fs;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use nix::errno::Errno;
use paxosctl_faults::monotonic;
use serde::{Deserialize, Serialize};

use super::procfs::Proc;
use super::ptrace::Thread;
use super::time_page::SHM_KEY;
use crate::process::ProcStat;

/// Maximum time that a survey waits for the tracer to patch a program that is just starting.
const PATCH_TIMEOUT: Duration = Duration::from_secs(1);

/// The programs and interfaces that still see the true time in a host whose clock is skewed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClockCoverage {
    /// One sentence for each program and cause: ``"`helper` keeps the true time: it is a 32-bit program"``.
    pub gaps: Vec<String>,
    /// Whether the clock misses the host's server: a running program keeps the true time, and none that follows the clock
    /// has a socket.
    pub misses_server: bool,
}

/// Reason that a program sees the true time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    Bits32 = 1,
    Debugger,
    Untraceable,
    Deadlines,
    UringDeadlines,
    PacketTimestamps,
    Timers,
}

impl Gap {
    const ALL: [Gap; 7] = [
        Gap::Bits32,
        Gap::Debugger,
        Gap::Untraceable,
        Gap::Deadlines,
        Gap::UringDeadlines,
        Gap::PacketTimestamps,
        Gap::Timers,
    ];

    fn describe(self, program: &str) -> String {
        let detail = match self {
            Gap::Bits32 => "is not skewed: it is a 32-bit program",
            Gap::Debugger => "is not skewed: a debugger started it",
            Gap::Untraceable => {
                "is not skewed: it could not be traced at its start (unreadable executable, 32-bit \
                 parent, or ptrace forbidden)"
            }
            Gap::Deadlines => "has timeouts that are not skewed: it cannot be traced",
            Gap::UringDeadlines => {
                "uses an io_uring that cannot be inspected: its CLOCK_REALTIME timeouts, if any, are not skewed"
            }
            Gap::PacketTimestamps => "gets packet timestamps (SO_TIMESTAMP) that are not skewed",
            Gap::Timers => {
                "armed an absolute timer under skew, which a later change of the clock does not move"
            }
        };
        format!("`{program}` {detail}")
    }

    /// Whether one occurrence affects the program for the rest of its life.
    fn is_lasting(self) -> bool {
        matches!(self, Gap::UringDeadlines | Gap::PacketTimestamps)
    }
}

const NAME_BYTES: usize = 62;
/// In [`Record::gap`]: the record is free, or a tracer is writing it.
const FREE: u8 = 0;
const CLAIMED: u8 = u8::MAX;

/// The gaps that the host's tracers have seen, in shared memory. Gaps beyond its capacity are dropped.
#[repr(C)]
pub struct GapLog([Record; 48]);

#[repr(C)]
struct Record {
    gap: AtomicU8,
    /// Nonzero if the gap occurred under skew since the last survey.
    is_new: AtomicU8,
    program: [AtomicU8; NAME_BYTES],
}

impl Record {
    fn read(&self) -> Option<(String, Gap)> {
        let code = self.gap.load(Ordering::Acquire);
        let gap = Gap::ALL.into_iter().find(|gap| *gap as u8 == code)?;
        let bytes = self.program.iter().map(|byte| byte.load(Ordering::Relaxed));
        let bytes: Vec<u8> = bytes.take_while(|byte| *byte != 0).collect();
        Some((String::from_utf8_lossy(&bytes).into_owned(), gap))
    }

    fn claim(&self, program: &str, gap: Gap) -> bool {
        let order = Ordering::Relaxed;
        let is_ours = (self.gap.compare_exchange(FREE, CLAIMED, order, order)).is_ok();
        if is_ours {
            let bytes = self.program.iter().zip(program.bytes());
            bytes.for_each(|(cell, byte)| cell.store(byte, order));
            self.gap.store(gap as u8, Ordering::Release);
        }
        is_ours
    }
}

impl GapLog {
    pub fn record(&self, program: &str, gap: Gap, is_skewed: bool) {
        if !is_skewed && !gap.is_lasting() {
            return;
        }
        let entry = (shortened(program), gap);
        let mut records = self.0.iter();
        let record = records
            .find(|record| record.read().as_ref() == Some(&entry) || record.claim(&entry.0, gap));
        if let Some(record) = record.filter(|_| is_skewed) {
            record.is_new.store(1, Ordering::Relaxed);
        }
    }
}

/// As much of a name as a [`Record`] holds.
fn shortened(program: &str) -> String {
    let mut ends = (0..=program.len().min(NAME_BYTES)).rev();
    let end = ends.find(|end| program.is_char_boundary(*end));
    program[..end.unwrap_or(0)].to_owned()
}

/// Surveys the host whose `/proc` this process sees.
pub fn survey(log: &GapLog) -> ClockCoverage {
    let (Ok(proc), Ok(entries)) = (Proc::open(), fs::read_dir("/proc")) else {
        return ClockCoverage::default();
    };
    let pids = entries
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let (mut running, mut gaps) = (BTreeSet::new(), BTreeSet::new());
    let mut reaches_socket = false;
    let deadline = monotonic() + PATCH_TIMEOUT;
    for process in pids.filter(|pid| *pid != 1).map(Thread) {
        let gap = settled_gap(&proc, process, deadline);
        let program = shortened(&proc.program(process));
        if ProcStat::read(process.0 as u32).is_none_or(ProcStat::is_gone) {
            continue;
        }
        match gap {
            Some(gap) => drop(gaps.insert((program.clone(), gap))),
            None => reaches_socket = reaches_socket || may_have_socket(process),
        }
        running.insert(program);
    }
    let misses_server = !gaps.is_empty() && !reaches_socket;
    for record in &log.0 {
        if let Some((program, gap)) = record.read()
            && (record.is_new.swap(0, Ordering::Relaxed) != 0
                || gap.is_lasting() && running.contains(&program))
        {
            gaps.insert((program, gap));
        }
    }
    let gaps = gaps.iter().map(|(program, gap)| gap.describe(program));
    ClockCoverage {
        gaps: gaps.collect(),
        misses_server,
    }
}

/// Returns the reason that a process lacks the clock page. A process in `execve` lacks it only until the tracer has
/// patched it, so this waits until the process has been seen asleep or stopped twice in a row.
fn settled_gap(proc: &Proc, process: Thread, deadline: Duration) -> Option<Gap> {
    let page = format!("/SYSV{SHM_KEY:08x}");
    let mut was_idle = false;
    loop {
        let is_idle = matches!(ProcStat::read(process.0 as u32)?.state, 'S' | 'T');
        let gap = match proc.maps(process) {
            Err(Errno::EACCES | Errno::EPERM) => Gap::Untraceable,
            Err(_) => return None,
            Ok(maps) if maps.is_empty() || maps.iter().any(|map| map.name == page) => return None,
            Ok(maps) if maps.iter().all(|map| map.range.end <= 1 << 32) => {
                return Some(Gap::Bits32);
            }
            Ok(_) if proc.is_traced(process) => return Some(Gap::Debugger),
            Ok(_) => Gap::Untraceable,
        };
        if is_idle && was_idle || monotonic() >= deadline {
            return Some(gap);
        }
        was_idle = is_idle;
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The descriptors of a non-dumpable process cannot be listed, so it may have one.
fn may_have_socket(process: Thread) -> bool {
    let Ok(descriptors) = fs::read_dir(format!("/proc/{}/fd", process.0)) else {
        return true;
    };
    let mut targets = (descriptors.flatten()).filter_map(|entry| fs::read_link(entry.path()).ok());
    targets.any(|target| {
        target
            .as_os_str()
            .as_encoded_bytes()
            .starts_with(b"socket:")
    })
}
