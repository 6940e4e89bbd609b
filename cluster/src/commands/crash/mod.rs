//! `crash`: crash-consistency testing. Simulates a power cut at every point of a recorded run, and restarts the system
//! on each crash state.

mod overtime;
mod record;
mod report;
mod service;

use std::fs;
use std::path::Path;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::plan::shell_path;
use paxosctl_engine::run::image_options;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::Verdict;
use paxosctl_engine::system::Description;
use paxosctl_engine::workload::ModelExt;
use paxosctl_text::{sanitize, time};
use serde_json::json;

use self::overtime::notify_after;
use self::record::{Recorder, Run};
use super::check_run;
use super::reporting::Reports;
use super::run::stages::report::write_page;
use super::run::stages::{prepare, save};
use crate::backend::external::{SmokeCluster, check_pinned, pin_images};
use crate::cli::CrashArgs;
use crate::crash::{
    AckedState, Cause, CrashContext, CrashFinding, Exploration, ExploreBudget, RecordedRun,
    ScratchDir, check_kills, explore_crash_states, extend_loads, further_length, load_end,
    recording_plan,
};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::private_fs;
use crate::process::file_limit;
use crate::progress::ProgressBoard;
use crate::randomness::default_seed;
use crate::state::output_dir::{self, OutputDir};
use crate::state::{RunDir, RunLocation, home};

/// Interval between progress lines when there is no progress bar.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// A search that exceeds `--for` by this much says so.
const NOTABLE_OVERTIME: Duration = Duration::from_secs(5);
/// Default of `--for`.
const DEFAULT_DURATION: Duration = Duration::from_secs(60);
/// More jobs than cores, because a server's startup is mostly waiting.
const JOBS_PER_CORE: usize = 4;

pub fn crash(args: CrashArgs) -> Result<Exit, Failure> {
    let begun = Instant::now();
    let interrupt = Interrupt::install()?;
    let board = ProgressBoard::new(args.progress, 0);
    let saved = match args.system.is_dir() {
        true => Some(RunDir::open(&args.system)?),
        false => None,
    };
    let mut plan = match &saved {
        Some(dir) => check_run::saved_plan(dir)?,
        None => {
            let given = super::up::source::load_as_external(&args.system)?;
            super::up::source::check_testable(&given)?;
            let system = given
                .system
                .description()
                .filter(|_| given.traffic.is_empty());
            if let Some(text) = system.and_then(|it| it.undeclared_deletion_note(given.workload)) {
                note(&format!("note: {text}"));
            }
            recording_plan(given, args.servers)
        }
    };
    if plan.cluster.members.is_some() || plan.has_dynamic_addresses() {
        return Err(Failure::Usage("crash testing restarts fixed servers at fixed addresses: remove `members`, `addresses` and the faults of addresses from the plan".into()));
    }
    // A crash state must hold no write that the history lacks.
    plan.probe = Some(false);
    super::up::source::check_size(&plan, plan.cluster.servers)?;
    check_pinned([&plan].into_iter(), &args.images)?;
    pin_images(&mut plan, &args.images)?;
    let description = plan.system.description();
    let Some(description) = description.filter(|known| known.maelstrom.is_none()) else {
        return Err(Failure::Usage(
            "crash testing needs a system whose servers have fault-injecting disks: `paxosctl system \
             list` shows the built-in systems"
                .into(),
        ));
    };
    if let Some(storage) = description.off_disk_storage() {
        return Err(Failure::Usage(format!(
            "only the servers' own disks are recorded, not {}; to exclude a sidecar that only \
             bootstraps the cluster, write beside: {{NAME: {{runs: once}}}}",
            sanitize(&storage)
        )));
    }
    if let Some(reason) = plan.workload.spec().crash_obstacle {
        return Err(Failure::Usage(reason.into()));
    }
    let seed = match (args.seed, &saved) {
        (Some(seed), _) => seed,
        (None, Some(_)) => 0,
        (None, None) => default_seed()? % 1_000_000,
    };
    let reports = Reports::new(args.reports.clone(), false)?.with_verbose(args.verbose);
    let dir = match saved.map(|dir| dir.guarded(&plan)).transpose()? {
        Some(dir) if !dir.recorded().is_dir() => {
            let dir = dir.path().display();
            return Err(Failure::Usage(format!(
                "{dir} has no recording of its disks, or one with a secret that stayed on another machine; name its plan to record a new run"
            )));
        }
        Some(dir) => OutputDir::claim(dir.path(), output_dir::RUN).map(|_| dir)?,
        None => {
            let location = args.out.clone();
            let location = location.map_or(RunLocation::Crashes(home()), RunLocation::Out);
            prepare::create_run_dir(&location, &plan, seed)?
        }
    };
    let description = &description.clone();
    file_limit::raise();
    let recorder = Recorder {
        description,
        seed,
        interrupt: &interrupt,
        dir: &dir,
        board: &board,
    };
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get());
    let budget = ExploreBudget {
        duration: args.lasts,
        jobs: args.jobs.map_or(JOBS_PER_CORE * cores, usize::from),
        seed,
    };
    let (run, tried) = search(&recorder, &mut plan, budget)?;
    CrashTest::new(&recorder, &plan).save(&tried)?;
    let servers = args.servers.map(|servers| format!(" --servers {servers}"));
    let duration = Some(args.lasts).filter(|duration| *duration != DEFAULT_DURATION);
    let duration = duration.map(|duration| format!(" --for {}s", duration.as_secs_f64()));
    let options =
        [servers, duration].map(Option::unwrap_or_default).concat() + &image_options(&plan);
    let mut checked = check_run::while_running(&dir, &plan, run.truncated, |_| true)?;
    let system = shell_path(&args.system);
    checked.result.command = format!("paxosctl crash {system} --seed {seed}{options}");
    save::save_result(&dir, &mut checked)?;
    write_page(&dir, &checked, None)?;
    reports.report_to_ci(&checked.result, &plan);
    reports.collect(&checked)?;
    reports.show_details(&checked)?;
    // An inconclusive result already includes this summary.
    let mut summary = match checked.result.verdict {
        Verdict::Inconclusive => String::new(),
        _ => format!("{}\n", tried.summary()),
    };
    // The verdict line shows the total. Saved reports keep the duration of the history.
    let total_us = micros(begun.elapsed());
    checked.result.duration_us = total_us;
    if !reports.has_tables() {
        summary += &format!("total time: {}\n", time(total_us));
    }
    reports.show_footer(&checked, &summary)?;
    reports.finish()?;
    check_run::exit_status(&checked.result)
}

