//! Fills a disk: `disk_full: s3`, or with some free space left: `disk_full: {node: s3, after: 64KiB}`.

use paxosctl_tables::host::HostFault;
use rand::RngExt;

use super::disk_common::{DISKLESS, FILE};
use super::{
    DefaultInRandom, FaultEffect, FaultKind, ParamSpec, ParamType, ParamValue, SelectorKind,
};

pub(super) static DISK_FULL: FaultKind = FaultKind {
    keys: &[
        ParamSpec::new(
            "after",
            ParamType::Bytes,
            "Free space left, such as 64KiB (default: none)",
            |bytes| format!(" after {bytes}"),
        ),
        FILE,
    ],
    not_for: DISKLESS,
    draw: Some(|generator| {
        let after = ParamValue::Bytes(generator.rng.random_range(0..=32) << 10);
        Some(generator.on_one_server()?.with_param("after", after))
    }),
    in_random: DefaultInRandom::InTheChat,
    ..FaultKind::new(
        "disk_full",
        "Fill servers' disks (ENOSPC)",
        SelectorKind::Servers,
        |params| {
            let after_bytes = params.bytes("after");
            FaultEffect::Machine(HostFault::Full { after_bytes })
        },
    )
};
