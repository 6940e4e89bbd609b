//! Lowers the workload of a load on an external system: its keys and operation mix.

use paxosctl_judge::OrderBy;

use super::kafka::offered_functions;
use super::system_choice::SystemChoice;
use crate::plan::error::{SourceSpan, suggest_or_list};
use crate::plan::raw::{RawEntry, RawKeys};
use crate::plan::reader::Reader;
use crate::system::{Description, ProtocolSpec};
use crate::workload::{DEFAULT_KEYS, Model, ModelExt, OpKind, OpMix, SessionState};

/// More keys than this are surely a mistake.
const MAX_KEYS: u64 = 1_000_000;

/// With a larger exponent there is effectively one key.
const MAX_ZIPF: f64 = 10.0;

/// The default operation mix, limited to what the system supports.
pub(in crate::plan) fn default_mix(
    model: Model,
    system: Option<&Description>,
) -> Vec<(OpKind, u32)> {
    let mut mix = model.spec().default_mix.to_vec();
    // The capabilities of a custom client are unknown.
    let builtin = system.filter(|system| ProtocolSpec::from_command(&system.client).is_some());
    mix.retain(|(kind, _)| {
        builtin.is_none_or(|system| system.client.supports_op(kind.recorded_as()))
    });
    mix
}

/// The default number of keys. A single set, log or queue would leave all shards but one untested.
pub(in crate::plan) fn default_keys(model: Model, system: Option<&Description>) -> u32 {
    let is_spread = model.is_collection() && system.is_some_and(Description::is_sharded);
    if is_spread {
        DEFAULT_KEYS
    } else {
        model.spec().default_keys
    }
}

pub(super) fn read_work(
    reader: &mut Reader,
    keys: Option<RawEntry>,
    mix: Option<RawEntry>,
    choice: &SystemChoice,
) -> Option<OpMix> {
    let model = choice.workload;
    if !choice.is_workload_known {
        return None;
    }
    let keys = match keys {
        Some(keys) => read_keys(reader, keys, choice),
        None => Some((default_keys(model, known_description(choice)), None)),
    };
    let has_mix = mix.is_some();
    let mix = match mix {
        Some(mix) => op_weights(reader, mix, choice),
        None => Some(default_mix(model, known_description(choice))),
    };
    let (keys, zipf) = keys?;
    let mut work = OpMix {
        zipf,
        ..OpMix::new(keys, mix?)
    };
    work.is_pinned = has_mix && work.thins_reads(model);
    Some(work)
}

/// Reports a deletion that the built-in client cannot send.
pub(super) fn check_implemented(
    reader: &mut Reader,
    kind: OpKind,
    span: SourceSpan,
    choice: &SystemChoice,
) {
    let description = known_description(choice).filter(|_| kind.is_deletion());
    let Some(description) = description.filter(|known| known.implements(kind) == Some(false))
    else {
        return;
    };
    let name = kind.as_str();
    let protocol = ProtocolSpec::from_command(&description.client);
    let remedy = if protocol.is_some_and(|known| known.name == "http") {
        format!("give the HTTP client one, as in {name}: \"DELETE /…\"")
    } else if protocol.is_some_and(ProtocolSpec::runs_commands) {
        format!("give the client a command for it, as in {name}: \"./cli {name} …\"")
    } else {
        format!("leave `{name}` out of the plan")
    };
    let message = format!("this system's client has no `{name}` request");
    let help = format!("{remedy}, or use a client program of your own");
    reader.error(span, message, help);
}

fn known_description(choice: &SystemChoice) -> Option<&Description> {
    choice.system.as_ref()?.description()
}

/// Whether the workload is a set, log or queue that can have several keys. Those of Maelstrom cannot.
pub(super) fn has_collection_keys(choice: &SystemChoice) -> bool {
    let description = known_description(choice);
    choice.workload.is_collection() && description.is_none_or(|known| known.maelstrom.is_none())
}

