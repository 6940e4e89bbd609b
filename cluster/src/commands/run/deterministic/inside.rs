//! The supervisor's and the harness's processes of a deterministic run.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use paxosctl_engine::fail_fast;
use paxosctl_engine::run::RunOutcome;
use paxosctl_engine::under_test::Backend;
use paxosctl_sim::{Options, Summary, Supervisor, guest};

use super::{Job, Message, export};
use crate::backend::external::{self, ExternalBackend, InitialData};
use crate::backend::maelstrom::MaelstromBackend;
use crate::commands::run::{prepared, record_history};
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::private_fs;
use crate::state::{NODES_DIR, RunDir, RunLocation};

/// Hidden first arguments.
pub(super) const SUPERVISOR: &str = "simulation-supervisor";
const HARNESS: &str = "simulation-harness";

/// All are in [`paxosctl_sim::PRIVATE_DIR`]. Programs see the run's path, so it must not vary.
pub(super) const RUN_DIR: &str = "/dev/shm/paxosctl";
const JOB_FILE: &str = "/dev/shm/job.json";
const PREPARED_DIR: &str = "/dev/shm/prepared";

/// Runs as the supervisor or the harness, if this process was started as one.
pub fn serve_simulation() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    match arguments.next()?.to_str()? {
        SUPERVISOR => {
            let failed = |error: io::Error| Summary {
                failure: Some(error.to_string()),
                ..Summary::default()
            };
            let summary =
                supervise(Path::new(&arguments.next()?), arguments.next()).unwrap_or_else(failed);
            let is_stopped = summary.stopped.is_some();
            send(&Message::Summary(summary.into()));
            // A second line of input says that `down` knows of the stopped processes.
            if is_stopped && io::stdin().lines().next().is_some() {
                loop {
                    std::thread::park();
                }
            }
        }
        HARNESS => {
            let recorded = guest::run(|| record().map_err(|failure| failure.to_string()));
            send(&Message::Recorded(
                recorded.unwrap_or_else(|error| Err(error.to_string())),
            ));
        }
        _ => return None,
    }
    Some(ExitCode::SUCCESS)
}

fn send(message: &Message) {
    let line = serde_json::to_string(message).expect("a message is JSON") + "\n";
    let _ = io::stdout().write_all(line.as_bytes());
}

fn supervise(dir: &Path, stored: Option<OsString>) -> io::Result<Summary> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let job: Job = serde_json::from_slice(line.as_bytes())?;
    let trace = job
        .traces
        .then(|| {
            private_fs::options()
                .write(true)
                .open(dir.join("calls.txt"))
        })
        .transpose()?;
    // The simulation's mounts may hide the directories.
    let (dir, stored) = (File::open(dir)?, stored.map(File::open).transpose()?);
    let outside = |dir: &File| PathBuf::from(format!("/proc/self/fd/{}", dir.as_raw_fd()));
    let context = |action| move |error| io::Error::other(format!("cannot {action}: {error}"));
    let supervisor =
        Supervisor::isolate(job.stop_at.is_some()).map_err(context("create namespaces"))?;
    let surroundings = job.surroundings;
    paxosctl_sim::place(&supervisor, &surroundings.placements).map_err(context(
        "show the project and the programs at their recorded paths",
    ))?;
    if job.plan.system.maelstrom().is_some() {
        // Its nodes run without sandboxes, which would do this.
        paxosctl_sim::cover_sysctls().map_err(context("cover /proc/sys"))?;
    }
    std::env::set_current_dir(&surroundings.inputs.work_dir)
        .or_else(|_| std::env::set_current_dir("/"))?;
    fs::write(JOB_FILE, line)?;
    if let Some(stored) = stored {
        prepared::copy(&outside(&stored), Path::new(PREPARED_DIR))
            .map_err(context("copy the prepared data"))?;
    }
    let mut summary = supervisor.run(Options {
        harness: vec![HARNESS.into()],
        seed: job.seed,
        epoch: Duration::from_secs(job.epoch),
        trace,
        project: surroundings.inputs.checkout.map(|it| it.root),
        listings: surroundings.listings,
        has_failpoints: job.plan.needs_breakpoints(),
        coverage: job.coverage,
    });
    if Path::new(RUN_DIR).exists() {
        // Depending on the kernel, a layer holds the changes to an image or a copy of it.
        let nodes = Path::new(RUN_DIR).join(NODES_DIR);
        let is_layer = |path: &Path| external::is_layer(&nodes, path);
        let files = export::copy_contents(Path::new(RUN_DIR), &outside(&dir), &is_layer)
            .map_err(context("save its files"))?;
        // This covers what was written without a system call.
        summary.digest ^= u64::from(files);
    }
    Ok(summary)
}

/// Runs the plan, and saves its history. Returns the reason if that was truncated.
fn record() -> Result<Option<String>, Failure> {
    let job = fs::read(JOB_FILE).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
    let Job {
        plan,
        seed,
        stop_at,
        is_preparation,
        ..
    } = job.map_err(|error| Failure::file("read", Path::new(JOB_FILE), error))?;
    let dir = RunDir::create(&RunLocation::Out(RUN_DIR.into()), &plan.name, seed)?;
    let (interrupt, nodes) = (Interrupt::install()?, dir.nodes());
    if is_preparation {
        ExternalBackend::prepare_servers(&plan, &nodes, interrupt)?;
        return Ok(None);
    }
    if Path::new(PREPARED_DIR).exists() {
        fs::rename(PREPARED_DIR, &nodes).map_err(|error| Failure::file("create", &nodes, error))?;
    }
    let mut backend: Box<dyn Backend> = match (plan.system.maelstrom(), plan.system.description()) {
        (Some(maelstrom), _) => Box::new(MaelstromBackend::start(
            &plan,
            maelstrom,
            &nodes,
            seed,
            interrupt.clone(),
        )?),
        (_, Some(description)) => {
            let note = &mut |text: &str| send(&Message::Note(text.into()));
            let mut backend = ExternalBackend::start_cluster(
                &plan,
                description,
                &nodes,
                InitialData::Empty,
                seed,
                interrupt.clone(),
                note,
            )?;
            backend.enable_final_stop();
            Box::new(backend)
        }
        _ => unreachable!("the chat has its own simulator"),
    };
    if let Some(time) = stop_at {
        guest::stop_after(time.saturating_sub(backend.now()));
    }
    let (outcome, truncated) = record_history(&dir, |sink, is_full| {
        fail_fast::run(
            &plan,
            seed,
            &mut *backend,
            &mut |mut line| {
                let note = &mut |text: &str| send(&Message::Note(text.into()));
                external::add_control_run(&mut line, &plan, seed, &nodes, &interrupt, note);
                sink(&line);
            },
            &mut |progress| send(&Message::Progress(progress.into())),
            &|| interrupt.is_set() || is_full(),
        )
    })?;
    match outcome {
        RunOutcome::Complete | RunOutcome::Interrupted => Ok(truncated),
        RunOutcome::CouldNotRun(error) => Err(error.into()),
    }
}
