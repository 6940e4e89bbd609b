//! Lowers `traffic`: which client sends what and when, checked against the client's presence.

use std::time::Duration;

use paxosctl_judge::OrderBy;

use super::client_names::{new_client, read_client, read_seen_by};
use super::kafka::offered_functions;
use super::learned::read_learned;
use super::load::read_load;
use super::operations::{self, PreviousItem, operation_item};
use super::presence::check_presence;
use super::scripts::Script;
use super::system_choice::SystemChoice;
use super::totals::{self, Totals, check_loads};
use crate::plan::error::SourceSpan;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{RawEntry, RawTraffic};
use crate::plan::reader::Reader;
use crate::plan::script::ScriptLine;
use crate::plan::{Traffic, TrafficAction};
use crate::units::{self, MAX_TEXT_BYTES};
use crate::workload::OpKind;

/// More repetitions than this are surely a mistake.
const MAX_TIMES: u64 = 10_000;

/// The keys that name an item's action.
const ACTION_KEYS: [&str; 19] = [
    "say", "join", "leave", "read", "load", "script", "write", "cas", "add", "append", "enqueue",
    "dequeue", "txn", "acquire", "release", "generate", "transfer", "send", "poll",
];

/// A traffic entry whose client has yet to be validated.
#[derive(Clone)]
pub(super) struct TrafficItem {
    pub traffic: Traffic,
    /// Span of the client's name.
    pub client: SourceSpan,
    /// Span of `seen_by: all`, which is expanded once the present clients are known.
    pub seen_by_all: Option<SourceSpan>,
}

impl TrafficItem {
    /// The size of the item in a saved plan, with `seen_by: all` expanded.
    fn bytes(&self, names: &NodeNames) -> u64 {
        let mut bytes = serde_json::to_vec(&self.traffic.what).map_or(0, |json| json.len());
        if self.seen_by_all.is_some() {
            let quoted = names.clients.iter().map(|name| name.len() + 3);
            bytes += quoted.sum::<usize>();
        }
        bytes as u64
    }

    fn delayed_by(&self, by: Duration) -> TrafficItem {
        let mut delayed = self.clone();
        delayed.traffic.at += by;
        delayed
    }
}

/// The repetition of an item.
struct Repetition {
    count: u32,
    every: Duration,
}

/// Returns all traffic in time order. `first` lists the initial clients; without it, presence is not checked.
pub(super) fn read_traffic(
    reader: &mut Reader,
    first: Option<&[String]>,
    items: &[(SourceSpan, RawTraffic)],
    scripts: &[(&Script, Vec<ScriptLine>)],
    choice: &SystemChoice,
    names: &NodeNames,
    totals: &mut Totals,
) -> Vec<Traffic> {
    let mut loads = 0;
    let mut found: Vec<TrafficItem> = Vec::new();
    let mut previous = PreviousItem::Other;
    for (span, item) in items {
        if item.load.is_some() {
            loads += 1;
        }
        let once = read_item(reader, *span, item, loads, previous, choice, names);
        previous = PreviousItem::Unknown;
        if let Some(once) = once {
            let times = read_times(reader, item);
            let (count, bytes) = (u64::from(times.count), once.bytes(names));
            if !totals.add(reader, totals::ACTIONS, count, *span)
                || !totals.add(reader, totals::ACTION_BYTES, count * bytes, *span)
            {
                return Vec::new();
            }
            found.extend((0..times.count).map(|number| once.delayed_by(times.every * number)));
            previous = PreviousItem::from_item(found.last());
        }
    }
    for (script, lines) in scripts {
        for line in lines {
            if !totals.add(reader, totals::ACTIONS, 1, line.client_span) {
                return Vec::new();
            }
            found.extend(script_line(reader, script, line, names));
        }
    }
    check_loads(reader, &found, totals);
    found.order_by(|item| item.traffic.at);
    if let Some(first) = first {
        check_presence(reader, first, &mut found, choice, names);
    }
    found.into_iter().map(|item| item.traffic).collect()
}

