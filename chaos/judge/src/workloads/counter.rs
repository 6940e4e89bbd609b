//! Counter checks: bounds on the sums that each read may return, key by key.
//!
//! If reads must be current, each lies between the sum that was definitely added by then and the sum that was possibly
//! added (Jepsen's `counter` checker), and the history must be linearizable.
//!
//! If reads may be stale, each must be the sum of a subset of the additions. At least one final read must include all
//! acknowledged additions, plus a subset of the rest (Maelstrom's `pn-counter` checker).

use paxosctl_text::count;

use super::amount::Amount;
use super::checked::Checked;
use super::context::Context;
use super::history::Operation;
use super::linearizable;
use super::op_findings::OpFindings;
use super::workload::{OpKind, Outcome};
use crate::OrderBy;
use crate::linearizability::{self, SubsetSums, TimedCounterOp};

/// Running totals of additions over time.
#[derive(Default)]
struct PrefixSums {
    /// Ascending by time: the time, the total of increments, and the total of decrements.
    at: Vec<(u64, i64, i64)>,
}

impl PrefixSums {
    fn new(mut added: Vec<(u64, i64)>) -> PrefixSums {
        added.sort_unstable();
        let (mut up, mut down) = (0_i64, 0_i64);
        let totals = added.into_iter().map(|(at_us, delta)| {
            up = up.saturating_add(delta.max(0));
            down = down.saturating_add(delta.min(0));
            (at_us, up, down)
        });
        PrefixSums {
            at: totals.collect(),
        }
    }

    /// Number of additions before this time.
    fn count_before(&self, at_us: u64) -> usize {
        self.at.partition_point(|&(us, ..)| us < at_us)
    }

    /// Totals of increments and of decrements before this time.
    fn before(&self, at_us: u64) -> (i64, i64) {
        let last = self.count_before(at_us).checked_sub(1);
        last.map_or((0, 0), |last| (self.at[last].1, self.at[last].2))
    }
}

/// A read, with the bounds on its value.
struct BoundedRead {
    index: u32,
    value: i64,
    min: i64,
    max: i64,
    is_final: bool,
    /// Whether an addition was acknowledged before the read began.
    follows_ack: bool,
    /// Whether the value can be explained by the additions, some of which it may miss, as on a lagging server.
    is_possible: bool,
    /// Whether the value also includes every addition that it must.
    is_current: bool,
}

/// The operations on one counter.
struct CounterOps<'a> {
    /// The additions that did not fail, in call order.
    adds: Vec<&'a Operation>,
    /// Index of the first acknowledged addition.
    first_acked: Option<u32>,
    reads: Vec<BoundedRead>,
    /// Whether some reads could be checked only against their bounds.
    is_approximate: bool,
}

fn delta(add: &Operation) -> i64 {
    add.value.as_int().unwrap_or_default()
}

/// Groups operations by counter. A non-integer value makes the check inconclusive.
fn counters<'a>(context: &Context<'a>, findings: &mut OpFindings) -> Vec<CounterOps<'a>> {
    let keys = context.by_key().into_iter();
    let mut non_integer = None;
    let counters = keys.map(|indexes| {
        let mut counter = CounterOps {
            adds: Vec::new(),
            first_acked: None,
            reads: Vec::new(),
            is_approximate: false,
        };
        for index in indexes {
            let operation = context.operation(index);
            let value = match operation.value.is_null() {
                true => Some(0),
                false => operation.value.as_int(),
            };
            match (operation.function, operation.outcome, value) {
                (_, Outcome::Fail, _) | (OpKind::Read, Outcome::Unknown, _) => {}
                (.., None) => {
                    non_integer.get_or_insert(operation);
                }
                (OpKind::Read, _, Some(value)) => counter.reads.push(BoundedRead {
                    index,
                    value,
                    min: 0,
                    max: 0,
                    is_final: context.shows_final_state(operation),
                    follows_ack: false,
                    is_possible: true,
                    is_current: true,
                }),
                _ => {
                    counter.first_acked =
                        counter.first_acked.or(operation.is_ok().then_some(index));
                    counter.adds.push(operation);
                }
            }
        }
        counter.compute_bounds(context);
        counter
    });
    let counters = counters.collect();
    if let Some(operation) = non_integer {
        findings.undecided(format!(
            "{} is not an integer",
            context.describe_op(operation)
        ));
    }
    counters
}

