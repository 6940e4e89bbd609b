//! Sequential consistency of registers: searches for a total order of all operations, which is NP-complete (Gibbons and
//! Korach 1997).
//!
//! Steps are placed in call order, each after everything that it waits for: its predecessor in the session, its source,
//! and for a write all reads of the value that it replaces. Only the last depends on a choice, namely the order of the
//! writes. When steps wait for each other in a cycle, one of the choices in it is reversed; when none is left, the
//! search backjumps to the last decision involved (Prosser 1993). If writes took effect roughly in call order, the time
//! is linear.
//!
//! This search takes the sources as given. [`guess`] uses the same steps and decisions to find likely sources.

mod guess;

use std::collections::BTreeSet;

use super::budget::WorkBudget;
use super::registers::Sources;
use super::steps::SessionSteps;
use crate::OrderBy;
use crate::int_map::IntMap;
use crate::workloads::history::Operation;
use crate::workloads::workload::OpKind;
pub(super) use guess::guess_sources;

/// The reason that one step waits for another.
#[derive(Clone, Copy)]
enum WaitReason {
    History,
    /// The decision with this index.
    Decision(usize),
    /// The step happens to be placed after this write.
    Follows(usize),
}

/// The reversal of one choice in a cycle.
#[derive(Clone, Copy)]
enum Reversal {
    /// The first write precedes the second.
    Order(usize, usize),
    /// The read does not have this source. Only [`guess`] chooses sources.
    Source { read: usize, source: usize },
}

/// A decision to reverse one of several choices.
#[derive(Default)]
struct Decision {
    /// The last reversal is being tried.
    reversals: Vec<Reversal>,
    /// The earlier decisions that made this one necessary, or that ruled out a reversal.
    depends_on: BTreeSet<usize>,
}

struct OrderSearch<'a> {
    steps: &'a SessionSteps<'a>,
    sources: Vec<Option<usize>>,
    /// For each step, the steps of its session that it directly follows.
    previous: Vec<[Option<u32>; 2]>,
    /// For each write, its readers and the length of their prefix that is known to be placed.
    readers: Vec<(Vec<usize>, usize)>,
    /// The order so far, each step with its key's previous write; and each step's position in it.
    order: Vec<(usize, usize)>,
    rank: Vec<Option<usize>>,
    /// For each key, the last write placed.
    last_write: Vec<usize>,
    /// All steps before this one are placed.
    next: usize,
    decisions: Vec<Decision>,
    /// For each write, the writes that were decided to precede it, each with its decision.
    after: Vec<Vec<(usize, usize)>>,
    /// For each read, the sources that were decided against, each with its decision.
    excluded: IntMap<usize, Vec<(usize, usize)>>,
}

/// Whether such an order exists; `None` if the budget runs out first.
pub(super) fn has_order(
    steps: &SessionSteps,
    sources: &Sources,
    budget: &WorkBudget,
) -> Option<bool> {
    let count = steps.all.len();
    let previous = steps.previous().into_iter();
    let previous = previous.map(|step| [step.map(|step| step as u32), None]);
    let mut search = OrderSearch::new(steps, sources, previous.collect());
    // A stack of steps that each wait for the next, and each step's depth in it.
    let mut waiting: Vec<(usize, WaitReason)> = Vec::new();
    let mut depth = vec![None; count];
    let mut step = 0;
    while step < count {
        budget.spend(1)?;
        if let Some(depth_of_step) = depth[step] {
            let decision = search.reversals(&waiting[depth_of_step..]);
            if !search.decide(decision) {
                return Some(false);
            }
            waiting.drain(..).for_each(|(step, _)| depth[step] = None);
            step = search.first_unplaced();
        } else if let Some((other, reason)) = search.blocker(step) {
            depth[step] = Some(waiting.len());
            waiting.push((step, reason));
            step = other;
        } else {
            search.push_step(step);
            let freed = waiting.pop().inspect(|&(step, _)| depth[step] = None);
            step = freed.map_or_else(|| search.first_unplaced(), |(step, _)| step);
        }
    }
    Some(true)
}

impl<'a> OrderSearch<'a> {
    fn new(steps: &'a SessionSteps, sources: &Sources, previous: Vec<[Option<u32>; 2]>) -> Self {
        let count = steps.all.len();
        let mut readers = vec![(Vec::new(), 0); count + steps.keys];
        for (read, source) in sources.iter().enumerate() {
            source
                .iter()
                .for_each(|&source| readers[source].0.push(read));
        }
        OrderSearch {
            steps,
            sources: sources.to_vec(),
            previous,
            readers,
            order: Vec::new(),
            rank: vec![None; count],
            last_write: (count..count + steps.keys).collect(),
            next: 0,
            decisions: Vec::new(),
            after: vec![Vec::new(); count],
            excluded: IntMap::default(),
        }
    }

