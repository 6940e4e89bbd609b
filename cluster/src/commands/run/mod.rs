//! `run`: starts clusters, injects faults, checks the histories and reports the results.

pub(super) mod job_pool;
mod matrix;
mod merged_reports;
mod overview;
pub(super) mod pass_counts;
pub(super) mod save;
mod series_progress;
pub(super) mod shard;
mod simulated;
mod single;
mod summary;
pub(super) mod unattended;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use paxosctl_engine::chat::sim::PlantedBug;
use paxosctl_engine::chat::trace::text;
use paxosctl_engine::plan::{self, Plan, PlanErrors};
use paxosctl_engine::report::FailureGroups;
use paxosctl_engine::result::{RunResult, Verdict, mode_name};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_text::sanitize;

use super::check_run::{self, CheckedRun};
use super::reporting::Reports;
use super::shrink;
use super::timeline;
use super::up::refuse_if_up;
use super::watch::Dashboard;
use crate::program::backend::external::{check_pinned, pin_images};
use crate::program::cli::{ProgressKind, RunArgs, ShardArg};
use crate::program::exit::{Exit, Failure};
use crate::program::interrupt::Interrupt;
use crate::program::output::{note, print, width};
use crate::program::plans;
use crate::program::progress::ProgressBoard;
use crate::program::randomness::random_u64;
use crate::program::state::{Clusters, RunDir, RunLocation, home};
use crate::program::supervisor::{SupervisorSlot, run_detached};
use matrix::{PlannedRun, RunMatrix, run_name};
use pass_counts::PassCounts;
use series_progress::{SeriesProgress, TimeBudget};
use simulated::SavePolicy;
use summary::FailureNote;

/// Maximum number of non-passing simulated runs that a series reports in full.
const MAX_DETAILED_RUNS: usize = 5;

/// Keeps the summary table readable wherever it is pasted.
const MAX_TABLE_WIDTH: u16 = 80;

/// Validated arguments of `run`, for one or more runs.
#[derive(Debug)]
pub struct RunRequest {
    pub runs: RunMatrix,
    /// Time budget. No run starts after it, or after a violation.
    pub lasts: Option<Duration>,
    pub index: RunLocation,
    /// Number of concurrent runs.
    pub jobs: usize,
    /// Start no further run after the first that does not pass.
    pub fail_fast: bool,
    pub keep: Keep,
    /// Show the run on the dashboard.
    pub watch: bool,
    /// Only print the timelines.
    pub dry_run: bool,
    pub reports: Reports,
    pub progress: ProgressKind,
    /// Whether to show the messages and events that precede a violation.
    pub trace: bool,
    /// Whether to shrink the first simulated run with a violation.
    pub shrink: bool,
    /// Bug to plant in all simulated clusters.
    pub plant: Option<PlantedBug>,
    pub clusters: Clusters,
}

/// Whether a cluster is left running after its run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    Never,
    Always,
    /// Keep the cluster of the first run that does not pass.
    OnFail,
}

impl RunRequest {
    /// Loads all plans before anything starts, and reports all their errors together.
    pub(super) fn new(args: RunArgs, clusters: Clusters) -> Result<RunRequest, Failure> {
        let shard = args.series.shard.filter(|_| !args.dry_run);
        let part = args.out.clone().zip(shard);
        RunRequest::validate(args, clusters).inspect_err(|_| {
            if let Some((out, shard)) = part {
                shard::supersede(&series_dir(out, Some(shard)));
            }
        })
    }

