//! Erases a server's disk: `wipe: s5`.

use super::disk_common::{DISKLESS, FILE};
use super::{DiskDamage, FaultEffect, FaultGenerator, FaultKind, SelectorKind};

pub(super) static WIPE: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: DISKLESS,
    draw: Some(FaultGenerator::on_one_server),
    ..FaultKind::new(
        "wipe",
        "Kill servers and erase their data",
        SelectorKind::Servers,
        |_| FaultEffect::Damage(DiskDamage::Wipe),
    )
};
