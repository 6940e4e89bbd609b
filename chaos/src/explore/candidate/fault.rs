//! The faults of a candidate. Their times are in paces while a schedule is built, and in seconds afterwards.

use crate::explore::event::Event;
use crate::fault::search::millis;
use crate::fault::{FaultKind, HealPolicy};
use crate::plan::emit::quoted;

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct PlannedFault {
    pub(in crate::explore) start: Start,
    /// Zero for a fault that ends by itself.
    pub(in crate::explore) lasts: f64,
    pub(in crate::explore) action: Action,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) enum Start {
    At(f64),
    /// A trigger, and the maximum number of its firings.
    When(When, u32),
}

/// A trigger.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct When {
    pub(in crate::explore) cause: Cause,
    pub(in crate::explore) from: Option<f64>,
    pub(in crate::explore) nth: u32,
    pub(in crate::explore) percent: Option<f64>,
    pub(in crate::explore) is_before: bool,
    pub(in crate::explore) delay: Option<f64>,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) enum Cause {
    /// The recovery from the fault at this position.
    Recovery(usize),
    LeaderChanges(u32),
    /// An event on a server.
    Event(Event, String),
}

/// A fault without its times.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct Action {
    pub(in crate::explore) kind: &'static FaultKind,
    /// A selector of nodes or links, or a partition.
    pub(in crate::explore) target: String,
    pub(in crate::explore) argument: Argument,
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) enum Argument {
    None,
    /// The parameters as their kind draws them, each after a comma.
    Parameters(String),
    /// The name of an operator action.
    Name(String),
}

impl When {
    pub(in crate::explore) fn new(cause: Cause) -> When {
        When {
            cause,
            from: None,
            nth: 1,
            percent: None,
            is_before: false,
            delay: None,
        }
    }

    pub(in crate::explore) fn armed_at(&self, time: f64) -> When {
        When {
            from: Some(time),
            ..self.clone()
        }
    }

    fn yaml(&self, offset: usize) -> String {
        let mut text = match &self.cause {
            Cause::Recovery(position) => format!("after: f{}", offset + position + 1),
            Cause::LeaderChanges(count) => format!("leader_changed: {count}"),
            Cause::Event(event, server) => {
                format!("{}: {{{server}: {}}}", event.key, quoted(&event.text))
            }
        };
        text.extend(self.from.map(|it| format!(", from: {}", millis(it))));
        text.extend((self.nth > 1).then(|| format!(", nth: {}", self.nth)));
        text.extend(self.percent.map(|it| format!(", probability: {it:.2}%")));
        text.extend(self.is_before.then_some(", stage: before"));
        text.extend(self.delay.map(|it| format!(", and: {}", millis(it))));
        text
    }
}

impl Action {
    pub(in crate::explore) fn new(
        kind: &'static FaultKind,
        target: &str,
        argument: Argument,
    ) -> Action {
        Action {
            kind,
            target: target.to_owned(),
            argument,
        }
    }

    pub(in crate::explore) fn on(kind: &'static FaultKind, target: &str) -> Action {
        Action::new(kind, target, Argument::None)
    }

    pub(in crate::explore) fn with(
        kind: &'static FaultKind,
        target: &str,
        parameters: &str,
    ) -> Action {
        Action::new(kind, target, Argument::Parameters(parameters.to_owned()))
    }

    /// The name of an operator action.
    pub(in crate::explore) fn name(&self) -> Option<&str> {
        match &self.argument {
            Argument::Name(name) => Some(name),
            _ => None,
        }
    }
}

impl PlannedFault {
    pub(in crate::explore) fn scale(&mut self, factor: f64) {
        self.lasts *= factor;
        match &mut self.start {
            Start::At(at) => *at *= factor,
            Start::When(when, _) => when
                .from
                .iter_mut()
                .chain(&mut when.delay)
                .for_each(|it| *it *= factor),
        }
    }

    /// An item of `faults`. `offset` is the number of the plan's faults that precede the candidate's.
    pub(super) fn yaml(&self, offset: usize) -> String {
        let start = match &self.start {
            Start::At(at) => format!("at: {}", millis(*at)),
            Start::When(when, 1) => format!("when: {{{}}}", when.yaml(offset)),
            Start::When(when, times) => format!("when: {{{}}}, times: {times}", when.yaml(offset)),
        };
        let (kind, target) = (self.action.kind, quoted(&self.action.target));
        let value = match &self.action.argument {
            Argument::None => target,
            Argument::Parameters(parameters) => {
                format!("{{{}: {target}{parameters}}}", kind.target_key())
            }
            Argument::Name(name) => format!("{{{}: {target}}}", quoted(name)),
        };
        let end = match kind.default_effect().heal_policy() {
            _ if self.lasts == 0.0 && kind.default_effect().is_instantaneous() => String::new(),
            HealPolicy::StartsAgain => format!(", restart_after: {}", millis(self.lasts)),
            _ => format!(", for: {}", millis(self.lasts)),
        };
        format!("  - {{{start}, {}: {value}{end}}}\n", kind.name)
    }
}
