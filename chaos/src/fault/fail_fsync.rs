//! Makes the next fsync fail: `fail_fsync: leader`.

use paxosctl_tables::host::HostFault;

use super::disk_common::{DISKLESS, FILE};
use super::{DefaultInRandom, FaultEffect, FaultGenerator, FaultKind, SelectorKind};

pub(super) static FAIL_FSYNC: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: DISKLESS,
    draw: Some(FaultGenerator::on_one_server),
    in_random: DefaultInRandom::InTheChat,
    ..FaultKind::new(
        "fail_fsync",
        "Make servers' next fsync fail",
        SelectorKind::Servers,
        |_| FaultEffect::Machine(HostFault::FailSync),
    )
};
