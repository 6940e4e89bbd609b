//! `bench history`: throughput and memory use as the history grows, and the time a server needs to catch up.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use paxosctl_faults::ServerId;
use serde::Serialize;

use super::cluster::Cluster;
use super::load::RunningLoad;
use super::nodes::ChatCluster;
use super::row::{self, LoadShape, format_time};
use crate::cli::HistoryArgs;
use crate::clock::monotonic;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::print;
use crate::state::bench_dir::WorkDir;

/// Number of steps in which the history is filled. Each prints a line.
const FILL_STEPS: u64 = 10;
/// Number of messages that a new client reads at once.
const PAGE_SIZE: u32 = 100;
/// Duration of each baseline throughput measurement that catch-up is compared with.
const BASELINE_WINDOW: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Timeout of a status request while polling.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// Time allowed for a restarted server to catch up.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(600);

/// Result of one phase of the benchmark.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "step", rename_all = "snake_case")]
enum PhaseResult {
    /// Another tenth of the messages was stored.
    Stored {
        messages: u64,
        acks_per_s: f64,
        /// By server, in bytes.
        resident: BTreeMap<String, u64>,
        peak_resident: BTreeMap<String, u64>,
        on_disk: BTreeMap<String, u64>,
    },
    /// A server was killed and restarted.
    Restarted {
        server: String,
        messages: u64,
        /// Time until the server responded.
        serves_ms: f64,
        /// Time until the server reached the position that the others had when it was started.
        caught_up_ms: f64,
    },
    /// A new client connected.
    Newcomer {
        messages: u64,
        /// Time to read the last page.
        last_page_ms: f64,
        /// Additional time to read the first page.
        first_page_ms: f64,
    },
    /// A server that was down caught up under load.
    CaughtUp {
        server: String,
        /// Number of messages that the server was missing.
        behind: u64,
        seconds: f64,
        messages_per_s: f64,
        /// Baseline throughput without catch-up: with this server, and with only the others. Both are measured before
        /// and after, because the machine's speed drifts.
        all_per_s: f64,
        others_alone_per_s: f64,
        /// Throughput during catch-up.
        meanwhile_per_s: f64,
        share_of_all: f64,
        share_of_others: f64,
    },
}

pub(super) fn measure(args: &HistoryArgs) -> Result<Exit, Failure> {
    let shape = LoadShape {
        servers: args.servers,
        clients: args.clients,
        connections: args.clients,
        in_flight: args.in_flight,
        bytes: args.bytes,
    };
    let interrupt = super::begin()?;
    let mut work_dir = WorkDir::new()?;
    let dir = work_dir.next_path();
    let nodes = ChatCluster::start(shape.servers, &dir, &interrupt)?;
    let mut bench = HistoryBench {
        args,
        shape,
        interrupt,
        dir: &dir,
        nodes,
        stored: 0,
        unacked: 0,
    };
    bench.fill()?;
    bench.restart()?;
    bench.cold_read()?;
    bench.catch_up_under_load()?;
    bench.nodes.shut_down()?;
    Ok(Exit::Success)
}

/// State of the running benchmark.
struct HistoryBench<'a> {
    args: &'a HistoryArgs,
    shape: LoadShape,
    interrupt: Interrupt,
    dir: &'a Path,
    nodes: ChatCluster,
    /// Acknowledged and indeterminate messages of the finished loads.
    stored: u64,
    unacked: u64,
}