    fn validate(args: RunArgs, clusters: Clusters) -> Result<RunRequest, Failure> {
        let plant = args.plant.map(|name| name.parse()).transpose()?;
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
        let mut problems = Vec::new();
        for (path, loaded) in load_plans(&args.plans) {
            match loaded {
                Ok(plan_as_written)
                    if !plan_as_written.system.can_be_simulated() && (args.sim || args.both) =>
                {
                    let name = sanitize(plan_as_written.system.name());
                    problems.push(format!(
                        "{}: only the chat can be simulated, but this plan is for {name}: omit {}",
                        sanitize(&path.display().to_string()),
                        if args.sim { "--sim" } else { "--both" }
                    ));
                }
                Ok(mut plan_as_written) => {
                    if !args.dry_run && problems.is_empty() {
                        pin_images(&mut plan_as_written, &args.images)?;
                    }
                    let plan_as_written = Arc::new(plan_as_written.scaled(args.time_scale));
                    // A search for new violations ignores the plan's own seed, whose result is already known.
                    let own = plan_as_written.seed.filter(|_| args.series.lasts.is_none());
                    let seed = match args.seed.or(own) {
                        Some(seed) => seed,
                        // Short enough to retype.
                        None => random_u64()? % 1_000_000,
                    };
                    for &mode in modes {
                        let mode = match mode {
                            // Power loss needs FUSE disks, which only isolated hosts have.
                            ExecutionMode::Processes if plan_as_written.needs_disks() => {
                                ExecutionMode::Isolated
                            }
                            mode => mode,
                        };
                        firsts.push(PlannedRun {
                            written: plan_as_written.clone(),
                            seed,
                            mode,
                            number: 1,
                            label: plan_as_written.name.as_str().into(),
                        });
                    }
                }
                Err(errors) => problems.push(errors.to_string()),
            }
        }
        if !problems.is_empty() {
            return Err(Failure::Usage(problems.join("\n")));
        }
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
        let series = args.series;
        let runs = RunMatrix {
            firsts,
            runs_per_plan: series.lasts.is_none().then_some(u64::from(args.runs)),
            shard: series.shard.map(|args| args.shard),
        };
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
        Ok(RunRequest {
            runs,
            lasts: series.lasts,
            index,
            jobs,
            fail_fast: args.fail_fast,
            keep: match (args.keep, args.keep_on_fail) {
                (true, _) => Keep::Always,
                (false, true) => Keep::OnFail,
                (false, false) => Keep::Never,
            },
            watch: args.watch,
            dry_run: args.dry_run,
            reports: Reports::new(args.reports, several)?.with_verbose(args.verbose),
            progress: args.progress,
            trace: args.trace,
            shrink: !args.no_shrink,
            plant,
            clusters,
        })
    }
}

impl RunRequest {
    /// Explains a simulated run that did not pass: the preceding events if they were traced, and, if `shrinks`, the
    /// minimal plan that still fails.
    fn explain_failure(
        &self,
        plan: &Plan,
        checked: &CheckedRun,
        shrinks: bool,
        interrupt: &Interrupt,
    ) -> Result<String, Failure> {
        let mut explanation = match &checked.sequence {
            Some(sequence) => format!("\n{}", text(sequence)),
            None => String::new(),
        };
        let result = &checked.result;
        if shrinks && let Some(dir) = &result.run_dir {
            if matches!(self.progress, ProgressKind::Auto | ProgressKind::Plain) {
                note("violated: shrinking the plan; Ctrl-C stops the search");
            }
            let dir = RunDir::open(Path::new(dir))?;
            let runs = shrink::MAX_SIMULATED_RUNS;
            let shrunk = shrink::simulated(&dir, plan, result, self.plant, runs, interrupt)?;
            explanation += &shrunk.text;
        }
        Ok(explanation)
    }
}

