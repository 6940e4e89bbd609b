//! Executes a single run of unmodified programs under the deterministic supervisor.
//!
//! Three processes take part. This one shows the progress, and checks the history. Its child is the supervisor, and
//! that one's child is the harness, which runs the ordinary backend and run loop in virtual time.

mod epoch;
pub(super) mod export;
mod inside;
mod secrets;
pub(in crate::commands) mod stop_at;
mod surroundings;

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{fs, thread};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use paxosctl_engine::plan::{Plan, Resource};
use paxosctl_engine::system::UidMode;
use paxosctl_sim::Summary;
use paxosctl_sim::code::CoverageOptions;
use paxosctl_text::sanitize;
use serde::{Deserialize, Serialize};

use super::prepared;
use super::stages::Run;
use super::stages::execute::{Executed, show_lints};
use crate::backend::external;
use crate::crash::ScratchDir;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::process::trial;
use crate::progress::{RunProgress, Update};
use crate::redact;
use crate::state::{Execution, RunDir, code, tree};
pub use inside::serve_simulation;
use surroundings::Surroundings;

/// Real time that an interrupted simulation gets to save its history.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
const INTERRUPT_POLL: Duration = Duration::from_millis(50);

/// The first line of the supervisor's input.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Job {
    /// Whether the plan is a preparation, whose servers are only prepared.
    is_preparation: bool,
    plan: Plan,
    seed: u64,
    epoch: u64,
    traces: bool,
    coverage: Option<CoverageOptions>,
    /// A time of the run at which its processes are left to a debugger.
    stop_at: Option<Duration>,
    surroundings: Surroundings,
}

/// A line of the output of the harness or the supervisor.
#[derive(Serialize, Deserialize)]
enum Message {
    Note(String),
    Progress(Update),
    /// The reason for a truncated history, or for having none.
    Recorded(Result<Option<String>, String>),
    Summary(Box<Summary>),
}

/// The destination of a run's code coverage.
#[derive(Debug, Clone, Default)]
pub enum CoverageUse {
    #[default]
    None,
    /// The run's report and directory.
    Report,
    /// [`CheckedRun::code`](crate::commands::check_run::CheckedRun::code).
    Search(CoverageOptions),
}

impl CoverageUse {
    /// Coverage is not measured for the chat or for Maelstrom nodes.
    pub(crate) fn supports(plan: &Plan) -> bool {
        plan.system
            .description()
            .is_some_and(|it| it.maelstrom.is_none())
    }
}

/// The reason that a plan cannot run under the supervisor, if that is known beforehand.
pub(in crate::commands) fn refusal(plan: &Plan) -> Option<&'static str> {
    let mut specs = plan
        .system
        .description()
        .into_iter()
        .flat_map(|description| description.server_specs());
    let has_many_ids = specs.any(|spec| spec.container.ids == Some(UidMode::Many));
    let limits_memory = plan.expect.growth.limits.contains_key(&Resource::Memory);
    has_many_ids.then_some("a simulation has one user ID, so it cannot run `ids: many`")
        .or(limits_memory.then_some("a simulation does not measure memory: remove `memory` from `growth`, or run without --sim"))
}

/// # Errors
/// This kernel or processor cannot simulate.
pub(in crate::commands) fn check_machine() -> Result<(), Failure> {
    paxosctl_sim::platform::obstacle().map_or(Ok(()), |reason| Err(Failure::Cluster(reason)))
}

fn start_failure(error: io::Error) -> Failure {
    Failure::Cluster(format!("cannot start the supervisor: {error}"))
}

