//! Server addresses. Membership changes while a node runs, so a file in its directory overrides its command line:
//! `{"servers": {"s1": "127.0.0.1:7001", …}, "joining": ["s4"]}`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::reporter::Reporter;
use super::rule_file;
use crate::ids::ServerId;
use crate::members::ServerList;

/// Name of the address file in a node's directory.
pub const ADDRESSES_FILE: &str = "places.json";

/// Listening address of every server in the cluster.
pub type ServerAddresses = BTreeMap<ServerId, SocketAddr>;

/// The contents of the address file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddressTable {
    pub addresses: ServerAddresses,
    /// The servers whose addition is unfinished.
    pub joining: BTreeSet<ServerId>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AddressFile {
    servers: BTreeMap<String, SocketAddr>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    joining: Vec<String>,
}

impl AddressTable {
    pub(super) fn list(&self) -> ServerList {
        ServerList {
            servers: self.addresses.keys().copied().collect(),
            joining: self.joining.clone(),
        }
    }

    /// Serializes the table in the format of the address file.
    pub fn to_json(&self) -> Vec<u8> {
        let servers = self.addresses.iter();
        let servers = servers.map(|(server, &address)| (server.to_string(), address));
        let file = AddressFile {
            servers: servers.collect(),
            joining: self.joining.iter().map(ServerId::to_string).collect(),
        };
        serde_json::to_vec(&file).expect("a table of addresses is JSON")
    }
}

impl From<ServerAddresses> for AddressTable {
    fn from(addresses: ServerAddresses) -> AddressTable {
        let joining = BTreeSet::new();
        AddressTable { addresses, joining }
    }
}

/// Loads the address file. Returns `None` if it is missing or invalid; an invalid file is logged.
pub fn load(dir: &Path, reporter: Reporter) -> Option<AddressTable> {
    read(dir).unwrap_or_else(|reason| {
        reporter.log(format_args!(
            "{reason}; this node keeps the previous server addresses"
        ));
        None
    })
}

fn read(dir: &Path) -> Result<Option<AddressTable>, String> {
    let path = dir.join(ADDRESSES_FILE);
    let Some(AddressFile { servers, joining }) = rule_file::read(&path)? else {
        return Ok(None);
    };
    if servers.is_empty() {
        return Err(format!("{}: it names no server", path.display()));
    }
    let parse = |name: &String| {
        let server = name.parse::<ServerId>();
        server.map_err(|error| format!("{}: {error}", path.display()))
    };
    let addresses = (servers.iter()).map(|(name, &address)| Ok((parse(name)?, address)));
    Ok(Some(AddressTable {
        addresses: addresses.collect::<Result<_, String>>()?,
        joining: joining.iter().map(parse).collect::<Result<_, _>>()?,
    }))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn address_file_round_trips_and_invalid_files_are_explained() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(dir.path()), Ok(None));
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let addresses =
            ServerAddresses::from([(ServerId(1), address(7001)), (ServerId(4), address(7004))]);
        let write = |bytes: &[u8]| fs::write(dir.path().join(ADDRESSES_FILE), bytes).unwrap();
        for joining in [BTreeSet::new(), BTreeSet::from([ServerId(4)])] {
            let addresses = addresses.clone();
            let table = AddressTable { addresses, joining };
            write(&table.to_json());
            assert_eq!(read(dir.path()), Ok(Some(table)));
        }
        for (invalid, reason) in [
            (r#"{"servers": {}}"#, "it names no server"),
            (
                r#"{"servers": {"x1": "127.0.0.1:1"}}"#,
                "`x1` is not a server",
            ),
            (r#"{"servers": {"s1": "here"}}"#, "invalid socket address"),
            (r#"{"server": {}}"#, "unknown field"),
        ] {
            write(invalid.as_bytes());
            let error = read(dir.path()).unwrap_err();
            assert!(
                error.contains(ADDRESSES_FILE) && error.contains(reason),
                "{error}"
            );
        }
    }
}
