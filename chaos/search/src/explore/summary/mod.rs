//! The result of `paxosctl explore`: its findings, its coverage, and one verdict over all its runs.
//!
//! A single run of dense faults is usually inconclusive, because some fault hit a server that was already down or some
//! trigger never fired. The evidence for a pass is therefore judged over the whole search.

pub(crate) mod activity;
pub(crate) mod confirmation;
pub(crate) mod evidence;
pub(crate) mod finding;
pub(crate) mod obligations;
pub(crate) mod pairs;
pub(crate) mod reach;
mod signature;

use std::collections::BTreeMap;
use std::path::Path;

use paxosctl_text::truncate;
use serde::{Deserialize, Serialize};

use activity::Activity;
pub use confirmation::Confirmation;
use evidence::Evidence;
pub use finding::{Finding, Origin};
use pairs::{CallCoverage, PairCounts};
use paxosctl_engine::saved::result::{CodeSummary, Verdict};
use reach::Reach;
use signature::have_same_signature;

const MAX_NOTES: usize = 20;
const MAX_NOTE_LINES: usize = 40;
const MAX_NOTE_LENGTH: usize = 2000;

/// The result of an exploration, or of several shards of one. Paths are relative to [`Exploration::dir`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exploration {
    pub system: String,
    pub seed: u64,
    /// The command that repeats the search.
    pub command: String,
    /// The directory with the saved runs.
    pub dir: String,
    /// The shard's number and the number of shards.
    pub shard: Option<[u32; 2]>,
    /// Checksum of the system and the options, which all shards must share.
    pub fingerprint: u32,
    pub ending: Ending,
    /// The duration of calibration and search, summed over shards.
    pub duration_us: u64,
    /// The duration of the minimization that followed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) minimization_us: Option<u64>,
    /// `None` if the system did not fail over.
    pub failover_us: Option<u64>,
    pub restart_us: Option<u64>,
    /// The range from which each run draws its unit of time.
    pub pace_us: [u64; 2],
    pub runs: RunCounts,
    pub acknowledged: u64,
    pub reads: u64,
    pub kinds: BTreeMap<String, KindCoverage>,
    pub checks: BTreeMap<String, CheckCoverage>,
    pub triggers: TriggerCounts,
    /// Runs of the search by workload, strategy and number of servers.
    pub workloads: BTreeMap<String, u64>,
    pub strategies: BTreeMap<String, u64>,
    pub cluster_sizes: BTreeMap<String, u64>,
    /// The system's workloads that no run has used.
    pub untried_workloads: Vec<String>,
    /// The system's assertions that should be reached, each with the number of runs that reached it.
    pub assertions: BTreeMap<String, u64>,
    /// Distinct violations, in the order in which they were found.
    pub findings: Vec<Finding>,
    /// Evidence that disk faults missed the servers' data.
    pub missed_storage: Option<String>,
    /// Further reasons that the evidence is incomplete: missing shards, and assertions that could not be read.
    pub omissions: Vec<String>,
    #[serde(skip_serializing_if = "Evidence::is_empty")]
    pub(crate) evidence: Evidence,
    #[serde(skip_serializing_if = "Reach::is_empty")]
    pub(crate) reach: Reach,
    #[serde(skip_serializing_if = "Activity::is_empty")]
    pub(crate) activity: Activity,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) pairs: Option<PairCounts>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) calls: Vec<CallCoverage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code_coverage: Option<CodeSummary>,
    /// Whether the search ran in real time, on a system for which `--sim` has failpoints.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) could_simulate: bool,
    /// Remarks that do not affect the verdict.
    pub notes: Vec<String>,
}

/// The way that an exploration ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// It is still running, or was killed.
    #[default]
    Unfinished,
    Complete,
    Interrupted,
    /// The system could not be started.
    CouldNotRun,
}

/// Numbers of runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunCounts {
    pub calibration: u64,
    pub search: u64,
    /// Runs of the search in which a fault took effect, writes were acknowledged, and a check of the data was decided.
    pub with_evidence: u64,
    pub could_not_run: u64,
}

