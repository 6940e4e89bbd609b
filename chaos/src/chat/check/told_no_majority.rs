//! Checks that the named clients were notified that messages could not be stored (`expect: told_no_majority`, P4).

use paxosctl_text::truncate;

use super::context::ChatContext;
use super::findings::Findings;
use crate::saved::result::{CheckId, CheckResult};

pub(crate) fn check(context: &ChatContext) -> Option<CheckResult> {
    let clients = &context.plan.expect.told_no_majority;
    if clients.is_empty() {
        return None;
    }
    let mut findings = Findings::new(context, CheckId::ToldNoMajority);
    for client in clients {
        let notified = context
            .history
            .sessions_of(client)
            .flat_map(|session| &session.told)
            .any(|notified| !notified.majority);
        if !notified {
            findings.violate_with(None, || {
                format!(
                    "{} was never notified of a quorum loss",
                    truncate(client, 40)
                )
            });
        }
    }
    findings.count_as(
        clients.len() as u64,
        "client",
        "were not notified of a quorum loss",
    );
    Some(findings.finish(clients.len() as u64, truncate(&clients.join(", "), 60)))
}
