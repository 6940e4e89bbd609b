//! Begins one execution of a command, and records its end.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::plan::CommandEvent;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{CommandFailure, Fact, FailureKind, LoadInstance};
use paxosctl_engine::system::{
    Command, CommandRole, SECONDS_PLACEHOLDER, SHARED_DIR, escape_braces,
};
use paxosctl_engine::under_test::{CommandStage, ExitStatus, Observation};
use paxosctl_engine::workload::{Outcome, Return};
use paxosctl_hosts::Program;

use super::Commands;
use super::load::Turn;
use super::origins::makes_load;
use crate::backend::external::error::StartError;
use crate::backend::external::faults::Faults;
use crate::backend::external::host::{Exec, Transcript};
use crate::backend::external::journal::Journal;
use crate::backend::external::node_map::{NodeMap, ProcessShare, assertion_files};
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::Server;
use crate::clients::caller::{CALLER_ENV, Caller};
use crate::clock::monotonic;

/// Default time limits: of what is repeated during the faults, of any other check or setup, and of what runs until the end.
const REPEATED_TIMEOUT: Duration = Duration::from_secs(30);
const SINGLE_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const NO_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);
/// Time for which a long load goes on after the planned end, so that the system can answer it after the last heal.
const OVERTIME: Duration = Duration::from_secs(2);
/// A long load that runs for this time has not failed at its start. It is shorter than [`OVERTIME`].
pub(super) const STEADY_TIME: Duration = Duration::from_millis(1500);
/// The number of a repeated command's failures that the history describes, besides its first violation.
const RECORDED_FAILURES: u64 = 3;

/// The purpose of an execution.
#[derive(Debug, Default)]
pub(super) struct Attempt {
    /// Set if it is one of a load's repetitions.
    pub turn: Option<Turn>,
    /// Set if it is an operation of the history.
    pub operation: Option<u64>,
    /// Whether a command that does not succeed now is not tried again.
    pub is_last: bool,
    /// Whether it belongs to a round of final checks.
    pub is_final: bool,
    /// The value of `{seconds}`. By default, it is the time until after the planned end.
    pub seconds: Option<u64>,
    /// In a control, the instance of a long load that it repeats.
    pub replayed: Option<LoadInstance>,
    /// The index of the only server in its lists of addresses.
    pub narrowed: Option<usize>,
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
pub(super) enum Ending {
    Exited(ExitStatus),
    /// It was still running when the load ended.
    Stopped,
    /// Its timeout or a fault ended it, as the text says.
    Cut(&'static str),
    NotStarted(String),
}

/// An execution that has ended, or could not begin.
pub(super) struct EndedExecution {
    pub entry: usize,
    pub attempt: Attempt,
    pub began: Duration,
    pub ending: Ending,
    pub output: String,
}

/// A command with its placeholders expanded, ready to start in a host.
pub(super) struct Invocation {
    run: Command,
    env: Vec<(OsString, OsString)>,
    pub timeout: Duration,
    is_own_host: bool,
    is_in_image: bool,
}

impl Invocation {
    /// Starts the command. Its own variables override `sdk_env`.
    pub fn start(
        self,
        host: &mut Server,
        map: &NodeMap,
        sdk_env: &[(OsString, OsString)],
    ) -> Result<Exec, StartError> {
        let (is_in_image, env) = (self.is_in_image, [sdk_env, &self.env].concat());
        let program = host.program(&self.run, is_in_image.then_some(&self.run.0), map)?;
        let exec = Exec::start(
            &mut host.sandbox,
            self.timeout,
            is_in_image,
            |stdout, stderr| {
                let mut program: Program = program(stdout, stderr);
                (program.env).retain(|(name, _)| env.iter().all(|(own, _)| own != name));
                program.env.extend(env);
                if self.is_own_host && (!is_in_image || program.dir == Path::new("/")) {
                    program.dir = SHARED_DIR.into();
                }
                program
            },
        );
        Ok(exec?)
    }
}

impl Commands {
    /// Begins an execution. Its host must be up.
    pub(super) fn launch(
        &mut self,
        entry: usize,
        mut attempt: Attempt,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) {
        attempt.seconds.get_or_insert(self.seconds_left(journal));
        if attempt.narrowed.is_some() && self.stage.is_some() {
            self.services.note_narrowing(journal);
        }
        self.watch_reads(entry, &attempt, nodes);
        self.sample_answers_around(entry, nodes, journal);
        self.report_command(entry, false, journal);
        self.update_origin(entry, true, nodes);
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
                let transcript = self.transcript(&ended.attempt);
                self.end_execution(&ended, transcript, nodes, journal);
            }
        }
    }

    fn seconds_left(&self, journal: &Journal) -> u64 {
        // A program may count the time that it needs to start.
        let left = (self.planned_end.saturating_sub(journal.now())).max(self.head_start) + OVERTIME;
        left.as_secs_f64().round() as u64
    }

