//! GitHub Actions integration: annotations on plans and histories, and the job summary.

use std::env;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::report::{Annotation, Render, workflow_commands};
use paxosctl_engine::saved::result::RunResult;

use super::event_format::count;
use crate::exit::Failure;
use crate::output::{command, note};

/// GitHub drops a step's whole summary if it exceeds 1024 KiB; each step has its own file. The space between these two
/// limits is for a note on what was omitted.
const MAX_SUMMARY_BYTES: u64 = 1_000_000;
const HARD_LIMIT_BYTES: u64 = 1_040_000;

/// Maximum runs kept with full details; the summary has no space for more.
const MAX_DETAILED_RUNS: usize = 200;

/// The GitHub Actions environment. Does nothing outside a job.
#[derive(Debug)]
pub struct GitHub {
    annotates: bool,
    summary: Option<PathBuf>,
    workspace: Option<PathBuf>,
    pending: Mutex<PendingOutput>,
}

#[derive(Debug, Default)]
struct PendingOutput {
    results: Vec<RunResult>,
    detailed: usize,
    marks: Vec<Annotation>,
}

impl GitHub {
    pub fn from_env() -> GitHub {
        let path = |name| env::var_os(name).filter(|text| !text.is_empty());
        GitHub {
            annotates: env::var("GITHUB_ACTIONS").is_ok_and(|text| text == "true"),
            summary: path("GITHUB_STEP_SUMMARY").map(PathBuf::from),
            workspace: path("GITHUB_WORKSPACE").map(PathBuf::from),
            pending: Mutex::default(),
        }
    }

    /// Collects a run's annotations, and its result for the summary.
    pub fn add_run(&self, result: &RunResult, plan: &Plan) {
        let mut pending = self.pending.lock().expect("nobody panics");
        if self.annotates {
            let marks = result.annotations(plan, &self.file(&plan.path));
            pending.marks.extend(marks);
        }
        if self.summary.is_some() {
            let is_detailed = !result.passed() && pending.detailed < MAX_DETAILED_RUNS;
            // The first run may be the only one, which is shown in full whatever its verdict.
            let result = match is_detailed || pending.results.is_empty() {
                true => result.clone(),
                false => result.clone().without_details(),
            };
            pending.detailed += usize::from(is_detailed);
            pending.results.push(result);
        }
    }

    /// Emits the annotations and appends the collected results to the job summary. Annotations go to stderr, which the
    /// runner also reads, because stdout is for data.
    ///
    /// # Errors
    /// The summary cannot be written.
    pub fn finish(&self) -> Result<(), Failure> {
        let pending = std::mem::take(&mut *self.pending.lock().expect("nobody panics"));
        let (marks, left_out) = workflow_commands(pending.marks);
        for mark in marks {
            command(&mark);
        }
        if left_out > 0 {
            note(&format!(
                "{} omitted: GitHub shows ten per step",
                count(left_out, "more annotation")
            ));
        }
        match &self.summary {
            Some(path) if !pending.results.is_empty() => summarize(path, &pending.results),
            _ => Ok(()),
        }
    }

    /// Annotates the offending line of a checked history, and appends its report to the job summary if the whole report
    /// fits.
    ///
    /// # Errors
    /// The summary cannot be written.
    pub fn report_history(&self, report: &impl Render, file: &Path) -> Result<(), Failure> {
        if self.annotates {
            for mark in workflow_commands(report.annotation(&self.file(file))).0 {
                command(&mark);
            }
        }
        let Some(path) = &self.summary else {
            return Ok(());
        };
        append(path, |used| {
            let text = report.markdown();
            match used + text.len() as u64 > MAX_SUMMARY_BYTES {
                true => String::new(),
                false => text,
            }
        })
    }

    /// A file's path relative to the repository root, however it was given.
    fn file(&self, path: &Path) -> String {
        let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let inside = self
            .workspace
            .as_ref()
            .and_then(|workspace| absolute.strip_prefix(workspace).ok());
        inside.unwrap_or(path).display().to_string()
    }
}

/// Appends as much as fits after the output of earlier commands in this step.
fn summarize(path: &Path, results: &[RunResult]) -> Result<(), Failure> {
    append(path, |used| {
        let available = MAX_SUMMARY_BYTES.saturating_sub(used);
        let text =
            RunResult::markdown_of_all(results, usize::try_from(available).unwrap_or(usize::MAX));
        if !text.is_empty() {
            return text;
        }
        let left_out = format!(
            "{} omitted: GitHub shows at most 1 MiB per step.\n\n",
            count(results.len(), "run")
        );
        match used + left_out.len() as u64 > HARD_LIMIT_BYTES {
            true => String::new(),
            false => left_out,
        }
    })
}

/// Appends to the job summary the result of `text`, which receives the number of bytes already used.
fn append(path: &Path, text: impl FnOnce(u64) -> String) -> Result<(), Failure> {
    let failed = |error| Failure::file("write the job summary", path, error);
    let mut file = OpenOptions::new()
        .create(true)
        .append(true)
        .open(path)
        .map_err(failed)?;
    let used = file.metadata().map_err(failed)?.len();
    file.write_all(text(used).as_bytes()).map_err(failed)
}
