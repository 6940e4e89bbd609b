//! Checks that the named clients lost their server at least once and rejoined (`expect: rerouted`, P5).

use paxosctl_text::truncate;

use super::context::ChatContext;
use super::findings::Findings;
use crate::saved::result::{CheckId, CheckResult};

pub(crate) fn check(context: &ChatContext) -> Option<CheckResult> {
    let clients = &context.plan.expect.rerouted;
    if clients.is_empty() {
        return None;
    }
    let mut findings = Findings::new(context, CheckId::Rerouted);
    for client in clients {
        let mut lost = false;
        let mut joined = false;
        for session in context.history.sessions_of(client) {
            for reroute in &session.reroutes {
                lost = true;
                joined |= session.joins.iter().any(|join| join.at_us >= reroute.at_us);
            }
        }
        if !joined {
            let problem = if lost {
                "lost its server and never reconnected"
            } else {
                "was never rerouted"
            };
            findings.violate_with(None, || format!("{} {problem}", truncate(client, 40)));
        }
    }
    findings.count_as(clients.len() as u64, "client", "did not fail over");
    Some(findings.finish(clients.len() as u64, truncate(&clients.join(", "), 60)))
}
