//! Lowers the keys of `clients` that hold credentials, TLS settings and environment variables.

use super::placeholders::PlaceholderScope;
use super::server_spec::read_env;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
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

pub(super) fn read_client_access(
    reader: &mut Reader,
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
    for (key, entry) in reader.pairs(clients, "clients: {speaks: redis, password: example}") {
        match key {
            "user" => access.user = reader.text(entry).map(str::to_owned),
            "password" => access.password = reader.any_text(entry).map(str::to_owned),
            "database" => access.database = reader.text(entry).map(str::to_owned),
            "env" => access.env = read_env(reader, entry, known),
            _ => access.tls = client_tls(reader, entry),
        }
    }
    access
}

/// `tls: {ca: ca.pem, cert: client.pem, key: client.key}`, `tls: true` or `tls: false`.
fn client_tls(reader: &mut Reader, entry: RawEntry) -> Option<ClientTls> {
    match entry.value.boolean() {
        Some(true) => return Some(ClientTls::default()),
        Some(false) => return None,
        _ => {}
    }
    let keys = ["ca", "cert", "key", "server_name"];
    let raw = reader.key_map(entry.value, "`tls`", &keys)?;
    if raw.get("cert").is_some() != raw.get("key").is_some() && raw.meant.is_empty() {
        let message = "a client certificate needs both `cert` and `key`";
        let help = "write tls: {ca: ca.pem, cert: client.pem, key: client.key}";
        reader.error(entry.key.span, message, help);
    }
    let mut text = |entry: Option<RawEntry>| Some(reader.text(entry?)?.trim().to_owned());
    Some(ClientTls {
        ca: text(raw.get("ca")),
        cert: text(raw.get("cert")),
        key: text(raw.get("key")),
        server_name: text(raw.get("server_name")),
    })
}
