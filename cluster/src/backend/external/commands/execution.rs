//! Begins one execution of a command, and decides what its end means.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::plan::CommandEvent;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{CommandFailure, Fact, FailureKind};
use paxosctl_engine::system::{
    Command, CommandRole, SECONDS_PLACEHOLDER, SHARED_DIR, escape_braces,
};
use paxosctl_engine::under_test::{CommandStage, ExitStatus, Observation};
use paxosctl_engine::workload::{Outcome, Return};
use paxosctl_hosts::Program;
use paxosctl_text::message;

use super::Commands;
use super::junit::Reports;
use super::load::Turn;
use super::test_fault::{lacks_program, test_fault};
use crate::backend::common::output_capture::without_escapes;
use crate::backend::external::error::StartError;
use crate::backend::external::faults::Faults;
use crate::backend::external::host::Exec;
use crate::backend::external::journal::Journal;
use crate::backend::external::node_map::{ProcessShare, assertion_files};
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

/// Default time limits: of what is repeated during the faults, of any other check or setup, and of what runs until the end.
const REPEATED_TIMEOUT: Duration = Duration::from_secs(30);
const SINGLE_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const NO_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);
/// Time for which a long load goes on after the planned end, so that the system can answer it after the last heal.
const OVERTIME: Duration = Duration::from_secs(2);
/// A long load that runs for this time has not failed at its start. It is shorter than [`OVERTIME`].
pub(super) const STEADY_TIME: Duration = Duration::from_millis(1500);
/// The lines of output that a failure keeps.
const OUTPUT_LINES: usize = 20;
/// The number of a repeated command's failures that the history describes, besides its first violation.
const RECORDED_FAILURES: u64 = 3;

/// A shell's exit codes for a program that is not executable, or not found.
const SHELL_ERRORS: [i32; 2] = [126, 127];

/// The purpose of an execution.
#[derive(Debug, Default)]
pub(super) struct Attempt {
    /// Set if it is one of a load's repetitions.
    pub turn: Option<Turn>,
    /// Set if it is an operation of the history.
    pub operation: Option<u64>,
    /// Whether a final check that does not succeed now is not tried again.
    pub is_last: bool,
    /// For a final check, the JUnit files from before it.
    pub reports: Option<Reports>,
}

#[derive(Debug)]
pub(super) struct Execution {
    pub entry: usize,
    pub attempt: Attempt,
    /// The monotonic time at which it is killed, whatever its timeout.
    pub cut_at: Option<Duration>,
    /// Whether it was asked to end, so that its exit code means nothing.
    pub is_interrupted: bool,
    /// Whether a fault that fails disk operations was active in its node while it ran.
    has_met_disk_fault: bool,
    pub exec: Exec,
    pub began: Duration,
}

/// The way in which an execution ended.
enum Ending {
    Exited(ExitStatus),
    /// It was still running when the load ended.
    Stopped,
    /// Its timeout or a fault ended it, as the text says.
    Cut(&'static str),
    NotStarted(String),
}

/// An execution that has ended, or could not begin.
struct EndedExecution {
    entry: usize,
    attempt: Attempt,
    began: Duration,
    ending: Ending,
    output: String,
}

impl Commands {
    /// Begins an execution. Its host must be up.
    pub(super) fn launch(
        &mut self,
        entry: usize,
        attempt: Attempt,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) {
        self.sample_answers_around(entry, nodes, journal);
        self.report_command(entry, false, journal);
        let began = monotonic();
        match self.spawn_command(entry, &attempt, nodes, journal) {
            Ok(exec) => self.running.push(Execution {
                entry,
                attempt,
                cut_at: None,
                is_interrupted: false,
                has_met_disk_fault: false,
                exec,
                began,
            }),
            Err(error) => {
                let ended = EndedExecution {
                    entry,
                    attempt,
                    began,
                    ending: Ending::NotStarted(error.to_string()),
                    output: String::new(),
                };
                self.end_execution(&ended, nodes, journal);
            }
        }
    }

    /// Marks the executions whose node has a failing disk now. A program may give up after an I/O error.
    ///
    /// Call it after the rules have changed, and after executions have begun.
    pub fn note_disk_faults(&mut self, faults: &Faults) {
        for execution in &mut self.running {
            let host = &self.entries[execution.entry].place.host;
            let mut rules = faults.rules(host).iter();
            execution.has_met_disk_fault |= rules.any(|rule| rule.what.is_fatal());
        }
    }

