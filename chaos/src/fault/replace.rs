//! Wipes a server and lets it rejoin the cluster: `replace: s2`.

use super::member_common::{UNMANAGED_MEMBERSHIP, draw};
use super::{FaultEffect, FaultKind, MembersChange, SelectorKind};

pub static REPLACE: FaultKind = FaultKind {
    not_for: UNMANAGED_MEMBERSHIP,
    draw: Some(&draw),
    has_command: false,
    may_lose_data: true,
    ..FaultKind::new(
        "replace",
        "Replace a server's disk with an empty one, and rejoin it",
        SelectorKind::Member,
        &|_| FaultEffect::Members(MembersChange::Replace),
    )
};
