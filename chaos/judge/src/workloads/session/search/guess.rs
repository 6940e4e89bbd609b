//! Guesses the sources of all ambiguous reads in one pass. The caller verifies the guess, so nothing here affects a
//! verdict, only the time to reach it.
//!
//! The guess assumes a store that orders its writes in real time and serves each read from some prefix of that order.
//! Steps are placed as in the exact search. A write's *window* is the part of the order in which its key holds its
//! value. An ambiguous read takes the earliest window of its value that its session allows, even one that has ended:
//! that delays no write, and leaves the most room for the session's later reads.
//!
//! A read that fits no window is *pinned* to a source nearby, and then constrains the order like any other read. A pin
//! is a choice that a cycle may reverse, like the order of two writes. Real time keeps cycles short and choices few, so
//! the time is about linear. At a *dead end*, where no choice is left, more sources are tried; in the end a read is
//! given up, and gets no guess.

use super::{Decision, OrderSearch, Reversal, WaitReason};
use crate::int_map::IntMap;
use crate::interner::ValueId;
use crate::workloads::session::budget::WorkBudget;
use crate::workloads::session::registers::Sources;
use crate::workloads::session::sources::Writers;
use crate::workloads::session::steps::SessionSteps;
use crate::workloads::session::{Guarantee, Requirement};

/// Number of sources of each kind that a read may be pinned to. It doubles with each dead end.
const NEAR_SOURCES: usize = 4;

/// Number of cycles without progress that count as a dead end.
const MAX_CYCLES: usize = 1000;

/// Number of dead ends without progress after which each further dead end gives up a read.
const MAX_DEAD_ENDS: usize = 2;

/// Work per step that is set aside for conflicts. One conflict may use a quarter of what is left, and at least
/// [`MIN_CONFLICT_WORK`], so that a history with many violations still gets guesses to its end.
const RESERVE_PER_STEP: usize = 50;
const MIN_CONFLICT_WORK: usize = 3000;

/// The result of a guess.
pub(in crate::workloads::session) struct Guess {
    /// For each ambiguous read that was not given up, its source.
    pub sources: Vec<Option<usize>>,
    /// The steps that were placed, each read within the window of its source.
    pub order: Vec<usize>,
}

struct Guesser<'a> {
    search: OrderSearch<'a>,
    writers: &'a Writers,
    /// Whether the step needs a guess and has not been given up.
    is_open: Vec<bool>,
    guesses: Vec<Option<usize>>,
    /// For each placed write, its rank plus 1. For each placed read, the lowest such position that it can follow.
    position: Vec<usize>,
    /// For each replaced write, the position of the write that replaced it.
    window_end: Vec<usize>,
    /// The placed writes of each value in order, followed by any that have since been removed from the order.
    windows: IntMap<(usize, ValueId), Vec<usize>>,
    /// Number of dead ends since the order last grew.
    dead_ends: usize,
    /// The reads that were pinned since the last decision.
    pinned: Vec<usize>,
}

/// Guesses sources for the `ambiguous` reads, given the effective `sources` of the others. `None` if the budget runs out.
pub(in crate::workloads::session) fn guess_sources(
    (steps, sources): (&SessionSteps, &Sources),
    ambiguous: &[usize],
    writers: &Writers,
    demand: Requirement,
    budget: &WorkBudget,
) -> Option<Guess> {
    let count = steps.all.len();
    let initial = |key| ((key, ValueId::NOTHING), vec![count + key]);
    let mut guesser = Guesser {
        search: OrderSearch::new(steps, sources, predecessors(steps, demand)),
        writers,
        is_open: vec![false; count],
        guesses: vec![None; count],
        position: vec![0; count + steps.keys],
        window_end: vec![0; count + steps.keys],
        windows: (0..steps.keys).map(initial).collect(),
        dead_ends: 0,
        pinned: Vec::new(),
    };
    for &read in ambiguous {
        guesser.is_open[read] = true;
    }
    for (at, step) in steps.all.iter().enumerate() {
        if step.reads && !step.is_acked && sources[at].is_none() {
            // This `cas` is placed only if its write is read. Otherwise any source will do.
            guesser.guesses[at] = writers.of(step).first().copied();
            guesser.is_open[at] = true;
        }
    }
    guesser.run(budget)?;
    let mut order: Vec<usize> = guesser.search.order.iter().map(|placed| placed.0).collect();
    order.sort_by_key(|&step| guesser.position[step]);
    let sources = guesser.guesses;
    Some(Guess { sources, order })
}

