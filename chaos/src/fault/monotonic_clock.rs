//! A fast or slow oscillator: `monotonic_clock: {node: leader, rate: 0.5}`.
//!
//! The wall clock drifts as under `clock`. So do the monotonic clock and every timeout, on which leases rely.

use paxosctl_faults::host::ClockRate;

use super::clock::CLOCK;
use super::{
    ErrorLocation, FaultKind, ParamError, ParamValue, Params, SearchProfile, SelectorKind,
    SurvivesEntry, SystemClass,
};

pub static MONOTONIC_CLOCK: FaultKind = FaultKind {
    keys: &[super::clock::RATE],
    validate,
    not_for: &[
        (SystemClass::TheChat, "use `clock` with a `rate`"),
        (
            SystemClass::Maelstrom,
            "Maelstrom nodes all share the machine's clock",
        ),
    ],
    has_command: false,
    needs_simulation: true,
    survives: Some(SurvivesEntry {
        group: None,
        list_rank: u8::MAX,
    }),
    search: Some(SearchProfile {
        weight: 2,
        lasts: (3.0, 12.0),
        hits_all: false,
        parameters: |draw| {
            let percent = draw.pick(&[(10, 2), (30, 2), (70, 1), (150, 1), (400, 2)]);
            let rate = ClockRate::from_millionths(percent * 10_000);
            vec![("rate", ParamValue::Rate(rate))]
        },
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "monotonic_clock",
        "Change the rate of servers' clocks and timeouts; needs `--sim`",
        SelectorKind::AllServers,
        &CLOCK.effect,
    )
};

fn validate(params: &Params) -> Vec<ParamError> {
    let error = || {
        ParamError::new(
            ErrorLocation::Verb,
            "`monotonic_clock` needs `rate`",
            "set a rate, such as rate: 0.5",
        )
    };
    Vec::from_iter(params.get("rate").is_none().then(error))
}
