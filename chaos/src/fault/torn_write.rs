//! Crashes a server in the middle of a write: `torn_write: random(1)`.

use paxosctl_tables::host::HostFault;

use super::disk_common::{DISKLESS, FILE};
use super::{DefaultInRandom, FaultEffect, FaultGenerator, FaultKind, SelectorKind};

pub(super) static TORN_WRITE: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: DISKLESS,
    draw: Some(FaultGenerator::on_one_server),
    in_random: DefaultInRandom::InTheChat,
    ..FaultKind::new(
        "torn_write",
        "Kill servers in the middle of their next write (a torn write)",
        SelectorKind::Servers,
        |_| FaultEffect::Machine(HostFault::TornAppend),
    )
};
