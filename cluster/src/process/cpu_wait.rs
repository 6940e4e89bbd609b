//! Measures how long the processes of a run wait for a processor because of other work on the machine.
//!
//! The kernel counts each thread's run queue delay in `schedstat`. A node's delay is the sum over its threads, and the
//! run's delay is that of the worst node, where the run loop and the switch each count as a node. A process that hangs
//! is not runnable, and adds nothing. The delay is then reduced by the run's own share of the machine's CPU time: a
//! server that saturates the cores waits for itself, which excuses nothing.
//!
//! The counters of a thread vanish with it, but its CPU time passes to its process or its parent. The delay of threads that
//! exited is estimated from that CPU time: they are taken to have waited as long per second of work as the node's new threads did, or as
//! the machine's run queue implies.

use std::collections::BTreeMap;
use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use nix::unistd::gettid;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::CpuWait;
use paxosctl_sim::guest::is_simulated;

use super::tree::{OWN_TICKS, ProcessTree, TICKS_WITH_REAPED_CHILDREN, ids, stat_sum};

const INTERVAL: Duration = Duration::from_secs(1);
/// `USER_HZ`, the unit of CPU times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

/// The error of a node's CPU time, which is the sum of rounded user and system times.
const ROUNDING: Duration = Duration::from_millis(20);
/// A thread that has run for less may have waited for a whole time slice, which says little about its share.
const TIME_SLICE: Duration = Duration::from_millis(4);
/// A node saturates the cores from this many runnable threads per core on.
const SATURATING_LOAD: f64 = 0.9;

/// The number of monitors in this process, whose runs share its CPU time.
static MONITORS: AtomicU64 = AtomicU64::new(0);

/// A load average of this many runnable threads per core may explain a timeout.
const NOTABLE_LOAD_PER_CORE: f64 = 4.0;

/// A remark on the machine's load average, if that is high.
pub(crate) fn describe_overload() -> Option<String> {
    let cores = available_parallelism().map_or(1, usize::from);
    describe_load(&fs::read_to_string("/proc/loadavg").ok()?, cores)
}

fn describe_load(loadavg: &str, cores: usize) -> Option<String> {
    let load: f64 = loadavg.split(' ').next()?.parse().ok()?;
    (load >= NOTABLE_LOAD_PER_CORE * cores as f64).then(|| {
        let cores = paxosctl_text::count(cores as u64, "core");
        format!("the machine is busy: its load average is {load:.0} on {cores}")
    })
}

/// Samples one run. It must be used on the thread of the run loop.
#[derive(Debug)]
pub struct CpuMonitor {
    tree: ProcessTree,
    last: Option<Counters>,
    waits: Vec<CpuWait>,
    total: CpuLoss,
}

/// The time that a monitor has sampled, and the part of it that was lost to other work.
#[derive(Debug, Clone, Copy, Default)]
pub struct CpuLoss {
    pub sampled: Duration,
    pub lost: Duration,
}

impl CpuLoss {
    /// The share of the time since an earlier reading that was lost, from 0 to 1.
    pub fn share_since(self, before: CpuLoss) -> f64 {
        match self.sampled.saturating_sub(before.sampled) {
            Duration::ZERO => 0.0,
            sampled => (self.lost.saturating_sub(before.lost)).div_duration_f64(sampled),
        }
    }
}

/// The kernel's cumulative counters at one moment.
#[derive(Debug, Clone)]
struct Counters {
    at: Instant,
    /// By node and thread.
    threads: BTreeMap<(u32, u32), ThreadTimes>,
    /// The other runnable threads of the machine, per core.
    load: f64,
    /// CPU time of each node, of this process, and of the machine.
    node_ticks: BTreeMap<u32, u64>,
    harness_ticks: u64,
    machine_ticks: u64,
}

#[derive(Debug, Clone, Copy, Default)]
struct ThreadTimes {
    running: Duration,
    /// The run queue delay.
    waiting: Duration,
}

