//! Makes other nodes' lookups of a server's names fail until the heal: `fail_lookup: s2`.

use paxosctl_faults::host::{AddressFault, HostFault};

use super::address_common::WITHOUT_NAMES;
use super::disk_common::CLAIMED_BY_NAME;
use super::{FaultEffect, FaultGenerator, FaultKind, SearchProfile, SelectorKind};

pub static FAIL_LOOKUP: FaultKind = FaultKind {
    not_for: WITHOUT_NAMES,
    draw: Some(&FaultGenerator::on_one_server),
    synonyms: "dns-error dns-failure dns-chaos nxdomain",
    survives: Some(CLAIMED_BY_NAME),
    search: Some(SearchProfile {
        needs_restart: true,
        ..SearchProfile::OPT_IN
    }),
    ..FaultKind::new(
        "fail_lookup",
        "Make lookups of servers' names fail (NXDOMAIN)",
        SelectorKind::Servers,
        &|_| FaultEffect::Machine(HostFault::Address(AddressFault::FailedLookup)),
    )
};
