//! The places in the servers' code that runs have reached, and their priority as failpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::event::mentions_protocol;
use crate::explore::Explorer;
use crate::explore::candidate::Candidate;
use crate::explore::trial::{Purpose, Trial};
use crate::history::micros;
use crate::plan::Failpoint;
use crate::result::{CodeCoverage, CodeHit, CodeOrigin, FunctionCoverage, ProgramRun, RunResult};
use crate::workload::Model;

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

/// Places are drawn by class first, because the least promising classes are the largest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Class {
    Entry,
    Synchronization,
    Call,
    Dependency,
}

const CLASS_WEIGHTS: [(Class, u32); 4] = [
    (Class::Entry, 3),
    (Class::Synchronization, 4),
    (Class::Call, 2),
    (Class::Dependency, 1),
];

#[derive(Debug)]
pub(super) struct Place {
    class: Class,
    interest: f64,
    /// The workloads whose runs reached it.
    pub workloads: Vec<Model>,
    /// Whether a load reaches it without any fault.
    pub is_on_request_path: bool,
    /// The latest candidate with faults that reached it, and the second at which it did.
    pub parent: Option<(Arc<Candidate>, f64)>,
    /// Grows with each try, and faster if the failpoint missed or its run had a violation.
    uses: u32,
}

#[derive(Debug, Default)]
pub(in crate::explore) struct Places(BTreeMap<Failpoint, Place>);

/// The places among which one trial chooses.
pub(super) struct Pool<'a>(Vec<(&'a Failpoint, &'a Place)>);

impl Place {
    fn new(function: &FunctionCoverage, hit: &CodeHit, runs_at_startup: bool) -> Place {
        let file = function
            .definition
            .file
            .as_deref()
            .and_then(|it| it.rsplit('/').next());
        let text = format!(
            "{} {}",
            function.definition.function,
            file.unwrap_or_default()
        )
        .to_lowercase();
        let has = |words: &[&str]| words.iter().any(|it| text.contains(it));
        let by_name = if has(&CHORE_WORDS) {
            0.15
        } else if has(&STATE_WORDS) || mentions_protocol(&text) {
            3.0
        } else {
            1.0
        };
        let class = match (function.origin, hit.site) {
            (CodeOrigin::Dependency, _) => Class::Dependency,
            (_, None) => Class::Entry,
            _ if hit.synchronizes => Class::Synchronization,
            _ => Class::Call,
        };
        // Startup includes the heartbeats of an idle cluster.
        Place {
            class,
            interest: by_name * if runs_at_startup { 0.3 } else { 1.0 },
            workloads: Vec::new(),
            is_on_request_path: false,
            parent: None,
            uses: 0,
        }
    }
}

impl<'a> Pool<'a> {
    /// Removes a place, preferring the promising and untried ones.
    pub fn draw(&mut self, rng: &mut ChaCha8Rng) -> Option<(&'a Failpoint, &'a Place)> {
        let (class, _) = CLASS_WEIGHTS
            .choose_weighted(rng, |(class, weight)| {
                weight * u32::from(self.0.iter().any(|it| it.1.class == *class))
            })
            .ok()?;
        let drawn = *self
            .0
            .choose_weighted(rng, |(_, it)| {
                if it.class == *class {
                    it.interest / f64::from(1 + it.uses).powi(2)
                } else {
                    0.0
                }
            })
            .ok()?;
        self.0.retain(|it| !std::ptr::eq(it.1, drawn.1));
        Some(drawn)
    }
}

impl Places {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn pool(&self, wanted: impl Fn(&Place) -> bool) -> Pool<'_> {
        Pool(self.0.iter().filter(|it| wanted(it.1)).collect())
    }

    fn add(
        &mut self,
        trial: &Trial,
        first_fault_us: u64,
        functions: &[FunctionCoverage],
        hits: &[CodeHit],
    ) {
        let candidate = &trial.candidate;
        let parent =
            (trial.is_parent() && !candidate.is_saturating).then(|| Arc::new(candidate.clone()));
        let at_startup = BTreeSet::from_iter(
            hits.iter()
                .filter(|it| it.at_us.is_none())
                .map(|it| it.function),
        );
        for hit in hits {
            // The final reads come after all faults.
            let Some(at_us) = hit.at_us.filter(|it| *it < micros(candidate.length)) else {
                continue;
            };
            let function = &functions[hit.function];
            let name = function.definition.function.clone();
            let failpoint = if hit.site.is_some() {
                Failpoint::Site(name, hit.site)
            } else {
                Failpoint::Entry(name)
            };
            let place = self
                .0
                .entry(failpoint)
                .or_insert_with(|| Place::new(function, hit, at_startup.contains(&hit.function)));
            if !place.workloads.contains(&candidate.workload) {
                place.workloads.push(candidate.workload);
            }
            place.is_on_request_path |= at_us < first_fault_us;
            if let Some(parent) = &parent {
                place.parent = Some((Arc::clone(parent), at_us as f64 / 1e6));
            }
        }
    }

    /// `has_fired` says whether the fault at a position of the candidate was injected.
    pub fn note_end(
        &mut self,
        candidate: &Candidate,
        is_violated: bool,
        has_fired: impl Fn(usize) -> bool,
    ) {
        for (position, failpoint) in candidate.failpoints() {
            if let Some(place) = self.0.get_mut(failpoint) {
                place.uses += 1 + u32::from(is_violated || !has_fired(position));
            }
        }
    }
}

impl Explorer {
    /// Adds the functions that a run reached to the coverage, and to the places for later failpoints.
    pub fn learn_code(&mut self, trial: &Trial, result: &RunResult, mut runs: Vec<ProgramRun>) {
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
        for run in runs
            .iter()
            .filter(|_| is_current && result.violated().next().is_none())
        {
            let program = self
                .code
                .program(run.program.checksum)
                .expect("it was added");
            self.places.add(
                trial,
                result.first_fault_us(),
                &program.functions,
                &run.hits,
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
