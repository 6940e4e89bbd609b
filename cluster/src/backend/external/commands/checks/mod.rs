//! Runs a round of final checks, one attempt at a time.
//!
//! `round` decides the attempts, and `files` prepares the load's files for each. A failure that has reached neither a node nor a
//! background process is recorded only after its `control`. docs/design/check-commands.md gives the rules.

mod contact;
mod control;
mod files;
mod junit;
mod round;
mod snapshot;
mod symptom;

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_engine::saved::record::{CommandFailure, Fact, FailureKind};
use paxosctl_engine::system::{CommandRole, SHARED_DIR};
use paxosctl_hosts::short_dir;
use paxosctl_text::sanitize;

use super::execution::{Attempt, EndedExecution, Ending};
use super::workspace::reach;
use super::{Commands, Entry};
use crate::backend::external::error::StartError;
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;
use crate::redact;
use contact::Activity;
use control::Control;
use files::Files;
pub(super) use junit::Report;
use round::{AttemptResult, Decision, Retry, Round};
pub(super) use snapshot::{Listing, Version};
use symptom::Symptom;
pub(super) use symptom::without_numbers;

/// A control is killed after this time, plus a multiple of the failed attempt's duration. It may wait for a file of the load.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(10);
const CONTROL_SLOWDOWN: u32 = 4;
/// A second execution meets the files of the first, as a retry may, and shows which words of the output are random.
const CONTROL_EXECUTIONS: u32 = 2;
/// The time limit of the attempt that reviews a violation from during the faults.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Checks {
    round: Round,
    files: Files,
    /// The activity of the host before the current attempt. `None` for a check inside a node.
    activity: Option<Activity>,
    /// The checks whose failures depend on the run: they may have reached a node or a background process, or their control differed.
    dependent: BTreeSet<usize>,
    suspect: Option<Suspect>,
}

/// A failure that awaits the result of its control.
#[derive(Debug)]
struct Suspect {
    entry: usize,
    failure: CommandFailure,
    symptom: Symptom,
    timeout: Duration,
    control: Option<Control>,
    /// The executions that the control has left.
    executions: u32,
    /// Whether the control has empty files in place of the load's, and not none.
    has_empty_files: bool,
}

impl Suspect {
    /// Whether the control that has just ended may differ only because the check counts the load's files before it fails.
    fn needs_empty_files(&self) -> bool {
        let of_control = self.control.as_ref().and_then(Control::symptom);
        !self.has_empty_files
            && of_control.is_some_and(|control| self.symptom.may_only_count_files(control))
    }
}

impl Entry {
    /// The violation that it found during the faults, when its traffic could not be told from the load's.
    fn early_violation(&self) -> Option<&CommandFailure> {
        let last = self.tally.last_failure.as_ref()?;
        let is_early = self.role().is_continuous() && !self.tally.has_final_attempt;
        (is_early && last.kind == FailureKind::Violation).then_some(last)
    }

    fn retry(&self) -> Retry {
        match self.role() {
            CommandRole::Check(_) if self.early_violation().is_some() => Retry::Never,
            CommandRole::Check(rules) if rules.is_continuous || !rules.retries => Retry::Undecided,
            CommandRole::Check(_) if self.is_expected_to_fail => Retry::Briefly,
            CommandRole::Check(_) => Retry::Always,
            _ => Retry::Never,
        }
    }

    fn is_final_check(&self) -> bool {
        matches!(
            self.role(),
            CommandRole::Check(_) | CommandRole::Finally | CommandRole::Eventually
        )
    }

    fn record(&mut self, failure: CommandFailure, journal: &mut Journal) {
        self.tally.last_failure = Some(failure.clone());
        journal.report(Fact::CommandFailure(failure));
    }

    /// Records that a failure decides nothing, for a reason that lies in the harness.
    fn record_undecided(
        &mut self,
        mut failure: CommandFailure,
        reason: &str,
        journal: &mut Journal,
    ) {
        failure.kind = FailureKind::Undecided;
        failure.status = format!(
            "{}, but {}",
            failure.status,
            sanitize(&redact::mask(reason))
        );
        self.record(failure, journal);
    }