    fn report_command(&self, entry: usize, has_ended: bool, journal: &mut Journal) {
        let name = self.entries[entry].command.name.clone();
        let event = CommandEvent { name, has_ended };
        journal.push(Observation::Command(event));
    }

    fn spawn_command(
        &mut self,
        entry: usize,
        attempt: &Attempt,
        nodes: &mut Nodes,
        journal: &Journal,
    ) -> Result<Exec, StartError> {
        let now = monotonic().saturating_sub(journal.origin());
        let (servers, map) = nodes.all_with_map();
        let (command, place) = (&self.entries[entry].command, &self.entries[entry].place);
        let seconds = (self.planned_end.saturating_sub(now) + OVERTIME).as_secs_f64();
        let seconds = seconds.round().to_string();
        let share = ProcessShare {
            process: attempt.turn.map_or(0, |turn| turn.session),
            concurrency: self.loads.first().map_or(1, |load| load.session_count()),
        };
        let fill = |text: &String| {
            let text = text.replace(SECONDS_PLACEHOLDER, &seconds);
            (map.fill(&text, &place.host, share)).map_err(StartError::Description)
        };
        let args = command.run.in_image().unwrap_or(&command.run.0).iter();
        let mut args = args.map(fill).collect::<Result<Vec<_>, _>>()?;
        let is_own_host = self.hosts.iter().any(|host| host.name == place.host);
        if let Some(program) = args.first_mut().filter(|_| is_own_host) {
            *program = map.description.program(program);
        }
        let run = Command(args.iter().map(|arg| escape_braces(arg)).collect());
        let key = (place.host.clone(), place.is_in_image);
        let sdk_env = self.sdk_env.entry(key).or_insert_with(|| {
            let mut env = Vec::new();
            assertion_files::assign_file(&mut env, &place.host, place.is_in_image, map);
            env
        });
        let mut env: Vec<(OsString, OsString)> = sdk_env.clone();
        for (name, text) in &command.settings.env {
            env.push((name.into(), fill(text)?.into()));
        }
        let timeout = command.settings.timeout.unwrap_or(match &command.role {
            CommandRole::Load => REPEATED_TIMEOUT,
            CommandRole::Check(_) if attempt.reports.is_none() => REPEATED_TIMEOUT,
            CommandRole::LongLoad | CommandRole::Anytime => NO_TIMEOUT,
            role if role.is_driver() => NO_TIMEOUT,
            _ => SINGLE_TIMEOUT,
        });
        let mut hosts = self.hosts.iter_mut().chain(servers);
        let lacks_host = || StartError::Description(format!("there is no node {}", place.host));
        let host = (hosts.find(|host| host.name == place.host)).ok_or_else(lacks_host)?;
        let program = host.program(&run, place.is_in_image.then_some(&run.0), map)?;
        let is_in_image = place.is_in_image;
        let exec = Exec::start(&mut host.sandbox, timeout, is_in_image, |stdout, stderr| {
            let mut program: Program = program(stdout, stderr);
            (program.env).retain(|(name, _)| env.iter().all(|(own, _)| own != name));
            program.env.extend(env);
            if is_own_host && (!is_in_image || program.dir == Path::new("/")) {
                program.dir = SHARED_DIR.into();
            }
            program
        });
        Ok(exec?)
    }

    /// Ends the executions that have exited, are to be cut short, or have lost their node.
    pub(super) fn collect_executions(&mut self, nodes: &mut Nodes, journal: &mut Journal) {
        (self.hosts.iter_mut()).for_each(|host| host.sandbox.collect_ends());
        let mut index = 0;
        while index < self.running.len() {
            match self.poll_execution(index, nodes) {
                None => index += 1,
                Some(ending) => {
                    let entry = self.running[index].entry;
                    self.sample_answers_around(entry, nodes, journal);
                    let execution = self.running.remove(index);
                    let ended = EndedExecution {
                        entry,
                        attempt: execution.attempt,
                        began: execution.began,
                        ending,
                        output: execution.exec.output().join("\n"),
                    };
                    self.end_execution(&ended, nodes, journal);
                }
            }
        }
    }

