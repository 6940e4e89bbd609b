//! Validates the arguments of `run`, and loads its plans.

use std::collections::BTreeMap;
use std::fs::DirEntry;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use nix::sys::resource::{Resource, getrlimit};
use paxosctl_engine::chat::sim;
use paxosctl_engine::chat::sim::PlantedBug;
use paxosctl_engine::plan::{self, Plan, PlanErrors};
use paxosctl_engine::saved::result::mode_name;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_text::sanitize;

use super::deterministic::CoverageUse;
use super::matrix::{self, PlannedRun, RunMatrix};
use super::series_index;
use super::{Keep, RunRequest, series_dir, shard};
use crate::backend::external::simulation::real_time_refusal;
use crate::backend::external::{check_pinned, pin_images};
use crate::cli::RunArgs;
use crate::commands::check_run::saved_plan;
use crate::commands::explore::capacity::available_memory;
use crate::commands::node::planted_bug;
use crate::commands::reporting::Reports;
use crate::exit::{Failure, PlanProblems};
use crate::output::note;
use crate::plans;
use crate::process::trial;
use crate::randomness::default_seed;
use crate::state::{Clusters, Execution, RunDir, RunLocation, home};

impl RunRequest {
    /// # Errors
    /// A plan has no servers of an external system.
    pub fn report_coverage(&mut self) -> Result<(), Failure> {
        if self
            .runs
            .firsts
            .iter()
            .any(|run| !CoverageUse::supports(&run.written))
        {
            return Err(Failure::Usage("--coverage needs a system description; it supports neither the chat nor Maelstrom nodes".into()));
        }
        self.coverage = CoverageUse::Report;
        Ok(())
    }

    /// Loads all plans before anything starts, and reports all their errors together. `regression` is the value of that option.
    pub(in crate::commands) fn new(
        args: RunArgs,
        regression: Option<u32>,
        clusters: Clusters,
    ) -> Result<RunRequest, Failure> {
        let shard = args.series.shard.filter(|_| !args.dry_run);
        let part = args.out.clone().zip(shard);
        RunRequest::validate(args, regression, clusters).inspect_err(|_| {
            if let Some((out, shard)) = part {
                shard::supersede(&series_dir(out, Some(shard)));
            }
        })
    }

    fn validate(
        args: RunArgs,
        regression: Option<u32>,
        clusters: Clusters,
    ) -> Result<RunRequest, Failure> {
        let plant = args.plant.as_deref().map(str::parse).transpose()?;
        let plant = plant.or(planted_bug()?.map(PlantedBug::Inside));
        let runs = run_matrix(&args, regression)?;
        refuse_conflicts(&args, &runs)?;
        let (series, several) = (args.series, runs.is_series());
        let jobs = match args.jobs {
            Some(jobs) => jobs as usize,
            None if args.sim => thread::available_parallelism().map_or(1, |cores| cores.get()),
            None => 1,
        };
        let jobs = jobs.min(runs.count());
        if jobs > 1 && !args.sim && !args.isolated {
            refuse_shared_ports(&runs)?;
        }
        let index = match args.out {
            None => RunLocation::Home(home()),
            Some(dir) if several => RunLocation::Below(series_dir(dir, series.shard)),
            Some(dir) => RunLocation::Out(dir),
        };
        let series_index = runs
            .is_series()
            .then(|| series_index::choose(&index, &runs));
        Ok(RunRequest {
            runs,
            lasts: series.lasts,
            index,
            jobs,
            fail_fast: args.fail_fast,
            is_regression: regression.is_some(),
            keep: match (args.keep, args.keep_on_fail) {
                (true, _) => Keep::Always,
                (false, true) => Keep::OnFail,
                (false, false) => Keep::Never,
            },
            watch: args.watch,
            no_open: args.no_open,
            series_index,
            dry_run: args.dry_run,
            reports: Reports::new(args.reports, several)?.with_verbose(args.verbose),
            progress: args.progress,
            trace: args.trace,
            coverage: CoverageUse::None,
            shrink: !args.no_shrink,
            plant,
            clusters,
        })
    }
}

