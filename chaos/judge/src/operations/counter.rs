//! Which sums a counter can have been read as, key by key.
//!
//! Where each read is to be up to date, it is at least what was surely added by then and at most what was perhaps
//! (Jepsen's `counter` checker); and some order of all operations gives every answer.
//!
//! Where reads may be stale, each has the sum of some part of what was added. In the end one of them has all that was
//! acknowledged, and some part of the rest (Maelstrom's `pn-counter` checker).

use paxosctl_text::count;

use super::checked::Checked;
use super::context::Context;
use super::findings::Findings;
use super::history::Operation;
use super::linearizable;
use super::workload::{Function, Outcome};
use crate::OrderBy;
use crate::linear::{self, Step, Sums};

/// What was added by some time.
#[derive(Default)]
struct Totals {
    /// By the time of that, ascending: of all until then what was added, and what was taken away.
    at: Vec<(u64, i64, i64)>,
}

impl Totals {
    fn of(mut added: Vec<(u64, i64)>) -> Totals {
        added.sort_unstable();
        let (mut up, mut down) = (0_i64, 0_i64);
        let totals = added.into_iter().map(|(at_us, by)| {
            up = up.saturating_add(by.max(0));
            down = down.saturating_add(by.min(0));
            (at_us, up, down)
        });
        Totals {
            at: totals.collect(),
        }
    }

    /// How many additions there were before this time.
    fn number_before(&self, at_us: u64) -> usize {
        self.at.partition_point(|&(us, ..)| us < at_us)
    }

    /// What was added and taken away before this time.
    fn before(&self, at_us: u64) -> (i64, i64) {
        let last = self.number_before(at_us).checked_sub(1);
        last.map_or((0, 0), |last| (self.at[last].1, self.at[last].2))
    }
}

/// A read and what it can have found.
struct Read {
    place: u32,
    value: i64,
    least: i64,
    most: i64,
    is_last: bool,
    /// Whether an addition was acknowledged before the read began.
    follows_ack: bool,
    /// Whether it has nothing that was not added. It may miss anything, as on a server that is behind.
    is_possible: bool,
    /// Whether it misses nothing either.
    is_right: bool,
}

/// One counter.
struct Counter<'a> {
    /// What did not fail, in the order of their calls.
    adds: Vec<&'a Operation>,
    reads: Vec<Read>,
    /// Whether of some reads no more is known than between which sums they are.
    is_rough: bool,
}

fn by(add: &Operation) -> i64 {
    add.value.as_int().unwrap_or_default()
}

/// All counters. An operation with what is no whole number is noted as undecided.
fn counters<'a>(context: &Context<'a>, findings: &mut Findings) -> Vec<Counter<'a>> {
    let keys = context.by_key().into_iter();
    let mut odd = None;
    let counters = keys.map(|places| {
        let mut counter = Counter {
            adds: Vec::new(),
            reads: Vec::new(),
            is_rough: false,
        };
        for place in places {
            let operation = context.operation(place);
            let value = match operation.value.is_nothing() {
                true => Some(0),
                false => operation.value.as_int(),
            };
            match (operation.function, operation.outcome, value) {
                (_, Outcome::Fail, _) | (Function::Read, Outcome::Unknown, _) => {}
                (.., None) => {
                    odd.get_or_insert(operation);
                }
                (Function::Read, _, Some(value)) => counter.reads.push(Read {
                    place,
                    value,
                    least: 0,
                    most: 0,
                    is_last: context.tells_end(operation),
                    follows_ack: false,
                    is_possible: true,
                    is_right: true,
                }),
                _ => counter.adds.push(operation),
            }
        }
        counter.bound(context);
        counter
    });
    let counters = counters.collect();
    if let Some(operation) = odd {
        findings.undecided(format!("{} is no whole number", context.told(operation)));
    }
    counters
}