fn read_item(
    reader: &mut Reader,
    span: SourceSpan,
    raw: &RawTraffic,
    loads: usize,
    previous: PreviousItem,
    choice: &SystemChoice,
    names: &NodeNames,
) -> Option<TrafficItem> {
    let operations = operations::operation_entries(raw);
    // The chat's `read` is not a workload operation.
    let operation = (operations.first().copied())
        .filter(|(function, _)| choice.supports("workload") || *function != OpKind::Read);
    let at = match raw.is_meant("at") || operation.is_some() {
        true => None,
        false => read_at(reader, raw.at, span),
    };
    let action_entries = [raw.say, raw.join, raw.leave, raw.load, raw.script];
    let action_entries = action_entries.into_iter().flatten();
    let action_entries: Vec<RawEntry> = action_entries
        .chain(operations.into_iter().map(|(_, entry)| entry))
        .collect();
    let [action] = action_entries.as_slice() else {
        let help = actions_hint(choice);
        let is_reported = ACTION_KEYS.iter().any(|action| raw.is_meant(action));
        match action_entries.get(1) {
            Some(second) => reader.error(
                second.key.span,
                format!("`{}` is a second action in one item", second.name()),
                help,
            ),
            None if is_reported => {}
            None => reader.error(span, "this traffic item has no action", help),
        }
        return None;
    };
    check_keys(reader, raw, action, operation.is_some(), choice);
    if let Some(operation) = operation {
        return operation_item(reader, span, raw, operation, previous, choice, names);
    }
    let mut seen_by_all = None;
    let mut client = action.value.span;
    let lowered = if let Some(say) = raw.say {
        let text = reader.text(say);
        let text = text.and_then(|text| read_message(reader, text, say.value.span));
        let (seen_by, all) = read_seen_by(reader, raw.seen_by, names);
        seen_by_all = all;
        let within = reader.positive_duration(raw.within);
        let learned = read_learned(reader, raw.learned, names);
        let Some(sender) = raw.speaker else {
            if !raw.is_meant("as") {
                let help = "name the client: {at: 1s, as: ann, say: …}";
                reader.error(say.key.span, "this message has no sender (`as`)", help);
            }
            return None;
        };
        client = sender.value.span;
        TrafficAction::Say {
            client: read_client(reader, sender, names)?,
            text: text?,
            seen_by,
            within,
            learned,
        }
    } else if let Some(join) = raw.join {
        reader.text(join)?;
        let client = new_client(reader, join.value).ok()?;
        TrafficAction::Join { client }
    } else if let Some(entry) = raw.leave.or(raw.read) {
        if is_boolean(&entry, names) {
            let action = entry.name();
            let message = format!("`{action}` needs a client name");
            let help = format!("name the client: {{at: 2s, {action}: ann}}");
            reader.error(entry.value.span, message, help);
            return None;
        }
        let client = read_client(reader, entry, names)?;
        match raw.leave {
            Some(_) => TrafficAction::Leave { client },
            None => TrafficAction::Read { client },
        }
    } else {
        // A script's lines are lowered separately.
        let load = read_load(reader, raw.load?, raw, choice);
        TrafficAction::Load {
            name: load_name(loads),
            load: load?,
        }
    };
    let traffic = Traffic {
        at: at?,
        line: span.line,
        what: lowered,
    };
    Some(TrafficItem {
        traffic,
        client,
        seen_by_all,
    })
}

/// A hint that lists the actions that an item can have.
fn actions_hint(choice: &SystemChoice) -> String {
    if !choice.supports("workload") {
        return "each item needs exactly one of say, join, leave, read, load, script".to_owned();
    }
    let functions = offered_functions(choice).iter();
    let functions: Vec<&str> = functions.map(|function| function.as_str()).collect();
    format!(
        "each item needs exactly one of {}, join, leave, load",
        functions.join(", ")
    )
}

/// Whether the value is a boolean instead of a client name: `read: true`.
fn is_boolean(entry: &RawEntry, names: &NodeNames) -> bool {
    let text = entry.value.text().unwrap_or_default();
    units::boolean(text).is_ok() && !names.has(text)
}