pub(super) fn execute(
    run: &Run,
    job: &Job,
    dir: &RunDir,
    display: &mut RunProgress,
) -> Result<Executed, Failure> {
    let plan = run.plan;
    let system = sanitize(plan.system.name());
    display.message(&format!("{}: simulating {system}", run.heading()));
    show_lints(plan, display);
    if run
        .original
        .is_some_and(|original| original.was_interrupted)
    {
        display
            .message("warning: the saved run was interrupted, so this run is not compared with it");
    }
    let (mut recorded, mut summary) = (Err("the simulation ended unexpectedly".to_owned()), None);
    if let Some(directory) = run.original.and(job.surroundings.directory.as_ref()) {
        display.message(&sanitize(&format!(
            "replaying with the project in {}",
            directory.display()
        )));
    }
    let supervised = supervise(job, dir, run.interrupt, |message| match message {
        Message::Note(text) => display.message(&text),
        Message::Progress(update) => display.show_update(update),
        Message::Recorded(result) => recorded = result,
        Message::Summary(result) => summary = Some(*result),
    });
    supervised.map_err(start_failure)?;
    let killed = || Summary {
        failure: Some("the supervisor was killed".into()),
        ..Summary::default()
    };
    let mut execution = Execution::new(dir, run.seed, job.epoch, summary.unwrap_or_else(killed));
    let trace = dir.locate("calls.txt");
    secrets::remove(&mut execution, &trace)
        .map_err(|error| Failure::file("write", &trace, error))?;
    let reached = std::mem::take(&mut execution.summary.coverage);
    execution.was_interrupted = run.interrupt.is_set();
    if let Some(failure) = &execution.summary.failure {
        recorded = Err(format!(
            "the simulation failed: {failure}; without --sim, the plan may still run"
        ));
        // Nothing vouches for this history, so `check` must not find it.
        let _ = fs::remove_file(dir.history());
    }
    let needs_hosts = execution.summary.failure.is_some() || plan.system.maelstrom().is_none();
    // Inside its namespaces, the simulation cannot tell what this machine lacks.
    let problem = (recorded.is_err() && needs_hosts)
        .then(|| super::machine::problem(plan.needs_disks(), false))
        .flatten();
    if let Some(problem) = &problem {
        recorded = Err(problem.to_string());
    }
    let is_refused =
        problem.is_some() || (execution.summary.failure.is_some() && execution.summary.calls == 0);
    let is_comparable = !is_refused && !execution.was_interrupted;
    execution.replay = run
        .original
        .filter(|original| is_comparable && !original.was_interrupted)
        .map(|original| {
            job.surroundings.explain(
                execution.compare(original),
                plan,
                [&original.summary, &execution.summary],
            )
        });
    execution.inputs = Some(job.surroundings.inputs(plan, &execution.summary));
    execution.save(dir)?;
    // The plan's recorded path may lead to another checkout.
    let replay_command = run.original.map(|original| match &original.dir {
        Some(original_dir) if is_refused => Execution::replay_command(original_dir),
        _ => Execution::replay_command(dir),
    });
    let failure = recorded
        .as_ref()
        .err()
        .map(|reason| failure_in(dir, reason));
    Ok(Executed {
        failure,
        truncated: recorded.unwrap_or_default(),
        // A replay makes the data again.
        has_disposable_data: true,
        execution: Some(execution),
        replay_command,
        code: reached.into_iter().map(code::program_run).collect(),
        ..Executed::default()
    })
}

/// A failure inside the simulation, with the paths that its files have outside.
fn failure_in(dir: &RunDir, reason: &str) -> Failure {
    Failure::Cluster(reason.replace(inside::RUN_DIR, &dir.path().to_string_lossy()))
}

impl Job {
    pub fn new(run: &Run, stop_at: Option<Duration>) -> Result<Job, Failure> {
        let surroundings = Surroundings::new(run.plan, run.original);
        for mut description in run.plan.configurations() {
            // A replay may take its secrets from the files of another checkout.
            description.here = surroundings.real(&description.here);
            redact::register(&description);
        }
        if run.original.is_some() {
            // A simulation has no network, and unpacking an image would change its execution.
            external::fetch_images(run.plan, |here| surroundings.real(here))?;
        }
        Ok(Job {
            is_preparation: false,
            plan: run.plan.clone(),
            seed: run.seed,
            epoch: (run.original)
                .map_or_else(|| epoch::for_plan(run.plan), |original| original.epoch),
            traces: run.trace,
            coverage: match &run.coverage {
                CoverageUse::None => None,
                CoverageUse::Report => Some(CoverageOptions::default()),
                CoverageUse::Search(options) => Some(options.clone()),
            },
            surroundings,
            stop_at,
        })
    }

