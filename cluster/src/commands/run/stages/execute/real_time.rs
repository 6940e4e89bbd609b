//! Executes a run on real processes, from startup to teardown.

use std::cell::RefCell;
use std::fs;
use std::path::Path;

use paxosctl_engine::fail_fast;
use paxosctl_engine::run::RunOutcome;
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::schedule::all_servers;
use paxosctl_engine::system::{Description, MaelstromConfig};
use paxosctl_engine::under_test::{Backend, ExecutionMode, clock_offset};
use paxosctl_text::sanitize;

use super::{Executed, Run, record_history, show_lints};
use crate::backend::chat::{ChatBackend, ClusterSpec};
use crate::backend::external::{ExternalBackend, InitialData, add_control_run};
use crate::backend::maelstrom::MaelstromBackend;
use crate::commands::event_format::count;
use crate::commands::run::prepared;
use crate::exit::Failure;
use crate::private_fs;
use crate::process::{NodeHosts, Runtime, trial};
use crate::progress::RunProgress;
use crate::randomness::random_u64;
use crate::state::{NODES_DIR, RunDir};

/// A running cluster. Dropping it terminates all its processes.
pub(in crate::commands::run) enum Cluster {
    Chat(Box<ChatBackend>),
    External(Box<ExternalBackend>),
    Maelstrom(Box<MaelstromBackend>),
}

/// A cluster, or the reason for the verdict COULD NOT RUN.
type Started = Result<Cluster, Failure>;

impl Cluster {
    /// Teardown errors are reported, but do not prevent the verdict.
    pub fn tear_down(self, display: &mut RunProgress) {
        if let Cluster::Chat(mut backend) = self
            && let Err(leftovers) = backend.tear_down()
        {
            for leftover in leftovers {
                display.message(&format!("warning: {leftover}"));
            }
        }
    }
}

pub(super) fn execute(
    run: &Run,
    dir: &RunDir,
    display: &mut RunProgress,
) -> Result<Executed, Failure> {
    let started = match (run.plan.system.maelstrom(), run.plan.system.description()) {
        (Some(maelstrom), _) => start_maelstrom(run, maelstrom, dir, display),
        (None, Some(description)) => start_external(run, description, dir, display),
        (None, None) => start_chat(run, dir, display)?,
    };
    let mut cluster = match started {
        Ok(cluster) => cluster,
        Err(failure) => {
            return Ok(Executed {
                failure: Some(failure),
                ..Executed::default()
            });
        }
    };
    let recorded = record(run, dir, &mut cluster, display);
    let mut executed = Executed {
        has_disposable_data: matches!(cluster, Cluster::External(_)),
        ..Executed::default()
    };
    match recorded {
        Ok((RunOutcome::Complete, _)) if run.keeper.is_some() => executed.cluster = Some(cluster),
        _ => cluster.tear_down(display),
    }
    let (outcome, truncated) = recorded?;
    executed.truncated = truncated;
    if let RunOutcome::CouldNotRun(error) = outcome {
        executed.failure = Some(error.into());
    }
    Ok(executed)
}

/// Runs the plan against the cluster. Also returns the reason that the history was truncated, if it was.
fn record(
    run: &Run,
    dir: &RunDir,
    cluster: &mut Cluster,
    display: &mut RunProgress,
) -> Result<(RunOutcome, Option<String>), Failure> {
    // The dashboard shows the packets of the network.
    let (network, backend): (_, &mut dyn Backend) = match cluster {
        Cluster::Chat(backend) => (None, backend.as_mut()),
        Cluster::External(backend) => (Some(backend.network().clone()), backend.as_mut()),
        Cluster::Maelstrom(backend) => (None, backend.as_mut()),
    };
    let feed = run.dashboard.map(|dashboard| dashboard.start_feed(network));
    let feed = feed.transpose()?;
    let display = RefCell::new(display);
    record_history(dir, |sink, is_full| {
        fail_fast::run(
            run.plan,
            run.seed,
            backend,
            &mut |mut line: Line| {
                let report = &mut |text: &str| display.borrow_mut().message(text);
                add_control_run(
                    &mut line,
                    run.plan,
                    run.seed,
                    &dir.nodes(),
                    run.interrupt,
                    report,
                );
                sink(&line);
                if let Some(feed) = &feed {
                    feed.push_line(&line);
                }
            },
            &mut |progress| display.borrow_mut().show(progress),
            &|| run.interrupt.is_set() || is_full(),
        )
    })
}

