//! Lowers `events`, `require` and `forbid`, in a description and in a plan.

use super::Lowering;
use crate::plan::raw::{KeyMap, RawEntry, RawPlan};
use crate::plan::yaml::Content;
use crate::plan::{PlanEvents, Requirement};
use crate::system::{EventSource, Events, NamedEvent, PANIC_EVENT};

const KEYS: [&str; 7] = [
    "prints", "creates", "syncs", "renames", "removes", "reaches", "calls",
];
const EXAMPLE: &str = "events: {restored: {prints: \"installed a snapshot\"}}";
/// Each pattern is searched for in all output.
const MAX_PATTERNS: usize = 200;

impl Lowering {
    pub(super) fn plan_events(&mut self, raw: &RawPlan) -> PlanEvents {
        let Some(description) = self.system.as_ref().and_then(|it| it.description()) else {
            return PlanEvents::default();
        };
        let inherited = description.events.clone();
        let is_waiver = |entry: RawEntry| entry.value.content == Content::List(Vec::new());
        let is_waived = raw.require.is_some_and(is_waiver);
        let [require, forbid] =
            [raw.require, raw.forbid].map(|list| list.filter(|entry| !is_waiver(*entry)));
        PlanEvents {
            own: self.events(raw.events, require, forbid, &inherited),
            allows_all: raw.forbid.is_some_and(is_waiver),
            requirement: if is_waived {
                Requirement::Waived
            } else {
                Requirement::Run
            },
        }
    }

    /// `require` and `forbid` may also name the `inherited` events.
    pub(super) fn events(
        &mut self,
        named: Option<RawEntry>,
        require: Option<RawEntry>,
        forbid: Option<RawEntry>,
        inherited: &Events,
    ) -> Events {
        let mut events = Events::default();
        let mut known = Vec::from_iter(inherited.named.keys().map(String::as_str));
        if let Some(named) = named {
            for (name, entry) in self.pairs(named, EXAMPLE) {
                known.push(name);
                events
                    .named
                    .extend(self.named_event(entry).map(|it| (name.to_owned(), it)));
            }
            if events
                .named
                .values()
                .map(|it| it.patterns.len())
                .sum::<usize>()
                > MAX_PATTERNS
            {
                self.errors.error_with_help(
                    named.key.span,
                    "too many events",
                    format!("the maximum is {MAX_PATTERNS} texts and patterns"),
                );
            }
        }
        if let Some(require) = require {
            events.required = self.known_names(
                require,
                str::to_owned,
                &known,
                "no event is named",
                &format!("define it: {EXAMPLE}"),
            );
        }
        if let Some(forbid) = forbid {
            known.push(PANIC_EVENT);
            let help = format!("forbid `{PANIC_EVENT}`, or define the event: {EXAMPLE}");
            events.forbidden =
                self.known_names(forbid, str::to_owned, &known, "no event is named", &help);
            if let Some(name) = events
                .forbidden
                .iter()
                .find(|name| events.required.contains(name))
            {
                let message = format!("the event `{name}` is both required and forbidden");
                self.errors.error_with_help(
                    forbid.value.span,
                    message,
                    "remove it from one of the lists",
                );
            }
        }
        events
    }

    fn named_event(&mut self, entry: RawEntry) -> Option<NamedEvent> {
        let (key, entry) = match entry.value.is_map() {
            true => {
                let errors = self.errors.count();
                let raw = KeyMap::read(entry.value, "an event", &KEYS, false, &mut self.errors)
                    .filter(|_| self.errors.count() == errors)?;
                let given =
                    Vec::from_iter(KEYS.iter().filter_map(|key| Some((*key, raw.get(key)?))));
                let [one] = given[..] else {
                    self.errors.error_with_help(
                        entry.value.span,
                        "an event has exactly one key",
                        format!("write one of {}", KEYS.join(", ")),
                    );
                    return None;
                };
                one
            }
            false => ("prints", entry),
        };
        let (source, errors) = (EventSource::from_key(key), self.errors.count());
        let mut patterns = Vec::new();
        for value in self.texts(entry) {
            if source.is_file() {
                self.file_activity(entry, RawEntry { value, ..entry }, None)?;
            }
            patterns.push(value.text()?.trim_end_matches('\n').to_owned());
        }
        if self.errors.count() == errors
            && (patterns.is_empty() || patterns.iter().any(|it| it.trim().is_empty()))
        {
            self.errors.error_with_help(
                entry.value.span,
                "the event is empty",
                format!("write {EXAMPLE}"),
            );
        }
        Some(NamedEvent { source, patterns })
    }
}
