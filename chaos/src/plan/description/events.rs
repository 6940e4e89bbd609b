//! Lowers `events`, `require` and `forbid`. A plan has the same keys as a description.

use crate::fault::FilePattern;
use crate::plan::FileActivity;
use crate::plan::error::SourceSpan;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::system::{EventSource, Events, NamedEvent, PANIC_EVENT};

const KEYS: [&str; 7] = [
    "prints", "creates", "syncs", "renames", "removes", "reaches", "calls",
];
const EXAMPLE: &str = "events: {restored: {prints: \"installed a snapshot\"}}";
/// Each pattern is searched for in all output.
const MAX_PATTERNS: usize = 200;

/// `require` and `forbid` may also name the `inherited` events.
pub(in crate::plan) fn read_events(
    reader: &mut Reader,
    named: Option<RawEntry>,
    require: Option<RawEntry>,
    forbid: Option<RawEntry>,
    inherited: &Events,
    plain_disk: Option<SourceSpan>,
) -> Events {
    let mut events = Events::default();
    let mut known = Vec::from_iter(inherited.named.keys().map(String::as_str));
    if let Some(named) = named {
        for (name, entry) in reader.pairs(named, EXAMPLE) {
            known.push(name);
            events
                .named
                .extend(named_event(reader, entry, plain_disk).map(|it| (name.to_owned(), it)));
        }
        if events
            .named
            .values()
            .map(|it| it.patterns.len())
            .sum::<usize>()
            > MAX_PATTERNS
        {
            let help = format!("the maximum is {MAX_PATTERNS} texts and patterns");
            reader.error(named.key.span, "too many events", help);
        }
    }
    if let Some(require) = require {
        let help = format!("define it: {EXAMPLE}");
        events.required =
            reader.known_names(require, str::to_owned, &known, "no event is named", &help);
    }
    if let Some(forbid) = forbid {
        known.push(PANIC_EVENT);
        let help = format!("forbid `{PANIC_EVENT}`, or define the event: {EXAMPLE}");
        events.forbidden =
            reader.known_names(forbid, str::to_owned, &known, "no event is named", &help);
        if let Some(name) = events
            .forbidden
            .iter()
            .find(|name| events.required.contains(name))
        {
            let message = format!("the event `{name}` is both required and forbidden");
            let help = "remove it from one of the lists";
            reader.error(forbid.value.span, message, help);
        }
    }
    events
}

fn named_event(
    reader: &mut Reader,
    entry: RawEntry,
    plain_disk: Option<SourceSpan>,
) -> Option<NamedEvent> {
    let (key, entry) = match entry.value.is_map() {
        true => {
            let errors = reader.errors.count();
            let raw = reader
                .key_map(entry.value, "an event", &KEYS)
                .filter(|_| reader.errors.count() == errors)?;
            let given = Vec::from_iter(KEYS.iter().filter_map(|key| Some((*key, raw.get(key)?))));
            let [one] = given[..] else {
                let help = format!("write one of {}", KEYS.join(", "));
                reader.error(entry.value.span, "an event has exactly one key", help);
                return None;
            };
            one
        }
        false => ("prints", entry),
    };
    let (source, errors) = (EventSource::from_key(key), reader.errors.count());
    let mut patterns = Vec::new();
    for value in reader.texts(entry) {
        if source.is_file() {
            file_activity(reader, entry, RawEntry { value, ..entry }, None, plain_disk)?;
        }
        patterns.push(value.text()?.trim_end_matches('\n').to_owned());
    }
    if reader.errors.count() == errors
        && (patterns.is_empty() || patterns.iter().any(|it| it.trim().is_empty()))
    {
        let help = format!("write {EXAMPLE}");
        reader.error(entry.value.span, "the event is empty", help);
    }
    Some(NamedEvent { source, patterns })
}

pub(in crate::plan) fn file_activity(
    reader: &mut Reader,
    entry: RawEntry,
    pattern: RawEntry,
    stage: Option<RawEntry>,
    plain_disk: Option<SourceSpan>,
) -> Option<FileActivity> {
    const STAGES: [(&str, bool); 2] = [("before", true), ("after", false)];
    let event = entry.name().to_owned();
    if let Some(plain) = plain_disk {
        let message = format!(
            "`{event}` needs a breakable disk, but line {} has `disk: plain`",
            plain.line
        );
        let help = "remove that key, or write disk: breakable";
        reader.error(entry.key.span, message, help);
    }
    let is_before = stage.map_or(Some(false), |stage| {
        reader.one_of(stage, &STAGES, "not a stage", "write before or after")
    });
    match reader.text(pattern)?.parse::<FilePattern>() {
        Ok(pattern) => Some(FileActivity {
            event,
            pattern,
            is_before: is_before?,
        }),
        Err(message) => {
            let help = "write a glob relative to the server's directory, such as \"wal/*.log\"";
            reader.error(pattern.value.span, message, help);
            None
        }
    }
}
