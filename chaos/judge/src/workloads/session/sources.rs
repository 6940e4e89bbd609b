//! Chooses the sources of a register's reads. A read is *ambiguous* if its key got its value more than once, as with
//! `null` after a delete. The steps satisfy a requirement if they do for some choice of sources. Three stages decide that:
//!
//! 1. Guess all sources at once, and verify the guess. This decides the histories of most correct stores.
//! 2. Give each ambiguous read a private copy of its source. In any valid order the copies could directly follow the
//!    original, so a violation that remains is real. This finds most violations, such as a deleted value that returns.
//! 3. Backtrack over the sources of just those reads that have no guess, or whose guess fails. The other reads are
//!    unconstrained when a source is ruled out, so the search is exact. It may take exponential time.

use super::budget::WorkBudget;
use super::causal::ScanSize;
use super::registers::{Sources, effective_sources, satisfies_with};
use super::steps::{SessionStep, SessionSteps};
use super::{Requirement, search};
use crate::int_map::IntMap;
use crate::interner::ValueId;

/// The writes of each value to each key, in call order.
pub(super) struct Writers(IntMap<(usize, ValueId), Vec<usize>>);

impl Writers {
    /// The writes of the value that the step read.
    pub fn of(&self, read: &SessionStep) -> &[usize] {
        self.0
            .get(&(read.key, read.read))
            .map_or(&[], Vec::as_slice)
    }
}

/// The search for sources with which the steps satisfy a demand.
pub(super) struct SourceSearch<'a, 'b> {
    steps: &'b SessionSteps<'a>,
    demand: Requirement<'b>,
    scan: ScanSize,
    budget: &'b WorkBudget,
    writers: Writers,
    /// The sources that are certain, or chosen by backtracking.
    sources: Vec<Option<usize>>,
    /// The ambiguous reads, except those that lost a possible source to minimization.
    ambiguous: Vec<usize>,
    /// A read that has no valid source, whatever the sources of the other ambiguous reads.
    unexplained: Option<usize>,
}

impl<'a, 'b> SourceSearch<'a, 'b> {
    /// `None` if the budget is exhausted.
    pub fn new(
        steps: &'b SessionSteps<'a>,
        demand: Requirement<'b>,
        scan: ScanSize,
        budget: &'b WorkBudget,
    ) -> Option<Self> {
        let all = &steps.all;
        budget.spend(all.len())?;
        let mut writers = Writers(IntMap::default());
        for (at, step) in all.iter().enumerate().filter(|(_, step)| step.writes) {
            let of_value = writers.0.entry((step.key, step.written));
            of_value.or_default().push(at);
        }
        let mut sources = vec![None; all.len()];
        let mut ambiguous = Vec::new();
        for (at, step) in all.iter().enumerate().filter(|(_, step)| step.reads) {
            match writers.of(step) {
                found if found.len() < step.writers_of_read => {}
                _ if step.has_several_sources() => ambiguous.push(at),
                [] if step.read.is_null() => sources[at] = Some(all.len() + step.key),
                // A read of an unwritten value is left to `invented`. Such a `cas` would have to follow itself.
                [] => sources[at] = step.writes.then_some(at),
                [only, ..] => sources[at] = Some(*only),
            }
        }
        Some(SourceSearch {
            steps,
            demand,
            scan,
            budget,
            writers,
            sources,
            ambiguous,
            unexplained: None,
        })
    }

    /// Whether some choice of sources satisfies the demand; `None` if the budget runs out.
    pub fn has_solution(&mut self) -> Option<bool> {
        let steps = self.steps;
        if self.ambiguous.is_empty() {
            return self.check_with_private_sources();
        }
        let known = (steps, &effective_sources(steps, &self.sources)[..]);
        let guess = search::guess_sources(
            known,
            &self.ambiguous,
            &self.writers,
            self.demand,
            self.budget,
        )?;
        let is_complete = self
            .ambiguous
            .iter()
            .all(|&read| guess.sources[read].is_some());
        if is_sequential(steps, &guess.order)
            || (is_complete && self.check_guesses(&guess.sources, self.ambiguous.len())?)
        {
            return Some(true);
        }
        Some(self.check_with_private_sources()? && self.backtrack(&guess.sources)?)
    }

    /// A read that has no valid source, and steps that violate the demand and in which it has only one source.
    pub fn isolate_read(mut self) -> Option<(SessionStep, SessionSteps<'a>)> {
        self.has_solution()?;
        let (at, all) = (self.unexplained?, &self.steps.all);
        let read = all[at];
        if read.writes && read.written == read.read {
            return None;
        }
        let source = self.candidates(at).next().filter(|_| !read.read.is_null());
        let mut isolated = self.steps.clone();
        for step in &mut isolated.all {
            step.reads &= !step.has_several_sources();
        }
        (isolated.all[at].reads, isolated.all[at].writers_of_read) =
            (true, usize::from(source.is_some()));
        isolated.all.retain(|step| {
            let is_rival = step.writes && (step.key, step.written) == (read.key, read.read);
            let is_source = source.is_some_and(|source| all[source].index == step.index);
            (step.reads || step.writes) && (!is_rival || is_source)
        });
        let is_satisfied =
            SourceSearch::new(&isolated, self.demand, self.scan, self.budget)?.has_solution()?;
        (!is_satisfied).then_some((read, isolated))
    }

    fn check(&self, steps: &SessionSteps, sources: &Sources) -> Option<bool> {
        satisfies_with((steps, sources), self.demand, self.scan, self.budget)
    }

