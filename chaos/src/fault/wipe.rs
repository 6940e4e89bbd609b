//! Erases a server's disk: `wipe: s5`.

use super::disk_common::{DISKLESS, FILE};
use super::{
    DiskDamage, FaultEffect, FaultGenerator, FaultKind, SearchProfile, SelectorKind, SurvivesEntry,
};

pub static WIPE: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: DISKLESS,
    draw: Some(&FaultGenerator::on_one_server),
    synonyms: "amnesia erase wipe-disk disk-loss data-loss",
    may_lose_data: true,
    survives: Some(SurvivesEntry {
        group: None,
        list_rank: 5,
    }),
    search: Some(SearchProfile {
        calibration_rank: 20,
        draw_rank: 20,
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "wipe",
        "Kill servers and erase their data",
        SelectorKind::Servers,
        &|_| FaultEffect::Damage(DiskDamage::Wipe),
    )
};
