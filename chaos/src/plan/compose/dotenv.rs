//! Finds the passwords in the `.env` beside a description, which its scripts and servers may read by themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::limits::Budget;
use super::secrets::read_regular;
use super::variables::{EnvFileError, parse_env_file};
use crate::passwords::{is_secret_variable, passwords_in, passwords_in_source};
use crate::plan::files::MAX_FILE_BYTES;

/// Values that set a switch or stand for no password, as in `MAIL_PASSWORD=null`.
const KEYWORDS: [&str; 9] = ["", "0", "1", "true", "false", "yes", "no", "null", "none"];

const MIN_PASSWORD_BYTES: usize = 5;

/// The passwords in the `.env` of a directory.
///
/// Shells, Compose and the dotenv libraries disagree on its syntax. So each value counts both as Compose reads it and as
/// it is written, and a line that Compose rejects hides no other.
pub fn dotenv_passwords(dir: &Path) -> BTreeSet<String> {
    let bytes = read_regular(&dir.join(".env"), MAX_FILE_BYTES).unwrap_or_default();
    let text = paxosctl_text::decode(bytes).unwrap_or_else(|error| error.text);
    let mut variables = BTreeMap::new();
    let (mut rest, budget) = (text.as_str(), Budget::default());
    while let Err((line, EnvFileError::Invalid(_))) =
        parse_env_file(rest, &|_| None, &mut variables, &budget)
    {
        rest = rest.splitn(line + 1, '\n').nth(line).unwrap_or_default();
    }
    let mut found = BTreeSet::new();
    for (name, value) in variables {
        found.extend(passwords_in(&value));
        found.extend(is_password(&name, &value).then_some(value));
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

/// A `.env` exists to hold secrets, so more names count than elsewhere: `SECRET_KEY_BASE`, `PASSWORD_DB`, `DBPASS`. Such
/// a name may also be that of a limit, a file or a page.
fn is_password(name: &str, value: &str) -> bool {
    let name = name.to_uppercase();
    let mut words = name.split(|ch: char| !ch.is_alphabetic());
    let is_named = name.contains("PASSW")
        || name.contains("SECRET")
        || words.any(|word| word.ends_with("PASS") || word.ends_with("PWD"));
    // A key in base64 may begin with a slash too.
    let is_path = value.starts_with(['/', '.']) && !value.contains(char::is_uppercase);
    let is_setting = value.len() < MIN_PASSWORD_BYTES
        || value.parse::<u32>().is_ok()
        || is_path
        || value.contains("://");
    is_secret_variable(&name, value) || (is_named && !is_setting)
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
            (b"set -e\nSECRET_KEY_BASE=of-rails", "of-rails"),
            (b"DBPASS=one-word", "one-word"),
            (b"DBPWD2=numbered", "numbered"),
            (b"clientSecretValue=/q7Zx+1", "/q7Zx+1"),
            (b"# caf\xe9\nDB_PASS=after-latin-1", "after-latin-1"),
            (b"TLS_KEY=\"first line\nsecond\"", "first line\nsecond"),
        ] {
            assert!(passwords(text).contains(password), "{password}");
        }
    }

    #[test]
    fn other_settings_are_not_passwords() {
        let text = b"LEVEL=debug\nMAIL_PASSWORD=null\nSHOW_PASSWORD=False\nDB_PASSWORD=\n\
                     OLD_PASSWORD= # unset\n# NEW_PASSWORD=example\nURL=http://db:80/\n\
                     PASSWORD_TTL=86400\nPASSWORD_FILE=/run/db\nPASSWORD_PAGE=https://h/reset";
        assert_eq!(passwords(text), BTreeSet::new());
    }
}
