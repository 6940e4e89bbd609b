//! Keeps a limit on outages from holding only because few writes were sent: the traffic was sparse, or the clients had exited or were
//! waiting for reads. Nor may it hold only because requests that store nothing were acknowledged.

use paxosctl_judge::workloads::Operation;
use paxosctl_text::{sanitize, time, timestamp};

use super::context::{RETRY_WINDOW_US, Selection};
use super::outage_limits::OutageLimit;
use super::{Context, blocked_clients, failure_series, final_outage, write_stall};
use crate::check::{Doubt, Gap};
use crate::result::ReasonCode::HiddenOutage;
use crate::result::{CheckResult, Outcome};
use crate::workload::OpKind;

/// Makes the checks inconclusive that would not hold if those clients had been waiting for writes. A write might have succeeded, so
/// this proves no violation.
pub(super) fn doubts(context: &Context, checks: &[CheckResult]) -> Vec<Doubt> {
    let mut doubts = Vec::new();
    for check in checks.iter().filter(|check| check.passes()) {
        let Some((limit, limit_us)) = OutageLimit::of(context, check) else {
            continue;
        };
        let recheck = Recheck {
            context,
            limit,
            limit_us,
        };
        let reason = recheck
            .with_pauses()
            .or_else(|| recheck.with_blocked_reads())
            .or_else(|| recheck.failure_series(&|_| true))
            .or_else(|| recheck.with_only_stores());
        if let Some(reason) = reason {
            doubts.push(Doubt::blocking(HiddenOutage, &check.property, reason));
        }
    }
    doubts
}

/// A check that holds in the recorded run. Its methods say why it would not hold under some assumption.
struct Recheck<'a> {
    context: &'a Context<'a>,
    limit: OutageLimit,
    limit_us: u64,
}

impl Recheck<'_> {
    /// Counts the pauses after a client's exit or a failed write as waits.
    fn with_pauses(&self) -> Option<String> {
        let exits = describe_exits(self.context);
        let joins_more_failures = blocked_clients::retry_window_us(self.limit_us) > RETRY_WINDOW_US
            && self.context.service_ops().any(|(_, it)| !it.is_ok());
        if exits.is_none() && !joins_more_failures {
            return None;
        }
        let view = blocked_clients::with_exits(self.context, &|_| true, self.limit_us);
        let detail = self.on_view(&view)?;
        Some(exits.unwrap_or_else(|| {
            format!("pauses after failed writes may hide an outage of writes: with them, {detail}")
        }))
    }

    fn with_blocked_reads(&self) -> Option<String> {
        let view = blocked_clients::worst_case(self.context, &|_| true, self.limit_us)?;
        let detail = self.on_view(&view)?;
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
            })
            .or_else(|| self.failure_series(&stores))?;
        Some(format!(
            "read-only transactions or dequeues may hide an outage of writes: without them, {detail}"
        ))
    }

    fn failure_series(&self, selects: Selection) -> Option<String> {
        failure_series::find(self.context, selects, self.limit, self.limit_us)
    }

    fn on_view(&self, view: &Context) -> Option<String> {
        self.limit.recheck(view).and_then(failure).or_else(|| {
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
            .recheck(view)
            .filter(|it| has_outage || it.outcome == Outcome::Violated)
            .and_then(failure)
            .or_else(|| {
                final_outage::outside_faults(view)
                    .map(final_outage::describe)
                    .filter(|_| self.limit == OutageLimit::Recovered)
            })
    }
}

fn failure(check: CheckResult) -> Option<String> {
    let detail = check
        .violations
        .first()
        .map_or(&check.evidence, |it| &it.message);
    (!check.passes()).then(|| detail.clone())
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
