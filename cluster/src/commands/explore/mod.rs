//! `explore`: searches for violations with generated plans, and minimizes what it finds.
//!
//! [`paxosctl_search::explore`] writes the plans and judges the results. This module runs them.

mod budget;
pub(super) mod capacity;
mod confirm;
mod job;
mod ledger;
mod minimize;
mod preflight;
mod progress;
pub(super) mod report;
mod session;
mod storage;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use paxosctl_engine::plan;
use paxosctl_engine::plan::shell_path;
use paxosctl_engine::run::image_options;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::Verdict;
use paxosctl_engine::system::{BuiltIn, builtin};
use paxosctl_search::explore::{Explorer, Subject};
use paxosctl_text::sanitize;

use super::run::shard::system_checksum;
use super::up::source;
use crate::backend::external::{check_pinned, pin_images};
use crate::cli::ExploreArgs;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::plans;
use crate::private_fs;
use crate::randomness::default_seed;
use crate::state::output_dir::{EXPLORATION, OutputDir};
use crate::state::{RunDir, RunLocation, home};
pub(super) use minimize::record_minimization;
use session::Session;

/// Bound on the default of `--shrink-for`.
const MAX_DEFAULT_SHRINK_TIME: Duration = Duration::from_secs(600);

pub(super) fn explore(args: &ExploreArgs) -> Result<Exit, Failure> {
    let mut subject = subject(args)?;
    subject.is_simulated = args.sim;
    crate::plans::warn_about_checkout(subject.base());
    let seed = match args.seed {
        Some(seed) => seed,
        // Short enough to retype.
        None => default_seed()? % 1_000_000,
    };
    let options = options(args) + &image_options(subject.base());
    let base = &subject.base_with_random();
    let identity = format!("{:?} {} {options}", system_checksum(base), base.source);
    let mut explorer = Explorer::new(subject, seed, args.failover);
    let baseline = explorer.baseline();
    let checked = explorer.plan(&baseline, Path::new("generated.yaml"));
    checked.map_err(Failure::invalid_plan)?;

    report::check_writable(&args.reports)?;
    // It may be an earlier attempt of this part, which is about to be set aside.
    let earlier = args.continues.as_deref().map(ledger::read);
    let dir = output_dir(args, &explorer.report().system, seed)?;
    let report = explorer.report_mut();
    report.fingerprint = crc32c::crc32c(identity.as_bytes());
    report.shard = args.shard.map(|arg| [arg.shard.number, arg.shard.of]);
    report.dir = dir.display().to_string();
    let system = shell_path(&args.system);
    let lasts = match args.lasts.as_secs_f64() {
        seconds if seconds % 60.0 == 0.0 => format!("{}m", seconds / 60.0),
        seconds => format!("{seconds}s"),
    };
    report.command = format!("paxosctl explore {system} --for {lasts} --seed {seed}{options}");
    report.command += &limits(args);
    if let Some((ledgers, problems)) = earlier {
        let effect = if ledgers.is_empty() {
            "starts afresh"
        } else {
            "goes on without one part's ledger"
        };
        for problem in problems {
            report.add_note(format!("the search {effect}, because {problem}"));
        }
        explorer.inherit(ledgers);
    }

    let interrupt = Interrupt::install()?;
    let storage = storage::Storage::new(&dir, base)?;
    let mut session = Session::new(explorer, args, &dir, storage, &interrupt);
    let mut done = session.explore();
    if done.is_ok() && !args.no_shrink {
        let default = args.lasts.min(MAX_DEFAULT_SHRINK_TIME);
        done = session.minimize(args.shrink_for.unwrap_or(default));
    }
    if done.is_ok() && args.sim {
        let begun = Instant::now();
        done = session.confirm();
        session.explorer.report_mut().duration_us += micros(begun.elapsed());
    }
    let report = session.finish();
    let shown = report::save(&report, &dir).and(report::show(&report, &args.reports, args.verbose));
    interrupt.check()?;
    match done.and(shown) {
        // A finding keeps its exit code even if a later step failed, such as on a full disk.
        Err(failure) if report.verdict() == Verdict::Violated => {
            crate::output::note(&format!("error: {failure}"));
        }
        Err(failure) => return Err(failure),
        Ok(()) => {}
    }
    report::exit_status(&report)
}

