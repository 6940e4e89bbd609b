//! Executes a single run of real processes, from startup to teardown.

use std::cell::Cell;
use std::fs;
use std::sync::atomic::AtomicBool;

use paxosctl_engine::fail_fast;
use paxosctl_engine::name::runs_dir_name;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::run::{self as run_loop, RunOutcome};
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::result::Verdict;
use paxosctl_engine::schedule::all_servers;
use paxosctl_engine::system::{Description, MaelstromConfig};
use paxosctl_engine::under_test::{Backend, ExecutionMode, clock_offset};
use paxosctl_hosts::Network;
use paxosctl_text::sanitize;

use super::super::check_run::{self, CheckedRun};
use super::super::event_format::count;
use super::super::up::{self, refuse_if_up};
use super::super::watch::Dashboard;
use super::{Keep, claim, run_name, save};
use crate::backend::chat::{ChatBackend, ClusterSpec};
use crate::backend::external;
use crate::backend::external::{ExternalBackend, InitialData};
use crate::backend::maelstrom::MaelstromBackend;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::private_fs;
use crate::process::{NodeHosts, Runtime};
use crate::progress::RunProgress;
use crate::randomness::random_u64;
use crate::state::{Clusters, RunDir, RunLocation};
use crate::supervisor::{Supervised, Supervisor, SupervisorSlot};

/// Parameters and context of one run.
pub(super) struct SingleRun<'a> {
    /// The plan with its random choices resolved.
    pub plan: &'a Plan,
    pub seed: u64,
    /// Processes or isolated hosts; never simulation.
    pub mode: ExecutionMode,
    pub place: &'a RunLocation,
    pub clusters: &'a Clusters,
    pub keep: Keep,
    /// Whether the cluster of a failing run may still be kept.
    pub may_keep: &'a AtomicBool,
    /// Receives the supervisor of a cluster that is left running.
    pub handoff: Option<&'a SupervisorSlot>,
    /// Shows the run live.
    pub dashboard: Option<&'a Dashboard>,
    pub interrupt: &'a Interrupt,
    /// Reason that the history was truncated, if it was.
    pub truncated: Cell<Option<String>>,
}

