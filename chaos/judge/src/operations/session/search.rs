//! Looks for one order of all operations on registers, which is NP-complete (Gibbons and Korach 1997).
//!
//! Steps are put in order as they were called, each after all that it waits for: the step before it in its session, its
//! source, and for a write all reads of the value that it replaces. Only the last rests on a choice, that of which write came
//! first. When steps wait for each other in a circle, one of the choices in it is turned around; when none is left, the
//! search goes back to the last decision that had a part in that (Prosser 1993). Where writes took effect about in the
//! order of their calls, the time is linear.

use std::collections::BTreeSet;

use super::budget::Budget;
use super::registers::Sources;
use super::steps::Steps;
use crate::OrderBy;

/// Why one step waits for another.
#[derive(Clone, Copy)]
enum Reason {
    History,
    /// By its number.
    Decision(usize),
    /// This write happens to stand before it.
    Follows(usize),
}

/// Of some pairs of writes, one must be in another order than it was.
struct Decision {
    /// Each as it is to be. The last is being tried.
    pairs: Vec<(usize, usize)>,
    /// The earlier decisions that made it necessary, or that ruled a pair out.
    rests_on: BTreeSet<usize>,
}

struct Search<'a> {
    steps: &'a Steps<'a>,
    sources: &'a Sources,
    previous: Vec<Option<usize>>,
    /// For each write its reads, and how many of the first of them are known to be in the order.
    readers: Vec<(Vec<usize>, usize)>,
    /// The order so far, each step with what its key held before it; and where each step stands in it.
    order: Vec<(usize, usize)>,
    rank: Vec<Option<usize>>,
    /// For each key the last write in the order.
    holds: Vec<usize>,
    /// All steps before this one are in the order.
    next: usize,
    decisions: Vec<Decision>,
    /// For each write, those that were decided to come before it, each with the decision.
    after: Vec<Vec<(usize, usize)>>,
}

/// `None` if the budget is used up first.
pub(super) fn has_order(steps: &Steps, sources: &Sources, budget: &Budget) -> Option<bool> {
    let count = steps.all.len();
    let mut search = Search {
        steps,
        sources,
        previous: steps.previous(),
        readers: vec![(Vec::new(), 0); count + steps.keys],
        order: Vec::new(),
        rank: vec![None; count],
        holds: (count..count + steps.keys).collect(),
        next: 0,
        decisions: Vec::new(),
        after: vec![Vec::new(); count],
    };
    for (read, source) in sources.iter().enumerate() {
        source
            .iter()
            .for_each(|&source| search.readers[source].0.push(read));
    }
    // Steps that each wait for the next, and where each step stands among them.
    let mut waiting: Vec<(usize, Reason)> = Vec::new();
    let mut depth = vec![None; count];
    let mut step = 0;
    while step < count {
        budget.spend(1)?;
        if let Some(depth_of_step) = depth[step] {
            if !search.resolve(&waiting[depth_of_step..]) {
                return Some(false);
            }
            waiting.drain(..).for_each(|(step, _)| depth[step] = None);
            step = search.first_open();
        } else if let Some((other, reason)) = search.awaited(step) {
            depth[step] = Some(waiting.len());
            waiting.push((step, reason));
            step = other;
        } else {
            search.put(step);
            let freed = waiting.pop().inspect(|&(step, _)| depth[step] = None);
            step = freed.map_or_else(|| search.first_open(), |(step, _)| step);
        }
    }
    Some(true)
}

impl Search<'_> {
    fn first_open(&mut self) -> usize {
        while let Some(Some(_)) = self.rank.get(self.next) {
            self.next += 1;
        }
        self.next
    }

    /// A step that must come before this one, and is not in the order yet.
    fn awaited(&mut self, step: usize) -> Option<(usize, Reason)> {
        let is_open = |other: &usize| self.rank.get(*other) == Some(&None);
        let mut by_history = self.previous[step].into_iter().chain(self.sources[step]);
        if let Some(other) = by_history.find(is_open) {
            return Some((other, Reason::History));
        }
        if !self.steps.all[step].writes {
            return None;
        }
        let decided = &self.after[step];
        if let Some(&(other, decision)) = decided.iter().find(|(other, _)| is_open(other)) {
            return Some((other, Reason::Decision(decision)));
        }
        let replaced = self.holds[self.steps.all[step].key];
        let (readers, done) = &mut self.readers[replaced];
        *done += readers[*done..]
            .iter()
            .take_while(|read| !is_open(read))
            .count();
        let reader = *readers[*done..]
            .iter()
            .find(|&&read| read != step && is_open(&read))?;
        let reason = match decided.iter().find(|(other, _)| *other == replaced) {
            Some(&(_, decision)) => Reason::Decision(decision),
            None if replaced >= self.rank.len() => Reason::History,
            None => Reason::Follows(replaced),
        };
        Some((reader, reason))
    }

    fn put(&mut self, step: usize) {
        let holds = &mut self.holds[self.steps.all[step].key];
        self.rank[step] = Some(self.order.len());
        self.order.push((step, *holds));
        if self.steps.all[step].writes {
            *holds = step;
        }
    }

    /// Decides something so that these steps do not wait for each other again. False if nothing can be.
    fn resolve(&mut self, circle: &[(usize, Reason)]) -> bool {
        let mut decision = Decision {
            pairs: Vec::new(),
            rests_on: BTreeSet::new(),
        };
        for &(step, reason) in circle {
            match reason {
                Reason::History => {}
                Reason::Decision(earlier) => drop(decision.rests_on.insert(earlier)),
                Reason::Follows(write) => decision.pairs.push((step, write)),
            }
        }
        // The likeliest is tried first: that of writes that were under way together.
        let operation = |step: usize| self.steps.context.operation(self.steps.all[step].place);
        decision.pairs.order_by(|&(first, second)| {
            std::cmp::Reverse(
                operation(first)
                    .called_us
                    .saturating_sub(operation(second).latest_us()),
            )
        });
        while decision.pairs.is_empty() {
            let Some(last) = decision.rests_on.pop_last() else {
                return false;
            };
            let others = std::mem::take(&mut decision.rests_on);
            for mut undone in self.decisions.drain(last..).rev() {
                let (_, second) = undone.pairs.pop().expect("one is being tried");
                self.after[second].pop();
                decision = undone;
            }
            decision.rests_on.extend(others);
        }
        let (first, second) = decision.pairs[decision.pairs.len() - 1];
        self.after[second].push((first, self.decisions.len()));
        self.decisions.push(decision);
        self.take_back(self.rank[second].unwrap_or(self.order.len()));
        true
    }

    /// Leaves so many steps in the order.
    fn take_back(&mut self, length: usize) {
        for (step, held) in self.order.drain(length..).rev() {
            self.rank[step] = None;
            self.holds[self.steps.all[step].key] = held;
            self.next = self.next.min(step);
            self.sources[step]
                .iter()
                .for_each(|&source| self.readers[source].1 = 0);
        }
    }
}