/// For each step, the last read and the last write of its session, as far as it must follow them.
fn predecessors(steps: &SessionSteps, demand: Requirement) -> Vec<[Option<u32>; 2]> {
    let [your_writes, monotonic_reads, monotonic_writes, follow_reads] =
        Guarantee::ALL.map(|guarantee| match demand {
            Requirement::Guarantees(guarantees) => guarantees.contains(&guarantee),
            Requirement::Sequential => true,
        });
    let spans_keys = monotonic_writes || follow_reads;
    // A write follows earlier reads only through the last read. A history on which writes-follow-reads is checked alone can
    // pass only if it has monotonic reads too, so assume them.
    let chains_reads = monotonic_reads || (follow_reads && !your_writes && !monotonic_writes);
    let mut last: IntMap<_, [Option<u32>; 2]> = IntMap::default();
    let previous = (0..).zip(&steps.all).map(|(at, step)| {
        let scope = (step.session, if spans_keys { 0 } else { step.key });
        let [read, write] = last.entry(scope).or_default();
        let only_if = |is_required: bool, other| if is_required { other } else { None };
        let previous = [
            only_if(chains_reads || step.writes, *read),
            only_if(your_writes || step.writes, *write),
        ];
        *read = step.reads.then_some(at).or(*read);
        *write = step.writes.then_some(at).or(*write);
        previous
    });
    previous.collect()
}