impl SingleRun<'_> {
    /// Starts the cluster, runs the plan, checks the history and saves the result.
    ///
    /// # Errors
    /// The run could not be saved.
    pub fn execute(&self, display: &mut RunProgress) -> Result<CheckedRun, Failure> {
        let dir = save::create_run_dir(self.place, self.plan, self.seed)?;
        let checked = self.run_and_check(&dir, display)?;
        save::finish(&dir, checked, self.truncated.take())
    }

    fn run_and_check(
        &self,
        dir: &RunDir,
        display: &mut RunProgress,
    ) -> Result<CheckedRun, Failure> {
        let (plan, seed) = (self.plan, self.seed);
        if let Some(maelstrom) = plan.system.maelstrom() {
            return self.run_maelstrom(maelstrom, dir, display);
        }
        if let Some(description) = plan.system.description() {
            return self.run_external(description, dir, display);
        }
        let cluster = random_u64()?;
        let mut spec = ClusterSpec::from_plan(&plan.cluster, dir.nodes(), cluster, seed);
        spec.keeps_copies = plan.rolls_back();
        let mut runtime = Runtime::local()?;
        display.message(&format!(
            "plan `{}`, seed {seed}: starting a balancer, {} and {}{}",
            sanitize(&plan.name),
            count(spec.servers.into(), "server"),
            count(spec.clients.len(), "client"),
            match self.mode {
                ExecutionMode::Isolated => ", each in its own sandbox",
                _ => "",
            }
        ));
        if self.mode == ExecutionMode::Isolated {
            // Canonicalize: hosts see the directory itself, but not every symlink to it.
            spec.dir = private_fs::make_dir(&spec.dir)
                .and_then(|()| fs::canonicalize(&spec.dir))
                .map_err(|error| Failure::file("make", &spec.dir, error))?;
            // Servers that join later get their hosts from the start.
            let servers = all_servers(plan).len() as u16;
            match NodeHosts::new(seed, servers, spec.dir.clone()) {
                Ok(hosts) if plan.needs_disks() => {
                    runtime = runtime.isolated(hosts.with_disks());
                }
                Ok(hosts) => runtime = runtime.isolated(hosts),
                Err(refused) => {
                    return Ok(self.could_not_run(&refused.into()));
                }
            }
        }
        let mut backend = match ChatBackend::start(spec, runtime, self.interrupt.clone()) {
            Ok(backend) => backend,
            Err(error) => return Ok(self.could_not_run(&error.into())),
        };
        let outcome = self.record(dir, &mut backend, None, display);
        match outcome {
            Ok(RunOutcome::Complete) if self.keep != Keep::Never => {
                self.check_while_running(dir, backend, display)
            }
            outcome => {
                // The verdict no longer needs the cluster. Teardown errors are reported, but do not prevent the
                // verdict.
                tear_down(&mut backend, display);
                self.check(dir, outcome?)
            }
        }
    }

    /// Runs and checks a plan for Maelstrom nodes.
    fn run_maelstrom(
        &self,
        maelstrom: &MaelstromConfig,
        dir: &RunDir,
        display: &mut RunProgress,
    ) -> Result<CheckedRun, Failure> {
        let (plan, seed) = (self.plan, self.seed);
        display.message(&format!(
            "plan `{}`, seed {seed}: starting {} of {}",
            sanitize(&plan.name),
            count(plan.cluster.servers.into(), "node"),
            sanitize(plan.system.name()),
        ));
        let interrupt = self.interrupt.clone();
        let started = MaelstromBackend::start(plan, maelstrom, &dir.nodes(), seed, interrupt);
        let outcome = match started {
            Ok(mut backend) => self.record(dir, &mut backend, None, display)?,
            Err(error) => return Ok(self.could_not_run(&error.into())),
        };
        self.check(dir, outcome)
    }

    /// Runs and checks a plan for an external system.
    fn run_external(
        &self,
        description: &Description,
        dir: &RunDir,
        display: &mut RunProgress,
    ) -> Result<CheckedRun, Failure> {
        let (plan, seed) = (self.plan, self.seed);
        // Load clients are started later.
        let clients = match plan.cluster.clients.len() {
            0 => String::new(),
            clients => format!(" and {}", count(clients, "client")),
        };
        display.message(&format!(
            "plan `{}`, seed {seed}: starting {} of {}{clients}",
            sanitize(&plan.name),
            count(plan.cluster.servers.into(), "server"),
            sanitize(&description.name),
        ));
        for lint in paxosctl_engine::plan::lints(plan) {
            display.message(&format!("warning: {}; {}", lint.message, lint.help));
        }
        if let Some(summary) = plan.layout().summary() {
            display.message(&summary);
        }
        for (server, off_us) in plan.cluster.clocks.iter().flatten() {
            let off = clock_offset(*off_us);
            display.message(&format!(
                "the clock of {server} is {off} off from the start"
            ));
        }
        let interrupt = self.interrupt.clone();
        let mut to_start = plan.clone();
        if self.keep != Keep::Never {
            // Enable clock control: a kept cluster may get manual clock faults later.
            to_start.cluster.clocks.get_or_insert_default();
        }
        let started = ExternalBackend::start_cluster(
            &to_start,
            description,
            &dir.nodes(),
            InitialData::Empty,
            seed,
            interrupt,
            &mut |text| display.message(text),
        );
        let mut backend = match started {
            Ok(backend) => backend,
            Err(error) => return Ok(self.could_not_run(&error.into())),
        };
        let network = backend.network().clone();
        let outcome = self.record(dir, &mut backend, Some(network), display);
        // Otherwise the backend is dropped here, which terminates all its processes.
        let may_keep = self.keep != Keep::Never && matches!(outcome, Ok(RunOutcome::Complete));
        let backend = Some(backend).filter(|_| may_keep);
        let checked = self.check(dir, outcome?)?;
        if let Some(mut backend) = backend
            && self.should_keep(checked.result.verdict)
        {
            backend.detach_from_run();
            let supervised =
                |name: &str| up::external::supervised(backend, None, plan, name, self.clusters);
            match self.leave_running(supervised) {
                Ok(()) => {
                    let name = runs_dir_name(&plan.name);
                    display.message(&format!(
                        "the cluster of {} is left running: `paxosctl ps {name}` shows it, \
                         `paxosctl exec --cluster {name} s1 -- sh` opens a shell in it, `paxosctl \
                         down {name}` stops it",
                        run_name(plan, seed)
                    ));
                }
                // The cluster was torn down instead; the verdict still counts.
                Err(failure) => {
                    display.message(&format!("warning: the cluster is not kept: {failure}"))
                }
            }
        } else if let Ok(Exit::Success) = check_run::exit_status(&checked.result) {
            // The data can take hundreds of megabytes per run, and nobody inspects it if the result is as expected.
            if let Err(error) = external::remove_data(plan, &dir.nodes()) {
                display.message(&format!(
                    "warning: the servers' data was not removed: {error}"
                ));
            }
        }
        Ok(checked)
    }

    /// Checks the saved history of a run with this outcome.
    fn check(&self, dir: &RunDir, outcome: RunOutcome) -> Result<CheckedRun, Failure> {
        match outcome {
            RunOutcome::Complete | RunOutcome::Interrupted => check_run::saved_run(dir, self.plan),
            RunOutcome::CouldNotRun(error) => Ok(self.could_not_run(&error.into())),
        }
    }

    /// Whether the cluster of a run with this verdict is left running.
    fn should_keep(&self, verdict: Verdict) -> bool {
        match self.keep {
            Keep::Always => true,
            Keep::OnFail => verdict != Verdict::Pass && claim(self.may_keep),
            Keep::Never => false,
        }
    }

    /// Checks the history while the cluster is still running, then keeps or tears down the cluster according to the
    /// verdict. The servers' disks are checked only once no server writes to them.
    fn check_while_running(
        &self,
        dir: &RunDir,
        mut backend: ChatBackend,
        display: &mut RunProgress,
    ) -> Result<CheckedRun, Failure> {
        let mut failed = false;
        let checked = check_run::while_running(dir, self.plan, |result| {
            failed = result.verdict != Verdict::Pass;
            if !self.should_keep(result.verdict) {
                tear_down(&mut backend, display);
                return true;
            }
            let left = self.leave_running(|name| {
                up::chat::supervised(backend, self.plan, name, self.clusters)
            });
            display.message(&match &left {
                Ok(()) => {
                    let name = runs_dir_name(&self.plan.name);
                    format!(
                        "the cluster of {} is left running: `paxosctl ps {name}` shows it, \
                         `paxosctl chat --cluster {name}` joins it, `paxosctl down {name}` stops it",
                        run_name(self.plan, self.seed)
                    )
                }
                // The cluster was torn down instead; the verdict still counts.
                Err(failure) => format!("warning: the cluster is not kept: {failure}"),
            });
            left.is_err()
        })?;
        if self.keep == Keep::OnFail && !failed && checked.result.verdict != Verdict::Pass {
            display.message(
                "only the servers' disks show the violation, and they can be read only after the servers exit: this cluster is not kept",
            );
        }
        Ok(checked)
    }

    /// Runs the plan against the cluster, and saves the history before any check. The dashboard shows the packets of
    /// `network`.
    fn record(
        &self,
        dir: &RunDir,
        backend: &mut dyn Backend,
        network: Option<Network>,
        display: &mut RunProgress,
    ) -> Result<RunOutcome, Failure> {
        let feed = self
            .dashboard
            .map(|dashboard| dashboard.start_feed(network))
            .transpose()?;
        let (outcome, truncated) = save::record_history(dir, |sink, is_full| {
            fail_fast::run(
                self.plan,
                self.seed,
                backend,
                &mut |line: Line| {
                    sink(&line);
                    if let Some(feed) = &feed {
                        feed.push_line(&line);
                    }
                },
                &mut |progress| display.show(progress),
                &|| self.interrupt.is_set() || is_full(),
            )
        })?;
        self.truncated.set(truncated);
        Ok(outcome)
    }

    /// Leaves the cluster running, with this process as its supervisor. `supervised` gets the cluster's name.
    ///
    /// # Errors
    /// The cluster was torn down instead.
    fn leave_running(&self, supervised: impl FnOnce(&str) -> Supervised) -> Result<(), Failure> {
        let handoff = self.handoff.expect("`--keep` runs in a forked process");
        let name = runs_dir_name(&self.plan.name);
        let _lock = self.clusters.lock_waiting(&name)?;
        refuse_if_up(self.clusters, &name)?;
        handoff.set(Supervisor::start(supervised(&name))?);
        Ok(())
    }

    fn could_not_run(&self, failure: &Failure) -> CheckedRun {
        let plan = self.plan;
        let (seed, reason) = (self.seed, failure.to_string());
        let mut result = run_loop::could_not_run(plan, seed, self.mode, reason);
        if let Failure::Interrupted { .. } = failure {
            result.set_verdict(Verdict::Interrupted);
        }
        result.into()
    }
}

fn tear_down(backend: &mut ChatBackend, display: &mut RunProgress) {
    if let Err(leftovers) = backend.tear_down() {
        for leftover in leftovers {
            display.message(&format!("warning: {leftover}"));
        }
    }
}