/// Numbers and labels the runs of all plans.
fn run_matrix(args: &RunArgs, regression: Option<u32>) -> Result<RunMatrix, Failure> {
    let mut firsts = first_runs(args, regression)?;
    firsts = firsts
        .iter()
        .flat_map(|first| {
            (0..repetitions(first, args, regression))
                .map(|offset| first.with_seed_offset(offset.into()))
        })
        .collect();
    let plans: Vec<Arc<Plan>> = firsts.iter().map(|first| first.written.clone()).collect();
    check_pinned(plans.iter().map(|plan| &**plan), &args.images)?;
    let mut runs_before: BTreeMap<(Arc<str>, &str), u64> = BTreeMap::new();
    for (first, label) in firsts.iter_mut().zip(matrix::plan_labels(&plans)) {
        // A plan may be listed twice.
        let mode = mode_name(first.mode);
        let before = runs_before.entry((label.clone(), mode)).or_default();
        first.number = *before + 1;
        *before += u64::from(args.runs);
        first.label = label;
    }
    Ok(RunMatrix {
        firsts,
        runs_per_plan: args.series.lasts.is_none().then_some(u64::from(args.runs)),
        shard: args.series.shard.map(|arg| arg.shard),
    })
}

/// The number of times that a plan enters the matrix. Warns if a regression test gets too few runs, or another mode.
fn repetitions(first: &PlannedRun, args: &RunArgs, cap: Option<u32>) -> u32 {
    let Some(test) = first.written.regression else {
        return 1;
    };
    let is_timed = args.series.lasts.is_some();
    let runs = cap
        .filter(|_| args.runs == 1 && !is_timed)
        .map_or(1, |it| it.min(test.runs));
    if (runs * args.runs < test.runs && !is_timed) || test.is_simulated != first.mode.is_virtual() {
        note(&format!(
            "warning: {} may miss its bug; `--regression {}` alone gives it the runs and the mode that it needs",
            sanitize(&first.label),
            test.runs
        ));
    }
    runs
}

/// The first run of each plan in each execution mode.
fn first_runs(args: &RunArgs, regression: Option<u32>) -> Result<Vec<PlannedRun>, Failure> {
    let processes = match args.isolated {
        true => ExecutionMode::Isolated,
        false => ExecutionMode::Processes,
    };
    let modes: &[ExecutionMode] = match (args.sim, args.both) {
        (true, _) => &[ExecutionMode::Simulation],
        (_, true) => &[ExecutionMode::Simulation, processes],
        (false, false) => &[processes],
    };
    let mut firsts = Vec::new();
    let mut problems = PlanProblems::default();
    let open = |path: &Path| RunDir::open(path).or_else(|_| RunDir::open_with_result(path));
    let (saved, paths): (Vec<_>, Vec<_>) = args.plans.iter().cloned().partition(|path| {
        open(path).is_ok()
            && path.is_dir()
            && (args.sim || (plans::file(path).is_none() && plans::BuiltIn::find(path).is_none()))
    });
    for path in saved {
        if let Some(plan) = plans::file(&path) {
            note(&sanitize(&format!(
                "warning: replaying the saved run {}; name {} to run that plan",
                path.display(),
                plan.display()
            )));
        }
        firsts.push(replay(args, &open(&path)?)?);
    }
    let paths = Vec::from_iter(paths.into_iter().flat_map(plan_files));
    for (_, loaded) in load_plans(&paths) {
        match loaded {
            Ok(mut plan_as_written) => {
                plans::warn_about_checkout(&plan_as_written);
                plan_as_written.faults_until = trial::faults_until();
                if !args.dry_run && problems.is_empty() {
                    pin_images(&mut plan_as_written, &args.images)?;
                }
                let plan_as_written = Arc::new(plan_as_written.scaled(args.time_scale));
                // A search for new violations ignores the plan's own seed, whose result is already known.
                let own = plan_as_written.seed.filter(|_| args.series.lasts.is_none());
                let seed = match args.seed.or(own) {
                    Some(seed) => seed,
                    // Short enough to retype.
                    None => default_seed()? % 1_000_000,
                };
                let is_simulated = regression
                    .and(plan_as_written.regression)
                    .is_some_and(|it| it.is_simulated);
                for &mode in if is_simulated {
                    &[ExecutionMode::Simulation]
                } else {
                    modes
                } {
                    let mode = matrix::mode_for(&plan_as_written, mode);
                    if mode == ExecutionMode::Simulation && !args.dry_run {
                        // Growing buffers reserve more address space than they use.
                        let limit = getrlimit(Resource::RLIMIT_AS)
                            .map_or(u64::MAX, |(soft, _)| soft / 3 * 2);
                        let available = available_memory().map_or(limit, |free| free.min(limit));
                        sim::check_memory(&plan_as_written, available).map_err(Failure::Usage)?;
                    }
                    firsts.push(PlannedRun {
                        written: plan_as_written.clone(),
                        seed,
                        mode,
                        number: 1,
                        original: None,
                        label: plan_as_written.name.as_str().into(),
                    });
                }
            }
            Err(errors) => problems.push_errors(&errors),
        }
    }
    problems.into_result().map(|()| firsts)
}