    fn poll_execution(&mut self, index: usize, nodes: &mut Nodes) -> Option<Ending> {
        let entry = self.running[index].entry;
        let is_host_up = self.is_host_up(&self.entries[entry].place.host, nodes);
        let (execution, name) = (&mut self.running[index], &self.entries[entry].place.host);
        let mut hosts = self.hosts.iter_mut().chain(nodes.all_with_map().0);
        let host = hosts.find(|host| host.name == *name)?;
        if !is_host_up || host.started_at > execution.began {
            // A new host of the node knows nothing of the command, whose PID may be in use again.
            return Some(Ending::Cut("its node went down"));
        }
        execution.exec.try_wait(&mut host.sandbox);
        // Without a fault, such a signal comes from the kernel or the program, as when memory runs out.
        let has_met_fault = self.last_fault >= execution.began;
        Some(match execution.exec.status() {
            Some(ExitStatus::Code(0)) => Ending::Exited(ExitStatus::Code(0)),
            Some(ExitStatus::TimedOut) => Ending::Cut("timed out"),
            Some(_) if execution.is_interrupted => Ending::Stopped,
            Some(ExitStatus::Signal(signal))
                if *signal == Signal::SIGKILL as i32 && has_met_fault =>
            {
                Ending::Cut("killed")
            }
            Some(_) if execution.has_met_disk_fault => Ending::Cut("failed during a disk fault"),
            Some(status) => Ending::Exited(status.clone()),
            None if execution.cut_at.is_some_and(|at| monotonic() >= at) => {
                execution.exec.kill(&mut host.sandbox);
                Ending::Stopped
            }
            None => return None,
        })
    }

    fn end_execution(&mut self, ended: &EndedExecution, nodes: &Nodes, journal: &mut Journal) {
        let (index, attempt, began) = (ended.entry, &ended.attempt, ended.began);
        paxosctl_sim::guest::tick();
        self.report_command(index, true, journal);
        let is_stopped = matches!(ended.ending, Ending::Stopped);
        let is_cut = is_stopped || matches!(ended.ending, Ending::Cut(_));
        let failure = self.describe_failure(ended, nodes, journal);
        let (now, at_us, origin) = (monotonic(), journal.now_us(), journal.origin());
        let outcome = match &failure {
            None => Outcome::Ok,
            Some(_) if is_cut => Outcome::Unknown,
            Some(_) => Outcome::Fail,
        };
        journal.extend(attempt.operation.map(|id| {
            Observation::Return(Return {
                at_us,
                id,
                outcome,
                value: None,
                error: failure.as_ref().map(CommandFailure::summary),
                server: None,
                session: None,
                failure: None,
            })
        }));
        if let Some(turn) = attempt.turn {
            self.loads[turn.load].end_turn(turn.session, outcome, now);
        }
        let stage = self.stage;
        let entry = &mut self.entries[index];
        // Of the many repetitions of a load, only the failures are of interest.
        if let Some(log) = &self.log
            && (failure.is_some() || attempt.turn.is_none())
        {
            let status = failure.as_ref().map_or("exit 0", |failure| &failure.status);
            let text = format!(
                "{}\npaxosctl: {} ended: {status}\n",
                ended.output, entry.command.name
            );
            log.write(text.trim_start_matches('\n').as_bytes());
        }
        if *entry.role() == CommandRole::Load && !is_stopped {
            let error = failure.as_ref().map(CommandFailure::summary);
            entry.failure_rate.record(error, self.last_fault);
        }
        // A long load may fail at its very end, as k6 does for a threshold.
        let is_due_to_end =
            entry.command.is_timed() && now + STEADY_TIME >= origin + self.planned_end + OVERTIME;
        let has_run_through = *entry.role() == CommandRole::LongLoad
            && now >= began + STEADY_TIME
            && (is_stopped || is_due_to_end);
        if *entry.role() == CommandRole::LongLoad {
            entry.tally.has_final_success = failure.is_none() || has_run_through;
        }
        let summary = &mut self.summary;
        let is_of_load = !matches!(entry.role(), CommandRole::Setup | CommandRole::Check(_));
        if !summary.is_traffic_observed
            && is_of_load
            && (failure.is_none() || is_cut || has_run_through)
        {
            let began_us = micros(began.saturating_sub(origin));
            let (first_us, _) = summary.answered_us.unwrap_or((began_us, at_us));
            summary.answered_us = Some((first_us.min(began_us), at_us));
        }
        entry.ended_at = now;
        entry.last_success = failure.is_none().then_some(began);
        let is_final = attempt.reports.is_some();
        let is_recovering = matches!(stage, Some((CommandStage::Recovery, _)));
        let Some(failure) = failure else {
            entry.tally.successes += 1;
            entry.tally.has_final_success |= is_final || (is_recovering && entry.role().is_load());
            entry.is_done |= is_final || !entry.role().is_continuous();
            return;
        };
        let is_decisive = failure.is_decisive();
        let had_same_kind = (entry.tally.last_failure.iter()).any(|last| last.kind == failure.kind);
        let is_recorded =
            entry.tally.failures < RECORDED_FAILURES || is_final || (is_decisive && !had_same_kind);
        entry.tally.failures += 1;
        entry.tally.last_failure = Some(failure.clone());
        entry.is_done |= attempt.is_last || (is_decisive && attempt.turn.is_none());
        if entry.role().is_driver() {
            summary.has_cut_driver |= is_cut;
            summary.has_endless_driver |= is_stopped;
        }
        if is_recorded {
            journal.report(Fact::CommandFailure(failure));
        }
    }

