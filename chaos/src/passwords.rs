//! Finds the passwords in a system description, and masks them in text.

use std::collections::BTreeSet;

use crate::system::Description;

/// Shorter passwords are masked only as whole words: they would match inside too many other words.
const MIN_SUBSTRING_BYTES: usize = 5;
/// Endings of the names of environment variables that hold passwords.
const VARIABLE_SUFFIXES: [&str; 7] = [
    "PASSWORD",
    "PASSWD",
    "_PASS",
    "_PWD",
    "_SECRET",
    "AUTH_TOKEN",
    "REDISCLI_AUTH",
];
/// Parts of names that make such a variable a switch, as in `ALLOW_EMPTY_PASSWORD=yes`.
const SWITCH_WORDS: [&str; 4] = ["ALLOW_", "EMPTY_", "RANDOM_", "ONETIME_"];
/// Options of servers whose value is a password.
const OPTIONS: [&str; 4] = ["--requirepass", "--masterauth", "--pass", "--password"];

/// A set of passwords. Deliberately not printable.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Passwords(BTreeSet<String>);

impl Passwords {
    pub const fn new() -> Passwords {
        Passwords(BTreeSet::new())
    }

    /// Adds the clients' password, and the password variables and options of all nodes. `secret` looks up the variable
    /// of a `{secret:NAME}`.
    pub fn add(&mut self, system: &Description, secret: &dyn Fn(&str) -> Option<String>) {
        let access = system.client_access.clone();
        let mut templates: Vec<String> = password_variables(access.env).collect();
        for spec in system.server_specs() {
            for process in &spec.start {
                templates.extend(password_options(&process.command.0));
            }
            templates.extend(password_variables(spec.env));
        }
        let values = templates.iter().map(|text| text.replace("{brace}", "{"));
        for value in values.chain(access.password) {
            match Passwords::secret_name(&value) {
                Some(name) => self.insert(&secret(name).unwrap_or_default()),
                None => self.insert(&value),
            }
        }
    }

    /// Adds a password, also as it is written in quotes in YAML and JSON.
    pub fn insert(&mut self, password: &str) {
        if !password.trim().is_empty() {
            let escaped = password.replace('\\', "\\\\").replace('"', "\\\"");
            let forms = [password.to_owned(), password.replace('\'', "''"), escaped];
            self.0.extend(forms);
        }
    }

    /// The name in a value that consists of `{secret:NAME}`.
    pub fn secret_name(value: &str) -> Option<&str> {
        value.strip_prefix("{secret:")?.strip_suffix('}')
    }

    /// The length of the longest password, in bytes.
    pub fn max_len(&self) -> Option<usize> {
        self.0.iter().map(String::len).max()
    }

    pub fn mask(&self, text: &str) -> String {
        let mut bytes = text.as_bytes().to_vec();
        self.mask_bytes(&mut bytes);
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Overwrites each password with asterisks. The length stays the same, so offsets into a log stay valid.
    pub fn mask_bytes(&self, bytes: &mut [u8]) {
        let is_in_word = |at: Option<usize>| {
            let byte = at.and_then(|at| bytes.get(at));
            byte.is_some_and(u8::is_ascii_alphanumeric)
        };
        // Find all matches first: one password may contain another.
        let mut matches = Vec::new();
        for password in &self.0 {
            for start in memchr::memmem::find_iter(bytes, password) {
                let end = start + password.len();
                let is_word = !is_in_word(start.checked_sub(1)) && !is_in_word(Some(end));
                if is_word || password.len() >= MIN_SUBSTRING_BYTES {
                    matches.push(start..end);
                }
            }
        }
        for range in matches {
            bytes[range].fill(b'*');
        }
    }
}

fn password_variables(
    env: impl IntoIterator<Item = (String, String)>,
) -> impl Iterator<Item = String> {
    env.into_iter().filter_map(|(name, value)| {
        let is_password = VARIABLE_SUFFIXES.iter().any(|end| name.ends_with(end))
            && !SWITCH_WORDS.iter().any(|word| name.contains(word));
        is_password.then_some(value)
    })
}

/// The values of [`OPTIONS`] in a command, including those in the script of `sh -c`.
fn password_options(command: &[String]) -> Vec<String> {
    let words = command.iter().flat_map(|word| word.split_whitespace());
    let mut words = words.flat_map(|word| {
        let parts = if word.starts_with("--") { 2 } else { 1 };
        word.splitn(parts, '=')
    });
    let mut values = Vec::new();
    while words.any(|word| OPTIONS.contains(&word)) {
        let value = words.next().map(|word| word.trim_matches(['"', '\'', ';']));
        values.extend(
            value
                .filter(|it| !it.starts_with(['$', '-']))
                .map(str::to_owned),
        );
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_passwords_are_masked_anywhere_and_short_ones_as_words() {
        let mut passwords = Passwords::new();
        for password in ["pw", "secret", "secret-2", "it's", " "] {
            passwords.insert(password);
        }
        assert_eq!(
            passwords.mask("pw: mysql -psecret upward secret-2 'it''s'"),
            "**: mysql -p****** upward ******** '*****'"
        );
    }

    #[test]
    fn passwords_are_found_in_options() {
        let script = "kv --requirepass 'a=b' --port 1 --password=c --masterauth $X";
        let command = ["sh", "-c", script].map(str::to_owned);
        assert_eq!(password_options(&command), ["a=b", "c"]);
    }
}
