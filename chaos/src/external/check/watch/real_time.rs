//! `linearizable`: reads, writes and deletes take effect in the order of their revisions, each between its call and its
//! return. A change has also taken effect once a watch has delivered it.
//!
//! Revisions give the order, so there is no search. The *floor* at a time is the highest change that some earlier response
//! reflects. A read must not be below the floor at its call, and a write must be above it. A delete that found nothing has no
//! revision. It is placed at the first state from the floor on in which its key is absent, which constrains the rest least.
//!
//! Hidden deletes take two passes. The first allows one wherever it is possible, so all its anomalies are real. The
//! second verifies one placement of them, which proves the history linearizable. If only that fails, the check is undecided.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::OrderBy;
use paxosctl_text::count;

use super::feed::{Change, Feed};
use super::free_revisions::FreeRevisions;
use super::hidden_deletes::{self, Absence};
use super::{Context, Witness, violate};
use crate::check::Findings;
use crate::saved::result::{CheckId, CheckResult, ReasonCode};

/// `absences` are the keys that reads found missing.
pub(super) fn check(
    context: &Context,
    feed: &Feed,
    free: &FreeRevisions,
    absences: &[Absence],
) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Linearizable);
    let mut pass = Pass::run(context, feed, &BTreeMap::new(), Some(free));
    if pass.anomalies.is_empty() {
        let capped = absences.iter().map(|it| Absence {
            last: pass.ceiling(it.operation).min(it.last),
            ..*it
        });
        let all = Vec::from_iter(capped.chain(pass.absences.iter().copied()));
        let found = hidden_deletes::explain(
            context,
            feed,
            free,
            &all,
            Some(&|at_us| pass.floor(at_us).0),
        );
        let is_served = |it: &Absence| {
            found
                .deletes
                .range(it.put.revision..=it.last)
                .any(|(_, key)| *key == it.put.change.key)
        };
        if !found.unexplained.is_empty() {
            found.unexplained.iter().for_each(|it| pass.reject(it));
        } else if !absences.iter().all(is_served)
            || !Pass::run(context, feed, &found.deletes, None)
                .anomalies
                .is_empty()
        {
            findings.undecided(ReasonCode::AmbiguousHistory, "the order of concurrent indeterminate deletes is unknown; a watch of all keys would show it".to_owned());
        }
    }
    for (message, operations) in pass.anomalies {
        let witnesses = operations
            .into_iter()
            .map(|index| Witness::of(context, index));
        violate(context, &mut findings, message, &Vec::from_iter(witnesses));
    }
    findings.count_as(None, "operation", "contradicted the order of the revisions");
    let summary = format!(
        "{}, and {} of a missing key",
        count(feed.snapshots.len() as u64, "read"),
        count(feed.empty_deletes.len() as u64, "delete")
    );
    findings.finish(pass.comparisons, summary)
}

/// What a response says about the state.
enum Response<'a> {
    /// The change with this revision has taken effect.
    Change(u64),
    Read(u64),
    EmptyDelete(&'a str),
}

/// One sweep over the responses, in the order of their return.
struct Pass<'a> {
    context: &'a Context<'a>,
    feed: &'a Feed,
    /// The operation that made each change, by revision.
    writes: BTreeMap<u64, u32>,
    /// The key and the revision of each delete.
    deletes: BTreeSet<(&'a str, u64)>,
    /// Each rise of the floor: its time, its revision, and the operation that showed it.
    floors: Vec<(u64, u64, u32)>,
    /// By call time, the highest revision that can have been reached before that call and all later calls.
    ceilings: Vec<(u64, u64)>,
    /// The deletes that found nothing, and need a hidden delete.
    absences: Vec<Absence<'a>>,
    /// Each message with its operations, of which the first is wrong.
    anomalies: Vec<(String, Vec<u32>)>,
    comparisons: u64,
}

