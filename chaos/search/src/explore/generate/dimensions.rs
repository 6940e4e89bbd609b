//! Draws the dimensions of a run one after the other, with a preference for pairs of values that no run has had.
//!
//! Values under which runs are violated become less likely, so that a known finding takes few further runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::explore::trial::Trial;
use paxosctl_engine::fault::FaultKind;

/// The factor on the weight of a value whose pairs with the earlier choices are all untried.
const NOVELTY_FACTOR: f64 = 3.0;
/// The least share of its weight that a failing value keeps.
const MIN_SHARE: f64 = 0.05;
/// The violated runs from which on a fault kind can be avoided.
const MIN_FAILURES: u32 = 3;

/// A dimension, and the name of one of its values.
pub(in crate::explore) type Choice = (&'static str, String);

#[derive(Debug, Clone, Copy, Default)]
struct Outcomes {
    runs: u32,
    violated: u32,
}

impl Outcomes {
    fn add(&mut self, is_violated: bool) {
        self.runs += 1;
        self.violated += u32::from(is_violated);
    }

    fn rate(self) -> f64 {
        f64::from(self.violated) / f64::from(self.runs + 1)
    }
}

/// The combinations that the search has tried, and their outcomes.
#[derive(Debug, Default)]
pub(in crate::explore) struct Combinations {
    pairs: BTreeSet<[Choice; 2]>,
    values: BTreeMap<Choice, Outcomes>,
    kinds: BTreeMap<&'static FaultKind, Outcomes>,
    all: Outcomes,
}

impl Combinations {
    pub fn note_start(&mut self, trial: &Trial) {
        for (index, later) in trial.choices.iter().enumerate() {
            self.pairs.extend(
                trial.choices[..index]
                    .iter()
                    .map(|earlier| [earlier.clone(), later.clone()]),
            );
        }
    }

    pub fn note_end(&mut self, trial: &Trial, is_violated: bool) {
        self.all.add(is_violated);
        for choice in &trial.choices {
            self.values
                .entry(choice.clone())
                .or_default()
                .add(is_violated);
        }
        for kind in trial.candidate.kinds() {
            self.kinds.entry(kind).or_default().add(is_violated);
        }
    }

    /// The fault kinds that one run does without, because runs with them are violated more often than others.
    pub fn avoided_kinds(&self, rng: &mut ChaCha8Rng) -> Vec<&'static FaultKind> {
        let avoided = self.kinds.iter().filter(|(_, with)| {
            let without = Outcomes {
                runs: self.all.runs - with.runs,
                violated: self.all.violated - with.violated,
            };
            with.violated >= MIN_FAILURES
                && rng.random_bool(((with.rate() - without.rate()) * 2.0).clamp(0.0, 0.85))
        });
        avoided.map(|(kind, _)| *kind).collect()
    }
}

/// The choices of one run.
pub(super) struct Draw<'a> {
    pub tried: &'a Combinations,
    pub rng: ChaCha8Rng,
    pub choices: Vec<Choice>,
}

impl Draw<'_> {
    /// Takes the `wanted` value if its weight is positive, and draws one otherwise. `None` if no weight is positive.
    pub fn pick<T: Clone + PartialEq + fmt::Debug>(
        &mut self,
        dimension: &'static str,
        wanted: Option<T>,
        values: &[(T, u32)],
    ) -> Option<T> {
        let choice = |value: &T| (dimension, format!("{value:?}"));
        let preference = |(value, prior): &(T, u32)| {
            let untried = self
                .choices
                .iter()
                .filter(|it| !self.tried.pairs.contains(&[(*it).clone(), choice(value)]));
            let novelty = untried.count() as f64 / self.choices.len().max(1) as f64;
            let rate = self
                .tried
                .values
                .get(&choice(value))
                .map_or(0.0, |it| it.rate());
            f64::from(*prior) * NOVELTY_FACTOR.powf(novelty) * (1.0 - rate).powi(2).max(MIN_SHARE)
        };
        let wanted = values
            .iter()
            .find(|it| it.1 > 0 && Some(&it.0) == wanted.as_ref());
        let (value, _) = wanted.or(values.choose_weighted(&mut self.rng, preference).ok())?;
        self.choices.push(choice(value));
        Some(value.clone())
    }

    /// A dimension that is switched on in about this percentage of the runs.
    pub fn flag(&mut self, dimension: &'static str, wanted: Option<bool>, percent: u32) -> bool {
        self.pick(
            dimension,
            wanted,
            &[(true, percent), (false, 100 - percent)],
        ) == Some(true)
    }
}