fn start_chat(run: &Run, dir: &RunDir, display: &mut RunProgress) -> Result<Started, Failure> {
    let (plan, seed) = (run.plan, run.seed);
    let cluster = random_u64()?;
    let mut spec = ClusterSpec::from_plan(&plan.cluster, dir.nodes(), cluster, seed);
    spec.keeps_copies = plan.rolls_back();
    let mut runtime = Runtime::local()?;
    display.message(&format!(
        "{}: starting a balancer, {} and {}{}",
        run.heading(),
        count(spec.servers.into(), "server"),
        count(spec.clients.len(), "client"),
        match run.mode {
            ExecutionMode::Isolated => ", each in its own sandbox",
            _ => "",
        }
    ));
    if run.mode == ExecutionMode::Isolated {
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
            Err(refused) => return Ok(Err(refused.into())),
        }
    }
    Ok(
        match ChatBackend::start(spec, runtime, run.interrupt.clone()) {
            Ok(backend) => Ok(Cluster::Chat(backend.into())),
            Err(error) => Err(error.into()),
        },
    )
}

fn start_maelstrom(
    run: &Run,
    maelstrom: &MaelstromConfig,
    dir: &RunDir,
    display: &mut RunProgress,
) -> Started {
    let (plan, interrupt) = (run.plan, run.interrupt.clone());
    display.message(&format!(
        "{}: starting {} of {}",
        run.heading(),
        count(plan.cluster.servers.into(), "node"),
        sanitize(plan.system.name()),
    ));
    let backend = MaelstromBackend::start(plan, maelstrom, &dir.nodes(), run.seed, interrupt)?;
    Ok(Cluster::Maelstrom(backend.into()))
}

fn start_external(
    run: &Run,
    description: &Description,
    dir: &RunDir,
    display: &mut RunProgress,
) -> Started {
    let plan = run.plan;
    // Load clients are started later.
    let clients = match plan.cluster.clients.len() {
        0 => String::new(),
        clients => format!(" and {}", count(clients, "client")),
    };
    display.message(&format!(
        "{}: starting {} of {}{clients}",
        run.heading(),
        count(plan.cluster.servers.into(), "server"),
        sanitize(&description.name),
    ));
    show_lints(plan, display);
    if let Some(summary) = plan.layout().summary() {
        display.message(&summary);
    }
    for (server, off_us) in plan.cluster.clocks.iter().flatten() {
        let off = clock_offset(*off_us);
        display.message(&format!(
            "the clock of {server} is {off} off from the start"
        ));
    }
    if let Some((preparation, store)) = plan.preparation().zip(trial::prepared_store()) {
        let prepare = |dir: &Path| {
            ExternalBackend::prepare_servers(
                &preparation,
                &dir.join(NODES_DIR),
                run.interrupt.clone(),
            )
            .ok()
        };
        if let Some(stored) = prepared::obtain(&preparation, None, &store, prepare) {
            prepared::copy(&stored, &dir.nodes())
                .map_err(|error| Failure::file("copy", &stored, error))?;
        }
    }
    let mut to_start = plan.clone();
    if run.keeper.is_some() {
        // Enable clock control: a kept cluster may get manual clock faults later.
        to_start.cluster.clocks.get_or_insert_default();
    }
    let mut backend = ExternalBackend::start_cluster(
        &to_start,
        description,
        &dir.nodes(),
        InitialData::Empty,
        run.seed,
        run.interrupt.clone(),
        &mut |text| display.message(text),
    )?;
    if run.keeper.is_none() {
        backend.enable_final_stop();
    }
    Ok(Cluster::External(backend.into()))
}
