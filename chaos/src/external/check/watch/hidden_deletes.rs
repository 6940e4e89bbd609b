//! Explains missing keys by *hidden deletes*: indeterminate deletes that took effect, but that no response reported.
//!
//! A hidden delete needs a free revision between the key's put and the observation, and an indeterminate delete that was
//! invoked in time. No two hidden deletes share either. Each step below fails only if every choice would:
//!
//! 1. Greedy interval stabbing finds the fewest deletes of each key.
//! 2. The key's indeterminate deletes are assigned in call order, which leaves the most time for each.
//! 3. A bipartite matching gives the deletes of all keys distinct revisions.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use paxosctl_judge::OrderBy;

use super::Context;
use super::feed::{Feed, Report};
use super::free_revisions::FreeRevisions;

/// An operation that found a key missing, although no known delete follows its put.
#[derive(Clone, Copy)]
pub(super) struct Absence<'a> {
    pub put: &'a Report,
    /// The highest revision that the delete can have.
    pub last: u64,
    pub operation: u32,
}

#[derive(Default)]
pub(super) struct Explanation<'a> {
    /// The key of each hidden delete, by revision.
    pub deletes: BTreeMap<u64, &'a str>,
    pub unexplained: Vec<Absence<'a>>,
}

/// A delete that no acknowledgement accounts for.
struct Delete<'a> {
    /// `None` if a response reported the delete.
    cause: Option<Absence<'a>>,
    key: &'a str,
    /// Its revision is above `after`, and at most `last`.
    after: u64,
    last: u64,
    /// The time by which it had taken effect.
    deadline_us: u64,
}

/// If revisions follow real time, `floor` gives the revision that had been reached before a time.
pub(super) fn explain<'a>(
    context: &Context,
    feed: &Feed,
    free: &FreeRevisions,
    absences: &[Absence<'a>],
    floor: Option<&dyn Fn(u64) -> u64>,
) -> Explanation<'a> {
    let mut explanation = Explanation::default();
    let mut by_key: BTreeMap<&str, Vec<Delete>> = BTreeMap::new();
    for &absence in absences {
        let (key, after) = (absence.put.change.key.as_str(), absence.put.revision);
        let deadline_us = context.workload.operation(absence.operation).returned_us;
        match free.highest(key, after, absence.last) {
            Some(last) => by_key.entry(key).or_default().push(Delete {
                cause: Some(absence),
                key,
                after,
                last,
                deadline_us,
            }),
            None => explanation.unexplained.push(absence),
        }
    }
    let mut hidden = Vec::new();
    for deletes in by_key.into_values() {
        hidden.extend(assign_operations(
            context,
            feed,
            fewest(deletes),
            floor,
            &mut explanation.unexplained,
        ));
    }
    // Later deletes choose first, so that revisions follow time where they can.
    hidden.order_by(|delete| Reverse(delete.deadline_us));
    let mut owners = BTreeMap::new();
    for (index, delete) in hidden.iter().enumerate() {
        if !assign_revision(index, &hidden, free, &mut owners) {
            explanation.unexplained.extend(delete.cause);
        }
    }
    explanation.deletes.extend(
        owners
            .into_iter()
            .map(|(revision, index)| (revision, hidden[index].key)),
    );
    explanation
}

/// Merges the deletes of one key that can have the same revision.
fn fewest(mut deletes: Vec<Delete>) -> Vec<Delete> {
    deletes.order_by(|delete| (delete.last, Reverse(delete.after)));
    deletes.dedup_by(|next, kept| {
        let is_merged = next.after < kept.last;
        if is_merged && next.after >= kept.after {
            kept.deadline_us = kept.deadline_us.min(next.deadline_us);
        }
        is_merged
    });
    deletes
}

/// Returns the hidden deletes of one key for which an indeterminate delete is left.
fn assign_operations<'a>(
    context: &Context,
    feed: &Feed,
    mut deletes: Vec<Delete<'a>>,
    floor: Option<&dyn Fn(u64) -> u64>,
    unexplained: &mut Vec<Absence<'a>>,
) -> Vec<Delete<'a>> {
    let key = deletes[0].key;
    let reported = feed
        .range(Some(key), 0..u64::MAX)
        .filter(|it| it.change.value.is_none() && !it.is_ack());
    deletes.extend(reported.map(|report| Delete {
        cause: None,
        key,
        after: 0,
        last: report.revision,
        deadline_us: feed.first_seen[&report.revision].0,
    }));
    deletes.order_by(|delete| floor.map_or(delete.deadline_us, |_| delete.last));
    let operations = feed.indeterminate_deletes(key).iter();
    let mut calls_us = operations
        .map(|&index| context.workload.operation(index).called_us)
        .peekable();
    let floor = |at_us| floor.map_or(0, |floor| floor(at_us));
    let mut hidden: Vec<Delete> = Vec::new();
    for delete in deletes {
        let called_us =
            calls_us.next_if(|&at_us| at_us <= delete.deadline_us && floor(at_us) < delete.last);
        match (called_us, delete.cause) {
            (Some(at_us), Some(_)) => hidden.push(Delete {
                after: delete.after.max(floor(at_us)),
                ..delete
            }),
            (Some(_), None) => {}
            (None, Some(cause)) => unexplained.push(cause),
            // A reported delete is certain, so it takes the operation of a hidden delete.
            (None, None) => unexplained.extend(hidden.pop().and_then(|it| it.cause)),
        }
    }
    hidden
}

/// Extends the matching `owners`, from revisions to deletes, by a shortest augmenting path. Returns whether there is one.
fn assign_revision(
    new: usize,
    deletes: &[Delete],
    free: &FreeRevisions,
    owners: &mut BTreeMap<u64, usize>,
) -> bool {
    // For each visited revision: the delete that wants it, and the revision that this delete would give up.
    let mut wanted_by: BTreeMap<u64, (usize, Option<u64>)> = BTreeMap::new();
    let mut queue = VecDeque::from([(new, None)]);
    while let Some((index, held)) = queue.pop_front() {
        let Delete {
            key,
            after,
            mut last,
            ..
        } = deletes[index];
        while let Some(revision) = free.highest(key, after, last) {
            last = revision - 1;
            if wanted_by.contains_key(&revision) {
                continue;
            }
            wanted_by.insert(revision, (index, held));
            if let Some(&owner) = owners.get(&revision) {
                queue.push_back((owner, Some(revision)));
                continue;
            }
            let path = std::iter::successors(Some(revision), |revision| wanted_by[revision].1);
            owners.extend(path.map(|revision| (revision, wanted_by[&revision].0)));
            return true;
        }
    }
    false
}