/// Tests the crash states of the saved recording, or of a new one. If they all pass and time remains, a longer recording
/// replaces a new one. Returns the last recording, and the results of all.
fn search(
    recorder: &Recorder,
    plan: &mut Plan,
    mut budget: ExploreBudget,
) -> Result<(Run, Exploration), Failure> {
    let dir = recorder.dir;
    let mut run = match dir.recorded().is_dir() {
        true => Run::open(dir)?,
        false => recorder.record(plan)?,
    };
    let (begun, limit) = (Instant::now(), budget.duration);
    let time_left = || limit.saturating_sub(begun.elapsed());
    let mut earlier = None;
    loop {
        let crash = CrashTest::new(recorder, plan);
        let board = recorder.board;
        let tried = notify_after(
            budget.duration.saturating_add(NOTABLE_OVERTIME),
            || announce_overtime(board),
            || crash.explore(&run.recorded, run.hosts.take(), budget, board),
        );
        if let Err(Failure::Interrupted { .. }) = tried {
            let dir = shell_path(dir.path());
            note(&format!(
                "the recording is saved: `paxosctl crash {dir}` tests its crash states"
            ));
        }
        let mut tried = tried?;
        if let Some(earlier) = earlier {
            tried.include(earlier);
        }
        let may_continue = tried.is_exhaustive() && !tried.has_failure() && run.truncated.is_none();
        let overhead = run.overhead.filter(|_| may_continue);
        match overhead.and_then(|overhead| further_length(load_end(plan), overhead, time_left())) {
            Some(length) if check_run::saved_run(dir, plan)?.result.verdict == Verdict::Pass => {
                extend_loads(plan, length);
                let reason = format!("{}; time remains for a longer recording", tried.summary());
                run = recorder.replace(run, plan, &reason)?;
            }
            _ => return Ok((run, tried)),
        }
        (earlier, budget.duration) = (Some(tried), time_left());
    }
}