    /// `None` for a success.
    fn describe_failure(
        &self,
        ended: &EndedExecution,
        nodes: &Nodes,
        journal: &Journal,
    ) -> Option<CommandFailure> {
        let (attempt, ending, output) = (&ended.attempt, &ended.ending, &ended.output);
        let command = &self.entries[ended.entry].command;
        // A check may succeed only because a program that it runs has printed nothing.
        let is_vacuous =
            matches!(command.role, CommandRole::Check(_)) && output.lines().any(lacks_program);
        if matches!(ending, Ending::Exited(ExitStatus::Code(0))) && !is_vacuous {
            return None;
        }
        let output = String::from_utf8_lossy(&without_escapes(output.as_bytes())).into_owned();
        let mut lines = Vec::from_iter(output.lines().filter(|line| !line.trim().is_empty()));
        let hint = match ending {
            Ending::Exited(status) => {
                test_fault(command, &nodes.description().here, status, &lines)
            }
            _ => None,
        };
        let (kind, status) = match ending {
            Ending::Stopped => (FailureKind::Undecided, "stopped at the end".to_owned()),
            Ending::Cut(reason) => (FailureKind::Undecided, reason.to_string()),
            Ending::NotStarted(error) => (FailureKind::NotStarted, crate::redact::mask(error)),
            Ending::Exited(status) if hint.is_some() => {
                lines.extend(hint.as_deref());
                (FailureKind::NotStarted, status.to_string())
            }
            Ending::Exited(status) => {
                let kind = meaning(&command.role, status, attempt.is_last);
                (kind, status.to_string())
            }
        };
        let last_lines = &lines[lines.len().saturating_sub(OUTPUT_LINES)..];
        let reports = attempt.reports.as_ref();
        Some(CommandFailure {
            name: command.name.clone(),
            kind,
            began_us: micros(ended.began.saturating_sub(journal.origin())),
            status,
            output: last_lines.iter().map(|line| message(line)).collect(),
            failed_tests: reports.map(Reports::failed_tests).unwrap_or_default(),
        })
    }
}

/// The meaning of an exit other than with 0. `is_last` says whether a check's retries are over.
fn meaning(role: &CommandRole, status: &ExitStatus, is_last: bool) -> FailureKind {
    let is_among = |codes: &[i32]| matches!(status, ExitStatus::Code(code) if codes.contains(code));
    match role {
        _ if is_among(&SHELL_ERRORS) => FailureKind::NotStarted,
        CommandRole::Check(rules) => {
            if !rules.violating_codes.is_empty() && !is_among(&rules.violating_codes) {
                FailureKind::Undecided
            } else if is_last || rules.is_continuous || !rules.retries {
                FailureKind::Violation
            } else {
                FailureKind::Failed
            }
        }
        role if role.is_judged() => FailureKind::Violation,
        _ => FailureKind::Failed,
    }
}
