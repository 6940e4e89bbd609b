//! `watch-order`: a watch delivers only the changes that it asked for, each once, in the order of their revisions.
//! `watch-gap`: no event overtakes a change. `watch-progress`: no progress notification does.

use std::collections::{HashMap, HashSet};

use paxosctl_text::{count, sanitize};

use super::feed::{Change, Feed};
use super::hidden_deletes::Absence;
use super::{Context, Witness, violate};
use crate::check::Findings;
use crate::saved::result::{CheckId, CheckResult};
use crate::workload::watch::{Delivery, Event, Watch};

/// An event, with the watch and the poll that delivered it.
#[derive(Clone, Copy)]
struct Arrival<'a> {
    operation: u32,
    watch: &'a Watch,
    event: &'a Event,
}

impl Arrival<'_> {
    fn event_text(self) -> String {
        match self.event {
            Event::Change(revision, key, value) => {
                format!("revision {revision} ({})", Change::new(key, value))
            }
            Event::Progress([revision]) => format!("progress up to revision {revision}"),
        }
    }

    fn witness(self) -> Witness {
        let text = format!("poll → {}", self.event_text());
        Witness {
            operation: self.operation,
            text,
        }
    }
}

/// The state of a watch across its polls.
struct WatchState<'a> {
    start: u64,
    last_change: Option<Arrival<'a>>,
}

impl WatchState<'_> {
    /// `a watch of k0 from revision 3 delivered revision 9 (put k0 7)`
    fn describe(&self, arrival: Arrival) -> String {
        let keys = arrival
            .watch
            .key
            .as_deref()
            .map_or("all keys".to_owned(), sanitize);
        format!(
            "a watch of {keys} from revision {} delivered {}",
            self.start,
            arrival.event_text()
        )
    }

    /// The reason that this change must not come next. A change that a progress notification overtook is left to `watch-progress`.
    fn disorder(&self, watch: &Watch, revision: u64, key: &str) -> Option<String> {
        match self.last_change.map(|last| last.event.revision()) {
            Some(last) if revision == last => Some(" twice".to_owned()),
            Some(last) if revision < last => Some(format!(" after revision {last}")),
            _ if revision < self.start => Some(", which precedes its start".to_owned()),
            _ if watch.key.as_ref().is_some_and(|own| own != key) => {
                Some(", a change of another key".to_owned())
            }
            _ => None,
        }
    }
}

/// `undelivered` are the missing keys whose deletes a watch must have gone past.
pub(super) fn check(context: &Context, feed: &Feed, undelivered: &[Absence]) -> [CheckResult; 3] {
    let mut order = Findings::new(context, CheckId::WatchOrder);
    let mut gaps = Findings::new(context, CheckId::WatchGap);
    let mut progress = Findings::new(context, CheckId::WatchProgress);
    let (mut watches, mut events, mut notifications) = (0, 0, 0);
    let compactions: Vec<u64> = feed
        .deliveries
        .iter()
        .filter_map(|(_, it)| it.1.compacted)
        .collect();
    let mut states: HashMap<u64, WatchState> = HashMap::new();
    for &(operation, Delivery(ref watch, ref batch)) in &feed.deliveries {
        let known = watch.id.and_then(|id| states.remove(&id));
        watches += u64::from(known.is_none());
        let mut state = known.unwrap_or(WatchState {
            start: watch.from,
            last_change: None,
        });
        let mut next = watch.from;
        for event in &batch.events {
            let arrival = Arrival {
                operation,
                watch,
                event,
            };
            let after = event.revision().saturating_add(1);
            let (findings, due) = match event {
                Event::Change(revision, key, _) => {
                    events += 1;
                    if let Some(problem) = state.disorder(watch, *revision, key) {
                        let shown = [arrival].into_iter().chain(state.last_change);
                        let shown: Vec<Witness> = shown.map(Arrival::witness).collect();
                        violate(
                            context,
                            &mut order,
                            state.describe(arrival) + &problem,
                            &shown,
                        );
                        continue;
                    }
                    state.last_change = Some(arrival);
                    (&mut gaps, next..*revision)
                }
                Event::Progress(_) => {
                    notifications += 1;
                    (&mut progress, next..after)
                }
            };
            let mut missed = feed.range(watch.key.as_deref(), due);
            if let Some(first) = missed.next() {
                let mut message = format!(
                    "{} without having delivered {first}",
                    state.describe(arrival)
                );
                if let Some(last) = missed.next_back() {
                    message += &format!(" through {last}");
                }
                if compactions.contains(&first.revision) {
                    message += &format!("; the feed was compacted at revision {}", first.revision);
                }
                violate(
                    context,
                    findings,
                    message,
                    &[arrival.witness(), first.witness()],
                );
            }
            next = next.max(after);
        }
        states.extend(watch.id.zip(Some(state)));
    }
    // Watches that are known to skip or reorder changes need no second, indirect report.
    if order.count() + gaps.count() + progress.count() == 0 {
        let mut reported = HashSet::new();
        for Absence {
            put,
            last,
            operation,
        } in undelivered
            .iter()
            .filter(|it| reported.insert(it.put.revision))
        {
            let message = format!(
                "a read at revision {last} lacks {put}, but the watches went on without delivering a delete"
            );
            violate(
                context,
                &mut gaps,
                message,
                &[Witness::of(context, *operation), put.witness()],
            );
        }
    }
    order.count_as(
        events,
        "event",
        "were repeated, out of order or not requested",
    );
    gaps.count_as(events, "event", "followed a gap");
    progress.count_as(notifications, "progress notification", "overtook an event");
    let summary = format!(
        "{}; watches opened: {watches}, ended by compaction: {}",
        count(events, "event"),
        compactions.len()
    );
    let finish = |findings: Findings, comparisons, summary, unit: &str| match comparisons {
        0 if findings.is_silent() => findings.skipped(&format!("no watch delivered {unit}")),
        _ => findings.finish(comparisons, summary),
    };
    let notified = count(notifications, "progress notification");
    [
        finish(order, events, count(events, "event"), "an event"),
        finish(gaps, events, summary, "an event"),
        finish(progress, notifications, notified, "a progress notification"),
    ]
}
