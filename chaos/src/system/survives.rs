//! The `survives` key of a description: the faults under which the system's claims are meant to hold.

use serde::{Deserialize, Serialize};

/// The names that stand for several fault kinds. A slow disk only makes a process slow, so it counts as a process fault.
pub(crate) const FAULT_GROUPS: [(&str, &[&str]); 3] = [
    ("process", &["kill", "pause", "stop", "slow_disk"]),
    (
        "network",
        &[
            "partition",
            "isolate",
            "delay",
            "drop",
            "duplicate",
            "reorder",
            "reset",
            "refuse",
            "bandwidth",
        ],
    ),
    ("power", &["power_off", "torn_write"]),
];

/// The kinds that belong to no group, and so are claimed only by name.
pub(crate) const UNGROUPED_FAULTS: [&str; 6] = [
    "clock",
    "fail_fsync",
    "disk_full",
    "flip_byte",
    "wipe",
    "roll_back",
];

/// The faults that a system claims to survive, as its description states them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Survives {
    /// Names of fault kinds and of their groups; `None` for the default.
    pub faults: Option<Vec<String>>,
    /// Whether the claim holds only while a majority of the servers stays healthy.
    pub spare_majority: bool,
}

impl Survives {
    /// Whether this fault kind is claimed. The default is every group, without `power` if a power loss may discard
    /// acknowledged writes.
    pub(crate) fn claims(&self, kind: &str, may_lose: bool) -> bool {
        let group = FAULT_GROUPS.iter().find(|(_, kinds)| kinds.contains(&kind));
        let group = group.map(|(name, _)| *name);
        match &self.faults {
            Some(names) => (names.iter()).any(|name| name == kind || Some(name.as_str()) == group),
            None => group.is_some_and(|group| group != "power" || !may_lose),
        }
    }
}
