//! Runs of the search that replace trials of the calibration.
//!
//! A pass needs a run of each workload with faults, and a run of each claimed fault kind in which no later restart can
//! have cleared its damage. A *screening* supplies several of these at once: it has an untried workload, one kind that
//! restarts servers, and then some kinds that restart nothing. Only if it is violated or lacks evidence do the trials
//! that it replaces run after all, to find the cause.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Explorer;
use super::kinds::{is_destructive, restarts};
use super::modes::Mode;
use super::queue::Rank;
use super::review::decisions::has_open_check;
use super::subject::weight;
use super::summary::evidence::ModeStatus;
use super::timing::Timing;
use super::trial::{Purpose, Trial};
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::RunResult;

/// In a workload of a lower weight, the damage of a fault could go unnoticed.
const MIN_REVEALING_WEIGHT: u32 = 6;

/// Paces for which each fault lasts that restarts nothing.
const LASTS: f64 = 1.0;
/// The pace is lowered until the remaining job time has this many paces for each screening, which takes about ten.
const PACES_PER_SCREENING: f64 = 40.0;
/// If a restart takes this long, a screening has only one.
const SLOW_RESTART: Duration = Duration::from_secs(5);

/// The strategy under which reports count screenings.
pub(crate) const SCREENING: &str = "screening";

#[derive(Debug, Default)]
pub(super) struct Screenings {
    count: u32,
    /// The trials that each unfinished screening replaces, by its name.
    pub replaced: BTreeMap<String, Vec<Trial>>,
    /// For each unrecorded trial whose mode the client did not serve, the reason.
    pub unserved: BTreeMap<String, String>,
    /// They do if the user limited the runs of the search.
    pub count_as_calibration: bool,
}

impl Trial {
    /// The kind that the trial tries alone.
    pub(super) fn single_kind(&self) -> Option<&'static FaultKind> {
        match self.purpose {
            Purpose::Alone(kind) => Some(kind),
            _ => None,
        }
    }
}

impl Explorer {
    /// Enters the kinds of these trials as untried, which prevents a pass until they have run.
    pub(super) fn require(&mut self, trials: &[Trial]) {
        let kinds = trials.iter().filter_map(Trial::single_kind);
        (self.report.evidence.untried_kinds).extend(kinds.map(|kind| kind.name.to_owned()));
    }

    /// Combines trials of fault kinds, workloads and modes into as few runs as possible. `job_time` is the time limit
    /// multiplied by the number of jobs.
    pub(super) fn screenings(&mut self, trials: Vec<Trial>, job_time: Duration) -> Vec<Trial> {
        let (mut combined, mut separate) = (Vec::<Vec<Trial>>::new(), Vec::new());
        let (mut restarting, mut others) = (Vec::new(), Vec::new());
        for trial in trials {
            match trial.single_kind() {
                Some(kind) if is_destructive(kind) => separate.push(vec![trial]),
                Some(kind) if restarts(kind) => restarting.push(trial),
                Some(_) => others.push(trial),
                None if weight(trial.candidate.workload) < MIN_REVEALING_WEIGHT => {
                    separate.push(vec![trial]);
                }
                None => combined.push(vec![trial]),
            }
        }
        let count = combined.len().max(restarting.len());
        let count = count.max(usize::from(!others.is_empty()));
        combined.resize(count, Vec::new());
        for (index, trial) in restarting.into_iter().chain(others).enumerate() {
            combined[index % count].push(trial);
        }
        combined.extend(separate);
        let spent = Duration::from_micros(self.report.reach.calibration_us);
        let left =
            job_time.saturating_sub(spent + self.profile.timing.overhead * combined.len() as u32);
        let affordable = left.as_secs_f64() / (combined.len() as f64 * PACES_PER_SCREENING);
        let affordable = affordable.max(Timing::MIN_PACE.as_secs_f64());
        let pace = self.profile.timing.pace().1.min(affordable);
        let runs = combined.into_iter().map(|group| match &group[..] {
            [only] if only.single_kind().is_some() => only.clone(),
            _ => self.screening(group, pace),
        });
        runs.collect()
    }

