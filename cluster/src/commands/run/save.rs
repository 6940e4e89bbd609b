//! Writes the files that every run leaves in its directory, whatever the backend.

use std::cell::Cell;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use nix::fcntl::posix_fallocate;
use paxosctl_engine::plan::{Plan, Project};
use paxosctl_engine::saved::history::{HistoryWriter, Line};
use paxosctl_engine::saved::result::{Reason, Verdict};

use super::super::check_run::CheckedRun;
use super::super::reporting::saved_page;
use super::super::timeline;
use crate::exit::Failure;
use crate::output::note;
use crate::private_fs;
use crate::process::trial::is_trial;
use crate::state::{ChecksummedFile, Execution, RunDir, RunLocation};

/// Preallocated file that reserves disk space for the result during a run.
const RESERVE_FILE: &str = "reserve";
const RESERVED_BYTES: i64 = 512 << 10;
/// A disk with less free space than this counts as full.
const MIN_FREE_BYTES: usize = 256 << 10;

/// Creates the run directory and saves the plan and its schedule.
///
/// # Errors
/// The files cannot be written.
pub(in crate::commands) fn create_run_dir(
    location: &RunLocation,
    plan: &Plan,
    seed: u64,
) -> Result<RunDir, Failure> {
    let dir = RunDir::create(location, &plan.name, seed)?;
    // A trial's directory is temporary. The trial is guarded if it is imported.
    let dir = if is_trial() { dir } else { dir.guarded(plan)? };
    begin(&dir, plan, seed).map(|()| dir)
}

/// Saves the plan and its schedule.
///
/// # Errors
/// The files cannot be written.
pub(in crate::commands) fn begin(dir: &RunDir, plan: &Plan, seed: u64) -> Result<(), Failure> {
    // It comes first, because the other files are recognized by it.
    save_resolved_plan(dir, plan)?;
    dir.save(&dir.plan(), &plan.source)?;
    dir.save(&dir.schedule(), &timeline::render(plan, seed))?;
    if let Some(project) = Project::of(plan) {
        save_project(dir, &project)?;
    }
    reserve_space(dir);
    Ok(())
}

/// # Errors
/// The file cannot be written.
pub(in crate::commands) fn save_project(dir: &RunDir, project: &Project) -> Result<(), Failure> {
    // JSON cannot hold a path that is not UTF-8. Derived plans then look for the project themselves.
    serde_json::to_string_pretty(project).map_or(Ok(()), |text| {
        dir.save(&dir.path().join(Project::FILE), &text)
    })
}

/// # Errors
/// The file cannot be written.
pub(in crate::commands) fn save_resolved_plan(dir: &RunDir, plan: &Plan) -> Result<(), Failure> {
    dir.save(&dir.resolved_plan(), &plan.to_json())
}

/// Replaces the plan of a run by one that refers to its project.
///
/// # Errors
/// The files cannot be written.
pub(in crate::commands) fn save_portable_plan(
    dir: &RunDir,
    project: &Project,
    plan: &Plan,
) -> Result<(), Failure> {
    save_project(dir, project)?;
    dir.save(&dir.plan(), &project.portable(plan))
}

/// Saves the history that `run` produces, before any check. `run` receives a sink for lines, and a predicate that tells
/// it to stop because no more can be written. The history is then truncated at that point.
///
/// Also returns the reason for the truncation, if any.
///
/// # Errors
/// The history file cannot be created.
pub(in crate::commands) fn record_history<T>(
    dir: &RunDir,
    run: impl FnOnce(&mut dyn FnMut(&Line), &dyn Fn() -> bool) -> T,
) -> Result<(T, Option<String>), Failure> {
    let path = dir.history();
    let options = private_fs::options()
        .write(true)
        .create_new(true)
        .open(&path);
    let file = options.map_err(|error| Failure::file("write", &path, error))?;
    let write_failed = Cell::new(false);
    let mut recorder = HistoryRecorder::new(ChecksummedFile::new(file), || probe_space(dir.path()));
    let outcome = run(
        &mut |line| {
            recorder.record(line);
            write_failed.set(recorder.error.is_some());
        },
        &|| write_failed.get(),
    );
    let saved = recorder.finish().and_then(|file| {
        file.sync()?;
        // Ignore errors: without the checksum, only the detection of later changes is lost.
        let _ = private_fs::write(&dir.history_sum(), file.summary());
        Ok(())
    });
    let truncated = saved.err().map(|error| {
        format!("the run ended early, because its history could no longer be written: {error}")
    });
    Ok((outcome, truncated))
}

/// Writes history lines until the first error.
struct HistoryRecorder<W: Write, R: Fn() -> io::Result<()>> {
    writer: HistoryWriter<W>,
    /// Fails if the disk is full.
    probe_space: R,
    error: Option<io::Error>,
}

impl<W: Write, R: Fn() -> io::Result<()>> HistoryRecorder<W, R> {
    fn new(out: W, probe_space: R) -> Self {
        HistoryRecorder {
            writer: HistoryWriter::new(out),
            probe_space,
            error: None,
        }
    }

