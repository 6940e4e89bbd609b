//! Removes terminal escape sequences (ECMA-48), such as colour codes, from a stream of bytes.
//!
//! `anstream` does not fit here: after an unterminated sequence it drops whole lines, which could hide a panic or a
//! forbidden event.

const ESC: u8 = 0x1b;
const BEL: u8 = 0x07;

/// Parser state within an escape sequence, which may span several reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum EscapeFilter {
    #[default]
    Text,
    /// After ESC and any intermediate bytes.
    Escape,
    /// After `ESC [`.
    ControlSequence,
    /// After `ESC ]`, as in a hyperlink. BEL or `ESC \` ends it.
    Command,
}

impl EscapeFilter {
    /// Moves the text among `bytes` to their front, and returns its length.
    pub fn retain_text(&mut self, bytes: &mut [u8]) -> usize {
        if *self == EscapeFilter::Text && memchr::memchr(ESC, bytes).is_none() {
            return bytes.len();
        }
        let mut length = 0;
        for at in 0..bytes.len() {
            if self.is_text(bytes[at]) {
                bytes[length] = bytes[at];
                length += 1;
            }
        }
        length
    }

    fn is_text(&mut self, byte: u8) -> bool {
        use EscapeFilter::{Command, ControlSequence, Escape, Text};
        let is_text;
        (*self, is_text) = match (*self, byte) {
            (_, ESC) => (Escape, false),
            // An unterminated sequence hides no more than the rest of its line.
            (Text, _) | (_, b'\n') => (Text, true),
            (Escape, b'[') => (ControlSequence, false),
            (Escape, b']') => (Command, false),
            (Escape, 0x20..=0x2f) | (ControlSequence, 0x20..=0x3f) => (*self, false),
            (Escape | ControlSequence, _) | (Command, BEL) => (Text, false),
            (Command, _) => (Command, false),
        };
        is_text
    }
}

pub fn without_escapes(bytes: &[u8]) -> Vec<u8> {
    let mut text = bytes.to_vec();
    let length = EscapeFilter::default().retain_text(&mut text);
    text.truncate(length);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_are_removed_wherever_the_stream_is_split() {
        let stream =
            "\x1b[1;38;5;2mINFO\x1b(B\x1b[m ä \x1b]8;;http://x\x1b\\link\x1b]8;;\x07 \x1b]cut\nend";
        for split in 0..=stream.len() {
            let (mut filter, mut text) = (EscapeFilter::default(), Vec::new());
            let mut bytes = stream.as_bytes().to_vec();
            let (first, second) = bytes.split_at_mut(split);
            for part in [first, second] {
                let length = filter.retain_text(part);
                text.extend_from_slice(&part[..length]);
            }
            assert_eq!(text, "INFO ä link \nend".as_bytes(), "split at {split}");
        }
    }
}
