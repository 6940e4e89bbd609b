//! Runs the system once while its disks are recorded.
//!
//! - Of the plan's faults, only those that stop, kill or restart processes are kept, and operator actions. If there are
//!   none, paxosctl stops one server gracefully and later kills all servers.
//! - The load is extended to outlast `may_lose`, and idle periods of that length follow it.
//! - The load is recorded again for longer, up to three times, if writes do not
//!   resume after the last restart, or too few are acknowledged: 50, or a third of a smaller load's operations. None of
//!   this counts against `--for`.
//! - If every crash state passes and time remains, a recording of up to three times the length follows, within `--for`
//!   and up to five minutes long. A saved recording, or one that shows a violation, is never replaced.
//! - The servers may write up to 1 GiB. The recording is kept in the run's directory, and is about as large as the
//!   servers' files.
//! - The `mutex` workload is rejected, because a lock need not survive a power loss.
//! - Chat only: `paxosctl crash chat`, or any plan for the built-in chat, tests it as a `log`, with the default load
//!   and faults and without the balancer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use paxosctl_engine::check::checker;
use paxosctl_engine::check::spec::CheckId;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::run::{self as run_loop, RunOutcome};
use paxosctl_engine::saved::history::{Line, Phase};
use paxosctl_engine::saved::result::{Outcome, RunResult, Verdict};
use paxosctl_engine::system::Description;
use paxosctl_text::sanitize;

use super::super::check_run;
use super::super::event_format::count;
use super::super::run::record_history;
use super::super::run::stages::prepare;
use super::service::Service;
use crate::backend::external::{ExternalBackend, InitialData, SmokeCluster};
use crate::crash::{
    AckedState, RecordedRun, extend_loads, load_end, min_writes, needed_length, postpone_kill,
};
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::progress::ProgressBoard;
use crate::state::RunDir;

/// Time for which each repeated recording continues past the point at which the servers were ready in the previous one.
/// The margins grow, because a server may be ready long before it acknowledges anything.
const MARGINS: [Duration; 3] = [
    Duration::from_secs(3),
    Duration::from_secs(10),
    Duration::from_secs(30),
];

/// A recorded run.
pub struct Run {
    pub recorded: RecordedRun,
    /// Its hosts, whose servers are killed. A saved recording has none.
    pub hosts: Option<SmokeCluster>,
    /// Reason that the history is truncated, if it is.
    pub truncated: Option<String>,
    /// The time that recording took beyond the load. `None` for a saved recording.
    pub overhead: Option<Duration>,
    shortfall: Option<Shortfall>,
}

impl Run {
    /// # Errors
    /// The directory's recording is incomplete.
    pub fn open(dir: &RunDir) -> Result<Run, Failure> {
        Ok(Run {
            recorded: RecordedRun::open(dir)?,
            hosts: None,
            truncated: None,
            overhead: None,
            shortfall: None,
        })
    }
}

/// A load that ended before the servers served it again after the last fault.
#[derive(Debug, Clone, Copy)]
struct Shortfall {
    /// When the servers were all ready again.
    settled: Duration,
    refuses_writes: bool,
}

/// State shared by all recordings of one command.
pub struct Recorder<'a> {
    pub description: &'a Description,
    pub seed: u64,
    pub interrupt: &'a Interrupt,
    pub dir: &'a RunDir,
    pub board: &'a ProgressBoard,
}