impl Counter<'_> {
    /// Works out what each read can have found.
    fn bound(&mut self, context: &Context) {
        let adds = || self.adds.iter();
        let called = Totals::of(adds().map(|add| (add.called_us, by(add))).collect());
        let acked = adds().filter(|add| add.is_ok());
        let acked = Totals::of(acked.map(|add| (add.returned_us, by(add))).collect());
        for read in &mut self.reads {
            let operation = context.operation(read.place);
            let (up, down) = called.before(operation.returned_us.saturating_add(1));
            // Stale reads may have found anything that was there at any time.
            let (sure_up, sure_down) = match read.is_last || context.is_linearizable() {
                true => acked.before(operation.called_us),
                false => (0, 0),
            };
            read.follows_ack = acked.before(operation.called_us) != (0, 0);
            read.least = sure_up.saturating_add(down);
            read.most = up.saturating_add(sure_down);
            read.is_possible = read.value <= read.most;
            read.is_right = read.value >= read.least;
        }
        if !context.is_linearizable() {
            self.sum_up(context, &called, &acked);
        }
    }

    /// Where reads may be stale, finds out which sums the parts of what was added have.
    fn sum_up(&mut self, context: &Context, called: &Totals, acked: &Totals) {
        let adds = &self.adds;
        let none = || Sums::of_steps(adds.iter().map(|add| by(add)));
        let mut parts = none();
        let mut next = adds.iter().peekable();
        // Of what need not be in a final read, and what must: for so many acknowledged and called.
        let mut rest = ((usize::MAX, 0), none(), 0);
        let returned_us = |read: &Read| context.operation(read.place).returned_us;
        self.reads.order_by(returned_us);
        for read in &mut self.reads {
            let operation = context.operation(read.place);
            while let Some(add) = next.next_if(|add| add.called_us <= operation.returned_us) {
                parts.add(by(add));
            }
            read.is_possible = parts.has(read.value.into());
            read.is_right = read.is_possible;
            self.is_rough |= parts.is_rough();
            if !read.is_last {
                continue;
            }
            let until_us = operation.returned_us.saturating_add(1);
            let numbers = (
                acked.number_before(operation.called_us),
                called.number_before(until_us),
            );
            if rest.0 != numbers {
                rest = (numbers, none(), 0);
                for add in adds.iter().filter(|add| add.called_us < until_us) {
                    match add.is_ok() && add.returned_us < operation.called_us {
                        true => rest.2 += i128::from(by(add)),
                        false => rest.1.add(by(add)),
                    }
                }
            }
            read.is_right = rest.1.has(i128::from(read.value) - rest.2);
        }
    }

    /// By how much all final reads are too low.
    fn missing(&self) -> i64 {
        let last = self.reads.iter().filter(|read| read.is_last);
        let missing = last.map(|read| read.least.saturating_sub(read.value));
        missing.min().unwrap_or_default().max(0)
    }

    /// Whether something is missing in all final reads. One server may be behind, if another is not.
    fn is_short(&self) -> bool {
        let last = || self.reads.iter().filter(|read| read.is_last);
        last().any(|read| read.is_possible) && !last().any(|read| read.is_right)
    }

    /// Whether an order of all operations was found that gives every answer. Where some things are added and others
    /// taken away, none is looked for here.
    fn has_order(&self, context: &Context) -> bool {
        let is_less = |add: &&Operation| by(add) < 0;
        let sign = match self.adds.iter().filter(|add| is_less(add)).count() {
            0 => 1,
            all if all == self.adds.len() => -1,
            _ => return false,
        };
        let step = |operation: &Operation, number| Step {
            called: operation.called_us,
            returned: operation.is_ok().then_some(operation.returned_us),
            number: sign * number,
        };
        let adds: Vec<Step> = self.adds.iter().map(|add| step(add, by(add))).collect();
        let reads = self.reads.iter();
        let reads = reads.map(|read| step(context.operation(read.place), read.value));
        linear::has_order(&adds, &reads.collect::<Vec<Step>>())
    }

    /// What was read and never was the sum.
    fn invented(&self) -> impl Iterator<Item = &Read> {
        self.reads.iter().filter(|read| !read.is_possible)
    }
}

