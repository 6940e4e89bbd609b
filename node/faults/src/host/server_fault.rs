//! All faults that are rules on one server. [`HostFault`] is released and exhaustive, and has only those of the chat.

use serde::{Deserialize, Serialize};

use super::{FilePattern, HostFault, HostFaultRule};

/// A fault that is in force on a server for as long as its rule is.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerFault {
    /// Needs the FUSE file system.
    Io(IoFault),
    /// Needs the name server of the virtual network.
    Address(AddressFault),
    /// Stored without a tag, as in a [`HostFaultRule`].
    #[serde(untagged)]
    Host(HostFault),
}

/// A fault of a disk's reads or writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IoFault {
    /// Reads of file data fail with `EIO`.
    ReadError,
    /// Writes fail with `EIO`, and store nothing.
    WriteError {
        /// The affected writes, in millionths.
        probability_ppm: u32,
    },
    /// Writes and syncs block until the rule is removed.
    Hang,
}

/// A fault of a server's address, or of the lookups of its names by other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AddressFault {
    /// The server is killed, and has another address from its next start on.
    Change,
    /// Its names do not exist.
    FailedLookup,
    /// Its names resolve to its previous address.
    StaleLookup,
}

impl ServerFault {
    /// Whether a hit may terminate the process.
    pub fn is_fatal(self) -> bool {
        match self {
            ServerFault::Host(fault) => fault.is_fatal(),
            ServerFault::Io(fault) => fault != IoFault::Hang,
            ServerFault::Address(fault) => fault == AddressFault::Change,
        }
    }

    /// Whether the fault ends after its first hit.
    pub fn is_one_shot(self) -> bool {
        match self {
            ServerFault::Host(fault) => fault.is_one_shot(),
            ServerFault::Io(_) => false,
            ServerFault::Address(fault) => fault == AddressFault::Change,
        }
    }

    /// Whether the fault acts on the server's disk.
    pub fn is_disk_fault(self) -> bool {
        match self {
            ServerFault::Host(fault) => !matches!(fault, HostFault::Clock { .. }),
            ServerFault::Io(_) => true,
            ServerFault::Address(_) => false,
        }
    }
}

/// One fault on one server.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServerRule {
    /// Id of the fault that the rule belongs to; hits are reported under it.
    pub id: String,
    /// The server.
    pub node: String,
    /// The files that the rule applies to; all files if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<FilePattern>,
    /// The fault.
    pub what: ServerFault,
}

impl ServerRule {
    /// Converts rules of the released type.
    pub fn from_host_rules(rules: &[HostFaultRule]) -> Vec<ServerRule> {
        let convert = |rule: &HostFaultRule| ServerRule {
            id: rule.id.clone(),
            node: rule.node.clone(),
            files: rule.files.clone(),
            what: ServerFault::Host(rule.what),
        };
        rules.iter().map(convert).collect()
    }

    /// The rules whose fault is a [`HostFault`].
    pub fn host_rules(rules: &[ServerRule]) -> Vec<HostFaultRule> {
        let convert = |rule: &ServerRule| match rule.what {
            ServerFault::Host(what) => Some(HostFaultRule {
                id: rule.id.clone(),
                node: rule.node.clone(),
                files: rule.files.clone(),
                what,
            }),
            _ => None,
        };
        rules.iter().filter_map(convert).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_fault_keeps_its_stored_form() {
        for (fault, json) in [
            (ServerFault::Io(IoFault::Hang), r#"{"io":"hang"}"#),
            (ServerFault::Host(HostFault::FailSync), r#""fail_sync""#),
            (
                ServerFault::Host(HostFault::Clock {
                    jump_us: -5,
                    rate_permille: 1500,
                }),
                r#"{"clock":{"jump_us":-5,"rate_permille":1500}}"#,
            ),
        ] {
            assert_eq!(serde_json::to_string(&fault).unwrap(), json);
            assert_eq!(serde_json::from_str::<ServerFault>(json).unwrap(), fault);
        }
    }
}
