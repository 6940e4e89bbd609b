//! The reports of Python: a traceback has a heading, the frames from the outermost on, and last the exception.

use super::jvm::CAUSED_BY;
use super::line::{count_margin_lines, is_indented, is_message};

pub(super) const HEADING: &str = "Traceback (most recent call last):";
/// The ends of a program's first frame.
pub(super) const IN_MODULE: &str = "in <module>";
pub(super) const IN_MAIN_MODULE: &str = "in _run_module_as_main";
const GROUP_HEADING: &str = "  + Exception Group Traceback (";
/// Begins the lines of a group's own traceback. Those of its members are indented further.
const GROUP_BOX: &str = "  | ";

/// The exit codes after an uncaught exception: 120 if the interpreter also fails to flush its output.
pub(super) const UNCAUGHT_CODES: [i32; 2] = [1, 120];

pub(super) const CRASH_MARKERS: &[&str] = &[HEADING, IN_MODULE, IN_MAIN_MODULE];

pub(super) fn starts_fatal_error(line: &str) -> bool {
    line.starts_with("Fatal Python error: ")
}

pub(super) fn starts_traceback(line: &str) -> bool {
    line.starts_with("Traceback (") || line.starts_with(GROUP_HEADING)
}

/// Whether a line ends with the heading of a traceback. Unfinished output, or the name of an exception group, may precede it.
pub(super) fn ends_with_heading(line: &str) -> bool {
    line.ends_with(HEADING)
}

/// Whether a line is the exception that SIGINT raises.
pub(super) fn is_interruption(line: &str) -> bool {
    line.starts_with("KeyboardInterrupt")
}

/// Whether a line is a frame, or the location of a syntax error. A traceback that a message quotes is indented further.
pub(super) fn is_frame(line: &str) -> bool {
    line.starts_with("  File \"")
}

/// Whether a frame is the program's first. The traceback of a caught exception begins at the frame that caught it.
fn is_outermost_frame(frame: &str) -> bool {
    frame.ends_with(IN_MODULE) || frame.ends_with(IN_MAIN_MODULE)
}

/// Whether a traceback has ended a process that failed, given the lines after its heading. The exception is one of the `max_last_lines`.
///
/// Python reads the source files while it prints the frames, so the lines of other threads may come between them.
pub(super) fn is_fatal(rest: &[String], max_last_lines: usize) -> bool {
    let own = rest.iter().take_while(|line| !ends_with_heading(line));
    let own = own.map(|line| line.strip_prefix(GROUP_BOX).unwrap_or(line));
    let mut frames = own.enumerate().filter(|(_, line)| is_frame(line));
    frames.next().is_some_and(|(first, frame)| {
        let last = frames.last().map_or(first, |(last, _)| last);
        // The exception of a group is not at the margin.
        let boxed_lines = usize::from(rest[first].starts_with(GROUP_BOX));
        is_outermost_frame(frame)
            && boxed_lines + count_margin_lines(&rest[last..]) <= max_last_lines
    })
}

/// The exception of the last traceback.
pub(super) fn last_exception(lines: &[String]) -> Option<String> {
    let frame = lines.iter().rposition(|line| is_frame(line))?;
    lines[frame..].iter().find(|line| is_message(line)).cloned()
}

/// The indices of the lines of a traceback.
#[derive(Clone, Copy)]
struct Traceback {
    heading: usize,
    innermost_frame: usize,
    exception: usize,
}

impl Traceback {
    fn last(lines: &[&str]) -> Option<Traceback> {
        let is_call = |line: &&str| is_frame(line) && line.contains(", in ");
        let frame = lines.iter().rposition(is_call)?;
        let is_at_margin = |line: &&str| !is_indented(line);
        Some(Traceback {
            heading: lines[..frame].iter().rposition(is_at_margin).unwrap_or(0),
            innermost_frame: frame,
            exception: frame + lines[frame..].iter().position(is_at_margin)?,
        })
    }

    /// The traceback of the exception that caused this one, or whose handler raised it.
    fn cause(&self, lines: &[&str]) -> Option<Traceback> {
        let earlier = Traceback::last(&lines[..self.heading])?;
        let mut between = lines[earlier.exception..self.heading].iter();
        between
            .any(|line| line.contains(" above exception"))
            .then_some(earlier)
    }

    /// The exception, its innermost frame and that frame's source line.
    fn summary(&self, lines: &[&str], prefix: &str) -> Vec<String> {
        let frame = lines[self.innermost_frame..self.exception].iter().take(2);
        let mut shown = vec![format!("{prefix}{}", lines[self.exception])];
        shown.extend(frame.map(|line| (*line).to_owned()));
        shown
    }
}

/// A line without the box that Python draws around the tracebacks of an exception group; `None` for the top or bottom of the box.
pub(super) fn unboxed(line: &str) -> Option<&str> {
    match line.strip_prefix(' ').map(str::trim_start) {
        Some(text) if text.starts_with("+-") => None,
        Some(text) => text.strip_prefix("| ").or(Some(line)),
        None => Some(line),
    }
}

/// The last traceback in the order of the JVM, and the lines after it. It must be among the last lines, unless it has unwound
/// the whole program.
pub(super) fn excerpt(lines: &[String], max_later_lines: usize) -> Option<Vec<String>> {
    let lines = Vec::from_iter(lines.iter().filter_map(|line| unboxed(line)));
    let last = Traceback::last(&lines)?;
    let later = &lines[last.exception + 1..];
    if later.len() >= max_later_lines && !is_outermost_frame(lines[last.heading + 1]) {
        return None;
    }
    let mut shown = last.summary(&lines, "");
    let causes = std::iter::successors(last.cause(&lines), |effect| effect.cause(&lines));
    if let Some(root) = causes.last() {
        shown.extend(root.summary(&lines, CAUSED_BY));
    }
    let omitted = later.len().saturating_sub(max_later_lines);
    shown.extend((omitted > 0).then(|| "…".to_owned()));
    shown.extend(later[omitted..].iter().map(|line| (*line).to_owned()));
    Some(shown)
}
