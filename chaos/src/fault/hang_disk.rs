//! Blocks writes and syncs until the heal, while the server keeps running: `hang_disk: leader`.

use paxosctl_faults::host::{HostFault, IoFault};

use super::disk_common::{CLAIMED_BY_NAME, FILE, WITHOUT_FUSE};
use super::{FaultEffect, FaultGenerator, FaultKind, SearchProfile, SelectorKind};

pub static HANG_DISK: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: WITHOUT_FUSE,
    draw: Some(&FaultGenerator::on_one_server),
    synonyms: "disk-hang hung-disk disk-stall stall-disk io-hang io-stall freeze-disk fsfreeze",
    survives: Some(CLAIMED_BY_NAME),
    search: Some(SearchProfile {
        // A hang matters once it outlasts a failover.
        lasts: (1.0, 5.0),
        ..SearchProfile::OPT_IN
    }),
    ..FaultKind::new(
        "hang_disk",
        "Block servers' writes and syncs until the heal",
        SelectorKind::Servers,
        &|_| FaultEffect::Machine(HostFault::Io(IoFault::Hang)),
    )
};