/// The use of one fault kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KindCoverage {
    pub status: KindStatus,
    pub injected: u64,
    pub effective: u64,
}

/// The role of a fault kind in an exploration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KindStatus {
    /// The system claims to survive it, and the search uses it.
    #[default]
    Claimed,
    /// It is only tried alone.
    Unclaimed,
    /// It is claimed, but could not be injected on this machine.
    Unavailable,
    /// It is claimed, but causes a violation by itself.
    LeftOut,
}

/// The runs in which one check was decided, and its comparisons in them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckCoverage {
    pub runs: u64,
    /// The runs that violated it, except under unclaimed faults.
    pub violated: u64,
    pub comparisons: u64,
}

/// Numbers of faults that waited for an event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TriggerCounts {
    pub armed: u64,
    pub fired: u64,
}

impl Exploration {
    pub(crate) fn new(system: &str, seed: u64) -> Exploration {
        Exploration {
            system: system.to_owned(),
            seed,
            ..Exploration::default()
        }
    }

    pub(crate) fn kind_mut(&mut self, kind: &str) -> &mut KindCoverage {
        self.kinds.entry(kind.to_owned()).or_default()
    }

    /// Adds a remark, unless it repeats one or there are too many.
    pub fn add_note(&mut self, note: String) {
        // The reason that a system did not start quotes its last lines of output.
        let lines = note.lines().take(MAX_NOTE_LINES);
        let lines: Vec<String> = lines.map(|line| truncate(line, MAX_NOTE_LENGTH)).collect();
        let note = lines.join("\n");
        if self.notes.len() < MAX_NOTES && !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    /// The findings that break a claim.
    pub fn violations(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.counts())
    }

    /// Gives the minimized plan of one finding to the other findings that it reproduces in half of its runs: one bug
    /// often violates several checks. `violations` counts the plan's fresh runs by violated check.
    pub fn share_plan(&mut self, index: usize, violations: &BTreeMap<String, u32>) {
        let source = self.findings[index].clone();
        let Some([_, runs]) = source.rate else {
            return;
        };
        // An exit, an assertion or an anomaly is identified by more than its check, and a single fault kind is a cause
        // of its own. Two findings of one check are separate only because their causes differ.
        let is_open = |other: &&mut Finding| {
            other.plan.is_none()
                && other.origin == Origin::Search
                && other.signature == other.check
                && other.check != source.check
                && other.by_failpoints == source.by_failpoints
        };
        for other in self.findings.iter_mut().filter(is_open) {
            let failed = violations.get(&other.check).copied().unwrap_or(0);
            if failed > 0 && failed * 2 >= runs {
                other.plan.clone_from(&source.plan);
                other.rate = Some([failed, runs]);
                other.reproduction = Some(format!(
                    "the plan of the `{}` finding also violates this check, in {failed} of {runs} runs",
                    source.check
                ));
            }
        }
    }

    /// The injections of claimed kinds, and those of them that took effect.
    pub(crate) fn faults(&self) -> (u64, u64) {
        let kinds = self.kinds.values();
        let claimed = kinds.filter(|kind| kind.status != KindStatus::Unclaimed);
        claimed.fold((0, 0), |(injected, effective), kind| {
            (injected + kind.injected, effective + kind.effective)
        })
    }

    /// The verdict over all runs. As for a single run, an interruption takes precedence.
    pub fn verdict(&self) -> Verdict {
        match self.ending {
            Ending::Interrupted => Verdict::Interrupted,
            _ if self.violations().next().is_some() => Verdict::Violated,
            Ending::CouldNotRun => Verdict::CouldNotRun,
            _ if self.gaps().is_empty() => Verdict::Pass,
            _ => Verdict::Inconclusive,
        }
    }

    /// The reasons for the verdict, one sentence each; empty for a pass.
    pub fn reasons(&self) -> Vec<String> {
        let violations = self.violations().map(Finding::headline);
        match self.verdict() {
            Verdict::Pass => Vec::new(),
            Verdict::Violated => violations.collect(),
            Verdict::Inconclusive => self.gaps(),
            Verdict::CouldNotRun => self.notes.clone(),
            Verdict::Interrupted => {
                let first = "interrupted: the report covers the runs until then".to_owned();
                [first].into_iter().chain(violations).collect()
            }
        }
    }

