//! Tests whether a system recovers from a crash state.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::Duration;

use paxosctl_engine::plan::{Cluster, DiskKind, Plan};
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::system::{Claim, Description};
use paxosctl_engine::workload::{Call, ModelExt, OpKind, Operation, Outcome, Readback, Return};
use paxosctl_hosts::{DiskSnapshot, Recording};

use super::FailureKind;
use super::check::{AckedState, CompletedOp, same_reads};
use super::drain::is_empty;
use super::lag::LagEvidence;
use super::wait::{Limit, Wait};
use crate::backend::common::final_read_ops::FinalReadOps;
use crate::backend::external::{SmokeCluster, StartError, further_writes};
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;

/// Time allowed for a ready server to respond to an operation.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay before retrying an operation.
const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// Indeterminate attempts are spaced so that at most this many fit into the time limit.
const MAX_INDETERMINATE: u32 = 64;
/// Delay before repeating a read that may have been stale.
const STALE_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Prefix of the lines of process output in an error message.
const OUTPUT_PREFIX: &str = "  | ";

/// A failure to recover from a crash state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveryFailure {
    pub kind: FailureKind,
    pub message: String,
    /// Whether the system returned wrong data instead of an error.
    pub is_silent: bool,
    /// Whether it is a timeout that an overloaded machine explains.
    pub is_starved: bool,
    /// The servers' last lines of output.
    pub output: Vec<String>,
}

/// Everything needed to start the system on a crash state and check it.
#[derive(Debug, Clone, Copy)]
pub struct CrashContext<'a> {
    pub description: &'a Description,
    pub acked: AckedState<'a>,
    pub interrupt: &'a Interrupt,
    pub lag: &'a LagEvidence,
}

/// Starts the system on one crash state after another, reusing its hosts.
pub struct RecoveryTester<'a> {
    context: CrashContext<'a>,
    plan: Plan,
    reads: FinalReadOps,
    /// Alternatives for the write after a recovery.
    writes: Vec<Operation>,
    /// Whether a response is awaited for the plan's `settle`, as it must before a system is accused.
    pub is_patient: bool,
    dir: PathBuf,
    /// Number of trials so far. Each has its own directory.
    trials: u32,
    trial: Option<SmokeCluster>,
}

/// The events between the two starts on a crash state. Each sequel needs the original files, because it could hide the
/// other's bug: a write may persist what the recovery kept only in memory, and a restart may end a degraded mode.
#[derive(Debug, Clone, Copy)]
pub(super) enum Sequel {
    Read,
    Write,
}

pub(super) const SEQUELS: [Sequel; 2] = [Sequel::Read, Sequel::Write];

/// Reason that an attempt ended early.
enum AttemptError {
    Recovery(RecoveryFailure),
    Harness(Failure),
}

impl AttemptError {
    fn starved_if(mut self, is_starved: bool) -> AttemptError {
        if let AttemptError::Recovery(failure) = &mut self {
            failure.is_starved = is_starved;
        }
        self
    }
}

