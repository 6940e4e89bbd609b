//! All reads see writes to several keys in one order: none sees x without y where another sees y without x
//! (Jepsen's `long-fork` checker; what parallel snapshot isolation allows and snapshot isolation does not).
//!
//! Each key is written once, so the reads of the same keys must contain each other. Sorted by how much they
//! found, it is enough to compare neighbours. Where the history has the writes, nothing else is read than they wrote.

use std::collections::{BTreeMap, HashMap};

use paxosctl_text::count;

use crate::OrderBy;
use crate::numbers::ByNumber;
use crate::operations::checked::Checked;
use crate::operations::context::Context;
use crate::operations::findings::Findings;
use crate::operations::workload::Outcome;
use crate::values::Datum;

/// A read, and what it found by key.
type Read = (u32, Vec<(Datum, Datum)>);

/// By key and value, when it was called that wrote it.
type Written = HashMap<(Datum, Datum), u64>;

/// `group`: how many keys each read must have.
pub(super) fn checks(context: &Context, group: Option<usize>) -> Vec<Checked> {
    let mut findings = Findings::new("long-fork");
    let mut invented = Findings::new("invented");
    let mut reads = 0;
    for places in context.by_key() {
        reads += one(context, &places, group, (&mut findings, &mut invented));
    }
    if reads == 0 {
        findings.undecided("no transaction only reads".to_owned());
    }
    let evidence = count(reads, "read");
    [findings, invented]
        .map(|found| Checked::new(found.finish(evidence.clone()), reads))
        .into()
}

/// The transactions that name the same key of their own, or none. Returns how many only read.
fn one(
    context: &Context,
    places: &[u32],
    group: Option<usize>,
    (findings, invented): (&mut Findings, &mut Findings),
) -> u64 {
    let mut groups: BTreeMap<Vec<Datum>, Vec<Read>> = BTreeMap::new();
    let mut written_by: ByNumber<Datum, u32> = ByNumber::default();
    let mut written = Written::new();
    let mut reads = 0;
    for &place in places {
        let operation = context.operation(place);
        let steps = steps(context, operation.value);
        if operation.outcome == Outcome::Fail {
            continue;
        }
        for &(_, key, value) in steps.iter().filter(|(reads, ..)| !reads) {
            written.entry((key, value)).or_insert(operation.called_us);
        }
        if let [(false, key, _)] = steps[..]
            && let Some(before) = written_by.insert(key, place)
        {
            findings.undecided(format!(
                "{} was written twice, so the order of its values cannot be told: {}; {}",
                context.shown(key),
                context.told_at(before),
                context.told(operation)
            ));
        }
        let is_read = !steps.is_empty() && steps.iter().all(|&(reads, ..)| reads);
        if !operation.is_ok() || !is_read {
            continue;
        }
        reads += 1;
        if group.is_some_and(|group| group != steps.len()) {
            findings.undecided(format!(
                "{} does not read the {} of --group-size",
                context.told(operation),
                count(group.unwrap_or_default() as u64, "key"),
            ));
            continue;
        }
        let found = steps.into_iter().map(|(_, key, value)| (key, value));
        let mut found: Vec<(Datum, Datum)> = found.collect();
        found.sort_unstable();
        let keys = found.iter().map(|&(key, _)| key).collect();
        groups.entry(keys).or_default().push((place, found));
    }
    for reads in groups.values_mut() {
        let there = |read: &Read| {
            read.1
                .iter()
                .filter(|(_, value)| !value.is_nothing())
                .count()
        };
        reads.order_by(there);
        for pair in reads.windows(2) {
            compare(context, &pair[0], &pair[1], findings);
        }
        for read in reads.iter().filter(|_| !written.is_empty()) {
            unwritten(context, read, &written, invented);
        }
    }
    reads
}

/// A read found what nobody had written by then.
fn unwritten(context: &Context, read: &Read, written: &Written, invented: &mut Findings) {
    let operation = context.operation(read.0);
    let is_unknown = |found: &&(Datum, Datum)| {
        let called_us = written.get(*found);
        !found.1.is_nothing() && called_us.is_none_or(|&us| us > operation.returned_us)
    };
    if let Some(&(key, value)) = read.1.iter().find(is_unknown) {
        invented.violate(|| {
            let (key, value, read_back) = (
                context.shown(key),
                context.shown(value),
                context.told(operation),
            );
            let message =
                format!("{key} was read as {value}, and nobody had written that: {read_back}");
            context.violation(message, &[read.0])
        });
    }
}

/// The steps of a transaction: whether each reads, its key and its value.
fn steps(context: &Context, value: Datum) -> Vec<(bool, Datum, Datum)> {
    let values = &context.history.values;
    let steps = values.list(value).unwrap_or_default().iter();
    let step = |&step: &Datum| {
        let &[does, key, value] = values.list(step)? else {
            return None;
        };
        let does = values.json(does);
        Some((does == ":r" || does == "r", key, value))
    };
    steps.map(step).collect::<Option<_>>().unwrap_or_default()
}

/// `more` found at least as many keys written as `less`.
fn compare(context: &Context, less: &Read, more: &Read, findings: &mut Findings) {
    let pairs = || less.1.iter().zip(&more.1);
    let told = |read: &Read| context.told_at(read.0);
    let is_other = |(one, other): &(&(Datum, Datum), &(Datum, Datum))| {
        one.1 != other.1 && !one.1.is_nothing() && !other.1.is_nothing()
    };
    if let Some((&(key, _), _)) = pairs().find(is_other) {
        findings.undecided(format!(
            "{} had two values, so their order cannot be told: {}; {}",
            context.shown(key),
            told(less),
            told(more)
        ));
        return;
    }
    let only =
        |one: &(Datum, Datum), other: &(Datum, Datum)| !one.1.is_nothing() && other.1.is_nothing();
    let in_less = pairs().find(|(one, other)| only(one, other));
    let in_more = pairs().find(|(one, other)| only(other, one));
    if let (Some((&(x, _), _)), Some((&(y, _), _))) = (in_less, in_more) {
        findings.violate(|| {
            let (x, y) = (context.shown(x), context.shown(y));
            context.violation(
                format!(
                    "one read saw {x} without {y}, another {y} without {x}: {}; {}",
                    told(less),
                    told(more)
                ),
                &[more.0, less.0],
            )
        });
    }
}