/// Loads the system, and applies the options that restrict the search.
fn subject(args: &ExploreArgs) -> Result<Subject, Failure> {
    let mut base = source::load(&args.system)?;
    if args.sim && !base.system.has_simulator() {
        if let Some(reason) = super::run::deterministic::refusal(&base) {
            return Err(Failure::Usage(reason.to_owned()));
        }
        super::run::deterministic::check_machine()?;
    }
    source::check_testable(&base)?;
    check_pinned([&base].into_iter(), &args.images)?;
    pin_images(&mut base, &args.images)?;
    if let Some(servers) = args.servers {
        source::check_size(&base, servers)?;
    }
    let is_built_in = |name: &str| {
        plans::BuiltIn::find(&args.system).is_none()
            && (name == BuiltIn::CHAT.name || builtin(name).is_some())
    };
    let mut subject = match plans::file(&args.system) {
        Some(file) if plan::describes_system(&file) => {
            // Generated plans are saved in other directories.
            let absolute = std::path::absolute(&file);
            let absolute = absolute.map_err(|error| Failure::file("find", &file, error))?;
            Subject::system(base, Some(&absolute))
        }
        None if args.system.to_str().is_some_and(is_built_in) => Subject::system(base, None),
        _ => Subject::plan(base),
    };
    if let Some(servers) = args.servers {
        subject.restrict_servers(servers);
    }
    if let Some(workload) = &args.workload {
        subject.restrict_workload(workload).map_err(|offered| {
            let system = sanitize(&args.system.display().to_string());
            Failure::Usage(match offered.as_slice() {
                [] => "the chat has a fixed workload: omit --workload".to_owned(),
                offered => format!(
                    "{system} has no workload `{}`; it has {}",
                    sanitize(workload),
                    offered.join(", ")
                ),
            })
        })?;
    }
    if subject.spares_its_only_server() {
        return Err(Failure::Usage(
            "`spare: majority` needs more than one server; list the faults that it survives instead, such as `survives: [pause, network]`"
                .to_owned(),
        ));
    }
    Ok(subject)
}

/// The options that change the generated plans, each with a leading space.
fn options(args: &ExploreArgs) -> String {
    let options = [
        args.sim.then(|| " --sim".to_owned()),
        args.no_coverage.then(|| " --no-coverage".to_owned()),
        (args.workload.as_ref()).map(|workload| format!(" --workload {workload}")),
        args.servers.map(|servers| format!(" --servers {servers}")),
        (args.failover).map(|time| format!(" --failover {}s", time.as_secs_f64())),
    ];
    options.into_iter().flatten().collect()
}

/// The options that bound and order the effort, each with a leading space.
fn limits(args: &ExploreArgs) -> String {
    let options = [
        args.continues
            .as_ref()
            .map(|dir| format!(" --continue {}", shell_path(dir))),
        args.runs.map(|runs| format!(" --runs {runs}")),
        args.jobs.map(|jobs| format!(" --jobs {jobs}")),
        args.fail_fast.then(|| " --fail-fast".to_owned()),
        args.no_shrink.then(|| " --no-shrink".to_owned()),
        args.shrink_for
            .map(|time| format!(" --shrink-for {}s", time.as_secs_f64())),
    ];
    options.into_iter().flatten().collect()
}

/// Creates the directory for the report and the failing runs.
fn output_dir(args: &ExploreArgs, system: &str, seed: u64) -> Result<PathBuf, Failure> {
    let Some(out) = &args.out else {
        let location = RunLocation::Below(home().join("explorations"));
        return Ok(RunDir::create(&location, system, seed)?.path().to_owned());
    };
    let dir = super::run::series_dir(out.clone(), args.shard);
    if OutputDir::claim(&dir, EXPLORATION)?.owns(report::FILE) {
        if args.shard.is_none() {
            let is_continued = args.continues.as_ref() == Some(out);
            let or_remove = if is_continued { "" } else { ", or remove it" };
            return Err(Failure::Usage(format!(
                "{} already contains an exploration; choose another directory with --out{or_remove}",
                dir.display()
            )));
        }
        storage::supersede(&dir)?;
    }
    // An existing directory may hold the user's own files.
    let is_new = !dir.exists();
    private_fs::make_dir(&dir).map_err(|error| Failure::file("create", &dir, error))?;
    if is_new {
        private_fs::ignore_in_git(&dir);
    }
    Ok(dir)
}
