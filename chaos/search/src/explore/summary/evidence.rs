//! The questions that an exploration must answer before it can pass: was each check decided under faults, was each
//! suspicious run cleared by a repetition, and was each mode of a workload tried?

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_engine::fault::FaultKind;
use paxosctl_text::count;
use serde::{Deserialize, Serialize};

/// The open and the answered questions. Reports of earlier releases have none.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Evidence {
    pub decisions: Vec<Decision>,
    pub suspicions: Vec<Suspicion>,
    /// The optional modes of the workloads, such as `kafka with transactions`.
    pub modes: BTreeMap<String, ModeStatus>,
    /// The claimed fault kinds whose calibration run was postponed, and has not taken place.
    pub untried_kinds: BTreeSet<String>,
    /// The first run of its kind. A repetition in the simulation cannot decide it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undecided_run: Option<UndecidedRun>,
    /// The rolling upgrades without other faults that passed, if the system has a previous release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrades: Option<u64>,
    /// Likewise for upgrades that were rolled back, if the system allows that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollbacks: Option<u64>,
    /// Whether an omission already says so.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_unread_assertions: bool,
}

/// A run under claimed faults that may show a violation, but met a limit of the simulation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UndecidedRun {
    pub run: String,
    pub reason: String,
}

/// The outcomes of one applicable check in the runs in which a claimed fault took effect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Decision {
    /// The workload with its mode; `None` for the chat, and for an operator action.
    pub workload: Option<String>,
    /// The fault kind or operator action to which the counts are restricted.
    pub kind: Option<String>,
    pub check: String,
    pub decided: u64,
    pub undecided: u64,
    /// The evidence of the first inconclusive outcome, with or without faults.
    pub reason: Option<String>,
}

/// A sign of a violation that no repetition has confirmed or cleared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Suspicion {
    /// The run that first showed the symptom; `None` if it is the share of such runs that is suspicious.
    pub run: Option<String>,
    /// The fault kind, if that run had only one.
    pub kind: Option<String>,
    pub symptom: Symptom,
    /// The seconds that the deciding repetition takes; `None` if it has run, and showed the symptom again.
    pub repetition_s: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Symptom {
    WritesStopped,
    FinalReadsIncomplete,
    /// The servers missed the limit for recovery, but the machine was overloaded.
    LateRecovery,
    /// The run lost so much time to other work on the machine that it has no verdict.
    Starved,
    /// The run could not be started twice, while the machine was overloaded.
    NotStarted,
    /// The run was cancelled while it awaited recovery.
    Cancelled,
}

/// The result of trying a mode without faults. Among shards, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ModeStatus {
    Untried,
    LeftOut,
    Used,
}

impl Decision {
    pub fn is_open(&self) -> bool {
        self.decided == 0
    }

    fn has_same_subject(&self, other: &Decision) -> bool {
        (&self.workload, &self.kind, &self.check) == (&other.workload, &other.kind, &other.check)
    }
}

impl Suspicion {
    /// The symptom and the next step.
    pub fn describe(&self) -> String {
        let symptom = match self.symptom {
            Symptom::WritesStopped => "no write was acknowledged",
            Symptom::FinalReadsIncomplete => "the final reads were incomplete",
            Symptom::LateRecovery => "the system recovered late on an overloaded machine",
            Symptom::Cancelled => "the run was cancelled before the system had recovered",
            Symptom::Starved => "the machine was too overloaded for a verdict",
            Symptom::NotStarted => "the cluster did not start on an overloaded machine",
        };
        let is_machine = matches!(self.symptom, Symptom::Starved | Symptom::NotStarted);
        let place = match (&self.kind, &self.run) {
            (_, Some(run)) if is_machine => format!("in {run}"),
            (Some(kind), _) => format!("after `{kind}` alone"),
            (None, Some(run)) => format!("at the end of {run}"),
            (None, None) => "in the second half of many runs".to_owned(),
        };
        let step = match self.repetition_s {
            Some(seconds) => format!(
                "the repetition that decides this takes about {seconds} s; allow more time with --for"
            ),
            None if is_machine => "a repetition showed the same; search on a machine with less load, or with fewer --jobs".to_owned(),
            None => "a longer repetition showed the same; use `paxosctl run` on a plan with such faults, and read the servers' logs".to_owned(),
        };
        format!("{symptom} {place}: {step}")
    }
}

