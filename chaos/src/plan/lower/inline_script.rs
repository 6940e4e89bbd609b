//! Inline chat scripts: `script: |` followed by the lines, instead of a file name.

use std::time::Duration;

use super::scripts::Script;
use crate::plan::error::FileId;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;

/// Builds the script whose `lines` are the value of `entry`. It keeps the plan's own text and line numbers, so that
/// errors point into the plan.
pub(super) fn inline_script(
    reader: &mut Reader,
    entry: RawEntry,
    lines: &str,
    starts: Duration,
) -> Option<Script> {
    let first = entry.value.span.line;
    let below = reader.errors.text(FileId::PLAN).lines().skip(first);
    let below: Vec<&str> = below.take(lines.lines().count()).collect();
    let same = |(there, line): (&&str, &str)| there.trim() == line.trim();
    if below.len() < lines.lines().count() || !below.iter().zip(lines.lines()).all(same) {
        let message = "the lines of this script are folded into one";
        let help = "write `script: |`, then indent each script line on its own line below it";
        reader.error(entry.value.span, message, help);
        return None;
    }
    Some(Script {
        file: FileId::PLAN,
        text: "\n".repeat(first) + &below.join("\n"),
        starts,
        line: entry.key.span.line,
    })
}
