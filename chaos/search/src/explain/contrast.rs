//! Finds the events that set failing runs apart, as in statistical debugging (Liblit et al., PLDI 2005).
//!
//! The runs of the minimization only suggest *leads*: a few of many events, in runs that mostly share one seed. Runs with new seeds
//! then test each lead, at a significance level that is divided by the number of leads (Bonferroni).

use std::collections::{BTreeMap, BTreeSet};

use super::fisher::p_value;
use super::sample::{Occurrence, Sample, SavedRun};
use paxosctl_engine::name::server_of;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::plan::emit::quoted;
use paxosctl_engine::saved::result::{CheckId, ContrastEvent, Explanation};
use paxosctl_engine::system::EventSource;

/// The runs of each outcome that are compared.
const MAX_RUNS: u32 = 40;
const MIN_FAILING_SHARE: f64 = 0.8;
const MAX_PASSING_SHARE: f64 = 0.5;
/// The accepted probability that an explanation names any event by chance.
const SIGNIFICANCE: f64 = 0.05;
/// The difference in shares that a point of [`Occurrence::interest`] is worth.
const INTEREST_WEIGHT: f64 = 0.03;
/// The events that are shown: by source before the first symptom, and of any source after it.
const MAX_LINES: usize = 5;
const MAX_FUNCTIONS: usize = 4;
const MAX_FILES: usize = 2;
const MAX_LATER: usize = 2;
/// The lines about data that are shown although they are not distinctive.
const MAX_SHARED: usize = 3;

struct Counted {
    example: Occurrence,
    failing: [u32; 2],
    passing: [u32; 2],
}

fn share([hits, runs]: [u32; 2]) -> f64 {
    f64::from(hits) / f64::from(runs.max(1))
}

impl Counted {
    fn score(&self) -> f64 {
        share(self.failing) - share(self.passing) + INTEREST_WEIGHT * self.example.interest
    }

    fn event(&self, symptom_us: u64) -> ContrastEvent {
        let example = &self.example;
        ContrastEvent {
            kind: example.source.key().to_owned(),
            text: example.text.clone(),
            at_us: example.at_us,
            server: example.server.clone(),
            precedes_damage: example.at_us <= symptom_us,
            failing: self.failing,
            passing: self.passing,
        }
    }

    fn is_typical(&self) -> bool {
        self.failing[1].min(self.passing[1]) > 0
            && share(self.failing) >= MIN_FAILING_SHARE
            && share(self.passing) <= MAX_PASSING_SHARE
    }
}

/// Failing and passing runs.
pub(super) struct Groups<'a> {
    failing: Vec<&'a Sample>,
    passing: Vec<&'a Sample>,
}

fn is_disturbed(sample: &Sample, plan: &Plan) -> bool {
    sample.effective_faults > 0 || plan.faults.is_empty()
}

