//! The parts of a request that its name may show. Names are saved in tests, so they hold no data and are equal across runs.

/// The longest word that a name shows.
const MAX_WORD_BYTES: usize = 48;
const MIN_TOKEN_BYTES: usize = 10;
/// The segments that a name shows of a path.
const MAX_SEGMENTS: usize = 10;

/// Appends a path without its query, and with `?` for each segment that is no plain word.
pub(crate) fn push_path(name: &mut String, target: &[u8]) {
    let path = &target[..memchr::memchr2(b'?', b'#', target).unwrap_or(target.len())];
    for (index, segment) in path.split(|byte| *byte == b'/').skip(1).enumerate() {
        name.push('/');
        if index == MAX_SEGMENTS {
            return name.push('?');
        }
        if (is_plain(segment) && !is_token(segment)) || is_version(segment) {
            name.extend(segment.iter().map(|byte| char::from(*byte)));
        } else {
            name.push('?');
        }
    }
}

fn is_plain(segment: &[u8]) -> bool {
    let is_allowed = |byte: &u8| byte.is_ascii_alphabetic() || matches!(byte, b'-' | b'_' | b'.');
    segment.len() <= MAX_WORD_BYTES && segment.iter().all(is_allowed)
}

/// A random token has about as many capitals as small letters, and camel case has far fewer.
fn is_token(segment: &[u8]) -> bool {
    let capitals = segment.iter().filter(|byte| byte.is_ascii_uppercase());
    segment.len() >= MIN_TOKEN_BYTES && 3 * capitals.count() > segment.len()
}

fn is_version(segment: &[u8]) -> bool {
    matches!(segment, [b'v', b'0'..=b'9'])
}

/// Appends the name of a table or a function. Numbers become `?`, as in `events_?_?` and `sbtest?`.
pub(crate) fn push_identifier(name: &mut String, identifier: &[u8]) {
    if identifier.len() > 2 * MAX_WORD_BYTES {
        return name.push('?');
    }
    for (index, part) in String::from_utf8_lossy(identifier).split('_').enumerate() {
        if index > 0 {
            name.push('_');
        }
        let stem = part.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let is_word = stem.chars().all(char::is_alphabetic);
        if is_word {
            name.push_str(stem);
        }
        if !is_word || stem.len() < part.len() {
            name.push('?');
        }
    }
}

/// A verb or a command in upper case, or `?` if it is no plain word.
pub(crate) fn keyword(word: &[u8]) -> String {
    let mut name = String::with_capacity(32);
    if is_plain(word) && !word.is_empty() {
        name.extend(
            word.iter()
                .map(|byte| char::from(byte.to_ascii_uppercase())),
        );
    } else {
        name.push('?');
    }
    name
}
