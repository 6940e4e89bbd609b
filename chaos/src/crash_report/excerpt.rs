//! Chooses the lines of a dead process's output that explain its exit.

use paxosctl_text::sanitize;

use super::jvm::{CAUSED_BY, last_exception};
use super::line::{is_indented, reports_fault, starts_stack_trace};
use super::{ExitStatus, node, python};

/// Number of a dead process's last output lines that are quoted in the violation.
const OUTPUT_LINES: usize = 5;
/// Number of lines that are quoted from the top of a stack trace.
const STACK_LINES: usize = 12;

/// The last lines, or a stack trace from its message on, and the lines after it.
pub(crate) fn excerpt(lines: &[String], status: &ExitStatus) -> Vec<String> {
    let exception =
        node::excerpt(lines, STACK_LINES).or_else(|| python::excerpt(lines, OUTPUT_LINES));
    let shown = match exception {
        Some(exception) if !status.is_fault() => exception,
        _ => printed_excerpt(lines),
    };
    let clean = |line: &String| sanitize(&line.replace('\t', "    "));
    shown.iter().map(clean).collect()
}

/// The excerpt for runtimes that print a message before its stack.
fn printed_excerpt(lines: &[String]) -> Vec<String> {
    let tail = lines.len().saturating_sub(OUTPUT_LINES);
    let is_fatal = |line: &String| starts_stack_trace(line) || reports_fault(line);
    let fatal = lines[..tail].iter().rposition(is_fatal);
    let Some(cause) = fatal.or(last_exception(lines, tail).filter(|cause| *cause < tail)) else {
        // Frames at the start belong to an earlier stack.
        let start = lines[tail..].iter().position(|line| !is_indented(line));
        let start = start.filter(|start| is_fatal(&lines[tail + start]));
        return lines[tail + start.unwrap_or(0)..].to_vec();
    };
    // Go prints the signal below the message.
    let cause = cause - usize::from(cause > 0 && starts_stack_trace(&lines[cause - 1]));
    let shown = lines[cause..].iter().map(String::as_str);
    let mut shown = Vec::from_iter(shown.filter(|line| !line.is_empty()));
    // The process may have outlived the trace, and its last lines then give the reason for its exit.
    let later = shown.iter().rev().take(OUTPUT_LINES);
    let later = later.take_while(|line| !is_indented(line)).count();
    if shown.len() > STACK_LINES + later {
        let omitted = STACK_LINES..shown.len() - later;
        let mut causes = shown[omitted.clone()].iter().copied();
        let root_cause = causes.rfind(|line| line.starts_with(CAUSED_BY));
        shown.splice(omitted, ["…"].into_iter().chain(root_cause));
    }
    shown.into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::saved::result::{Violation, ViolationKind};

    fn shown(status: &str, text: &str) -> Vec<String> {
        let lines = Vec::from_iter(text.lines().map(str::to_owned));
        excerpt(&lines, &ExitStatus::parse(status))
    }

    fn traceback(function: &str, exception: &str) -> String {
        format!(
            "Traceback (most recent call last):\n  File \"kv.py\", line 9, in {function}\n    load()\n  \
             File \"kv.py\", line 3, in load\n    assert_loaded()\n    ^^^\n{exception}"
        )
    }

    #[test]
    fn an_excerpt_shows_the_top_of_the_stack() {
        let trace = format!(
            "ready\npanic: nil map\n\ngoroutine 21:\nmain.do()\n\tmain.go:65\n{}",
            "library.call()\n\tfsm.go:4\n".repeat(9)
        );
        let excerpt = |text: &str| shown("exit 1", text).join("\n");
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
        let uncaught = "Exception in thread \"main\" Gap\n    at Kv.main(Kv.java:1)";
        assert_eq!(excerpt(&format!("{caught}\n{uncaught}")), uncaught);
        assert_eq!(
            excerpt(&traceback("main", "kv.Torn: no manifest\nbye")),
            "kv.Torn: no manifest\n  File \"kv.py\", line 3, in load\n    assert_loaded()\nbye"
        );
        let survived = caught + "\n1\n2\n3\n4\ndisk is full";
        assert_eq!(excerpt(&survived), "1\n2\n3\n4\ndisk is full");
    }

    #[test]
    fn a_crash_is_named_by_its_exception_its_root_cause_and_a_later_fatal_line() {
        let (uncaught, logged) = (
            traceback("<module>", "KeyError: 7"),
            traceback("serve", "KeyError: 7"),
        );
        let link = "The above exception was the direct cause of the following exception:";
        let wrapper = traceback("<module>", "RuntimeError: cannot start");
        let boxed = String::from_iter(logged.lines().map(|line| format!("    | {line}\n")));
        let group = "  | ExceptionGroup: 1 error\n  +-+---- 1 ----";
        let (closing, frame) = ("\nclosed".repeat(9), "\n\tat Kv.run(Kv.java:7)");
        let dump = "Current thread 0x7f (most recent call first):\n  File \"kv.py\", line 3 in f\n";
        for (status, output, expected) in [
            ("exit 1", format!("{logged}\nERROR exiting"), "KeyError: 7"),
            ("signal 6", format!("{logged}\naborting"), "KeyError: 7"),
            ("exit 1", format!("{uncaught}{closing}"), "KeyError: 7"),
            ("exit 1", format!("{logged}{closing}"), "exit 1"),
            ("exit 1", format!("{group}\n{boxed}    +--"), "KeyError: 7"),
            ("signal 11", logged.clone(), "signal 11"),
            (
                "exit 1",
                traceback("<module>", "ValueError: bad config:\n  no port"),
                "ValueError bad config",
            ),
            (
                "exit 1",
                format!("{uncaught}\n    File \"worker.py\", line 2, in run\nclosed"),
                "KeyError: 7",
            ),
            (
                "exit 1",
                format!("OSError\n{wrapper}\n{logged}"),
                "KeyError: 7",
            ),
            (
                "exit 3",
                format!("{logged}\nCRITICAL gap"),
                "KeyError: 7; CRITICAL gap",
            ),
            (
                "exit 1",
                format!("{logged}\n\n{link}\n\n{wrapper}"),
                "RuntimeError: cannot start; Caused by: KeyError: 7",
            ),
            (
                "signal 11",
                format!("Fatal Python error: Segmentation fault\n{}", dump.repeat(4)),
                "Fatal Python error: Segmentation fault",
            ),
            (
                "exit 1",
                format!("Failure: no epoch{frame}\nCaused by: IO{frame}\nCaused by: EOF{frame}"),
                "Failure: no epoch; Caused by: EOF",
            ),
            (
                "exit 1",
                format!("Gap{frame}\n\tSuppressed: IO{frame}\n\tCaused by: Closed{frame}"),
                "Gap",
            ),
            (
                "exit 2",
                format!("Retry{frame}\nCaused by: Refused{frame}\nFATAL: gap"),
                "Retry; Caused by: Refused; FATAL: gap",
            ),
        ] {
            let lines = shown(status, &output);
            let violation = Violation {
                message: format!("s1 exited: {status}\n  {}", lines.join("\n  ")),
                kind: ViolationKind::exit(
                    status,
                    &Vec::from_iter(lines.iter().map(String::as_str)),
                ),
                ..Violation::default()
            };
            assert_eq!(violation.subject().as_deref(), Some(expected), "{output}");
        }
    }
}