impl CounterOps<'_> {
    /// Computes each read's bounds.
    fn compute_bounds(&mut self, context: &Context) {
        let adds = || self.adds.iter();
        let called = PrefixSums::new(adds().map(|add| (add.called_us, delta(add))).collect());
        let acked = adds().filter(|add| add.is_ok());
        let acked = PrefixSums::new(acked.map(|add| (add.returned_us, delta(add))).collect());
        for read in &mut self.reads {
            let operation = context.operation(read.index);
            let (up, down) = called.before(operation.returned_us.saturating_add(1));
            // A stale read may return any earlier sum.
            let (sure_up, sure_down) = match read.is_final || context.is_linearizable() {
                true => acked.before(operation.called_us),
                false => (0, 0),
            };
            read.follows_ack = acked.before(operation.called_us) != (0, 0);
            read.min = sure_up.saturating_add(down);
            read.max = up.saturating_add(sure_down);
            read.is_possible = read.value <= read.max;
            read.is_current = read.value >= read.min;
        }
        if !context.is_linearizable() {
            self.check_subset_sums(context, &called, &acked);
        }
    }

    /// If reads may be stale, checks them against the subset sums of the additions.
    fn check_subset_sums(&mut self, context: &Context, called: &PrefixSums, acked: &PrefixSums) {
        let adds = &self.adds;
        let none = || SubsetSums::for_numbers(adds.iter().map(|add| delta(add)));
        let mut subset_sums = none();
        let mut next = adds.iter().peekable();
        // Cache, keyed by the numbers of acknowledged and called additions: the subset sums of the optional additions,
        // and the sum of the required ones.
        let mut rest = ((usize::MAX, 0), none(), 0);
        let returned_us = |read: &BoundedRead| context.operation(read.index).returned_us;
        self.reads.order_by(returned_us);
        for read in &mut self.reads {
            let operation = context.operation(read.index);
            while let Some(add) = next.next_if(|add| add.called_us <= operation.returned_us) {
                subset_sums.add(delta(add));
            }
            read.is_possible = subset_sums.contains(read.value.into());
            read.is_current = read.is_possible;
            self.is_approximate |= subset_sums.is_approximate();
            if !read.is_final {
                continue;
            }
            let until_us = operation.returned_us.saturating_add(1);
            let numbers = (
                acked.count_before(operation.called_us),
                called.count_before(until_us),
            );
            if rest.0 != numbers {
                rest = (numbers, none(), 0);
                for add in adds.iter().filter(|add| add.called_us < until_us) {
                    match add.is_ok() && add.returned_us < operation.called_us {
                        true => rest.2 += i128::from(delta(add)),
                        false => rest.1.add(delta(add)),
                    }
                }
            }
            read.is_current = rest.1.contains(i128::from(read.value) - rest.2);
        }
    }

    /// The smallest amount by which a final read is too low.
    fn missing(&self) -> i64 {
        let last = self.reads.iter().filter(|read| read.is_final);
        let missing = last.map(|read| read.min.saturating_sub(read.value));
        missing.min().unwrap_or_default().max(0)
    }

    /// Whether every final read misses an addition. One server may lag if another does not.
    fn has_loss(&self) -> bool {
        let last = || self.reads.iter().filter(|read| read.is_final);
        last().any(|read| read.is_possible) && !last().any(|read| read.is_current)
    }

    /// Whether the fast search finds a linearization. It does not apply if increments and decrements are mixed.
    fn finds_linearization(&self, context: &Context) -> bool {
        let is_negative = |add: &&Operation| delta(add) < 0;
        let sign = match self.adds.iter().filter(|add| is_negative(add)).count() {
            0 => 1,
            all if all == self.adds.len() => -1,
            _ => return false,
        };
        let step = |operation: &Operation, number| TimedCounterOp {
            called: operation.called_us,
            returned: operation.is_ok().then_some(operation.returned_us),
            number: sign * number,
        };
        let adds: Vec<TimedCounterOp> = self.adds.iter().map(|add| step(add, delta(add))).collect();
        let reads = self.reads.iter();
        let reads = reads.map(|read| step(context.operation(read.index), read.value));
        linearizability::find_linearization(&adds, &reads.collect::<Vec<TimedCounterOp>>())
    }

    /// Reads of a sum that the counter cannot have had.
    fn impossible_reads(&self) -> impl Iterator<Item = &BoundedRead> {
        self.reads.iter().filter(|read| !read.is_possible)
    }
}

/// `since` is the earliest addition that the read may have missed.
fn report_read(
    context: &Context,
    read: &BoundedRead,
    since: Option<u32>,
    findings: &mut OpFindings,
) {
    let operations: Vec<u32> = [read.index].into_iter().chain(since).collect();
    findings.violate(&operations, || {
        let (min, max) = (read.min, read.max);
        let reason = match (min..=max).contains(&read.value) {
            true if read.is_possible => {
                "the acknowledged additions plus any subset of the others give another sum"
                    .to_owned()
            }
            true => "no subset of the additions has that sum".to_owned(),
            false if min == max => format!("the sum of the additions is {min}"),
            false => {
                format!("the sum of the additions is at least {min} and at most {max}")
            }
        };
        let message = format!(
            "the counter was read as {}, but {reason}: {}",
            read.value,
            context.describe_op_at(read.index)
        );
        context.violation(message, &operations)
    });
}

fn reads(counters: &[CounterOps]) -> u64 {
    counters
        .iter()
        .map(|counter| counter.reads.len() as u64)
        .sum()
}

/// Number of selected reads on counters that had additions.
fn comparisons(counters: &[CounterOps], is_chosen: impl Fn(&BoundedRead) -> bool) -> u64 {
    let changed = counters.iter().filter(|counter| !counter.adds.is_empty());
    let reads = changed.flat_map(|counter| &counter.reads);
    reads.filter(|read| is_chosen(read)).count() as u64
}

