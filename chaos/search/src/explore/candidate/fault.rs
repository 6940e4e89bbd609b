//! The faults of a candidate. Their times are in paces while a schedule is built, and in seconds afterwards.

use crate::explore::corpus::event::Event;
use crate::explore::corpus::ledger::Aim;
use paxosctl_engine::fault::search::millis;
use paxosctl_engine::fault::{FaultKind, HealPolicy};
use paxosctl_engine::plan::emit::quoted;
use paxosctl_engine::system::Release;

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct PlannedFault {
    /// It seeds the fault's random choices.
    pub id: usize,
    pub start: Start,
    /// Zero for a fault that ends by itself.
    pub lasts: f64,
    pub action: Action,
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
    Event(Event, String),
}

/// A fault without its times.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct Action {
    pub kind: &'static FaultKind,
    /// A selector of nodes or links, or a partition.
    pub target: String,
    pub argument: Argument,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) enum Argument {
    None,
    /// The parameters as their kind draws them, each after a comma.
    Parameters(String),
    /// The name of an operator action.
    Name(String),
    /// The release that a restart starts.
    Release(Release),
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

    fn yaml(&self) -> String {
        let watched =
            |key: &str, server: &str, text: &str| format!("{key}: {{{server}: {}}}", quoted(text));
        let mut text = match &self.cause {
            Cause::Recovery(id) => format!("after: f{id}"),
            Cause::LeaderChanges(count) => format!("leader_changed: {count}"),
            Cause::Event(Event::Output(text), server) => watched("prints", server, text),
            Cause::Event(Event::File(key, files), server) => watched(key, server, files),
            Cause::Event(Event::Assertion(id), server) => watched("reaches", server, id),
            Cause::Event(Event::Command(key, name), _) => format!("{key}: {}", quoted(name)),
            Cause::Event(Event::Ready, server) => format!("ready: {server}"),
            Cause::Event(Event::Failpoint(failpoint), server) => {
                let entries = failpoint.entries(server).into_iter();
                Vec::from_iter(entries.map(|(key, value)| format!("{key}: {value}"))).join(", ")
            }
            Cause::Event(event, _) => unreachable!("no trigger waits for a server that {event}"),
        };
        text.extend(self.from.map(|it| format!(", from: {}", millis(it))));
        text.extend(self.until.map(|time| format!(", until: {}", millis(time))));
        text.extend((self.nth > 1).then(|| format!(", nth: {}", self.nth)));
        text.extend(self.is_before.then_some(", stage: before"));
        text.extend(self.delay.map(|it| format!(", and: {}", millis(it))));
        text
    }
}

impl Action {
    pub fn new(kind: &'static FaultKind, target: &str, argument: Argument) -> Action {
        Action {
            kind,
            target: target.to_owned(),
            argument,
        }
    }

    pub fn on(kind: &'static FaultKind, target: &str) -> Action {
        Action::new(kind, target, Argument::None)
    }

    pub fn with(kind: &'static FaultKind, target: &str, parameters: &str) -> Action {
        Action::new(kind, target, Argument::Parameters(parameters.to_owned()))
    }

    /// The name of an operator action.
    pub fn name(&self) -> Option<&str> {
        match &self.argument {
            Argument::Name(name) => Some(name),
            _ => None,
        }
    }
}

impl PlannedFault {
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

    pub fn name(&self) -> String {
        format!("f{}", self.id)
    }

    /// The item of `faults` with this number.
    pub(super) fn yaml(&self, number: usize) -> String {
        let name = if number == self.id {
            String::new()
        } else {
            format!(", name: {}", self.name())
        };
        let start = match &self.start {
            Start::At(at) => format!("at: {}", millis(*at)),
            Start::Every(at, interval, times) => format!(
                "at: {}, every: {}, times: {times}",
                millis(*at),
                millis(*interval)
            ),
            Start::When(when, 1) => format!("when: {{{}}}", when.yaml()),
            Start::When(when, times) => format!("when: {{{}}}, times: {times}", when.yaml()),
        };
        let (kind, target) = (self.action.kind, quoted(&self.action.target));
        let value = match &self.action.argument {
            Argument::None => target,
            Argument::Parameters(parameters) => {
                format!("{{{}: {target}{parameters}}}", kind.target_key())
            }
            Argument::Release(release) => format!(
                "{{node: {target}, program: {}}}",
                quoted(release.placeholder())
            ),
            Argument::Name(name) => format!("{{{}: {target}}}", quoted(name)),
        };
        let end = match kind.default_effect().heal_policy() {
            _ if self.lasts == 0.0 && kind.default_effect().is_instantaneous() => String::new(),
            HealPolicy::StartsAgain => format!(", restart_after: {}", millis(self.lasts)),
            _ => format!(", for: {}", millis(self.lasts)),
        };
        format!("  - {{{start}, {}: {value}{end}{name}}}\n", kind.name)
    }
}
