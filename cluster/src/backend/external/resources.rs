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
use paxosctl_engine::under_test::Backend;
use paxosctl_sim::guest::is_simulated;

use super::ExternalBackend;
use super::jobs::join;
use crate::process::usage::{Footprint, UsageMeter};
use crate::sync_util::lock;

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
}

impl ExternalBackend {
    /// Records the round that has been measured, and begins the next if it is due.
    pub(super) fn sample_resources(&mut self) {
        let Some(mut monitor) = self.resources.take() else {
            return;
        };
        if let Some(thread) = monitor.pending.take_if(|thread| thread.is_finished()) {
            self.record_round(&mut monitor, join(thread));
        }
        let at = self.now();
        if monitor.pending.is_none() && at >= monitor.due_at {
            monitor.due_at = monitor.interval * (at.div_duration_f64(monitor.interval) as u32 + 1);
            let ids =
                Vec::from_iter((0..self.servers.len()).filter_map(|index| self.uptime_id(index)));
            let footprints = Vec::from_iter(ids.iter().map(|(index, _)| self.footprint(*index)));
            let meter = Arc::clone(&monitor.meter);
            let measure = move || {
                let usages = lock(&meter).measure(&footprints, at);
                let usages = ids.into_iter().zip(usages).collect();
                Round { at, usages }
            };
            if is_simulated() {
                self.record_round(&mut monitor, measure());
            } else {
                // Without a thread, this round is missing.
                monitor.pending = thread::Builder::new()
                    .name("resources".into())
                    .spawn(measure)
                    .ok();
            }
        }
        self.resources = Some(monitor);
    }

    /// `None` while a server is down, starting or stopping: its usage then says nothing about a leak.
    fn uptime_id(&self, index: usize) -> Option<UptimeId> {
        let server = &self.servers[index];
        (server.is_fully_up() && !self.restarting.contains_key(&index))
            .then_some((index, server.started_at))
    }

    fn footprint(&self, index: usize) -> Footprint {
        let server = &self.servers[index];
        Footprint {
            init: server.sandbox.host.init_pid(),
            commands: server.sandbox.command_pids(),
            dir: self.map.data(&server.name),
        }
    }

    fn record_round(&self, monitor: &mut ResourceMonitor, round: Round) {
        for (id @ (index, _), usage) in round.usages {
            // The server may have begun to exit while it was measured.
            if let Some(usage) = usage
                && self.uptime_id(index) == Some(id)
            {
                let uptime = monitor.uptimes.entry(id).or_insert_with(|| Uptime {
                    server: self.servers[index].name.clone(),
                    samples: Vec::new(),
                });
                uptime.push((micros(round.at), usage));
            }
        }
    }
}
