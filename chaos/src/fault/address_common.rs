//! Definitions shared by the faults of addresses and name lookups.

use super::SystemClass;

/// Systems whose servers do not find each other by name.
pub(crate) const WITHOUT_NAMES: &[(SystemClass, &str)] = &[
    (
        SystemClass::TheChat,
        "the chat's servers all run on loopback; use `kill` or `refuse`",
    ),
    (
        SystemClass::Maelstrom,
        "Maelstrom nodes have no addresses; use `kill` or `partition`",
    ),
];
