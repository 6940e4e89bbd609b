//! `bench soak`: long full load with random kills and pauses. Checks that no message is lost and that no node leaks
//! memory or file descriptors.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_node::io::RealDisk;
use paxosctl_node::wal::ReadOnlyLog;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

use super::cluster::Cluster;
use super::load::RunningLoad;
use super::nodes::{ChatCluster, Usage};
use super::row::{self, LoadShape, format_time};
use crate::cli::SoakArgs;
use crate::clock::monotonic;
use crate::commands::log_compare;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{note, print};
use crate::randomness::default_seed;
use crate::state::bench_dir::WorkDir;

/// Delay between the end of one fault and the next, in milliseconds.
const FAULT_GAP_MS: std::ops::Range<u64> = 500..3000;
/// Duration of a fault, in milliseconds.
const FAULT_DURATION_MS: std::ops::Range<u64> = 200..2500;
/// Interval between progress reports.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// Allowed growth of a node's resident memory between the first and last sample, in bytes.
const MAX_MEMORY_GROWTH: u64 = 100 << 20;
/// A server opens more WAL files as its log grows, up to a bound.
const MAX_FD_GROWTH: usize = 32 + RealDisk::MAX_OPEN_FILES;

/// Statistics of one reporting interval.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct IntervalReport {
    /// Time from the start of the soak test to the end of this interval.
    elapsed_s: f64,
    seconds: f64,
    acks_per_s: f64,
    longest_gap_ms: f64,
    kills: u64,
    pauses: u64,
    resident: BTreeMap<String, u64>,
    descriptors: BTreeMap<String, usize>,
}

/// Result of the whole soak test.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct SoakSummary {
    seed: u64,
    acknowledged: u64,
    unknown: u64,
    kills: u64,
    pauses: u64,
    longest_gap_ms: f64,
    /// Number of slots that are identical on all servers' disks.
    slots: u64,
}

/// Number of faults injected.
#[derive(Debug, Clone, Copy, Default)]
struct FaultCounts {
    kills: u64,
    pauses: u64,
}

pub(super) fn measure(args: &SoakArgs) -> Result<Exit, Failure> {
    let shape = LoadShape {
        servers: args.servers,
        clients: args.clients,
        connections: 1,
        in_flight: 1,
        bytes: 64,
    }
    .validated()?;
    let duration = Duration::from_secs(u64::from(args.minutes) * 60);
    let interrupt = super::begin()?;
    let seed = args.seed.map_or_else(default_seed, Ok)?;
    let mut work_dir = WorkDir::new()?;
    let dir = work_dir.next_path();
    let mut nodes = ChatCluster::start(shape.servers, &dir, &interrupt)?;
    let load = nodes.start_load(shape)?;
    load.await_first_acks(&interrupt)?;
    load.stats().track_gaps();
    let began = monotonic();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut counts = FaultCounts::default();
    let mut reporter = IntervalReporter::new(&load, args.json);
    let mut first: Option<Usage> = None;
    while monotonic() - began < duration {
        inject_fault(&mut nodes, &load, &mut random, &mut counts, &interrupt)?;
        let usage = nodes.usage();
        reporter.report_if_due(&load, counts, &usage)?;
        first.get_or_insert(usage);
    }
    let gap = load.stats().longest_gap_since(began);
    let totals = load.finish()?;
    nodes.verify_acks(totals, &interrupt)?;
    let grown = first.map_or_else(Vec::new, |first| growth(&first, &nodes.usage()));
    nodes.shut_down()?;
    note("comparing the servers' on-disk logs");
    let slots = compare_logs(&dir, shape.servers)?;
    let total = SoakSummary {
        seed,
        acknowledged: totals.acks,
        unknown: totals.unacked,
        kills: counts.kills,
        pauses: counts.pauses,
        longest_gap_ms: gap.as_secs_f64() * 1e3,
        slots,
    };
    print(&match args.json {
        true => row::json(&total),
        false => describe_summary(&total),
    })?;
    for warning in &grown {
        note(warning);
    }
    Ok(match grown.is_empty() {
        true => Exit::Success,
        false => Exit::Violated,
    })
}

