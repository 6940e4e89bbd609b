//! Detects a history file's format from its first bytes.

use super::ImportError;
use super::jepsen_log;
use super::order::LOG_SLACK;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileFormat {
    Edn,
    Json,
    Log,
}

impl FileFormat {
    /// Tolerance for out-of-order timestamps, as in [`Timestamps`](super::Timestamps).
    pub fn slack(self) -> i128 {
        match self {
            FileFormat::Log => LOG_SLACK,
            FileFormat::Edn | FileFormat::Json => 0,
        }
    }
}

/// Unsupported binary formats: magic bytes, description, and help text.
const BINARY_FORMATS: [(&[u8], &str, &str); 6] = [
    (
        b"\x1f\x8b",
        "it is compressed with gzip",
        "decompress it: gunzip -c FILE > history.edn",
    ),
    (
        b"\x28\xb5\x2f\xfd",
        "it is compressed with zstd",
        "decompress it: zstd -dc FILE > history.edn",
    ),
    (
        b"\xfd7zXZ",
        "it is compressed with xz",
        "decompress it: xz -dc FILE > history.edn",
    ),
    (
        b"BZh",
        "it is compressed with bzip2",
        "decompress it: bunzip2 -c FILE > history.edn",
    ),
    (
        b"PK\x03\x04",
        "it is a zip archive",
        "extract the history and check that",
    ),
    (
        b"JEPSEN",
        "it is in Jepsen's binary format",
        "Jepsen writes history.edn next to it: check that file",
    ),
];

/// Detects the format from the start of a file, without a byte-order mark.
pub(crate) fn detect_format(head: &[u8]) -> Result<FileFormat, ImportError> {
    if let Some((_, description, help)) = BINARY_FORMATS
        .iter()
        .find(|(mark, ..)| head.starts_with(mark))
    {
        return Err(ImportError::new(
            0,
            format!("cannot read the history: {description}"),
            *help,
        ));
    }
    if head.iter().take(2).any(|byte| *byte == 0) {
        return Err(ImportError::new(
            0,
            "cannot read the history: it is binary data, UTF-32, or UTF-16 without a byte-order mark",
            "convert it to UTF-8, as in: iconv -f UTF-16LE -t UTF-8 FILE > history.edn",
        ));
    }
    // Recognize a log by its operation lines, because its other lines may start with anything.
    let text = String::from_utf8_lossy(head);
    let is_operation = |line: &str| {
        !line.trim_start().starts_with(['{', ';', '#', '"']) && jepsen_log::is_operation(line)
    };
    if text.lines().any(is_operation) {
        return Ok(FileFormat::Log);
    }
    let inside = skip_whitespace(&text);
    let inside = match inside.strip_prefix(['[', '(']) {
        Some(inside) => skip_whitespace(inside),
        None => inside,
    };
    Ok(match inside.bytes().next() {
        Some(b'{') if is_json(&inside[1..]) => FileFormat::Json,
        Some(b'{' | b'#' | b']' | b')') | None => FileFormat::Edn,
        _ => FileFormat::Log,
    })
}

/// Skips leading whitespace and EDN comments.
fn skip_whitespace(text: &str) -> &str {
    let blank = |ch: char| ch.is_whitespace() || ch == ',';
    let mut text = text.trim_start_matches(blank);
    while let Some(comment) = text.strip_prefix(';') {
        let end = comment.find(['\r', '\n']).unwrap_or(comment.len());
        text = comment[end..].trim_start_matches(blank);
    }
    text
}

/// Whether a map's entries start as in JSON: with a quoted name and a colon.
fn is_json(entries: &str) -> bool {
    let name = entries.trim_start().strip_prefix('"');
    let rest = name.and_then(|name| name.split_once('"'));
    rest.is_some_and(|(_, rest)| rest.trim_start().starts_with(':'))
}
