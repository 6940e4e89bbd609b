//! Reads `version` and `name`, which both plans and descriptions have.

use std::path::Path;

use super::error::SourceSpan;
use super::raw::RawEntry;
use super::reader::Reader;
use crate::name::is_word_char;

/// Validates the format version; `file_kind` is `plan` or `description`.
pub(super) fn read_version(
    reader: &mut Reader,
    version: Option<RawEntry>,
    start: SourceSpan,
    file_kind: &str,
) {
    let Some(version) = version else {
        let help = format!("begin the {file_kind} with version: 1");
        reader.error(start, "`version` is missing", help);
        return;
    };
    if version.value.text() != Some("1") {
        let message = format!("unknown {file_kind} version {}", version.value.describe());
        let help = "this paxosctl reads version: 1";
        reader.error(version.value.span, message, help);
    }
}

/// Parses the name of `subject`, such as `a system`.
pub(super) fn parse_name(
    reader: &mut Reader,
    entry: RawEntry,
    subject: &str,
    parse: fn(&str) -> Result<String, &'static str>,
) -> String {
    let Some(text) = reader.text(entry) else {
        return String::new();
    };
    parse(text).unwrap_or_else(|help| {
        let message = format!("`{text}` is not a valid name for {subject}");
        reader.error(entry.value.span, message, help);
        String::new()
    })
}

/// Derives a name from the file stem, replacing invalid characters.
pub(super) fn name_from_path(path: &Path, fallback: &str) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let is_kept = |c: char| is_word_char(c) || matches!(c, '-' | '_');
    let fit = |c: char| if is_kept(c) { c } else { '-' };
    let stem: String = stem.chars().map(fit).collect();
    match stem.trim_matches('-') {
        "" => fallback.to_owned(),
        stem => stem.to_owned(),
    }
}
