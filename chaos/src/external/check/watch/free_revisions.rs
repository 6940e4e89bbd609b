//! The revisions at which a key can have been deleted without any response reporting it.

use std::collections::{BTreeMap, HashMap};

use super::feed::Feed;
use crate::workload::watch::{Delivery, Event};

/// A set of revisions, as the last revision of each maximal range by its first.
#[derive(Default)]
struct Ranges(BTreeMap<u64, u64>);

impl Ranges {
    fn insert(&mut self, mut first: u64, mut last: u64) {
        if first > last {
            return;
        }
        while let Some((&from, &to)) = self.0.range(..=last.saturating_add(1)).next_back()
            && to.saturating_add(1) >= first
        {
            self.0.remove(&from);
            (first, last) = (first.min(from), last.max(to));
        }
        self.0.insert(first, last);
    }

    fn around(&self, revision: u64) -> Option<(u64, u64)> {
        let (&first, &last) = self.0.range(..=revision).next_back()?;
        (revision <= last).then_some((first, last))
    }
}

#[derive(Default)]
pub(super) struct FreeRevisions<'a> {
    /// The revisions that are ruled out for all keys, and for single keys.
    taken: Ranges,
    taken_by_key: HashMap<&'a str, Ranges>,
}

impl<'a> FreeRevisions<'a> {
    /// Rules out the revisions of known changes, and those through which a read shows a key unchanged.
    pub fn new(feed: &'a Feed) -> FreeRevisions<'a> {
        let mut free = FreeRevisions::default();
        for &revision in feed.changes.keys() {
            free.taken.insert(revision, revision);
        }
        for (_, snapshot) in &feed.snapshots {
            for (revision, key, _) in &snapshot.events {
                free.taken_by_key
                    .entry(key)
                    .or_default()
                    .insert(*revision, snapshot.revision);
            }
        }
        free
    }

    /// Also rules out the revisions that a watch of the key went past.
    pub fn trust_watches(&mut self, feed: &'a Feed) {
        for (_, Delivery(watch, batch)) in &feed.deliveries {
            let taken = match &watch.key {
                Some(key) => self.taken_by_key.entry(key).or_default(),
                None => &mut self.taken,
            };
            if let Some(last) = batch.events.iter().map(Event::revision).max() {
                taken.insert(watch.from, last);
            }
        }
    }

    fn taken_around(&self, key: &str, revision: u64) -> Option<(u64, u64)> {
        self.taken
            .around(revision)
            .or_else(|| self.taken_by_key.get(key)?.around(revision))
    }

    /// The lowest free revision above `after`, up to `last`.
    pub fn lowest(&self, key: &str, mut after: u64, last: u64) -> Option<u64> {
        while after < last {
            match self.taken_around(key, after + 1) {
                Some((_, end)) => after = end,
                None => return Some(after + 1),
            }
        }
        None
    }

    /// The highest free revision above `after`, up to `last`.
    pub fn highest(&self, key: &str, after: u64, mut last: u64) -> Option<u64> {
        while after < last {
            match self.taken_around(key, last) {
                Some((start, _)) => last = start.saturating_sub(1),
                None => return Some(last),
            }
        }
        None
    }
}
