//! Checks that no process exits unexpectedly: only the plan takes nodes down (P4, P7).

use paxosctl_text::{count, sanitize};

use super::{CheckBase, Findings};
use crate::crash_report::excerpt;
use crate::saved::record::ProcessCrash;
use crate::saved::result::{CheckId, CheckResult, ReasonCode, Violation, ViolationKind};
use crate::under_test::ExitStatus;

/// The longest time between the crash of a child and the exit that reports it.
const SAME_CRASH_US: u64 = 1_000_000;

/// The time, node, status, output and description of a crash.
fn describe_crash(crash: &ProcessCrash) -> (u64, &String, &String, &Vec<String>, String) {
    let event = match &crash.child {
        Some(name) => format!("had a child process `{}` that crashed", sanitize(name)),
        None => "crashed while it shut down".to_owned(),
    };
    (
        crash.at_us,
        &crash.node,
        &crash.status,
        &crash.last_lines,
        event,
    )
}

/// `processes` is the total number of processes in the run.
pub(crate) fn check(base: &CheckBase, processes: usize) -> CheckResult {
    let mut findings = Findings::new(base, CheckId::NodesAlive);
    let deaths = base.record.deaths.iter().map(|death| {
        let event = "exited unexpectedly".to_owned();
        (
            death.at_us,
            &death.node,
            &death.status,
            &death.last_lines,
            event,
        )
    });
    let at_shutdown = base.circumstances.shutdown_crashes.iter();
    let exits = Vec::from_iter(deaths.chain(at_shutdown.map(describe_crash)));
    // A wrapper script or a daemon's launcher passes the crash of its child on.
    let is_passed_on = |child: &&ProcessCrash| {
        exits.iter().any(|(at_us, node, status, ..)| {
            **node == child.node
                && at_us.abs_diff(child.at_us) < SAME_CRASH_US
                && ExitStatus::parse(status).signal() == ExitStatus::parse(&child.status).signal()
        })
    };
    let children = base
        .circumstances
        .child_crashes
        .iter()
        .filter(|child| !is_passed_on(child));
    for (at_us, node, status, last_lines, event) in
        exits.iter().cloned().chain(children.map(describe_crash))
    {
        findings.violate(|| {
            let output = excerpt(last_lines, &ExitStatus::parse(status));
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
            findings.undecided(ReasonCode::UnclearExit, format!("{} failed soon after a Python traceback; if it handled that exception, set `may_abort: true` in `{}`", sanitize(&removal.server), sanitize(action)));
        }
    }
    let mut restarted = base.circumstances.allowed_exits.iter();
    if let Some(exit) = restarted.find(|exit| exit.is_unclear) {
        let evidence = format!(
            "{} failed soon after a Python traceback, and its policy restarted it; if it handled that exception, exit with a code other than 1, or name the exception in `may_exit`",
            sanitize(&exit.node)
        );
        findings.undecided(ReasonCode::UnclearExit, evidence);
    }
    findings.count_as(None, "process", "exited unexpectedly");
    let summary = count(processes as u64, "process");
    findings.finish(processes as u64, summary)
}

impl CheckBase<'_> {
    /// The membership change during which a server aborted at this time, if one did.
    pub(super) fn aborted_action(&self, at_us: u64) -> Option<String> {
        let mut aborts = self.circumstances.removals.iter().flat_map(|it| &it.aborts);
        aborts.find(|it| it.0 == at_us).map(|it| sanitize(&it.1))
    }
}

/// Whether any process of a server has crashed.
pub(crate) fn has_crash(base: &CheckBase) -> bool {
    let mut deaths = base.record.deaths.iter();
    !base.circumstances.shutdown_crashes.is_empty()
        || !base.circumstances.child_crashes.is_empty()
        || deaths.any(|death| (ExitStatus::parse(&death.status).crash(&death.last_lines)).is_some())
}
