//! The `removals` check: an element of a set is present from its addition until its removal, and does not return.
//!
//! The other checks of a set rely on its only growing, so they get the history without the elements that may have been removed. Each of
//! those is checked here as a register of its own, which an addition sets and a removal clears. A read is legal if it reflects a change
//! that had been invoked, and that no acknowledged change had superseded (a regular register, Lamport 1986). For an element with one
//! addition and one removal, as loads generate them, linearizability is decided exactly: reads then also show when a change took effect.

use std::collections::{BTreeMap, HashMap};

use paxosctl_text::count;

use super::checked::Checked;
use super::context::Context;
use super::divergence;
use super::final_read_quorum::FinalReadQuorum;
use super::history::{History, NEVER, Operation};
use super::op_findings::OpFindings;
use super::workload::{OpKind, Outcome};
use crate::interner::ValueId;

/// When a change supersedes an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    RealTime,
    /// Only within a session: elsewhere, a removal may reach a replica before the addition does.
    Session,
}

/// An element that may have been removed. Failed changes are left out.
#[derive(Debug, Default)]
struct Element {
    adds: Vec<u32>,
    removals: Vec<u32>,
    /// The reads that returned the element, ascending.
    shown_by: Vec<u32>,
}

/// The completion time and the index of an operation that proves a change to have taken effect.
type Proof = (u64, u32);
const NO_PROOF: Proof = (NEVER, 0);

/// The reads that a change can explain: those that end at or after `from_us`, and begin no later than `superseded`.
#[derive(Debug, Clone, Copy)]
struct Window {
    from_us: u64,
    superseded: Proof,
}

/// A read that no change explains, and the operation that contradicts it.
struct Anomaly {
    read: u32,
    is_present: bool,
    proof: Option<u32>,
}

/// Runs `checks` on the elements that were never removed, and adds the check of the others.
pub(super) fn check_beside(
    context: &Context,
    order: Order,
    checks: impl FnOnce(&Context) -> Vec<Checked>,
) -> Vec<Checked> {
    if !context
        .history
        .operations
        .iter()
        .any(|op| context.is_removal(op))
    {
        return checks(context);
    }
    let (elements, kept) = split(context);
    let mut checks = checks(&context.with_history(&kept));
    if !kept.operations.iter().any(|op| op.function == OpKind::Add) {
        checks.retain(|check| !check.violations.is_empty());
    }
    let is_silent = checks.iter().all(|check| check.violations.is_empty());
    checks.push(check(context, order, &elements, is_silent));
    checks
}

/// The elements that may have been removed, each with its key and value, and the history without them. Operations keep their indexes.
fn split(context: &Context) -> (Vec<(ValueId, ValueId, Element)>, History) {
    let mut elements = Vec::new();
    let mut index_of = HashMap::new();
    for op in &context.history.operations {
        if context.is_removal(op) && op.outcome != Outcome::Fail {
            index_of.entry((op.key, op.value)).or_insert_with(|| {
                elements.push((op.key, op.value, Element::default()));
                elements.len() - 1
            });
        }
    }
    let (mut kept, mut list) = (context.history.clone(), Vec::new());
    for (index, op) in (0..).zip(&mut kept.operations) {
        if op.function == OpKind::Read {
            list.clear();
            for &value in context.elements(op.value) {
                match index_of.get(&(op.key, value)) {
                    Some(&element) => elements[element].2.shown_by.push(index),
                    None => list.push(value),
                }
            }
            if list.len() < context.elements(op.value).len() {
                op.value = kept.values.items(&list);
            }
            continue;
        }
        let element = index_of
            .get(&(op.key, op.value))
            .map(|&it| &mut elements[it].2);
        match (element, context.is_removal(op)) {
            (None, false) => continue,
            (Some(element), true) if op.outcome != Outcome::Fail => element.removals.push(index),
            (Some(element), false) if op.outcome != Outcome::Fail => element.adds.push(index),
            _ => {}
        }
        // No check draws a conclusion from a failed read.
        (op.function, op.outcome, op.value) = (OpKind::Read, Outcome::Fail, ValueId::NOTHING);
    }
    (elements, kept)
}

