//! The modes of a workload that a client need not support: transactions and consumer groups of `kafka`, progress
//! notifications of `watch`, `cas`, deletes and removals.
//!
//! Calibration tries each without faults. A mode whose operation never succeeds there is left out of the search.

use std::collections::BTreeSet;
use std::iter::once;

use super::Explorer;
use super::profile::Profile;
use super::review::Recorded;
use super::subject::Subject;
use super::summary::evidence::ModeStatus;
use super::trial::{Attempt, Purpose, Trial};
use paxosctl_engine::check::spec::CheckId;
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::result::{Outcome, RunResult};
use paxosctl_engine::system::{Claim, Description};
use paxosctl_engine::workload::{self, Model, ModelExt, OpKind, SessionState};

/// A `cas` may fail on a correct system, so fewer failures than this say nothing about its support.
const MIN_FAILED_CAS: usize = 10;

const OPTIONAL: [Mode; 5] = [
    Mode::Deletes,
    Mode::Removals,
    Mode::Transactions,
    Mode::Groups,
    Mode::Progress,
];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Mode {
    /// The workload's default load.
    #[default]
    Plain,
    Transactions,
    Groups,
    Progress,
    Deletes,
    Removals,
}

impl Mode {
    pub fn name(self) -> &'static str {
        match self {
            Mode::Plain => "plain",
            Mode::Transactions => "transactions",
            Mode::Groups => "groups",
            Mode::Progress => "progress",
            Mode::Deletes => "deletes",
            Mode::Removals => "removals",
        }
    }

    /// Whether the workload has the feature that this mode exercises.
    fn applies_to(self, workload: Model) -> bool {
        let spec = workload.spec();
        match self {
            Mode::Plain => true,
            Mode::Deletes => spec.has(OpKind::Delete),
            Mode::Removals => spec.has(OpKind::Remove),
            Mode::Transactions | Mode::Groups => spec.session == SessionState::Consumer,
            Mode::Progress => spec.session == SessionState::Watches,
        }
    }

    /// `set`, `kafka with groups`
    pub fn label(self, workload: Model) -> String {
        match self {
            Mode::Plain => workload.as_str().to_owned(),
            _ => format!("{} with {}", workload.as_str(), self.name()),
        }
    }
}

impl Subject {
    /// The optional modes under which the claim must hold, each with its workload.
    pub(super) fn modes(&self) -> Vec<(Model, Mode)> {
        if !self.base.traffic.is_empty() || !self.is_observable() {
            return Vec::new();
        }
        // Transactions need an idempotent producer.
        let is_idempotent = Claim::for_plan(&self.base) != Claim::AtLeastOnce;
        let applies = |(workload, mode): &(Model, Mode)| {
            let is_allowed = match mode {
                Mode::Transactions => is_idempotent,
                Mode::Deletes | Mode::Removals => self
                    .deleting_system()
                    .is_some_and(|it| it.declared_deletion(*workload).is_some()),
                _ => true,
            };
            self.workloads.contains(workload) && mode.applies_to(*workload) && is_allowed
        };
        let all = Model::describable().flat_map(|workload| OPTIONAL.map(|mode| (workload, mode)));
        all.filter(applies).collect()
    }

    /// The description, if the search chooses its own operations and may add deletions.
    fn deleting_system(&self) -> Option<&Description> {
        let is_free = self.base.traffic.is_empty() && self.is_observable();
        if is_free {
            self.base.system.description()
        } else {
            None
        }
    }

    /// A note for each workload whose deletion the search must leave out.
    pub(super) fn deletion_notes(&self) -> Vec<String> {
        let note = |workload: &Model| self.deleting_system()?.undeclared_deletion_note(*workload);
        self.workloads.iter().filter_map(note).collect()
    }
}

impl Explorer {
    /// Whether [`Explorer::record_history`] needs this trial's history.
    pub fn needs_history(&self, trial: &Trial) -> bool {
        self.probed_operation(trial).is_some()
    }

