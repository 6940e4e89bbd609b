//! The fault kinds that exploration uses, and which of them a system claims to survive.

use paxosctl_judge::OrderBy;
use rand::RngExt;

use super::Explorer;
use super::disruption::CALL_KINDS;
use super::summary::KindStatus;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::{FaultKind, HealPolicy, SearchProfile, SelectorKind};
use paxosctl_engine::system::System;

/// A kind is idle if this many injections have all had no effect. It is then used in this share of the runs.
const IDLE_INJECTIONS: u64 = 5;
const IDLE_SHARE: f64 = 0.1;

/// Whether the kind destroys synced data. Together with any second fault that can cost a correct system its only copy
/// of a write, so such a kind is never combined.
pub(super) fn is_destructive(kind: &FaultKind) -> bool {
    kind.default_effect().is_permanent()
}

/// Whether the kind ends the processes of its servers.
pub(super) fn restarts(kind: &FaultKind) -> bool {
    !matches!(
        kind.default_effect().heal_policy(),
        HealPolicy::Healed | HealPolicy::AtOnce
    )
}

/// The explored kinds that are destructive, or else all others, with their weights.
pub(super) fn weighted(destructive: bool) -> Vec<(&'static FaultKind, u32)> {
    let mut kinds = FaultKind::explored();
    kinds.retain(|(kind, _)| is_destructive(kind) == destructive);
    kinds.order_by(|(_, profile)| profile.draw_rank);
    let kinds = kinds.into_iter();
    kinds
        .map(|(kind, profile)| (kind, profile.weight))
        .collect()
}

/// The profile of a kind that exploration uses.
pub(super) fn profile(kind: &FaultKind) -> SearchProfile {
    kind.search
        .expect("the kind declares its part in exploration")
}

/// Whether the system claims to survive this kind.
pub(super) fn is_claimed(system: &System, kind: &FaultKind) -> bool {
    match system.description() {
        Some(description) => {
            let may_lose = !description.crash.may_lose.is_zero();
            description.survives.claims(kind, may_lose)
        }
        // The chat's guarantees cover every fault that leaves synced data intact. The others need the budget of
        // `generate/membership.rs`.
        None => !is_destructive(kind),
    }
}

/// Something that some runs need, and that a machine may lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Facility {
    BreakableDisks,
    Clocks,
    PreviousRelease,
}

impl Explorer {
    /// Leaves out what needs this facility. Returns the note that says so, if anything does.
    pub fn do_without(&mut self, facility: Facility, reason: &str) -> Option<String> {
        let mut omitted = Vec::new();
        let has_own_disks = self.profile.subject.base.system.breaks_own_disks();
        for (kind, _) in FaultKind::explored() {
            let is_needed = match facility {
                Facility::BreakableDisks => {
                    *kind == POWER_OFF || (!has_own_disks && kind.default_effect().is_disk_fault())
                }
                Facility::Clocks => *kind == paxosctl_engine::fault::clock::CLOCK,
                Facility::PreviousRelease => false,
            };
            if is_needed && self.profile.kinds.remove(kind) {
                self.report.kind_mut(kind.name).status = KindStatus::Unavailable;
                omitted.push(format!("`{}`", kind.name));
            } else if is_needed {
                self.report.kinds.remove(kind.name);
            }
        }
        match facility {
            Facility::BreakableDisks => omitted.extend(
                self.profile
                    .has_disks
                    .replace(false)
                    .is_none()
                    .then(|| "file events".to_owned()),
            ),
            Facility::PreviousRelease => omitted.extend(
                std::mem::take(&mut self.profile.can_upgrade).then(|| "upgrades".to_owned()),
            ),
            Facility::Clocks => {}
        }
        let note = (!omitted.is_empty())
            .then(|| format!("searching without {}: {reason}", omitted.join(", ")))?;
        self.report.add_note(note.clone());
        Some(note)
    }

    /// The kinds that the run of this name does without, because they never take effect, as a slow sync on a server that never syncs.
    pub(super) fn idle_kinds(&self, run: &str) -> Vec<&'static FaultKind> {
        let mut kinds = FaultKind::explored();
        let mut rng = self.profile.rng(&format!("{run} idle kinds"));
        kinds.retain(|(kind, profile)| {
            let is_idle = self
                .report
                .kinds
                .get(kind.name)
                .is_some_and(|used| used.effective == 0 && used.injected >= IDLE_INJECTIONS);
            is_idle && !profile.needs_claim && !rng.random_bool(IDLE_SHARE)
        });
        kinds.into_iter().map(|(kind, _)| kind).collect()
    }

    /// Enters every kind that can be injected into the report, and the claimed kinds into the search.
    pub(super) fn choose_kinds(&mut self) {
        let base = &self.profile.subject.base;
        let servers = base.cluster.servers;
        let tolerates_any = self.profile.subject.intolerant(servers).len() < usize::from(servers);
        for (kind, profile) in FaultKind::explored() {
            let needs_tolerance = is_destructive(kind)
                || (self.profile.subject.spares_majority() && kind.target != SelectorKind::Links);
            let is_claimed = is_claimed(&base.system, kind);
            let is_possible = kind.unsupported_hint(&base.system.classes()).is_none()
                && kind.is_possible(servers, false)
                && (tolerates_any || !needs_tolerance);
            if !is_possible || ((is_destructive(kind) || profile.needs_claim) && !is_claimed) {
                continue;
            }
            if kind.needs_simulation && !self.profile.subject.is_simulated {
                if is_claimed {
                    self.report.kind_mut(kind.name).status = KindStatus::Unavailable;
                    (self.report).add_note(format!("`{}` needs `explore --sim`", kind.name));
                }
                continue;
            }
            let status = match is_claimed {
                true => KindStatus::Claimed,
                false => KindStatus::Unclaimed,
            };
            self.report.kind_mut(kind.name).status = status;
            self.profile.kinds.extend(is_claimed.then_some(kind));
        }
        if self.profile.subject.is_observable() {
            let claimed = CALL_KINDS
                .into_iter()
                .filter(|kind| is_claimed(&base.system, kind));
            self.profile.call_kinds = claimed.collect();
            // Observation has a cost, so a claim of `network` alone does not request it.
            let names =
                (base.system.description()).and_then(|known| known.survives.faults.as_ref());
            let is_named = |name: &String| CALL_KINDS.iter().any(|kind| kind.name == name);
            self.profile.subject.base.requests_calls |= names.into_iter().flatten().any(is_named);
        }
    }
}
