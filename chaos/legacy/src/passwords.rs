//! Finds the passwords in a system description, and masks them in text.

use paxosctl_engine as engine;

use crate::internal::{Convert, convert_wrapper};
use crate::system::Description;

/// A set of passwords. Deliberately not printable.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Passwords(pub(crate) engine::passwords::Passwords);

convert_wrapper!(Passwords = engine::passwords::Passwords);

impl Passwords {
    pub const fn new() -> Passwords {
        Passwords(engine::passwords::Passwords::new())
    }

    /// Adds the clients' password, and the password variables and options of all nodes. `secret` looks up the variable
    /// of a `{secret:NAME}`.
    pub fn add(&mut self, system: &Description, secret: &dyn Fn(&str) -> Option<String>) {
        self.0.add(&system.to_engine(), secret)
    }

    /// Adds a password, also as it is written in quotes in YAML and JSON.
    pub fn insert(&mut self, password: &str) {
        self.0.insert(password)
    }

    /// The name in a value that consists of `{secret:NAME}`.
    pub fn secret_name(value: &str) -> Option<&str> {
        engine::passwords::Passwords::secret_name(value)
    }

    /// The length of the longest password, in bytes.
    pub fn max_len(&self) -> Option<usize> {
        self.0.max_len()
    }

    pub fn mask(&self, text: &str) -> String {
        self.0.mask(text)
    }

    /// Overwrites each password with asterisks. The length stays the same, so offsets into a log stay valid.
    pub fn mask_bytes(&self, bytes: &mut [u8]) {
        self.0.mask_bytes(bytes)
    }
}
