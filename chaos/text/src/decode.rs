//! Decodes a file's bytes as UTF-8 or UTF-16, with or without a byte-order mark, and normalizes line endings.

use std::path::Path;

/// Windows-1252 characters for the bytes 0x80 to 0x9f. Five of them are undefined.
const WINDOWS_1252: &str = "€\u{fffd}‚ƒ„…†‡ˆ‰Š‹Œ\u{fffd}Ž\u{fffd}\u{fffd}‘’“”•–—˜™š›œ\u{fffd}žŸ";

/// Error for bytes that cannot be decoded as text, with the position and the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct DecodeError {
    /// Line number, starting at 1.
    pub line: usize,
    /// Column in characters, starting at 1.
    pub column: usize,
    pub reason: String,
    /// Best-effort decoding of the input, for display.
    pub text: String,
    /// The presumed encoding, as an `iconv` name.
    encoding: Option<&'static str>,
}

impl DecodeError {
    /// Returns advice on how to fix `file`.
    pub fn help(&self, file: &Path) -> String {
        let Some(encoding) = self.encoding else {
            return "is this the right file?".to_owned();
        };
        let name = file.display().to_string();
        let is_shell_safe = |c: char| c.is_alphanumeric() || "/._-".contains(c);
        let name = match name.chars().all(is_shell_safe) && !name.starts_with('-') {
            true => name,
            false => "FILE".to_owned(),
        };
        format!(
            "save it as UTF-8 in your editor, or convert it (assuming {encoding}): iconv -f \
             {encoding} -t UTF-8 {name} > new.txt"
        )
    }
}

/// Decodes the contents of a file, and normalizes line endings to `\n`.
///
/// # Errors
/// The bytes are not text, or their encoding cannot be determined: the same byte is `é` in Western Europe and `й` in
/// Eastern Europe.
pub fn decode(bytes: Vec<u8>) -> Result<String, DecodeError> {
    let text = match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err(DecodeError {
                line: 1,
                column: 1,
                reason: "UTF-32 is not supported".to_owned(),
                text: String::new(),
                encoding: Some("UTF-32"),
            });
        }
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        // Without a byte-order mark, UTF-16 is detected by its first character, which is assumed to be ASCII.
        [1..=255, 0, ..] => utf16(&bytes, u16::from_le_bytes)?,
        [0, 1..=255, ..] => utf16(&bytes, u16::from_be_bytes)?,
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid_len = error.utf8_error().valid_up_to();
            not_utf8(error.as_bytes(), valid_len)
        })?,
    };
    if let Some(at) = text.find('\0') {
        let reason = "a zero byte: this is not a text file".to_owned();
        return Err(error_after(&text[..at], reason, text.clone(), None));
    }
    Ok(normalize_newlines(text))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, DecodeError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(bytes.len());
    let mut is_complete = rest.is_empty();
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        match character {
            Ok(character) => text.push(character),
            Err(_) => {
                is_complete = false;
                break;
            }
        }
    }
    if is_complete {
        return Ok(text);
    }
    let reason = "half a character: this UTF-16 file is damaged or cut off".to_owned();
    Err(error_after(&text, reason, text.clone(), None))
}

fn not_utf8(bytes: &[u8], valid_len: usize) -> DecodeError {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(from_windows_1252));
    }
    let binary = |c: char| c.is_control() && !matches!(c, '\t' | '\n' | '\r' | '\u{c}');
    let (reason, encoding) = match text.chars().take(1000).any(binary) {
        true => ("this is not a text file".to_owned(), None),
        false => {
            let byte = bytes[valid_len];
            let meant = match from_windows_1252(byte) {
                '\u{fffd}' => String::new(),
                letter => format!("; in Windows-1252 it is `{letter}`"),
            };
            let reason = format!("this is not UTF-8: byte 0x{byte:02x}{meant}");
            (reason, Some("WINDOWS-1252"))
        }
    };
    let before = text[..valid_len].to_owned();
    error_after(&before, reason, text, encoding)
}

