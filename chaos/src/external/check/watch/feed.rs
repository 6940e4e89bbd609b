//! The known part of a change feed, collected from a history.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::ops::Range;

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::{History, OpKind, Operation};
use paxosctl_text::sanitize;
use serde::Deserialize;
use serde_json::Value as Json;

use super::Witness;
use crate::workload::Outcome;
use crate::workload::interner::canonicalize;
use crate::workload::watch::{Delivery, Event, RecordedPoll, Snapshot};

/// A put or a deletion.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Change {
    pub key: String,
    /// Canonical JSON; `None` for a deletion.
    pub value: Option<String>,
}

impl Change {
    pub fn deletion(key: &str) -> Change {
        Change::new(key, &Json::Null)
    }

    pub fn new(key: &str, value: &Json) -> Change {
        Change {
            key: key.to_owned(),
            value: (!value.is_null()).then(|| canonicalize(value).to_string()),
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let key = sanitize(&self.key);
        match &self.value {
            Some(value) => write!(f, "put {key:.40} {:.40}", sanitize(value)),
            None => write!(f, "delete {key:.40}"),
        }
    }
}

/// An operation's statement that a change has a revision.
#[derive(Debug, Clone)]
pub(super) struct Report {
    pub revision: u64,
    pub change: Change,
    pub operation: u32,
    pub function: OpKind,
}

impl Report {
    pub fn is_ack(&self) -> bool {
        self.function == OpKind::Send
    }

    pub fn witness(&self) -> Witness {
        let text = match self.function {
            OpKind::Send => format!("{} → revision {}", self.change, self.revision),
            function => format!("{} → {self}", function.as_str()),
        };
        Witness {
            operation: self.operation,
            text,
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "revision {} ({})", self.revision, self.change)
    }
}

#[derive(Default)]
pub(super) struct Feed {
    /// The acknowledged writes that changed something, in call order.
    pub acks: Vec<Report>,
    /// The deliveries and the reads, in call order, each with its operation.
    pub deliveries: Vec<(u32, Delivery)>,
    pub snapshots: Vec<(u32, Snapshot)>,
    /// The first report of each revision. Acknowledgements take precedence.
    pub changes: BTreeMap<u64, Report>,
    /// For each revision that has one, a report that contradicts the first.
    pub conflicts: BTreeMap<u64, Report>,
    /// Number of changes in events and reads.
    pub observations: u64,
    /// The changes that no write explains.
    pub unexplained: Vec<Report>,
    /// The indeterminate writes of each change, in call order.
    pub indeterminate: BTreeMap<Change, Vec<u32>>,
    /// The acknowledged deletes that found nothing to delete, each with its key.
    pub empty_deletes: Vec<(u32, String)>,
    /// For each revision, the return time and the index of the first operation to report it.
    pub first_seen: BTreeMap<u64, (u64, u32)>,
    /// The operations of an imported history whose values are invalid.
    pub malformed: Vec<u32>,
    /// The revisions that are neither in conflict nor unexplained: all, and by key.
    certain: BTreeSet<u64>,
    certain_by_key: HashMap<String, BTreeSet<u64>>,
}

impl Feed {
    pub fn new(history: &History) -> Feed {
        let mut feed = Feed::default();
        let operations = (0..).zip(&history.operations);
        let (sends, others): (Vec<_>, Vec<_>) =
            operations.partition(|(_, it)| it.function == OpKind::Send);
        for (index, operation) in sends.into_iter().chain(others) {
            if feed.add(history, index, operation).is_none() {
                feed.malformed.push(index);
            }
        }
        feed.explain_changes(history);
        feed
    }

    /// The certain changes of a key, or of all keys, in a range of revisions.
    pub fn range(
        &self,
        key: Option<&str>,
        range: Range<u64>,
    ) -> impl DoubleEndedIterator<Item = &Report> {
        let revisions = key.map_or(Some(&self.certain), |key| self.certain_by_key.get(key));
        let revisions = revisions
            .filter(|_| !range.is_empty())
            .map(|all| all.range(range));
        revisions
            .into_iter()
            .flatten()
            .map(|revision| &self.changes[revision])
    }

