//! The bug reports of Redis and Valkey. Hundreds of lines of registers and statistics follow the cause.

/// The lines that may follow the end of a report.
const FOOTER_LINES: usize = 10;
const CAUSES: [&str; 3] = ["Guru Meditation", "is not true", "crashed by signal"];

/// The output up to the cause of a bug report, if it ends with one.
pub(super) fn until_cause(lines: &[String]) -> Option<&[String]> {
    let start = (lines.iter()).rposition(|line| line.contains(" BUG REPORT START"))?;
    // A second crash may cut the report short, so its end need not be there.
    let mut before_footer = lines[start..].iter().rev().skip(FOOTER_LINES);
    if before_footer.any(|line| line.contains(" BUG REPORT END")) {
        return None;
    }
    let is_cause = |line: &String| CAUSES.iter().any(|cause| line.contains(cause));
    Some(&lines[..=start + lines[start..].iter().position(is_cause)?])
}
