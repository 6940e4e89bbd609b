//! Workload checkers for registers, sets, logs, queues, counters and locks: acknowledged writes survive, and nothing
//! else appears. One property per file.

mod agreement;
mod amount;
mod bank_balances;
mod checked;
mod committed;
mod context;
mod counter;
mod divergence;
mod duplicates;
mod echo;
mod element_counts;
mod empty_dequeue;
mod fencing;
mod final_read_quorum;
mod findings;
mod first_miss;
mod history;
mod import;
mod jepsen;
pub mod kafka;
mod linearizable;
mod locks;
mod lost;
mod lost_appends;
mod lost_messages;
mod offsets;
mod op_findings;
mod overwritten;
mod partition_by_key;
mod register;
mod removals;
mod reordered;
mod restores;
mod session;
mod set_log_linearizability;
mod stale;
#[cfg(test)]
mod tests;
mod unexpected;
mod witnessed_values;
mod workload;

use overwritten::SessionClaim;
use removals::Order;

pub use crate::failure_class::FailureClass;
pub use crate::format::nemesis::{NemesisOp, nemesis_ops};
pub use amount::Amount;
pub use checked::{Checked, Impact};
pub use context::{Context, FinalReads};
pub use divergence::final_reads_differ;
pub use findings::{Findings, Verdict, Violation};
pub use history::{History, NEVER, NO_SERVER, Operation, Origin, Process};
pub use import::{ExportedEnd, Imported, import, import_with_end};
pub use jepsen::{Stable, stable};
pub use lost_appends::steps;
pub use restores::{Restore, check_across_restores};
pub use session::{Guarantee, SessionOrder};
pub use witnessed_values::WitnessedSpans;
pub use workload::{ACCOUNTS, JepsenWorkload, Model, OpKind, Outcome, Workload};

/// The claimed consistency, as far as it changes the meaning of `lost` and `reordered`.
#[derive(Debug, Clone, Copy)]
enum Claim {
    /// `durable` or `linearizable`: a write is newer than all that were acknowledged before it was called.
    RealTime,
    /// Session guarantees only: real time implies no order.
    Sessions(SessionClaim),
    /// Every element of a queue is delivered to a client.
    AtLeastOnce,
}

/// Runs all checks that the workload requires. Isolation levels of transactions are checked by [`txn`](crate::txn).
pub fn check(context: &Context, workload: &Workload) -> Vec<Checked> {
    match workload {
        Workload::Planned(_) => removals::check_beside(context, Order::RealTime, |context| {
            builtin_checks(context, Claim::RealTime)
        }),
        Workload::Foreign(foreign) => {
            let mut checks = jepsen::checks(context, foreign);
            checks.extend(marked_final_reads(context, foreign));
            checks
        }
    }
}

/// `lost` and `agreement` of an imported bank or long-fork history that marks reads as final. Those reads need not
/// cover everything, so an inconclusive or skipped check is omitted.
fn marked_final_reads(context: &Context, workload: &JepsenWorkload) -> Vec<Checked> {
    let mut operations = context.history.operations.iter();
    if !context.has_final_marks() || operations.any(|one| !one.key.is_null()) {
        return Vec::new();
    }
    let mut checks = match workload {
        JepsenWorkload::Bank { .. } if !context.is_run() => final_balances(context),
        JepsenWorkload::LongFork { .. } if !context.is_run() => {
            final_registers(context, Claim::RealTime)
        }
        _ => Vec::new(),
    };
    checks.retain(|found| matches!(found.verdict(), Verdict::Holds | Verdict::Violated));
    checks
}

fn final_balances(context: &Context) -> Vec<Checked> {
    let bank = &context.with_model(Model::Bank);
    let begins_empty = context.model == Model::Bank;
    vec![
        bank_balances::check(bank, begins_empty),
        agreement::check(bank),
    ]
}

fn final_registers(context: &Context, claim: Claim) -> Vec<Checked> {
    let context = &context.with_model(Model::RwRegister);
    vec![lost::check(context, claim), agreement::check(context)]
}