fn check(
    context: &Context,
    order: Order,
    elements: &[(ValueId, ValueId, Element)],
    compares_replicas: bool,
) -> Checked {
    let mut findings = OpFindings::new("removals");
    // By key, the reads that must be up to date, in call order.
    let mut current_reads: BTreeMap<ValueId, Vec<u32>> = BTreeMap::new();
    for (index, op) in (0..).zip(&context.history.operations) {
        let is_list = op.value.is_null() || context.history.values.list(op.value).is_some();
        if op.function == OpKind::Read && op.is_ok() && is_list && is_current(context, op) {
            current_reads.entry(op.key).or_default().push(index);
        }
    }
    for reads in current_reads.values_mut() {
        reads.sort_by_key(|&read| context.operation(read).called_us);
    }
    let mut quorum = FinalReadQuorum::of(context);
    let mut compared = 0;
    for (key, value, element) in elements {
        let reads = current_reads.get(key).map_or(&[][..], Vec::as_slice);
        let timeline = Timeline::new(context, order, element, reads);
        compared += u64::from(timeline.is_read_after_removal());
        let Some(Anomaly {
            read,
            is_present,
            proof,
        }) = timeline.anomaly()
        else {
            continue;
        };
        let needs_quorum = proof.filter(|_| !context.is_linearizable());
        if needs_quorum.is_some_and(|change| !quorum.confirm_lost(context, *key, change)) {
            continue;
        }
        let operations = Vec::from_iter([read].into_iter().chain(proof));
        findings.violate(&operations, || {
            let problem = match (is_present, proof) {
                (true, Some(_)) => "returned after its removal",
                (true, None) => "was read before it was added",
                (false, _) => "is missing while it must be present",
            };
            let proof = proof.map(|it| format!("{}; then ", context.describe_op_at(it)));
            let (value, read) = (context.format_value(*value), context.describe_op_at(read));
            let message = format!(
                "element {value} {problem}: {}{read}",
                proof.unwrap_or_default()
            );
            context.violation(message, &operations)
        });
    }
    quorum.report_unconfirmed(context, &mut findings);
    let removed = elements.len() as u64;
    findings.count_as(removed, "removed element", "returned, or vanished early");
    if compares_replicas && findings.is_silent() && !context.is_linearizable() {
        compared += divergence::check(context, &mut findings);
    }
    let findings = findings.finish(count(removed, "removed element"));
    findings.or_skipped(compared, "no read had to reflect a removal")
}

fn is_current(context: &Context, read: &Operation) -> bool {
    context.is_linearizable() || context.shows_final_state(read)
}

/// The periods in which reads may show or lack one element.
struct Timeline<'a> {
    context: &'a Context<'a>,
    element: &'a Element,
    /// The reads that must be up to date, in call order.
    reads: &'a [u32],
    present: Vec<Window>,
    /// The first is that of the initial state.
    absent: Vec<Window>,
}

