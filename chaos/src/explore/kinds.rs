//! The fault kinds that exploration uses, and which of them a system claims to survive.

use super::Explorer;
use crate::fault::FaultKind;
use crate::report::KindStatus;
use crate::system::System;

/// The kinds in the order in which calibration tries them: those that the search depends on most come first.
pub(super) const EXPLORED: [&str; 21] = [
    "kill",
    "partition",
    "power_off",
    "pause",
    "torn_write",
    "stop",
    "isolate",
    "delay",
    "drop",
    "reorder",
    "duplicate",
    "reset",
    "slow_disk",
    "refuse",
    "bandwidth",
    "clock",
    "fail_fsync",
    "disk_full",
    "flip_byte",
    "wipe",
    "roll_back",
];

pub(super) fn kind(name: &str) -> &'static FaultKind {
    FaultKind::by_name(name).expect("exploration names only declared kinds")
}

/// Whether the kind destroys synced data. Together with any second fault that can cost a correct system its only copy
/// of a write, so such a kind is never combined.
pub(super) fn is_destructive(name: &str) -> bool {
    kind(name).default_effect().is_permanent()
}

/// Whether the system claims to survive this kind.
pub(super) fn is_claimed(system: &System, name: &str) -> bool {
    match system.description() {
        Some(description) => {
            let may_lose = !description.crash.may_lose.is_zero();
            description.survives.claims(name, may_lose)
        }
        // The chat's guarantees cover every fault that leaves synced data intact.
        None => !is_destructive(name),
    }
}

impl Explorer {
    /// Enters every kind that can be injected into the report, and the claimed kinds into the search.
    pub(super) fn choose_kinds(&mut self) {
        let base = &self.subject.base;
        for name in EXPLORED {
            let declared = kind(name);
            let is_claimed = is_claimed(&base.system, name);
            let is_possible = declared.unsupported_hint(&base.system.classes()).is_none()
                && declared.is_possible(base.cluster.servers, false);
            if !is_possible || (is_destructive(name) && !is_claimed) {
                continue;
            }
            let status = match is_claimed {
                true => KindStatus::Claimed,
                false => KindStatus::Unclaimed,
            };
            self.report.kind_mut(name).status = status;
            self.kinds.extend(is_claimed.then_some(name));
        }
    }
}
