//! Lowers the keys of `clients` that hold credentials, TLS settings and environment variables.

use super::placeholders::PlaceholderScope;
use crate::plan::lower::Lowering;
use crate::plan::raw::{KeyMap, RawEntry};
use crate::plan::yaml::{Content, YamlNode};
use crate::system::{ClientAccess, ClientTls};

/// The keys that built-in and custom clients have in common.
pub(super) const ACCESS_KEYS: [&str; 5] = ["user", "password", "database", "env", "tls"];

fn is_access_key(key: &YamlNode) -> bool {
    key.text().is_some_and(|key| ACCESS_KEYS.contains(&key))
}

/// The value of `clients` without [`ACCESS_KEYS`].
pub(super) fn without_access_keys(clients: &YamlNode) -> YamlNode {
    let mut rest = clients.clone();
    if let Content::Map(entries) = &mut rest.content {
        entries.retain(|(key, _)| !is_access_key(key));
    }
    rest
}

impl Lowering {
    pub(super) fn client_access(
        &mut self,
        clients: RawEntry,
        known: &PlaceholderScope,
    ) -> ClientAccess {
        let mut access = ClientAccess::default();
        let mut value = clients.value.clone();
        let Content::Map(entries) = &mut value.content else {
            return access;
        };
        entries.retain(|(key, _)| is_access_key(key));
        let clients = RawEntry {
            key: clients.key,
            value: &value,
        };
        for (key, entry) in self.pairs(clients, "clients: {speaks: redis, password: example}") {
            match key {
                "user" => access.user = self.text(entry).map(str::to_owned),
                "password" => access.password = self.any_text(entry).map(str::to_owned),
                "database" => access.database = self.text(entry).map(str::to_owned),
                "env" => access.env = self.env(entry, known),
                _ => access.tls = self.client_tls(entry),
            }
        }
        access
    }

    /// `tls: {ca: ca.pem, cert: client.pem, key: client.key}`, `tls: true` or `tls: false`.
    fn client_tls(&mut self, entry: RawEntry) -> Option<ClientTls> {
        match entry.value.boolean() {
            Some(true) => return Some(ClientTls::default()),
            Some(false) => return None,
            _ => {}
        }
        let keys = ["ca", "cert", "key", "server_name"];
        let raw = KeyMap::read(entry.value, "`tls`", &keys, false, &mut self.errors)?;
        if raw.get("cert").is_some() != raw.get("key").is_some() && raw.meant.is_empty() {
            self.errors.error_with_help(
                entry.key.span,
                "a client certificate needs both `cert` and `key`",
                "write tls: {ca: ca.pem, cert: client.pem, key: client.key}",
            );
        }
        let mut text = |entry: Option<RawEntry>| Some(self.text(entry?)?.trim().to_owned());
        Some(ClientTls {
            ca: text(raw.get("ca")),
            cert: text(raw.get("cert")),
            key: text(raw.get("key")),
            server_name: text(raw.get("server_name")),
        })
    }
}
