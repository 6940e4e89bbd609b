//! The obligations of a search. Without a violation, it passes if and only if all of them are met.
//!
//! They follow from the counts in the result, so that saved and merged results have the same list as a search in progress.

use std::collections::BTreeSet;

use paxosctl_judge::OrderBy;
use paxosctl_text::count;
use serde::Serialize;

use super::evidence::{Decision, ModeStatus};
use super::finding::Origin;
use super::{Ending, Exploration, KindStatus};
use crate::explore::disruption::CALL_KINDS;
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::system::Release;

/// A pass needs this many faults that took effect.
const MIN_EFFECTIVE_FAULTS: u64 = 10;
/// A pass needs at least one in this many runs and faults to have been of use.
const MIN_USEFUL_ONE_IN: u64 = 4;

const MORE_TIME: &str = "allow more time with --for";

/// One thing that a pass needs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "need", content = "of", rename_all = "kebab-case")]
pub(crate) enum Need {
    /// The search and all its shards finished, and left nothing out.
    Completion,
    /// Enough runs had traffic, effective faults and a decided check of the data.
    Evidence,
    /// A claimed fault kind was tried.
    Kind(String),
    /// A workload or a mode was tried.
    Workload(String),
    /// An operator action does not always fail.
    Action(String),
    /// A check was decided under faults.
    Check {
        workload: Option<String>,
        kind: Option<String>,
        check: String,
    },
    /// A required event occurred in a decided run.
    Event(String),
    /// A rolling upgrade was completed.
    Upgrade,
    /// A rolling upgrade was completed and rolled back.
    Rollback,
    /// A sign of a violation in this run was cleared.
    Suspicion(Option<String>),
    /// Most runs could be started.
    Starts,
    /// Disk faults reached the servers' data.
    Storage,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "state", content = "reason", rename_all = "kebab-case")]