/// The time that all cores of the machine have spent in each state.
#[derive(Debug, Clone, Copy)]
pub struct MachineTicks {
    pub busy: u64,
    pub niced: u64,
    pub idle: u64,
}

impl Default for CpuMonitor {
    fn default() -> CpuMonitor {
        MONITORS.fetch_add(1, Ordering::Relaxed);
        let mut tree = ProcessTree::default();
        // Reading every process of the machine takes too long for the run loop.
        tree.refresh();
        CpuMonitor {
            tree,
            last: None,
            waits: Vec::new(),
            total: CpuLoss::default(),
        }
    }
}

impl Drop for CpuMonitor {
    fn drop(&mut self) {
        MONITORS.fetch_sub(1, Ordering::Relaxed);
    }
}

impl CpuMonitor {
    pub fn is_due(&self) -> bool {
        !is_simulated() && (self.last.as_ref()).is_none_or(|last| last.at.elapsed() >= INTERVAL)
    }

    /// Ends a sampling interval at the run's time `now`. `roots` are the first processes of the nodes, and `switch` is
    /// the thread that forwards their packets.
    pub fn sample(&mut self, now: Duration, roots: &[u32], switch: Option<u32>) {
        // No virtual time is lost to other work.
        if is_simulated() {
            return;
        }
        let counters = self.read(roots, switch);
        if let Some(last) = &self.last {
            let cores = available_parallelism().map_or(1, usize::from);
            let runs = MONITORS.load(Ordering::Relaxed);
            let (interval, before) = (counters.at - last.at, self.total);
            self.total.sampled += interval;
            self.total.lost += counters.lost_since(last, cores, runs);
            // The run's time stands at zero during startup.
            let covered = interval.min(now);
            if !covered.is_zero() {
                self.waits.push(CpuWait {
                    from_us: micros(now - covered),
                    to_us: micros(now),
                    waited_us: micros(covered.mul_f64(self.total.share_since(before))),
                    is_saturating: counters.is_saturating_since(last, cores),
                });
            }
        }
        self.last = Some(counters);
    }

    pub fn waits(&self) -> &[CpuWait] {
        &self.waits
    }

    /// The total up to the last sample, including startup.
    pub fn loss(&self) -> CpuLoss {
        self.total
    }

    fn read(&mut self, roots: &[u32], switch: Option<u32>) -> Counters {
        self.tree.refresh();
        let own = std::process::id();
        let mut counters = Counters {
            at: Instant::now(),
            threads: BTreeMap::new(),
            load: runnable_per_core().unwrap_or(0.0),
            node_ticks: BTreeMap::new(),
            harness_ticks: stat_sum(own, OWN_TICKS).unwrap_or(0),
            machine_ticks: machine_ticks().map_or(0, |ticks| ticks.busy + ticks.niced),
        };
        let harness = switch.into_iter().chain([gettid().as_raw().unsigned_abs()]);
        for thread in harness {
            (counters.threads).extend(thread_times(own, thread).map(|it| ((thread, thread), it)));
        }
        for (pid, root) in self.tree.members(roots) {
            let ticks = stat_sum(pid, TICKS_WITH_REAPED_CHILDREN).unwrap_or(0);
            *counters.node_ticks.entry(root).or_default() += ticks;
            for thread in ids(&format!("/proc/{pid}/task")) {
                (counters.threads).extend(thread_times(pid, thread).map(|it| ((root, thread), it)));
            }
        }
        counters
    }
}