impl<'a> Groups<'a> {
    /// The runs that resemble `plan` most. In a simulation, whatever a seed decides recurs in all its runs, so each group has it once.
    pub fn new(plan: &Plan, samples: &[&'a Sample], is_deterministic: bool) -> Groups<'a> {
        // Later runs are closer to the minimized plan.
        let mut similar = Vec::from_iter(samples.iter().copied().rev());
        let kinds =
            |plan: &Plan| BTreeSet::from_iter(plan.faults.iter().map(|fault| fault.spec.kind.name));
        similar.sort_by_cached_key(|sample| {
            (
                !is_disturbed(sample, plan),
                kinds(plan).difference(&kinds(&sample.plan)).count(),
            )
        });
        let [failing, passing] = [true, false].map(|has_failed| {
            let mut seeds = BTreeSet::new();
            let runs = similar.iter().copied().filter(|sample| {
                sample.has_failed() == Some(has_failed)
                    && sample.plan.faults_until.is_none()
                    && (seeds.insert(sample.plan.seed) || !is_deterministic)
            });
            // A run without faults lacks every event of a recovery, so it only stands in for missing near misses.
            let is_needed = |(sample, rank): &(&Sample, u32)| {
                is_disturbed(sample, plan) || *rank < Explanation::MIN_COMPARED
            };
            Vec::from_iter(
                runs.zip(0..MAX_RUNS)
                    .filter(is_needed)
                    .map(|(sample, _)| sample),
            )
        });
        Groups { failing, passing }
    }

    /// The plans of the nearest passing runs.
    pub fn near_misses(&self, plan: &Plan) -> Vec<Plan> {
        let has_disturbed = self.passing.iter().any(|sample| is_disturbed(sample, plan));
        let nearest = self
            .passing
            .iter()
            .filter(|sample| is_disturbed(sample, plan) == has_disturbed);
        nearest.map(|sample| sample.plan.clone()).collect()
    }

    fn count(&self, example: Occurrence) -> Counted {
        let count = |samples: &[&Sample]| {
            let observers = samples
                .iter()
                .filter(|sample| sample.has_files || !example.source.is_file());
            observers.fold([0, 0], |[hits, runs], sample| {
                [
                    hits + u32::from(sample.events.contains(&example.key)),
                    runs + 1,
                ]
            })
        };
        Counted {
            failing: count(&self.failing),
            passing: count(&self.passing),
            example,
        }
    }

    /// The events of `run`, the most distinctive first.
    fn ranked(&self, run: &SavedRun) -> Vec<Counted> {
        let examples = examples(run, run.result.first_symptom_us());
        let mut counted = Vec::from_iter(examples.map(|example| self.count(example)));
        counted.sort_by(|one, other| other.score().total_cmp(&one.score()));
        counted
    }

    /// The best few events of each source that are typical of the failing runs.
    pub fn leads(&self, run: &SavedRun) -> Vec<Occurrence> {
        let (mut lines, mut functions, mut files, mut later) =
            (MAX_LINES, MAX_FUNCTIONS, MAX_FILES, MAX_LATER);
        let symptom_us = run.result.first_symptom_us();
        let typical = self.ranked(run).into_iter().filter(Counted::is_typical);
        let leads = typical.map(|counted| counted.example).filter(|lead| {
            let room = match lead.source {
                _ if lead.at_us > symptom_us => &mut later,
                EventSource::Function => &mut functions,
                EventSource::File(_) => &mut files,
                EventSource::Output | EventSource::Assertion => &mut lines,
            };
            std::mem::replace(room, room.saturating_sub(1)) > 0
        });
        leads.collect()
    }

    /// The leads that these runs confirm, in time order. Few runs can confirm only few leads, so only the first are then tested.
    fn confirm(&self, mut leads: Vec<Occurrence>) -> Vec<Counted> {
        let [failing, passing] = self.sizes();
        leads.truncate((SIGNIFICANCE / p_value([failing; 2], [0, passing])) as usize);
        let level = SIGNIFICANCE / leads.len() as f64;
        let mut confirmed = Vec::from_iter(leads.into_iter().map(|lead| self.count(lead)));
        confirmed.retain(|lead| {
            lead.failing[1].min(lead.passing[1]) >= Explanation::MIN_COMPARED
                && lead.is_typical()
                && p_value(lead.failing, lead.passing) <= level
        });
        confirmed.sort_by_key(|lead| lead.example.at_us);
        confirmed
    }

    fn sizes(&self) -> [u32; 2] {
        [&self.failing, &self.passing].map(|samples| samples.len() as u32)
    }

    /// The parts of an explanation that come from the events of `run`. These groups have all runs, and the `fresh` ones those that
    /// did not select the leads.
    pub fn explain(&self, run: &SavedRun, leads: Vec<Occurrence>, fresh: &Groups) -> Explanation {
        let (first_fault_us, symptom_us) =
            (run.result.first_fault_us(), run.result.first_symptom_us());
        let compared = if leads.is_empty() { self } else { fresh };
        let confirmed = fresh.confirm(leads);
        let is_confirmed = |event: &Counted| {
            confirmed
                .iter()
                .any(|lead| lead.example.key == event.example.key)
        };
        let ranked = self.ranked(run);
        let requirable = ranked.iter().filter(|event| {
            share(event.failing) == 1.0
                && (first_fault_us..symptom_us).contains(&event.example.at_us)
                && (event.example.concerns_data || event.passing[0] < event.passing[1].max(1))
        });
        let shared = requirable.clone().filter(|event| {
            event.example.concerns_data
                && event.failing[1] >= Explanation::MIN_COMPARED
                && !is_confirmed(event)
        });
        let shared_events = shared
            .take(MAX_SHARED)
            .map(|event| event.event(symptom_us))
            .collect();
        let patterns =
            requirable.filter_map(|event| Some((event, event.example.pattern.as_ref()?)));
        // A line survives a refactoring, and needs no simulation.
        let best = patterns.min_by_key(|(event, _)| {
            (
                !is_confirmed(event),
                event.example.source != EventSource::Output,
                !event.example.concerns_data,
            )
        });
        let undisturbed = compared
            .passing
            .iter()
            .filter(|sample| !is_disturbed(sample, run.plan));
        Explanation {
            compared: compared.sizes(),
            passing_without_faults: undisturbed.count() as u32,
            event_to_require: best.map(|(event, pattern)| {
                format!("{{{}: {}}}", event.example.source.key(), quoted(pattern))
            }),
            events: confirmed
                .iter()
                .map(|lead| lead.event(symptom_us))
                .collect(),
            shared_events,
            ..Explanation::default()
        }
    }
}

/// One occurrence of each event: if possible before the symptom, on a server that shows it, and close to it.
fn examples(run: &SavedRun, symptom_us: u64) -> impl Iterator<Item = Occurrence> {
    let mut violated = run.result.violated().map(CheckId::named);
    let has_diverged = violated.any(|check| check == CheckId::Converged);
    let suspects = match run.result.first_wrong_response() {
        Some((.., row)) if !has_diverged => Vec::from_iter(&row.server),
        _ => Vec::from_iter(
            run.result
                .violations()
                .filter(|it| it.operations.is_empty())
                .flat_map(|it| &it.servers),
        ),
    };
    let mut all = run.occurrences();
    all.sort_by_cached_key(|it| {
        let is_suspect = it.server.as_ref().is_some_and(|own| {
            suspects
                .iter()
                .any(|other| server_of(own) == server_of(other))
        });
        (
            it.at_us > symptom_us,
            !is_suspect,
            it.at_us.abs_diff(symptom_us),
        )
    });
    let mut examples = BTreeMap::new();
    for occurrence in all {
        examples.entry(occurrence.key).or_insert(occurrence);
    }
    examples.into_values()
}
