//! `run --sim --stop-at`: replays a run up to a moment, and leaves its processes to a debugger.
//!
//! They are recorded as a supervised cluster that answers no requests, so `down` kills their supervisor.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::Child;
use std::time::Duration;

use paxosctl_engine::plan::shell_path;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::schedule::expand_random;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_sim::StoppedProcess;
use paxosctl_text::{sanitize, time};

use super::super::RunRequest;
use super::super::stages::prepare;
use super::{Job, Message, failure_in, start_failure, supervise};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{note, print};
use crate::process::{Identity, nested_pids};
use crate::state::{Execution, SupervisedCluster};

pub(in crate::commands) fn run(request: &RunRequest, at: Duration) -> Result<Exit, Failure> {
    let planned = &request.runs.firsts[0];
    if request.runs.is_series() || planned.mode != ExecutionMode::Deterministic {
        return Err(Failure::Usage(
            "--stop-at needs a single run of an external system; for the chat, use --trace".into(),
        ));
    }
    let (plan, interrupt) = (
        expand_random(&planned.written, planned.seed),
        Interrupt::install()?,
    );
    let run = request.run_of(planned, &plan, &interrupt);
    let (job, at) = (Job::new(&run, Some(at))?, time(micros(at)));
    let dir = prepare::create_run_dir(run.location, &plan, run.seed)?;
    note(&format!("{}: simulating until {at}", run.heading()));
    let (mut summary, mut failure) = (None, None);
    let supervisor = supervise(&job, &dir, &interrupt, |message| match message {
        Message::Note(text) => note(&text),
        Message::Progress(_) => {}
        Message::Recorded(result) => failure = result.err(),
        Message::Summary(result) => summary = Some(*result),
    });
    // Without a verdict or a digest, the history must not pass for that of a run.
    let _ = std::fs::remove_file(dir.history());
    interrupt.check()?;
    let supervisor = supervisor.map_err(start_failure)?;
    let mut summary =
        summary.ok_or_else(|| Failure::Cluster("the supervisor was killed".into()))?;
    let Some((supervisor, stopped)) = supervisor.zip(summary.stopped.take()) else {
        return Err(match summary.failure.or(failure) {
            Some(reason) => failure_in(&dir, &reason),
            None => Failure::Usage(format!("the run ended before {at}; choose an earlier time")),
        });
    };
    let execution = Execution::new(&dir, run.seed, job.epoch, summary);
    let replay = run.original.map(|original| {
        job.surroundings.explain(
            execution.compare_beginning(original),
            run.plan,
            [&original.summary, &execution.summary],
        )
    });
    if let Some(directory) = replay.as_ref().and_then(|it| it.directory.as_ref()) {
        note(&format!(
            "replayed with the project in {}",
            sanitize(directory)
        ));
    }
    match replay {
        Some(replay) if replay.diverged_after_us.is_some() => {
            return Err(Failure::Cluster(replay.to_string()));
        }
        Some(replay) if !replay.changed_programs.is_empty() => {
            let changed = sanitize(&replay.changed_programs.join(", "));
            note(&format!("warning: changed since the saved run: {changed}"));
        }
        _ => {}
    }
    dir.publish().inspect(|text| note(&format!("note: {text}")));
    let pids = nested_pids(supervisor.id());
    let name = format!("stopped-{}", supervisor.id());
    // The init process of a PID namespace exits last.
    let init = pids.get(&1).and_then(|&pid| Identity::from_pid(pid));
    let cluster = SupervisedCluster::here(
        &name,
        plan.system.name(),
        plan.path.clone(),
        dir.nodes(),
        Vec::from_iter(init),
    );
    keep(request, cluster, supervisor)?;
    print(&format!(
        "{}\nstopped at {at}; the processes cannot continue\ninspect one: gdb -iex 'set sysroot /' -p PID\n\
         their files and logs: {}\nclean up: paxosctl down {name}\n",
        table(stopped, &pids),
        shell_path(dir.nodes())
    ))?;
    Ok(Exit::Success)
}

/// Records the cluster for `down`. Only then is its supervisor told to outlive us.
fn keep(
    request: &RunRequest,
    mut cluster: SupervisedCluster,
    mut supervisor: Child,
) -> Result<(), Failure> {
    let killed = || Failure::Cluster("the supervisor was killed".into());
    cluster.keeper = Identity::from_pid(supervisor.id()).ok_or_else(killed)?;
    cluster.is_stopped_simulation = true;
    let _lock = request.clusters.lock(&cluster.name)?;
    request.clusters.write_supervised(&cluster)?;
    writeln!(supervisor.stdin.take().ok_or_else(killed)?).map_err(|_| killed())
}

fn table(mut stopped: Vec<StoppedProcess>, pids: &BTreeMap<u32, u32>) -> String {
    stopped.sort_by(|one, other| one.node.cmp(&other.node));
    let rows = stopped.iter().filter_map(|process| {
        let (node, program) = (sanitize(&process.node), sanitize(&process.program));
        Some(format!(
            "{node:<12} {:>8}  {program}\n",
            pids.get(&process.pid)?
        ))
    });
    format!(
        "{:<12} {:>8}  program\n{}",
        "node",
        "PID",
        rows.collect::<String>()
    )
}
