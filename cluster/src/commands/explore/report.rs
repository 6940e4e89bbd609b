//! Saves, shows and merges the reports of explorations.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::unistd::{AccessFlags, access, unlink};
use paxosctl_engine::report::TerminalStyle;
use paxosctl_engine::saved::result::{CodeCoverage, Verdict};
use paxosctl_search::explore::Ledger;
use paxosctl_search::explore::summary::{Ending, Exploration};

use super::super::check_run::read_saved;
use super::super::event_format::count;
use super::super::report::read_below;
use super::super::reporting::{with_stdout_report, write};
use super::super::run::paths::link;
use super::ledger;
use crate::cli::{Report, ReportKind};
use crate::exit::{Exit, Failure};
use crate::output::{self, Stream, width};
use crate::private_fs;
use crate::state::code;

/// The JSON report in an exploration's directory.
pub(super) const FILE: &str = "exploration.json";
pub(super) const PAGE: &str = "report.html";

/// Writes the JSON report and the page into the exploration's directory.
///
/// # Errors
/// They cannot be written.
pub(super) fn save(exploration: &Exploration, dir: &Path) -> Result<(), Failure> {
    replace(dir, FILE, exploration.json())?;
    replace(dir, PAGE, html(exploration, &dir.join(PAGE)))
}

/// Writes a file atomically, so that a kill does not leave half of it.
pub(super) fn replace(dir: &Path, name: &str, text: String) -> Result<(), Failure> {
    let (path, partial) = (dir.join(name), dir.join(".partial"));
    let written = private_fs::write(&partial, text).and_then(|()| fs::rename(&partial, &path));
    written.map_err(|error| Failure::file("write", &path, error))
}

/// Renders the page that will be saved at `path`, with relative links to the reports of the saved runs.
fn html(exploration: &Exploration, path: &Path) -> String {
    exploration.html(&|target| Some(link(path, target)))
}

/// Checks that the requested report files can be written, so that a typo does not surface after the search.
///
/// # Errors
/// A path is a directory, or is not writable.
pub(super) fn check_writable(requested: &[Report]) -> Result<(), Failure> {
    super::super::reporting::check_outputs(requested)?;
    for path in requested.iter().filter_map(|report| report.path.as_deref()) {
        // An existing path may be a pipe, whose reader would take a trial write for the report.
        let checked = match fs::metadata(path) {
            Ok(existing) if existing.is_dir() => Err(Errno::EISDIR),
            Ok(_) => access(path, AccessFlags::W_OK),
            Err(_) if path.is_symlink() => Ok(()),
            Err(_) => {
                write(path, "")?;
                unlink(path)
            }
        };
        checked.map_err(|errno| Failure::file("write", path, errno.into()))?;
    }
    Ok(())
}

/// Writes the requested reports. Stdout always gets one, as in `run`.
///
/// # Errors
/// A file cannot be written.
pub(in crate::commands) fn show(
    exploration: &Exploration,
    requested: &[Report],
    is_verbose: bool,
) -> Result<(), Failure> {
    let mut reports = with_stdout_report(requested.to_vec());
    // Default tables come first, so that a file that cannot be written does not hide the result.
    reports.rotate_left(requested.len());
    for report in reports {
        let path = report.path.as_deref();
        let style = TerminalStyle {
            width: path.is_none().then(width),
            colour: path.is_none() && Stream::Out.styled(),
        };
        let text = match report.kind {
            ReportKind::Table if is_verbose || path.is_some() => exploration.text(style),
            ReportKind::Table => exploration.brief_text(style),
            ReportKind::Json => exploration.json(),
            ReportKind::Junit => exploration.junit(),
            ReportKind::Markdown => exploration.markdown(),
            ReportKind::Html => html(exploration, path.unwrap_or(Path::new(PAGE))),
        };
        match path {
            Some(path) => write(path, &text)?,
            None => output::show(&text)?,
        }
    }
    Ok(())
}

pub(super) fn exit_status(exploration: &Exploration) -> Result<Exit, Failure> {
    match exploration.verdict() {
        Verdict::Pass => Ok(Exit::Success),
        Verdict::Violated => Ok(Exit::Violated),
        Verdict::Inconclusive => Ok(Exit::Inconclusive),
        Verdict::CouldNotRun => {
            let reason = exploration.reasons().into_iter().next().unwrap_or_default();
            Err(Failure::Cluster(
                reason.lines().next().unwrap_or_default().to_owned(),
            ))
        }
        Verdict::Interrupted => Err(Failure::Unfinished),
    }
}