    /// # Errors
    /// The text is not the JSON report of an exploration.
    pub fn from_json(text: &str) -> Result<Exploration, serde_json::Error> {
        let exploration: Exploration = serde_json::from_slice(text.as_bytes())?;
        match exploration.system.is_empty() {
            true => Err(serde::de::Error::missing_field("system")),
            false => Ok(exploration),
        }
    }

    /// Adds the results of another shard. The paths of its findings must already be relative to this one's directory.
    pub fn merge(&mut self, other: Exploration) {
        fn add_all(sums: &mut BTreeMap<String, u64>, more: BTreeMap<String, u64>) {
            for (key, number) in more {
                *sums.entry(key).or_default() += number;
            }
        }
        self.duration_us += other.duration_us;
        let minimizations = self
            .minimization_us
            .into_iter()
            .chain(other.minimization_us);
        self.minimization_us = minimizations.reduce(|sum, more| sum + more);
        self.evidence.merge(other.evidence);
        self.reach.merge(other.reach);
        self.activity.merge(other.activity);
        // Only the shards' ledgers tell which pairs they have in common.
        (self.pairs, self.calls) = (None, Vec::new());
        (self.untried_workloads).retain(|workload| other.untried_workloads.contains(workload));
        self.failover_us = self.failover_us.or(other.failover_us);
        self.restart_us = self.restart_us.or(other.restart_us);
        self.runs.calibration += other.runs.calibration;
        self.runs.search += other.runs.search;
        self.runs.with_evidence += other.runs.with_evidence;
        self.runs.could_not_run += other.runs.could_not_run;
        self.acknowledged += other.acknowledged;
        self.reads += other.reads;
        self.triggers.armed += other.triggers.armed;
        self.triggers.fired += other.triggers.fired;
        for (name, kind) in other.kinds {
            let sum = self.kind_mut(&name);
            sum.status = sum.status.max(kind.status);
            sum.injected += kind.injected;
            sum.effective += kind.effective;
        }
        for (name, check) in other.checks {
            let sum = self.checks.entry(name).or_default();
            sum.runs += check.runs;
            sum.violated += check.violated;
            sum.comparisons += check.comparisons;
        }
        add_all(&mut self.workloads, other.workloads);
        add_all(&mut self.strategies, other.strategies);
        add_all(&mut self.cluster_sizes, other.cluster_sizes);
        add_all(&mut self.assertions, other.assertions);
        self.missed_storage = self.missed_storage.take().or(other.missed_storage);
        for omission in other.omissions {
            if !self.omissions.contains(&omission) {
                self.omissions.push(omission);
            }
        }
        other.notes.into_iter().for_each(|note| self.add_note(note));
        for mut finding in other.findings {
            let is_same = |known: &&mut Finding| {
                known.has_same_origin(&finding) && have_same_signature(known, &finding)
            };
            let Some(known) = self.findings.iter_mut().find(is_same) else {
                self.findings.push(finding);
                continue;
            };
            // The shard with a minimized plan supplies the example.
            if known.plan.is_none() && finding.plan.is_some() {
                std::mem::swap(known, &mut finding);
            }
            known.occurrences += finding.occurrences;
            known.found_after_us = known.found_after_us.min(finding.found_after_us);
            known.runs.extend(finding.runs);
            finding.kinds.retain(|kind| !known.kinds.contains(kind));
            known.kinds.extend(finding.kinds);
        }
    }
}

/// Moves the directory of a shard into its paths, so that it can be merged with others.
pub fn inline_dir(shard: &mut Exploration) {
    let dir = std::mem::take(&mut shard.dir);
    let paths = shard
        .findings
        .iter_mut()
        .flat_map(|it| it.runs.iter_mut().chain(&mut it.plan));
    for path in paths.chain(&mut shard.activity.passing_run) {
        *path = Path::new(&dir).join(&path).display().to_string();
    }
}
