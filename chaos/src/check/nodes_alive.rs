//! Checks that no process exits unexpectedly: only the plan takes nodes down (P4, P7).

use paxosctl_text::{count, sanitize};

use super::{CheckBase, Findings};
use crate::saved::history::output_index::starts_stack_trace;
use crate::saved::record::ProcessCrash;
use crate::saved::result::{
    CAUSED_BY, CheckResult, ReasonCode, Violation, ViolationKind, fatal_line,
};
use crate::under_test::{ExitStatus, reports_fault};

/// Number of a dead process's last output lines that are quoted in the violation.
const OUTPUT_LINES: usize = 5;
/// Number of lines that are quoted from the top of a stack trace.
const STACK_LINES: usize = 12;
/// The longest time between the crash of a child and the exit that reports it.
const SAME_CRASH_US: u64 = 1_000_000;

/// The message of the exception whose stack reaches into the lines from `tail` on. A program that catches an exception prints it
/// without a prefix that would identify it.
fn last_exception(lines: &[String], tail: usize) -> Option<usize> {
    let is_frame = |line: &String| line.starts_with([' ', '\t']) && line.trim().starts_with("at ");
    let frame = lines
        .iter()
        .rposition(is_frame)
        .filter(|frame| *frame >= tail)?;
    let is_message = |line: &String| !line.starts_with([' ', '\t']) && !line.starts_with(CAUSED_BY);
    lines[..frame].iter().rposition(is_message)
}

/// The excerpt of output that has a Python traceback among its last lines: the exception with its innermost frame, or the lines
/// after it if the program handled it and failed later.
fn python_excerpt<'a>(lines: &'a [String], status: &ExitStatus) -> Option<Vec<&'a String>> {
    let frame = lines
        .iter()
        .rposition(|line| line.starts_with("  File \""))?;
    let length = lines[frame..]
        .iter()
        .position(|line| !line.starts_with(' '))?;
    let (stack, message) = lines[frame..].split_at(length);
    let later = Vec::from_iter(message[1..].iter().map(String::as_str));
    let was_handled = fatal_line(&later).is_some() || status.signal().is_some();
    if message.len() > OUTPUT_LINES {
        None
    } else if was_handled && !later.is_empty() {
        Some(message[1..].iter().collect())
    } else {
        Some(message.iter().chain(stack.iter().take(2)).collect())
    }
}

/// The last lines, or the top of a stack trace that begins above them.
fn excerpt(lines: &[String], status: &ExitStatus) -> Vec<String> {
    if let Some(shown) = python_excerpt(lines, status) {
        return shown.into_iter().map(|line| sanitize(line)).collect();
    }
    let tail = lines.len().saturating_sub(OUTPUT_LINES);
    let mut shown = Vec::from_iter(lines[tail..].iter().map(String::as_str));
    let fatal = lines[..tail]
        .iter()
        .rposition(|line| starts_stack_trace(line) || reports_fault(line));
    if let Some(cause) = fatal.or(last_exception(lines, tail).filter(|cause| *cause < tail)) {
        // Go prints the signal below the message.
        let cause = cause - usize::from(cause > 0 && starts_stack_trace(&lines[cause - 1]));
        shown = Vec::from_iter(
            lines[cause..]
                .iter()
                .map(String::as_str)
                .filter(|it| !it.is_empty()),
        );
        // The process may have outlived the trace, and its last lines then give the reason for its exit.
        let later = shown
            .iter()
            .rev()
            .take(OUTPUT_LINES)
            .take_while(|it| !it.starts_with([' ', '\t']))
            .count();
        if shown.len() > STACK_LINES + later {
            let omitted = STACK_LINES..shown.len() - later;
            let mut causes = shown[omitted.clone()].iter().copied();
            let root_cause = causes.rfind(|line| line.starts_with(CAUSED_BY));
            shown.splice(omitted, ["…"].into_iter().chain(root_cause));
        }
    }
    shown
        .iter()
        .map(|line| sanitize(&line.replace('\t', "    ")))
        .collect()
}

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
    let mut findings = Findings::new(base, "nodes-alive");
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

#[cfg(test)]
mod tests {
    use super::ExitStatus;

    fn excerpt_with(status: ExitStatus, text: &str) -> String {
        super::excerpt(&Vec::from_iter(text.lines().map(str::to_owned)), &status).join("\n")
    }

    #[test]
    fn a_handled_python_exception_is_not_the_cause_of_a_later_failure() {
        let handled = "Traceback (most recent call last):\n  File \"kv.py\", line 3\n    send()\nPeerException: reset";
        for (status, later) in [
            (ExitStatus::Code(1), "retrying\nERROR cannot open the WAL"),
            (ExitStatus::Code(3), "FATAL: gap in the log\nbye"),
            (ExitStatus::Signal(11), "applied entry 7"),
        ] {
            assert_eq!(excerpt_with(status, &format!("{handled}\n{later}")), later);
        }
    }

    #[test]
    fn an_excerpt_shows_the_top_of_the_stack() {
        let trace = format!(
            "ready\npanic: nil map\n\ngoroutine 21:\nmain.do()\n\tmain.go:65\n{}",
            "library.call()\n\tfsm.go:4\n".repeat(9)
        );
        let excerpt = |text: &str| excerpt_with(ExitStatus::Code(1), text);
        assert!(
            excerpt(&trace)
                .starts_with("panic: nil map\ngoroutine 21:\nmain.do()\n    main.go:65\n")
        );
        assert!(excerpt(&trace).ends_with("fsm.go:4\n…"));
        assert!(excerpt(&(trace + "disk is full")).ends_with("…\ndisk is full"));

        let frames = "\tat Log.truncate(Log.java:7)\n".repeat(20);
        let caught = format!(
            "ready\nRaftException: log error\n{frames}Caused by: IOException\n{frames}\t... 3 more"
        );
        assert!(excerpt(&caught).starts_with("RaftException: log error\n    at Log.truncate"));
        assert!(excerpt(&caught).ends_with("…\nCaused by: IOException"));
        let python = "Traceback (most recent call last):\n  File \"kv.py\", line 9\n    load()\n  File \"kv.py\", line 3\n    raise E\n    ^^^\nkv.Torn: no manifest\nsee the manual";
        assert_eq!(
            excerpt(python),
            "kv.Torn: no manifest\nsee the manual\n  File \"kv.py\", line 3\n    raise E"
        );
        let survived = caught + "\n1\n2\n3\n4\ndisk is full";
        assert_eq!(excerpt(&survived), "1\n2\n3\n4\ndisk is full");
    }
}