    /// Writes a line. The nodes share this disk, and failures after it fills up are not their fault. So free space is
    /// probed before recording a process exit or the run's next step, and the history ends there if the disk is full.
    fn record(&mut self, line: &Line) {
        if self.error.is_some() {
            return;
        }
        let space = match line {
            Line::Died { .. } | Line::Action(_) | Line::Phase { .. } | Line::End { .. } => {
                (self.probe_space)()
            }
            _ => Ok(()),
        };
        self.error = space.and_then(|()| self.writer.write(line)).err();
    }

    /// # Errors
    /// The history is incomplete.
    fn finish(self) -> io::Result<W> {
        match self.error {
            Some(error) => Err(error),
            None => self.writer.finish(),
        }
    }
}

/// Probes for free space by writing a temporary file.
///
/// # Errors
/// The disk is full, or the user's quota is exhausted.
fn probe_space(dir: &Path) -> io::Result<()> {
    let path = dir.join("room");
    let written = private_fs::write(&path, [0_u8; MIN_FREE_BYTES]);
    let _ = fs::remove_file(&path);
    written
}

/// Reserves space for the result in case the disk fills up.
fn reserve_space(dir: &RunDir) {
    let path = dir.path().join(RESERVE_FILE);
    let file = private_fs::options().write(true).open(&path);
    // Best effort: without the reserve, the result may not fit.
    if let Ok(file) = file
        && posix_fallocate(&file, 0, RESERVED_BYTES).is_err()
    {
        let _ = fs::remove_file(&path);
    }
}

/// Publishes the servers' files, records the run directory in the result, and saves the result and its HTML report. `truncated` is the reason that the
/// history was truncated, if it was.
///
/// # Errors
/// The files cannot be written. A full disk only causes a warning, and the verdict still counts.
pub(in crate::commands) fn finish(
    dir: &RunDir,
    mut checked: CheckedRun,
    truncated: Option<String>,
) -> Result<CheckedRun, Failure> {
    let _ = fs::remove_file(dir.path().join(RESERVE_FILE));
    checked.result.notes.extend(dir.publish());
    if truncated.is_some() && checked.result.verdict == Verdict::Pass {
        checked.result.set_verdict(Verdict::Inconclusive);
    }
    if let Some(truncated) = truncated {
        let reasons = &mut checked.result.reasons;
        // Replace the checker's guess, made from the file alone, with the actual reason.
        reasons.retain(|reason| *reason != Reason::HistoryEndsEarly);
        reasons.insert(0, Reason::Aborted(truncated));
    }
    checked.result.run_dir = Some(dir.path().display().to_string());
    // The run may have been moved since it was checked.
    if checked.result.simulation.is_some() && checked.timeline.is_some() {
        checked.result.command = Execution::replay_command(dir);
    }
    let page = (!is_trial()).then(|| {
        checked.find_key_events(dir);
        (dir.page(), saved_page(&checked))
    });
    for (path, text) in [(dir.result(), checked.result.json())]
        .into_iter()
        .chain(page)
    {
        let Err(error) = private_fs::write(&path, text) else {
            continue;
        };
        if !matches!(
            error.kind(),
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded
        ) {
            return Err(Failure::file("write", &path, error));
        }
        // A partial file would be mistaken for a complete one.
        let _ = fs::remove_file(&path);
        note(&format!(
            "warning: {} is not saved: {error}; `paxosctl check` checks the run again",
            path.display()
        ));
    }
    Ok(checked)
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::saved::history::Phase;

    use super::*;

    /// A writer with capacity for this many bytes.
    struct LimitedWriter(usize, Vec<u8>);

    impl Write for LimitedWriter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            match self.0.min(bytes.len()) {
                0 => Err(ErrorKind::StorageFull.into()),
                fits => {
                    self.0 -= fits;
                    self.1.extend(&bytes[..fits]);
                    Ok(fits)
                }
            }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn phase(at_us: u64) -> Line {
        let phase = Phase::Run;
        Line::Phase { at_us, phase }
    }

    #[test]
    fn a_history_ends_where_the_disk_is_full() {
        let whole = serde_json::to_string(&phase(1)).expect("JSON") + "\n";
        let mut disk = LimitedWriter(whole.len() + 10, Vec::new());
        let mut recorder = HistoryRecorder::new(&mut disk, || Ok(()));
        recorder.record(&phase(1));
        assert!(recorder.error.is_none());
        recorder.record(&phase(2));
        recorder.record(&phase(3));
        let error = recorder.finish().map(drop).expect_err("it is full");
        assert_eq!(error.kind(), ErrorKind::StorageFull);
        let text = String::from_utf8(disk.1).expect("text");
        assert!(text.starts_with(&whole) && !text.contains(":3"), "{text}");
    }

    #[test]
    fn exit_on_a_full_disk_is_not_recorded() {
        let mut disk = LimitedWriter(1_000, Vec::new());
        let is_full = Cell::new(false);
        let mut recorder = HistoryRecorder::new(&mut disk, || match is_full.get() {
            true => Err(ErrorKind::QuotaExceeded.into()),
            false => Ok(()),
        });
        let died = |node: &str| Line::Died {
            at_us: 5,
            node: node.into(),
            status: "exit 3".into(),
            last_lines: Vec::new(),
        };
        recorder.record(&died("s1"));
        is_full.set(true);
        recorder.record(&died("s2"));
        assert!(recorder.finish().is_err());
        let text = String::from_utf8(disk.1).expect("text");
        assert!(text.contains("s1") && !text.contains("s2"), "{text}");
    }
}
