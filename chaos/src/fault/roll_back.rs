//! Restores a disk to its state at the start of the run: `roll_back: s2`.

use super::disk_common::{DISKLESS, FILE};
use super::{DiskDamage, FaultEffect, FaultGenerator, FaultKind, SelectorKind};

pub(super) static ROLL_BACK: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: DISKLESS,
    draw: Some(FaultGenerator::on_one_server),
    ..FaultKind::new(
        "roll_back",
        "Kill servers and roll their disks back to the start of the run",
        SelectorKind::Servers,
        |_| FaultEffect::Damage(DiskDamage::RollBack),
    )
};