    fn operation(&self, step: usize) -> &'a Operation {
        self.steps.context.operation(self.steps.all[step].index)
    }

    /// How far this order of two steps contradicts real time: the time from the response to `second` to the call of `first`.
    fn inversion_us(&self, first: usize, second: usize) -> u64 {
        let first = self.operation(first);
        // A write that stands in for the source of a read may be much older than the read.
        if first.function == OpKind::Read {
            return 0;
        }
        (first.called_us).saturating_sub(self.operation(second).latest_us())
    }

    fn previous(&self, step: usize) -> impl Iterator<Item = usize> + use<> {
        let previous = self.previous[step].into_iter().flatten();
        previous.map(|other| other as usize)
    }

    fn first_unplaced(&mut self) -> usize {
        while let Some(Some(_)) = self.rank.get(self.next) {
            self.next += 1;
        }
        self.next
    }

    /// An unplaced step that must precede this one.
    fn blocker(&mut self, step: usize) -> Option<(usize, WaitReason)> {
        let is_unplaced = |other: &usize| self.rank.get(*other) == Some(&None);
        let mut by_history = self.previous(step).chain(self.sources[step]);
        if let Some(other) = by_history.find(is_unplaced) {
            return Some((other, WaitReason::History));
        }
        if !self.steps.all[step].writes {
            return None;
        }
        let decided = &self.after[step];
        if let Some(&(other, decision)) = decided.iter().find(|(other, _)| is_unplaced(other)) {
            return Some((other, WaitReason::Decision(decision)));
        }
        let replaced = self.last_write[self.steps.all[step].key];
        let (readers, done) = &mut self.readers[replaced];
        *done += readers[*done..]
            .iter()
            .take_while(|read| !is_unplaced(read))
            .count();
        let reader = *readers[*done..]
            .iter()
            .find(|&&read| read != step && is_unplaced(&read))?;
        let reason = match decided.iter().find(|(other, _)| *other == replaced) {
            Some(&(_, decision)) => WaitReason::Decision(decision),
            None if replaced >= self.rank.len() => WaitReason::History,
            None => WaitReason::Follows(replaced),
        };
        Some((reader, reason))
    }

    fn push_step(&mut self, step: usize) {
        let last_write = &mut self.last_write[self.steps.all[step].key];
        self.rank[step] = Some(self.order.len());
        self.order.push((step, *last_write));
        if self.steps.all[step].writes {
            *last_write = step;
        }
    }

    /// The reversals of pairs of writes that would break this cycle.
    fn reversals(&self, cycle: &[(usize, WaitReason)]) -> Decision {
        let mut decision = Decision::default();
        let mut pairs = Vec::new();
        for &(step, reason) in cycle {
            match reason {
                WaitReason::History => {}
                WaitReason::Decision(earlier) => drop(decision.depends_on.insert(earlier)),
                WaitReason::Follows(write) => pairs.push((step, write)),
            }
        }
        // Try the most likely pair first: writes that were concurrent.
        pairs.order_by(|&(first, second)| std::cmp::Reverse(self.inversion_us(first, second)));
        let reversal = |(first, second)| Reversal::Order(first, second);
        decision.reversals = pairs.into_iter().map(reversal).collect();
        decision
    }

    /// Makes the decision, or backjumps if it has no reversal. Returns false if no reversal is left at all.
    fn decide(&mut self, mut decision: Decision) -> bool {
        while decision.reversals.is_empty() {
            let Some(last) = decision.depends_on.pop_last() else {
                return false;
            };
            let others = std::mem::take(&mut decision.depends_on);
            for mut undone in self.decisions.drain(last..).rev() {
                match undone.reversals.pop().expect("one is being tried") {
                    Reversal::Order(_, second) => self.after[second].pop(),
                    Reversal::Source { read, .. } => self.excluded.entry(read).or_default().pop(),
                };
                decision = undone;
            }
            decision.depends_on.extend(others);
        }
        let reversal = decision.reversals[decision.reversals.len() - 1];
        let index = self.decisions.len();
        self.decisions.push(decision);
        match reversal {
            Reversal::Order(first, second) => {
                self.after[second].push((first, index));
                self.truncate_order(self.rank[second].unwrap_or(self.order.len()));
            }
            Reversal::Source { read, source } => {
                self.excluded.entry(read).or_default().push((source, index));
            }
        }
        true
    }

    /// Removes all but the first `length` steps from the order.
    fn truncate_order(&mut self, length: usize) {
        for (step, held) in self.order.drain(length..).rev() {
            self.rank[step] = None;
            self.last_write[self.steps.all[step].key] = held;
            self.next = self.next.min(step);
            self.sources[step]
                .iter()
                .for_each(|&source| self.readers[source].1 = 0);
        }
    }
}