    /// Of the many repetitions of a load, only the failures are of interest.
    fn transcript(&self, attempt: &Attempt) -> Option<Transcript> {
        Some(Transcript::new(self.log.clone()?, attempt.turn.is_some()))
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
        let (servers, map) = nodes.all_with_map();
        let invocation = self.invocation(entry, attempt, map, journal)?;
        let (place, transcript) = (&self.entries[entry].place, self.transcript(attempt));
        let key = (place.host.clone(), place.is_in_image);
        let sdk_env = self.sdk_env.entry(key).or_insert_with(|| {
            let mut env = Vec::new();
            assertion_files::assign_file(&mut env, &place.host, place.is_in_image, map);
            env
        });
        let mut hosts = self.hosts.iter_mut().chain(servers);
        let lacks_host = || StartError::Description(format!("there is no node {}", place.host));
        let host = (hosts.find(|host| host.name == place.host)).ok_or_else(lacks_host)?;
        let mut exec = invocation.start(host, map, sdk_env)?;
        if *self.entries[entry].role() == CommandRole::Setup {
            let pid = host.sandbox.host.pid_inside(exec.pid());
            (self.setup_programs).extend(pid.map(|pid| (place.host.clone(), pid)));
        }
        exec.transcript = transcript;
        Ok(exec)
    }

    pub(super) fn invocation(
        &self,
        entry: usize,
        attempt: &Attempt,
        map: &NodeMap,
        journal: &Journal,
    ) -> Result<Invocation, StartError> {
        let (command, place) = (&self.entries[entry].command, &self.entries[entry].place);
        let seconds = attempt
            .seconds
            .unwrap_or(self.seconds_left(journal))
            .to_string();
        let share = ProcessShare {
            only_server: attempt.narrowed,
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
        let mut env: Vec<(OsString, OsString)> = Vec::new();
        for (name, text) in &command.settings.env {
            env.push((name.into(), fill(text)?.into()));
        }
        if !makes_load(&command.role) {
            env.push((CALLER_ENV.into(), Caller::Check.to_string().into()));
        } else if !is_own_host {
            env.push((CALLER_ENV.into(), Caller::Load.to_string().into()));
        }
        let timeout = command.settings.timeout.unwrap_or(match &command.role {
            CommandRole::Load => REPEATED_TIMEOUT,
            CommandRole::Check(_) if !attempt.is_final => REPEATED_TIMEOUT,
            CommandRole::LongLoad | CommandRole::Anytime => NO_TIMEOUT,
            role if role.is_driver() => NO_TIMEOUT,
            _ => SINGLE_TIMEOUT,
        });
        Ok(Invocation {
            run,
            env,
            timeout,
            is_own_host,
            is_in_image: place.is_in_image,
        })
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
                    self.end_execution(&ended, execution.exec.into_transcript(), nodes, journal);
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
        let is_judged_load = self.entries[entry].command.is_judged_load();
        Some(match execution.exec.status() {
            // A success after our signal is no verdict either.
            Some(_) if execution.is_interrupted && is_judged_load => Ending::Stopped,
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

    fn end_execution(
        &mut self,
        ended: &EndedExecution,
        transcript: Option<Transcript>,
        nodes: &Nodes,
        journal: &mut Journal,
    ) {
        let (index, attempt, began) = (ended.entry, &ended.attempt, ended.began);
        paxosctl_sim::guest::tick();
        self.report_command(index, true, journal);
        self.update_origin(index, false, nodes);
        let is_stopped = matches!(ended.ending, Ending::Stopped);
        let is_cut = is_stopped || matches!(ended.ending, Ending::Cut(_));
        self.note_end_for_restarts(ended);
        let mut failure = self.describe_failure(ended, nodes, journal);
        // Antithesis would not run such a command at all. Its success is still evidence.
        if *self.entries[index].role() == CommandRole::Finally
            && self.has_cut_command
            && let Some(failure) = failure
                .as_mut()
                .filter(|own| own.kind == FailureKind::Violation)
        {
            failure.kind = FailureKind::Undecided;
            failure.status += " after another command was killed";
        }
        self.has_cut_command |= is_cut;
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
        let is_early = self.may_end_early(index) && now < origin + self.planned_end;
        let entry = &mut self.entries[index];
        if let Some(transcript) = transcript {
            let status = failure.as_ref().map_or("exit 0", |failure| &failure.status);
            let last_line = format!("paxosctl: {} ended: {status}", entry.command.name);
            transcript.finish(failure.is_some(), &last_line);
        }
        if let Some(server) = attempt.narrowed {
            // Only its calls count, since that server need not serve, as a follower need not.
            if attempt.turn.is_none() {
                entry.ended_at = now;
                self.services.note_execution(server);
            }
            return;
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
        if attempt.is_final {
            return self.end_check(ended, failure, nodes, journal);
        }
        let is_recovering = matches!(stage, Some((CommandStage::Recovery, _)));
        let Some(failure) = failure else {
            entry.tally.successes += 1;
            entry.tally.has_final_success |= is_recovering && entry.role().is_load();
            entry.is_done |= !entry.role().is_continuous() && !is_early;
            return;
        };
        let is_decisive = failure.is_decisive();
        // A short load must still show that it recovers.
        let is_repeated = attempt.turn.is_some()
            || (*entry.role() == CommandRole::Load && failure.kind == FailureKind::Violation);
        let had_same_kind = (entry.tally.last_failure.iter()).any(|last| last.kind == failure.kind);
        let is_recorded =
            entry.tally.failures < RECORDED_FAILURES || (is_decisive && !had_same_kind);
        entry.tally.failures += 1;
        entry.tally.last_failure = Some(failure.clone());
        entry.is_done |= attempt.is_last || (is_decisive && !is_repeated);
        if is_recorded {
            journal.report(Fact::CommandFailure(failure));
        }
    }
}
