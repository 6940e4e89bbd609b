//! Makes a server's names resolve to its previous address until the heal: `stale_lookup: s2`.

use paxosctl_faults::host::{AddressFault, HostFault};

use super::address_common::WITHOUT_NAMES;
use super::disk_common::CLAIMED_BY_NAME;
use super::{FaultEffect, FaultGenerator, FaultKind, SearchProfile, SelectorKind};

pub static STALE_LOOKUP: FaultKind = FaultKind {
    not_for: WITHOUT_NAMES,
    draw: Some(&FaultGenerator::on_one_server),
    synonyms: "stale-dns dns-stale dns-cache",
    survives: Some(CLAIMED_BY_NAME),
    search: Some(SearchProfile {
        needs_restart: true,
        ..SearchProfile::OPT_IN
    }),
    ..FaultKind::new(
        "stale_lookup",
        "Make servers' names resolve to their previous addresses",
        SelectorKind::Servers,
        &|_| FaultEffect::Machine(HostFault::Address(AddressFault::StaleLookup)),
    )
};
