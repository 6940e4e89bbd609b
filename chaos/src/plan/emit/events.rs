//! Emits `events`, `require` and `forbid`.

use super::text::{YamlMap, quoted};
use crate::plan::{PlanEvents, Requirement};
use crate::system::Events;

fn list(texts: &[String]) -> String {
    format!(
        "[{}]",
        Vec::from_iter(texts.iter().map(|it| quoted(it))).join(", ")
    )
}

/// The keys that are not empty, with their values.
pub(super) fn entries(events: &Events) -> impl Iterator<Item = (&'static str, String)> {
    let mut named = YamlMap::default();
    for (name, event) in &events.named {
        named.put(
            &quoted(name),
            format!("{{{}: {}}}", event.source.key(), list(&event.patterns)),
        );
    }
    let required = (!events.required.is_empty()).then(|| ("require", list(&events.required)));
    let forbidden = (!events.forbidden.is_empty()).then(|| ("forbid", list(&events.forbidden)));
    (!named.is_empty())
        .then(|| ("events", named.flow()))
        .into_iter()
        .chain(required)
        .chain(forbidden)
}

pub(super) fn lines(events: &PlanEvents) -> String {
    let waiver = (events.requirement == Requirement::Waived).then(|| ("require", list(&[])));
    entries(&events.own)
        .chain(waiver)
        .chain(events.allows_all.then(|| ("forbid", list(&[]))))
        .map(|(key, value)| format!("{key}: {value}\n"))
        .collect()
}