    /// What a progress message says that the run waits for.
    fn awaited(&self) -> String {
        let failure = match &self.tally.last_failure {
            Some(last) if self.tally.has_final_attempt => {
                format!(", which failed with {}", last.summary())
            }
            _ => String::new(),
        };
        sanitize(&format!("the check {}{failure}", self.tally.name))
    }
}

impl Commands {
    /// Saves the commands' files for a control. Call it before the load begins.
    pub(super) fn save_initial_files(&mut self, nodes: &Nodes) {
        if !self.select(CommandRole::is_judged).is_empty() {
            let dirs = self.state_dirs(nodes);
            self.checks.files.save_initial(dirs);
        }
    }

    /// Begins a round. Of the checks that an earlier round has run, only those that passed run again.
    pub(super) fn begin_checks(&mut self, nodes: &Nodes) {
        let has_load_worked = self.has_load_worked(nodes);
        let mut chosen = Vec::new();
        for (index, entry) in self.entries.iter_mut().enumerate() {
            let tally = &entry.tally;
            let is_decided = tally.has_final_attempt
                || tally
                    .last_failure
                    .as_ref()
                    .is_some_and(CommandFailure::is_decisive);
            let is_open = entry.is_final_check() && (tally.has_final_success || !is_decided);
            if is_open {
                (entry.tally.has_final_attempt, entry.tally.has_final_success) = (false, false);
            }
            let may_be_controlled = self.hosts.iter().any(|host| host.name == entry.place.host)
                && !self.checks.dependent.contains(&index);
            let is_reviewed = may_be_controlled
                && entry
                    .early_violation()
                    .is_some_and(|early| !early.output.is_empty());
            if (is_open && has_load_worked) || is_reviewed {
                chosen.push((index, entry.retry()));
            }
        }
        if !chosen.is_empty() {
            let (dirs, has_other_writers) = (self.state_dirs(nodes), self.has_other_writers(nodes));
            self.checks.files.begin_round(dirs, has_other_writers);
        }
        self.checks.round = Round::new(chosen);
    }

    /// Whether a background process runs beside the checks, or a node knows the shared directory.
    fn has_other_writers(&mut self, nodes: &Nodes) -> bool {
        // The serialized form covers every text in which a placeholder can occur.
        let mut specs = nodes
            .all()
            .filter_map(|node| serde_json::to_string(&node.spec).ok());
        specs.any(|spec| spec.contains("{shared}") || spec.contains(SHARED_DIR))
            || (self.hosts.iter_mut()).any(|host| !host.sandbox.host.alive().is_empty())
    }

    /// Advances the round, and returns what it waits for. It may outlast its time limit, which `is_late` says has passed.
    pub(super) fn advance_checks(
        &mut self,
        since: Duration,
        is_late: bool,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) -> Option<String> {
        if let Some(execution) = self.running.first() {
            return Some(self.entries[execution.entry].awaited());
        }
        if let Some(suspect) = self.checks.suspect.take() {
            let awaited = format!(
                "the control of the check {}",
                sanitize(&suspect.failure.name)
            );
            self.advance_control(suspect, nodes, journal);
            return Some(awaited);
        }
        let can_run = |index: usize| self.is_host_up(&self.entries[index].place.host, nodes);
        let index = self.checks.round.next(can_run)?;
        let awaited = self.entries[index].awaited();
        if self
            .checks
            .round
            .try_attempt(index, since, monotonic(), is_late)
        {
            self.begin_attempt(index, nodes, journal);
        }
        Some(awaited)
    }

