//! Names a crash by the excerpt of its output. A result stores only that excerpt, so saved results are named by the same rules.

use super::jvm::{self, CAUSED_BY};
use super::line::starts_stack_trace;
use super::{ExitStatus, python, rust};

/// Words of an output line that gives the cause of a crash.
const CRASH_WORDS: [&str; 6] = [
    "panic",
    "fatal",
    "critical",
    "assert",
    "exception",
    "guru meditation",
];
/// Words that are common in any log, and give the cause only in a process's last line.
const ERROR_WORDS: [&str; 5] = ["error", "fail", "cannot", "corrupt", "abort"];

/// The parts of a date that have no digit.
const DATE_WORDS: [&str; 19] = [
    "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun", "Jan", "Feb", "Mar", "Apr", "May", "Jun",
    "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

fn is_severity(cause: &str) -> bool {
    let mut severities = CRASH_WORDS.iter().chain(&ERROR_WORDS);
    severities.any(|word| cause.eq_ignore_ascii_case(word))
}

/// A stack frame may name an assertion helper, but does not say what failed. Earlier releases stored its tab escaped.
fn is_frame(line: &str) -> bool {
    jvm::is_frame(&line.replace("\\t", " ")) || python::is_frame(line)
}

fn mentions(line: &str, words: &[&str]) -> bool {
    let line = line.to_lowercase();
    words.iter().any(|word| line.contains(word))
}

/// The last exception that has a stack, its root cause, and a fatal line after them. Each of these may be the same for unrelated
/// crashes, and the output does not tell whether a logged exception has led to the later line.
fn exception_message(output: &[&str]) -> Option<String> {
    let indentation = |line: &str| line.len() - line.trim_start().len();
    let lines = output.iter().filter(|line| !line.trim().is_empty());
    let margin = lines.map(|line| indentation(line)).min()?;
    let is_message = |line: &str| indentation(line) == margin && !is_frame(line);
    let mut stacks = (1..output.len()).filter(|&index| is_frame(output[index]));
    let is_exception = |index: &usize| {
        let (line, text) = (output[index - 1], output[index - 1].trim());
        // Python's headings end with `(most recent call last):` or `first):`.
        is_message(line) && !text.starts_with(CAUSED_BY) && !text.ends_with("):")
    };
    // A runtime's report of an uncaught error outranks the exceptions that a program logs.
    let uncaught = (output.iter()).position(|line| starts_stack_trace(line.trim()));
    let stack = match uncaught {
        Some(line) => stacks.find(|stack| *stack == line + 1)?,
        None => stacks.rfind(is_exception)?,
    };
    let later = output[stack..].iter().filter(|line| is_message(line));
    let (causes, others): (Vec<&str>, Vec<&str>) =
        (later.map(|line| line.trim())).partition(|line| line.starts_with(CAUSED_BY));
    let fatal = (others.iter()).find(|line| uncaught.is_none() && mentions(line, &CRASH_WORDS));
    let parts = [Some(&output[stack - 1].trim()), causes.last(), fatal];
    Some(Vec::from_iter(parts.into_iter().flatten().copied()).join("; "))
}

/// The text of a process's output that explains its exit.
pub(crate) fn fatal_message(status: &ExitStatus, output: &[&str]) -> Option<String> {
    if !status.is_fault()
        && let Some(message) = exception_message(output)
    {
        return Some(message);
    }
    // Python quotes a source line below each frame.
    let is_source = |index: usize| index > 0 && python::is_frame(output[index - 1]);
    let messages = (0..output.len()).filter(|&index| !is_frame(output[index]) && !is_source(index));
    let lines = || messages.clone().map(|index| output[index].trim());
    let is_error = |line: &&str| !status.is_fault() && mentions(line, &ERROR_WORDS);
    (lines().find(|line| starts_stack_trace(line)))
        .or_else(|| lines().find(|line| mentions(line, &CRASH_WORDS)))
        .or_else(|| lines().next_back().filter(is_error))
        .map(str::to_owned)
}

/// The part of a process's fatal message that is the same in every run.
pub(crate) fn cause(status: &ExitStatus, output: &[&str]) -> Option<String> {
    if let Some(message) = before_quoted_line(status, output) {
        return Some(format!("{} …", constant_words(message)));
    }
    let line = &fatal_message(status, output)?;
    let cause = match line.split(' ').find(|word| rust::is_location(word)) {
        // The message of a Rust panic follows the line with its location.
        Some(location) if line.ends_with(location) => {
            let mut later = output.iter().skip_while(|other| other.trim() != line);
            format!("{location} {}", constant_words(later.nth(1).unwrap_or(&"")))
        }
        Some(location) => format!("{location} {}", constant_words(line)),
        None => constant_words(line),
    };
    let cause = cause.trim_end();
    // A lone word such as `FATAL` tells less than the status.
    (!is_severity(cause)).then(|| cause.to_owned())
}

/// The part of a panic's description that is the same in every run. A Rust panic keeps its location, but not its thread.
pub(crate) fn panic_cause(panic: &str) -> String {
    match rust::split_panic(panic) {
        Some((location, message)) => format!("{location} {}", constant_words(message)),
        None => constant_words(panic),
    }
}

/// The start of a fatal message that ends by quoting a line of input, with its line break. The input differs between runs.
fn before_quoted_line<'a>(status: &ExitStatus, output: &[&'a str]) -> Option<&'a str> {
    let (last, earlier) = output.split_last()?;
    let quote = last
        .trim()
        .chars()
        .next()
        .filter(|ch| "\"'`".contains(*ch))?;
    let line = earlier.last()?.trim();
    let is_fatal = !last.contains(char::is_alphanumeric)
        && fatal_message(status, earlier).as_deref() == Some(line);
    if !is_fatal {
        return None;
    }
    // The input may have quotes of its own, as JSON does.
    let parts = line
        .split_once(&format!(" {quote}"))
        .or(line.rsplit_once(quote));
    Some(parts?.0)
}

