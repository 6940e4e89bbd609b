//! Decides how many runs are concurrent.
//!
//! A run mostly waits for timeouts, so the number of cores says little. A further run starts while the machine has idle time, since
//! faults would otherwise be injected late. The CPU time and the memory of the runs so far bound their number in both directions: other
//! programs must not stall the search, and a container may see idle cores that it cannot use.
//!
//! A run whose system seems to hang proves that only if it has had the processors for its whole limit. The search makes room for it,
//! because a repetition would seldom meet the same race.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use paxosctl_hosts::internal::unreaped_cpu_time;

use super::job::{Job, charge};
use crate::process::cpu_wait::{MachineTicks, machine_ticks};
use crate::process::file_limit;

/// The share of the cores that the runs should use. The rest absorbs bursts, such as several clusters starting at once.
const CPU_TARGET: f64 = 0.75;
/// The busy share of the machine up to which runs start, the interval at which it is measured, and the weight of each measurement.
const BUSY_TARGET: f64 = 0.93;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
const SAMPLE_WEIGHT: f64 = 0.25;
/// The bounds on the active runs, as multiples of the limit.
const ACTIVE_BOUNDS: (f64, f64) = (0.35, 2.5);
/// The report mentions other work that takes this share of the machine.
const NOTABLE_SHARE: f64 = 0.4;
/// Each run that loses this share of its time to other work lowers the limit by this factor, down to this many jobs.
const STARVED_SHARE: f64 = 0.7;
const BACKOFF: f64 = 0.8;
const MIN_STARVED_JOBS: usize = 2;
/// A system seems to hang once its run has waited for one part in this many of its limit.
const HANG_ONE_IN: u32 = 4;
/// Such a run needs room if this many recent runs lost this share of their time on average.
const CROWDED: (usize, f64) = (3, 0.3);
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
    /// The busy share of the machine: recently, and before the first run.
    busy: f64,
    busy_at_start: f64,
    /// For each finished run, the share of its time that it lost to other work.
    losses: Vec<f64>,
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
            busy: 0.0,
            busy_at_start: measure_load(),
            losses: Vec::new(),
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
        self.fixed.unwrap_or(limit).min(self.file_limit()).max(1)
    }

    fn file_limit(&self) -> usize {
        usize::try_from(file_limit::soft() / (self.files_per_run * FILES_FACTOR).max(1))
            .unwrap_or(usize::MAX)
    }

    /// Whether further runs should wait, so that a run that seems to hang can reach its verdict. One other may always be active.
    pub fn makes_room(&self, jobs: &[Job]) -> bool {
        let waits = Vec::from_iter(jobs.iter().map(|job| (job.waited(), job.plan.settle)));
        needs_room(&waits, &self.losses)
    }

    /// Whether another run may start beside these.
    pub fn admits(&self, jobs: &[Job]) -> bool {
        let limit = self.limit();
        let stagger = STAGGER.max(self.overhead.unwrap_or_default() / limit as u32 / 2);
        if jobs.len() >= self.file_limit()
            || jobs.last().is_some_and(|it| it.started.elapsed() < stagger)
        {
            return false;
        }
        if self.fixed.is_some() {
            return jobs.len() < limit;
        }
        // A cluster takes its memory and its CPU time only once it has started.
        let starting = jobs.iter().filter(|it| it.is_starting()).count();
        let has_memory = available_memory()
            .is_none_or(|free| free > self.memory_per_run * (2 + starting as u64) + MEMORY_RESERVE);
        let expected = self.busy + starting as f64 * self.cores_per_run / cores() as f64 / 2.0;
        let bound = if expected < BUSY_TARGET {
            ACTIVE_BOUNDS.1
        } else {
            ACTIVE_BOUNDS.0
        };
        let active = jobs.iter().filter(|it| !it.is_waiting()).count();
        has_memory && (active as f64) < limit as f64 * bound
    }

    /// A remark for the report, if other work has cut the number of runs. No run may be in progress.
    pub fn shortage(&self) -> Option<String> {
        let lost = self.losses.iter().sum::<f64>() / self.losses.len().max(1) as f64;
        let other = if self.busy_at_start >= NOTABLE_SHARE {
            self.busy_at_start.min(measure_load())
        } else {
            0.0
        };
        let cause = match (other >= NOTABLE_SHARE, lost >= STARVED_SHARE) {
            (true, _) => format!(
                "other programs took {:.0}% of the processors before and after the search",
                other * 100.0
            ),
            (_, true) => format!(
                "the runs waited for a processor for {:.0}% of their time",
                lost * 100.0
            ),
            _ => return None,
        };
        Some(format!(
            "{cause}; an idle machine makes more runs in this time"
        ))
    }

    /// Measures the machine's load, and the memory and the descriptors of the first run, which runs alone.
    pub fn sample(&mut self, jobs: &mut [Job]) {
        let interval = self.last_ticks.0.elapsed();
        if interval >= SAMPLE_INTERVAL {
            let (_, before) =
                std::mem::replace(&mut self.last_ticks, (Instant::now(), machine_ticks()));
            let share = busy_share(before, self.last_ticks.1).unwrap_or(1.0);
            self.busy += (share - self.busy) * SAMPLE_WEIGHT;
            charge(jobs, interval, interval.mul_f64(share * cores() as f64));
        }
        if self.overhead.is_none() && jobs.len() == 1 {
            let both = self.memory_at_start.zip(available_memory());
            let used = both.map_or(0, |(before, now)| before.saturating_sub(now));
            self.memory_per_run = self.memory_per_run.max(used);
            self.files_per_run = self.files_per_run.max(file_limit::open_files());
        }
    }

    /// Updates the CPU time per run. `length` is the duration of the run's traffic, and `lost` the share of its time that other work took.
    pub fn note_end(&mut self, length: Duration, took: Duration, lost: f64) {
        self.losses.push(lost);
        if lost < STARVED_SHARE {
            self.throttle = (self.throttle / BACKOFF.sqrt()).min(1.0);
        } else if self.fixed.is_none() && self.limit() > MIN_STARVED_JOBS {
            self.throttle *= BACKOFF;
        }
        let overhead = *self.overhead.get_or_insert(took.saturating_sub(length));
        // Overload stretches runs. That must not look as if they needed less of a core.
        self.run_time += took.min(length + overhead + length / 4);
        let used = cpu_time().saturating_sub(self.cpu_at_start);
        self.cores_per_run = used.div_duration_f64(self.run_time).clamp(0.01, 1000.0);
    }
}

