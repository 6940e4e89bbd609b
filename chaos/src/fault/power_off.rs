//! Power loss: `power_off: all`, or with a policy for unsynced data: `power_off: {node: s2, keep: any}`.

use rand::seq::IndexedRandom;

use super::disk_common::DISKLESS;
use super::{
    DiskDamage, EventWeights, FaultEffect, FaultGroup, FaultKind, ParamSpec, ParamType, ParamValue,
    SearchProfile, SelectorKind, SurvivesEntry, UnsyncedPolicy, variant_names,
};

pub static POWER_OFF: FaultKind = FaultKind {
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
    draw: Some(&|generator| {
        let keep = ParamValue::Word(variant_names::<UnsyncedPolicy>().choose(&mut generator.rng)?);
        Some(generator.on_servers()?.with_param("keep", keep))
    }),
    synonyms: "power-loss power-cut power-failure power-outage lazyfs lose-unfsynced-writes",
    may_lose_data: true,
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Power),
        list_rank: 1,
    }),
    search: Some(SearchProfile {
        calibration_rank: 3,
        draw_rank: 1,
        weight: 10,
        is_essential: true,
        lasts: (0.04, 2.5),
        parameters: |draw| {
            let keep = draw.pick(&[("none", 4), ("prefix", 1), ("any", 1)]);
            vec![("keep", ParamValue::Word(keep))]
        },
        at_events: EventWeights::new(6, 14, 18),
        lasts_at_event: (0.02, 0.4),
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "power_off",
        "Cut servers' power, losing unsynced data",
        SelectorKind::AllServers,
        &|params| {
            let keep = params.variant("keep").unwrap_or_default();
            FaultEffect::Damage(DiskDamage::PowerLoss { keep })
        },
    )
};
