//! Checkers for the models between `durable` and `linearizable`: the four session guarantees (Terry et al. 1994) and
//! sequential consistency (Lamport 1979), for registers, sets and logs. Only the order within each session matters, not
//! real time.
//!
//! Each submodule only decides whether a set of steps is consistent. If it is not, delta debugging removes steps while
//! it stays inconsistent, and the few that remain are reported.

mod budget;
mod causal;
mod collections;
mod comparisons;
mod graph;
mod registers;
mod search;
mod sources;
mod steps;
#[cfg(test)]
mod tests;

use std::cell::OnceCell;
use std::time::Instant;

use paxosctl_text::count;
use serde::{Deserialize, Serialize};

use super::amount::Amount;
use super::checked::Checked;
use super::context::Context;
use super::findings::{Verdict, Violation};
use super::linearizable;
use super::op_findings::OpFindings;
use super::workload::Model;
use budget::{WorkBudget, halfway};
use causal::ScanSize;
use sources::SourceSearch;
use steps::{SessionStep, SessionSteps};

/// A history of at most this many steps is tested for linearizability even after the deadline.
const SHORT_HISTORY_STEPS: usize = 10_000;

/// A session guarantee.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Guarantee {
    /// A session reads its own writes, or newer ones.
    ReadYourWrites,
    /// A session never reads an older value than it read before.
    MonotonicReads,
    /// A session's writes take effect everywhere in session order.
    MonotonicWrites,
    /// A write takes effect everywhere after all writes that its session had read.
    WritesFollowReads,
}

/// The ordering guarantee that is claimed for sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionOrder {
    /// One guarantee, and none of the others.
    Only(Guarantee),
    /// All four guarantees.
    Session,
    /// Sequential consistency: one total order of all operations that respects session order.
    Sequential,
}

impl Guarantee {
    /// All guarantees, in the order in which they are checked.
    pub const ALL: [Guarantee; 4] = [
        Guarantee::ReadYourWrites,
        Guarantee::MonotonicReads,
        Guarantee::MonotonicWrites,
        Guarantee::WritesFollowReads,
    ];

    /// The name of the claim and of its check.
    pub fn as_str(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "read-your-writes",
            Guarantee::MonotonicReads => "monotonic-reads",
            Guarantee::MonotonicWrites => "monotonic-writes",
            Guarantee::WritesFollowReads => "writes-follow-reads",
        }
    }

    fn violation_message(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "a session did not read its own write",
            Guarantee::MonotonicReads => "a session read an older value than it had read before",
            Guarantee::MonotonicWrites => "a session's writes were seen out of order",
            Guarantee::WritesFollowReads => {
                "a write was seen without a write that its session had read"
            }
        }
    }

    fn untested_reason(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "no session read a key that it had written",
            Guarantee::MonotonicReads => "no session read a written key twice",
            Guarantee::MonotonicWrites => "no read tested the order of a session's writes",
            Guarantee::WritesFollowReads => "no read tested a write that followed a read",
        }
    }

    /// Whether the guarantee constrains how others see a session's writes.
    fn constrains_writes(self) -> bool {
        matches!(
            self,
            Guarantee::MonotonicWrites | Guarantee::WritesFollowReads
        )
    }
}

impl SessionOrder {
    /// The name of the claim.
    pub fn as_str(self) -> &'static str {
        match self {
            SessionOrder::Only(guarantee) => guarantee.as_str(),
            SessionOrder::Session => "session",
            SessionOrder::Sequential => "sequential",
        }
    }

    /// Whether sessions can be checked for this model: a read must reveal which writes it saw.
    pub fn supports(model: Model) -> bool {
        matches!(model, Model::Register | Model::Set | Model::Log)
    }
}

/// The consistency that steps must satisfy.
#[derive(Debug, Clone, Copy)]
enum Requirement<'a> {
    /// All these guarantees at once.
    Guarantees(&'a [Guarantee]),
    Sequential,
}