/// The run that repeats a saved deterministic one.
fn replay(args: &RunArgs, dir: &RunDir) -> Result<PlannedRun, Failure> {
    let refuse = |reason: &str| {
        Failure::Usage(format!(
            "{}: {reason}",
            sanitize(&dir.path().display().to_string())
        ))
    };
    let original = Execution::load(dir)?.ok_or_else(|| refuse("only a simulated run of an external system can be replayed from its directory; its report has the command that runs it again"))?;
    if !args.sim {
        return Err(refuse("this is a saved run; replay it with --sim"));
    }
    if args.seed.is_some() || args.time_scale != 1.0 || !args.images.is_empty() {
        return Err(refuse(
            "a replay has the seed, time scale and images of the saved run; name a plan to change them",
        ));
    }
    let plan = saved_plan(dir)?;
    let is_original = |text: &str| {
        text == plan.source
            || original
                .project
                .as_ref()
                .is_some_and(|it| it.portable(&plan) == text)
    };
    if std::fs::read_to_string(dir.plan()).is_ok_and(|text| !is_original(&text)) {
        note(&sanitize(&format!(
            "warning: a replay ignores changes to {}; name that file to run it",
            dir.plan().display()
        )));
    }
    Ok(PlannedRun {
        label: plan.name.as_str().into(),
        written: Arc::new(plan),
        seed: original.seed,
        mode: ExecutionMode::Deterministic,
        number: 1,
        original: Some(Arc::new(original)),
    })
}

/// The YAML files in and below a directory, by name, without hidden entries and saved runs. Any other path stands for itself, and
/// so does a directory that has none, or that has the name of a plan.
pub fn plan_files(path: PathBuf) -> Vec<PathBuf> {
    fn below(dir: &Path) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
        let mut entries = Vec::from_iter(
            entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b".")),
        );
        entries.sort_by_key(DirEntry::file_name);
        let files = entries.iter().flat_map(|entry| {
            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                return if RunDir::open(&path).is_ok() {
                    Vec::new()
                } else {
                    below(&path)
                };
            }
            let is_yaml = path
                .extension()
                .is_some_and(|end| end == "yaml" || end == "yml");
            Vec::from_iter(is_yaml.then_some(path))
        });
        files.collect()
    }
    let is_plan = plans::file(&path).is_some() || plans::BuiltIn::find(&path).is_some();
    let files = if is_plan { Vec::new() } else { below(&path) };
    if files.is_empty() { vec![path] } else { files }
}

/// Loads the plans, and skips the system descriptions and Compose files that a pattern such as `plans/*.yaml` matches
/// too. If nothing else is named, they remain as errors.
pub fn load_plans(paths: &[PathBuf]) -> Vec<(&PathBuf, Result<Plan, PlanErrors>)> {
    let loaded = paths.iter().map(|path| (path, plans::load(path)));
    let (skipped, rest): (Vec<_>, Vec<_>) = loaded.partition(|(path, loaded)| {
        loaded.is_err() && path.is_file() && plan::describes_system(path)
    });
    if rest.is_empty() {
        return skipped;
    }
    for (path, _) in skipped {
        let path = sanitize(&path.display().to_string());
        note(&format!(
            "skipping {path}: it is a system description, not a plan"
        ));
    }
    rest
}