/// The words of a line without its numbers, such as times, ids and addresses. After a dot, as in `log.af`, a number needs no digit.
pub fn constant_words(line: &str) -> String {
    let is_separator = |ch: char| !ch.is_alphanumeric() && ch != '-';
    let mut follows_dot = false;
    let words = line.split_inclusive(is_separator).filter_map(|piece| {
        let word = piece.trim_end_matches(is_separator);
        let is_number = word.contains(char::is_numeric)
            || (follows_dot && word.chars().all(|ch| matches!(ch, 'a'..='f')));
        follows_dot = piece.ends_with('.');
        (!word.is_empty() && !is_number && !DATE_WORDS.contains(&word)).then_some(word)
    });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_of_an_exit_is_its_most_specific_line() {
        let cases: [(&[&str], Option<&str>); 14] = [
            (
                &["FATAL: bad header in log.af"],
                Some("FATAL bad header in log"),
            ),
            (
                &[r#"error: corrupt file "{"peer": "replica"}"#, "\"."],
                Some("error corrupt file …"),
            ),
            (&["error: corrupt file \"\"."], Some("error corrupt file")),
            (
                &["error: corrupt file \"a1 replica", "\"."],
                Some("error corrupt file …"),
            ),
            (&["loaded \"a1 replica", "\"."], None),
            (
                &["assertions enabled", "panic: gap at index 7", "bye"],
                Some("panic gap at index"),
            ),
            (
                &[
                    "thread 'main' (71) panicked at src/log.rs:4:9:",
                    "hole at 7",
                ],
                Some("src/log.rs:4:9: hole at"),
            ),
            (
                &["panic: cannot apply entry 17: log hole"],
                Some("panic cannot apply entry log hole"),
            ),
            (&["panic: s1 gone"], Some("panic gone")),
            (
                &["\\tat Preconditions.assertTrue(P.java:7)", "FATAL bad term"],
                Some("FATAL bad term"),
            ),
            (&["cannot open segment 12"], Some("cannot open segment")),
            (&["cannot reach the leader", "applied entry 7"], None),
            (&["Mon Dec 28 01:00:01 FATAL: torn"], Some("FATAL torn")),
            (&[], None),
        ];
        for (output, expected) in cases {
            assert_eq!(
                cause(&ExitStatus::Code(1), output).as_deref(),
                expected,
                "{output:?}"
            );
        }
    }
}
