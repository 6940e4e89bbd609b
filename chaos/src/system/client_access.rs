//! Credentials, TLS settings and environment of a system's clients.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The keys `user`, `password`, `database`, `env` and `tls` of `clients`. Only the values of `env` may contain
/// placeholders.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientAccess {
    pub user: Option<String>,
    pub password: Option<String>,
    pub database: Option<String>,
    pub env: BTreeMap<String, String>,
    pub tls: Option<ClientTls>,
}

/// TLS settings of clients. Paths are relative to the description.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientTls {
    /// PEM file with the certificate authorities to trust.
    pub ca: Option<String>,
    /// PEM file with the client's certificate chain.
    pub cert: Option<String>,
    /// PEM file with the private key of `cert`.
    pub key: Option<String>,
    /// The name that the servers' certificates must have.
    pub server_name: Option<String>,
}

impl fmt::Debug for ClientAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientAccess")
            .field("user", &self.user)
            .field("password", &self.password.as_ref().map(|_| "***"))
            .field("database", &self.database)
            .field("env", &self.env.keys())
            .field("tls", &self.tls)
            .finish()
    }
}
