//! The text format of the mount tables in `/proc`.

/// Decodes the octal escapes of a path, such as `\040` for a space.
pub fn unescape(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text;
    while let [first, after @ ..] = rest {
        let octal = after
            .get(..3)
            .and_then(|digits| std::str::from_utf8(digits).ok());
        let code = octal.and_then(|digits| u8::from_str_radix(digits, 8).ok());
        match code.filter(|_| *first == b'\\') {
            Some(byte) => {
                out.push(byte);
                rest = &after[3..];
            }
            None => {
                out.push(*first);
                rest = after;
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_path_is_unescaped_once() {
        assert_eq!(
            super::unescape(br"/a\040b\011c\012d\134040"),
            b"/a b\tc\nd\\040"
        );
        for incomplete in [&br"/a\"[..], br"/a\04"] {
            assert_eq!(super::unescape(incomplete), incomplete);
        }
    }
}
