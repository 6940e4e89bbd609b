//! Removes a server from the cluster: `remove: leader`.

use super::member_common::{UNMANAGED_MEMBERSHIP, draw};
use super::{FaultEffect, FaultKind, MembersChange, SelectorKind};

pub static REMOVE: FaultKind = FaultKind {
    not_for: UNMANAGED_MEMBERSHIP,
    draw: Some(&|generator| {
        if generator.added == 0 {
            return None;
        }
        let fault = draw(generator)?;
        generator.added -= 1;
        Some(fault)
    }),
    has_command: false,
    synonyms: "shrink remove-node leave decommission scale-down",
    may_lose_data: true,
    ..FaultKind::new(
        "remove",
        "Remove a server from the cluster",
        SelectorKind::Member,
        &|_| FaultEffect::Members(MembersChange::Remove),
    )
};