/// Kills or pauses one node for a while, then waits for the cluster to recover.
fn inject_fault(
    nodes: &mut ChatCluster,
    load: &RunningLoad,
    random: &mut ChaCha8Rng,
    counts: &mut FaultCounts,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let mut draw = |range: std::ops::Range<u64>| Duration::from_millis(random.random_range(range));
    let (gap, duration) = (draw(FAULT_GAP_MS), draw(FAULT_DURATION_MS));
    // Half of the faults target the leader, if there is one.
    let leader = nodes.leader().filter(|_| random.random_bool(0.5));
    let node = leader.unwrap_or_else(|| random.random_range(0..nodes.count()));
    load.wait(gap, interrupt)?;
    if random.random_bool(0.7) {
        counts.kills += 1;
        nodes.kill(node)?;
        load.wait(duration, interrupt)?;
        nodes.restart(node)?;
    } else {
        counts.pauses += 1;
        nodes.signal(node, Signal::SIGSTOP)?;
        // Resume the node even if the wait fails.
        let waited = load.wait(duration, interrupt);
        nodes.signal(node, Signal::SIGCONT)?;
        waited?;
    }
    nodes.await_caught_up(interrupt)
}

/// Prints periodic progress reports.
struct IntervalReporter {
    json: bool,
    began: Duration,
    since: Duration,
    acks: u64,
}

impl IntervalReporter {
    fn new(load: &RunningLoad, json: bool) -> IntervalReporter {
        let began = monotonic();
        IntervalReporter {
            json,
            began,
            since: began,
            acks: load.stats().acks,
        }
    }

    fn report_if_due(
        &mut self,
        load: &RunningLoad,
        counts: FaultCounts,
        usage: &Usage,
    ) -> Result<(), Failure> {
        let now = monotonic();
        let elapsed = now - self.since;
        if elapsed < REPORT_INTERVAL {
            return Ok(());
        }
        let seconds = elapsed.as_secs_f64();
        let (acks, gap) = {
            let tally = load.stats();
            (tally.acks, tally.longest_gap_since(self.since))
        };
        let span = IntervalReport {
            elapsed_s: (now - self.began).as_secs_f64(),
            seconds,
            acks_per_s: (acks - self.acks) as f64 / seconds,
            longest_gap_ms: gap.as_secs_f64() * 1e3,
            kills: counts.kills,
            pauses: counts.pauses,
            resident: usage.map(|node| node.memory.resident),
            descriptors: usage.map(|node| node.descriptors),
        };
        (self.since, self.acks) = (now, acks);
        print(&match self.json {
            true => row::json(&span),
            false => span.describe(),
        })
    }
}

impl IntervalReport {
    fn describe(&self) -> String {
        let nodes = self.resident.iter().map(|(node, resident)| {
            let descriptors = self.descriptors.get(node).copied().unwrap_or_default();
            format!("{node} {} MiB, {descriptors} descriptors", resident >> 20)
        });
        format!(
            "{:.0} s: {:.0}/s in the last {:.0} s, longest gap {}, {} kills and {} pauses so far; {}\n",
            self.elapsed_s,
            self.acks_per_s,
            self.seconds,
            format_time(self.longest_gap_ms * 1e3),
            self.kills,
            self.pauses,
            Vec::from_iter(nodes).join("; ")
        )
    }
}

fn describe_summary(total: &SoakSummary) -> String {
    format!(
        "{} messages were acknowledged ({} unknown) through {} kills and {} pauses, longest gap {}; \
         every server has each of them exactly once, and all {} slots on disk are identical (seed \
         {})\n",
        total.acknowledged,
        total.unknown,
        total.kills,
        total.pauses,
        format_time(total.longest_gap_ms * 1e3),
        total.slots,
        total.seed
    )
}

/// Describes each node whose memory or descriptor count grew beyond the limit.
fn growth(first: &Usage, last: &Usage) -> Vec<String> {
    let mut grown = Vec::new();
    for (node, now) in last.nodes() {
        let Some(before) = first.get(node) else {
            continue;
        };
        let (was, is) = (before.memory.resident, now.memory.resident);
        if is > was + MAX_MEMORY_GROWTH {
            grown.push(format!(
                "{node} grew from {} MiB to {} MiB",
                was >> 20,
                is >> 20
            ));
        }
        if now.descriptors > before.descriptors + MAX_FD_GROWTH {
            grown.push(format!(
                "{node} went from {} to {} open descriptors",
                before.descriptors, now.descriptors
            ));
        }
    }
    grown
}

/// Compares the servers' logs on disk and returns their number of slots.
fn compare_logs(dir: &Path, servers: u16) -> Result<u64, Failure> {
    let logs = (1..=servers)
        .map(|server| log_compare::read(&dir.join(format!("s{server}"))))
        .collect::<Result<Vec<ReadOnlyLog>, Failure>>()?;
    let comparison = log_compare::compare(&logs)?;
    match comparison.difference {
        Some(difference) => Err(Failure::Cluster(difference.to_string())),
        None => Ok(comparison.upto.0),
    }
}
