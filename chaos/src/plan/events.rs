//! The named events of a plan, together with those of its description.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{FileActivity, Plan};
use crate::system::{EventSource, Events, NamedEvent};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PlanEvents {
    pub own: Events,
    pub requirement: Requirement,
    /// Whether the events that the description forbids are allowed: `forbid: []`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allows_all: bool,
}

/// The scope in which the required events must occur.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Requirement {
    #[default]
    Run,
    /// Any run of the series to which this run belongs.
    Series,
    /// Nothing: `require: []`.
    Waived,
}

impl PlanEvents {
    pub(super) fn is_empty(&self) -> bool {
        *self == PlanEvents::default()
    }
}

impl Plan {
    fn event_lists(&self) -> impl Iterator<Item = &Events> {
        self.system
            .description()
            .map(|it| &it.events)
            .into_iter()
            .chain([&self.events.own])
    }

    /// The events by name. The plan's definition replaces the description's.
    pub fn named_events(&self) -> BTreeMap<&String, &NamedEvent> {
        let mut named = BTreeMap::new();
        named.extend(self.event_lists().flat_map(|it| &it.named));
        named
    }

    pub fn required_events(&self) -> BTreeMap<&String, &NamedEvent> {
        let mut events = self.named_events();
        events.retain(|name, _| {
            self.events.requirement != Requirement::Waived
                && self.event_lists().any(|it| it.required.contains(name))
        });
        events
    }

    /// The forbidden events by name. The built-in event `panic` has no definition.
    pub fn forbidden_events(&self) -> BTreeMap<&String, Option<&NamedEvent>> {
        if self.events.allows_all {
            return BTreeMap::new();
        }
        let named = self.named_events();
        let names = self.event_lists().flat_map(|events| &events.forbidden);
        names.map(|name| (name, named.get(name).copied())).collect()
    }
}

impl NamedEvent {
    /// The file operations that are this event.
    pub fn file_activities(&self) -> Vec<FileActivity> {
        let EventSource::File(event) = &self.source else {
            return Vec::new();
        };
        let patterns = self.patterns.iter().flat_map(|it| it.parse());
        patterns
            .map(|pattern| FileActivity {
                event: event.clone(),
                pattern,
                is_before: false,
            })
            .collect()
    }
}
