//! Checks that no process exits unexpectedly: only the plan takes nodes down (P4, P7).

use paxosctl_text::{count, sanitize};

use super::{CheckBase, Findings};
use crate::history::output_index::starts_stack_trace;
use crate::result::{CheckResult, Violation, ViolationKind};

/// Number of a dead process's last output lines that are quoted in the violation.
const OUTPUT_LINES: usize = 5;

/// `processes` is the total number of processes in the run.
pub(crate) fn check(base: &CheckBase, processes: usize) -> CheckResult {
    let mut findings = Findings::new(base, "nodes-alive");
    for death in &base.record.deaths {
        findings.violate(|| {
            let (before, last) =
                (death.last_lines).split_at(death.last_lines.len().saturating_sub(OUTPUT_LINES));
            let cause = before.iter().rfind(|line| starts_stack_trace(line));
            let output = cause.into_iter().chain(last).map(|line| sanitize(line));
            let output: Vec<String> = output.collect();
            let output: Vec<&str> = output.iter().map(String::as_str).collect();
            let status = sanitize(&death.status);
            let mut message = format!("{} exited unexpectedly: {status}", death.node);
            message.extend(output.iter().flat_map(|line| ["\n  ", line]));
            Violation {
                message,
                kind: ViolationKind::exit(&status, &output),
                servers: vec![death.node.clone()],
                at_us: Some(death.at_us),
                ..Violation::default()
            }
        });
    }
    findings.count_as(None, "process", "exited unexpectedly");
    let summary = count(processes as u64, "process").replace("processs", "processes");
    findings.finish(processes as u64, summary)
}
