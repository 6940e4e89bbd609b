//! Finds the passwords in the `.env` beside a description, which its scripts and servers may read by themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::limits::Budget;
use super::secrets::read_regular;
use super::variables::parse_env_file;
use crate::passwords::{is_secret_variable, passwords_in, passwords_in_source};
use crate::plan::files::MAX_FILE_BYTES;

/// Values that set a switch or stand for no password, as in `MAIL_PASSWORD=null`.
const KEYWORDS: [&str; 9] = ["", "0", "1", "true", "false", "yes", "no", "null", "none"];

/// The passwords in the `.env` of a directory.
///
/// Shells, Compose and the dotenv libraries disagree on its syntax. So each value counts both as Compose reads it and as
/// it is written, and a line that Compose rejects hides no other.
pub fn dotenv_passwords(dir: &Path) -> BTreeSet<String> {
    let bytes = read_regular(&dir.join(".env"), MAX_FILE_BYTES).unwrap_or_default();
    let text = paxosctl_text::decode(bytes).unwrap_or_else(|error| error.text);
    let mut variables = BTreeMap::new();
    // After an error, `variables` has those that precede it.
    let _ = parse_env_file(&text, &|_| None, &mut variables, &Budget::default());
    let mut found = BTreeSet::new();
    for (name, value) in variables {
        found.extend(passwords_in(&value));
        found.extend(is_secret_variable(&name, &value).then_some(value));
    }
    let lines = text.split(['\n', '\r']).map(str::trim_start);
    let settings = lines.filter(|line| !line.starts_with('#'));
    found.extend(settings.flat_map(passwords_in_source));
    // An empty value may be followed by a comment.
    found.retain(|value| {
        let first_word = value.split_whitespace().next();
        !KEYWORDS.contains(&&*value.trim().to_lowercase()) && first_word != Some("#")
    });
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passwords(bytes: &[u8]) -> BTreeSet<String> {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join(".env"), bytes).expect("written");
        dotenv_passwords(dir.path())
    }

    #[test]
    fn passwords_are_found_in_every_dialect() {
        for (text, password) in [
            (&b"export DB_PASSWORD='two words' # note"[..], "two words"),
            (b"BASE=abc\nDB_PASSWORD=${BASE}-def", "abc-def"),
            (b"DB_PASSWORD=literal$dollar", "literal$dollar"),
            (b"URL=postgres://app:in-a-url@db/app\r\n", "in-a-url"),
            (b"set -a\nAPI_KEY=after-a-command", "after-a-command"),
            (b"# caf\xe9\nDB_PASS=after-latin-1", "after-latin-1"),
            (b"TLS_KEY=\"first line\nsecond\"", "first line\nsecond"),
        ] {
            assert!(passwords(text).contains(password), "{password}");
        }
    }

    #[test]
    fn other_settings_are_not_passwords() {
        let text = b"LEVEL=debug\nMAIL_PASSWORD=null\nSHOW_PASSWORD=False\nDB_PASSWORD=\n\
                     OLD_PASSWORD= # unset\n# NEW_PASSWORD=example\nURL=http://db:80/";
        assert_eq!(passwords(text), BTreeSet::new());
    }
}
