//! Adds a server to the cluster: `add: s4`.

use super::member_common::{UNMANAGED_MEMBERSHIP, generate_add};
use super::{FaultEffect, FaultKind, MembersChange, SelectorKind};

pub static ADD: FaultKind = FaultKind {
    not_for: UNMANAGED_MEMBERSHIP,
    draw: Some(&generate_add),
    has_command: false,
    synonyms: "grow add-node join scale-up",
    ..FaultKind::new(
        "add",
        "Add a server to the cluster",
        SelectorKind::NewMember,
        &|_| FaultEffect::Members(MembersChange::Add),
    )
};
