//! The places in the servers' code that a run has reached, and their weights as failpoints.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::event::mentions_protocol;
use super::stimulus::{Injection, Stimulus};
use super::vocabulary::Vocabulary;
use crate::explore::Explorer;
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::fnv::fnv1a;
use paxosctl_engine::plan::Failpoint;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::{
    CodeCoverage, CodeHit, CodeOrigin, FunctionCoverage, ProgramRun, RunResult,
};

/// Parts of the names or files of functions that handle replicated state, and of those that rarely do.
const STATE_WORDS: [&str; 14] = [
    "appl", "write", "put", "append", "store", "txn", "sync", "flush", "batch", "propos", "raft",
    "paxos", "wal", "lease",
];
const CHORE_WORDS: [&str; 14] = [
    ".pb.",
    "marshal",
    "string",
    "metric",
    "prometheus",
    "logg",
    "zap",
    "trace",
    "json",
    "serde",
    "proto",
    "grpc",
    "http2",
    "flag",
];

const PROFILE_ONE_IN: u64 = 6;

/// The share of the weight that goes to the request path. The rest is for the places that only faults lead to.
const REQUEST_PATH_SHARE: f64 = 0.7;

/// The seconds within which the load reaches the functions that every request calls.
const PROMPT_SECONDS: f64 = 0.05;
/// The seconds for which the work that an action has requested may go on after it.
const AFTERMATH_SECONDS: f64 = 0.1;
/// The frequency that any run with a function adds, and the runs that are added so that a fluke does not seem rarest of all.
const RUN_FREQUENCY: f64 = 0.05;
const PRIOR_RUNS: u64 = 3;

/// The circumstances in which runs have reached a function.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::explore) struct Usage {
    /// A hash of the runs that reached it, and of whether they needed a fault. Functions that are always reached together share it.
    pub group: u32,
    /// The sum over those runs of a value that is 1 if the load reached it at once, and approaches 0 the longer that took.
    promptness: f64,
    /// The operator actions during which it was first called.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub actions: BTreeSet<String>,
}

impl Usage {
    pub fn is_unknown(&self) -> bool {
        *self == Usage::default()
    }

    /// Adds the run with this number, in which the function's first call had this stimulus.
    pub fn add(&mut self, run: u64, stimulus: &Stimulus, injections: &[Injection]) {
        let (is_steady, time) = (stimulus.faults.is_empty(), stimulus.moment.1);
        let key = (u64::from(self.group) << 32) ^ (run << 1) ^ u64::from(is_steady);
        self.group = (fnv1a(key.to_le_bytes()) >> 16) as u32;
        if is_steady {
            self.promptness += PROMPT_SECONDS / (PROMPT_SECONDS + time);
        }
        // Beside another fault, the call is more likely part of a recovery.
        let is_plain = stimulus.faults.iter().all(|fault| fault.action.is_some());
        for fault in injections.iter().rev().filter(|fault| fault.at <= time) {
            let is_over = time > fault.end() + AFTERMATH_SECONDS;
            if is_plain && !is_over {
                self.actions.extend(fault.action.clone());
            } else if is_over && self.promptness > 0.0 {
                // The load calls it too, and an execution of the action did not, so the two only coincided.
                self.actions
                    .retain(|name| Some(name) != fault.action.as_ref());
            }
        }
    }

    pub fn merge(&mut self, other: Usage) {
        self.group = self.group.rotate_left(1) ^ other.group;
        self.promptness = self.promptness.max(other.promptness);
        self.actions.extend(other.actions);
    }

    /// A measure of how often the function is called, if this many runs have reached it. Coverage records only the first call, which
    /// comes late for a rare function.
    pub fn frequency(&self, runs: u64) -> f64 {
        RUN_FREQUENCY * runs.saturating_add(PRIOR_RUNS) as f64 + self.promptness
    }
}

/// Each class has a fixed share of the weight, because the least promising classes are the largest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Entry,
    Synchronization,
    Call,
    Dependency,
}