    fn begin_attempt(&mut self, index: usize, nodes: &mut Nodes, journal: &mut Journal) {
        let (host, loads) = (
            &self.entries[index].place.host,
            self.select(CommandRole::is_load),
        );
        if loads
            .iter()
            .any(|&load| self.entries[load].place.host == *host)
            && let Some(node) = nodes.all().find(|node| node.name == *host)
        {
            self.checks
                .files
                .watch_node(index, reach(node, short_dir(host)));
        }
        if let Some(purpose) = self.checks.round.purpose(index) {
            self.checks.files.remove_created(index, purpose);
        }
        let entry = &mut self.entries[index];
        if let Err(reason) = self
            .checks
            .files
            .begin_attempt(index, entry.retry() != Retry::Never)
            && let Some(last) = entry.tally.last_failure.clone()
        {
            self.checks.round.close(index);
            return entry.record_undecided(last, &reason, journal);
        }
        let is_review = entry.early_violation().is_some();
        entry.tally.has_final_attempt |= !is_review;
        self.checks.activity = self.activity(index, nodes);
        self.launch(index, final_attempt(), nodes, journal);
        if is_review && let Some(execution) = self.running.first_mut() {
            execution.cut_at = Some(execution.began + REVIEW_TIMEOUT);
        }
    }

    fn activity(&mut self, index: usize, nodes: &Nodes) -> Option<Activity> {
        let name = &self.entries[index].place.host;
        let host = self.hosts.iter_mut().find(|host| host.name == *name)?;
        Some(Activity::of(host, nodes.network()))
    }

    /// Reads the JUnit report of a final attempt that has ended.
    pub(super) fn take_report(&mut self, index: usize) -> Report {
        let report = self.checks.files.end_attempt(index);
        let name = &self.entries[index].command.name;
        let noted = &mut self.summary.unreadable_reports;
        noted.retain(|(check, _)| check != name);
        noted.extend(
            report
                .unreadable
                .iter()
                .map(|error| (name.clone(), error.clone())),
        );
        report
    }

    /// Records the end of a final attempt. `failure` is `None` for a success, and a violation if the attempt alone would be one.
    pub(super) fn end_check(
        &mut self,
        ended: &EndedExecution,
        failure: Option<CommandFailure>,
        nodes: &Nodes,
        journal: &mut Journal,
    ) {
        let (index, now) = (ended.entry, monotonic());
        let result = match failure.as_ref().map(|failure| failure.kind) {
            None => AttemptResult::Success,
            Some(FailureKind::Violation) => AttemptResult::Failure,
            Some(FailureKind::NotStarted) => AttemptResult::NotStarted,
            Some(_) => AttemptResult::Undecided,
        };
        let decision = self.checks.round.end_attempt(index, result, now);
        if result != AttemptResult::Success {
            let activities = self.activity(index, nodes).zip(self.checks.activity.take());
            if activities.is_none_or(|(after, before)| after.shows_contact_since(&before)) {
                self.checks.dependent.insert(index);
            }
        }
        let entry = &mut self.entries[index];
        if let Some(early) = entry.early_violation() {
            let symptom =
                |own: &CommandFailure| Symptom::new(&own.status, &own.output.join("\n"), &[]);
            match failure {
                Some(failure) if symptom(&failure) == symptom(early) => {
                    self.suspect(ended, failure, journal)
                }
                _ => self.checks.dependent.extend([index]),
            }
            return;
        }
        let Some(mut failure) = failure else {
            entry.tally.successes += 1;
            entry.tally.has_final_success = decision == Decision::Passed;
            if decision == Decision::Passed
                && let Some(last) = entry.tally.last_failure.clone()
                && last.kind == FailureKind::Failed
                && let Some(file) = self.checks.files.erased_node_file(index)
            {
                entry.tally.has_final_success = false;
                let reason = format!(
                    "it succeeded only after its node's file {} was removed or shortened",
                    file.display()
                );
                entry.record_undecided(last, &reason, journal);
            }
            return;
        };
        entry.tally.failures += 1;
        match (decision, self.checks.files.doubtful_restoration(index)) {
            (Decision::Failed, None) => return self.suspect(ended, failure, journal),
            (Decision::Failed, Some(file)) => {
                let reason = format!(
                    "restoring {} may have undone the change of another process",
                    file.display()
                );
                return entry.record_undecided(failure, &reason, journal);
            }
            (Decision::Mixed, _) => failure.kind = FailureKind::Mixed,
            (Decision::Retry, _) if result == AttemptResult::Failure => {
                failure.kind = FailureKind::Failed
            }
            _ => {}
        }
        entry.record(failure, journal);
    }