impl Evidence {
    pub fn is_empty(&self) -> bool {
        *self == Evidence::default()
    }

    /// Adds these counts to those of the same workload, kind and check.
    pub fn add_decision(&mut self, more: Decision) {
        let mut decisions = self.decisions.iter_mut();
        let Some(sum) = decisions.find(|known| known.has_same_subject(&more)) else {
            return self.decisions.push(more);
        };
        sum.decided += more.decided;
        sum.undecided += more.undecided;
        sum.reason = sum.reason.take().or(more.reason);
    }

    pub fn clear_suspicion(&mut self, run: Option<&str>) {
        (self.suspicions).retain(|suspicion| suspicion.run.as_deref() != run);
    }

    pub fn merge(&mut self, other: Evidence) {
        let sum =
            |counts: [Option<u64>; 2]| counts.into_iter().flatten().reduce(|sum, more| sum + more);
        self.upgrades = sum([self.upgrades, other.upgrades]);
        self.rollbacks = sum([self.rollbacks, other.rollbacks]);
        self.undecided_run = self.undecided_run.take().or(other.undecided_run);
        (self.untried_kinds).retain(|kind| other.untried_kinds.contains(kind));
        for decision in other.decisions {
            self.add_decision(decision);
        }
        for suspicion in other.suspicions {
            if !self.suspicions.contains(&suspicion) {
                self.suspicions.push(suspicion);
            }
        }
        for (mode, status) in other.modes {
            let known = self.modes.entry(mode).or_insert(status);
            *known = status.max(*known);
        }
    }

    /// The modes with this status.
    pub fn modes(&self, status: ModeStatus) -> Vec<&str> {
        let modes = self.modes.iter().filter(|(_, known)| **known == status);
        modes.map(|(mode, _)| mode.as_str()).collect()
    }

    /// The reason that a check is undecided. The checks of one workload and fault kind share a sentence.
    pub fn explain(&self, decision: &Decision) -> String {
        let workload = &decision.workload;
        let open = || {
            self.decisions
                .iter()
                .filter(|it| it.is_open() && it.workload == *workload)
        };
        // A check that no run with faults decided need not be listed for each kind.
        let scope = |one: &Decision| {
            one.kind
                .clone()
                .filter(|_| !open().any(|all| all.kind.is_none() && all.check == one.check))
        };
        let kind = scope(decision);
        let decisions = Vec::from_iter(open().filter(|it| it.kind == kind && scope(it) == kind));
        let checks: Vec<String> = (decisions.iter())
            .map(|it| format!("`{}`", it.check))
            .collect();
        let faults = (kind.as_ref()).map_or("faults".to_owned(), |kind| format!("`{kind}`"));
        let workload = (workload.as_ref()).map_or(String::new(), |it| format!(" of {it}"));
        let runs = decisions.iter().map(|it| it.undecided).max().unwrap_or(0);
        let step = match decisions.iter().find_map(|it| it.reason.as_ref()) {
            Some(reason) if runs > 0 => format!(
                "inconclusive in {}: {reason}; use `paxosctl run` on a plan with one such fault",
                count(runs, "run")
            ),
            Some(reason) => format!(
                "inconclusive without faults: {reason}; test the client with `paxosctl system check --try`"
            ),
            None if kind.as_deref().and_then(|it| FaultKind::by_name(it)?.search).is_some_and(|it| it.needs_restart) => {
                "it may take effect only if its server restarts, which needs `kill` in `survives`; otherwise allow more time with --for".to_owned()
            }
            None => "allow more time with --for, or choose a workload with --workload".to_owned(),
        };
        format!(
            "no run{workload} with {faults} decided {}; {step}",
            checks.join(", ")
        )
    }
}
