//! Parameters shared by link faults.

use super::{ErrorLocation, ParamError, ParamSpec, ParamType, SystemClass, variant_names};
use paxosctl_faults::link::{MAX_DELAY, Side};
use std::time::Duration;

use crate::units::format_duration;

pub(super) const KINDS: ParamSpec = ParamSpec {
    not_for: &[(
        SystemClass::InHosts,
        "only the chat's messages have kinds; remove the key to match every packet",
    )],
    ..ParamSpec::new(
        "kinds",
        ParamType::Messages,
        "Only messages of these kinds: accept, commit, heartbeat …",
        |kinds| format!(" ({kinds} only)"),
    )
};

pub(super) const PROBABILITY: ParamSpec = ParamSpec::new(
    "probability",
    ParamType::Share,
    "Fraction of messages affected, such as 50%",
    |share| format!(", {share} of messages"),
);

pub(super) const SIDE: ParamSpec = ParamSpec::new(
    "side",
    ParamType::WordOrNothing {
        of: variant_names::<Side>,
        unknown: "unknown side `{}`",
    },
    "Side on which the fault applies: {}",
    |side| format!(", on {}ing", side.trim_end_matches('e')),
);

/// The `probability` parameter of connection faults.
pub(super) const CONNECTION_PROBABILITY: ParamSpec = ParamSpec::new(
    "probability",
    ParamType::Share,
    "Fraction of connections affected, such as 50%",
    |share| format!(", {share} of connections"),
);

/// Systems that send messages without connections.
pub(super) const CONNECTIONLESS: &[(SystemClass, &str)] = &[(
    SystemClass::Maelstrom,
    "Maelstrom nodes have no connections; drop their messages instead: drop: {link: \"n0 <-> n1\"}",
)];

/// Returns an error if a delay exceeds the maximum.
pub(super) fn too_long(
    longest: Duration,
    key: &'static str,
    message: String,
) -> Option<ParamError> {
    let help = || {
        let longest = format_duration(MAX_DELAY);
        format!("the maximum is {longest}; check the unit")
    };
    (longest > MAX_DELAY).then(|| ParamError::new(ErrorLocation::Value(key), message, help()))
}
