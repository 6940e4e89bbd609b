//! Power loss: `power_off: all`, or with a policy for unsynced data: `power_off: {node: s2, keep: any}`.

use rand::seq::IndexedRandom;

use super::disk_common::DISKLESS;
use super::{
    DiskDamage, FaultEffect, FaultKind, ParamSpec, ParamType, ParamValue, SelectorKind,
    UnsyncedPolicy, variant_names,
};

pub(super) static POWER_OFF: FaultKind = FaultKind {
    keys: &[ParamSpec::new(
        "keep",
        ParamType::Word {
            of: variant_names::<UnsyncedPolicy>,
            unknown: "unknown value `{}` for `keep`",
        },
        "Unsynced data that survives (prefix: the oldest writes): {}",
        |keep| match keep {
            "prefix" => " keeping a prefix".to_owned(),
            keep => format!(" keeping {keep}"),
        },
    )],
    not_for: DISKLESS,
    draw: Some(|generator| {
        let keep = ParamValue::Word(variant_names::<UnsyncedPolicy>().choose(&mut generator.rng)?);
        Some(generator.on_servers()?.with_param("keep", keep))
    }),
    ..FaultKind::new(
        "power_off",
        "Cut servers' power, losing unsynced data",
        SelectorKind::AllServers,
        |params| {
            let keep = params.variant("keep").unwrap_or_default();
            FaultEffect::Damage(DiskDamage::PowerLoss { keep })
        },
    )
};
