//! The places in the servers' code that a run has reached, and their weights as failpoints.

use std::collections::{BTreeMap, BTreeSet};

use super::event::mentions_protocol;
use super::vocabulary::Vocabulary;
use crate::explore::Explorer;
use crate::explore::trial::{Purpose, Trial};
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