    fn screening(&mut self, replaced: Vec<Trial>, pace: f64) -> Trial {
        self.screenings.count += 1;
        let name = format!("screening-{}", self.screenings.count);
        let mut kinds: Vec<_> = replaced.iter().filter_map(Trial::single_kind).collect();
        if kinds.is_empty() {
            kinds = vec![&KILL, &PARTITION];
            kinds.retain(|kind| self.profile.kinds.contains(kind));
        }
        let mut schedule =
            self.profile
                .schedule(self.profile.rng(&name), pace, self.profile.sizes[0]);
        // A server must rejoin before the next fault, or two would be faulty at once.
        let gap = self.rejoin_gap(&schedule).unwrap_or(0.25);
        let mut length = self.profile.tail();
        for kind in kinds {
            if restarts(kind) {
                length += self.try_kind(
                    &mut schedule,
                    kind,
                    self.profile.timing.usual_restart() < SLOW_RESTART,
                );
                continue;
            }
            // The previous fault may have left the cluster without a leader.
            let target = schedule.any_server();
            let action = schedule.action(kind, &target);
            let gap = if schedule.is_empty() { 1.0 } else { gap };
            schedule.add_after_recovery(gap, LASTS, action);
            length += (gap + LASTS) * pace;
        }
        if schedule.is_empty() {
            return replaced[0].clone();
        }
        let workload = Some((replaced[0].candidate.workload, replaced[0].candidate.mode));
        self.screenings.replaced.insert(name.clone(), replaced);
        self.calibration_trial(name, Purpose::Screening, workload, schedule, length)
    }

    /// Whether the trial is a screening with an untried workload or mode.
    pub(super) fn screens_workload(&self, trial: &Trial) -> bool {
        let mut replaced = self
            .screenings
            .replaced
            .get(&trial.first_name)
            .into_iter()
            .flatten();
        replaced.any(|it| it.purpose == Purpose::Variant)
    }

    /// Makes all trials due that a screening was to replace.
    pub(super) fn reject_screening(&mut self, trial: &Trial) {
        self.screenings.unserved.remove(&trial.name);
        self.queue.add(
            Rank::Required,
            self.screenings
                .replaced
                .remove(&trial.first_name)
                .unwrap_or_default(),
        );
    }

    /// Reports the workload and the mode of a finding as tried, although their own trial may never run.
    pub(super) fn note_violated_screening(&mut self, trial: &Trial) {
        let label = trial.label();
        (self.report.untried_workloads).retain(|workload| *workload != label);
        if let Some(status) = self.report.evidence.modes.get_mut(&label) {
            *status = ModeStatus::Used;
        }
    }

    /// Takes a screening with evidence and without a violation as the result of the trials that it replaces.
    pub(super) fn accept_screening(&mut self, trial: &Trial, plan: &Plan, result: &RunResult) {
        let all = self
            .screenings
            .replaced
            .remove(&trial.first_name)
            .unwrap_or_default();
        let is_tried = |kind| has_fired(kind, plan, result) && !has_open_check(result);
        // A slow restart leaves no time for the later kinds. They share another screening, which has fewer kinds than this one.
        let has_progress = all.iter().filter_map(Trial::single_kind).any(is_tried);
        let rank = if has_progress {
            Rank::Postponed
        } else {
            Rank::Required
        };
        for replaced in all {
            match replaced.single_kind() {
                Some(kind) if is_tried(kind) => {
                    self.report.evidence.untried_kinds.remove(kind.name);
                }
                Some(_) => self.queue.add(rank, [replaced]),
                None if replaced.candidate.mode != Mode::Plain => self.record_mode(&replaced, true),
                None => {
                    self.note_tried(&replaced, None);
                    self.profile.workloads.push(replaced.candidate.workload);
                }
            }
        }
    }

    /// Marks the kind that a calibration run injected alone as tried.
    pub(super) fn note_kind(&mut self, trial: &Trial, plan: &Plan, result: &RunResult) {
        if let Some(kind) = trial.single_kind()
            && has_fired(kind, plan, result)
        {
            self.report.evidence.untried_kinds.remove(kind.name);
        }
    }
}

fn has_fired(kind: &FaultKind, plan: &Plan, result: &RunResult) -> bool {
    let mut faults = plan.faults.iter().filter(|fault| fault.spec.kind == kind);
    faults
        .any(|fault| (result.faults.iter()).any(|row| row.fault == fault.id && !row.never_fired()))
}