    /// The indeterminate deletes of a key, in call order.
    pub fn indeterminate_deletes(&self, key: &str) -> &[u32] {
        self.indeterminate
            .get(&Change::deletion(key))
            .map_or(&[], Vec::as_slice)
    }

    /// The keys that have a certain change.
    pub fn keys(&self) -> BTreeSet<&str> {
        self.certain_by_key.keys().map(String::as_str).collect()
    }

    /// Returns `None` if the operation is malformed.
    fn add(&mut self, history: &History, index: u32, operation: &Operation) -> Option<()> {
        let [key, value] = [operation.key, operation.value].map(|id| history.values.json(id));
        let report = |revision: u64, key: &str, value: &Json| Report {
            revision,
            change: Change::new(key, value),
            operation: index,
            function: operation.function,
        };
        match (operation.function, operation.outcome) {
            (OpKind::Send, Outcome::Unknown) => {
                let change = Change::new(key.as_str()?, &value);
                self.indeterminate.entry(change).or_default().push(index);
            }
            (_, Outcome::Fail | Outcome::Unknown) => {}
            (OpKind::Send, _) => match <(Option<u64>, Json)>::deserialize(value).ok()? {
                (None, Json::Null) => self.empty_deletes.push((index, key.as_str()?.to_owned())),
                (revision, value) => {
                    let ack = report(revision?, key.as_str()?, &value);
                    self.acks.push(ack.clone());
                    self.add_report(operation, ack);
                }
            },
            (OpKind::Poll, _) => {
                for delivery in RecordedPoll::deserialize(value).ok()?.deliveries {
                    for event in &delivery.1.events {
                        if let Event::Change(revision, key, value) = event {
                            self.add_report(operation, report(*revision, key, value));
                        }
                    }
                    self.deliveries.push((index, delivery));
                }
            }
            _ => {
                let snapshot = Snapshot::deserialize(value).ok()?;
                for (revision, key, value) in &snapshot.events {
                    self.add_report(operation, report(*revision, key, value));
                }
                self.snapshots.push((index, snapshot));
            }
        }
        Some(())
    }

    fn add_report(&mut self, operation: &Operation, report: Report) {
        let seen = (operation.returned_us, report.operation);
        let first = self.first_seen.entry(report.revision).or_insert(seen);
        *first = seen.min(*first);
        let is_ack = report.is_ack();
        self.observations += u64::from(!is_ack);
        match self.changes.get(&report.revision) {
            None => {
                self.changes.insert(report.revision, report);
            }
            Some(first) if is_ack || first.change != report.change => {
                self.conflicts.entry(report.revision).or_insert(report);
            }
            Some(_) => {}
        }
    }

    /// Matches each change that was not acknowledged with an indeterminate write that was invoked before the change was seen.
    fn explain_changes(&mut self, history: &History) {
        let mut reports = Vec::from_iter(self.changes.values());
        reports.retain(|report| !self.conflicts.contains_key(&report.revision));
        reports.order_by(|report| self.first_seen[&report.revision]);
        let mut used: BTreeMap<&Change, usize> = BTreeMap::new();
        for report in reports {
            if !report.is_ack() {
                let (used, (seen_us, _)) = (
                    used.entry(&report.change).or_default(),
                    self.first_seen[&report.revision],
                );
                let write = self
                    .indeterminate
                    .get(&report.change)
                    .and_then(|it| it.get(*used));
                if write.is_none_or(|&it| history.operations[it as usize].called_us > seen_us) {
                    self.unexplained.push(report.clone());
                    continue;
                }
                *used += 1;
            }
            self.certain.insert(report.revision);
            let of_key = self.certain_by_key.entry(report.change.key.clone());
            of_key.or_default().insert(report.revision);
        }
    }
}