/// Checks a register, a set or a log whose reads may be stale, and whose sessions must see operations in this order.
/// In an imported history, only reads that are marked as final must be up to date.
pub fn check_sessions(context: &Context, order: SessionOrder) -> Vec<Checked> {
    let mut checks =
        removals::check_beside(context, Order::Session, |it| session_checks(it, order));
    checks.retain(|found| found.property != "removals" || !context.final_reads_may_be_stale());
    checks
}

fn session_checks(context: &Context, order: SessionOrder) -> Vec<Checked> {
    let sessions = session::checks(context, order);
    let is_violated = sessions.iter().any(|found| !found.violations.is_empty());
    let mut checks = builtin_checks(
        context,
        Claim::Sessions(SessionClaim { order, is_violated }),
    );
    if context.final_reads_may_be_stale() {
        checks.retain(|found| ["invented", "doubled", "reordered"].contains(&found.property));
    }
    checks.extend(sessions);
    checks
}

/// Checks a set, a log or a queue that may repeat an element. A queue must deliver it: where only an indeterminate dequeue
/// explains a missing element, `lost` is inconclusive.
pub fn check_at_least_once(context: &Context, workload: &Workload) -> Vec<Checked> {
    let mut checks = match workload {
        Workload::Planned(Model::Set) | Workload::Foreign(_) => check(context, workload),
        Workload::Planned(_) => builtin_checks(context, Claim::AtLeastOnce),
    };
    checks.retain(|found| found.property != "doubled");
    checks
}

/// [`check`] without the counts of comparisons.
pub fn judge(context: &Context, workload: &Workload) -> Vec<Findings> {
    let checks = check(context, workload).into_iter();
    checks.map(Checked::into_findings).collect()
}

/// [`check_sessions`] without the counts of comparisons.
pub fn judge_sessions(context: &Context, order: SessionOrder) -> Vec<Findings> {
    let checks = check_sessions(context, order).into_iter();
    checks.map(Checked::into_findings).collect()
}

fn builtin_checks(context: &Context, claim: Claim) -> Vec<Checked> {
    let (model, is_linearizable) = (context.model, context.is_linearizable());
    match model {
        Model::Stream if kafka::has_consumers(context.history) => return kafka::check(context),
        Model::Stream => return vec![offsets::check(context), lost::check(context, claim)],
        Model::Echo => return vec![echo::check(context)],
        Model::Commands => return Vec::new(),
        Model::UniqueIds => return jepsen::checks(context, &JepsenWorkload::UniqueIds),
        Model::Mutex => return locks::checks(context),
        Model::Bank => {
            let bank = JepsenWorkload::Bank {
                total: Some(0),
                allows_negative: true,
            };
            return [jepsen::checks(context, &bank), final_balances(context)].concat();
        }
        Model::LongFork => {
            let forks = jepsen::checks(context, &JepsenWorkload::LongFork { group: None });
            let registers = context.with_model(Model::RwRegister);
            return [forks, builtin_checks(&registers, claim)].concat();
        }
        Model::ListAppend => {
            let lists = context.with_model(Model::ListAppend);
            return vec![lost_appends::check(context), agreement::check(&lists)];
        }
        Model::RwRegister if context.has_final_reads() => return final_registers(context, claim),
        Model::RwRegister => return Vec::new(),
        // The linearizability search subsumes all other checks.
        Model::Register if is_linearizable => return vec![linearizable::check(context, &[])],
        _ => {}
    }
    let mut checks = vec![lost::check(context, claim), unexpected::check(context)];
    if !context.tallies.is_empty() {
        checks.push(duplicates::check(context));
    }
    if model == Model::Log {
        checks.push(reordered::check(context, claim));
    }
    if is_linearizable {
        checks.push(stale::check(context));
    } else if model != Model::Queue {
        checks.push(agreement::check(context));
    }
    if is_linearizable && matches!(model, Model::Set | Model::Log) {
        checks.push(linearizable::check(context, &checks));
    }
    checks
}