    /// Notes whether the client supports the operation that a trial tries. Call it before [`Explorer::record`].
    pub fn record_history(&mut self, trial: &Trial, history: &[u8]) {
        let Some(operation) = self.probed_operation(trial) else {
            return;
        };
        let mut calls = BTreeSet::new();
        let (mut has_others, mut error) = (false, None);
        let lines = history.split(|byte| *byte == b'\n');
        for line in lines.filter_map(|line| Line::read(line).ok()) {
            match line {
                Line::Call(call) if call.operation.function == operation => {
                    calls.insert(call.id);
                }
                Line::Return(response) if calls.contains(&response.id) => {
                    if response.outcome == workload::Outcome::Ok {
                        return;
                    }
                    error = error.or(response.error);
                }
                Line::Return(response) => has_others |= response.outcome == workload::Outcome::Ok,
                _ => {}
            }
        }
        let error = error.map_or(String::new(), |error| format!(": {error}"));
        let reason = format!("no `{}` succeeded{error}", operation.as_str());
        let lacks_cas = has_others && calls.len() >= MIN_FAILED_CAS;
        // In a screening, the faults may be the cause.
        if operation != OpKind::Cas || (lacks_cas && trial.purpose == Purpose::Screening) {
            self.screenings.unserved.insert(trial.name.clone(), reason);
        } else if lacks_cas {
            self.profile.uses_cas = false;
            self.leave_out("register with cas".to_owned(), &reason);
        }
    }

    /// Whether the trial is the first of its workload and mode.
    fn is_probe(&self, trial: &Trial) -> bool {
        (matches!(trial.purpose, Purpose::Baseline | Purpose::Variant)
            || self.screens_workload(trial))
            && trial.candidate.servers == self.profile.sizes[0]
            && self.profile.subject.base.traffic.is_empty()
    }

    fn probed_operation(&self, trial: &Trial) -> Option<OpKind> {
        match trial.candidate.mode {
            _ if !self.is_probe(trial) => None,
            Mode::Plain => {
                Some(OpKind::Cas).filter(|cas| trial.candidate.workload.spec().has(*cas))
            }
            Mode::Transactions => Some(OpKind::Txn),
            Mode::Groups => Some(OpKind::Poll),
            Mode::Deletes => Some(OpKind::Delete),
            Mode::Removals => Some(OpKind::Remove),
            Mode::Progress => None,
        }
    }

    /// Handles a trial whose mode was not served, after one longer attempt; `None` for any other trial.
    pub(super) fn record_unserved(
        &mut self,
        trial: &Trial,
        result: &RunResult,
    ) -> Option<Recorded> {
        // A client without notifications ignores the request, so its polls succeed.
        let lacks_progress = trial.candidate.mode == Mode::Progress
            && self.is_probe(trial)
            && (result.check(CheckId::WatchProgress))
                .is_some_and(|it| it.outcome == Outcome::NotJudged);
        let reason = match lacks_progress {
            true => "no progress notification arrived".to_owned(),
            false => self.screenings.unserved.remove(&trial.name)?,
        };
        if trial.purpose == Purpose::Screening {
            self.reject_screening(trial);
            return Some(Recorded::default());
        }
        let retry = (trial.attempt == Attempt::First).then(|| self.with_longer_traffic(trial));
        if retry.is_none() {
            self.leave_out(trial.label(), &reason);
        }
        Some(Recorded {
            retry,
            ..Recorded::default()
        })
    }

    /// Enters the result of a mode's trial without faults.
    pub(super) fn record_mode(&mut self, trial: &Trial, is_usable: bool) {
        let status = match is_usable {
            true => ModeStatus::Used,
            false => ModeStatus::LeftOut,
        };
        self.report.evidence.modes.insert(trial.label(), status);
        if is_usable && !self.profile.modes.contains(&trial.candidate.mode) {
            self.profile.modes.push(trial.candidate.mode);
        }
    }

    fn leave_out(&mut self, mode: String, reason: &str) {
        (self.report).add_note(format!("{mode} is left out, because {reason}"));
        self.report.evidence.modes.insert(mode, ModeStatus::LeftOut);
    }
}

impl Profile {
    /// The modes of a workload that the search uses.
    pub(super) fn modes_of(&self, workload: Model) -> Vec<Mode> {
        let used = (OPTIONAL.into_iter())
            .filter(|mode| mode.applies_to(workload) && self.modes.contains(mode));
        once(Mode::Plain).chain(used).collect()
    }
}