    /// Simulates the preparation of this job's system, with a fixed seed. `None` if that failed.
    fn prepare(&self, preparation: &Plan, dir: &Path, interrupt: &Interrupt) -> Option<()> {
        let job = Job {
            is_preparation: true,
            plan: preparation.clone(),
            seed: 0,
            traces: false,
            coverage: None,
            stop_at: None,
            ..self.clone()
        };
        let (mut is_prepared, mut is_exported) = (false, false);
        let simulated = simulate(&job, dir, None, interrupt, &mut |message| match message {
            Message::Recorded(result) => is_prepared = result.is_ok(),
            Message::Summary(summary) => is_exported = summary.failure.is_none(),
            Message::Note(_) | Message::Progress(_) => {}
        });
        (simulated.is_ok() && is_prepared && is_exported).then_some(())
    }
}

/// Simulates a run. Returns the supervisor if it holds stopped processes.
///
/// Reusable data is prepared in a simulation of its own, also for a single run. A replay then repeats a trial that had a copy.
fn supervise(
    job: &Job,
    dir: &RunDir,
    interrupt: &Interrupt,
    mut receive: impl FnMut(Message),
) -> io::Result<Option<Child>> {
    let mut own_store = None;
    let stored = job.plan.preparation().and_then(|plan| {
        let store = trial::prepared_store().or_else(|| {
            let store = ScratchDir::for_servers(&plan, dir.work_dir()).ok()?;
            Some(own_store.insert(store).dir().to_owned())
        })?;
        prepared::obtain(&plan, Some(job.epoch), &store, |dir| {
            job.prepare(&plan, dir, interrupt)
        })
    });
    let mut saved = Ok(());
    let supervisor = simulate(
        job,
        dir.work_dir(),
        stored.as_deref(),
        interrupt,
        &mut |message| {
            if let Message::Summary(_) = message {
                saved = save_history(dir);
            }
            receive(message);
        },
    )?;
    saved.map(|()| supervisor)
}

/// Moves the exported history into place. It is masked, except for the values of operations, which stay.
fn save_history(dir: &RunDir) -> io::Result<()> {
    for saved in [dir.history(), dir.history_sum()] {
        let exported = dir.work_dir().join(saved.file_name().unwrap_or_default());
        if !saved.exists() && exported.exists() {
            tree::rename(&exported, &saved)?;
        }
    }
    Ok(())
}

/// Runs the supervisor, which exports the files of the simulation to `dir`. The nodes begin with the `prepared` data.
fn simulate(
    job: &Job,
    dir: &Path,
    prepared: Option<&Path>,
    interrupt: &Interrupt,
    receive: &mut dyn FnMut(Message),
) -> io::Result<Option<Child>> {
    let mut command = Command::new("/proc/self/exe");
    command
        .arg0("paxosctl")
        .arg(inside::SUPERVISOR)
        .arg(dir)
        .args(prepared)
        .envs(&job.surroundings.inputs.releases)
        .env("PATH", &job.surroundings.inputs.path);
    if job.stop_at.is_some() {
        // Our caller may wait for the end of our output.
        command.stderr(Stdio::null());
    }
    // Ctrl-C reaches the simulation only through us.
    let mut child = command
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let (mut input, output) = (child.stdin.take(), child.stdout.take().expect("a pipe"));
    let line = serde_json::to_string(job).expect("a plan is JSON");
    let _ = input.as_mut().map(|input| writeln!(input, "{line}"));
    let (sender, messages) = mpsc::channel();
    let lines = BufReader::new(output).lines().map_while(Result::ok);
    thread::Builder::new().spawn(move || {
        lines
            .filter_map(|line| serde_json::from_slice(line.as_bytes()).ok())
            .try_for_each(|message| sender.send(message).ok())
    })?;
    let mut stopped_at = None;
    loop {
        match messages.recv_timeout(INTERRUPT_POLL) {
            Ok(Message::Summary(summary)) if summary.stopped.is_some() && input.is_some() => {
                receive(Message::Summary(summary));
                child.stdin = input;
                return Ok(Some(child));
            }
            Ok(message) => receive(message),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return child.wait().map(|_| None),
        }
        if interrupt.is_set() {
            drop(input.take());
            if stopped_at.get_or_insert_with(Instant::now).elapsed() > STOP_TIMEOUT {
                let _ = kill(Pid::from_raw(child.id() as i32), Signal::SIGKILL);
            }
        }
    }
}