impl Guesser<'_> {
    fn run(&mut self, budget: &WorkBudget) -> Option<()> {
        let count = self.is_open.len();
        let reserve_end = budget.spent() + RESERVE_PER_STEP * count;
        let next_limit = || {
            budget.spent() + MIN_CONFLICT_WORK.max(reserve_end.saturating_sub(budget.spent()) / 4)
        };
        let mut work_limit = next_limit();
        // A stack of steps that each wait for the next, each step's depth in it, and the writes in it.
        let mut waiting: Vec<(usize, WaitReason)> = Vec::new();
        let mut depth = vec![None; count];
        let mut writes: Vec<usize> = Vec::new();
        let (mut longest_order, mut cycles) = (0, 0);
        let mut step = self.first_needed();
        while step < count {
            budget.spend(1)?;
            let is_write = self.search.steps.all[step].writes;
            if let Some(depth_of_step) = depth[step] {
                cycles += 1;
                let (decision, suspect) = self.reversals(&waiting[depth_of_step..]);
                if let Some(read) = suspect
                    && budget.spent() > work_limit
                {
                    self.give_up(read);
                    work_limit = budget.spent() + MIN_CONFLICT_WORK;
                } else if cycles % MAX_CYCLES == 0 {
                    self.decide(Decision::default(), suspect);
                } else {
                    self.decide(decision, suspect);
                }
            } else if let Some((other, reason)) = self.blocker(step, &writes) {
                depth[step] = Some(waiting.len());
                waiting.push((step, reason));
                writes.extend(is_write.then_some(step));
                step = other;
                continue;
            } else if self.place(step) {
                if self.search.order.len() > longest_order {
                    (longest_order, cycles, self.dead_ends) = (self.search.order.len(), 0, 0);
                    work_limit = next_limit();
                }
                let freed = waiting.pop().inspect(|&(step, _)| depth[step] = None);
                step = freed.map_or_else(|| self.first_needed(), |(step, _)| step);
                writes.pop_if(|write| *write == step);
                continue;
            } else {
                self.pin(step);
            }
            waiting.drain(..).for_each(|(step, _)| depth[step] = None);
            writes.clear();
            step = self.first_needed();
        }
        Some(())
    }

    /// An unplaced step that must precede this one. For a write, that may be a waiting write that precedes it in real time.
    fn blocker(&mut self, step: usize, writes: &[usize]) -> Option<(usize, WaitReason)> {
        let is_earlier = |&&write: &&usize| self.search.inversion_us(step, write) > 0;
        if self.search.steps.all[step].writes
            && let Some(&write) = writes.iter().rev().find(is_earlier)
        {
            return Some((write, WaitReason::History));
        }
        self.search.blocker(step)
    }

    /// The first unplaced step, apart from indeterminate writes that nothing is known to read.
    fn first_needed(&mut self) -> usize {
        let search = &mut self.search;
        loop {
            let step = search.first_unplaced();
            let is_needed = search.steps.all.get(step).is_none_or(|step| step.is_acked);
            if is_needed || !search.readers[step].0.is_empty() {
                return step;
            }
            search.next += 1;
        }
    }

    /// The placed writes of a value, in order.
    fn placed(&mut self, key: usize, value: ValueId) -> &mut Vec<usize> {
        let writes = self.windows.entry((key, value)).or_default();
        let is_removed = |write: &mut usize| self.search.rank.get(*write) == Some(&None);
        while writes.pop_if(is_removed).is_some() {}
        writes
    }

    /// Places a step that waits for nothing. Returns false if it is an ambiguous read that fits no window.
    fn place(&mut self, at: usize) -> bool {
        let step = &self.search.steps.all[at];
        let (length, current) = (self.search.order.len(), self.search.last_write[step.key]);
        let previous = self.search.previous(at).map(|other| self.position[other]);
        let earliest = previous.fold(if step.writes { length } else { 0 }, usize::max);
        let mut source = self.search.sources[at];
        if self.is_open[at] {
            if source.is_none() {
                self.placed(step.key, step.read);
                let writes = &self.windows[&(step.key, step.read)];
                let is_over =
                    |&write: &usize| write != current && self.window_end[write] <= earliest;
                source = writes.get(writes.partition_point(is_over)).copied();
            }
            if source.is_none() {
                return false;
            }
            self.guesses[at] = source;
        }
        self.position[at] = earliest.max(source.map_or(0, |source| self.position[source]));
        if step.writes {
            (self.position[at], self.window_end[current]) = (length + 1, length + 1);
            if step.writers_of_written > 1 || step.written.is_null() {
                self.placed(step.key, step.written).push(at);
            }
        }
        self.search.push_step(at);
        true
    }

    /// The writes that could give a read its window: the next write of its value, the last write of it, and indeterminate
    /// writes that are not placed yet. Until a dead end, only writes concurrent with the next or the last are alternatives.
    fn near_sources(&self, read: usize, count: usize) -> impl Iterator<Item = usize> {
        let (search, all) = (&self.search, &self.search.steps.all);
        let may_precede = move |first: usize, second: usize| {
            first.max(second) >= all.len() || search.inversion_us(first, second) == 0
        };
        let is_unplaced = move |&write: &usize| write != read && search.rank[write].is_none();
        let writers = self.writers.of(&all[read]);
        let (before, after) =
            writers.split_at(writers.partition_point(|&write| write < search.next));
        let after = (after.iter().copied()).take_while(move |&write| may_precede(write, read));
        let later = after
            .clone()
            .filter(is_unplaced)
            .filter(|&write| all[write].is_acked);
        let next = later.clone().next().unwrap_or(read);
        let later = later.take_while(move |&write| self.dead_ends > 0 || may_precede(write, next));
        let earlier = self.windows[&(all[read].key, all[read].read)]
            .iter()
            .rev()
            .copied();
        let last = earlier.clone().next().unwrap_or(read);
        let earlier =
            earlier.take_while(move |&write| self.dead_ends > 0 || may_precede(last, write));
        let around = after.take(2 * count).chain(before.iter().rev().copied());
        let indeterminate = around
            .filter(is_unplaced)
            .filter(|&write| !all[write].is_acked);
        (later.take(count))
            .chain(earlier.take(count))
            .chain(indeterminate.take(count / 2))
    }

    /// Pins a read that fits no window, or backjumps if all sources nearby are excluded.
    fn pin(&mut self, read: usize) {
        let count = NEAR_SOURCES << self.dead_ends.min(MAX_DEAD_ENDS);
        let excluded = self
            .search
            .excluded
            .get(&read)
            .map_or(&[][..], Vec::as_slice);
        let is_allowed = |write: &usize| {
            excluded.len() < 3 * count && excluded.iter().all(|(other, _)| other != write)
        };
        let source = self.near_sources(read, count).find(is_allowed);
        let Some(source) = source else {
            let decision = Decision {
                reversals: Vec::new(),
                depends_on: excluded.iter().map(|&(_, decision)| decision).collect(),
            };
            return self.decide(decision, Some(read));
        };
        self.pinned.push(read);
        self.search.sources[read] = Some(source);
        self.search.readers[source].0.push(read);
        if self.search.rank.get(source) != Some(&None) {
            self.search.truncate_order(self.window_end[source] - 1);
        }
    }

    /// The ways to break a cycle: reordering concurrent writes, or else excluding the source of a pinned read. Also
    /// returns the read that is most likely at fault.
    fn reversals(&self, cycle: &[(usize, WaitReason)]) -> (Decision, Option<usize>) {
        let search = &self.search;
        let mut decision = search.reversals(cycle);
        decision.reversals.retain(|&reversal| {
            matches!(reversal, Reversal::Order(first, second) if search.inversion_us(first, second) == 0)
        });
        let mut suspect = None;
        for (&(step, _), &(other, _)) in cycle.iter().zip(cycle.iter().cycle().skip(1)) {
            // A step may wait for its source, and a write for a reader of the value that it replaces.
            let replaced = search.last_write[search.steps.all[step].key];
            let (read, source) = if search.sources[step] == Some(other) {
                (step, other)
            } else if search.steps.all[step].writes && search.sources[other] == Some(replaced) {
                (other, replaced)
            } else {
                continue;
            };
            suspect = suspect.max(Some((self.is_open[read], read)));
            if self.is_open[read] {
                decision
                    .reversals
                    .insert(0, Reversal::Source { read, source });
            }
        }
        (decision, suspect.map(|(_, read)| read))
    }

    /// Makes a decision. If none is possible, that is a dead end, for which the read `suspect` may be given up.
    fn decide(&mut self, decision: Decision, suspect: Option<usize>) {
        // The pins were chosen for an order that is about to change.
        while let Some(read) = self.pinned.pop() {
            self.forget_source(read);
        }
        if !self.search.decide(decision) {
            self.dead_ends += 1;
            if let Some(read) = suspect
                && self.dead_ends > MAX_DEAD_ENDS
            {
                self.give_up(read);
            }
        }
    }

    fn give_up(&mut self, read: usize) {
        self.forget_source(read);
        (self.is_open[read], self.guesses[read]) = (false, None);
    }

    fn forget_source(&mut self, read: usize) {
        if let Some(source) = self.search.sources[read].take() {
            let (readers, placed) = &mut self.search.readers[source];
            readers.retain(|&other| other != read);
            *placed = 0;
        }
    }
}
