//! Plan generation for `paxosctl explore`, which searches for violations without a user's plan.
//!
//! Exploration adds no engine of its own: an [`Explorer`] writes ordinary plans as text, and the caller runs them with
//! the ordinary run loop and hands back the results. It has two phases.
//!
//! *Calibration* runs the system without faults, measures its failover time, and tries each workload, cluster size and
//! fault kind alone. Whatever fails there is left out of the search, so that it does not drown everything else.
//! An [`Agenda`] keeps it within its share of the time, by moving trials into the search.
//!
//! The *search* generates plans from the seed, with all times in multiples of the failover time. Results do not steer
//! its timed faults. They add to the vocabulary of triggers (the lines that servers print, and the files that they
//! write), and call for further runs where a pass would lack evidence.
//!
//! No plan may demand more than the system claims. So liveness is required only after all faults are healed and with a
//! generous limit, and an unclaimed fault kind is never combined with another.

mod agenda;
mod candidate;
mod event;
mod failover;
mod generate;
mod kinds;
mod modes;
mod profile;
mod review;
mod saturation;
mod screening;
mod simulated;
mod subject;
pub(crate) mod summary;
#[cfg(test)]
mod tests;
mod timing;
mod trial;
mod vocabulary;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::time::Duration;

use crate::plan::{self, Plan, PlanErrors};
pub use agenda::{Agenda, CALIBRATION_ONE_IN};
pub use failover::measure_failover;
use profile::Profile;
pub use review::Recorded;
use review::recovery::RecoveryProbes;
pub use subject::Subject;
use summary::Exploration;
use summary::evidence::ModeStatus;
use trial::Purpose;
pub use trial::Trial;
pub use vocabulary::Vocabulary;

/// The number of recent runs from which the duration of the next is estimated.
pub(super) const RECENT_RUNS: usize = 7;

/// The state of one exploration: what is known about the system, and the results so far.
#[derive(Debug)]
pub struct Explorer {
    profile: Profile,
    /// For each unrecorded trial whose mode the client did not serve, the reason.
    unserved: BTreeMap<String, String>,
    /// The labels of the workloads that have run with an effective fault, and of those that got a simpler trial.
    faulted: BTreeSet<String>,
    simplified: BTreeSet<String>,
    /// The runs of the search that are in progress.
    running: Vec<Trial>,
    screening_count: u32,

    /// The time that each recent run took beyond its traffic.
    overheads: VecDeque<Duration>,
    /// The most real time that a simulated run without a saturating load took.
    longest_run: Duration,
    vocabulary: Vocabulary,
    /// The events of the runs with each operator action.
    action_events: BTreeMap<String, Vocabulary>,

    /// The trials that each unfinished screening replaces, by its name.
    replaced: BTreeMap<String, Vec<Trial>>,
    /// Trials that a pass needs, and that have not started.
    due: VecDeque<Trial>,
    /// The names of the unfinished trials that the search waits for.
    awaited: BTreeSet<String>,
    /// Whether the user limited the runs of the search. Screenings then count as calibration.
    has_run_limit: bool,
    probes: RecoveryProbes,
    /// Whether the report already says that some assertions could not be read.
    has_unread_assertions: bool,
    report: Exploration,
}

impl Explorer {
    /// `failover` replaces the measurement of the failover time.
    pub fn new(subject: Subject, seed: u64, failover: Option<Duration>) -> Explorer {
        let mut explorer = Explorer {
            unserved: BTreeMap::new(),
            faulted: BTreeSet::new(),
            simplified: BTreeSet::new(),
            running: Vec::new(),
            screening_count: 0,

            overheads: VecDeque::new(),
            longest_run: Duration::ZERO,

            vocabulary: Vocabulary::default(),
            action_events: BTreeMap::new(),

            replaced: BTreeMap::new(),
            due: VecDeque::new(),
            awaited: BTreeSet::new(),
            has_run_limit: false,
            probes: RecoveryProbes::default(),
            has_unread_assertions: false,
            report: Exploration::new(subject.base.system.name(), seed),
            profile: Profile::new(subject, seed, failover),
        };
        explorer.choose_kinds();
        explorer.list_actions();
        let others = explorer.profile.subject.workloads[1..].iter();
        explorer.report.untried_workloads = others.map(|it| it.as_str().to_owned()).collect();
        let modes = explorer.profile.subject.modes().into_iter();
        let modes = modes.map(|(workload, mode)| (mode.label(workload), ModeStatus::Untried));
        explorer.report.evidence.modes = modes.collect();
        explorer
    }

    /// Sets the time limit, and whether the number of runs is limited too.
    pub fn set_limits(&mut self, time: Duration, has_run_limit: bool) {
        (self.profile.timing.limit, self.has_run_limit) = (Some(time), has_run_limit);
    }

    /// Whether no other run may be in progress during this trial.
    pub fn runs_alone(&self, trial: &Trial) -> bool {
        trial.runs_alone
    }

    /// The likely duration of a trial: its traffic, and the median of what recent runs took beyond theirs.
    pub fn expected_duration(&self, trial: &Trial) -> Duration {
        let mut overheads = Vec::from(self.overheads.clone());
        overheads.sort();
        let median = overheads.get(overheads.len().saturating_sub(1) / 2);
        trial.length() + median.copied().unwrap_or_default()
    }

    /// Enters the duration of the minimization into the report.
    pub fn record_minimization(&mut self, took: Duration) {
        self.report.minimization_us = Some(crate::history::micros(took));
    }

    /// The results so far.
    pub fn report(&self) -> &Exploration {
        &self.report
    }

    pub fn report_mut(&mut self) -> &mut Exploration {
        &mut self.report
    }

    /// Adds the lines and file operations of a finished run to those that triggers can wait for.
    pub fn learn(&mut self, trial: &Trial, vocabulary: Vocabulary) {
        if !trial.candidate.actions().is_empty() {
            return self.learn_action(trial, &vocabulary);
        }
        // In a smaller cluster, a follower's lines are also printed by a single server.
        if matches!(trial.purpose, Purpose::Baseline | Purpose::Variant)
            && !self.tries_smaller_size(trial)
        {
            self.vocabulary.note_run_without_faults(&vocabulary);
        }
        self.vocabulary.merge(vocabulary);
    }

    /// Parses a trial's plan, which will be saved at `path`.
    ///
    /// # Errors
    /// The system does not support something in the plan.
    pub fn plan(&self, trial: &Trial, path: &Path) -> Result<Plan, PlanErrors> {
        let text = format!(
            "# Generated by `paxosctl explore`: {}.\nversion: 1\nname: {}\n{}",
            trial.describe(),
            trial.name,
            trial.candidate.yaml(&self.profile.subject)
        );
        let mut plan = plan::parse(path, &text)?;
        // The subject's description has its images pinned. Only the claim depends on the workload.
        let pinned = self.profile.subject.base.system.description();
        if let Some((parsed, pinned)) = plan.system.description_mut().zip(pinned) {
            let claims = parsed.claims;
            parsed.clone_from(pinned);
            parsed.claims = claims;
        }
        Ok(plan)
    }
}