/// Loads the plans, and skips the system descriptions and Compose files that a pattern such as `plans/*.yaml` matches
/// too. If nothing else is named, they remain as errors.
fn load_plans(paths: &[PathBuf]) -> Vec<(&PathBuf, Result<Plan, PlanErrors>)> {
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

/// Sets aside the earlier result of the part that an invalid `run --shard … --out …` command line names.
pub(crate) fn supersede_part(arguments: &[OsString]) {
    let value = |name: &str| {
        arguments.iter().enumerate().find_map(|(index, argument)| {
            match argument.to_str()?.strip_prefix(name)? {
                "" => arguments.get(index + 1).cloned(),
                rest => rest.strip_prefix('=').map(OsString::from),
            }
        })
    };
    let has = |name_or_flag: &str| arguments.iter().any(|argument| argument == name_or_flag);
    if let (Some(shard), Some(out)) = (value("--shard"), value("--out"))
        && has("run")
        && !has("--dry-run")
    {
        let shard = shard.to_str().and_then(|shard| shard.parse().ok());
        shard::supersede(&series_dir(out.into(), shard));
    }
}

/// The directory of a series. With `--shard auto`, each part has a subdirectory of `--out`.
pub(super) fn series_dir(out: PathBuf, shard: Option<ShardArg>) -> PathBuf {
    match shard.filter(|arg| arg.is_auto) {
        Some(arg) => out.join(format!("part-{}", arg.shard.number)),
        None => out,
    }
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

/// Executes the runs, `jobs` at a time. Each is reported without interleaving, in command-line order; a series ends
/// with a summary.
pub fn run(request: &RunRequest) -> Result<Exit, Failure> {
    let needs_supervisor = |run: &PlannedRun| run.written.system.needs_supervisor();
    if request.keep != Keep::Never && request.runs.firsts.iter().any(needs_supervisor) {
        return run_detached(|handoff| execute(request, Some(handoff)));
    }
    execute(request, None)
}

/// `handoff` receives the supervisor of an external system that is left running.
fn execute(request: &RunRequest, handoff: Option<&SupervisorSlot>) -> Result<Exit, Failure> {
    if request.dry_run {
        for planned in request.runs.iter() {
            print(&timeline::render(&planned.resolved_plan(), planned.seed))?;
        }
        return Ok(Exit::Success);
    }
    let runs = &request.runs;
    let is_series = runs.is_series();
    if request.keep != Keep::Never {
        for planned in &runs.firsts {
            refuse_if_up(&request.clusters, &planned.written.name)?;
        }
    }
    // If this process is killed, the result of an earlier attempt in the same directory must not count.
    shard::save(request, Vec::new())?;
    let interrupt = Interrupt::install()?;
    let dashboard = request.watch.then(Dashboard::for_run).transpose()?;
    let budget = request.lasts.map(TimeBudget::new);
    let board = ProgressBoard::new(request.progress, runs.max_name_len());
    let series_progress = SeriesProgress::new(&board, runs.counts_by_mode(), request.jobs, budget);
    let saves = SavePolicy {
        place: &request.index,
        all: !is_series
            || matches!(request.index, RunLocation::Below(_)) && runs.shard.is_none()
            || request.reports.wants_html(),
        trace: request.trace,
        plant: request.plant,
        failed: AtomicUsize::new(0),
        took_us: AtomicU64::new(0),
    };
    let may_keep = AtomicBool::new(request.keep == Keep::OnFail);
    let mut results: Vec<RunResult> = Vec::new();
    let mut notes: Vec<FailureNote> = Vec::new();
    let mut groups = FailureGroups::default();
    let mut detailed = 0;
    let mut may_shrink = request.shrink;
    let mut shrink_interrupted = false;
    let done = job_pool::run_in_order(
        runs.count(),
        request.jobs,
        |index| {
            let planned = runs.get(index);
            let (plan, seed) = (planned.resolved_plan(), planned.seed);
            let begun = Instant::now();
            if planned.mode == ExecutionMode::Simulation {
                let done = simulated::execute(&plan, seed, &saves, &interrupt);
                series_progress.record_run(planned.mode, begun.elapsed(), done.as_ref().ok());
                return (planned, plan, done);
            }
            let mut display = board.run((request.jobs > 1).then(|| planned.name()));
            let run = single::SingleRun {
                plan: &plan,
                seed,
                place: &request.index,
                clusters: &request.clusters,
                mode: planned.mode,
                keep: request.keep,
                may_keep: &may_keep,
                handoff,
                dashboard: dashboard.as_ref(),
                interrupt: &interrupt,
                truncated: Cell::new(None),
            };
            let done = run.execute(&mut display);
            display.finish();
            series_progress.record_run(planned.mode, begun.elapsed(), done.as_ref().ok());
            (planned, plan, done)
        },
        |(_, _, done)| {
            let failed = match done {
                Ok(checked) => match budget {
                    Some(budget) => budget.is_over() || ends_search(&checked.result),
                    None => request.fail_fast && !checked.result.passed(),
                },
                Err(_) => true,
            };
            !failed && !interrupt.is_set()
        },
        |(planned, plan, done)| {
            let checked = done?;
            let is_simulated = planned.mode == ExecutionMode::Simulation;
            request.reports.report_to_ci(&checked.result, &plan);
            // An interrupted run has nothing to show, unless a check had already failed.
            let is_uneventful = match checked.result.effective_verdict() {
                Verdict::Pass => true,
                Verdict::Interrupted => checked.result.violated().next().is_none(),
                _ => false,
            };
            let run_note = FailureNote::new(&checked.result, &mut groups);
            // There may be thousands of simulated runs.
            let is_quiet =
                is_series && is_simulated && (is_uneventful || detailed == MAX_DETAILED_RUNS);
            // A failure that an earlier run showed in full is not repeated, unless the output is verbose.
            let is_repeated = is_series && run_note.earlier.is_some() && !request.reports.verbose();
            let aside = |show: &dyn Fn() -> Result<(), Failure>| board.suspend(show);
            let kept = request.reports.collect_as(&checked, &planned.title());
            let reported = if is_quiet || is_repeated {
                Ok(())
            } else if is_series && is_uneventful {
                aside(&|| request.reports.show_verdict(&checked))
            } else {
                detailed += usize::from(is_simulated);
                let shrinks =
                    may_shrink && is_simulated && checked.result.verdict == Verdict::Violated;
                may_shrink &= !shrinks;
                aside(&|| request.reports.show_details(&checked)).and_then(|()| {
                    let was_set = interrupt.is_set();
                    let explanation =
                        request.explain_failure(&plan, &checked, shrinks, &interrupt)?;
                    shrink_interrupted |= shrinks && !was_set && interrupt.is_set();
                    aside(&|| request.reports.show_footer(&checked, &explanation))
                })
            };
            notes.push(run_note);
            results.push(match is_quiet || is_repeated {
                true => checked.result.without_details(),
                false => checked.result,
            });
            kept.and(reported)
        },
    );
    series_progress.finish();
    let finished = request.reports.finish();
    let planned = budget.map_or(runs.count(), |_| results.len());
    let not_run = planned - results.len();
    if is_series {
        let columns = usize::from(width().min(MAX_TABLE_WIDTH));
        let mut lines = summary::table(&results, &notes, columns);
        lines += &summary::damage(&results, &notes, columns);
        if results
            .iter()
            .any(|run| run.world == ExecutionMode::Simulation)
        {
            lines += &summary::real_vs_sim(&results);
            lines += &summary::simulation_speed(&results, saves.took_us.load(Ordering::Relaxed));
        }
        lines += &summary::saved_location(&results);
        let tallies = PassCounts::from_results(&results, &notes);
        lines += &pass_counts::format_rates(&tallies, usize::from(width()));
        request.reports.show_summary(&lines);
        if not_run > 0 {
            note(&format!("{not_run} of {planned} runs were not started"));
        }
        shard::save(request, tallies)?;
    }
    if let Some(signal) = interrupt.signal().filter(|_| shrink_interrupted) {
        return Err(Failure::Interrupted { signal });
    }
    let ending = match results.as_slice() {
        [only] if !is_series => single_run_exit(only, &interrupt),
        all => summary::series_exit(all, not_run, interrupt.signal()),
    };
    match (done.and(finished), &ending) {
        // A violation keeps its exit code even if a later run or a report failed, such as on a full disk.
        (Err(failure), Ok(Exit::Violated)) => note(&format!("error: {failure}")),
        (Err(failure), _) => return Err(failure),
        (Ok(()), _) => {}
    }
    if let (Some(dashboard), [result]) = (dashboard, results.as_slice()) {
        let kept = (request.keep != Keep::Never).then_some(&request.clusters);
        dashboard.serve_after_run(result, kept, &interrupt);
    }
    ending
}

/// Whether this run ends the search for a violation. A run that could not start would only fail again.
fn ends_search(result: &RunResult) -> bool {
    matches!(
        result.effective_verdict(),
        Verdict::Violated | Verdict::CouldNotRun
    )
}

fn single_run_exit(result: &RunResult, interrupt: &Interrupt) -> Result<Exit, Failure> {
    match (result.verdict, interrupt.signal()) {
        (Verdict::Interrupted, Some(signal)) => Err(Failure::Interrupted { signal }),
        _ => check_run::exit_status(result),
    }
}

/// Claims the right to keep a cluster. Only the first caller gets it.
fn claim(may_keep: &AtomicBool) -> bool {
    may_keep.swap(false, Ordering::SeqCst)
}
