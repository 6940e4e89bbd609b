//! Derives directory and host names from arbitrary names.

use unicode_normalization::UnicodeNormalization;

use crate::fnv::fnv1a;

/// Derives a directory or host name. A name of ASCII letters, digits, `-` and `_` is used as it is. Any other becomes
/// its ASCII part, a dot and a hash of the whole name: `Jose.1c8f5d6e`. The result depends only on the name, so that a
/// client finds its directory again.
pub fn client_dir_name(name: &str) -> String {
    dir_name(name, "client")
}

/// Like [`client_dir_name`], with `fallback` as the stem for a name without ASCII characters.
pub fn dir_name(name: &str, fallback: &str) -> String {
    const MAX_CHARS: usize = 32;
    let fits = |ch: char| ch.is_ascii_alphanumeric() || matches!(ch, '-' | '_');
    let begins = name.starts_with(|ch: char| ch.is_ascii_alphanumeric());
    if begins && name.len() <= 2 * MAX_CHARS && name.chars().all(fits) {
        return name.to_owned();
    }
    let chars = name.nfkd().map(|ch| match ch {
        space if space.is_whitespace() => '-',
        ch => ch,
    });
    let stem: String = chars.filter(|ch| fits(*ch)).take(MAX_CHARS).collect();
    let stem = match stem.trim_matches(['-', '_']) {
        "" => fallback,
        stem => stem,
    };
    let hash = fnv1a(name.bytes());
    format!("{stem}.{:08x}", (hash >> 32) ^ (hash & 0xffff_ffff))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dir_names_are_ascii_and_distinct() {
        assert_eq!(client_dir_name("ann-2_b"), "ann-2_b");
        assert_eq!(client_dir_name("007"), "007");
        for (name, begin) in [
            ("José", "Jose."),
            ("Ann Lee", "Ann-Lee."),
            ("李雷", "client."),
            ("../../etc", "etc."),
            ("ann.lee", "annlee."),
        ] {
            let dir = client_dir_name(name);
            assert!(dir.starts_with(begin), "{dir}");
            let number = &dir[begin.len()..];
            assert!(number.len() == 8 && number.chars().all(|c| c.is_ascii_hexdigit()));
        }
        assert_ne!(client_dir_name("José"), client_dir_name("Josè"));
    }
}
