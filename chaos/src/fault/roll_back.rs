//! Restores a disk to its state at the start of the run: `roll_back: s2`.

use super::disk_common::{DISKLESS, FILE};
use super::{
    DiskDamage, FaultEffect, FaultGenerator, FaultKind, SearchProfile, SelectorKind, SurvivesEntry,
};

pub static ROLL_BACK: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: DISKLESS,
    draw: Some(&FaultGenerator::on_one_server),
    synonyms: "restore restore-snapshot",
    may_lose_data: true,
    survives: Some(SurvivesEntry {
        group: None,
        list_rank: 6,
    }),
    search: Some(SearchProfile {
        calibration_rank: 21,
        draw_rank: 21,
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "roll_back",
        "Kill servers and roll their disks back to the start of the run",
        SelectorKind::Servers,
        &|_| FaultEffect::Damage(DiskDamage::RollBack),
    )
};