/// `waits` has, for each run in progress, the time that it has waited for a recovery, and its limit.
fn needs_room(waits: &[(Duration, Duration)], losses: &[f64]) -> bool {
    let recent = &losses[losses.len().saturating_sub(CROWDED.0)..];
    let seems_to_hang = |(waited, limit): &(Duration, Duration)| *waited > *limit / HANG_ONE_IN;
    recent.iter().sum::<f64>() > CROWDED.1 * recent.len() as f64
        && waits.iter().any(seems_to_hang)
        && waits.iter().any(|(waited, _)| waited.is_zero())
}

/// The busy share of the machine between two readings. Niced processes yield to the runs, and so count as idle.
fn busy_share(before: Option<MachineTicks>, now: Option<MachineTicks>) -> Option<f64> {
    let (before, now) = before.zip(now)?;
    let busy = now.busy.saturating_sub(before.busy);
    let idle = (now.idle + now.niced).saturating_sub(before.idle + before.niced);
    (busy + idle > 0).then(|| busy as f64 / (busy + idle) as f64)
}

fn measure_load() -> f64 {
    let before = machine_ticks();
    thread::sleep(SAMPLE_INTERVAL / 2);
    busy_share(before, machine_ticks()).unwrap_or(0.0)
}

pub(super) fn cores() -> usize {
    thread::available_parallelism().map_or(1, |cores| cores.get())
}

/// The CPU time of this process and of its descendants that have exited.
fn cpu_time() -> Duration {
    let usages = [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN].map(getrusage);
    let times = usages.into_iter().flatten();
    let us = times.map(|usage| (usage.user_time() + usage.system_time()).num_microseconds());
    Duration::from_micros(us.sum::<i64>().unsigned_abs()) + unreaped_cpu_time()
}

/// The bytes that can be allocated without swapping, within this process's control group if that has a limit.
pub(in crate::commands) fn available_memory() -> Option<u64> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crowded_search_keeps_one_run_active_beside_one_that_seems_to_hang() {
        let (crowded, relaxed) = ([0.0, 0.2, 0.5, 0.3], [0.9, 0.2, 0.3, 0.3]);
        for (seconds, losses, expected) in [
            (&[16, 0][..], &crowded[..], true),
            (&[15, 0], &crowded, false),
            (&[16, 2], &crowded, false),
            (&[16, 0], &relaxed, false),
            (&[16, 0], &[], false),
        ] {
            let wait = |waited: &u64| (Duration::from_secs(*waited), Duration::from_secs(60));
            let waits = Vec::from_iter(seconds.iter().map(wait));
            assert_eq!(
                needs_room(&waits, losses),
                expected,
                "{seconds:?} {losses:?}"
            );
        }
    }
}
