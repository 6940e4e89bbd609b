//! Makes writes fail until the heal: `fail_write: leader`, or some of them: `fail_write: {node: s2, probability: 10%}`.

use paxosctl_faults::host::{HostFault, IoFault};

use super::disk_common::{CLAIMED_BY_NAME, FILE, WITHOUT_FUSE};
use super::{
    FaultEffect, FaultGenerator, FaultKind, ParamSpec, ParamType, ParamValue, SearchProfile,
    SelectorKind,
};

pub static FAIL_WRITE: FaultKind = FaultKind {
    keys: &[
        ParamSpec::new(
            "probability",
            ParamType::Share,
            "Fraction of writes affected, such as 50%",
            |share| format!(", {share} of writes"),
        ),
        FILE,
    ],
    not_for: WITHOUT_FUSE,
    draw: Some(&FaultGenerator::on_one_server),
    synonyms: "write-error write-fault write-failure",
    survives: Some(CLAIMED_BY_NAME),
    search: Some(SearchProfile {
        parameters: |draw| {
            let percent = draw.pick(&[(100, 2), (30, 1)]);
            vec![("probability", ParamValue::percent(percent))]
        },
        ..SearchProfile::OPT_IN
    }),
    ..FaultKind::new(
        "fail_write",
        "Make servers' file writes fail (EIO)",
        SelectorKind::Servers,
        &|params| {
            let probability_ppm = (params.share("probability") * 1e6).round() as u32;
            FaultEffect::Machine(HostFault::Io(IoFault::WriteError { probability_ppm }))
        },
    )
};