impl HistoryBench<'_> {
    /// Stores all messages, reporting after each tenth.
    fn fill(&mut self) -> Result<(), Failure> {
        let load = self.nodes.start_load(self.shape)?;
        load.await_first_acks(&self.interrupt)?;
        let mut since = (monotonic(), load.stats().acks);
        for tenth in 1..=FILL_STEPS {
            self.await_acks(&load, self.args.messages * tenth / FILL_STEPS)?;
            let now = (monotonic(), load.stats().acks);
            let memory = self.nodes.memory();
            let names: Vec<String> = memory.keys().cloned().collect();
            self.report(&PhaseResult::Stored {
                messages: now.1,
                acks_per_s: (now.1 - since.1) as f64 / (now.0 - since.0).as_secs_f64(),
                resident: memory
                    .iter()
                    .map(|(name, of)| (name.clone(), of.resident))
                    .collect(),
                peak_resident: memory
                    .into_iter()
                    .map(|(name, of)| (name, of.peak))
                    .collect(),
                on_disk: names
                    .into_iter()
                    .map(|name| (name.clone(), on_disk(&self.dir.join(name))))
                    .collect(),
            })?;
            since = now;
        }
        self.finish_load(load)
    }

    /// Kills a follower and restarts it immediately.
    fn restart(&mut self) -> Result<(), Failure> {
        let (server, node) = self.follower()?;
        self.nodes.kill(node)?;
        let wanted = self.max_chosen();
        let began = monotonic();
        self.nodes.restart(node)?;
        let (serves, caught_up) = self.await_recovery(server, wanted)?;
        self.report(&PhaseResult::Restarted {
            server: server.to_string(),
            messages: self.stored,
            serves_ms: (serves - began).as_secs_f64() * 1e3,
            caught_up_ms: (caught_up - began).as_secs_f64() * 1e3,
        })
    }

    fn cold_read(&mut self) -> Result<(), Failure> {
        let look = self.nodes.cold_read(PAGE_SIZE)?;
        self.report(&PhaseResult::Newcomer {
            messages: look.length,
            last_page_ms: look.last.as_secs_f64() * 1e3,
            first_page_ms: look.first.as_secs_f64() * 1e3,
        })
    }

    /// Kills a follower under load, stores half as many messages again, and restarts it. Then kills it once more to
    /// measure the others' throughput at that point.
    fn catch_up_under_load(&mut self) -> Result<(), Failure> {
        let load = self.nodes.start_load(self.shape)?;
        load.await_first_acks(&self.interrupt)?;
        let all_before = self.rate_over(&load, BASELINE_WINDOW)?;
        let (server, node) = self.follower()?;
        let had = self
            .nodes
            .status(server, STATUS_TIMEOUT)
            .map_or(0, |status| status.messages);
        self.nodes.kill(node)?;
        let until = load.stats().acks + self.args.messages / 2;
        self.await_acks(&load, until)?;
        let alone_before = self.rate_over(&load, BASELINE_WINDOW)?;

        let (others, wanted) = self.max_progress();
        let (began, acks) = (monotonic(), load.stats().acks);
        self.nodes.restart(node)?;
        let (_, caught_up) = self.await_recovery(server, wanted)?;
        let seconds = (caught_up - began).as_secs_f64();
        let meanwhile = (load.stats().acks - acks) as f64 / (monotonic() - began).as_secs_f64();
        let all_after = self.rate_over(&load, BASELINE_WINDOW)?;
        self.nodes.kill(node)?;
        let alone_after = self.rate_over(&load, BASELINE_WINDOW)?;
        let wanted = self.max_chosen();
        self.nodes.restart(node)?;
        self.await_recovery(server, wanted)?;
        let (all, alone) = (
            (all_before + all_after) / 2.0,
            (alone_before + alone_after) / 2.0,
        );
        let behind = others.saturating_sub(had);
        self.report(&PhaseResult::CaughtUp {
            server: server.to_string(),
            behind,
            seconds,
            messages_per_s: behind as f64 / seconds,
            all_per_s: all,
            others_alone_per_s: alone,
            meanwhile_per_s: meanwhile,
            share_of_all: meanwhile / all,
            share_of_others: meanwhile / alone,
        })?;
        self.finish_load(load)
    }

    /// Stops a load and verifies that no acknowledged message is missing.
    fn finish_load(&mut self, load: RunningLoad) -> Result<(), Failure> {
        let totals = load.finish()?;
        self.stored += totals.acks;
        self.unacked += totals.unacked;
        let all = super::load::LoadTotals {
            acks: self.stored,
            unacked: self.unacked,
        };
        self.nodes.verify_acks(all, &self.interrupt)
    }

    fn await_acks(&self, load: &RunningLoad, acks: u64) -> Result<(), Failure> {
        while load.stats().acks < acks {
            self.nodes.expect_alive()?;
            load.wait(POLL_INTERVAL, &self.interrupt)?;
        }
        Ok(())
    }

    fn rate_over(&self, load: &RunningLoad, time: Duration) -> Result<f64, Failure> {
        let (began, acks) = (monotonic(), load.stats().acks);
        load.wait(time, &self.interrupt)?;
        Ok((load.stats().acks - acks) as f64 / (monotonic() - began).as_secs_f64())
    }

    /// Returns a follower and its node index.
    fn follower(&self) -> Result<(ServerId, usize), Failure> {
        let leader = self.nodes.leader();
        let servers = (1..=self.shape.servers).rev().map(ServerId);
        servers
            .filter_map(|server| Some((server, self.nodes.node_index(server)?)))
            .find(|(_, node)| Some(*node) != leader)
            .ok_or_else(|| Failure::Cluster("no server is a follower".into()))
    }

    /// The highest message count and chosen slot among the servers.
    fn max_progress(&self) -> (u64, u64) {
        let servers = (1..=self.shape.servers).map(ServerId);
        let known = servers.filter_map(|server| self.nodes.status(server, STATUS_TIMEOUT));
        known.fold((0, 0), |(messages, chosen), status| {
            (messages.max(status.messages), chosen.max(status.chosen.0))
        })
    }

    fn max_chosen(&self) -> u64 {
        self.max_progress().1
    }

    /// Returns the times at which a restarted server first responded and reached slot `wanted`.
    fn await_recovery(
        &self,
        server: ServerId,
        wanted: u64,
    ) -> Result<(Duration, Duration), Failure> {
        let deadline = monotonic() + RECOVERY_TIMEOUT;
        let mut serves = None;
        loop {
            self.interrupt.check()?;
            if let Some(status) = self.nodes.status(server, STATUS_TIMEOUT) {
                let now = monotonic();
                let serves = *serves.get_or_insert(now);
                if status.chosen.0 >= wanted {
                    return Ok((serves, now));
                }
            }
            if monotonic() >= deadline {
                return Err(Failure::Cluster(format!(
                    "{server} has not recovered after {} s",
                    RECOVERY_TIMEOUT.as_secs()
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn report(&self, step: &PhaseResult) -> Result<(), Failure> {
        print(&match self.args.json {
            true => row::json(step),
            false => format_phase(step),
        })
    }
}

/// Total size of the files under a directory, in bytes.
fn on_disk(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| {
            let file = entry.metadata().ok()?;
            Some(match file.is_dir() {
                true => on_disk(&entry.path()),
                false => file.len(),
            })
        })
        .sum()
}

/// Formats a result as human-readable text.
fn format_phase(step: &PhaseResult) -> String {
    match step {
        PhaseResult::Stored {
            messages,
            acks_per_s,
            resident,
            peak_resident,
            on_disk,
        } => {
            let servers: Vec<String> = resident
                .iter()
                .map(|(name, bytes)| {
                    let (peak, disk) = (mib(peak_resident[name]), mib(on_disk[name]));
                    format!(
                        "{name} {} resident (peak {peak}), {disk} on disk",
                        mib(*bytes)
                    )
                })
                .collect();
            format!(
                "{messages} messages, the last ones at {acks_per_s:.0}/s; {}\n",
                servers.join("; ")
            )
        }
        PhaseResult::Restarted {
            server,
            messages,
            serves_ms,
            caught_up_ms,
        } => format!(
            "{server} was killed with {messages} messages: it serves again after {}, and is up to \
             date after {}\n",
            format_time(serves_ms * 1e3),
            format_time(caught_up_ms * 1e3)
        ),
        PhaseResult::Newcomer {
            messages,
            last_page_ms,
            first_page_ms,
        } => format!(
            "a new client sees the last {PAGE_SIZE} of {messages} messages after {}, and the first \
             {PAGE_SIZE} another {} later\n",
            format_time(last_page_ms * 1e3),
            format_time(first_page_ms * 1e3)
        ),
        PhaseResult::CaughtUp {
            server,
            behind,
            seconds,
            messages_per_s,
            all_per_s,
            others_alone_per_s,
            meanwhile_per_s,
            share_of_all,
            share_of_others,
        } => format!(
            "{server} was {behind} messages behind, and caught up in {seconds:.2} s \
             ({messages_per_s:.0}/s); throughput meanwhile was {meanwhile_per_s:.0}/s: {:.0} % of \
             the {all_per_s:.0}/s with all servers, {:.0} % of the {others_alone_per_s:.0}/s \
             without it\n",
            share_of_all * 100.0,
            share_of_others * 100.0
        ),
    }
}

fn mib(bytes: u64) -> String {
    format!("{:.0} MiB", bytes as f64 / f64::from(1 << 20))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_usage_is_recursive() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(dir.path().join("log")).expect("a directory");
        std::fs::write(dir.path().join("log/1"), [0; 100]).expect("a file");
        std::fs::write(dir.path().join("words"), [0; 11]).expect("a file");
        assert_eq!(on_disk(dir.path()), 111);
        assert_eq!(on_disk(&dir.path().join("nowhere")), 0);
    }
}
