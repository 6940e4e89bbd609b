//! The generators of candidates.

pub(super) mod actions;
mod aim;
mod calibration;
pub(super) mod call_sweep;
pub(super) mod dimensions;
mod elections;
pub(super) mod epilogue;
pub(super) mod episodes;
pub(super) mod fresh;
mod membership;
mod orders;
pub(super) mod outages;
mod quorums;
pub(super) mod races;
mod scenarios;
pub(super) mod schedule;
mod side_stalls;
pub(super) mod specs;
pub(super) mod strategies;
mod survey;
pub(super) mod sweep;
pub(super) mod traffic;
mod upgrade;

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;

use super::candidate::Candidate;
use super::candidate::load::Operations;
use super::modes::Mode;
use super::profile::Profile;
use super::trial::{Purpose, Trial};
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::workload::{Model, ModelExt, OpKind};
use schedule::Schedule;
use traffic::{Traffic, Volume};

/// Bound on the paces that overlapping faults wait for a restart.
const MAX_RESTART: f64 = 4.0;
/// The share of the runs that take the shortcuts of their description. The others test the work that these skip.
const SHORTCUT_SHARE: f64 = 0.9;

/// Everything of a trial but its faults.
#[derive(Debug, Clone, Copy)]
pub(super) struct TrialLayout {
    pub workload: Model,
    pub mode: Mode,
    pub traffic: Traffic,
    /// Seconds of traffic.
    pub length: f64,
    /// Whether the faults of the user's plan are included.
    pub own_faults: bool,
    pub seed: u32,
}

impl Profile {
    /// The kinds of the search that a cluster of this size allows.
    pub fn kinds_at(&self, servers: u16) -> BTreeSet<&'static FaultKind> {
        let kinds = self.kinds.iter().copied();
        kinds
            .filter(|kind| kind.is_possible(servers, false))
            .collect()
    }

    pub(super) fn schedule(
        &self,
        rng: rand_chacha::ChaCha8Rng,
        pace: f64,
        servers: u16,
    ) -> Schedule {
        let names = self.subject.servers(servers);
        let mut schedule = Schedule::new(rng, pace, names, self.kinds_at(servers));
        schedule.restart = self.timing.usual_restart().as_secs_f64() / pace;
        schedule.role_targets = self.subject.role_targets(servers, &[]);
        schedule.has_leader = self.subject.has_leader();
        if self.subject.spares_majority() {
            self.spare_intolerant(&mut schedule);
        } else {
            // A slow restart must leave time for several faults.
            schedule.restart = schedule.restart.min(MAX_RESTART);
        }
        schedule
    }

    /// Keeps the schedule's faults away from the servers whose group tolerates no failure. If that is every server, the
    /// search has only link faults, which may go anywhere.
    pub(super) fn spare_intolerant(&self, schedule: &mut Schedule) {
        let servers = schedule.servers.len() as u16;
        let intolerant = self.subject.intolerant(servers);
        if !intolerant.is_empty() && intolerant.len() < schedule.servers.len() {
            schedule.role_targets = self.subject.role_targets(servers, &intolerant);
            // The leader might be one of them.
            schedule.has_leader = false;
            schedule.spared = intolerant;
        }
    }

    /// Assembles a trial from its faults.
    pub fn trial(
        &self,
        name: String,
        purpose: Purpose,
        schedule: Schedule,
        layout: TrialLayout,
    ) -> Trial {
        let TrialLayout { workload, mode, .. } = layout;
        let length = match mode {
            Mode::Progress => layout.length + self.notification_wait.as_secs_f64(),
            _ => layout.length,
        };
        let servers = schedule.servers.len() as u16;
        let mut rng = self.rng(&format!("{name} traffic"));
        let operations = self.operations(workload, mode);
        let is_saturating = layout.traffic.volume == Volume::Saturating;
        let mut candidate = Candidate {
            workload,
            mode,
            servers,
            members: schedule.members,
            seed: u64::from(layout.seed % 1_000_000),
            length: Duration::from_secs_f64(length),
            loads: self.traffic(
                workload,
                &operations,
                servers,
                layout.traffic,
                length,
                &mut rng,
            ),
            operations,
            has_own_faults: layout.own_faults,
            pace: schedule.pace,
            volume: layout.traffic.volume,
            is_saturating,
            faults: schedule.into_faults(if layout.own_faults {
                self.subject.base.faults.len()
            } else {
                0
            }),
            // After a saturating load, replicas have far more to catch up on.
            settle: self.timing.settle() * if is_saturating { 2 } else { 1 },
            ..Candidate::default()
        };
        // The rate of writes is the resolution of a measured failover time.
        if !matches!(purpose, Purpose::Failover(_)) {
            candidate.budget_traffic(layout.traffic.is_patient);
        }
        candidate.takes_shortcuts = rng.random_bool(SHORTCUT_SHARE);
        Trial::new(name, purpose, candidate)
    }

    /// The operations of a run's main load.
    fn operations(&self, workload: Model, mode: Mode) -> Operations {
        let mix: &[_] = match mode {
            Mode::Plain if workload.spec().has(OpKind::Cas) && !self.uses_cas => {
                &[("read", 1), ("write", 1)]
            }
            Mode::Deletes => &[("read", 2), ("write", 2), ("delete", 1)],
            Mode::Removals => &[("read", 1), ("add", 14), ("remove", 6)],
            Mode::Transactions => &[("send", 1), ("poll", 2), ("txn", 1)],
            _ => &[],
        };
        Operations {
            mode,
            ..Operations::mix(mix)
        }
    }
}
