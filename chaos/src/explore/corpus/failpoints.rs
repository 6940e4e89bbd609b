//! Generates runs with many failpoints. Each stalls a thread, and perhaps adds a fault before the thread goes on.
//!
//! The request path needs only a load, so its failpoints follow each other in a new run. Any other place needs the faults or
//! actions that led to it, so its failpoint is added to that candidate.

use std::sync::Arc;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::mutation::TRIGGER;
use super::places::Places;
use crate::explore::candidate::Room;
use crate::explore::candidate::fault::{Action, Cause, When};
use crate::explore::generate::TrialLayout;
use crate::explore::generate::epilogue::Epilogue;
use crate::explore::generate::fresh::{Limits, TAIL};
use crate::explore::generate::schedule::Schedule;
use crate::explore::generate::traffic::{Traffic, Volume};
use crate::explore::modes::Mode;
use crate::explore::profile::Profile;
use crate::explore::subject::weight;
use crate::explore::trial::{Purpose, Trial};
use crate::fault::FaultKind;
use crate::fault::kill::KILL;
use crate::fault::partition::PARTITION;
use crate::fault::pause::PAUSE;
use crate::fault::power_off::POWER_OFF;
use crate::fault::stall::STALL;
use crate::plan::Failpoint;

/// The names of the two strategies.
pub(in crate::explore) const REQUEST_PATH: &str = "failpoints";
const RECOVERY: &str = "failpoints after faults";
const RECOVERY_SHARE: f64 = 0.3;
/// The share of the failpoints at clock reads, if functions are known too.
const CLOCK_SHARE: f64 = 0.08;
const MAX_CLOCK_READS: f64 = 300.0;
/// Bounds on the failpoints of a new run, and on those that are added to a candidate.
const MAX_FAILPOINTS: usize = 32;
const MAX_ADDED: usize = 8;
/// The least length of a new run's failpoints, in seconds and in paces.
const LENGTH: f64 = 12.0;
/// The seconds of load before the first failpoint, and between two.
const WARM_UP: f64 = 0.3;
const GAP: f64 = 0.05;

/// The fault that goes with a stall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reaction {
    None,
    Crash,
    /// All servers crash, so that no replica hides a loss.
    Blackout,
    /// The thread goes on, and then all servers restart from what it left on disk.
    Restart,
    /// The other servers elect a leader meanwhile.
    Partition,
}

impl Profile {
    pub(in crate::explore) fn allows_failpoints(&self) -> bool {
        self.subject.is_simulated
            && self.subject.is_observable()
            && [&PAUSE, &KILL, &POWER_OFF]
                .iter()
                .any(|it| self.kinds.contains(it.name))
    }
}

impl Places {
    /// `None` if the system claims no fault that a failpoint could use.
    pub(in crate::explore) fn trial(
        &self,
        profile: &Profile,
        name: String,
        limits: &Limits,
    ) -> Option<Trial> {
        let mut rng = profile.rng(&format!("{name} failpoints"));
        let added = rng
            .random_bool(RECOVERY_SHARE)
            .then(|| self.in_recovery(profile, &name, limits, rng.clone()));
        added
            .flatten()
            .or_else(|| self.on_request_path(profile, name, limits, rng))
    }

    fn on_request_path(
        &self,
        profile: &Profile,
        name: String,
        limits: &Limits,
        rng: ChaCha8Rng,
    ) -> Option<Trial> {
        let mut schedule = profile
            .schedule(rng, profile.timing.pace().1, profile.sizes[0])
            .for_failpoints(limits);
        let workload = *profile
            .workloads
            .choose_weighted(&mut schedule.rng, |it| weight(*it))
            .ok()?;
        let room = if profile.subject.spares_majority() {
            Room::On(schedule.single_out())
        } else {
            Room::Anywhere
        };
        let mut pool = self.pool(|it| it.is_on_request_path && it.workloads.contains(&workload));
        // A crash would clear the damage that an earlier stall did in memory.
        let crashes = schedule.chance(0.55);
        let mut at = WARM_UP / schedule.pace;
        while at < LENGTH / schedule.pace.min(1.0) && schedule.len() < MAX_FAILPOINTS {
            let place = (!schedule.chance(CLOCK_SHARE))
                .then(|| pool.draw(&mut schedule.rng))
                .flatten();
            let mut when = trigger(place.map_or(&Failpoint::ClockRead, |it| it.0), &room, at);
            when.nth = schedule.between(
                1.0,
                place.map_or(MAX_CLOCK_READS, |_| {
                    2.0 * schedule.servers.len() as f64 + 1.0
                }),
            ) as u32;
            at += schedule.add_failpoint(when, &room, crashes)? + GAP / schedule.pace;
        }
        schedule.end = at;
        if room == Room::Anywhere {
            let epilogue = schedule.pick(&Epilogue::WEIGHTED);
            schedule.epilogue(epilogue, false);
        }
        // A race needs a second request during the stall, but a crash needs none.
        let volume = schedule.pick(&[
            (Volume::Light, if crashes { 10 } else { 2 }),
            (Volume::Moderate, 6),
            (Volume::Heavy, 1),
        ]);
        let layout = TrialLayout {
            workload,
            mode: Mode::Plain,
            traffic: Traffic {
                volume,
                is_patient: schedule.chance(0.4),
            },
            length: (schedule.end + schedule.restart + TAIL) * schedule.pace,
            own_faults: false,
            seed: schedule.rng.random(),
        };
        Some(profile.trial(name, Purpose::Search(REQUEST_PATH), schedule, layout))
    }