impl Class {
    fn of(function: &FunctionCoverage, hit: &CodeHit) -> Class {
        match (function.origin, hit.site) {
            (CodeOrigin::Dependency, _) => Class::Dependency,
            (_, None) => Class::Entry,
            _ if hit.synchronizes => Class::Synchronization,
            _ => Class::Call,
        }
    }

    fn share(self) -> f64 {
        match self {
            Class::Entry => 0.3,
            Class::Synchronization => 0.4,
            Class::Call => 0.2,
            Class::Dependency => 0.1,
        }
    }
}

fn weight_by_name(function: &FunctionCoverage) -> f64 {
    let file = function
        .definition
        .file
        .as_deref()
        .and_then(|path| path.rsplit('/').next());
    let text = format!(
        "{} {}",
        function.definition.function,
        file.unwrap_or_default()
    )
    .to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| text.contains(word));
    if has(&CHORE_WORDS) {
        0.15
    } else if has(&STATE_WORDS) || mentions_protocol(&text) {
        3.0
    } else {
        1.0
    }
}

impl Vocabulary {
    /// Adds the places that one program reached before `end_us`. The final reads come after all faults.
    fn add_places(&mut self, functions: &[FunctionCoverage], hits: &[CodeHit], end_us: u64) {
        let at_startup = BTreeSet::from_iter(
            hits.iter()
                .filter(|hit| hit.at_us.is_none())
                .map(|hit| hit.function),
        );
        let first_fault = self
            .injections
            .first()
            .map_or(f64::INFINITY, |fault| fault.at);
        let (mut places, mut totals) = (Vec::new(), BTreeMap::<(Class, bool), f64>::new());
        for hit in hits {
            let Some(at_us) = hit.at_us.filter(|at_us| *at_us < end_us) else {
                continue;
            };
            let function = &functions[hit.function];
            // Startup includes the heartbeats of an idle cluster.
            let weight = weight_by_name(function)
                * if at_startup.contains(&hit.function) {
                    0.3
                } else {
                    1.0
                };
            let group = (Class::of(function, hit), (at_us as f64) < first_fault * 1e6);
            *totals.entry(group).or_default() += weight;
            places.push((
                function.name_in_plans().clone(),
                hit.site,
                at_us,
                group,
                weight,
            ));
        }
        for (name, site, at_us, group @ (class, is_on_request_path), weight) in places {
            let share = if is_on_request_path {
                REQUEST_PATH_SHARE
            } else {
                1.0 - REQUEST_PATH_SHARE
            };
            let failpoint = if site.is_some() {
                Failpoint::Site(name, site)
            } else {
                Failpoint::Entry(name)
            };
            self.add_failpoint(
                failpoint,
                at_us,
                share * class.share() * weight / totals[&group],
            );
        }
    }
}

impl Explorer {
    /// Adds the functions that a run reached to the coverage, and to its `events`, if later runs are to learn from those.
    pub fn learn_code(
        &mut self,
        trial: &Trial,
        result: &RunResult,
        mut runs: Vec<ProgramRun>,
        events: Option<&mut Vocabulary>,
    ) {
        let is_current = trial.candidate.release.is_current();
        runs.retain(|it| is_current || self.code.program(it.program.checksum).is_some());
        // A pass says nothing about code that only unclaimed faults reached.
        if !self.is_claimed(trial) {
            return;
        }
        self.code.add_run(&runs, result);
        self.code
            .notes
            .iter()
            .for_each(|note| self.report.add_note(note.clone()));
        let Some(events) = events else {
            return;
        };
        for run in &runs {
            let program = self
                .code
                .program(run.program.checksum)
                .expect("it was added");
            events.add_places(
                &program.functions,
                &run.hits,
                micros(trial.candidate.length),
            );
        }
    }

    pub fn code_coverage(&self) -> &CodeCoverage {
        &self.code
    }

    /// Whether a trial's run should also record the sites inside functions, which costs more than the functions do.
    pub fn profiles_sites(&self, trial: &Trial) -> bool {
        let candidate = &trial.candidate;
        candidate.faults.is_empty()
            || !candidate.actions().is_empty()
            || trial.purpose == Purpose::Screening
            || candidate.seed.is_multiple_of(PROFILE_ONE_IN)
    }
}