/// One result for each guarantee that is claimed, or one for `sequential`.
pub(super) fn checks(context: &Context, order: SessionOrder) -> Vec<Checked> {
    let mut checker = SessionChecker {
        steps: SessionSteps::new(context),
        is_linearizable: OnceCell::new(),
        holds_all: false,
    };
    let guarantees = match &order {
        SessionOrder::Only(guarantee) => std::slice::from_ref(guarantee),
        SessionOrder::Session => &Guarantee::ALL,
        SessionOrder::Sequential => return vec![checker.sequential()],
    };
    if order == SessionOrder::Session {
        // A history that satisfies all four guarantees together satisfies each, so a valid history is decided only
        // once.
        let budget = checker.first_budget();
        let requirement = Requirement::Guarantees(guarantees);
        let is_satisfied = satisfies(&checker.steps, requirement, &budget);
        checker.holds_all = is_satisfied.unwrap_or_else(|| checker.is_linearizable());
    }
    let mut checks = Vec::new();
    // Some histories satisfy each guarantee but not all at once, so each is checked together with those that passed.
    let mut held = Vec::new();
    for &guarantee in guarantees {
        held.push(guarantee);
        let found = checker.guarantee(&held, order);
        if found.verdict() == Verdict::Violated {
            held.pop();
        }
        checks.push(found);
    }
    if checks.iter().all(|found| !found.is_judged) {
        let first = guarantees[0];
        checks[0] = OpFindings::new(first.as_str()).or_undecided(0, first.untested_reason());
    }
    checks
}

/// The steps of a history, and the results that the checks of its guarantees share.
struct SessionChecker<'a> {
    steps: SessionSteps<'a>,
    is_linearizable: OnceCell<bool>,
    /// Whether all four guarantees are already known to hold.
    holds_all: bool,
}

impl SessionChecker<'_> {
    fn sequential(&self) -> Checked {
        let message = "no total order of the operations respects the order of every session";
        let found = self.check(
            SessionOrder::Sequential.as_str(),
            Requirement::Sequential,
            message,
        );
        let untested = "no session read a written key";
        found.or_undecided(comparisons::for_sequential(&self.steps), untested)
    }

    /// Checks the last guarantee in `held`.
    fn guarantee(&self, held: &[Guarantee], order: SessionOrder) -> Checked {
        let guarantee = held[held.len() - 1];
        let is_register = self.steps.context.model == Model::Register;
        // In sets and logs the guarantees are independent of each other.
        let together = if is_register { held } else { &[guarantee] };
        let requirement = Requirement::Guarantees(together);
        let found = self.check(
            guarantee.as_str(),
            requirement,
            guarantee.violation_message(),
        );
        let comparisons = comparisons::for_guarantee(&self.steps, guarantee);
        let counted =
            |found: OpFindings| found.or_skipped(comparisons, guarantee.untested_reason());
        // A register read shows one write; only a second read can show that another is missing.
        let needs_two_reads = is_register
            && guarantee.constrains_writes()
            && !held.contains(&Guarantee::MonotonicReads);
        if found.verdict() != Verdict::Holds || comparisons == 0 || !needs_two_reads {
            return counted(found);
        }
        if order == SessionOrder::Session {
            return Checked::skipped(guarantee.as_str(), "monotonic-reads reports the violation");
        }
        let both = [Guarantee::MonotonicReads, guarantee];
        let ambiguity = "either this or monotonic-reads does not hold; reads of a set or a log would tell which";
        let mut found = self.check(
            guarantee.as_str(),
            Requirement::Guarantees(&both),
            ambiguity,
        );
        if let Some(violation) = found.violations.pop() {
            found.undecided(violation.message);
        }
        counted(found)
    }

    fn check(&self, property: &'static str, requirement: Requirement, message: &str) -> OpFindings {
        let steps = &self.steps;
        let mut findings = OpFindings::new(property);
        match self.decide(requirement) {
            Some(false) => {
                let violation = explain(steps, requirement, message);
                findings.violate(&violation.operations.clone(), || violation);
                // The checker decides the history as a whole, so it finds one counterexample and cannot count them.
                let amount = Amount::new(1, "operation", &format!("violated {property}"));
                findings.set_amount(amount.of(steps.all.len() as u64).at_least(true));
            }
            Some(true) if !steps.all.iter().any(|step| step.reads && step.is_acked) => {
                findings.undecided("no session read anything".to_owned());
            }
            Some(true) if steps.sessions == steps.all.len() => {
                findings.undecided("no session did more than one operation".to_owned());
            }
            Some(true) => {}
            None => findings.undecided(self.inconclusive_reason()),
        }
        let operations = count(steps.all.len() as u64, "operation");
        findings.finish(format!(
            "{operations} in {}",
            count(steps.sessions as u64, "session")
        ))
    }

    /// Tries the default amount of work, then linearizability, then half of the time left until the deadline: the other
    /// half is for the guarantees that follow.
    fn decide(&self, requirement: Requirement) -> Option<bool> {
        if self.holds_all {
            return Some(true);
        }
        let budget = self.first_budget();
        let first = satisfies(&self.steps, requirement, &budget);
        let decided = first.or_else(|| self.is_linearizable().then_some(true));
        decided.or_else(|| {
            let deadline = self.steps.context.deadline();
            let deadline = deadline.filter(|_| budget.is_exhausted())?;
            satisfies(
                &self.steps,
                requirement,
                &WorkBudget::until(halfway(deadline)),
            )
        })
    }

    /// The search among repeated values may never end, so it leaves half of the time to linearizability.
    fn first_budget(&self) -> WorkBudget {
        let deadline = self.steps.context.deadline();
        match self.steps.has_repeated_values() {
            true => WorkBudget::new(deadline.map(halfway)),
            false => WorkBudget::new(deadline),
        }
    }

    /// Linearizability implies every guarantee here, and is often easier to decide.
    fn is_linearizable(&self) -> bool {
        *self.is_linearizable.get_or_init(|| {
            let context = self.steps.context;
            let is_late = |deadline| Instant::now() >= deadline;
            let is_late = self.steps.all.len() > SHORT_HISTORY_STEPS
                && context.deadline().is_some_and(is_late);
            // The search has no model of a set.
            if is_late || context.model == Model::Set {
                return false;
            }
            let mut findings = OpFindings::new("");
            linearizable::search(context, &mut findings);
            findings.is_silent()
        })
    }

    fn inconclusive_reason(&self) -> String {
        let (steps, context) = (&self.steps, self.steps.context);
        if let Some(read) = steps.all.iter().find(|step| steps.is_opaque(step)) {
            let read = context.describe_op_at(read.index);
            return format!("a read does not show which elements it saw: {read}");
        }
        let limit = match context.deadline() {
            Some(_) => " within the time budget",
            None => "",
        };
        format!(
            "it could not be decided{limit}: unique values and a shorter history make it easier"
        )
    }
}

