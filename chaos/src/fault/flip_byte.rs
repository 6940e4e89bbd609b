//! Corrupts one stored byte: `flip_byte: s4`, or in one region of the log: `flip_byte: {node: s4, where: end}`.

use super::disk_common::{DISKLESS, FILE};
use super::{
    DiskDamage, FaultEffect, FaultGenerator, FaultKind, LogRegion, ParamSpec, ParamType,
    SearchProfile, SelectorKind, SurvivesEntry, variant_names,
};

pub static FLIP_BYTE: FaultKind = FaultKind {
    keys: &[
        ParamSpec::new(
            "where",
            ParamType::Word {
                of: variant_names::<LogRegion>,
                unknown: "unknown log region `{}`",
            },
            "Region to corrupt: {}",
            |region| format!(" at the {region}"),
        ),
        FILE,
    ],
    not_for: DISKLESS,
    draw: Some(&FaultGenerator::on_one_server),
    synonyms: "bitflip flip-bit bitrot corrupt corruption corrupt-file file-corruption",
    may_lose_data: true,
    survives: Some(SurvivesEntry {
        group: None,
        list_rank: 4,
    }),
    search: Some(SearchProfile {
        calibration_rank: 19,
        draw_rank: 19,
        weight: 2,
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "flip_byte",
        "Kill servers and corrupt one byte of their data",
        SelectorKind::Servers,
        &|params| {
            let region = params.variant("where").unwrap_or(LogRegion::Anywhere);
            FaultEffect::Damage(DiskDamage::FlipByte { place: region })
        },
    )
};