impl<'a> RecoveryTester<'a> {
    /// `dir` must be used by this tester alone.
    pub fn new(context: CrashContext<'a>, dir: &Path) -> RecoveryTester<'a> {
        let (plan, recorded) = (context.acked.plan, context.acked.recorded);
        let mut reads = FinalReadOps::new(plan.workload);
        let calls = recorded.lines.iter().filter_map(|line| match line {
            Line::Call(Call { operation, .. }) => Some(operation),
            _ => None,
        });
        calls
            .clone()
            .for_each(|operation| reads.record_op(operation));
        RecoveryTester {
            context,
            plan: Plan {
                cluster: Cluster {
                    disk: Some(DiskKind::Plain),
                    ..plan.cluster.clone()
                },
                traffic: Vec::new(),
                faults: Vec::new(),
                ..plan.clone()
            },
            reads,
            writes: further_writes(plan, calls.count() as u64, MAX_INDETERMINATE as usize + 1),
            is_patient: false,
            dir: dir.to_owned(),
            trials: 0,
            trial: None,
        }
    }

    /// Tests recovery from `disks`, left by a power cut just before time `before`. Returns the failure, if any.
    ///
    /// # Errors
    /// The hosts cannot be set up, or the command was interrupted.
    pub fn test(
        &mut self,
        disks: &[DiskSnapshot],
        before: Duration,
    ) -> Result<Option<RecoveryFailure>, Failure> {
        let mut trial = match self.trial.take() {
            Some(trial) => trial,
            None => self.new_trial()?,
        };
        for sequel in SEQUELS {
            trial.restore_disks(disks)?;
            if let Some(failure) = self.test_restart(&mut trial, sequel, before)? {
                // Dropping the trial destroys its hosts and any leftover processes.
                return Ok(Some(failure));
            }
        }
        self.trial = Some(trial);
        Ok(None)
    }

    /// Restarts killed servers in their hosts, without a reboot, and returns the recovery failure, if any.
    ///
    /// # Errors
    /// A host operation fails, or the user interrupts.
    pub(super) fn test_restart(
        &self,
        hosts: &mut SmokeCluster,
        sequel: Sequel,
        before: Duration,
    ) -> Result<Option<RecoveryFailure>, Failure> {
        let marks = hosts.begin_self_reports();
        let attempt = match sequel {
            Sequel::Read => self.restart_unchanged(hosts, before),
            Sequel::Write => self.restart_after_write(hosts, before),
        };
        let attempt = attempt.and_then(|()| {
            let report = hosts.self_report(&self.plan, &marks);
            report.map_or(Ok(()), |(check, message)| {
                Err(wrong_data_error(
                    hosts,
                    FailureKind::Violated(check.name().to_owned()),
                    &message,
                ))
            })
        });
        match attempt {
            Ok(()) => Ok(None),
            Err(AttemptError::Recovery(failure)) => Ok(Some(failure)),
            Err(AttemptError::Harness(failure)) => Err(failure),
        }
    }

    /// Makes the next attempt use new hosts.
    pub fn reset_hosts(&mut self) {
        self.trial = None;
    }

    fn new_trial(&mut self) -> Result<SmokeCluster, Failure> {
        let dir = self.next_dir();
        let CrashContext {
            description,
            interrupt,
            ..
        } = self.context;
        Ok(SmokeCluster::from_plan(
            &self.plan,
            description,
            &dir,
            interrupt.clone(),
        )?)
    }

    fn next_dir(&mut self) -> PathBuf {
        self.trials += 1;
        let dir = self.dir.join(self.trials.to_string());
        // The directory may be left over from an earlier process or tester.
        let _ = paxosctl_hosts::remove_all(&dir);
        dir
    }

    /// Acknowledged writes must be present, and a second start must show the same state.
    fn restart_unchanged(
        &self,
        trial: &mut SmokeCluster,
        before: Duration,
    ) -> Result<(), AttemptError> {
        self.start(trial, FailureKind::NoStart)?;
        let first = self.read_and_check(trial, before, &[])?;
        trial.kill_servers();
        self.start(trial, FailureKind::NoSecondStart)?;
        if self.reads_mutate() {
            // The claim decides whether a dequeued element may return.
            return self.read_and_check(trial, before, &first).map(drop);
        }
        let second = self.read_and_check(trial, before, &[])?;
        // Even on a single server, an unacknowledged write may become visible late.
        let may_differ = self.plan.allows_late_writes()
            // A recovery may store elements again.
            || Claim::for_plan(&self.plan) == Claim::AtLeastOnce
            || (self.plan.cluster.servers > 1 && self.allows_stale_reads());
        if !may_differ && !same_reads(&first, &second) {
            let message = "a second start returns different data than the first";
            return Err(wrong_data_error(trial, FailureKind::DataChanged, message));
        }
        Ok(())
    }

    /// A write right after the recovery must survive a second start.
    fn restart_after_write(
        &self,
        trial: &mut SmokeCluster,
        before: Duration,
    ) -> Result<(), AttemptError> {
        self.start(trial, FailureKind::NoStart)?;
        if !self.reads_mutate() {
            // A read finds a dead connection without becoming indeterminate.
            self.read(trial, &[])?;
        }
        let mut after = Vec::new();
        let mut write = |trial: &mut SmokeCluster| match self.writes.is_empty() {
            true => Ok(()),
            false => self.invoke(trial, &self.writes, FailureKind::NoWrites, &mut after),
        };
        write(trial)?;
        trial.kill_servers();
        self.start(trial, FailureKind::NoStartAfterWrite)?;
        if self.plan.workload.spec().readback == Readback::None {
            // Without reads, only another id can show that the last was forgotten.
            write(trial)?;
        }
        if self.context.description.may_lose_in_kill() {
            for (_, response) in after.iter_mut().filter(|(_, it)| it.outcome == Outcome::Ok) {
                (response.outcome, response.value) = (Outcome::Unknown, None);
            }
        }
        self.read_and_check(trial, before, &after).map(drop)
    }

    /// Whether servers may temporarily return stale data, in which case reads are repeated.
    fn allows_stale_reads(&self) -> bool {
        (self.plan.cluster.servers > 1 || self.context.lag.may_lag())
            && Claim::for_plan(&self.plan) != Claim::Linearizable
    }

    /// Reads all data after `writes`, and checks it against the history.
    fn read_and_check(
        &self,
        trial: &mut SmokeCluster,
        before: Duration,
        writes: &[CompletedOp],
    ) -> Result<Vec<CompletedOp>, AttemptError> {
        let wait = begin_wait(trial);
        let (mut read, mut was_stale) = (Vec::new(), false);
        loop {
            // Elements that an earlier round dequeued are not lost.
            read.retain(|(_, response): &CompletedOp| self.reads_mutate() && !is_empty(response));
            read.extend(self.read(trial, writes)?);
            let all = [writes, &read].concat();
            let loss = trial.cpu_loss();
            // With a shorter limit, a retest could not tell lag from wrong data that does not repeat.
            let is_over = wait.is_over(self.plan.settle, monotonic(), loss);
            match self.context.acked.check(before, &all) {
                None => {
                    if was_stale {
                        self.context.lag.note_catch_up();
                    } else if self.has_recovered_data(writes, &read) {
                        self.context.lag.note_prompt_read();
                    }
                    return Ok(read);
                }
                Some(_) if self.allows_stale_reads() && !is_over => {
                    was_stale = true;
                    std::thread::sleep(STALE_RETRY_INTERVAL);
                }
                Some(violated) => {
                    let kind = FailureKind::Violated(violated.property.clone());
                    let may_lag =
                        self.allows_stale_reads() && wait.is_starved(Limit::Extended, loss);
                    if was_stale && !may_lag && self.plan.cluster.servers == 1 {
                        self.context.lag.note_futile_wait(self.plan.settle);
                    }
                    return Err(
                        wrong_data_error(trial, kind, &violated.message).starved_if(may_lag)
                    );
                }
            }
        }
    }

    /// Whether a correct `read` after `writes` needed data from before the restart.
    fn has_recovered_data(&self, writes: &[CompletedOp], read: &[CompletedOp]) -> bool {
        match self.reads_mutate() {
            true => read
                .iter()
                .any(|(_, response)| response.outcome == Outcome::Ok && !is_empty(response)),
            false => !writes.is_empty(),
        }
    }

    fn response_limit(&self) -> Duration {
        match self.is_patient {
            true => RESPONSE_TIMEOUT.max(self.plan.settle),
            false => RESPONSE_TIMEOUT,
        }
    }

    /// Reading a queue empties it.
    fn reads_mutate(&self) -> bool {
        self.plan.workload.spec().readback == Readback::Drain
    }

    fn start(&self, trial: &mut SmokeCluster, kind: FailureKind) -> Result<(), AttemptError> {
        let wait = begin_wait(trial);
        let started = trial.start_recovering();
        let started = started.and_then(|()| match self.reads_mutate() {
            // Reconnect, because a dequeue sent over a dead connection would be indeterminate.
            true => trial.start_client(self.plan.workload),
            false => trial.ensure_client(self.plan.workload),
        });
        started.map_err(|error| match error {
            StartError::Interrupted { .. } | StartError::Refused(_) | StartError::File(..) => {
                AttemptError::Harness(error.into())
            }
            // The error includes the server's last lines of output.
            error => {
                let is_timeout =
                    matches!(error, StartError::NotReady { within, .. } if !within.is_zero());
                let text = error.to_string();
                let mut lines = text.lines();
                let message = lines.next().unwrap_or_default().to_owned();
                let output = lines.map(|line| line.trim_start_matches(OUTPUT_PREFIX).to_owned());
                AttemptError::Recovery(RecoveryFailure {
                    kind,
                    message,
                    is_silent: false,
                    is_starved: is_timeout && wait.is_starved(Limit::Extended, trial.cpu_loss()),
                    output: output.collect(),
                })
            }
        })
    }

    fn read(
        &self,
        trial: &mut SmokeCluster,
        writes: &[CompletedOp],
    ) -> Result<Vec<CompletedOp>, AttemptError> {
        let mut reads = self.reads.clone();
        writes.iter().for_each(|(write, _)| reads.record_op(write));
        let mut read = Vec::new();
        for operation in reads.all() {
            let operation = [operation];
            // Repeat a dequeue until the queue is empty.
            loop {
                self.invoke(trial, &operation, FailureKind::NoReads, &mut read)?;
                if !self.reads_mutate() || read.last().is_some_and(|(_, last)| is_empty(last)) {
                    break;
                }
            }
        }
        Ok(read)
    }

    /// Tries the alternatives in turn until one succeeds: the first connection may still be to the server's previous
    /// process, a leader may not be elected yet, and a transfer may lack funds. Adds each attempt that may have had an
    /// effect to `completed`.
    fn invoke(
        &self,
        trial: &mut SmokeCluster,
        alternatives: &[Operation],
        kind: FailureKind,
        completed: &mut Vec<CompletedOp>,
    ) -> Result<(), AttemptError> {
        let (wait, limit) = (begin_wait(trial), self.response_limit());
        let mut unused: VecDeque<&Operation> = alternatives.iter().collect();
        loop {
            let operation = unused.pop_front().expect("an alternative");
            let response: Return = trial.perform(operation.clone()).map_err(Failure::from)?;
            if response.outcome == Outcome::Ok {
                completed.push((operation.clone(), response));
                return Ok(());
            }
            // A value that may have been written is not written again.
            let is_indeterminate = response.outcome == Outcome::Unknown && !operation.only_reads();
            if !is_indeterminate || matches!(operation.function, OpKind::Dequeue) {
                unused.push_back(operation);
            }
            // A server that has exited will not respond later either.
            let (has_exited, loss) = (!trial.died.is_empty(), trial.cpu_loss());
            if unused.is_empty() || has_exited || wait.is_over(limit, monotonic(), loss) {
                let limit = match unused.is_empty() {
                    true => Limit::Fixed,
                    false => Limit::Extended,
                };
                let error = response.error.unwrap_or_default();
                let failure = no_response(trial, kind, &format!("{operation}: {error}"));
                return Err(failure.starved_if(!has_exited && wait.is_starved(limit, loss)));
            }
            std::thread::sleep(match is_indeterminate {
                true => limit / MAX_INDETERMINATE,
                false => RETRY_INTERVAL,
            });
            completed.extend(is_indeterminate.then(|| (operation.clone(), response)));
        }
    }

    /// Starts the system on these disks and records its disk operations during recovery. `None` if it does not recover.
    ///
    /// # Errors
    /// The hosts cannot be set up, or the command was interrupted.
    pub fn record_recovery(
        &mut self,
        disks: &[DiskSnapshot],
    ) -> Result<Option<Vec<Recording>>, Failure> {
        let dir = self.next_dir();
        let CrashContext {
            description,
            interrupt,
            ..
        } = self.context;
        let plan = Plan {
            cluster: self.context.acked.plan.cluster.clone(),
            ..self.plan.clone()
        };
        let mut trial =
            SmokeCluster::with_snapshots(&plan, description, &dir, disks, interrupt.clone())?;
        let failed = |error| Failure::file("record", &dir, error);
        trial.record().map_err(failed)?;
        let read =
            self.start(&mut trial, FailureKind::NoStart)
                .and_then(|()| match self.reads_mutate() {
                    true => Ok(()),
                    false => self.read(&mut trial, &[]).map(drop),
                });
        match read {
            Ok(()) => trial.recorded().map(Some).map_err(failed),
            Err(AttemptError::Recovery(_)) => Ok(None),
            Err(AttemptError::Harness(failure)) => Err(failure),
        }
    }
}

fn begin_wait(trial: &mut SmokeCluster) -> Wait {
    Wait {
        begun: monotonic(),
        loss: trial.cpu_loss(),
    }
}

fn no_response(trial: &SmokeCluster, kind: FailureKind, message: &str) -> AttemptError {
    let exits = trial.died.iter();
    let exits = exits.map(|exit| format!("; {} exited ({})", exit.node, exit.status));
    AttemptError::Recovery(RecoveryFailure {
        kind,
        message: message.to_owned() + &exits.collect::<String>(),
        is_silent: false,
        is_starved: false,
        output: trial.last_output(),
    })
}

fn wrong_data_error(trial: &SmokeCluster, kind: FailureKind, message: &str) -> AttemptError {
    AttemptError::Recovery(RecoveryFailure {
        kind,
        message: message.to_owned(),
        is_silent: true,
        is_starved: false,
        output: trial.last_output(),
    })
}

impl From<Failure> for AttemptError {
    fn from(failure: Failure) -> AttemptError {
        AttemptError::Harness(failure)
    }
}

impl From<StartError> for AttemptError {
    fn from(error: StartError) -> AttemptError {
        AttemptError::Harness(error.into())
    }
}
