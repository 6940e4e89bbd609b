//! Injects a fault at an event. The kind's declaration decides where and how it can act; the rest is drawn anew for each try.

use super::schedule::Schedule;
use super::specs;
use crate::explore::candidate::fault::{Cause, When, watchable};
use crate::explore::corpus::event::Event;
use crate::explore::corpus::ledger::Aim;
use crate::explore::kinds::{profile, restarts};
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::fault::NodeSelector::{self, Leader, Servers, Trigger};
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::stall::STALL;
use paxosctl_engine::plan::{Failpoint, WatchedServer};

/// The share of the faults that hit all servers, so that no replica hides a loss: at a first try, and with variations.
const ALL_SERVERS_SHARES: [f64; 2] = [0.1, 0.3];
pub(super) const MAX_CLOCK_READS: f64 = 300.0;
/// The seconds between a stall and the next fault.
const GAP: f64 = 0.05;

/// The limits of a sweep's faults.
#[derive(Clone)]
pub(super) struct Scope {
    /// The only server that may be faulty.
    pub victim: Option<NodeSelector>,
    /// Whether the system claims to survive a pause, and so the stall of a thread.
    pub may_stall: bool,
    /// Whether the rarer variants of a fault get a larger share.
    pub is_varied: bool,
}

impl Scope {
    /// The server that a trigger watches: the victim, or else `preferred` if a trigger can watch it, or else any.
    pub fn watched(&self, preferred: Option<&NodeSelector>) -> WatchedServer {
        let server = self.victim.as_ref().or(preferred);
        server.and_then(watchable).unwrap_or(WatchedServer::Any)
    }
}

impl Schedule {
    /// Adds the fault of an aim, armed at `from`. Its stimulus begins then, on `first_target`. Returns the paces from
    /// the event to the heal.
    pub(super) fn add_aim(
        &mut self,
        aim: Aim,
        kind: &'static FaultKind,
        (from, first_target): (f64, Option<&NodeSelector>),
        scope: &Scope,
    ) -> f64 {
        let (event, declared) = (aim.event.clone(), profile(kind));
        let hits_all = scope.victim.is_none()
            && declared.hits_all
            && self.chance(ALL_SERVERS_SHARES[usize::from(scope.is_varied)]);
        // A command runs on no server.
        let chosen = matches!(event, Event::Command(..))
            .then(|| scope.victim.clone().unwrap_or_else(|| self.any_server()));
        let target = match (&event, first_target) {
            _ if hits_all => &Servers,
            (Event::Action(_) | Event::Ready, Some(target)) => target,
            (Event::LeaderChange, _) => &Leader,
            _ => chosen.as_ref().unwrap_or(&Trigger),
        };
        let (fault, lasts) = (
            self.action(kind, target),
            self.between(declared.lasts_at_event.0, declared.lasts_at_event.1),
        );
        let mut when = self.trigger(&aim, first_target, scope).armed_at(from);
        let is_held =
            event.is_failpoint() || (matches!(event, Event::File(..)) && self.chance(0.3));
        let stall = (is_held && scope.may_stall).then(|| self.stall_length());
        let mut paces = lasts + stall.unwrap_or(0.0) + GAP / self.pace;
        match (&event, stall) {
            (Event::Action(_), _) => {
                let at = from + self.crash_delay();
                self.add(at, lasts, fault);
            }
            (Event::Failpoint(_), Some(stall)) if *kind == PAUSE => {
                let times = if stall * self.pace < 0.15 { 3 } else { 1 };
                self.add_stall(when, times, stall);
                paces = stall * f64::from(times) + GAP / self.pace;
            }
            // The thread goes on, and the servers then restart from what it has left on their disks.
            (Event::Failpoint(_), Some(stall))
                if hits_all && restarts(kind) && self.chance(0.67) =>
            {
                self.add_stall(when, 1, stall);
                self.add_after_recovery(GAP / self.pace, lasts, fault);
            }
            // The thread goes on only once the system has reacted to the fault.
            (Event::Failpoint(_), Some(_)) if !restarts(kind) && self.chance(0.5) => {
                self.add_stall(when.clone(), 1, lasts * 1.1);
                self.add_triggered(when, 1, lasts, fault);
            }
            (Event::Failpoint(_) | Event::File(..), _) => self.add_triggered(
                When {
                    delay: stall,
                    ..when
                },
                1,
                lasts,
                fault,
            ),
            _ => {
                // The server sends the message that a line announces.
                when.delay = self.chance(0.6).then(|| self.between(0.005, 0.25));
                self.add_triggered(when, 1, lasts, fault);
            }
        }
        self.mark_last(aim);
        if hits_all && restarts(kind) && !event.is_failpoint() && self.chance(0.5) {
            // The next quorum then depends on the state that the event has left on the other servers.
            let late = self.any_server();
            let (cut, absence) = (
                self.action(&PARTITION, &late),
                self.restart + self.between(2.0, 3.5),
            );
            self.accompany_last(absence, cut);
            paces += absence - self.restart;
        }
        paces
    }

    fn trigger(&mut self, aim: &Aim, first_target: Option<&NodeSelector>, scope: &Scope) -> When {
        let servers = self.servers.len() as f64;
        let mut when = match &aim.event {
            Event::LeaderChange => When::new(Cause::LeaderChanges(1)),
            Event::Ready => aim.event.on(scope.watched(first_target)),
            event => event.on(scope.watched(None)),
        };
        let occurrences = match &aim.event {
            Event::Failpoint(Failpoint::ClockRead) => MAX_CLOCK_READS,
            Event::Assertion(_) | Event::Command(..) | Event::LeaderChange | Event::Ready => 1.0,
            _ if aim.stimulus.is_recurring => 2.0 * servers + 1.0,
            _ if scope.is_varied => aim.stimulus.count.clamp(1, 8) as f64 + 0.99,
            _ => 1.0,
        };
        when.nth = self.between(1.0, occurrences) as u32;
        when.is_before = match &aim.event {
            Event::File(key, _) if key == "syncs" => self.chance(0.7),
            Event::File(key, _) if key == "renames" || key == "removes" => self.chance(0.25),
            _ => false,
        };
        when
    }

    pub(super) fn add_stall(&mut self, when: When, times: u32, lasts: f64) {
        self.kinds.insert(&STALL);
        self.add_triggered(when, times, lasts, specs::on(&STALL, &Trigger));
    }

    /// A stall that outlasts a sync, a few requests, a periodic flush, or a failover.
    pub(super) fn stall_length(&mut self) -> f64 {
        let (low, high) = self.pick(&[
            ((0.002, 0.03), 3),
            ((0.03, 0.15), 6),
            ((0.15, 0.6), 9),
            ((self.pace, 2.5 * self.pace), 1),
        ]);
        self.between(low, high) / self.pace
    }
}