    /// Checks the chosen sources together with the guesses for the first `count` ambiguous reads.
    fn check_guesses(&self, guesses: &Sources, count: usize) -> Option<bool> {
        let mut sources = self.sources.clone();
        for &read in &self.ambiguous[..count] {
            sources[read] = sources[read].or(guesses[read]);
        }
        self.check(self.steps, &sources)
    }

    /// Checks the steps with a new session before each ambiguous read, which writes the value just for that read.
    fn check_with_private_sources(&self) -> Option<bool> {
        let steps = self.steps;
        if !steps.all.iter().any(SessionStep::has_several_sources) {
            return self.check(steps, &self.sources);
        }
        let mut relaxed = SessionSteps {
            all: Vec::new(),
            ..*steps
        };
        let mut moved = Vec::new();
        for step in &steps.all {
            if step.has_several_sources() {
                relaxed.all.push(SessionStep {
                    session: relaxed.sessions,
                    reads: false,
                    writes: true,
                    written: step.read,
                    ..*step
                });
                relaxed.sessions += 1;
            }
            moved.push(relaxed.all.len());
            relaxed.all.push(*step);
        }
        moved.extend((relaxed.all.len()..).take(steps.keys));
        let mut sources = vec![None; relaxed.all.len()];
        for ((step, source), &at) in steps.all.iter().zip(&self.sources).zip(&moved) {
            let copy = step.has_several_sources().then(|| at - 1);
            sources[at] = copy.or(source.map(|source| moved[source]));
        }
        self.check(&relaxed, &sources)
    }

    /// Checks only a read's source and the steps around the read, where most wrong sources already fail. Reads of other
    /// writes are unconstrained.
    fn check_neighborhood(&self, read: usize) -> Option<bool> {
        let all = &self.steps.all;
        let margin = self.scan.margin;
        let mut kept: Vec<usize> =
            (read.saturating_sub(margin)..all.len().min(read + margin + 1)).collect();
        kept.extend(self.sources[read].filter(|&source| source < all.len()));
        kept.sort_unstable();
        kept.dedup();
        let moved = |source: usize| match source.checked_sub(all.len()) {
            Some(key) => Some(kept.len() + key),
            None => kept.binary_search(&source).ok(),
        };
        let sources: Vec<_> = kept.iter().map(|&at| moved(self.sources[at]?)).collect();
        let all = kept.iter().map(|&at| all[at]).collect();
        self.budget.spend(self.steps.keys)?;
        self.check(&SessionSteps { all, ..*self.steps }, &sources)
    }

    /// The possible sources of a read, the nearest in call order first.
    fn candidates(&self, at: usize) -> std::vec::IntoIter<usize> {
        let read = &self.steps.all[at];
        let mut writers = self.writers.of(read).to_vec();
        writers.sort_by_key(|&write| write.abs_diff(at));
        writers.extend(
            read.read
                .is_null()
                .then_some(self.steps.all.len() + read.key),
        );
        writers.into_iter()
    }

    /// A read whose source must be chosen: one without a guess, or else the first whose guess fails. `Some(None)` if
    /// all guesses pass.
    fn next_read(&self, guesses: &Sources) -> Option<Option<usize>> {
        let is_unguessed = |&&read: &&usize| self.sources[read].or(guesses[read]).is_none();
        if let Some(&read) = self.ambiguous.iter().find(is_unguessed) {
            return Some(Some(read));
        }
        let (mut passes, mut fails) = (0, self.ambiguous.len());
        if self.check_guesses(guesses, fails)? {
            return Some(None);
        }
        while fails - passes > 1 {
            let middle = passes.midpoint(fails);
            if self.check_guesses(guesses, middle)? {
                passes = middle;
            } else {
                fails = middle;
            }
        }
        Some(Some(self.ambiguous[passes]))
    }

    fn backtrack(&mut self, guesses: &Sources) -> Option<bool> {
        // For each read chosen so far, the sources still to try.
        let mut untried = Vec::new();
        let mut has_restarted = vec![false; self.sources.len()];
        // Whether the first read of `untried` has had a source that passed.
        let mut is_explained = false;
        while let Some(next) = self.next_read(guesses)? {
            untried.push((next, self.candidates(next)));
            loop {
                let (read, others) = untried.last_mut().expect("the first read ends the search");
                let read = *read;
                self.sources[read] = others.next();
                if self.sources[read].is_some() {
                    if self.check_neighborhood(read)? && self.check(self.steps, &self.sources)? {
                        is_explained = true;
                        break;
                    }
                    continue;
                }
                untried.pop();
                if untried.is_empty() {
                    self.unexplained = (!is_explained).then_some(read);
                    return Some(false);
                }
                // The earlier choices may be irrelevant to this failure, so start over with this read, once.
                if !std::mem::replace(&mut has_restarted[read], true) {
                    untried
                        .drain(..)
                        .for_each(|(other, _)| self.sources[other] = None);
                    untried.push((read, self.candidates(read)));
                    is_explained = false;
                }
            }
        }
        Some(true)
    }
}

/// Whether this order of steps proves sequential consistency, and with it every guarantee.
fn is_sequential(steps: &SessionSteps, order: &[usize]) -> bool {
    let mut values = vec![ValueId::NOTHING; steps.keys];
    let mut last = vec![None; steps.sessions];
    let mut missing = steps.all.iter().filter(|step| step.is_acked).count();
    let is_legal = order.iter().all(|&at| {
        let step = &steps.all[at];
        let found = values[step.key];
        if step.writes {
            values[step.key] = step.written;
        }
        missing -= usize::from(step.is_acked);
        last[step.session].replace(at) < Some(at) && (!step.reads || found == step.read)
    });
    is_legal && missing == 0
}
