//! Lowers a fault's selector and parameters according to the declaration of its kind.

mod ports;

use crate::fault::new_address::NEW_ADDRESS;
use crate::fault::{
    ErrorLocation, FaultEffect, FaultKind, FaultSpec, ParamSpec, ParamType, ParamValue, Params,
    Selector, SelectorKind,
};
use crate::plan::DiskKind;
use crate::plan::error::SourceSpan;
use crate::plan::lower::Lowering;
use crate::plan::raw::{KeyMap, RawEntry};
use crate::units;

impl Lowering {
    pub(super) fn fault_spec(
        &mut self,
        kind: &'static FaultKind,
        entry: &RawEntry,
    ) -> Option<FaultSpec> {
        self.check_available(kind, entry.key.span);
        let (on, params) = match kind.target {
            SelectorKind::Modes => (self.modes(entry), Some(kind.default_params())),
            SelectorKind::Step => return self.step(kind, entry),
            SelectorKind::Groups | SelectorKind::Alone => return self.cut(kind, entry),
            SelectorKind::NewMember => (self.new_member(entry), Some(kind.default_params())),
            SelectorKind::Member => (
                self.member(entry).map(Selector::Nodes),
                Some(kind.default_params()),
            ),
            SelectorKind::Links => {
                let key_map = self.key_map(kind, entry)?;
                let links = match key_map.get("link") {
                    None if key_map.meant.contains(&"link") => None,
                    link => self.links(link, entry),
                };
                (
                    links.map(Selector::Links),
                    self.params(kind, entry, &key_map),
                )
            }
            SelectorKind::Nodes | SelectorKind::Servers | SelectorKind::AllServers => {
                let is_map = entry.value.is_map() && !kind.keys.is_empty();
                let (node, params) = if is_map || kind.keys.iter().any(|key| key.needed.is_some()) {
                    let key_map = self.key_map(kind, entry)?;
                    let node = key_map.get("node");
                    if node.is_none() && !key_map.meant.contains(&"node") {
                        self.errors.error_with_help(
                            entry.key.span,
                            format!("`node` is missing in `{}`", kind.name),
                            format!("name the target: {}", kind.example()),
                        );
                    }
                    (node, self.params(kind, entry, &key_map))
                } else {
                    let params = kind.default_params();
                    (
                        Some(*entry),
                        self.validate_params(kind, entry, None, params),
                    )
                };
                let nodes = node.and_then(|node| self.nodes_for(kind, &node));
                (nodes.map(Selector::Nodes), params)
            }
        };
        let (on, params) = (on?, params?);
        Some(FaultSpec { kind, on, params })
    }