impl Recorder<'_> {
    /// Records the plan, and extends its loads while the recording is too short. A violation is never discarded.
    ///
    /// # Errors
    /// The system does not start, or cannot be recorded.
    pub fn record(&self, plan: &mut Plan) -> Result<Run, Failure> {
        let min_writes = min_writes(plan);
        let mut run = self.record_once(plan)?;
        for margin in MARGINS {
            if run.truncated.is_some() {
                break;
            }
            let result = check_run::saved_run(self.dir, plan)?.result;
            let extension = self.extension(plan, &run, &result, margin, min_writes);
            let extension = extension.filter(|(end, _)| extend_loads(plan, *end));
            let reason = match extension {
                _ if has_missed_fault(plan, &result) && postpone_kill(plan, margin) => {
                    "the stop and the kill overlapped: postponing the kill"
                }
                Some((_, reason)) => reason,
                None => break,
            };
            run = self.replace(run, plan, reason)?;
        }
        Ok(run)
    }

    /// Replaces a recording by a new one of `plan`, and prints the reason.
    ///
    /// # Errors
    /// The system does not start, or cannot be recorded.
    pub fn replace(&self, run: Run, plan: &Plan, reason: &str) -> Result<Run, Failure> {
        drop(run);
        self.start_over(plan, reason)?;
        self.record_once(plan)
    }

    /// The time until which the loads must last if the saved run is too short, and the reason.
    fn extension(
        &self,
        plan: &Plan,
        run: &Run,
        result: &RunResult,
        margin: Duration,
        min_writes: usize,
    ) -> Option<(Duration, &'static str)> {
        let may_lose = self.description.crash.may_lose;
        let acked = AckedState {
            recorded: &run.recorded,
            plan,
            may_lose,
        };
        let needed = needed_length(load_end(plan), &acked.write_acks(), min_writes, may_lose);
        let traffic = result.check(CheckId::Traffic).map(|check| check.outcome);
        let shortfall = match result.verdict {
            Verdict::Inconclusive => {
                (run.shortfall).filter(|_| traffic == Some(Outcome::Inconclusive))
            }
            Verdict::Pass => run.shortfall.filter(|found| found.refuses_writes),
            _ => return None,
        };
        let for_recovery = shortfall.map(|found| {
            (
                found.settled + found.settled / 4 + margin,
                "the load ended before the servers had recovered from a restart: extending it",
            )
        });
        let reason = "too few writes were acknowledged in time: extending the load";
        for_recovery.max(needed.map(|end| (end, reason)))
    }

    /// Replaces the saved run by the beginning of a new one.
    fn start_over(&self, plan: &Plan, reason: &str) -> Result<(), Failure> {
        let dir = self.dir;
        dir.remove_recording()
            .map_err(|error| Failure::file("empty", dir.path(), error))?;
        prepare::begin(dir, plan, self.seed)?;
        let mut display = self.board.run(None);
        display.message(reason);
        display.finish();
        Ok(())
    }

    fn record_once(&self, plan: &Plan) -> Result<Run, Failure> {
        let begun = Instant::now();
        let nodes = self.dir.nodes();
        let mut display = self.board.run(None);
        display.message(&format!(
            "recording {} of {}, seed {}",
            count(plan.cluster.servers.into(), "server"),
            sanitize(&self.description.name),
            self.seed
        ));
        let mut target = ExternalBackend::start_cluster(
            plan,
            self.description,
            &nodes,
            InitialData::Empty,
            self.seed,
            self.interrupt.clone(),
            &mut |text| display.message(text),
        )?;
        let failed = |error| Failure::file("record", &nodes, error);
        target.record().map_err(failed)?;
        let ready = target.time_origin();
        let (mut lines, mut shortfall) = (Vec::new(), None);
        let mut service = Service::default();
        let (outcome, cut) = record_history(self.dir, |sink, is_full| {
            run_loop::run(
                plan,
                self.seed,
                checker::state_tracker(plan),
                &mut target,
                &mut |line: Line| {
                    sink(&line);
                    service.observe(&line);
                    if let Line::Phase {
                        at_us,
                        phase: Phase::Converged,
                    } = line
                        && (!service.has_success() || service.refuses_writes())
                    {
                        shortfall = Some(Shortfall {
                            settled: Duration::from_micros(at_us),
                            refuses_writes: service.refuses_writes(),
                        });
                    }
                    if let Line::Run(_) | Line::Call(_) | Line::Return(_) | Line::End { .. } = line
                    {
                        lines.push(line);
                    }
                },
                &mut |progress| display.show(progress),
                &|| self.interrupt.is_set() || is_full(),
            )
        })?;
        self.interrupt.check()?;
        if let RunOutcome::CouldNotRun(error) = outcome {
            return Err(error.into());
        }
        let recorded = RecordedRun {
            lines,
            disks: Arc::new(target.recorded().map_err(failed)?),
            ready,
        };
        let hosts = Some(SmokeCluster::after_run(target));
        recorded.save(self.dir)?;
        display.finish();
        Ok(Run {
            recorded,
            hosts,
            truncated: cut,
            overhead: Some(begun.elapsed().saturating_sub(load_end(plan))),
            shortfall,
        })
    }
}

/// Whether the run is inconclusive, and a timed fault had no effect.
fn has_missed_fault(plan: &Plan, result: &RunResult) -> bool {
    let is_timed = |id: &str| (plan.faults.iter()).any(|it| it.id == id && it.when.is_none());
    result.verdict == Verdict::Inconclusive
        && (result.faults.iter()).any(|row| !row.bit && is_timed(&row.fault))
}