fn told(context: &Context, read: &Read, findings: &mut Findings) {
    findings.violate(|| {
        let (least, most) = (read.least, read.most);
        let why = match (least..=most).contains(&read.value) {
            true if read.is_possible => {
                "what was acknowledged has another sum, with any part of the rest".to_owned()
            }
            true => "no part of what was added has that sum".to_owned(),
            false if least == most => format!("the sum of what was added is {least}"),
            false => {
                format!("the sum of what was added is at least {least} and at most {most}")
            }
        };
        let message = format!(
            "the counter was read as {}, and {why}: {}",
            read.value,
            context.told_at(read.place)
        );
        context.violation(message, &[read.place])
    });
}

fn reads(counters: &[Counter]) -> u64 {
    counters.iter().map(|one| one.reads.len() as u64).sum()
}

/// How many of the chosen reads are of a counter that somebody added to.
fn comparisons(counters: &[Counter], is_chosen: impl Fn(&Read) -> bool) -> u64 {
    let changed = counters.iter().filter(|one| !one.adds.is_empty());
    let reads = changed.flat_map(|one| &one.reads);
    reads.filter(|read| is_chosen(read)).count() as u64
}

/// The counter is too low in the end.
pub(super) fn too_little(context: &Context, mut findings: Findings) -> Checked {
    let counters = counters(context, &mut findings);
    for counter in &counters {
        let last = || counter.reads.iter().filter(|read| read.is_last);
        if last().next().is_none() && counter.adds.iter().any(|add| add.is_ok()) {
            findings.undecided(context.without_last_reads().to_owned());
        }
        let highest = last().max_by_key(|read| read.value);
        if let Some(read) = highest.filter(|_| counter.is_short()) {
            told(context, read, &mut findings);
        }
    }
    let findings = findings.finish(count(reads(&counters), "read"));
    let compared = comparisons(&counters, |read| read.is_last && read.follows_ack);
    Checked::or_skipped(findings, compared, "nothing was acknowledged")
}

/// The counter is what it never was.
pub(super) fn too_much(context: &Context, mut findings: Findings) -> Checked {
    let counters = counters(context, &mut findings);
    for read in counters.iter().flat_map(Counter::invented) {
        told(context, read, &mut findings);
    }
    let reads = reads(&counters);
    if reads == 0 {
        findings.undecided("nothing was read".to_owned());
    }
    let mut evidence = count(reads, "read");
    if counters.iter().any(|counter| counter.is_rough) {
        evidence +=
            ", judged by the least and the most that they can be: there are too many sums between";
    }
    let compared = comparisons(&counters, |_| true);
    Checked::or_undecided(findings.finish(evidence), compared, "nothing was added")
}

/// A read misses what had been acknowledged, and what is not lost for good; or no order gives all answers.
pub(super) fn behind(context: &Context, mut findings: Findings) -> Checked {
    let counters = counters(context, &mut findings);
    let mut is_sound = true;
    for counter in &counters {
        let lost = counter.missing();
        is_sound &= lost == 0 && counter.invented().next().is_none();
        for read in &counter.reads {
            if read.value < read.least.saturating_sub(lost) {
                told(context, read, &mut findings);
            }
        }
    }
    let reads = reads(&counters);
    if reads == 0 {
        return Checked::skipped("stale", "nothing was read");
    }
    // What is plainly wrong or right needs no search.
    let is_open =
        is_sound && findings.is_silent() && !counters.iter().all(|one| one.has_order(context));
    let mut evidence = count(reads, "read");
    if is_open && linearizable::search(context, &mut findings).is_none() {
        evidence += ", each between the least and the most that it can be; whether one order gives them all could \
                     not be decided";
    }
    let compared = comparisons(&counters, |_| true);
    Checked::or_skipped(findings.finish(evidence), compared, "nothing was added")
}