/// The `lost` check: reports final reads that are too low.
pub(super) fn check_lost(context: &Context, mut findings: OpFindings) -> Checked {
    let counters = counters(context, &mut findings);
    for counter in &counters {
        let last = || counter.reads.iter().filter(|read| read.is_final);
        if last().next().is_none() && counter.adds.iter().any(|add| add.is_ok()) {
            findings.lack_final_reads(context.no_final_reads_reason().to_owned());
        }
        let highest = last().max_by_key(|read| read.value);
        if let Some(read) = highest.filter(|_| counter.has_loss()) {
            // A sum does not show which additions it lacks: any since the first may be lost.
            report_read(context, read, counter.first_acked, &mut findings);
            // If reads must be current, the first that is too low dates the loss.
            let is_low = |read: &&BoundedRead| context.is_linearizable() && !read.is_current;
            if let Some(first) = counter
                .reads
                .iter()
                .find(is_low)
                .filter(|first| !first.is_final)
            {
                findings.affect(&[first.index]);
            }
        }
    }
    findings.set_amount(lost_amount(&counters));
    let findings = findings.finish(count(reads(&counters), "read"));
    let compared = comparisons(&counters, |read| read.is_final && read.follows_ack);
    findings.or_skipped(compared, "nothing was acknowledged")
}

/// The sum that the final reads lack. If there are decrements, losses can cancel out, and only counters are counted.
fn lost_amount(counters: &[CounterOps]) -> Amount {
    let adds = || counters.iter().flat_map(|counter| &counter.adds);
    let lossy = || counters.iter().filter(|counter| counter.has_loss());
    if adds().any(|add| delta(add) < 0) || lossy().any(|counter| counter.missing() == 0) {
        let mut predicate = "lost acknowledged additions".to_owned();
        if let [counter] = lossy().collect::<Vec<_>>()[..]
            && let Some(read) = counter.reads.iter().rfind(|read| read.is_final)
        {
            let acked = counter.adds.iter().filter(|add| add.is_ok());
            let sum: i128 = acked.map(|add| i128::from(delta(add))).sum();
            predicate += &format!(" (they sum to {sum}, but the final read is {})", read.value);
        }
        let amount = Amount::new(lossy().count() as u64, "counter", &predicate);
        return amount.of(counters.len() as u64);
    }
    let missing = lossy().map(|counter| counter.missing().unsigned_abs());
    let acked = adds().filter(|add| add.is_ok());
    let acked = acked.map(|add| delta(add).unsigned_abs());
    let unit = match adds().all(|add| delta(add) == 1) {
        true => "acknowledged increment",
        false => "acknowledged counter unit",
    };
    let predicate = "are missing from the final read";
    Amount::new(missing.fold(0, u64::saturating_add), unit, predicate)
        .of(acked.fold(0, u64::saturating_add))
        // An indeterminate addition that took effect hides as much loss.
        .at_least(adds().any(|add| !add.is_ok()))
}

/// Reports reads of a sum that the counter cannot have had.
pub(super) fn check_unexpected(context: &Context, mut findings: OpFindings) -> Checked {
    let counters = counters(context, &mut findings);
    for read in counters.iter().flat_map(CounterOps::impossible_reads) {
        report_read(context, read, None, &mut findings);
    }
    let reads = reads(&counters);
    findings.count_as(reads, "read", "returned an impossible sum");
    if reads == 0 {
        findings.undecided("nothing was read".to_owned());
    }
    let mut summary = count(reads, "read");
    if counters.iter().any(|counter| counter.is_approximate) {
        summary += ", checked against their bounds only: there are too many possible sums";
    }
    let compared = comparisons(&counters, |_| true);
    findings
        .finish(summary)
        .or_undecided(compared, "nothing was added")
}

/// The `stale` check: reports reads that miss acknowledged additions which were not lost permanently, and histories
/// without a linearization.
pub(super) fn check_stale(context: &Context, mut findings: OpFindings) -> Checked {
    let counters = counters(context, &mut findings);
    let mut is_plausible = true;
    for counter in &counters {
        let lost = counter.missing();
        is_plausible &= lost == 0 && counter.impossible_reads().next().is_none();
        for read in &counter.reads {
            if read.value < read.min.saturating_sub(lost) {
                report_read(context, read, None, &mut findings);
            }
        }
    }
    let reads = reads(&counters);
    findings.count_as(reads, "read", "missed acknowledged additions");
    if reads == 0 {
        return Checked::skipped("stale", "nothing was read");
    }
    // Search only if the cheap checks neither fail nor find a linearization.
    let needs_search = is_plausible
        && findings.is_silent()
        && !counters.iter().all(|one| one.finds_linearization(context));
    let mut summary = count(reads, "read");
    if needs_search && linearizable::search(context, &mut findings).is_none() {
        summary += ", each within its bounds; linearizability could not be decided";
    }
    let compared = comparisons(&counters, |_| true);
    findings
        .finish(summary)
        .or_skipped(compared, "nothing was added")
}
