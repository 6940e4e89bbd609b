//! The faults of a candidate. Their times are in paces while a schedule is built, and in seconds afterwards.
//!
//! They become the engine's faults, which its emitter writes. Parsing that text validates them, as it does a user's plan.

use std::time::Duration;

use crate::explore::corpus::event::{CommandEdge, Event};
use crate::explore::corpus::ledger::Aim;
use paxosctl_engine::fault::search::millis;
use paxosctl_engine::fault::{CallPattern, CallStage, FaultSpec, NodeSelector};
use paxosctl_engine::plan::{
    Activity, Arming, CallActivity, CommandEvent, Fault, FileActivity, Match, Trigger,
    TriggerEvent, WatchedServer,
};

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct PlannedFault {
    /// It seeds the fault's random choices.
    pub id: usize,
    pub start: Start,
    /// Zero for a fault that ends by itself.
    pub lasts: f64,
    pub spec: FaultSpec,
    pub aim: Option<Aim>,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) enum Start {
    At(f64),
    /// The first time, the interval, and the number of injections.
    Every(f64, f64, u32),
    /// A trigger, and the maximum number of its firings.
    When(When, u32),
}

/// A trigger.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct When {
    pub cause: Cause,
    pub from: Option<f64>,
    pub until: Option<f64>,
    pub nth: u32,
    pub is_before: bool,
    pub delay: Option<f64>,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) enum Cause {
    /// The recovery from the fault with this id.
    Recovery(usize),
    LeaderChanges(u32),
    /// An event on a server.
    Event(Event, WatchedServer),
    /// A message of a matching call.
    Call(CallStage, CallPattern),
}

/// The servers of a selector as a trigger watches them; `None` if no trigger can.
pub(in crate::explore) fn watchable(nodes: &NodeSelector) -> Option<WatchedServer> {
    match nodes {
        NodeSelector::Leader => Some(WatchedServer::Leader),
        nodes => nodes.single_name()?.parse().ok().map(WatchedServer::Server),
    }
}

/// The id in a plan of the fault with this number.
pub(super) fn fault_id(number: usize) -> String {
    format!("f{number}")
}

impl When {
    pub fn new(cause: Cause) -> When {
        When {
            cause,
            from: None,
            until: None,
            nth: 1,
            is_before: false,
            delay: None,
        }
    }

    /// Whether the thread that causes the event waits until the fault is injected.
    pub fn holds_thread(&self) -> bool {
        matches!(
            self.cause,
            Cause::Event(Event::Failpoint(_) | Event::File(..), _)
        )
    }

    pub fn armed_at(&self, time: f64) -> When {
        When {
            from: Some(time),
            ..self.clone()
        }
    }

    fn to_trigger(&self) -> Trigger {
        let matching = |server, activity| {
            TriggerEvent::Match(Match {
                server,
                activity,
                nth: self.nth.into(),
                probability: 1.0,
            })
        };
        let event = match &self.cause {
            Cause::Recovery(id) => TriggerEvent::After(fault_id(*id)),
            Cause::LeaderChanges(count) => TriggerEvent::LeaderChanged((*count).into()),
            Cause::Event(Event::Ready, WatchedServer::Server(server)) => {
                TriggerEvent::Ready(Some(*server))
            }
            Cause::Event(Event::Ready, _) => TriggerEvent::Ready(None),
            Cause::Event(Event::Command(edge, name), _) => TriggerEvent::Command(CommandEvent {
                name: name.clone(),
                has_ended: *edge == CommandEdge::Ends,
            }),
            Cause::Event(event, server) => matching(*server, self.activity(event)),
            Cause::Call(stage, pattern) => {
                let (stage, pattern) = (*stage, pattern.clone());
                matching(
                    WatchedServer::Any,
                    Activity::Call(CallActivity { stage, pattern }),
                )
            }
        };
        Trigger {
            event,
            from: self.from.map(millis).map(Arming::Time),
            until: self.until.map(millis),
        }
    }

    fn activity(&self, event: &Event) -> Activity {
        match event {
            Event::Output(text) => Activity::Prints(text.clone()),
            Event::Assertion(id) => Activity::Reaches(id.clone()),
            Event::Failpoint(failpoint) => Activity::Failpoint(failpoint.clone()),
            Event::File(key, files) => Activity::File(FileActivity {
                event: key.clone(),
                pattern: files.parse().expect("the corpus has only valid events"),
                is_before: self.is_before,
            }),
            _ => unreachable!("no trigger waits for a server that {event}"),
        }
    }
}

impl PlannedFault {
    /// The most times that it is injected.
    pub fn firings(&self) -> u32 {
        match self.start {
            Start::At(_) => 1,
            Start::Every(.., times) | Start::When(_, times) => times,
        }
    }

    pub fn scale(&mut self, factor: f64) {
        self.lasts *= factor;
        match &mut self.start {
            Start::At(at) => *at *= factor,
            Start::Every(at, interval, _) => (*at, *interval) = (*at * factor, *interval * factor),
            Start::When(when, _) => when
                .from
                .iter_mut()
                .chain(&mut when.until)
                .chain(&mut when.delay)
                .for_each(|it| *it *= factor),
        }
    }

    /// The event at which it is injected.
    pub fn event(&self) -> Option<&Event> {
        match (&self.aim, &self.start) {
            (Some(aim), _) => Some(&aim.event),
            (
                _,
                Start::When(
                    When {
                        cause: Cause::Event(event, _),
                        ..
                    },
                    _,
                ),
            ) => Some(event),
            _ => None,
        }
    }

    /// The fault as a plan has it, with its seconds rounded to milliseconds.
    pub fn to_fault(&self) -> Fault {
        let (at, when, every, times) = match &self.start {
            Start::At(at) => (millis(*at), None, None, 1),
            Start::Every(at, interval, times) => {
                (millis(*at), None, Some(millis(*interval)), *times)
            }
            Start::When(when, times) => {
                let delay = when.delay.map_or(Duration::ZERO, millis);
                (delay, Some(when.to_trigger()), None, *times)
            }
        };
        let ends_by_itself = self.lasts == 0.0 && self.spec.effect().is_instantaneous();
        Fault {
            id: fault_id(self.id),
            line: 0,
            at,
            when,
            every,
            times,
            lasts: (!ends_by_itself).then(|| millis(self.lasts)),
            spec: self.spec.clone(),
            drawn_by: None,
            restores: None,
        }
    }
}
