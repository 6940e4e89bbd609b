//! Lowers a fault's selector and parameters according to the declaration of its kind.

mod ports;

pub(super) use ports::random_ports;
use ports::{port_ranges, read_cut};

use super::FaultScope;
use super::calls::{PATTERN_KEYS, read_calls, read_headers, read_held_call};
use super::modes::read_modes;
use super::steps::{check_upgrade, read_step};
use super::targets::{new_member, nodes_for, read_links, read_member};
use crate::fault::new_address::NEW_ADDRESS;
use crate::fault::{
    ErrorLocation, FaultEffect, FaultKind, FaultSpec, ParamSpec, ParamType, ParamValue, Params,
    Selector, SelectorKind,
};
use crate::plan::description::{read_program, read_variables, resolve_image};
use crate::plan::error::SourceSpan;
use crate::plan::raw::{KeyMap, RawEntry};
use crate::plan::reader::Reader;
use crate::system::System;
use crate::units;

pub(super) fn fault_spec(
    reader: &mut Reader,
    kind: &'static FaultKind,
    entry: &RawEntry,
    scope: &FaultScope,
) -> Option<FaultSpec> {
    check_available(reader, kind, entry.key.span, scope);
    let (on, params) = match kind.target {
        SelectorKind::Modes => (
            read_modes(reader, entry, scope.names),
            Some(kind.default_params()),
        ),
        SelectorKind::Step => return read_step(reader, kind, entry, scope),
        SelectorKind::Groups | SelectorKind::Alone => {
            return read_cut(reader, kind, entry, scope.names);
        }
        SelectorKind::NewMember => (new_member(entry), Some(kind.default_params())),
        SelectorKind::Member => (
            read_member(reader, entry, scope.names).map(Selector::Nodes),
            Some(kind.default_params()),
        ),
        SelectorKind::Call => (read_held_call(reader, *entry), Some(kind.default_params())),
        SelectorKind::Calls if entry.value.text() == Some("call()") => {
            (read_held_call(reader, *entry), Some(kind.default_params()))
        }
        SelectorKind::Calls => {
            let key_map = read_key_map(reader, kind, entry)?;
            (
                read_calls(reader, &key_map, scope.names),
                read_params(reader, kind, entry, &key_map, scope),
            )
        }
        SelectorKind::Links => {
            let key_map = read_key_map(reader, kind, entry)?;
            let links = match key_map.get("link") {
                None if key_map.meant.contains(&"link") => None,
                link => read_links(reader, link, entry, scope.names),
            };
            (
                links.map(Selector::Links),
                read_params(reader, kind, entry, &key_map, scope),
            )
        }
        SelectorKind::Nodes | SelectorKind::Servers | SelectorKind::AllServers => {
            let is_map = entry.value.is_map() && !kind.keys.is_empty();
            let (node, params) = if is_map || kind.keys.iter().any(|key| key.needed.is_some()) {
                let key_map = read_key_map(reader, kind, entry)?;
                let node = key_map.get("node");
                if node.is_none() && !key_map.meant.contains(&"node") {
                    let message = format!("`node` is missing in `{}`", kind.name);
                    let help = format!("name the target: {}", kind.example());
                    reader.error(entry.key.span, message, help);
                }
                (node, read_params(reader, kind, entry, &key_map, scope))
            } else {
                let params = kind.default_params();
                (
                    Some(*entry),
                    validate_params(reader, kind, entry, None, params, scope),
                )
            };
            let nodes = node.and_then(|node| nodes_for(reader, kind, &node, scope.names));
            (nodes.map(Selector::Nodes), params)
        }
    };
    let (on, params) = (on?, params?);
    Some(FaultSpec { kind, on, params })
}

/// Reads the entries of a fault that is written as a map.
fn read_key_map<'a>(
    reader: &mut Reader,
    kind: &FaultKind,
    entry: &RawEntry<'a>,
) -> Option<KeyMap<'a>> {
    let mut keys = vec![kind.target_key()];
    if kind.target == SelectorKind::Calls {
        keys.extend(PATTERN_KEYS);
    }
    keys.extend(kind.keys.iter().map(|key| key.name));
    let section = format!("`{}`", kind.name);
    reader.key_map(entry.value, &section, &keys)
}

fn read_params(
    reader: &mut Reader,
    kind: &'static FaultKind,
    entry: &RawEntry,
    key_map: &KeyMap,
    scope: &FaultScope,
) -> Option<Params> {
    let mut params = kind.default_params();
    let mut is_valid = true;
    for key in kind.keys {
        match (key_map.get(key.name), key.needed) {
            (Some(value), _) => match param_value(reader, key, value, scope) {
                Some(value) => params.set(key.name, value),
                None => is_valid = false,
            },
            (None, Some(help)) => {
                is_valid = false;
                if !key_map.meant.contains(&key.name) {
                    let message = format!("`{}` is missing in `{}`", key.name, kind.name);
                    reader.error(entry.key.span, message, help);
                }
            }
            (None, None) => {}
        }
    }
    // A misspelled parameter would also be reported as missing.
    is_valid &= key_map.meant.is_empty();
    is_valid.then(|| validate_params(reader, kind, entry, Some(key_map), params, scope))?
}