fn from_windows_1252(byte: u8) -> char {
    match byte {
        0x80..=0x9f => WINDOWS_1252.chars().nth(usize::from(byte) - 0x80),
        other => Some(char::from(other)),
    }
    .unwrap_or(char::REPLACEMENT_CHARACTER)
}

fn error_after(
    before: &str,
    reason: String,
    text: String,
    encoding: Option<&'static str>,
) -> DecodeError {
    let before = normalize_newlines(before.to_owned());
    let line = before.rsplit('\n').next().unwrap_or_default();
    DecodeError {
        line: 1 + before.matches('\n').count(),
        column: 1 + line.chars().count(),
        reason,
        text: normalize_newlines(text),
        encoding,
    }
}

/// Converts line endings to `\n`, and strips byte-order marks at the start of any line, where concatenated files have
/// them.
fn normalize_newlines(mut text: String) -> String {
    if text.contains('\r') {
        text = text.replace("\r\r\n", "\n").replace("\r\n", "\n");
        text = text.replace('\r', "\n");
    }
    // If the text has ordinary line endings, these characters are content.
    let rare = ['\u{85}', '\u{2028}', '\u{2029}'];
    if !text.contains('\n') && text.contains(rare) {
        text = text.replace(rare, "\n");
    }
    if text.contains('\u{feff}') {
        text = text.replace("\n\u{feff}", "\n");
        if let Some(rest) = text.strip_prefix('\u{feff}') {
            text = rest.to_owned();
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "00:01 ann: größe 🎉\n00:02 bob: “hi”\n";

    fn utf16_bytes(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn all_encodings_and_line_endings_decode_alike() {
        let crlf = TEXT.replace('\n', "\r\n");
        let marked = format!("\u{feff}{crlf}");
        for bytes in [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            TEXT.replace('\n', "\r").into_bytes(),
            TEXT.replace('\n', "\u{2028}").into_bytes(),
            TEXT.replace('\n', "\r\r\n").into_bytes(),
            utf16_bytes(&marked, u16::to_le_bytes),
            utf16_bytes(&marked, u16::to_be_bytes),
            utf16_bytes(&crlf, u16::to_le_bytes),
            utf16_bytes(&crlf, u16::to_be_bytes),
        ] {
            assert_eq!(decode(bytes.clone()), Ok(TEXT.to_owned()), "{bytes:?}");
        }
        assert_eq!(decode(Vec::new()), Ok(String::new()));
        let joined = "a\n\u{feff}b\u{2028}c";
        assert_eq!(decode(joined.into()), Ok("a\nb\u{2028}c".to_owned()));
    }

    #[test]
    fn other_encoding_is_refused_with_its_position() {
        let refused = decode(b"a\r\nann: caf\xe9 \x93x\x94\r\n".to_vec()).expect_err("no UTF-8");
        assert_eq!((refused.line, refused.column), (2, 9));
        assert_eq!(
            refused.reason,
            "this is not UTF-8: byte 0xe9; in Windows-1252 it is `é`"
        );
        assert_eq!(refused.text, "a\nann: café “x”\n");
        assert_eq!(
            refused.help(Path::new("talk/chat.txt")),
            "save it as UTF-8 in your editor, or convert it (assuming WINDOWS-1252): iconv -f \
             WINDOWS-1252 -t UTF-8 talk/chat.txt > new.txt"
        );
        assert!(refused.help(Path::new("my chat.txt")).contains(" FILE > "));
    }

    #[test]
    fn binary_data_is_refused() {
        for (bytes, line, reason) in [
            (&b"\x1f\x8b\x08\x00\xff"[..], 1, "this is not a text file"),
            (b"ab\ncd\0ef", 2, "a zero byte: this is not a text file"),
            (&[0; 9], 1, "a zero byte: this is not a text file"),
            (b"\xff\xfe\0\0a\0\0\0", 1, "UTF-32 is not supported"),
            (
                b"\xff\xfea\0\n\0b",
                2,
                "half a character: this UTF-16 file is damaged or cut off",
            ),
        ] {
            let refused = decode(bytes.to_vec()).expect_err(reason);
            assert_eq!((refused.line, refused.reason.as_str()), (line, reason));
        }
    }
}
