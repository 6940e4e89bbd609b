//! Keeps a limit on outages from holding only because a load had no client process, and so sent nothing.

use paxosctl_text::{sanitize, time, timestamp};

use super::Context;
use crate::check::{OpenRequest, recovery, unavailable};
use crate::history::micros;
use crate::result::{CheckResult, Outcome};

/// Makes the checks inconclusive that would not hold if the clients had been waiting for a response instead.
pub(super) fn qualify(context: &Context, checks: &mut [CheckResult]) {
    let expect = &context.plan.expect;
    if expect.unavailable_max.or(expect.recovered_within).is_none() {
        return;
    }
    let outages = &context.circumstances.client_outages;
    let Some(longest) = outages
        .iter()
        .max_by_key(|it| it.to_us.saturating_sub(it.from_us))
    else {
        return;
    };
    let unsent = outages.iter().filter_map(|outage| {
        let requester = context
            .history
            .asked
            .clients
            .iter()
            .position(|it| *it == outage.client)?;
        Some(OpenRequest {
            from_us: outage.from_us,
            to_us: outage.to_us,
            acked: false,
            requester: requester as u32,
        })
    });
    let worst_case = context.with_unsent(&Vec::from_iter(unsent));
    let passes = |check: &CheckResult| super::would_pass(std::slice::from_ref(check));
    let redone = [
        unavailable::check(&worst_case),
        recovery::check(&worst_case),
    ];
    let doubtful = redone
        .iter()
        .flatten()
        .filter(|it| !passes(it))
        .map(|it| it.property.as_str());
    let is_final = ends_in_outage(&worst_case) && !ends_in_outage(context);
    for name in doubtful.chain(is_final.then_some("recovered")) {
        if let Some(check) = checks
            .iter_mut()
            .find(|it| it.property == name && passes(it))
        {
            let reason = format!(
                "{0} sent nothing for {1} from {2} on, because its client processes had exited; see nodes/{0}/stderr.log",
                sanitize(&longest.client),
                time(longest.to_us.saturating_sub(longest.from_us)),
                timestamp(longest.from_us)
            );
            check.downgrade(Outcome::Inconclusive, reason);
        }
    }
}

/// Whether the traffic ends with an outage that is longer than the limit on recoveries.
fn ends_in_outage(context: &Context) -> bool {
    let last = context
        .plan
        .expect
        .recovered_within
        .and_then(|limit| context.gaps.longer_than(micros(limit)).pop());
    last.is_some_and(|gap| context.gaps.next_ack_us(gap.to_us).is_none())
}