fn announce_overtime(board: &ProgressBoard) {
    let mut display = board.run(None);
    display.message("--for has passed: finishing the tests, and confirming and minimizing any failures, can take minutes");
    display.finish();
}

/// Total size of the files in a directory, in bytes.
fn dir_size(dir: &Path) -> u64 {
    let files = fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = files.map(|file| file.metadata().map_or(0, |found| found.len()));
    sizes.sum()
}

/// Records a run's disk operations and explores its crash states.
struct CrashTest<'a> {
    plan: &'a Plan,
    description: &'a Description,
    interrupt: &'a Interrupt,
    dir: &'a RunDir,
    /// The system argument as given when the disks were recorded.
    system: &'a Path,
}

impl<'a> CrashTest<'a> {
    fn new(recorder: &Recorder<'a>, plan: &'a Plan) -> CrashTest<'a> {
        CrashTest {
            plan,
            description: recorder.description,
            interrupt: recorder.interrupt,
            dir: recorder.dir,
            system: &plan.path,
        }
    }

    fn explore(
        &self,
        recorded: &RecordedRun,
        hosts: Option<SmokeCluster>,
        budget: ExploreBudget,
        board: &ProgressBoard,
    ) -> Result<Exploration, Failure> {
        let context = CrashContext {
            description: self.description,
            acked: AckedState {
                recorded,
                plan: self.plan,
                may_lose: self.description.crash.may_lose,
            },
            interrupt: self.interrupt,
            lag: &Default::default(),
        };
        let bar = board.series_bar(1);
        let reported_at = Mutex::new(Instant::now());
        let report = |tried: usize, all: usize, failed: usize| {
            let text = format!("{tried} of {all} crash states tested, {failed} failed");
            if let Some(bar) = &bar {
                bar.set_length(all as u64);
                bar.set_position(tried as u64);
                bar.set_message(text);
                return;
            }
            let mut reported_at = reported_at.lock().expect("nobody panics");
            if reported_at.elapsed() >= REPORT_INTERVAL {
                *reported_at = Instant::now();
                let object = json!({"type": "disks", "tried": tried, "of": all, "fail": failed});
                board.report_progress(&text, &object);
            }
        };
        let scratch_dir = self.dir.work_dir();
        let bytes = budget.jobs as u64 * dir_size(&self.dir.recorded());
        let scratch = ScratchDir::new(bytes, scratch_dir);
        let scratch =
            scratch.map_err(|error| Failure::file("create a directory in", scratch_dir, error))?;
        let tried = explore_crash_states(context, budget, scratch.dir(), &report);
        if let Some(bar) = bar {
            bar.finish_and_clear();
        }
        let mut tried = tried?;
        if let Some(hosts) = hosts {
            let unrecorded = hosts.unrecorded_file();
            check_kills(context, hosts, &mut tried.findings, scratch.dir())?;
            // Such a failure is what a server shows that needs a file which the crash states lack.
            let needs_reboot =
                |found: &CrashFinding| matches!(found.cause, Cause::Reboot | Cause::Restart);
            tried.unrecorded = unrecorded.filter(|_| tried.findings.iter().any(needs_reboot));
        }
        Ok(tried)
    }

    /// Saves the result and the failing crash states.
    fn save(&self, tried: &Exploration) -> Result<(), Failure> {
        // Keep the crash states from earlier explorations of the same recording.
        let state = |number: usize| self.dir.locate(&format!("disks/{number}"));
        let earlier = (1..).take_while(|number| state(*number).exists());
        let first = earlier.count() + 1;
        for (number, found) in (first..).zip(&tried.findings) {
            for (server, files) in (1..).zip(&found.disks) {
                let dir = state(number).join(format!("s{server}"));
                let made = private_fs::make_dir(&dir).and_then(|()| files.write(&dir));
                made.map_err(|error| Failure::file("write", &dir, error))?;
            }
        }
        // This decides where each crash state is.
        self.dir.publish();
        let reproduce_command = |found: usize| {
            let disks = state(first + found);
            format!(
                "paxosctl up {} --name crash-state --fresh --on {}",
                shell_path(self.system),
                shell_path(disks)
            )
        };
        let check = tried.check(reproduce_command);
        let text = serde_json::to_string_pretty(&check).expect("it is JSON");
        self.dir.save(&self.dir.cuts(), &text)
    }
}
