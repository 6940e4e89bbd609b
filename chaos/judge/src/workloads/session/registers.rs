//! Session guarantees for registers, where a read shows only the newest write that it saw: its *source*.
//!
//! As for Terry et al., all servers order writes in the same way. A guarantee says which writes a read must have seen;
//! so these are no newer than its source, and the guarantee holds if all such constraints have no cycle. For the
//! guarantees about reads that takes linear time. Those about writes are decided by [`causal`]. If values repeat,
//! [`super::sources`] chooses the sources.

use super::budget::WorkBudget;
use super::causal::{self, ScanSize};
use super::graph::OrderGraph;
use super::sources::SourceSearch;
use super::steps::SessionSteps;
use super::{Guarantee, Requirement, search};
use crate::int_map::IntMap;

/// Cost of examining a step with maps and graphs, in budget units.
const STEP_WORK: usize = 4;

/// Each step's source, if known. Indexes after the steps stand for the initial value of each key.
pub(super) type Sources = [Option<usize>];

/// Whether the steps satisfy the demand; `None` if the budget runs out.
pub(super) fn satisfies(
    steps: &SessionSteps,
    demand: Requirement,
    scan: ScanSize,
    budget: &WorkBudget,
) -> Option<bool> {
    SourceSearch::new(steps, demand, scan, budget)?.has_solution()
}

/// Whether the steps satisfy the demand with these sources. A read without a source is unconstrained.
pub(super) fn satisfies_with(
    (steps, sources): (&SessionSteps, &Sources),
    demand: Requirement,
    scan: ScanSize,
    budget: &WorkBudget,
) -> Option<bool> {
    budget.spend(STEP_WORK * steps.all.len() + 100)?;
    let effective = effective_sources(steps, sources);
    match demand {
        Requirement::Guarantees(guarantees) => {
            satisfies_guarantees(steps, &effective, guarantees, scan, budget)
        }
        Requirement::Sequential => search::has_order(steps, &effective, budget),
    }
}

/// An indeterminate `cas` counts as having read its source only if its own write was read.
pub(super) fn effective_sources(steps: &SessionSteps, sources: &Sources) -> Vec<Option<usize>> {
    let mut effective = vec![None; sources.len()];
    for mut at in (0..sources.len()).filter(|&at| steps.all[at].is_acked) {
        while let (Some(None), Some(&Some(source))) = (effective.get(at), sources.get(at)) {
            effective[at] = Some(source);
            at = source;
        }
    }
    effective
}

fn satisfies_guarantees(
    steps: &SessionSteps,
    sources: &Sources,
    guarantees: &[Guarantee],
    scan: ScanSize,
    budget: &WorkBudget,
) -> Option<bool> {
    let has = |guarantee| guarantees.contains(&guarantee);
    let count = steps.all.len();
    // Edges lead from an older write to a newer write.
    let mut older = OrderGraph::new(count + steps.keys);
    // Each session's last write to each key, and last source read from it.
    let mut last: IntMap<_, (Option<usize>, Option<usize>)> = IntMap::default();
    for (at, step) in steps.all.iter().enumerate() {
        let (written, read) = last.entry((step.session, step.key)).or_default();
        if let Some(source) = sources[at] {
            let written = written.filter(|_| has(Guarantee::ReadYourWrites));
            let read = read
                .replace(source)
                .filter(|_| has(Guarantee::MonotonicReads));
            for known in written.into_iter().chain(read) {
                if known != source {
                    older.add_edge(known, source);
                }
            }
        }
        if step.writes {
            // Otherwise a session's first write could be ordered after its second.
            older.add_edge(written.replace(at).unwrap_or(count + step.key), at);
            if let Some(source) = sources[at] {
                older.add_edge(source, at);
            }
        }
    }
    drop(last);
    match guarantees
        .iter()
        .any(|guarantee| guarantee.constrains_writes())
    {
        true => causal::has_write_order((steps, sources), guarantees, older, scan, budget),
        false => Some(older.is_acyclic()),
    }
}
