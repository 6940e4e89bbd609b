//! Checks a saved run: reads its history back from disk and produces the result.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::panic::resume_unwind;
use std::path::Path;
use std::thread;

use paxosctl_engine::chat::check::DiskLog;
use paxosctl_engine::chat::trace::{Sequence, TraceEvent, TraceStep, sequence_of_messages};
use paxosctl_engine::check::Examination;
use paxosctl_engine::check::checker::{ParsedHistory, RunChecker};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::plan::shell_path;
use paxosctl_engine::report::Timeline;
use paxosctl_engine::saved::history::FaultStep;
use paxosctl_engine::saved::result::{CheckResult, ProgramRun, RunResult, Simulation, Verdict};
use paxosctl_faults::ServerId;
use paxosctl_judge::OrderBy;

use crate::backend::chat::log_on_disk;
use crate::exit::{Exit, Failure};
use crate::output::note;
use crate::state::{ChecksummedFile, Execution, RunDir, code};

/// A run's result, with the timeline and message sequence for reports.
#[derive(Debug)]
pub struct CheckedRun {
    pub result: RunResult,
    /// `None` for a run that never started.
    pub timeline: Option<Timeline>,
    /// The events leading to the first violation, if the run was traced or its messages were recorded.
    pub sequence: Option<Sequence>,
    /// The code that a run of a search reached.
    pub code: Vec<ProgramRun>,
}

impl CheckedRun {
    /// Adds the key events to a violated result, from the logs in the run's directory.
    pub(super) fn find_key_events(&mut self, dir: &RunDir) {
        if let Some(timeline) = &self.timeline {
            self.result.find_key_events(dir.path(), timeline);
        }
    }
}

impl From<RunResult> for CheckedRun {
    /// Without a timeline or sequence.
    fn from(result: RunResult) -> CheckedRun {
        CheckedRun {
            result,
            timeline: None,
            sequence: None,
            code: Vec::new(),
        }
    }
}

/// A saved run, loaded from disk.
struct SavedRun<'a> {
    dir: &'a RunDir,
    plan: &'a Plan,
    history: Box<dyn ParsedHistory>,
    /// Checksum of the history file as it is now.
    checksum: String,
}

impl<'a> SavedRun<'a> {
    /// # Errors
    /// The history cannot be read.
    fn read(dir: &'a RunDir, plan: &'a Plan) -> Result<SavedRun<'a>, Failure> {
        let path = dir.history();
        let file = File::open(&path).map_err(|error| Failure::file("read", &path, error))?;
        let mut file = ChecksummedFile::new(file);
        let history = plan.system.read(&mut file).map_err(|error| {
            Failure::Cluster(format!("{} cannot be checked: {error}", path.display()))
        })?;
        Ok(SavedRun {
            dir,
            plan,
            history,
            checksum: file.summary(),
        })
    }

    /// Flags a history that was modified after the run saved it. A killed run has no saved checksum.
    fn verify_checksum(&self, examination: &mut Examination) {
        let saved = fs::read_to_string(self.dir.history_sum());
        if saved.is_ok_and(|saved| saved != self.checksum) {
            examination.add_modification();
        }
    }

    /// The crash-consistency check, if the run's crash states were explored.
    fn crash_check(&self) -> Result<Option<CheckResult>, Failure> {
        let path = self.dir.cuts();
        let text = match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| Failure::file("read", &path, error))?,
        };
        serde_json::from_slice(text.as_bytes())
            .map(Some)
            .map_err(|error| {
                Failure::Usage(format!(
                    "{} is not a valid saved check: {error}",
                    path.display()
                ))
            })
    }

    /// Adds the check that the servers' logs on disk match the history, if they can be read. No server may be running.
    fn check_disks(&self, examination: &mut Examination) {
        // If no node directory exists, only the history was kept. If some do, all must.
        let nodes = self.dir.nodes();
        let logs = || match nodes.is_dir() {
            true => self.logs_on_disk(&nodes),
            false => {
                note(&format!(
                    "{} is missing: the servers' disks are not checked",
                    nodes.display()
                ));
                Vec::new()
            }
        };
        if let Some(disks) = self.history.disks(&logs) {
            examination.add(disks);
        }
    }

    fn logs_on_disk(&self, nodes: &Path) -> Vec<(ServerId, DiskLog)> {
        let read = |server: ServerId| (server, log_on_disk(&nodes.join(server.to_string())));
        thread::scope(|scope| {
            let servers = (1..=self.plan.cluster.servers).map(ServerId);
            let reading: Vec<_> = servers
                .map(|server| scope.spawn(move || read(server)))
                .collect();
            let read = reading.into_iter().map(|log| log.join());
            read.map(|log| log.unwrap_or_else(|panic| resume_unwind(panic)))
                .collect()
        })
    }

    /// Attaches the timeline and message sequence to a result.
    fn with_attachments(&self, context: &dyn RunChecker, result: RunResult) -> CheckedRun {
        CheckedRun {
            timeline: Some(context.timeline(&result)),
            sequence: self.message_sequence(&result),
            code: Vec::new(),
            result,
        }
    }

    /// The messages around the first violation, if the system's messages were recorded.
    fn message_sequence(&self, result: &RunResult) -> Option<Sequence> {
        result.violations().next()?;
        let file = BufReader::new(File::open(self.dir.messages()).ok()?);
        let lines = file.lines().map_while(Result::ok);
        // The last line of a killed run may be incomplete.
        let mut steps: Vec<TraceStep> = lines
            .map_while(|line| serde_json::from_slice(line.as_bytes()).ok())
            .collect();
        steps.extend(self.history.actions.iter().map(|action| TraceStep {
            at_us: action.at_us,
            what: TraceEvent::Action {
                words: match action.step {
                    FaultStep::Break => {
                        format!("{} → {}", action.planned, action.resolved.join(", "))
                    }
                    FaultStep::Heal => format!("heal {}", action.planned),
                },
            },
        }));
        steps.order_by(|step| step.at_us);
        sequence_of_messages(&steps, result)
    }
}