impl Counters {
    /// Each node's run queue delay since `before`.
    fn delays_since(&self, before: &Counters) -> BTreeMap<u32, Duration> {
        // The sums over all live threads, and over the new ones.
        let mut by_node: BTreeMap<u32, [ThreadTimes; 2]> = BTreeMap::new();
        for (key, now) in &self.threads {
            let earlier = before.threads.get(key);
            let sums = by_node.entry(key.0).or_default();
            for sum in sums.iter_mut().take(if earlier.is_some() { 1 } else { 2 }) {
                let earlier = earlier.copied().unwrap_or_default();
                sum.running += now.running.saturating_sub(earlier.running);
                sum.waiting += now.waiting.saturating_sub(earlier.waiting);
            }
        }
        let of_machine = (self.load + before.load) / 2.0 - 1.0;
        let delays = by_node.into_iter().map(|(root, [live, new])| {
            let used =
                Duration::from_secs_f64(self.ticks_since(before, root) as f64 / TICKS_PER_SECOND);
            // The load multiplies the error, and too low an estimate would accuse the system.
            let of_exited = match used.saturating_sub(live.running) {
                time if time > ROUNDING => time + ROUNDING,
                _ if new.waiting.is_zero() => Duration::ZERO,
                time => time,
            };
            let of_new = new.waiting.div_duration_f64(new.running + TIME_SLICE);
            (
                root,
                live.waiting + of_exited.mul_f64(of_new.max(of_machine)),
            )
        });
        delays.collect()
    }

    fn ticks_since(&self, before: &Counters, root: u32) -> u64 {
        let ticks = |counters: &Counters| counters.node_ticks.get(&root).copied().unwrap_or(0);
        ticks(self).saturating_sub(ticks(before))
    }

    /// Whether the threads of one node ran or waited for long enough to occupy every core. A single thread never counts.
    fn is_saturating_since(&self, before: &Counters, cores: usize) -> bool {
        let capacity = (self.at - before.at).as_secs_f64() * cores.max(2) as f64;
        self.delays_since(before).into_iter().any(|(root, delay)| {
            let running = self.ticks_since(before, root) as f64 / TICKS_PER_SECOND;
            running + delay.as_secs_f64() >= SATURATING_LOAD * capacity
        })
    }

    /// The time lost to other work since `before`, while this process executed `runs` runs.
    fn lost_since(&self, before: &Counters, cores: usize, runs: u64) -> Duration {
        let interval = self.at - before.at;
        let worst = self
            .delays_since(before)
            .into_values()
            .max()
            .unwrap_or_default();
        let used = |root: &u32| self.ticks_since(before, *root);
        let harness = self.harness_ticks.saturating_sub(before.harness_ticks) / runs.max(1);
        let own = (self.node_ticks.keys().map(used).sum::<u64>() + harness) as f64;
        // Under a CPU quota or an affinity mask, the machine has more cores than the run may use.
        let allowed = interval.as_secs_f64() * TICKS_PER_SECOND * cores as f64;
        let all = (self.machine_ticks.saturating_sub(before.machine_ticks) as f64).min(allowed);
        let foreign = match all > own {
            true => 1.0 - own / all,
            false => 0.0,
        };
        worst.min(interval).mul_f64(foreign)
    }
}

/// Whether the kernel counts run queue delays.
pub fn is_measured() -> bool {
    let own = std::process::id();
    thread_times(own, own).is_some()
}

fn thread_times(pid: u32, thread: u32) -> Option<ThreadTimes> {
    let text = fs::read_to_string(format!("/proc/{pid}/task/{thread}/schedstat")).ok()?;
    let mut times = text
        .split(' ')
        .map_while(|ns| ns.parse().ok())
        .map(Duration::from_nanos);
    Some(ThreadTimes {
        running: times.next()?,
        waiting: times.next()?,
    })
}

fn runnable_per_core() -> Option<f64> {
    let text = fs::read_to_string("/proc/stat").ok()?;
    let runnable: f64 = text
        .lines()
        .find_map(|it| it.strip_prefix("procs_running "))?
        .parse()
        .ok()?;
    let cores = text
        .lines()
        .skip(1)
        .filter(|it| it.starts_with("cpu"))
        .count();
    // This thread is one of them.
    Some((runnable - 1.0) / cores.max(1) as f64)
}

