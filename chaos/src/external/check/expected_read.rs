//! The `sees` check: a scripted read returns exactly the value that the plan expects.

use paxosctl_text::{count, truncate};

use super::context::Context;
use crate::check::Findings;
use crate::plan::TrafficAction;
use crate::saved::result::{CheckId, CheckResult, OpDamage, ReasonCode, Violation};
use crate::workload::Outcome;

pub(crate) fn check(context: &Context) -> Option<CheckResult> {
    let plan = context.plan;
    if !plan.expects_reads() {
        return None;
    }
    let mut findings = Findings::new(context, CheckId::Sees);
    let (mut expectations, mut comparisons) = (0, 0);
    for (number, traffic) in (0..).zip(&plan.traffic) {
        let TrafficAction::Do {
            client,
            operation,
            sees: Some(sees),
            ..
        } = &traffic.what
        else {
            continue;
        };
        expectations += 1;
        let line = format!("(line {} of the plan)", traffic.line);
        let Some(&index) = context.history.planned.get(&number) else {
            let name = truncate(client, 40);
            findings.undecided_at(
                ReasonCode::ScriptFailed,
                traffic.line,
                format!("{name} never invoked `{operation}` {line}"),
            );
            continue;
        };
        let read = context.workload.operation(index);
        if read.outcome != Outcome::Ok {
            findings.undecided_at(
                ReasonCode::ScriptFailed,
                traffic.line,
                format!("{} {line}", context.workload.describe_op(read)),
            );
            continue;
        }
        comparisons += 1;
        if !context.history.asked.values.is(read.value, sees) {
            context.mark(&[index], OpDamage::Other);
            findings.violate(|| {
                let wanted = truncate(&sees.to_string(), 80);
                let message = format!(
                    "{}; the plan expects {wanted} {line}",
                    context.workload.describe_op(read)
                );
                Violation {
                    plan_line: Some(traffic.line),
                    ..context.violation(message, &[index])
                }
            });
        }
    }
    findings.count_as(comparisons, "scripted read", "returned an unexpected value");
    Some(findings.finish(comparisons, count(expectations, "expectation")))
}
