//! Makes reads fail until the heal: `fail_read: s2`, or those of some files: `fail_read: {node: s2, file: "*.sst"}`.

use paxosctl_faults::host::{HostFault, IoFault};

use super::disk_common::{CLAIMED_BY_NAME, FILE, WITHOUT_FUSE};
use super::{FaultEffect, FaultGenerator, FaultKind, SearchProfile, SelectorKind};

pub static FAIL_READ: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: WITHOUT_FUSE,
    draw: Some(&FaultGenerator::on_one_server),
    synonyms: "read-error read-fault read-failure bad-sector",
    survives: Some(CLAIMED_BY_NAME),
    search: Some(SearchProfile {
        needs_restart: true,
        ..SearchProfile::OPT_IN
    }),
    ..FaultKind::new(
        "fail_read",
        "Make servers' file reads fail (EIO)",
        SelectorKind::Servers,
        &|_| FaultEffect::Machine(HostFault::Io(IoFault::ReadError)),
    )
};
