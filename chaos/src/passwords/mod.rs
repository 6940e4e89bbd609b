//! Finds the passwords in a system description, and masks them in text.
//!
//! `sources` decides what a password is. `search` finds one in text, in any mixture of the `escapes`.

mod escapes;
mod search;
mod sources;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

use crate::system::Description;
use search::Patterns;
pub use search::{Matches, occurrences};
use sources::literal_passwords;
pub use sources::references;
pub(crate) use sources::{
    SECRETS_DIR, Sources, is_option, is_secret_variable, passwords_in, passwords_in_source,
};

/// A shorter base64 or hexadecimal form would match by chance.
const MIN_ENCODED_BYTES: usize = 6;
/// Longer secrets, such as private keys, are not searched for in base64 and hexadecimal.
const MAX_ENCODED_BYTES: usize = 256;

/// A set of passwords. Deliberately not printable.
#[derive(Clone, Default)]
pub struct Passwords {
    plain: BTreeSet<String>,
    patterns: Patterns,
}

impl Passwords {
    pub const fn new() -> Passwords {
        Passwords {
            plain: BTreeSet::new(),
            patterns: Patterns::new(),
        }
    }

    /// Adds a system's literal passwords, the values of its references and its mounted secrets. `secret` looks up the
    /// argument of a `{secret:…}`.
    pub fn add(&mut self, system: &Description, secret: &dyn Fn(&str) -> Option<String>) {
        literal_passwords(system)
            .iter()
            .for_each(|password| self.insert_with_parts(password));
        self.add_resolved(system, secret);
    }

    /// Like [`Passwords::add`], without the literal passwords.
    pub fn add_resolved(&mut self, system: &Description, secret: &dyn Fn(&str) -> Option<String>) {
        let sources = Sources::of(system);
        let values = sources.references.iter().filter_map(|name| secret(name));
        // References also pass the directories of installations, such as KAFKA_HOME.
        let is_dir = |value: &String| value.starts_with('/') && Path::new(value).is_dir();
        values
            .filter(|value| !is_dir(value))
            .for_each(|value| self.insert_with_parts(&value));
        for text in sources.files.iter().filter_map(|file| secret(file)) {
            let settings = text
                .lines()
                .filter(|line| !line.trim_start().starts_with('#'));
            settings
                .flat_map(passwords_in)
                .for_each(|password| self.insert(&password));
        }
        let resolve = |value: &Option<String>| match Passwords::secret_name(value.as_ref()?) {
            Some(name) => secret(name),
            None => value.clone(),
        };
        let access = &system.client_access;
        if let Some((user, password)) = resolve(&access.user).zip(resolve(&access.password)) {
            // HTTP Basic authentication, which is long enough to be found even if the password is not.
            self.insert_encoded(&STANDARD_NO_PAD.encode(format!("{user}:{password}")));
        }
    }

    /// Adds a secret, and the passwords in it, as in a URL.
    pub fn insert_with_parts(&mut self, secret: &str) {
        self.insert(secret);
        sources::passwords_in_secret(secret)
            .iter()
            .for_each(|password| self.insert(password));
    }

    /// Adds a password, also in base64 and hexadecimal.
    pub fn insert(&mut self, password: &str) {
        let bytes = password.trim().as_bytes();
        if bytes.is_empty() || !self.plain.insert(password.to_owned()) {
            return;
        }
        self.patterns.insert(bytes);
        if !(search::MIN_SUBSTRING_BYTES..=MAX_ENCODED_BYTES).contains(&bytes.len()) {
            return;
        }
        for alphabet in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
            // Inside a longer text, the digits depend on the offset, and the outer digits on the neighbouring bytes.
            for offset in 0..3 {
                let digits = alphabet.encode([&[0; 2][..offset], bytes].concat());
                let own = (offset * 8).div_ceil(6)..(offset + bytes.len()) * 8 / 6;
                self.insert_encoded(&digits[own.start..]);
                self.insert_encoded(&digits[own]);
            }
        }
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        self.insert_encoded(&hex);
        self.insert_encoded(&hex.to_uppercase());
    }

    fn insert_encoded(&mut self, digits: &str) {
        if digits.len() >= MIN_ENCODED_BYTES {
            self.patterns.insert(digits.as_bytes());
        }
    }

    /// The name in a value that consists of `{secret:NAME}`.
    pub fn secret_name(value: &str) -> Option<&str> {
        let inside = value.strip_prefix("{secret:")?.strip_suffix('}')?;
        // Empty references may follow.
        inside.split('}').next()
    }

    pub fn is_empty(&self) -> bool {
        self.plain.is_empty()
    }

    /// The length of the longest password in bytes, as it is written in quotes in YAML or JSON.
    pub fn max_len(&self) -> Option<usize> {
        let quoted = |it: &String| {
            it.len() + (it.matches('\'').count()).max(it.matches(['"', '\\']).count())
        };
        self.plain.iter().map(quoted).max()
    }

    pub fn find(&self, text: &[u8]) -> Matches {
        self.patterns.find(text)
    }

    /// Whether bulk data contains a password. A short one, which counts as a whole word, is optional.
    pub fn occurs_in(&self, data: &[u8], includes_short: bool) -> bool {
        self.patterns.occurs_in(
            data,
            if includes_short {
                1
            } else {
                search::MIN_SUBSTRING_BYTES
            },
        )
    }

    pub fn mask(&self, text: &str) -> String {
        let mut bytes = text.as_bytes().to_vec();
        self.mask_bytes(&mut bytes);
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Overwrites each password with asterisks. The length stays the same, so offsets into a log stay valid.
    pub fn mask_bytes(&self, bytes: &mut [u8]) {
        for range in self.find(bytes).ranges {
            overwrite(bytes, range);
        }
    }
}

/// Masks the passwords that are evident from one line of a plan or a `.env` file, which need not be valid. Columns are
/// preserved.
pub(crate) fn mask_source_line(line: &str) -> String {
    let mut masked = line.to_owned();
    for password in passwords_in_source(line) {
        let asterisks = "*".repeat(password.chars().count());
        for range in occurrences(masked.as_bytes(), &password).into_iter().rev() {
            masked.replace_range(range, &asterisks);
        }
    }
    masked
}

/// Fills a match with asterisks, except for its line breaks and colour codes.
pub fn overwrite(bytes: &mut [u8], range: Range<usize>) {
    let mut at = range.start;
    while at < range.end {
        match bytes[at] {
            escapes::ESC => at += escapes::terminal_sequence(&bytes[at + 1..]).unwrap_or(0),
            b'\r' | b'\n' => {}
            _ => bytes[at] = b'*',
        }
        at += 1;
    }
}
