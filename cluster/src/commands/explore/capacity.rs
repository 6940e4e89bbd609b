//! Decides how many runs are concurrent.
//!
//! A run mostly waits for timeouts, so the number of cores says little. The limit comes from the CPU time and the memory
//! that the runs so far have used. That CPU time omits kernel threads and processes that died with their PID namespace,
//! so the limit is lowered while the machine is saturated: faults would be injected late.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

use crate::program::process::cpu_wait::{MachineTicks, machine_ticks};
use crate::program::process::file_limit;

/// The share of the cores that the runs should use. The rest absorbs bursts, such as several clusters starting at once.
const CPU_TARGET: f64 = 0.75;
/// The busy share of the machine above which the limit falls, and below which it recovers.
const SATURATED: f64 = 0.93;
const RELIEVED: f64 = 0.85;
/// The interval and the size of those steps.
const THROTTLE_INTERVAL: Duration = Duration::from_secs(3);
const THROTTLE_STEP: f64 = 0.04;
/// The lowest share of the limit. Other programs on the machine must not stall the search.
const MIN_THROTTLE: f64 = 0.6;
/// Each run that loses this share of its time to other work lowers the limit by this factor, down to this many jobs.
const STARVED_SHARE: f64 = 0.4;
const BACKOFF: f64 = 0.8;
const MIN_STARVED_JOBS: usize = 2;
/// A run of the search may need this multiple of the first run's descriptors: it has more servers and clients.
const FILES_FACTOR: u64 = 3;
const MAX_JOBS_PER_CORE: f64 = 8.0;
/// Memory that is left free, beyond that of two more runs.
const MEMORY_RESERVE: u64 = 256 << 20;
/// Minimum time between two starts.
const STAGGER: Duration = Duration::from_millis(150);
/// A load average of this many runnable threads per core counts as overload.
const OVERLOAD_PER_CORE: f64 = 6.0;

#[derive(Debug)]
pub(super) struct Capacity {
    /// The value of `--jobs`.
    fixed: Option<usize>,
    cpu_at_start: Duration,
    /// The summed durations of the finished runs.
    run_time: Duration,
    /// The time that the first run took beyond its traffic.
    overhead: Option<Duration>,
    /// The cores that one run keeps busy.
    cores_per_run: f64,
    memory_at_start: Option<u64>,
    memory_per_run: u64,
    files_per_run: u64,
    last_start: Option<Instant>,
    /// The share of the CPU-derived limit that is used.
    throttle: f64,
    last_ticks: (Instant, Option<MachineTicks>),
}

impl Capacity {
    /// Also raises the limit on open files, which would otherwise bound the concurrent runs.
    pub fn new(fixed: Option<usize>) -> Capacity {
        file_limit::raise();
        Capacity {
            fixed,
            cpu_at_start: cpu_time(),
            run_time: Duration::ZERO,
            overhead: None,
            cores_per_run: 1.0,
            memory_at_start: available_memory(),
            memory_per_run: 0,
            files_per_run: 0,
            last_start: None,
            throttle: 1.0,
            last_ticks: (Instant::now(), machine_ticks()),
        }
    }

    /// The number of concurrent runs.
    pub fn limit(&self) -> usize {
        let per_core = (CPU_TARGET / self.cores_per_run).min(MAX_JOBS_PER_CORE);
        let by_cpu = (cores() as f64 * per_core * self.throttle).round() as usize;
        let memory = self.memory_at_start.unwrap_or(u64::MAX);
        let by_memory = memory.saturating_sub(MEMORY_RESERVE) / (self.memory_per_run * 2).max(1);
        let limit = by_cpu.min(usize::try_from(by_memory).unwrap_or(usize::MAX));
        let by_files = file_limit::soft() / (self.files_per_run * FILES_FACTOR).max(1);
        let by_files = usize::try_from(by_files).unwrap_or(usize::MAX);
        self.fixed.unwrap_or(limit).min(by_files).max(1)
    }