    /// Holds a violation back for its control, unless it is known to depend on the run.
    fn suspect(&mut self, ended: &EndedExecution, failure: CommandFailure, journal: &mut Journal) {
        let symptom = match &ended.ending {
            Ending::Exited(status) if !self.checks.dependent.contains(&ended.entry) => {
                Symptom::new(&status.to_string(), &ended.output, &failure.failed_tests)
            }
            _ => None,
        };
        let Some(symptom) = symptom else {
            return self.record_violation(ended.entry, failure, journal);
        };
        self.checks.suspect = Some(Suspect {
            entry: ended.entry,
            failure,
            symptom,
            timeout: CONTROL_TIMEOUT + (monotonic() - ended.began) * CONTROL_SLOWDOWN,
            control: None,
            executions: CONTROL_EXECUTIONS,
            has_empty_files: false,
        });
    }

    /// Records a failure that depends on the run. A violation from during the faults is recorded already.
    fn record_violation(&mut self, index: usize, failure: CommandFailure, journal: &mut Journal) {
        self.checks.dependent.insert(index);
        if self.entries[index].early_violation().is_none() {
            self.entries[index].record(failure, journal);
        }
    }

    fn advance_control(&mut self, mut suspect: Suspect, nodes: &Nodes, journal: &mut Journal) {
        let control = suspect.control.as_mut();
        match control.map_or(Some(false), |control| control.reproduces(&suspect.symptom)) {
            None => self.checks.suspect = Some(suspect),
            Some(true) => {
                suspect.failure.kind = FailureKind::Independent;
                self.entries[suspect.entry].record(suspect.failure, journal);
            }
            Some(false) if suspect.executions == 0 && suspect.needs_empty_files() => {
                (suspect.control, suspect.has_empty_files) = (None, true);
                suspect.executions = CONTROL_EXECUTIONS;
                self.checks.suspect = Some(suspect);
            }
            Some(false) if suspect.executions == 0 => {
                self.record_violation(suspect.entry, suspect.failure, journal)
            }
            Some(false) => match self.start_control(&mut suspect, nodes, journal) {
                Ok(()) => self.checks.suspect = Some(suspect),
                Err(error) => {
                    let reason = format!("its control cannot start: {error}");
                    self.entries[suspect.entry].record_undecided(suspect.failure, &reason, journal);
                }
            },
        }
    }

    fn start_control(
        &self,
        suspect: &mut Suspect,
        nodes: &Nodes,
        journal: &Journal,
    ) -> Result<(), StartError> {
        let place = &self.entries[suspect.entry].place;
        let control = match &mut suspect.control {
            Some(control) => control,
            absent => {
                let host = self.hosts.iter().find(|host| host.name == place.host);
                let host = host.expect("a check inside a node has no control");
                let files = &self.checks.files;
                let listing = if suspect.has_empty_files {
                    files.initial_with_empty_files(suspect.entry)
                } else {
                    files.initial()
                };
                absent.insert(Control::new(host, nodes.map(), files, &listing)?)
            }
        };
        let mut invocation =
            self.invocation(suspect.entry, &final_attempt(), nodes.map(), journal)?;
        invocation.timeout = suspect.timeout;
        suspect.executions -= 1;
        let sdk_env = self.sdk_env.get(&(place.host.clone(), place.is_in_image));
        control.start(invocation, sdk_env.map_or(&[], Vec::as_slice))
    }
}

fn final_attempt() -> Attempt {
    Attempt {
        is_final: true,
        ..Attempt::default()
    }
}
