//! What the clients of a store saw: whether registers, sets, logs, queues and counters kept what they acknowledged, and
//! nothing else. One property a file.

mod agreement;
mod appended;
mod checked;
mod context;
mod counter;
mod doubled;
mod echoed;
mod findings;
mod foreign;
mod heard;
mod history;
mod import;
mod inside;
mod invented;
mod linearizable;
mod locks;
mod lost;
mod moved;
mod offsets;
mod order;
mod parts;
mod polled;
mod register;
mod reordered;
mod session;
mod stale;
mod tally;
mod unchanged;
mod workload;

pub use appended::steps;
pub use checked::Checked;
pub use context::{Context, End};
pub use findings::{Findings, Verdict, Violation};
pub use foreign::{Stable, stable};
pub use history::{History, NEVER, NOBODY, Operation, Origin, Process};
pub use import::{Imported, import};
pub use session::{Guarantee, SessionOrder};
pub use unchanged::Unchanged;
pub use workload::{ACCOUNTS, Foreign, Function, Model, Outcome, Workload};

/// Checks what the workload demands, one property after the other. Isolation levels of transactions are checked by
/// [`txn`](crate::txn).
pub fn check(context: &Context, workload: &Workload) -> Vec<Checked> {
    match workload {
        Workload::Planned(_) => planned(context),
        Workload::Foreign(foreign) => foreign::checks(context, foreign),
    }
}

/// Checks a register, a set or a log whose reads may be stale, and whose sessions must see operations in this order.
/// In an imported history, only reads that are marked as final must be up to date.
pub fn check_sessions(context: &Context, order: SessionOrder) -> Vec<Checked> {
    let mut checks = planned(context);
    if context.may_end_stale() {
        checks.retain(|found| ["invented", "doubled"].contains(&found.property));
    }
    checks.extend(session::checks(context, order));
    checks
}

/// Checks a queue that may deliver an element more than once.
pub fn check_at_least_once(context: &Context, workload: &Workload) -> Vec<Checked> {
    let mut checks = check(context, workload);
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

fn planned(context: &Context) -> Vec<Checked> {
    let (model, is_linearizable) = (context.model, context.is_linearizable());
    match model {
        Model::Stream => return vec![offsets::check(context), lost::check(context)],
        Model::Echo => return vec![echoed::check(context)],
        Model::UniqueIds => return foreign::checks(context, &Foreign::UniqueIds),
        Model::Mutex => return locks::checks(context),
        Model::Bank => {
            let bank = Foreign::Bank {
                total: Some(0),
                allows_negative: true,
            };
            return [foreign::checks(context, &bank), vec![moved::check(context)]].concat();
        }
        Model::LongFork => {
            let forks = foreign::checks(context, &Foreign::LongFork { group: None });
            let registers = Context::new(context.history, Model::RwRegister, false, context.end);
            return [forks, planned(&registers)].concat();
        }
        Model::ListAppend => return vec![appended::check(context)],
        Model::RwRegister if context.has_last_reads() => return vec![lost::check(context)],
        Model::RwRegister => return Vec::new(),
        // The search tells all of it.
        Model::Register if is_linearizable => return vec![linearizable::check(context, &[])],
        _ => {}
    }
    let mut checks = vec![lost::check(context), invented::check(context)];
    if !context.tallies.is_empty() {
        checks.push(doubled::check(context));
    }
    if model == Model::Log {
        checks.push(reordered::check(context));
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
