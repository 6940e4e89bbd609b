//! Keeps a limit on outages from holding only because no write was sent: the clients had exited, or were waiting for reads. Nor may it hold
//! only because requests that store nothing were acknowledged.

use paxosctl_judge::workloads::Operation;
use paxosctl_text::{sanitize, time, timestamp};

use super::key_outages::KeyAvailability;
use super::outage_limits::OutageLimit;
use super::{Context, blocked_clients, final_outage, write_stall};
use crate::check::Gap;
use crate::result::{CheckResult, Outcome};
use crate::workload::OpKind;

/// Makes the checks inconclusive that would not hold if those clients had been waiting for writes. A write might have succeeded, so
/// this proves no violation.
pub(super) fn qualify(context: &Context, checks: &mut [CheckResult]) {
    for check in checks.iter_mut().filter(|it| passes(it)) {
        let Some((limit, limit_us)) = OutageLimit::of(context, check) else {
            continue;
        };
        let recheck = Recheck {
            context,
            limit,
            limit_us,
        };
        let reason = recheck
            .with_exits()
            .or_else(|| recheck.with_blocked_reads())
            .or_else(|| recheck.with_only_stores());
        if let Some(reason) = reason {
            check.downgrade(Outcome::Inconclusive, reason);
        }
    }
}

/// A check that holds in the recorded run. Its methods say why it would not hold under some assumption.
struct Recheck<'a> {
    context: &'a Context<'a>,
    limit: OutageLimit,
    limit_us: u64,
}

impl Recheck<'_> {
    fn with_exits(&self) -> Option<String> {
        let reason = describe_exits(self.context)?;
        let view = blocked_clients::with_exits(self.context, &|_| true, self.limit_us);
        self.on_view(&view, &KeyAvailability::new(&view))
            .map(|_| reason)
    }

    fn with_blocked_reads(&self) -> Option<String> {
        let view = blocked_clients::worst_case(self.context, &|_| true, self.limit_us)?;
        let keys = KeyAvailability::with_cas_errors(&view, self.limit_us);
        let detail = self.on_view(&view, &keys)?;
        Some(format!(
            "unanswered reads or failed cas operations may hide an outage of writes: {detail}"
        ))
    }

    /// A server may answer read-only transactions and dequeues although it cannot store anything.
    fn with_only_stores(&self) -> Option<String> {
        let context = self.context;
        let stores = |it: &Operation| {
            !matches!(it.function, OpKind::Txn | OpKind::Dequeue)
                || write_stall::is_write(context, it)
        };
        context.service_ops().find(|(_, it)| !stores(it))?;
        let detail = self
            .on_stores(&blocked_clients::with_exits(
                context,
                &stores,
                self.limit_us,
            ))
            .or_else(|| {
                self.on_stores(&blocked_clients::worst_case(
                    context,
                    &stores,
                    self.limit_us,
                )?)
            })?;
        Some(format!(
            "read-only transactions or dequeues may hide an outage of writes: without them, {detail}"
        ))
    }

    fn on_view(&self, view: &Context, keys: &KeyAvailability) -> Option<String> {
        self.limit.check(view, keys).and_then(failure).or_else(|| {
            let gap = final_outage::find(view).filter(|_| self.limit == OutageLimit::Recovered)?;
            final_outage::find(self.context)
                .is_none()
                .then(|| final_outage::describe(gap))
        })
    }

    fn on_stores(&self, view: &Context) -> Option<String> {
        // The requests may be too sparse for a result, as when a load only drains a queue.
        let has_outage = !view.gaps.longer_than(self.limit_us).is_empty()
            || view
                .gaps
                .interrupted
                .iter()
                .any(|it| Gap::total_us(it) > self.limit_us);
        self.limit
            .check(view, &KeyAvailability::new(view))
            .filter(|it| has_outage || it.outcome == Outcome::Violated)
            .and_then(failure)
            .or_else(|| {
                final_outage::outside_faults(view)
                    .map(final_outage::describe)
                    .filter(|_| self.limit == OutageLimit::Recovered)
            })
    }
}

fn passes(check: &CheckResult) -> bool {
    super::would_pass(std::slice::from_ref(check))
}

fn failure(check: CheckResult) -> Option<String> {
    let detail = check
        .violations
        .first()
        .map_or(&check.evidence, |it| &it.message);
    (!passes(&check)).then(|| detail.clone())
}

fn describe_exits(context: &Context) -> Option<String> {
    let outages = context.circumstances.client_outages.iter();
    let longest = outages.max_by_key(|it| it.to_us.saturating_sub(it.from_us))?;
    Some(format!(
        "{0} sent nothing for {1} from {2} on, because its client processes had exited; see nodes/{0}/stderr.log",
        sanitize(&longest.client),
        time(longest.to_us.saturating_sub(longest.from_us)),
        timestamp(longest.from_us)
    ))
}
