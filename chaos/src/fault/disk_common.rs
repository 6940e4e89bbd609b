//! Definitions shared by disk faults.

use super::{ParamSpec, ParamType, SurvivesEntry, SystemClass};

/// Limits a fault to some files.
pub(super) const FILE: ParamSpec = ParamSpec {
    not_for: &[(
        SystemClass::TheChat,
        "the chat's servers store only their log; remove the key",
    )],
    ..ParamSpec::new(
        "file",
        ParamType::Files,
        "Only these files, such as '*.log' or data/wal (external systems only)",
        |files| format!(" ({files} only)"),
    )
};

/// Systems whose servers do not get their disk faults from the FUSE file system.
pub(super) const WITHOUT_FUSE: &[(SystemClass, &str)] = &[
    (
        SystemClass::TheChat,
        "the chat's servers inject disk faults into their own log: use `slow_disk`, `fail_fsync` or `disk_full`",
    ),
    DISKLESS[0],
];

/// The place in `survives` of a kind that only its own name claims.
pub(super) const CLAIMED_BY_NAME: SurvivesEntry = SurvivesEntry {
    group: None,
    list_rank: u8::MAX,
};

/// Systems whose nodes have no disk.
pub(crate) const DISKLESS: &[(SystemClass, &str)] = &[(
    SystemClass::Maelstrom,
    "Maelstrom nodes have no fault-injecting disk; kill: n1 can interrupt a write",
)];