/// Attaches the timeline and message sequence from the saved history to an existing result.
///
/// # Errors
/// The history cannot be read.
pub fn with_history(dir: &RunDir, result: RunResult) -> Result<CheckedRun, Failure> {
    let plan = saved_plan(dir)?;
    let saved = SavedRun::read(dir, &plan)?;
    Ok(saved.with_attachments(&*saved.history.context(&plan), result))
}

/// Checks a run from its saved files, never from memory. The servers' disks are checked too, so no server may be
/// running.
///
/// # Errors
/// The history cannot be read.
pub fn saved_run(dir: &RunDir, plan: &Plan) -> Result<CheckedRun, Failure> {
    while_running(dir, plan, None, |_| true)
}

/// Checks a saved run whose servers may still be running. `truncation` is the error that cut its history short, if any.
/// `have_stopped` receives the verdict of the history alone, and returns whether the servers have stopped since: only then can
/// their disks be checked.
///
/// # Errors
/// The history cannot be read.
pub fn while_running(
    dir: &RunDir,
    plan: &Plan,
    truncation: Option<String>,
    have_stopped: impl FnOnce(Verdict) -> bool,
) -> Result<CheckedRun, Failure> {
    let saved = SavedRun::read(dir, plan)?;
    let context = saved.history.context(plan);
    let mut examination = context.examine();
    let mut command = None;
    saved.verify_checksum(&mut examination);
    if let Some(error) = truncation {
        examination.add_truncation(error);
    }
    if let Some(check) = saved.crash_check()? {
        examination.add(check);
        // Exploring the same recording again reveals more than a new run would.
        command = Some(format!("paxosctl crash {}", shell_path(dir.path())));
    }
    if let Some(execution) = Execution::load(dir)? {
        examination.add_simulation(Simulation {
            code_coverage: code::load(dir.path(), 0)?.summary(),
            ..execution.into_result()
        });
        command = Some(Execution::replay_command(dir));
    }
    if have_stopped(examination.verdict()) {
        saved.check_disks(&mut examination);
    }
    let mut result = examination.conclude();
    result.command = command.unwrap_or(result.command);
    let checked = saved.with_attachments(&*context, result);
    drop(context);
    // Free the history in the background, since it can have millions of allocations. If no thread can be spawned, it is
    // freed here.
    let _ = thread::Builder::new().spawn(move || drop(saved.history));
    Ok(checked)
}

/// Loads the plan that the run saved.
///
/// # Errors
/// The plan cannot be read.
pub fn saved_plan(dir: &RunDir) -> Result<Plan, Failure> {
    read_saved(&dir.resolved_plan(), "a plan that a run saved", |text| {
        Plan::from_json(text.as_bytes())
    })
}

/// Loads the result that the run saved.
///
/// # Errors
/// The result cannot be read.
pub fn saved_result(dir: &RunDir) -> Result<RunResult, Failure> {
    read_saved(&dir.result(), "a valid result", RunResult::from_json)
}

/// # Errors
/// The file cannot be read, or is not the `expected` kind of file.
pub fn read_saved<T, E: Display>(
    path: &Path,
    expected: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, Failure> {
    let text = fs::read_to_string(path).map_err(|error| Failure::file("read", path, error))?;
    parse(&text)
        .map_err(|error| Failure::Usage(format!("{} is not {expected}: {error}", path.display())))
}

/// Maps a result to the command's exit status.
pub fn exit_status(result: &RunResult) -> Result<Exit, Failure> {
    match result.verdict {
        _ if result.passed() => Ok(Exit::Success),
        Verdict::Pass => Ok(Exit::Success),
        Verdict::Violated => Ok(Exit::Violated),
        Verdict::Inconclusive => Ok(Exit::Inconclusive),
        Verdict::CouldNotRun => Err(Failure::Cluster(result.reason_texts().join("; "))),
        Verdict::Interrupted => Err(Failure::Unfinished),
    }
}
