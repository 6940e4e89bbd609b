//! What lies between "durable" and "linearizable": the four session guarantees (Terry et al. 1994), and sequential
//! consistency (Lamport 1979), of registers, sets and logs. Time does not count, only the order within each session.
//!
//! Each file only decides whether some steps can be explained. Where they cannot, steps are left out as long as that
//! stays so, and the few that remain are shown.

mod collections;
mod graph;
mod registers;
mod search;
mod steps;
#[cfg(test)]
mod tests;

use std::cell::Cell;

use paxosctl_text::count;
use serde::{Deserialize, Serialize};

use super::checked::Checked;
use super::context::Context;
use super::findings::{Findings, Verdict};
use super::linearizable;
use super::workload::Model;
use steps::Steps;

/// How many steps may be looked at to decide one property, and again to make its violation small.
const MOST_WORK: usize = 300_000_000;

/// What a system may promise to each session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Guarantee {
    /// A session reads what it wrote, or something newer.
    ReadYourWrites,
    /// A session never reads something older than it read before.
    MonotonicReads,
    /// The writes of a session take effect everywhere in their order.
    MonotonicWrites,
    /// A write takes effect everywhere after all that its session had read.
    WritesFollowReads,
}

/// In which order sessions are promised to see operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionOrder {
    /// One guarantee, and none of the others.
    Only(Guarantee),
    /// All four.
    Session,
    /// All operations fit one order, in which those of each session stand as it did them.
    Sequential,
}

impl Guarantee {
    /// In the order in which they are judged.
    pub const ALL: [Guarantee; 4] = [
        Guarantee::ReadYourWrites,
        Guarantee::MonotonicReads,
        Guarantee::MonotonicWrites,
        Guarantee::WritesFollowReads,
    ];

    /// As claims and checks are called.
    pub fn word(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "read-your-writes",
            Guarantee::MonotonicReads => "monotonic-reads",
            Guarantee::MonotonicWrites => "monotonic-writes",
            Guarantee::WritesFollowReads => "writes-follow-reads",
        }
    }

    fn broken(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "a session does not read what it wrote",
            Guarantee::MonotonicReads => "a session reads something older than it read before",
            Guarantee::MonotonicWrites => "the writes of a session are seen out of their order",
            Guarantee::WritesFollowReads => "a write is seen before what its session had read",
        }
    }

    fn untried(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "no session read where it had written",
            Guarantee::MonotonicReads => "no session read the same twice",
            Guarantee::MonotonicWrites => "no session wrote twice",
            Guarantee::WritesFollowReads => "no session wrote after a read",
        }
    }

    /// Whether it is about what others see of a session's writes.
    fn is_of_writes(self) -> bool {
        matches!(
            self,
            Guarantee::MonotonicWrites | Guarantee::WritesFollowReads
        )
    }
}

impl SessionOrder {
    /// As it is claimed.
    pub fn word(self) -> &'static str {
        match self {
            SessionOrder::Only(guarantee) => guarantee.word(),
            SessionOrder::Session => "session",
            SessionOrder::Sequential => "sequential",
        }
    }

    /// Whether operations of this model can be judged so: a read must tell which writes it saw.
    pub fn is_of(model: Model) -> bool {
        matches!(model, Model::Register | Model::Set | Model::Log)
    }
}

/// What steps are to fit.
#[derive(Debug, Clone, Copy)]
enum Demand<'a> {
    /// The last of these guarantees, given the others.
    Guarantees(&'a [Guarantee]),
    Sequential,
}

/// Work that may still be done. It is counted, not timed, so that a busy machine changes no verdict.
struct Budget(Cell<usize>);

impl Budget {
    fn new() -> Budget {
        Budget(Cell::new(MOST_WORK))
    }

    /// `None` when it is used up.
    fn spend(&self, work: usize) -> Option<()> {
        self.0.set(self.0.get().saturating_sub(work));
        (self.0.get() > 0).then_some(())
    }
}