/// Parses `every` and `times`, which must come together here: unlike faults, traffic has no end to repeat until.
fn read_times(reader: &mut Reader, raw: &RawTraffic) -> Repetition {
    let once = Repetition {
        count: 1,
        every: Duration::ZERO,
    };
    let (every, times) = match (raw.every, raw.times) {
        (None, None) => return once,
        (Some(every), Some(times)) => (every, times),
        (Some(alone), None) | (None, Some(alone)) => {
            let message = "`every` and `times` must be used together";
            let help = "write every: 2s, times: 5";
            reader.error(alone.key.span, message, help);
            return once;
        }
    };
    if let Some(load) = raw.load.or(raw.script) {
        let message = format!("`every` cannot be combined with `{}`", load.name());
        let help = "use the load's `rate`, or a burst: load: {burst: {of: 50, every: 2s}}";
        reader.error(every.key.span, message, help);
        return once;
    }
    let every = reader.positive_duration(every);
    match (every, reader.whole_number(times, 1, MAX_TIMES)) {
        (Some(every), Some(count)) if every * (count as u32 - 1) > units::MAX_DURATION => {
            let message = "the repetitions take more than 24h";
            reader.error(times.value.span, message, "lower `times` or `every`");
            once
        }
        (Some(every), Some(count)) => Repetition {
            count: count as u32,
            every,
        },
        _ => once,
    }
}

/// Parses `at`, which every traffic item and every fault needs.
pub(super) fn read_at(
    reader: &mut Reader,
    at: Option<RawEntry>,
    span: SourceSpan,
) -> Option<Duration> {
    let Some(at) = at else {
        let help = "set the time, measured from when the cluster is ready: at: 2s";
        reader.error(span, "`at` is missing", help);
        return None;
    };
    reader.duration(at)
}

/// Rejects keys that belong to another action.
fn check_keys(
    reader: &mut Reader,
    raw: &RawTraffic,
    action: &RawEntry,
    is_operation: bool,
    choice: &SystemChoice,
) {
    let belongs = [
        (
            raw.speaker,
            "say",
            "`join`, `leave` and `read` take the client as their value: join: ann",
        ),
        (raw.seen_by, "say", "`seen_by` applies only to `say`"),
        (raw.learned, "say", "`learned` applies only to `say`"),
        (
            raw.within,
            "say",
            "`within` is the deadline for `seen_by`: {say: …, seen_by: all, within: 2s}",
        ),
        (raw.lasts, "load", "`for` applies only to `load`"),
        (
            raw.key.filter(|_| !is_operation),
            "",
            "`key` applies only to single operations; a load takes a number: load: {keys: 10}",
        ),
        (
            raw.sees.filter(|_| raw.dequeue.is_none()),
            "read",
            "`sees` applies only to `read`: {as: bob, read: x, sees: 1}",
        ),
    ];
    for (entry, owner, help) in belongs {
        if let Some(entry) = entry
            && action.name() != owner
            // Keys that this system does not support are already reported.
            && choice.supports(&format!("traffic.{}", entry.name()))
            && !(is_operation && entry.name() == "as")
        {
            let message = format!(
                "`{}` cannot be combined with `{}`",
                entry.name(),
                action.name()
            );
            reader.error(entry.key.span, message, help);
        }
    }
    if let (Some(within), None, Some(_)) = (raw.within, raw.seen_by, raw.say) {
        let help = "list the clients that must receive it: seen_by: all, or seen_by: [bob]";
        reader.error(within.key.span, "`within` needs `seen_by`", help);
    }
}

fn read_message(reader: &mut Reader, text: &str, span: SourceSpan) -> Option<String> {
    if text.len() > MAX_TEXT_BYTES as usize {
        let message = format!("the message is too long ({} bytes)", text.len());
        let help = format!("the maximum is {MAX_TEXT_BYTES} bytes");
        reader.error(span, message, help);
        return None;
    }
    Some(text.to_owned())
}

fn script_line(
    reader: &mut Reader,
    script: &Script,
    line: &ScriptLine,
    names: &NodeNames,
) -> Option<TrafficItem> {
    let action = TrafficAction::Say {
        client: names.canonical_client(line.client),
        text: read_message(reader, line.text, line.text_span)?,
        seen_by: Vec::new(),
        within: None,
        learned: Vec::new(),
    };
    Some(TrafficItem {
        traffic: Traffic {
            at: script.starts + line.at,
            line: script.line,
            what: action,
        },
        client: line.client_span,
        seen_by_all: None,
    })
}

pub(super) fn load_name(number: usize) -> String {
    format!("load{number}")
}
