//! The output of a digest command: its short form for the history, and the difference between two outputs.

use std::hash::{DefaultHasher, Hash, Hasher};

use paxosctl_engine::under_test::CommandResult;
use paxosctl_text::{message, sanitize};

use crate::backend::external::host::{Exec, ExecResult};
use crate::clients::login::mask_output;

pub(super) const MAX_BYTES: usize = 16 << 20;
/// The file with the output of a server that differs from another, in the server's directory.
pub(super) const FILE: &str = "digest.txt";
/// A longer digest is recorded as its beginning and a hash.
const MAX_CHARS: usize = 80;
/// The characters that are shown before a difference, and from it on.
const CONTEXT_CHARS: usize = 30;

/// `None` for binary output.
fn as_text(output: &[u8]) -> Option<&str> {
    str::from_utf8(output)
        .ok()
        .filter(|text| !text.contains('\0'))
}

/// The bytes that are compared. In binary output, white space is data.
fn trimmed(output: &[u8]) -> &[u8] {
    as_text(output).map_or(output, |text| text.trim().as_bytes())
}

/// The output with passwords masked, and with escape sequences if it is binary.
pub fn readable(output: &[u8]) -> String {
    let escaped = || {
        output
            .utf8_chunks()
            .map(|it| {
                format!(
                    "{}{}",
                    it.valid().replace('\0', "\\0"),
                    it.invalid().escape_ascii()
                )
            })
            .collect()
    };
    mask_output(&as_text(output).map_or_else(escaped, |text| text.trim().to_owned()))
}

/// The output as one short line.
pub(super) fn short_form(exec: &Exec, done: &ExecResult) -> CommandResult {
    if !done.is_well() {
        return match exec.last_error().as_str() {
            "" => done.outcome(),
            error => Err(format!("{}: {error}", done.status)),
        };
    }
    let bytes = exec.whole_output().ok_or_else(|| {
        format!(
            "its output has {} MiB or more: pipe it through sha256sum",
            MAX_BYTES >> 20
        )
    })?;
    let output = trimmed(bytes);
    let shown = message(
        &String::from_iter(
            as_text(bytes)
                .map_or("binary output", |_| done.printed.trim())
                .chars()
                .take(MAX_CHARS),
        )
        .replace('\n', " "),
    );
    if shown.as_bytes() == output {
        return Ok(shown);
    }
    let mut hasher = DefaultHasher::new();
    output.hash(&mut hasher);
    Ok(format!("{shown}… (hash {:016x})", hasher.finish()))
}

/// Describes the first difference between the outputs of two servers. `None` if their short forms show it.
pub(super) fn first_difference(outputs: [(&str, &str); 2]) -> Option<String> {
    let [one, other] = outputs.map(|it| it.1);
    if one == other
        || [one, other]
            .iter()
            .all(|it| it.len() <= MAX_CHARS && !it.contains('\\'))
    {
        return None;
    }
    let common = one.chars().zip(other.chars()).take_while(|(a, b)| a == b);
    let offset: usize = common.map(|it| it.0.len_utf8()).sum();
    let start = one[..offset]
        .char_indices()
        .nth_back(CONTEXT_CHARS)
        .map_or(0, |it| it.0);
    let excerpts = outputs.map(|(server, text)| {
        let end = text[offset..]
            .char_indices()
            .nth(CONTEXT_CHARS)
            .map_or(text.len(), |it| offset + it.0);
        let [before, after] =
            [start > 0, end < text.len()].map(|is_cut| if is_cut { "…" } else { "" });
        format!(
            "\n{server}: {before}{}{after} ({} bytes)",
            sanitize(&text[start..end]),
            text.len()
        )
    });
    Some(format!(
        "the first difference is in line {} of nodes/*/{FILE}, at byte {}{}",
        one[..offset].matches('\n').count() + 1,
        offset + 1,
        excerpts.concat()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_output_loses_no_byte() {
        assert_eq!(trimmed(b" 7\n"), b"7");
        assert_ne!(
            trimmed(&9_u32.to_le_bytes()),
            trimmed(&10_u32.to_le_bytes())
        );
        assert_eq!(readable(b"a\0\xf9"), r"a\0\xf9");
    }

    #[test]
    fn a_difference_is_shown_with_its_context() {
        let common = format!("a\n{}", "é".repeat(50));
        let difference =
            first_difference([("s1", &common), ("s2", &format!("{common}7"))]).unwrap();
        let context = "é".repeat(31);
        assert_eq!(
            difference,
            format!(
                "the first difference is in line 2 of nodes/*/digest.txt, at byte 103\ns1: …{context} (102 bytes)\ns2: …{context}7 (103 bytes)"
            )
        );
        assert_eq!(first_difference([("s1", "7"), ("s2", "9")]), None);
    }
}