/// Reports a template of a built-in client that would send the operations of all keys to one collection.
pub(super) fn check_requests_have_key(
    reader: &mut Reader,
    span: SourceSpan,
    choice: &SystemChoice,
) {
    let Some(client) = known_description(choice).map(|known| &known.client) else {
        return;
    };
    let protocol = ProtocolSpec::from_command(client).filter(|known| known.has_templates());
    let lacks_key = |function: &&OpKind| {
        let flag = format!("--{}", function.as_str());
        let mut options = client.0.windows(2);
        options.any(|option| option[0] == flag && !option[1].contains("{key}"))
    };
    let function = offered_functions(choice).iter().find(lacks_key);
    if let Some((function, protocol)) = function.zip(protocol) {
        let (template, place) = match protocol.runs_commands() {
            true => ("command of the", "the command"),
            false => ("request of the HTTP", "the request's path or body"),
        };
        let (name, workload) = (function.as_str(), choice.workload.as_str());
        let message = format!("the `{name}` {template} client has no `{{key}}`");
        let help = format!("each key is a {workload} of its own: put {{key}} into {place}");
        reader.error(span, message, help);
    }
}

/// `100`, or `{count: 100, zipf: 1.1}`.
fn read_keys(
    reader: &mut Reader,
    entry: RawEntry,
    choice: &SystemChoice,
) -> Option<(u32, Option<f64>)> {
    let model = choice.workload;
    if has_collection_keys(choice) {
        if entry.value.text() != Some("1") {
            check_requests_have_key(reader, entry.key.span, choice);
        }
    } else if !model.has_multiple_keys() {
        let message = format!("the {} workload has no keys", model.as_str());
        let help = "remove `keys`: all clients share one object";
        reader.error(entry.key.span, message, help);
        return None;
    }
    if !entry.value.is_map() {
        let count = reader.whole_number(entry, 1, MAX_KEYS)?;
        return Some((count as u32, None));
    }
    let raw = RawKeys::read(entry.value, &mut reader.errors)?;
    let count = match raw.count {
        Some(count) => reader.whole_number(count, 1, MAX_KEYS)?,
        None => DEFAULT_KEYS.into(),
    };
    let zipf = match raw.zipf {
        Some(zipf) => Some(read_zipf(reader, zipf)?),
        None => None,
    };
    Some((count as u32, zipf))
}

fn read_zipf(reader: &mut Reader, entry: RawEntry) -> Option<f64> {
    let text = reader.text(entry)?;
    let exponent = text.trim().parse::<f64>().ok();
    let exponent = exponent.filter(|value| *value > 0.0 && *value <= MAX_ZIPF);
    if exponent.is_none() {
        let message = format!("`{text}` is not a valid Zipf exponent");
        let help =
            "write the skew towards the first keys: 0.5 is mild, 1 is classic Zipf, 2 is heavy";
        reader.error(entry.value.span, message, help);
    }
    exponent
}

fn op_weights(
    reader: &mut Reader,
    entry: RawEntry,
    choice: &SystemChoice,
) -> Option<Vec<(OpKind, u32)>> {
    if choice.workload.spec().session == SessionState::Lock {
        let help = "remove `mix`: each client repeatedly acquires and releases a lock";
        reader.error(entry.key.span, "the mutex workload has no `mix`", help);
        return None;
    }
    let kinds = offered_functions(choice);
    let mut mix = Vec::new();
    let mut is_valid = true;
    for (name, entry) in reader.pairs(entry, "mix: {read: 2, write: 2, cas: 1}") {
        let kind = kinds.iter().find(|kind| kind.as_str() == name);
        let Some(kind) = kind else {
            is_valid = false;
            reject_operation(reader, name, entry.key.span, choice);
            continue;
        };
        match reader.whole_number(entry, 0, 1000) {
            Some(0) => {}
            Some(weight) => {
                check_implemented(reader, *kind, entry.key.span, choice);
                mix.push((*kind, weight as u32));
            }
            None => is_valid = false,
        }
    }
    if is_valid && mix.is_empty() && entry.value.is_map() {
        let help = "give at least one operation a weight above 0";
        let message = "all weights in `mix` are 0";
        reader.error(entry.value.span, message, help);
    }
    // Use a canonical order, so that the same mix generates the same operations however it is written.
    mix.order_by(|(kind, _)| kinds.iter().position(|other| other == kind));
    (is_valid && !mix.is_empty()).then_some(mix)
}

fn reject_operation(reader: &mut Reader, name: &str, span: SourceSpan, choice: &SystemChoice) {
    if !choice.supports(&format!("traffic.load.mix.{name}")) {
        // That only the chat supports it is already reported.
        return;
    }
    let model = choice.workload;
    let names = offered_functions(choice).iter().map(|kind| kind.as_str());
    let help = suggest_or_list(name, &names.collect::<Vec<_>>(), "expected one of");
    let message = format!("the {} workload has no `{name}` operation", model.as_str());
    reader.error(span, message, help);
}