impl<'a> Pass<'a> {
    /// `hidden` are the hidden deletes that are assumed. Further deletes may be at any of the `free` revisions.
    fn run(
        context: &'a Context,
        feed: &'a Feed,
        hidden: &BTreeMap<u64, &'a str>,
        free: Option<&FreeRevisions>,
    ) -> Pass<'a> {
        let deletes = feed
            .changes
            .values()
            .filter(|it| it.change.value.is_none())
            .map(|it| (it.change.key.as_str(), it.revision));
        let mut pass = Pass {
            context,
            feed,
            writes: writes(feed, hidden),
            deletes: deletes
                .chain(hidden.iter().map(|(revision, key)| (*key, *revision)))
                .collect(),
            floors: Vec::new(),
            ceilings: Vec::new(),
            absences: Vec::new(),
            anomalies: Vec::new(),
            comparisons: 0,
        };
        pass.find_ceilings();
        let changes = feed
            .first_seen
            .iter()
            .map(|(revision, (_, index))| (*index, Response::Change(*revision)));
        let reads = feed
            .snapshots
            .iter()
            .map(|(index, it)| (*index, Response::Read(it.revision)));
        let empty = feed
            .empty_deletes
            .iter()
            .map(|(index, key)| (*index, Response::EmptyDelete(key)));
        let mut responses = Vec::from_iter(changes.chain(reads).chain(empty));
        responses.order_by(|(index, _)| pass.returned_us(*index));
        for (index, response) in responses {
            let reached = match response {
                Response::Change(revision) => Some(revision),
                Response::Read(revision) => pass
                    .writes
                    .range(..=revision)
                    .next_back()
                    .map(|(at, _)| *at),
                Response::EmptyDelete(key) => pass.place_empty_delete(index, key, free),
            };
            if let Some(revision) =
                reached.filter(|it| *it > pass.floors.last().map_or(0, |last| last.1))
            {
                pass.floors.push((pass.returned_us(index), revision, index));
            }
        }
        pass.check_reads();
        pass.check_writes();
        pass
    }

    fn called_us(&self, index: u32) -> u64 {
        self.context.workload.operation(index).called_us
    }

    fn returned_us(&self, index: u32) -> u64 {
        self.context.workload.operation(index).returned_us
    }

    /// The floor at this time, and the operation that showed it.
    fn floor(&self, at_us: u64) -> (u64, Option<u32>) {
        let earlier = &self.floors[..self.floors.partition_point(|it| it.0 < at_us)];
        earlier.last().map_or((0, None), |it| (it.1, Some(it.2)))
    }

    fn find_ceilings(&mut self) {
        let writes = self
            .writes
            .iter()
            .map(|(revision, index)| (*index, revision.saturating_sub(1)));
        let reads = self
            .feed
            .snapshots
            .iter()
            .map(|(index, it)| (*index, it.revision));
        self.ceilings = writes
            .chain(reads)
            .map(|(index, last)| (self.called_us(index), last))
            .collect();
        self.ceilings.sort_unstable();
        let mut lowest = u64::MAX;
        for (_, last) in self.ceilings.iter_mut().rev() {
            lowest = lowest.min(*last);
            *last = lowest;
        }
    }

    /// The highest revision that can have been reached when this operation returned.
    fn ceiling(&self, index: u32) -> u64 {
        let next = self
            .ceilings
            .partition_point(|it| it.0 <= self.returned_us(index));
        self.ceilings.get(next).map_or(u64::MAX, |it| it.1)
    }

    /// The lowest revision that a delete of this key must have seen to find nothing, if the floor does not suffice.
    fn place_empty_delete(
        &mut self,
        index: u32,
        key: &'a str,
        free: Option<&FreeRevisions>,
    ) -> Option<u64> {
        let (floor, _) = self.floor(self.called_us(index));
        let put = self
            .feed
            .range(Some(key), 0..floor.saturating_add(1))
            .next_back()?;
        self.comparisons += 1;
        let last = self.ceiling(index).max(floor);
        let known = self
            .deletes
            .range((key, put.revision)..=(key, last))
            .next()
            .map(|it| it.1);
        let first_attempt = self.feed.indeterminate_deletes(key).first();
        let is_attempted =
            first_attempt.is_some_and(|it| self.called_us(*it) <= self.returned_us(index));
        let hidden = free
            .filter(|_| is_attempted)
            .and_then(|it| it.lowest(key, put.revision, known.unwrap_or(last)));
        let absence = Absence {
            put,
            last,
            operation: index,
        };
        match (known, hidden) {
            (None, None) => self.reject(&absence),
            (None, Some(_)) => self.absences.push(absence),
            (Some(_), _) => {}
        }
        hidden.or(known)
    }

    fn reject(&mut self, Absence { put, operation, .. }: &Absence) {
        let message =
            format!("a key was found missing, but no delete can have followed {put} by then");
        self.anomalies
            .push((message, vec![*operation, put.operation]));
    }

    fn check_reads(&mut self) {
        for (index, snapshot) in &self.feed.snapshots {
            let (revision, (floor, shown_by)) =
                (snapshot.revision, self.floor(self.called_us(*index)));
            self.comparisons += u64::from(shown_by.is_some());
            if let Some(earlier) = shown_by.filter(|_| floor > revision) {
                let message = format!(
                    "stale read: a read is at revision {revision}, but began after revision {floor} was seen"
                );
                self.anomalies.push((message, vec![*index, earlier]));
            } else if let Some((later, ..)) = snapshot.events.iter().find(|it| it.0 > revision) {
                let message = format!(
                    "a read at revision {revision} contains {}",
                    self.feed.changes[later]
                );
                self.anomalies.push((message, vec![*index]));
            }
        }
    }

    fn check_writes(&mut self) {
        for (&revision, &index) in &self.writes {
            if let (floor, Some(earlier)) = self.floor(self.called_us(index))
                && floor >= revision
            {
                let message = format!(
                    "a write has revision {revision}, but began after revision {floor} was seen"
                );
                self.anomalies.push((message, vec![index, earlier]));
            }
        }
    }
}

/// The operation that made each change. Equal indeterminate writes take effect in call order.
fn writes(feed: &Feed, hidden: &BTreeMap<u64, &str>) -> BTreeMap<u64, u32> {
    let reported = feed
        .changes
        .values()
        .filter(|it| !it.is_ack())
        .map(|it| (it.revision, it.change.clone()));
    let hidden = hidden
        .iter()
        .map(|(revision, key)| (*revision, Change::deletion(key)));
    let mut unused = BTreeMap::from_iter(
        feed.indeterminate
            .iter()
            .map(|(change, all)| (change, all.iter())),
    );
    let unacknowledged = BTreeMap::from_iter(reported.chain(hidden)).into_iter();
    let unacknowledged = unacknowledged
        .filter_map(|(revision, change)| Some((revision, *unused.get_mut(&change)?.next()?)));
    feed.acks
        .iter()
        .map(|ack| (ack.revision, ack.operation))
        .chain(unacknowledged)
        .collect()
}