pub(crate) enum State {
    Met,
    /// Further runs can meet it.
    Open(String),
    Abandoned(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Obligation {
    #[serde(flatten)]
    pub need: Need,
    #[serde(flatten)]
    pub state: State,
}

impl Need {
    /// The release on which its run must end, if that starts from the previous release.
    pub fn final_release(&self) -> Option<Release> {
        match self {
            Need::Upgrade => Some(Release::Current),
            Need::Rollback => Some(Release::Previous),
            _ => None,
        }
    }
}

impl State {
    fn open_if(is_open: bool, reason: impl FnOnce() -> String) -> State {
        if is_open {
            State::Open(reason())
        } else {
            State::Met
        }
    }
}

impl Exploration {
    pub(crate) fn obligations(&self) -> Vec<Obligation> {
        let runs = self.runs;
        let mut all = Vec::from_iter(
            self.omissions
                .iter()
                .map(|it| (Need::Completion, State::Abandoned(it.clone()))),
        );
        all.push((
            Need::Completion,
            State::open_if(self.ending == Ending::Unfinished, || {
                "the exploration did not finish".to_owned()
            }),
        ));
        all.push((Need::Evidence, self.evidence_state()));
        all.extend(self.kind_states());
        all.extend(self.call_states());
        all.extend(self.operator_states());
        all.extend(self.workload_states());
        all.extend(self.suspicion_states());
        for (name, event) in self.activity.named.iter().filter(|(_, it)| it.required) {
            let state = match event.needs_simulation {
                true => State::Abandoned(format!(
                    "the required event `{name}` is a function, which only `explore --sim` observes"
                )),
                false => State::open_if(event.runs == 0, || {
                    format!(
                        "the required event `{name}` occurred in no decided run: no server {}; configure the system to reach it sooner, or {MORE_TIME}",
                        event.definition
                    )
                }),
            };
            all.push((Need::Event(name.clone()), state));
        }
        let fails_often = runs.could_not_run * MIN_USEFUL_ONE_IN > runs.search + runs.calibration;
        all.push((
            Need::Starts,
            State::open_if(fails_often, || {
                format!("{} could not be started", count(runs.could_not_run, "run"))
            }),
        ));
        all.push((
            Need::Storage,
            self.missed_storage
                .clone()
                .map_or(State::Met, State::Abandoned),
        ));
        all.into_iter()
            .map(|(need, state)| Obligation { need, state })
            .collect()
    }

    /// The reasons of the obligations that are not met.
    pub(super) fn gaps(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        for Obligation { need, state } in self.obligations() {
            match (need, state) {
                // `Need::Evidence` then has the one reason for all of these.
                (Need::Kind(_) | Need::Workload(_) | Need::Check { .. }, State::Open(_))
                    if self.runs.search == 0 => {}
                (_, State::Open(reason) | State::Abandoned(reason))
                    if !reasons.contains(&reason) =>
                {
                    reasons.push(reason)
                }
                _ => {}
            }
        }
        reasons
    }

    fn evidence_state(&self) -> State {
        let (runs, (injected, effective)) = (self.runs, self.faults());
        let has_kinds = self
            .kinds
            .values()
            .any(|kind| kind.status == KindStatus::Claimed);
        if self.acknowledged == 0 && runs.with_evidence == 0 && runs.calibration > 0 {
            State::Open("no write was acknowledged, even without faults; test the client with `paxosctl system check --try`".to_owned())
        } else if runs.search == 0 && !has_kinds {
            State::Abandoned("no claimed fault kind can be injected".to_owned())
        } else if runs.search == 0 {
            State::Open(format!("no run of the search finished; {MORE_TIME}"))
        } else if runs.with_evidence * MIN_USEFUL_ONE_IN
            < runs.search.saturating_sub(self.reach.idle_sweeps)
        {
            State::Open(format!(
                "too little traffic: only {} of {} had acknowledged writes, an effective fault and a decided check of the data",
                runs.with_evidence,
                count(runs.search, "run")
            ))
        } else {
            let injected = injected.saturating_sub(self.reach.idle_faults);
            let injections = count(injected, "fault");
            State::open_if(
                effective < MIN_EFFECTIVE_FAULTS || effective * MIN_USEFUL_ONE_IN < injected,
                || {
                    format!(
                        "too few faults took effect: {effective} of {injections}; a pass needs {MIN_EFFECTIVE_FAULTS}, and one in {MIN_USEFUL_ONE_IN}"
                    )
                },
            )
        }
    }

    fn kind_states(&self) -> Vec<(Need, State)> {
        let (mut states, mut untried) = (Vec::new(), Vec::new());
        for (kind, profile) in FaultKind::explored() {
            let name = kind.name;
            let state = match self.kinds.get(name).map(|it| (it.status, it.injected)) {
                Some((KindStatus::Unavailable, _)) => State::Abandoned(format!(
                    "`{name}` is claimed, but could not be injected; see the notes, or leave it out of `survives`"
                )),
                Some((KindStatus::Claimed, 0)) if profile.is_essential => State::Open(format!(
                    "`{name}` is claimed, but was never injected; {MORE_TIME}"
                )),
                _ if self.evidence.untried_kinds.contains(name) => {
                    untried.push(name);
                    continue;
                }
                None | Some((KindStatus::Unclaimed, _)) => continue,
                Some(_) => State::Met,
            };
            states.push((Need::Kind(name.to_owned()), state));
        }
        let reason = format!(
            "claimed fault kinds not tried alone: {}; {MORE_TIME}",
            untried.join(", ")
        );
        states.extend(
            untried
                .into_iter()
                .map(|name| (Need::Kind(name.to_owned()), State::Open(reason.clone()))),
        );
        states
    }

    /// A kind that only calls can get is needed if it forms a pair with a known call.
    fn call_states(&self) -> impl Iterator<Item = (Need, State)> {
        let faults = self.calls.iter().flat_map(|call| call.faults.keys());
        let mut kinds = BTreeSet::from_iter(faults.map(|fault| fault.spec().kind));
        kinds.retain(|kind| CALL_KINDS.contains(kind));
        kinds.into_iter().map(|kind| {
            let effective = self.kinds.get(kind.name).map_or(0, |used| used.effective);
            let reason = || format!("`{kind}` is claimed, but took effect at no call; {MORE_TIME}");
            (
                Need::Kind(kind.name.to_owned()),
                State::open_if(effective == 0, reason),
            )
        })
    }

    fn operator_states(&self) -> impl Iterator<Item = (Need, State)> {
        let tried = self
            .reach
            .actions
            .iter()
            .filter(|(_, it)| it.safe && it.injected > 0);
        let actions = tried.map(|(name, action)| {
            let attempts = count(action.injected, "attempt");
            let reason = || {
                format!(
                    "`{name}` never completed in {attempts}; use `paxosctl run` on a plan with it"
                )
            };
            (
                Need::Action(name.clone()),
                State::open_if(action.has_only_failed(), reason),
            )
        });
        let advice = format!("unless a note or a finding gives the cause, {MORE_TIME}");
        let changes = [
            (
                Need::Upgrade,
                self.evidence.upgrades,
                "rolling upgrade from",
            ),
            (Need::Rollback, self.evidence.rollbacks, "rollback to"),
        ];
        actions.chain(changes.into_iter().filter_map(move |(need, runs, change)| {
            let reason = || format!("no {change} the previous release passed; {advice}");
            Some((need, State::open_if(runs? == 0, reason)))
        }))
    }

    fn workload_states(&self) -> Vec<(Need, State)> {
        let untried = &self.untried_workloads;
        let reason = || {
            format!(
                "workloads not tried: {}; {MORE_TIME}, or choose one with --workload",
                untried.join(", ")
            )
        };
        let workloads =
            BTreeSet::from_iter(untried.iter().chain(self.workloads.keys())).into_iter();
        let mut states = Vec::from_iter(workloads.map(|it| {
            (
                Need::Workload(it.clone()),
                State::open_if(untried.contains(it), reason),
            )
        }));
        let reason = || {
            format!(
                "modes not tried: {}; {MORE_TIME}",
                self.evidence.modes(ModeStatus::Untried).join(", ")
            )
        };
        for (mode, status) in &self.evidence.modes {
            states.push((
                Need::Workload(mode.clone()),
                State::open_if(*status == ModeStatus::Untried, reason),
            ));
        }
        let mut decisions = Vec::from_iter(&self.evidence.decisions);
        decisions.order_by(|it| (it.workload.clone(), it.kind.clone()));
        for decision in decisions {
            let Decision {
                workload,
                kind,
                check,
                ..
            } = decision.clone();
            states.push((
                Need::Check {
                    workload,
                    kind,
                    check,
                },
                State::open_if(decision.is_open(), || self.evidence.explain(decision)),
            ));
        }
        states
    }

    fn suspicion_states(&self) -> Vec<(Need, State)> {
        let undecided = self.evidence.undecided_run.iter();
        let mut states = Vec::from_iter(undecided.map(|it| {
            (
                Need::Suspicion(Some(it.run.clone())),
                State::Abandoned(format!("runs/{}: {}", it.run, it.reason)),
            )
        }));
        for suspicion in &self.evidence.suspicions {
            let state = if suspicion.repetition_s.is_some() {
                State::Open
            } else {
                State::Abandoned
            };
            states.push((
                Need::Suspicion(suspicion.run.clone()),
                state(suspicion.describe()),
            ));
        }
        for finding in &self.findings {
            let (headline, servers) = (finding.headline(), finding.servers);
            let state = match finding.origin {
                Origin::Unattributed => State::Open(format!(
                    "{headline}; too few repetitions showed it to tell: repeat its plan, or {MORE_TIME}"
                )),
                _ if finding.is_at_other_size() => State::Abandoned(format!(
                    "{headline}; search that size with --servers {servers}, or rule it out with `count` under `servers`"
                )),
                _ => continue,
            };
            states.push((Need::Suspicion(finding.runs.first().cloned()), state));
        }
        states
    }
}
