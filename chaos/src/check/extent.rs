//! Accumulates the times, servers and faults of a check's violations.

use std::collections::BTreeSet;

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::Amount;
use paxosctl_text::sanitize;

use crate::saved::history::{Injection, IntervalIndex};
use crate::saved::result::{Damage, OperationRow};

/// What a check's violations have touched so far.
#[derive(Clone)]
pub(crate) struct Extent<'c> {
    injections: &'c [Injection<'c>],
    /// Whether the affected operations are acknowledged writes, and the times those of their acknowledgements.
    pub acknowledged: bool,
    /// The first and the last time of an affected operation or event.
    span_us: Option<(u64, u64)>,
    /// For each violation, the interval from its first to its last relevant operation.
    intervals_us: Vec<(u64, u64)>,
    /// The interval that ends first: that of the first bad observation.
    first_us: Option<(u64, u64)>,
    /// The earliest time at which a violation is known to have been observable.
    observed_us: Option<u64>,
    /// As `first_us`, in the lines of an imported history.
    first_lines: Option<(u64, u64)>,
    servers: BTreeSet<String>,
    /// In an imported history, the lines of the relevant operations.
    pub lines: Vec<u64>,
    pub first_wrong_response: Option<OperationRow>,
}

impl<'c> Extent<'c> {
    pub fn new(injections: &'c [Injection<'c>]) -> Extent<'c> {
        Extent {
            injections,
            acknowledged: false,
            span_us: None,
            intervals_us: Vec::new(),
            first_us: None,
            observed_us: None,
            first_lines: None,
            servers: BTreeSet::new(),
            lines: Vec::new(),
            first_wrong_response: None,
        }
    }

    /// Records the time of something affected, and an interval in which faults are relevant to it.
    pub fn add(&mut self, at_us: Option<u64>, interval_us: Option<(u64, u64)>) {
        if let Some(at_us) = at_us {
            let (from_us, to_us) = self.span_us.unwrap_or((at_us, at_us));
            self.span_us = Some((from_us.min(at_us), to_us.max(at_us)));
        }
        self.first_us = first_to_end(self.first_us, interval_us);
        match (interval_us, self.intervals_us.last_mut()) {
            (None, _) => {}
            // Successive violations mostly overlap: all lost writes extend to the final read.
            (Some(next), Some(last)) if overlap(next, *last) => {
                *last = (last.0.min(next.0), last.1.max(next.1));
            }
            (Some(next), _) => self.intervals_us.push(next),
        }
    }

    /// Records a time by which a violation had been observed, if that is not the end of its interval.
    pub fn observe(&mut self, at_us: u64) {
        self.observed_us = Some(
            self.observed_us
                .map_or(at_us, |first_us| first_us.min(at_us)),
        );
    }

    /// Adds the times and servers of further violations.
    pub fn absorb(&mut self, other: &Extent) {
        if let Some((from_us, to_us)) = other.span_us {
            self.add(Some(from_us), None);
            self.add(Some(to_us), None);
        }
        self.intervals_us.extend(&other.intervals_us);
        self.first_us = first_to_end(self.first_us, other.first_us);
        if let Some(at_us) = other.observed_us {
            self.observe(at_us);
        }
        self.servers.extend(other.servers.iter().cloned());
    }

    /// Records the first and the last relevant line of a violation.
    pub fn add_line_range(&mut self, lines: (u64, u64)) {
        self.lines.extend([lines.0, lines.1]);
        self.first_lines = first_to_end(self.first_lines, Some(lines));
    }

    pub fn add_server(&mut self, server: &str) {
        if !self.servers.contains(server) {
            self.servers.insert(server.to_owned());
        }
    }

    /// Violations without a time, such as a latency percentile, concern the whole run and all its faults.
    pub fn into_damage(self, amount: &Amount) -> Damage {
        let mut damage = Damage::new(amount);
        damage.acknowledged = self.acknowledged;
        (damage.from_us, damage.to_us) = self.span_us.unzip();
        damage.observed_us = self.intervals_us.iter().map(|&(_, to_us)| to_us).max();
        damage.first_observed_us = self.observed_us.or(self.first_us.map(|(_, to_us)| to_us));
        damage.servers = self.servers.iter().map(|name| sanitize(name)).collect();
        damage.servers.order_by(String::len);
        damage.add_lines(self.lines);
        damage.first_wrong_response = self.first_wrong_response;
        damage.first_violation_lines = self.first_lines;
        let is_timeless = self.intervals_us.is_empty();
        let intervals_us = IntervalIndex::new(self.intervals_us, |&interval_us| interval_us);
        let is_relevant =
            |(from_us, to_us)| is_timeless || !intervals_us.candidates(from_us, to_us).is_empty();
        damage.faults = describe(self.injections.iter(), is_relevant);
        if let Some(first_us) = self.first_us
            && faults_between(self.injections, first_us).is_empty()
        {
            let is_earlier = |(begun_us, _)| begun_us <= first_us.1;
            damage.earlier_faults = describe(self.injections.iter().rev(), is_earlier);
        }
        damage
    }
}

/// Describes the faults that may have been in effect at any time of this interval.
pub(super) fn faults_between(injections: &[Injection], interval_us: (u64, u64)) -> Vec<String> {
    describe(injections.iter(), |lifetime_us| {
        overlap(lifetime_us, interval_us)
    })
}

/// Describes the injections whose lifetime is wanted, without repeats. A fault that never fired has no lifetime.
fn describe<'a>(
    injections: impl Iterator<Item = &'a Injection<'a>>,
    is_wanted: impl Fn((u64, u64)) -> bool,
) -> Vec<String> {
    let (mut faults, mut seen) = (Vec::new(), BTreeSet::new());
    for injection in injections.filter(|injection| injection.was_attempted()) {
        let healed_us = injection.healed_us().unwrap_or(u64::MAX);
        if is_wanted((injection.begun_us(), healed_us)) {
            let description = injection.describe();
            if seen.insert(description.clone()) {
                faults.push(description);
            }
        }
    }
    faults
}

/// The interval that ends first; of two that end together, the longer.
fn first_to_end(one: Option<(u64, u64)>, other: Option<(u64, u64)>) -> Option<(u64, u64)> {
    let both = one.into_iter().chain(other);
    both.min_by_key(|&(from, to)| (to, from))
}

/// Whether two closed intervals have a time in common.
fn overlap(one: (u64, u64), other: (u64, u64)) -> bool {
    one.0 <= other.1 && other.0 <= one.1
}