impl<'a> Timeline<'a> {
    fn new(context: &'a Context<'a>, order: Order, element: &'a Element, reads: &'a [u32]) -> Self {
        let first_ack = |changes: &[u32], after: Option<u32>| {
            let supersedes = |later: &u32| {
                let session = |index| context.history.session(index);
                context.operation(*later).is_ok()
                    && after.is_none_or(|earlier| {
                        context.operation(earlier).latest_us() < context.operation(*later).called_us
                            && (order == Order::RealTime
                                || session(earlier).is_some_and(|it| Some(it) == session(*later)))
                    })
            };
            let acks = changes.iter().copied().filter(supersedes);
            acks.map(|it| (context.operation(it).returned_us, it))
                .min()
                .unwrap_or(NO_PROOF)
        };
        let window = |change: Option<u32>, opposite: &[u32]| Window {
            from_us: change.map_or(0, |it| context.operation(it).called_us),
            superseded: first_ack(opposite, change),
        };
        let Element { adds, removals, .. } = element;
        let clearings = [None].into_iter().chain(removals.iter().copied().map(Some));
        let mut timeline = Timeline {
            context,
            element,
            reads,
            present: adds.iter().map(|&it| window(Some(it), removals)).collect(),
            absent: clearings.map(|it| window(it, adds)).collect(),
        };
        if let (&[add], &[removal], true) = (&adds[..], &removals[..], context.is_linearizable()) {
            timeline.narrow_by_reads(add, removal);
        }
        timeline
    }

    /// The reads that lack the element, among those that began after `after_us` and no later than `until_us`.
    fn misses(&self, after_us: u64, until_us: u64) -> impl Iterator<Item = (u32, &Operation)> {
        let first = self
            .reads
            .partition_point(|&it| self.context.operation(it).called_us <= after_us);
        let reads = self.reads[first..]
            .iter()
            .map(|&it| (it, self.context.operation(it)));
        reads
            .take_while(move |(_, read)| read.called_us <= until_us)
            .filter(|(index, _)| self.element.shown_by.binary_search(index).is_err())
    }

    /// Narrows the windows of the only addition and the only removal by what the reads prove.
    fn narrow_by_reads(&mut self, add: u32, removal_index: u32) {
        let context = self.context;
        let removal = context.operation(removal_index);
        let sightings = self
            .element
            .shown_by
            .iter()
            .map(|&it| (it, context.operation(it)));
        let proofs = sightings
            .clone()
            .map(|(index, read)| (read.returned_us, index));
        let added = proofs.fold(self.absent[0].superseded, Proof::min);
        let last_present_us = sightings
            .map(|(_, read)| read.called_us)
            .fold(context.operation(add).called_us, u64::max);
        let mut removed = match removal.is_ok() && added.0 < removal.called_us {
            true => (removal.returned_us, removal_index),
            false => NO_PROOF,
        };
        for (index, read) in self.misses(added.0, last_present_us) {
            if read.returned_us >= removal.called_us {
                removed = removed.min((read.returned_us, index));
            }
        }
        (self.absent[0].superseded, self.present[0].superseded) = (added, removed);
        if removal.latest_us() < last_present_us {
            // The removal can only have preceded the addition.
            self.absent[1].superseded = added;
        }
    }

    fn is_read_after_removal(&self) -> bool {
        let last_us = self
            .reads
            .last()
            .map_or(0, |&it| self.context.operation(it).called_us);
        self.present.iter().any(|it| it.superseded.0 < last_us)
    }

    fn anomaly(&self) -> Option<Anomaly> {
        let examine = |index: u32, is_present: bool| {
            let read = self.context.operation(index);
            let windows = if is_present {
                &self.present
            } else {
                &self.absent
            };
            let begun = windows.iter().filter(|it| it.from_us <= read.returned_us);
            let last = begun.map(|it| it.superseded).max();
            let is_stale =
                |(at_us, _): Proof| at_us < read.called_us && is_current(self.context, read);
            last.is_none_or(is_stale).then(|| Anomaly {
                read: index,
                is_present,
                proof: last.map(|(_, proof)| proof),
            })
        };
        // From a removal that nothing supersedes on, every absence is legal.
        let lasting = self.absent.iter().filter(|it| it.superseded.0 == NEVER);
        let legal_us = lasting.map(|it| it.from_us).min().unwrap_or(NEVER);
        let mut misses = self.misses(self.absent[0].superseded.0, legal_us);
        let mut sightings = self.element.shown_by.iter();
        sightings
            .find_map(|&read| examine(read, true))
            .or_else(|| misses.find_map(|(read, _)| examine(read, false)))
    }
}
