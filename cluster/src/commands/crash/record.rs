//! Runs the system once while its disks are recorded.

use std::fs;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use paxosctl_engine::checker;
use paxosctl_engine::history::{Line, Phase};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::result::{Outcome, Verdict};
use paxosctl_engine::run::{self as run_loop, RunOutcome};
use paxosctl_engine::system::Description;
use paxosctl_hosts::remove_all;
use paxosctl_text::sanitize;

use super::super::check_run;
use super::super::event_format::count;
use super::super::run::save;
use super::service::Service;
use crate::program::backend::external::{ExternalBackend, InitialData, SmokeCluster};
use crate::program::clock::monotonic;
use crate::program::crash::{RecordedRun, extend_loads};
use crate::program::exit::Failure;
use crate::program::interrupt::Interrupt;
use crate::program::progress::ProgressBoard;
use crate::program::state::{RunDir, RunLocation};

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
    /// Records the plan, and extends its loads if they end before the servers are back from a restart.
    ///
    /// # Errors
    /// The system does not start, or cannot be recorded.
    pub fn record(&self, plan: &mut Plan) -> Result<Run, Failure> {
        let (mut run, mut shortfall) = self.record_once(plan)?;
        for margin in MARGINS {
            let Some(found) = shortfall.filter(|_| run.truncated.is_none()) else {
                break;
            };
            let end = found.settled + found.settled / 4 + margin;
            if !self.lacks_traffic(plan, found)? || !extend_loads(plan, end) {
                break;
            }
            drop(run);
            self.start_over(plan)?;
            (run, shortfall) = self.record_once(plan)?;
        }
        Ok(run)
    }

    /// Whether the saved run has too little traffic. A violation is never discarded.
    fn lacks_traffic(&self, plan: &Plan, shortfall: Shortfall) -> Result<bool, Failure> {
        let result = check_run::saved_run(self.dir, plan)?.result;
        let mut checks = result.checks.iter();
        let lacks_traffic = checks
            .any(|check| check.property == "traffic" && check.outcome == Outcome::Inconclusive);
        Ok(match result.verdict {
            Verdict::Inconclusive => lacks_traffic,
            Verdict::Pass => shortfall.refuses_writes,
            _ => false,
        })
    }

    /// Replaces the saved run by the beginning of a new one.
    fn start_over(&self, plan: &Plan) -> Result<(), Failure> {
        let dir = self.dir;
        let remove = || -> io::Result<()> {
            remove_all(&dir.nodes())?;
            remove_all(&dir.recorded())?;
            fs::remove_file(dir.history())
        };
        remove().map_err(|error| Failure::file("empty", dir.path(), error))?;
        save::create_run_dir(&RunLocation::Out(dir.path().to_owned()), plan, self.seed)?;
        let mut display = self.board.run(None);
        display.message(
            "the load ended before the servers had recovered from a restart: extending it",
        );
        display.finish();
        Ok(())
    }

    fn record_once(&self, plan: &Plan) -> Result<(Run, Option<Shortfall>), Failure> {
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
        let ready = monotonic() - paxosctl_engine::under_test::Backend::now(&target);
        let (mut lines, mut shortfall) = (Vec::new(), None);
        let mut service = Service::default();
        let (outcome, cut) = save::record_history(self.dir, |sink, is_full| {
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
                    if let Line::Run(_) | Line::Call(_) | Line::Return(_) = line {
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
        let run = Run {
            recorded,
            hosts,
            truncated: cut,
        };
        Ok((run, shortfall))
    }
}
