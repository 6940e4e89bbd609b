//! Decodes a file's bytes as UTF-8, or as UTF-16 if a byte-order mark says so.

/// Error for bytes that are not valid text, with the position and the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct DecodeError {
    /// Line number, starting at 1.
    pub line: usize,
    /// Column in characters, starting at 1.
    pub column: usize,
    pub reason: String,
    /// Advice on how to fix the file.
    pub help: &'static str,
    /// Lossy decoding of the input, for display.
    pub text: String,
}

/// Decodes the contents of a file. Its lines keep their endings, LF or CRLF.
///
/// # Errors
/// The bytes are malformed, or contain a zero byte. A carriage return without a line feed is an error too: the YAML
/// parser ends a line there and [`str::lines`] does not, so the file would be misread.
pub fn decode(bytes: impl AsRef<[u8]>) -> Result<String, DecodeError> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes.as_ref());
    let mut carriage_returns = text.match_indices('\r').map(|(at, _)| at);
    let (at, reason, help) = if let Some(at) = text.find('\0') {
        (
            at,
            "a zero byte: this is binary data, UTF-32, or UTF-16 without a byte-order mark".into(),
            "save it as UTF-8, or convert it, as in: iconv -f UTF-16LE -t UTF-8 FILE > NEW",
        )
    } else if is_malformed {
        (
            text.find(char::REPLACEMENT_CHARACTER).unwrap_or_default(),
            format!("this is not valid {}", encoding.name()),
            "save it as UTF-8, or convert it, as in: iconv -f WINDOWS-1252 -t UTF-8 FILE > NEW",
        )
    } else if let Some(at) = carriage_returns.find(|at| !text[*at..].starts_with("\r\n")) {
        (
            at,
            "a carriage return without a line feed".into(),
            r"save it with LF or CRLF line endings, or convert it: tr '\r' '\n' < FILE > NEW",
        )
    } else {
        return Ok(text.into_owned());
    };
    let line_start = text[..at].rfind('\n').map_or(0, |end| end + 1);
    Err(DecodeError {
        line: 1 + text[..at].matches('\n').count(),
        column: 1 + text[line_start..at].chars().count(),
        reason,
        help,
        text: text.into_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "00:01 ann: größe 🎉\r\n00:02 bob: “hi” \u{fffd}\n";

    fn utf16_bytes(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf16_bytes(&marked, u16::to_le_bytes),
            utf16_bytes(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes), Ok(TEXT.to_owned()), "{bytes:?}");
        }
        assert_eq!(decode(b""), Ok(String::new()));
    }

    #[test]
    fn other_input_is_refused_with_its_position() {
        for (bytes, position, reason) in [
            (&b"a\r\nann: caf\xe9\r\n"[..], (2, 9), "not valid UTF-8"),
            (b"\xff\xfea\0\n\0b", (2, 1), "not valid UTF-16LE"),
            (b"a\0\xe9\0", (1, 2), "without a byte-order mark"),
            (b"\0a\0b", (1, 1), "without a byte-order mark"),
            (b"\xff\xfe\0\0a\0\0\0", (1, 1), "UTF-32"),
            (b"ab\ncd\0ef", (2, 3), "binary data"),
            (b"a\r\nb\rc\r", (2, 2), "carriage return"),
        ] {
            let refused = decode(bytes).expect_err(reason);
            assert_eq!((refused.line, refused.column), position, "{reason}");
            assert!(refused.reason.contains(reason), "{refused}");
        }
    }
}
