//! Samples the resources of the servers that are up and ready.
//!
//! In real time a thread takes each sample, so that a large directory does not delay the run loop. In a simulation the
//! run loop takes it, when it is awake anyway: a further thread or wake-up would change the execution.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use paxosctl_engine::plan::{Plan, Resource};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{Uptime, Usage};
use paxosctl_sim::guest::is_simulated;

use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::process::usage::{Footprint, UsageMeter};
use crate::sync_util::{join, lock};

/// The time between two samples, if they are only charted, and if the plan limits their growth.
const CHART_INTERVAL: Duration = Duration::from_secs(1);
const LIMIT_INTERVAL: Duration = Duration::from_millis(200);

/// A server's index, and the monotonic time of its last start.
type UptimeId = (usize, Duration);

/// The samples of all servers at one time of the run.
#[derive(Debug)]
struct Round {
    at: Duration,
    usages: Vec<(UptimeId, Option<Usage>)>,
}

#[derive(Debug)]
pub(super) struct ResourceMonitor {
    meter: Arc<Mutex<UsageMeter>>,
    interval: Duration,
    due_at: Duration,
    pending: Option<JoinHandle<Round>>,
    uptimes: BTreeMap<UptimeId, Uptime>,
}

impl ResourceMonitor {
    pub fn new(plan: &Plan) -> ResourceMonitor {
        let growth = &plan.expect.growth;
        let has_disk_limit = growth.limits.contains_key(&Resource::Disk);
        ResourceMonitor {
            meter: Arc::new(Mutex::new(UsageMeter::new(has_disk_limit))),
            interval: if growth.is_empty() {
                CHART_INTERVAL
            } else {
                LIMIT_INTERVAL
            },
            due_at: Duration::ZERO,
            pending: None,
            uptimes: BTreeMap::new(),
        }
    }

    pub fn finish(self) -> Vec<Uptime> {
        self.uptimes.into_values().collect()
    }

    /// Records the round that has been measured, and begins the next if it is due.
    pub(super) fn sample(&mut self, nodes: &Nodes, journal: &Journal) {
        if let Some(thread) = self.pending.take_if(|thread| thread.is_finished()) {
            self.record_round(join(thread), nodes);
        }
        let at = journal.now();
        if self.pending.is_none() && at >= self.due_at {
            self.due_at = self.interval * (at.div_duration_f64(self.interval) as u32 + 1);
            let ids = Vec::from_iter(
                (0..nodes.servers().len()).filter_map(|index| uptime_id(index, nodes)),
            );
            let footprints = Vec::from_iter(ids.iter().map(|(index, _)| footprint(*index, nodes)));
            let meter = Arc::clone(&self.meter);
            let measure = move || {
                let usages = lock(&meter).measure(&footprints, at);
                let usages = ids.into_iter().zip(usages).collect();
                Round { at, usages }
            };
            if is_simulated() {
                self.record_round(measure(), nodes);
            } else {
                // Without a thread, this round is missing.
                self.pending = thread::Builder::new()
                    .name("resources".into())
                    .spawn(measure)
                    .ok();
            }
        }
    }

    fn record_round(&mut self, round: Round, nodes: &Nodes) {
        for (id @ (index, _), usage) in round.usages {
            // The server may have begun to exit while it was measured.
            if let Some(usage) = usage
                && uptime_id(index, nodes) == Some(id)
            {
                let uptime = self.uptimes.entry(id).or_insert_with(|| Uptime {
                    server: nodes.server(index).name.clone(),
                    samples: Vec::new(),
                });
                uptime.push((micros(round.at), usage));
            }
        }
    }
}

/// `None` while a server is down, starting or stopping: its usage then says nothing about a leak.
fn uptime_id(index: usize, nodes: &Nodes) -> Option<UptimeId> {
    let server = nodes.server(index);
    (server.is_fully_up() && !nodes.is_starting(index)).then_some((index, server.started_at))
}

fn footprint(index: usize, nodes: &Nodes) -> Footprint {
    let server = nodes.server(index);
    Footprint {
        init: server.sandbox.host.init_pid(),
        commands: server.sandbox.command_pids(),
        dir: nodes.map().data(&server.name),
    }
}