    /// Reads the entries of a fault that is written as a map.
    fn key_map<'a>(&mut self, kind: &FaultKind, entry: &RawEntry<'a>) -> Option<KeyMap<'a>> {
        let mut keys = vec![kind.target_key()];
        keys.extend(kind.keys.iter().map(|key| key.name));
        let section = format!("`{}`", kind.name);
        KeyMap::read(entry.value, &section, &keys, false, &mut self.errors)
    }

    fn params(
        &mut self,
        kind: &'static FaultKind,
        entry: &RawEntry,
        key_map: &KeyMap,
    ) -> Option<Params> {
        let mut params = kind.default_params();
        let mut is_valid = true;
        for key in kind.keys {
            match (key_map.get(key.name), key.needed) {
                (Some(value), _) => match self.param_value(key, value) {
                    Some(value) => params.set(key.name, value),
                    None => is_valid = false,
                },
                (None, Some(help)) => {
                    is_valid = false;
                    if !key_map.meant.contains(&key.name) {
                        let message = format!("`{}` is missing in `{}`", key.name, kind.name);
                        self.errors.error_with_help(entry.key.span, message, help);
                    }
                }
                (None, None) => {}
            }
        }
        // A misspelled parameter would also be reported as missing.
        is_valid &= key_map.meant.is_empty();
        is_valid.then(|| self.validate_params(kind, entry, Some(key_map), params))?
    }

    /// Returns the parameters if they pass the kind's validation.
    fn validate_params(
        &mut self,
        kind: &FaultKind,
        entry: &RawEntry,
        key_map: Option<&KeyMap>,
        params: Params,
    ) -> Option<Params> {
        let param_errors = (kind.validate)(&params);
        let given = |key: &str| key_map.and_then(|key_map| key_map.get(key));
        for error in &param_errors {
            let span = match error.at {
                ErrorLocation::Verb => entry.key.span,
                ErrorLocation::Key(key) => {
                    given(key).map_or(entry.key.span, |entry| entry.key.span)
                }
                ErrorLocation::Value(key) => {
                    given(key).map_or(entry.value.span, |entry| entry.value.span)
                }
            };
            self.errors
                .error_with_help(span, &error.message, &error.help);
        }
        if let (FaultEffect::Upgrade(program), Some(entry)) =
            ((kind.effect)(&params), given("program"))
        {
            self.check_replaceable(entry, given("node"), &program);
        }
        param_errors.is_empty().then_some(params)
    }

    fn param_value(&mut self, key: &ParamSpec, entry: RawEntry) -> Option<ParamValue> {
        match key.takes {
            _ if key.is_port() => Some(crate::fault::ports::value(&self.port_ranges(entry)?)),
            ParamType::Program => self.program(entry).map(ParamValue::Text),
            ParamType::Messages if self.names.server_naming.is_maelstrom() => self
                .named_messages(entry, "type", |text| Ok(vec![text.trim().to_owned()]))
                .map(ParamValue::Types),
            ParamType::Messages => {
                let kinds =
                    self.named_messages(entry, "kind", |text| Ok(units::kinds(text)?.to_vec()));
                kinds.map(|mut kinds| {
                    kinds.sort();
                    kinds.dedup();
                    ParamValue::Kinds(kinds)
                })
            }
            _ => self.parse_scalar(entry, |text| key.parse(text)),
        }
    }

    /// Parses a list of message kinds, or of system-defined message types.
    fn named_messages<T>(
        &mut self,
        entry: RawEntry,
        noun: &str,
        read: impl Fn(&str) -> Result<Vec<T>, units::ParseError>,
    ) -> Option<Vec<T>> {
        let nodes = self.texts(entry);
        let mut is_valid = !nodes.is_empty();
        let mut all = Vec::new();
        for node in &nodes {
            match read(node.text().unwrap_or_default()) {
                Ok(named) => all.extend(named),
                Err(error) => {
                    is_valid = false;
                    self.add_parse_errors(node, vec![error]);
                }
            }
        }
        if nodes.is_empty() {
            let message = format!("`kinds` names no {noun}");
            let help = format!("list message {noun}s, or remove the line to match all messages");
            self.errors.error_with_help(entry.key.span, message, help);
        }
        is_valid.then_some(all)
    }

    /// Rejects a disk fault in a plan with `disk: plain`, and a new address for servers that would keep their old one.
    pub(super) fn check_available(&mut self, kind: &FaultKind, span: SourceSpan) {
        if *kind == NEW_ADDRESS
            && let Some(description) = self.system.as_ref().and_then(|system| system.description())
            && let Some(file) = description.file_with_own_address()
        {
            let message = format!(
                "the servers of {} cannot move: `files_once` keeps their first address in {file}",
                description.name
            );
            let help = "write {name_or_ip} for {ip} there, or remove the fault";
            self.errors
                .error_with_help(span, paxosctl_text::sanitize(&message), help);
        }
        if let Some((DiskKind::Plain, plain)) = self.disk
            && kind.default_effect().is_disk_fault()
        {
            let message = format!(
                "`{}` is a disk fault, but `disk: plain` on line {} disables disk faults",
                kind.name, plain.line
            );
            let help = "remove that key, or write disk: breakable";
            self.errors.error_with_help(span, message, help);
        }
    }
}