/// Whether the steps satisfy the requirement; `None` if that cannot be decided.
fn satisfies(steps: &SessionSteps, requirement: Requirement, budget: &WorkBudget) -> Option<bool> {
    match steps.context.model {
        Model::Register => registers::satisfies(steps, requirement, ScanSize::DEFAULT, budget),
        _ => collections::satisfies(steps, requirement, budget),
    }
}

/// Reports a violation with few steps. If no write of its value can be the source of some read, a proof would list all
/// those writes; the report shows the conflict with one source, and says that the others fail too.
fn explain(steps: &SessionSteps, requirement: Requirement, message: &str) -> Violation {
    let budget = WorkBudget::new(steps.context.deadline());
    if steps.context.model != Model::Register
        || !steps.all.iter().any(SessionStep::has_several_sources)
    {
        return minimize(steps, requirement).violation(message);
    }
    // Most violations remain if each ambiguous read may have a source outside the steps. No source is then searched for.
    let mut relaxed = steps.clone();
    for step in &mut relaxed.all {
        step.writers_of_read += usize::from(step.has_several_sources());
    }
    if satisfies(&relaxed, requirement, &budget) == Some(false) {
        return minimize(&relaxed, requirement).violation(message);
    }
    let search = SourceSearch::new(steps, requirement, ScanSize::DEFAULT, &budget);
    if let Some((read, isolated)) = search.and_then(SourceSearch::isolate_read) {
        let minimal = minimize(&isolated, requirement);
        let mut violation = minimal.violation(message);
        let read = steps.context.describe_op_at(read.index);
        violation.message +=
            &format!("\nno other write or delete of that key explains this: {read}");
        return violation;
    }
    minimize(steps, requirement).violation(message)
}

/// Minimizes a violation by delta debugging: removes ever shorter runs of steps while the rest still violates the
/// requirement.
fn minimize<'a>(steps: &SessionSteps<'a>, requirement: Requirement) -> SessionSteps<'a> {
    let budget = WorkBudget::new(steps.context.deadline());
    let mut minimal = steps.clone();
    let mut length = minimal.all.len();
    while length > 1 {
        length = length.div_ceil(2);
        // Remove from the end first, so that an early violation remains.
        for start in (0..minimal.all.len()).step_by(length).rev() {
            if budget.spend(minimal.all.len()).is_none() {
                return minimal;
            }
            let rest = minimal.without(start..start + length);
            if satisfies(&rest, requirement, &budget) == Some(false) {
                minimal = rest;
            }
        }
    }
    minimal
}
