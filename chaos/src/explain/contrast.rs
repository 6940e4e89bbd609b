//! Finds the events that set failing runs apart, as in statistical debugging (Liblit et al., PLDI 2005).

use std::collections::{BTreeMap, BTreeSet};

use super::fisher::p_value;
use super::sample::{Occurrence, Sample, SavedRun};
use crate::name::server_of;
use crate::plan::Plan;
use crate::plan::emit::quoted;
use crate::result::{ContrastEvent, Explanation};
use crate::system::EventSource;

/// The runs of each outcome that are compared.
const MAX_RUNS: u32 = 40;
const MIN_FAILING_SHARE: f64 = 0.8;
const MAX_PASSING_SHARE: f64 = 0.5;
/// Just admits an event that four failing runs have and four passing runs lack.
const MAX_P_VALUE: f64 = 0.015;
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

    fn is_distinctive(&self) -> bool {
        self.failing[1].min(self.passing[1]) >= Explanation::MIN_COMPARED
            && share(self.failing) >= MIN_FAILING_SHARE
            && share(self.passing) <= MAX_PASSING_SHARE
            && p_value(self.failing, self.passing) <= MAX_P_VALUE
    }
}

/// The parts of an explanation that come from the events of `run`.
pub(super) fn compare<'a>(
    run: &SavedRun,
    samples: impl DoubleEndedIterator<Item = &'a Sample>,
) -> Explanation {
    // Later runs are closer to the minimized plan.
    let mut similar = Vec::from_iter(samples.rev());
    let is_disturbed = |it: &Sample| it.effective_faults > 0 || run.plan.faults.is_empty();
    let kinds = |plan: &Plan| BTreeSet::from_iter(plan.faults.iter().map(|it| it.spec.kind.name));
    similar.sort_by_cached_key(|it| {
        (
            !is_disturbed(it),
            kinds(run.plan).difference(&kinds(&it.plan)).count(),
        )
    });
    let [failing, passing] = [true, false].map(|failed| {
        let runs = similar
            .iter()
            .copied()
            .filter(|it| it.has_failed() == Some(failed))
            .zip(0..MAX_RUNS);
        // A run without faults lacks every event of a recovery, so it only stands in for missing near misses.
        Vec::from_iter(
            runs.filter(|(it, rank)| is_disturbed(it) || *rank < Explanation::MIN_COMPARED)
                .map(|it| it.0),
        )
    });
    let symptom_us = run.result.first_symptom_us();
    let mut counted = Vec::from_iter(examples(run, symptom_us).map(|example| Counted {
        failing: count(&failing, &example),
        passing: count(&passing, &example),
        example,
    }));
    counted.sort_by(|one, other| other.score().total_cmp(&one.score()));
    let first_fault_us = run.result.first_fault_us();
    let requirable = counted.iter().filter(|it| {
        share(it.failing) == 1.0
            && (first_fault_us..symptom_us).contains(&it.example.at_us)
            && (it.example.concerns_data || it.passing[0] < it.passing[1].max(1))
    });
    let shared = requirable.clone().filter(|it| {
        it.example.concerns_data
            && it.failing[1] >= Explanation::MIN_COMPARED
            && !it.is_distinctive()
    });
    let shared_events = shared
        .take(MAX_SHARED)
        .map(|it| it.event(symptom_us))
        .collect();
    let patterns = requirable.filter_map(|it| Some((it, it.example.pattern.as_ref()?)));
    // A line survives a refactoring, and needs no simulation.
    let best = patterns.min_by_key(|(it, _)| {
        (
            !it.is_distinctive(),
            it.example.source != EventSource::Output,
            !it.example.concerns_data,
        )
    });
    Explanation {
        compared: [failing.len() as u32, passing.len() as u32],
        passing_without_faults: passing.iter().filter(|it| !is_disturbed(it)).count() as u32,
        event_to_require: best
            .map(|(it, pattern)| format!("{{{}: {}}}", it.example.source.key(), quoted(pattern))),
        events: select(counted, symptom_us),
        shared_events,
        ..Explanation::default()
    }
}

fn count(samples: &[&Sample], event: &Occurrence) -> [u32; 2] {
    let observers = samples
        .iter()
        .filter(|it| it.has_files || !event.source.is_file());
    observers.fold([0, 0], |[hits, runs], it| {
        [hits + u32::from(it.events.contains(&event.key)), runs + 1]
    })
}

/// One occurrence of each event: if possible before the symptom, on a server that shows it, and close to it.
fn examples(run: &SavedRun, symptom_us: u64) -> impl Iterator<Item = Occurrence> {
    let suspects = match run.result.first_wrong_response() {
        Some((.., row)) if !run.result.violated().any(|it| it == "converged") => {
            Vec::from_iter(&row.server)
        }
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

/// The best few of each source, in time order.
fn select(ranked: Vec<Counted>, symptom_us: u64) -> Vec<ContrastEvent> {
    let (mut lines, mut functions, mut files, mut later) =
        (MAX_LINES, MAX_FUNCTIONS, MAX_FILES, MAX_LATER);
    let mut events = Vec::new();
    for counted in ranked.into_iter().filter(Counted::is_distinctive) {
        let event = counted.event(symptom_us);
        let room = match counted.example.source {
            _ if !event.precedes_damage => &mut later,
            EventSource::Function => &mut functions,
            EventSource::File(_) => &mut files,
            EventSource::Output | EventSource::Assertion => &mut lines,
        };
        if *room > 0 {
            *room -= 1;
            events.push(event);
        }
    }
    events.sort_by_key(|it| it.at_us);
    events
}
