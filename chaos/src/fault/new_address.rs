//! Restarts a server under another address, as a rescheduled container does: `new_address: s2`.

use paxosctl_faults::host::{AddressFault, HostFault};

use super::address_common::WITHOUT_NAMES;
use super::disk_common::CLAIMED_BY_NAME;
use super::{FaultEffect, FaultGenerator, FaultKind, SearchProfile, SelectorKind};

pub static NEW_ADDRESS: FaultKind = FaultKind {
    not_for: WITHOUT_NAMES,
    draw: Some(&FaultGenerator::on_one_server),
    synonyms: "new-ip change-ip ip-change reschedule",
    survives: Some(CLAIMED_BY_NAME),
    search: Some(SearchProfile {
        outlasts_heal: true,
        ..SearchProfile::OPT_IN
    }),
    ..FaultKind::new(
        "new_address",
        "Kill servers, and give them another IP address",
        SelectorKind::Servers,
        &|_| FaultEffect::Machine(HostFault::Address(AddressFault::Change)),
    )
};
