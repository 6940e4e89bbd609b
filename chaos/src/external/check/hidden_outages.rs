//! Keeps a limit on outages from holding only because no write was sent: the clients had exited, or were waiting for reads.

use paxosctl_text::{sanitize, time, timestamp};

use super::{Context, blocked_reads, write_stall};
use crate::check::{OpenRequest, recovery, unavailable};
use crate::history::micros;
use crate::result::{CheckResult, Outcome};

/// Says why a check would not hold in the worst case, which is the second context.
type Recheck = fn(&Context, &Context) -> Option<String>;

/// Makes the checks inconclusive that would not hold if those clients had been waiting for writes. A write might have succeeded, so
/// this proves no violation.
pub(super) fn qualify(context: &Context, checks: &mut [CheckResult]) {
    let expect = &context.plan.expect;
    let unsent = unsent_requests(context);
    for (name, limit, recheck) in [
        (
            "unavailable",
            expect.unavailable_max,
            recheck_unavailable as Recheck,
        ),
        ("recovered", expect.recovered_within, recheck_recovered),
    ] {
        let check = checks
            .iter_mut()
            .find(|it| it.property == name && passes(it));
        let Some((check, limit)) = check.zip(limit) else {
            continue;
        };
        let reason = describe_exits(context)
            .filter(|_| recheck(context, &context.with_unsent(&unsent)).is_some())
            .or_else(|| {
                let worst_case = blocked_reads::worst_case(context, &unsent, micros(limit))?;
                let detail = recheck(context, &worst_case)?;
                Some(format!("unanswered reads or failed cas operations may hide an outage of writes: {detail}"))
            });
        if let Some(reason) = reason {
            check.downgrade(Outcome::Inconclusive, reason);
        }
    }
}

fn recheck_unavailable(_: &Context, worst_case: &Context) -> Option<String> {
    unavailable::check(worst_case).and_then(failure)
}

fn recheck_recovered(context: &Context, worst_case: &Context) -> Option<String> {
    recovery::check(worst_case).and_then(failure).or_else(|| {
        let gap = write_stall::final_outage(worst_case)?;
        write_stall::final_outage(context)
            .is_none()
            .then(|| write_stall::describe_final_outage(gap))
    })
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

/// One request for each period in which a load had no client process.
fn unsent_requests(context: &Context) -> Vec<OpenRequest> {
    let clients = &context.history.asked.clients;
    let outages = context.circumstances.client_outages.iter();
    let requests = outages.filter_map(|outage| {
        Some(OpenRequest {
            from_us: outage.from_us,
            to_us: outage.to_us,
            acked: false,
            requester: clients.iter().position(|it| *it == outage.client)? as u32,
        })
    });
    requests.collect()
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