/// # Errors
/// An option does not apply to these runs.
fn refuse_conflicts(args: &RunArgs, runs: &RunMatrix) -> Result<(), Failure> {
    let several = runs.is_series();
    if several && args.keep {
        return Err(Failure::Usage(
            "--keep leaves one cluster running, but this is a series of runs; --keep-on-fail keeps the cluster of the first run that fails"
                .into(),
        ));
    }
    if several && args.watch {
        return Err(Failure::Usage(
            "--watch shows one run, but this is a series; `paxosctl watch RUN_DIR` plays any of them back"
                .into(),
        ));
    }
    if args.trace && !args.sim && !args.both {
        return Err(Failure::Usage(
            "--trace needs a simulated run: add --sim".into(),
        ));
    }
    if args.sim && (args.keep || args.keep_on_fail) {
        return Err(Failure::Usage(
            "a simulated cluster exists only during its run and cannot be kept; its run directory \
             holds the history and every server's log"
                .into(),
        ));
    }
    for run in runs
        .firsts
        .iter()
        .filter(|run| run.mode == ExecutionMode::Deterministic)
    {
        let plant = args
            .plant
            .as_ref()
            .map(|_| "--plant knows only the chat's bugs");
        let watch = args.watch.then_some(
            "--watch cannot follow virtual time; `paxosctl watch RUN_DIR` plays the run back",
        );
        if let Some(reason) = super::deterministic::refusal(&run.written)
            .or(plant)
            .or(watch)
        {
            return Err(Failure::Usage(format!(
                "{}: {reason}",
                sanitize(&run.label)
            )));
        }
        if !args.dry_run {
            super::deterministic::check_machine()?;
        }
    }
    for run in runs
        .firsts
        .iter()
        .filter(|run| !run.mode.is_virtual() && !args.dry_run)
    {
        if let Some(reason) = real_time_refusal(&run.written) {
            return Err(Failure::Usage(format!(
                "{}: {reason}",
                sanitize(&run.label)
            )));
        }
    }
    let is_isolated = |run: &PlannedRun| {
        !run.written.system.needs_supervisor() && run.mode == ExecutionMode::Isolated
    };
    if runs.firsts.iter().any(is_isolated) && (args.keep || args.keep_on_fail) {
        return Err(Failure::Usage(
            "isolated hosts, which `power_off` needs, exit with the command that created them, so their \
             cluster cannot be kept; the run directory holds the history and each node's output"
                .into(),
        ));
    }
    let is_of_maelstrom = |run: &PlannedRun| run.written.system.maelstrom().is_some();
    if runs.firsts.iter().any(is_of_maelstrom) && (args.keep || args.keep_on_fail) {
        return Err(Failure::Usage(
            "`--keep` does not support Maelstrom nodes, which exist only during a run; the run directory holds the history, their files and their output"
                .into(),
        ));
    }
    Ok(())
}

/// # Errors
/// Two runs that may be concurrent use the same port.
fn refuse_shared_ports(runs: &RunMatrix) -> Result<(), Failure> {
    let mut named: BTreeMap<u16, PlannedRun> = BTreeMap::new();
    for run in runs.first_two_per_plan() {
        let cluster = &run.written.cluster;
        let servers = cluster
            .server_port
            .into_iter()
            .flat_map(|first| (0..cluster.servers).map(move |index| first.saturating_add(index)));
        for port in cluster.balancer_port.into_iter().chain(servers) {
            if let Some(other) = named.insert(port, run.clone()) {
                return Err(Failure::Usage(format!(
                    "{} and {} both name port {port}, so they cannot run at the same time; omit --jobs, or remove `ports` from the plan",
                    other.name(),
                    run.name()
                )));
            }
        }
    }
    Ok(())
}