/// Reads the exploration that was saved in `dir`, if it holds one.
///
/// # Errors
/// Its report is unreadable.
pub(in crate::commands) fn read(dir: &Path) -> Result<Option<Exploration>, Failure> {
    let path = dir.join(FILE);
    if !path.is_file() {
        return Ok(None);
    }
    paxosctl_engine::input_files::record(&path);
    let mut exploration = read_saved(
        &path,
        "a report that `explore` saved",
        Exploration::from_json,
    )?;
    // The directory may have been moved since.
    exploration.dir = dir.display().to_string();
    Ok(Some(exploration))
}

/// Gives one verdict over the parts of an exploration; `None` if the directories hold none. A missing or unfinished
/// part makes it inconclusive.
///
/// # Errors
/// The directories hold different explorations or other results, or a report cannot be written.
pub(in crate::commands) fn merge(
    dirs: &[PathBuf],
    requested: &[Report],
    has_baseline: bool,
) -> Result<Option<Exit>, Failure> {
    let found = dirs.iter().map(|dir| read_below(dir, 2, &read));
    let found = found.collect::<Result<Vec<_>, _>>()?;
    let Some(first) = found.iter().flatten().next().cloned() else {
        return Ok(None);
    };
    let with_series = dirs.iter().zip(&found).find(|(dir, shards)| {
        shards.is_empty() || super::super::run::shard::files(&[(*dir).clone()]).is_ok()
    });
    if let Some((dir, _)) = with_series {
        return Err(Failure::Usage(format!(
            "{} is an exploration, but {} is empty or has the results of `run`; merge them separately",
            first.dir,
            dir.display()
        )));
    }
    if has_baseline {
        let reason = "--against compares series of `run`, not explorations";
        return Err(Failure::Usage(reason.into()));
    }
    let shard_count = |one: &Exploration| one.shard.map_or(1, |[_, of]| of);
    let identity = |one: &Exploration| (one.fingerprint, one.seed, shard_count(one));
    let mut shards: BTreeMap<u32, Exploration> = BTreeMap::new();
    for shard in found.into_iter().flatten() {
        if identity(&shard) != identity(&first) {
            return Err(Failure::Usage(format!(
                "{} and {} are not parts of one exploration: they differ in the system, the seed, the options or the number of parts",
                first.dir, shard.dir
            )));
        }
        let (number, dir) = (
            shard.shard.map_or(1, |[number, _]| number),
            shard.dir.clone(),
        );
        if let Some(other) = shards.insert(number, shard) {
            let (other, of) = (other.dir, shard_count(&first));
            let reason = format!("{other} and {dir} are the same part, {number}/{of}");
            return Err(Failure::Usage(reason));
        }
    }
    let mut coverage = CodeCoverage::default();
    for shard in shards.values() {
        coverage.merge(code::load(Path::new(&shard.dir), 0)?);
    }
    let ledgers = shards
        .values()
        .flat_map(|shard| ledger::read(Path::new(&shard.dir)).0);
    let ledger = Ledger::union(ledgers.collect());
    let mut merged = combine(shards, shard_count(&first));
    if let Some(ledger) = ledger {
        ledger.summarize_in(&mut merged);
    }
    merged.code_coverage = coverage.summary();
    show(&merged, requested, false)?;
    exit_status(&merged).map(Some)
}

fn combine(shards: BTreeMap<u32, Exploration>, of: u32) -> Exploration {
    let missing = (1..=of).filter(|number| !shards.contains_key(number));
    let missing: Vec<String> = missing.map(|number| format!("{number}/{of}")).collect();
    let mut omissions = Vec::new();
    if !missing.is_empty() {
        let parts = count(missing.len(), "part");
        omissions.push(format!("{parts} missing: {}", missing.join(", ")));
    }
    let mut ending = Ending::Complete;
    let mut merged: Option<Exploration> = None;
    for (number, mut shard) in shards {
        match shard.ending {
            Ending::Complete => {}
            Ending::CouldNotRun => ending = Ending::CouldNotRun,
            _ => omissions.push(format!("part {number}/{of} did not finish")),
        }
        paxosctl_search::explore::inline_dir(&mut shard);
        match &mut merged {
            Some(merged) => merged.merge(shard),
            None => merged = Some(shard),
        }
    }
    let mut merged = merged.unwrap_or_default();
    (merged.shard, merged.ending) = (None, ending);
    merged.omissions.extend(omissions);
    merged
}