/// One result for each guarantee that is claimed, or one for `sequential`.
pub(super) fn checks(context: &Context, order: SessionOrder) -> Vec<Checked> {
    let steps = Steps::of(context);
    let reads = steps.all.iter().filter(|step| step.reads && step.is_sure);
    let reads = reads.count() as u64;
    let counted = |found| Checked::new(found, reads);
    let guarantees = match &order {
        SessionOrder::Only(guarantee) => std::slice::from_ref(guarantee),
        SessionOrder::Session => &Guarantee::ALL,
        SessionOrder::Sequential => {
            let broken = "no order of all operations has those of each session in their order";
            return vec![counted(check(
                &steps,
                order.word(),
                Demand::Sequential,
                broken,
            ))];
        }
    };
    let mut checks: Vec<Findings> = Vec::new();
    // Some histories keep each guarantee, and not all at once. So each is judged together with those that held.
    let mut held = Vec::new();
    for &guarantee in guarantees {
        held.push(guarantee);
        let found = check_guarantee(&steps, &held, order);
        if found.verdict() == Verdict::Violated {
            held.pop();
        }
        checks.push(found);
    }
    if checks.iter().all(|found| !found.is_judged) {
        let first = &mut checks[0];
        first.is_judged = true;
        first.undecided(guarantees[0].untried().to_owned());
    }
    checks.into_iter().map(counted).collect()
}

/// Judges the last of these guarantees.
fn check_guarantee(steps: &Steps, held: &[Guarantee], order: SessionOrder) -> Findings {
    let guarantee = held[held.len() - 1];
    let judge = |all| {
        check(
            steps,
            guarantee.word(),
            Demand::Guarantees(all),
            guarantee.broken(),
        )
    };
    let found = judge(held);
    if found.verdict() != Verdict::Holds {
        return found;
    }
    if !steps.put_to_the_test(guarantee) {
        return found.not_judged(guarantee.untried());
    }
    // A read of a register shows one write. That another one is missing, only a second read shows.
    let needs_two_reads = steps.context.model == Model::Register && guarantee.is_of_writes();
    if !needs_two_reads || held.contains(&Guarantee::MonotonicReads) {
        return found;
    }
    if order == SessionOrder::Session {
        return found.not_judged("monotonic-reads tells what is wrong");
    }
    let both = [Guarantee::MonotonicReads, guarantee];
    let doubt =
        "either this or monotonic-reads does not hold; reads of a set or a log would tell which";
    let mut found = check(steps, guarantee.word(), Demand::Guarantees(&both), doubt);
    if let Some(violation) = found.violations.pop() {
        found.undecided(violation.message);
    }
    found
}

fn check(steps: &Steps, property: &'static str, demand: Demand, broken: &str) -> Findings {
    let mut findings = Findings::new(property);
    match fits(steps, demand, &Budget::new()) {
        Some(false) => findings.violate(|| smallest(steps, demand).violation(broken)),
        Some(true) if !steps.all.iter().any(|step| step.reads && step.is_sure) => {
            findings.undecided("no session read anything".to_owned());
        }
        Some(true) if steps.sessions == steps.all.len() => {
            findings.undecided("no session did more than one operation".to_owned());
        }
        Some(true) => {}
        None if is_linearizable(steps.context) => {}
        None => findings.undecided(
            "it could not be decided: that is easier where no value is written twice, and with fewer sessions"
                .to_owned(),
        ),
    }
    let operations = count(steps.all.len() as u64, "operation");
    findings.finish(format!(
        "{operations} in {}",
        count(steps.sessions as u64, "session")
    ))
}

/// Whether the steps can be explained; `None` if that is not known.
fn fits(steps: &Steps, demand: Demand, budget: &Budget) -> Option<bool> {
    match steps.context.model {
        Model::Register => registers::fit(steps, demand, budget),
        _ => collections::fit(steps, demand, budget),
    }
}

/// What is linearizable keeps all that is judged here, and that is often easier to decide.
fn is_linearizable(context: &Context) -> bool {
    let mut findings = Findings::new("");
    linearizable::search(context, &mut findings);
    findings.is_silent()
}

/// Leaves out ever shorter runs of steps that do not fit, as long as the rest does not fit either.
fn smallest<'a>(steps: &Steps<'a>, demand: Demand) -> Steps<'a> {
    let budget = Budget::new();
    let mut least = steps.clone();
    let mut length = least.all.len();
    while length > 1 {
        length = length.div_ceil(2);
        // From the end, so that an early violation is left.
        for start in (0..least.all.len()).step_by(length).rev() {
            if budget.spend(least.all.len()).is_none() {
                return least;
            }
            let rest = least.without(start..start + length);
            if fits(&rest, demand, &budget) == Some(false) {
                least = rest;
            }
        }
    }
    least
}
