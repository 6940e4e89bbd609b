//! Corrupts one stored byte: `flip_byte: s4`, or in one region of the log: `flip_byte: {node: s4, where: end}`.

use super::disk_common::{DISKLESS, FILE};
use super::{
    DiskDamage, FaultEffect, FaultGenerator, FaultKind, LogRegion, ParamSpec, ParamType,
    SelectorKind, variant_names,
};

pub(super) static FLIP_BYTE: FaultKind = FaultKind {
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
    draw: Some(FaultGenerator::on_one_server),
    ..FaultKind::new(
        "flip_byte",
        "Kill servers and corrupt one byte of their data",
        SelectorKind::Servers,
        |params| {
            let region = params.variant("where").unwrap_or(LogRegion::Anywhere);
            FaultEffect::Damage(DiskDamage::FlipByte { place: region })
        },
    )
};