    fn in_recovery(
        &self,
        profile: &Profile,
        name: &str,
        limits: &Limits,
        mut rng: ChaCha8Rng,
    ) -> Option<Trial> {
        let (_, first) = self
            .pool(|it| !it.is_on_request_path && it.parent.is_some())
            .draw(&mut rng)?;
        let (parent, _) = first
            .parent
            .as_ref()
            .filter(|it| limits.allow(profile, &it.0))?;
        let mut pool = self.pool(|it| {
            !it.is_on_request_path
                && it
                    .parent
                    .as_ref()
                    .is_some_and(|other| Arc::ptr_eq(&other.0, parent))
        });
        let mut candidate = (**parent).clone();
        let mut schedule = profile
            .schedule(rng, candidate.pace, candidate.servers)
            .for_failpoints(limits);
        if !candidate.has_disks() {
            // A breakable disk would change the execution from its start.
            schedule.kinds.remove(POWER_OFF.name);
        }
        let crashes = schedule.chance(0.5);
        while schedule.len() < MAX_ADDED
            && let Some((failpoint, place)) = pool.draw(&mut schedule.rng)
        {
            let from = (place.parent.as_ref()?.1 - GAP).max(0.0) / schedule.pace;
            schedule.add_failpoint(
                trigger(failpoint, &candidate.room, from),
                &candidate.room,
                crashes,
            )?;
        }
        let last_id = candidate.faults.iter().map(|it| it.id).max()?;
        candidate.faults.extend(schedule.into_faults(last_id));
        candidate.settle = candidate.settle.max(profile.timing.settle());
        Some(Trial::new(
            name.to_owned(),
            Purpose::Search(RECOVERY),
            candidate,
        ))
    }
}

fn trigger(failpoint: &Failpoint, room: &Room, from: f64) -> When {
    let server = match room {
        Room::On(server) => server,
        _ => "any",
    };
    When::new(Cause::Failpoint(failpoint.clone(), server.to_owned())).armed_at(from)
}

impl Schedule {
    fn for_failpoints(mut self, limits: &Limits) -> Schedule {
        let may_stall = self.kinds.contains(PAUSE.name);
        self.kinds.retain(|kind| !limits.withheld.contains(kind));
        self.kinds.extend(may_stall.then_some(STALL.name));
        self
    }

    /// A stall that outlasts a sync, a few requests, a periodic flush, or a failover.
    fn stall_length(&mut self) -> f64 {
        let (low, high) = self.pick(&[
            ((0.002, 0.03), 3),
            ((0.03, 0.15), 6),
            ((0.15, 0.6), 9),
            ((self.pace, 2.5 * self.pace), 1),
        ]);
        self.between(low, high) / self.pace
    }

    /// Returns the paces until the system has recovered, or `None` if no reaction is claimed. `crashes` is a preference.
    fn add_failpoint(&mut self, mut when: When, room: &Room, crashes: bool) -> Option<f64> {
        let has = |kind: &FaultKind| self.kinds.contains(kind.name);
        let (stalls, is_free) = (has(&STALL), *room == Room::Anywhere);
        let crashes = (crashes || !stalls) && (has(&KILL) || has(&POWER_OFF));
        let reactions = [
            (Reaction::None, 20, stalls && !crashes),
            (
                Reaction::Partition,
                1,
                stalls && !crashes && has(&PARTITION),
            ),
            (Reaction::Crash, 6, crashes),
            (Reaction::Blackout, 1, crashes && is_free),
            (Reaction::Restart, 2, crashes && stalls && is_free),
        ];
        let (reaction, ..) = *reactions
            .choose_weighted(&mut self.rng, |it| it.1 * u32::from(it.2))
            .ok()?;
        let (length, down, stall) = (
            self.stall_length(),
            self.instant(),
            Action::on(&STALL, TRIGGER),
        );
        let kind = self.pick_kind(&[(&KILL, 2), (&POWER_OFF, 1)]);
        let crash = self.action(
            kind,
            if reaction == Reaction::Crash {
                TRIGGER
            } else {
                "servers"
            },
        );
        match reaction {
            Reaction::None => {
                let times = if length * self.pace < 0.15 { 3 } else { 1 };
                self.add_triggered(when, times, length, stall);
                return Some(length * f64::from(times));
            }
            Reaction::Partition => {
                let (length, cut) = (self.between(1.5, 2.5), self.action(&PARTITION, TRIGGER));
                self.add_triggered(when.clone(), 1, length, stall);
                self.add_triggered(when, 1, length * 0.9, cut);
                return Some(length + 0.5);
            }
            Reaction::Crash | Reaction::Blackout => {
                when.delay = stalls.then_some(length);
                self.add_triggered(when, 1, down, crash);
            }
            Reaction::Restart => {
                self.add_triggered(when, 1, length, stall);
                self.add_after_recovery(GAP / self.pace, down, crash);
            }
        }
        Some(
            length
                + down
                + self.restart.min(1.0)
                + if reaction == Reaction::Crash {
                    0.2
                } else {
                    1.0
                },
        )
    }
}