pub fn machine_ticks() -> Option<MachineTicks> {
    let text = fs::read_to_string("/proc/stat").ok()?;
    let fields = text.split_whitespace().skip(1).take(7);
    let fields: Vec<u64> = fields.map_while(|field| field.parse().ok()).collect();
    let [user, niced, system, idle, iowait, irq, softirq] = fields.try_into().ok()?;
    Some(MachineTicks {
        busy: user + system + irq + softirq,
        niced,
        idle: idle + iowait,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The counters before and after one second, given each thread's node and delay in milliseconds.
    fn one_second(threads: &[(u32, u64)], node_ticks: u64, machine_ticks: u64) -> [Counters; 2] {
        let before = Counters {
            at: Instant::now(),
            threads: BTreeMap::new(),
            load: 0.0,
            node_ticks: BTreeMap::new(),
            harness_ticks: 0,
            machine_ticks: 0,
        };
        let delays = threads.iter().zip(1..);
        let delays = delays.map(|((node, ms), thread)| {
            (
                (*node, thread),
                ThreadTimes {
                    running: Duration::from_millis(10 * node_ticks),
                    waiting: Duration::from_millis(*ms),
                },
            )
        });
        let after = Counters {
            at: before.at + Duration::from_secs(1),
            threads: delays.collect(),
            node_ticks: [(1, node_ticks)].into(),
            machine_ticks,
            ..before.clone()
        };
        [before, after]
    }

    /// The milliseconds of that second that are lost on two cores.
    fn lost_ms(threads: &[(u32, u64)], node_ticks: u64, machine_ticks: u64) -> u128 {
        let [before, after] = one_second(threads, node_ticks, machine_ticks);
        after.lost_since(&before, 2, 1).as_millis()
    }

    #[test]
    fn only_a_high_load_is_mentioned() {
        assert_eq!(describe_load("3.10 2.00 1.00 1/80 7", 2), None);
        let remark = describe_load("104.20 2.00 1.00 1/80 7", 2).expect("a remark");
        assert!(remark.ends_with("104 on 2 cores"), "{remark}");
    }

    #[test]
    fn the_worst_node_counts_with_all_its_threads() {
        assert_eq!(lost_ms(&[(1, 250), (1, 250), (2, 400)], 0, 200), 500);
        assert_eq!(lost_ms(&[(1, 900), (1, 900)], 0, 200), 1000);
    }

    #[test]
    fn a_run_that_saturates_the_cores_loses_nothing() {
        assert_eq!(lost_ms(&[(1, 900)], 200, 200), 0);
        // The same under a quota of two cores on a busy host, and on a machine that is otherwise idle.
        assert_eq!(lost_ms(&[(1, 900)], 200, 6400), 0);
        assert_eq!(lost_ms(&[(1, 900)], 80, 80), 0);
        assert_eq!(lost_ms(&[(1, 1000)], 100, 200), 500);
    }

    #[test]
    fn saturation_depends_on_the_demand_of_one_node() {
        let is_saturating = |threads: &[(u32, u64)], node_ticks| {
            let [before, after] = one_second(threads, node_ticks, 200);
            after.is_saturating_since(&before, 2)
        };
        assert!(is_saturating(&[(1, 0), (1, 0)], 200));
        assert!(is_saturating(&[(1, 800), (1, 800)], 40));
        assert!(!is_saturating(&[(1, 800), (2, 900), (3, 900)], 20));
    }

    #[test]
    fn threads_that_exited_waited_as_the_load_implies() {
        for (load, node_ticks, expected_ms) in [(8.0, 8, 700), (1.0, 12, 0), (8.0, 2, 0)] {
            let [mut before, mut after] = one_second(&[(1, 0)], 0, 200);
            (before.load, after.load, after.node_ticks) = (load, load, [(1, node_ticks)].into());
            assert_eq!(after.delays_since(&before)[&1].as_millis(), expected_ms);
        }
    }
}
