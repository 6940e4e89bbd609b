//! Credentials of built-in clients, and the errors for a server that refuses them.
//!
//! Credentials arrive in environment variables, because every user of the machine can read a process's arguments.

use std::fmt::Display;

use super::stream::OpError;
use crate::redact;

pub const USER_ENV: &str = "PAXOSCTL_USER";
pub const PASSWORD_ENV: &str = "PAXOSCTL_PASSWORD";
pub const DATABASE_ENV: &str = "PAXOSCTL_DATABASE";

/// Marks an error as a rejected login or a missing permission.
pub(super) const LOGIN_REFUSED: &str = "login refused: ";
/// Marks an error as a rejected certificate, or as TLS settings that cannot work.
pub(super) const TLS_REFUSED: &str = "TLS refused: ";

/// Whether an error of a built-in client says that its credentials or TLS settings are wrong.
pub fn is_refusal(error: &str) -> bool {
    error.contains(LOGIN_REFUSED) || error.contains(TLS_REFUSED)
}

/// Masks the passwords in the output of a client or a probe, without changing the result of [`is_refusal`].
pub(crate) fn mask_output(text: &str) -> String {
    redact::mask_except(text, &[LOGIN_REFUSED, TLS_REFUSED])
}

/// Error for a login or request that the server rejected before executing anything.
pub(super) fn refused(reason: impl Display) -> OpError {
    OpError::Failed(format!("{LOGIN_REFUSED}{reason}"))
}

/// The value of an environment variable, unless it is empty.
pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Deliberately not printable.
#[derive(Clone, Default)]
pub(super) struct Login {
    pub user: Option<String>,
    pub password: Option<String>,
    pub database: Option<String>,
}

impl Login {
    /// Reads the variables that all built-in clients share.
    pub fn from_environment() -> Login {
        Login {
            user: variable(USER_ENV),
            password: variable(PASSWORD_ENV),
            database: variable(DATABASE_ENV),
        }
    }

    /// Falls back to the variables of the system's own command-line client.
    pub fn or_variables(self, user: &str, password: &str) -> Login {
        Login {
            user: self.user.or_else(|| variable(user)),
            password: self.password.or_else(|| variable(password)),
            database: self.database,
        }
    }

    pub fn has_credentials(&self) -> bool {
        self.user.is_some() || self.password.is_some()
    }

    pub fn user_or<'a>(&'a self, default: &'a str) -> &'a str {
        self.user.as_deref().unwrap_or(default)
    }

    pub fn password_or<'a>(&'a self, default: &'a str) -> &'a str {
        self.password.as_deref().unwrap_or(default)
    }
}
