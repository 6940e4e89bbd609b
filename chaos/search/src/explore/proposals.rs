//! The runs that open obligations ask for. Untried kinds and workloads, and suspicions, have their trials in the queue instead.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;

use super::Explorer;
use super::generate::fresh::Request;
use super::generate::strategies::Strategy;
use super::generate::traffic::Volume;
use super::modes::Mode;
use super::subject::weight;
use super::summary::obligations::{Need, State};
use super::trial::Trial;
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::fault::stop::STOP;

/// After this many attempts, an obligation is left to the other sources.
const MAX_ATTEMPTS: u32 = 4;
/// A required event gets three runs in four for this many attempts, and one in four afterwards.
const EAGER_ATTEMPTS: u32 = 16;

#[derive(Debug, Default)]
pub(super) struct Attempts {
    runs: BTreeMap<Need, Runs>,
    /// The workloads that got a run with a single fault kind.
    pub simplified: BTreeSet<String>,
    /// For each kind, the runs in a row in which it alone caused a violation.
    pub failures_alone: BTreeMap<&'static FaultKind, u32>,
}

/// The runs for one obligation.
#[derive(Debug, Clone, Copy, Default)]
struct Runs {
    started: u32,
    ended: u32,
}

impl Attempts {
    pub fn note_start(&mut self, trial: &Trial) {
        if let Some(need) = &trial.need {
            self.runs.entry(need.clone()).or_default().started += 1;
        }
    }

    pub fn note_end(&mut self, trial: &Trial) {
        if let Some(need) = &trial.need {
            self.runs.entry(need.clone()).or_default().ended += 1;
        }
    }
}

impl Explorer {
    /// The request of the most urgent obligation, for the search's run with this number.
    pub(super) fn proposal(&self, number: u64) -> Option<Request> {
        let open = self
            .report
            .obligations()
            .into_iter()
            .filter(|it| matches!(it.state, State::Open(_)))
            .map(|it| it.need);
        // A pass does not need every action, but each gets its runs early.
        let unproven = self
            .report
            .reach
            .actions
            .iter()
            .filter(|(_, it)| it.safe && !it.has_completed());
        let open = open.chain(unproven.map(|(name, _)| Need::Action(name.clone())));
        let turn = self
            .profile
            .rng(&format!("run-{number} turn"))
            .random_range(0..4);
        let requests = open.filter_map(|mut need| {
            if let Need::Check { check, .. } = &mut need {
                // One run serves all checks of a workload.
                check.clear();
            }
            let Runs { started, ended } =
                self.attempts.runs.get(&need).copied().unwrap_or_default();
            let is_event = matches!(need, Need::Event(_));
            let is_due = match is_event {
                true => started == 0 || (turn > 0) == (started < EAGER_ATTEMPTS),
                false => started <= ended && started < MAX_ATTEMPTS,
            };
            let request = self.request(&need, started).filter(|_| is_due)?;
            Some((
                (!is_event, started),
                Request {
                    need: Some(need),
                    attempt: started,
                    ..request
                },
            ))
        });
        requests.min_by_key(|it| it.0).map(|it| it.1)
    }

    fn request(&self, need: &Need, attempt: u32) -> Option<Request> {
        let profile = &self.profile;
        let quiet = |action: Option<&String>| Request {
            strategy: Some(Strategy::Quiet),
            volume: Some(Volume::Light),
            action: action.cloned(),
            ..Request::default()
        };
        Some(match need {
            Need::Event(_) => self.provocation(attempt),
            Need::Upgrade | Need::Rollback if profile.can_upgrade && !self.is_comparing() => {
                Request {
                    workload: profile
                        .workloads
                        .iter()
                        .max_by_key(|it| weight(**it))
                        .map(|it| (*it, Mode::Plain)),
                    ..quiet(None)
                }
            }
            Need::Action(name) if attempt == 0 => Request {
                action: Some(name.clone()),
                ..Request::default()
            },
            Need::Action(name)
            | Need::Check {
                workload: None,
                kind: Some(name),
                ..
            } if self.report.reach.actions.contains_key(name) => quiet(Some(name)),
            Need::Check {
                workload: Some(label),
                kind,
                ..
            } => {
                let mut workloads = profile.workloads_with_modes().into_iter();
                let kind = match kind {
                    Some(kind) => Some(*profile.kinds.get(FaultKind::by_name(kind)?)?),
                    None => None,
                };
                Request {
                    workload: Some(workloads.find(|(model, mode)| mode.label(*model) == *label)?),
                    volume: Some(Volume::Moderate),
                    strategy: kind.map(|_| Strategy::Repeated),
                    kind,
                    ..Request::default()
                }
            }
            _ => return None,
        })
    }

    /// Nothing is known about the cause of an event that has not occurred. These are the usual causes, in turn: a server that
    /// misses many writes, an operator action meanwhile, restarts, and anything else.
    fn provocation(&self, attempt: u32) -> Request {
        let round = attempt as usize / 4;
        let actions = self.report.reach.actions.iter().filter(|(_, it)| it.safe);
        let (strategy, volume, action) = match attempt % 4 {
            0 => (Some(Strategy::Outage), Volume::Saturating, None),
            1 => (
                Some(Strategy::Outage),
                Volume::Heavy,
                actions.cycle().nth(round).map(|it| it.0.clone()),
            ),
            2 => (Some(Strategy::Repeated), Volume::Heavy, None),
            _ => return Request::default(),
        };
        Request {
            strategy,
            volume: Some(volume),
            action,
            kind: [Some(&STOP), None][round % 2],
            ..Request::default()
        }
    }
}
