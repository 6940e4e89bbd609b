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
    let deaths = base.record.deaths.iter().map(|it| {
        (
            it.at_us,
            &it.node,
            &it.status,
            &it.last_lines,
            "exited unexpectedly",
        )
    });
    let crashes = base.circumstances.shutdown_crashes.iter().map(|it| {
        (
            it.at_us,
            &it.node,
            &it.status,
            &it.last_lines,
            "crashed while it shut down",
        )
    });
    for (at_us, node, status, last_lines, event) in deaths.chain(crashes) {
        findings.violate(|| {
            let (before, last) = last_lines.split_at(last_lines.len().saturating_sub(OUTPUT_LINES));
            let cause = before.iter().rfind(|line| starts_stack_trace(line));
            let output = cause.into_iter().chain(last).map(|line| sanitize(line));
            let output: Vec<String> = output.collect();
            let output: Vec<&str> = output.iter().map(String::as_str).collect();
            let status = sanitize(status);
            let mut message = format!("{node} {event}: {status}");
            if let Some(action) = base.aborted_action(at_us) {
                message +=
                    &format!(" (if it aborts by design, set `may_abort: true` in `{action}`)");
            }
            message.extend(output.iter().flat_map(|line| ["\n  ", line]));
            Violation {
                message,
                kind: ViolationKind::exit(&status, &output),
                servers: vec![node.clone()],
                at_us: Some(at_us),
                ..Violation::default()
            }
        });
    }
    for removal in &base.circumstances.removals {
        if let Some(action) = &removal.unclear_exit {
            findings.undecided(format!("{} failed soon after a Python traceback; if it handled that exception, set `may_abort: true` in `{}`", sanitize(&removal.server), sanitize(action)));
        }
    }
    findings.count_as(None, "process", "exited unexpectedly");
    let summary = count(processes as u64, "process").replace("processs", "processes");
    findings.finish(processes as u64, summary)
}

impl CheckBase<'_> {
    /// The membership change during which a server aborted at this time, if one did.
    pub(super) fn aborted_action(&self, at_us: u64) -> Option<String> {
        let mut aborts = self.circumstances.removals.iter().flat_map(|it| &it.aborts);
        aborts.find(|it| it.0 == at_us).map(|it| sanitize(&it.1))
    }
}