    /// Whether another run may start now.
    pub fn admits(&self, running: usize) -> bool {
        // A cluster takes its memory while it starts, which may be long.
        let stagger = STAGGER.max(self.overhead.unwrap_or_default() / self.limit() as u32 / 2);
        let has_memory = || {
            let needed = self.memory_per_run * 2 + MEMORY_RESERVE;
            self.fixed.is_some() || available_memory().is_none_or(|free| free > needed)
        };
        running == 0
            || (running < self.limit()
                && self.last_start.is_none_or(|last| last.elapsed() >= stagger)
                && has_memory())
    }

    pub fn note_start(&mut self) {
        self.last_start = Some(Instant::now());
    }

    /// Measures the machine's load, and the memory and the descriptors of the first run, which runs alone.
    pub fn sample(&mut self, running: usize) {
        if self.last_ticks.0.elapsed() >= THROTTLE_INTERVAL {
            let (_, before) =
                std::mem::replace(&mut self.last_ticks, (Instant::now(), machine_ticks()));
            if let Some((before, now)) = before.zip(self.last_ticks.1) {
                let busy = now.busy.saturating_sub(before.busy) as f64;
                // Niced processes yield to the runs.
                let idle = (now.idle + now.niced).saturating_sub(before.idle + before.niced);
                let share = busy / (busy + idle as f64);
                if share > SATURATED {
                    self.throttle =
                        (self.throttle - THROTTLE_STEP).max(MIN_THROTTLE.min(self.throttle));
                } else if share < RELIEVED {
                    self.throttle = (self.throttle + THROTTLE_STEP).min(1.0);
                }
            }
        }
        if self.overhead.is_none() && running == 1 {
            let both = self.memory_at_start.zip(available_memory());
            let used = both.map_or(0, |(before, now)| before.saturating_sub(now));
            self.memory_per_run = self.memory_per_run.max(used);
            self.files_per_run = self.files_per_run.max(file_limit::open_files());
        }
    }

    /// Lowers the limit after a run that lost this share of its time to other work.
    pub fn note_loss(&mut self, share: f64) {
        if share >= STARVED_SHARE && self.fixed.is_none() && self.limit() > MIN_STARVED_JOBS {
            self.throttle *= BACKOFF;
        }
    }

    /// Updates the CPU time per run. `length` is the duration of the run's traffic.
    pub fn note_end(&mut self, length: Duration, took: Duration) {
        let overhead = *self.overhead.get_or_insert(took.saturating_sub(length));
        // Overload stretches runs. That must not look as if they needed less of a core.
        self.run_time += took.min(length + overhead + length / 4);
        let used = cpu_time().saturating_sub(self.cpu_at_start);
        self.cores_per_run = used.div_duration_f64(self.run_time).clamp(0.01, 1000.0);
    }
}

pub(super) fn cores() -> usize {
    thread::available_parallelism().map_or(1, |cores| cores.get())
}

/// The CPU time of this process and of its descendants that have exited.
fn cpu_time() -> Duration {
    let usages = [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN].map(getrusage);
    let times = usages.into_iter().flatten();
    let us = times.map(|usage| (usage.user_time() + usage.system_time()).num_microseconds());
    Duration::from_micros(us.sum::<i64>().unsigned_abs())
}

/// The bytes that can be allocated without swapping, within this process's control group if that has a limit.
fn available_memory() -> Option<u64> {
    let field = |path: &str, name: &str| -> Option<u64> {
        let text = fs::read_to_string(path).ok()?;
        let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
        rest.split_whitespace().next()?.parse().ok()
    };
    let machine = field("/proc/meminfo", "MemAvailable:")? << 10;
    let in_group = || {
        const STAT: &str = "/sys/fs/cgroup/memory.stat";
        // The page cache can be reclaimed, so it does not count.
        let used = field(STAT, "anon ")? + field(STAT, "shmem ")?;
        Some(field("/sys/fs/cgroup/memory.max", "")?.saturating_sub(used))
    };
    Some(machine.min(in_group().unwrap_or(u64::MAX)))
}

/// Whether the machine has recently had far more work than cores, from this process or any other.
pub(super) fn is_overloaded() -> bool {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load = text.split(' ').next().and_then(|load| load.parse().ok());
    load.is_some_and(|load: f64| load > cores() as f64 * OVERLOAD_PER_CORE)
}
