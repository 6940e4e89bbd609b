//! Renders what a minimization found out about the cause of a failure.

use std::fs;
use std::path::Path;

use super::document::{Blocks, Verbosity};
use super::key_events;
use super::table::{ReportTable, TableCell, Tone};
use super::text::{count, sanitize, timestamp, truncate};
use crate::saved::result::{ContrastEvent, Explanation, PointOfNoReturn, RunResult};

const MAX_EVENT_CHARS: usize = 150;
const MAX_SYMPTOMS: usize = 3;

const TITLE: &str = "What the failure needs";

impl Explanation {
    /// One sanitized sentence for each result, apart from the events.
    pub(super) fn conclusions(&self) -> Vec<String> {
        let experiments = self.experiments.iter().map(|it| {
            format!(
                "{}: {}, it fails in {} of {}",
                it.conclusion,
                it.change,
                it.rate[0],
                count(it.rate[1].into(), "run")
            )
        });
        let [failing, passing] = self.compared;
        let was_compared = failing + passing > 0;
        let without_events = (was_compared && self.events.is_empty()).then(|| {
            match failing.min(passing) < Explanation::MIN_COMPARED {
                true => format!(
                    "too few runs to compare their events: {failing} failing and {passing} passing with seeds of their own; minimize for longer"
                ),
                false => format!(
                    "no event sets {failing} failing runs apart from {passing} passing runs"
                ),
            }
        });
        let untried = (self.experiments.is_empty()
            && failing.min(passing) >= Explanation::MIN_COMPARED)
            .then(|| "no experiment was conclusive; a longer minimization may help".to_owned());
        let stand_ins = self.passing_without_faults;
        let caveat = (!self.events.is_empty() && stand_ins * 2 >= passing).then(|| {
            format!(
                "{stand_ins} of the {passing} passing runs below had no fault, \
                 so any recovery has events that they lack"
            )
        });
        experiments
            .chain(self.point_of_no_return.map(no_return))
            .chain(untried)
            .chain(without_events)
            .chain(caveat)
            .chain(self.shared_events.iter().map(shared))
            .map(|it| sanitize(&it))
            .collect()
    }

    pub(super) fn table(&self) -> ReportTable {
        let share = |[hits, runs]: [u32; 2]| format!("{hits}/{runs}");
        let row = |event: &ContrastEvent| {
            let subject = event
                .server
                .as_ref()
                .map_or(event.kind.clone(), |it| format!("{it} │"));
            let (tone, later) = if event.precedes_damage {
                (Tone::Plain, "")
            } else {
                (Tone::Faint, "afterwards: ")
            };
            let text = format!(
                "{later}{subject} {}",
                truncate(&event.text, MAX_EVENT_CHARS)
            );
            Vec::from(
                [
                    share(event.failing),
                    share(event.passing),
                    timestamp(event.at_us),
                    text,
                ]
                .map(|it| TableCell {
                    text: sanitize(&it),
                    tone,
                }),
            )
        };
        ReportTable {
            title: "What sets failing runs apart",
            header: vec!["failing", "passing", "at", "event"],
            right: vec![0, 1, 2],
            wraps: vec![3],
            rows: self.events.iter().map(row).collect(),
        }
    }

    pub(super) fn add_to(&self, out: &mut Blocks) {
        let conclusions = self.conclusions();
        if !conclusions.is_empty() {
            out.heading(TITLE);
        }
        out.texts(1, conclusions);
        out.table(self.table(), false);
    }
}

fn shared(event: &ContrastEvent) -> String {
    let ([failing, _], [hits, passing]) = (event.failing, event.passing);
    format!(
        "all {failing} failing runs, and {hits} of {passing} passing runs, log a line like `{}`",
        truncate(&event.text, MAX_EVENT_CHARS)
    )
}

fn no_return(point: PointOfNoReturn) -> String {
    let failed = timestamp(point.failed_us);
    match (point.prevented_us.map(timestamp), point.single_us()) {
        (None, _) => "no point of no return: this seed also fails without faults".to_owned(),
        (Some(prevented), Some(_)) => format!(
            "point of no return: healing everything at {prevented} prevents the failure, and at {failed} no longer does"
        ),
        (Some(prevented), None) => format!(
            "no single point of no return: healing everything at {prevented} prevents the failure, but at {failed} it does not"
        ),
    }
}

impl RunResult {
    /// The result in a run's directory, if it is readable.
    pub fn saved_in(run_dir: &Path) -> Option<RunResult> {
        RunResult::from_json(&fs::read_to_string(run_dir.join("result.json")).ok()?).ok()
    }

    pub(super) fn point_of_no_return_us(&self) -> Option<u64> {
        self.explanation.as_ref()?.point_of_no_return?.single_us()
    }

    /// Adds the damage and an example of the violated checks, beginning with the check that was minimized; then the explanation
    /// and the key events.
    pub fn add_diagnosis(&self, out: &mut Blocks, verbosity: Verbosity) {
        let mut damages = self.damages();
        damages.sort_by_key(|(check, _)| {
            self.explanation
                .as_ref()
                .is_none_or(|it| it.check != check.property)
        });
        for (rank, (check, damage)) in damages.iter().take(MAX_SYMPTOMS).enumerate() {
            out.text(1, format!("{}: {}", check.property, damage.sentence()));
            let example = check
                .violations
                .first()
                .filter(|_| rank == 0 || verbosity > Verbosity::Brief);
            out.texts(2, example.map(|violation| violation.message.clone()));
        }
        self.explanation
            .iter()
            .for_each(|explanation| explanation.add_to(out));
        key_events::add_to(out, self);
    }
}