/// Returns the parameters if they pass the kind's validation.
fn validate_params(
    reader: &mut Reader,
    kind: &FaultKind,
    entry: &RawEntry,
    key_map: Option<&KeyMap>,
    params: Params,
    scope: &FaultScope,
) -> Option<Params> {
    let param_errors = (kind.validate)(&params);
    let given = |key: &str| key_map.and_then(|key_map| key_map.get(key));
    for error in &param_errors {
        let span = match error.at {
            ErrorLocation::Verb => entry.key.span,
            ErrorLocation::Key(key) => given(key).map_or(entry.key.span, |entry| entry.key.span),
            ErrorLocation::Value(key) => {
                given(key).map_or(entry.value.span, |entry| entry.value.span)
            }
        };
        reader.error(span, &error.message, &error.help);
    }
    if let (FaultEffect::Upgrade(upgrade), Some(key_map)) = ((kind.effect)(&params), key_map) {
        check_upgrade(reader, key_map, &upgrade, scope);
    }
    param_errors.is_empty().then_some(params)
}

fn param_value(
    reader: &mut Reader,
    key: &ParamSpec,
    entry: RawEntry,
    scope: &FaultScope,
) -> Option<ParamValue> {
    match key.takes {
        _ if key.is_port() => Some(crate::fault::ports::value(&port_ranges(reader, entry)?)),
        ParamType::Program => read_program(reader, entry, scope.dir).map(ParamValue::Text),
        ParamType::Headers => read_headers(reader, entry),
        ParamType::Text => Some(ParamValue::Text(reader.any_text(entry)?.to_owned())),
        ParamType::Image => Some(ParamValue::Text(resolve_image(
            reader.text(entry)?,
            scope.dir,
        ))),
        ParamType::Variables => match scope.system.and_then(System::description) {
            Some(description) => read_variables(reader, entry, description, scope.names.servers)
                .map(ParamValue::Variables),
            // The caller rejects the key, or has rejected the system.
            None => Some(ParamValue::Variables(Default::default())),
        },
        ParamType::Messages if scope.names.server_naming.is_maelstrom() => {
            named_messages(reader, entry, "type", |text| {
                Ok(vec![text.trim().to_owned()])
            })
            .map(ParamValue::Types)
        }
        ParamType::Messages => {
            let kinds = named_messages(reader, entry, "kind", |text| {
                Ok(units::kinds(text)?.to_vec())
            });
            kinds.map(|mut kinds| {
                kinds.sort();
                kinds.dedup();
                ParamValue::Kinds(kinds)
            })
        }
        _ => reader.parse_scalar(entry, |text| key.parse(text)),
    }
}

/// Parses a list of message kinds, or of system-defined message types.
fn named_messages<T>(
    reader: &mut Reader,
    entry: RawEntry,
    noun: &str,
    read: impl Fn(&str) -> Result<Vec<T>, units::ParseError>,
) -> Option<Vec<T>> {
    let nodes = reader.texts(entry);
    let mut is_valid = !nodes.is_empty();
    let mut all = Vec::new();
    for node in &nodes {
        match read(node.text().unwrap_or_default()) {
            Ok(named) => all.extend(named),
            Err(error) => {
                is_valid = false;
                reader.add_parse_errors(node, vec![error]);
            }
        }
    }
    if nodes.is_empty() {
        let message = format!("`kinds` names no {noun}");
        let help = format!("list message {noun}s, or remove the line to match all messages");
        reader.error(entry.key.span, message, help);
    }
    is_valid.then_some(all)
}

/// Rejects a disk fault in a plan with `disk: plain`, and a new address for servers that would keep their old one.
pub(super) fn check_available(
    reader: &mut Reader,
    kind: &FaultKind,
    span: SourceSpan,
    scope: &FaultScope,
) {
    if *kind == NEW_ADDRESS
        && let Some(description) = scope.system.and_then(System::description)
        && let Some(file) = description.file_with_own_address()
    {
        let message = format!(
            "the servers of {} cannot move: `files_once` keeps their first address in {file}",
            description.name
        );
        let help = "write {name_or_ip} for {ip} there, or remove the fault";
        reader.error(span, paxosctl_text::sanitize(&message), help);
    }
    if let Some(plain) = scope.plain_disk
        && kind.default_effect().is_disk_fault()
    {
        let message = format!(
            "`{}` is a disk fault, but `disk: plain` on line {} disables disk faults",
            kind.name, plain.line
        );
        let help = "remove that key, or write disk: breakable";
        reader.error(span, message, help);
    }
}
