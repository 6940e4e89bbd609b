//! Lowers `faults`: each fault's kind, timing, repetition and duration.

mod calls;
mod concurrency_limits;
mod failpoints;
mod kinds;
mod members;
mod modes;
mod names;
mod random;
mod steps;
mod targets;
mod timing;
mod triggers;

use std::path::Path;
use std::time::Duration;

use calls::check_call_use;
use concurrency_limits::{active_period, check_concurrency, random_active_period};
use failpoints::check_failpoint_use;
use kinds::fault_spec;
use members::check_servers_present;
use names::{FaultNames, fault_id};
use random::read_random;
use steps::{backup_name, reject_restores};
use timing::{check_end, check_repetition, read_lasts, read_repetition};
use triggers::{check_trigger_use, fault_start};

use super::totals::Totals;
use crate::fault::{KINDS, NodeSelector, SystemClass};
use crate::plan::error::SourceSpan;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{RawEntry, RawFault};
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::plan::{Fault, RandomFaults, capabilities, selectors};
use crate::system::System;

pub(super) use members::name_added_servers;
pub(super) use steps::{check_actions, prepared_actions};

/// What a fault can refer to.
pub(super) struct FaultScope<'a> {
    /// `None` if errors left the system unknown.
    pub system: Option<&'a System>,
    pub names: &'a NodeNames,
    /// Where the plan has `disk: plain`, which rules out disk faults.
    pub plain_disk: Option<SourceSpan>,
    /// The directory at which relative paths start.
    pub dir: &'a Path,
}

/// Returns the explicit faults and the `random` items. `end` is the end of the traffic, if known.
pub(super) fn read_faults(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    end: Option<Duration>,
    scope: &FaultScope,
    totals: &mut Totals,
) -> (Vec<Fault>, Vec<RandomFaults>) {
    let items = reader.items(entry, RawFault::read);
    let fault_names = FaultNames::new(&items);
    let mut faults: Vec<(SourceSpan, Fault)> = Vec::new();
    let mut random: Vec<RandomFaults> = Vec::new();
    let mut in_force = Vec::new();
    for (index, (span, raw)) in items.iter().enumerate() {
        let id = fault_id(reader, &fault_names, index);
        if let Some(entry) = raw.random {
            if let Some(restores) = raw.restores {
                reject_restores(reader, restores);
            }
            if let Some(generated) = read_random(reader, *span, raw, entry, id, end, scope) {
                in_force.push(random_active_period(*span, &generated));
                random.push(generated);
            }
        } else if let Some(fault) = read_fault(reader, *span, raw, id, end, &faults, scope) {
            if let (Some(end), Some(at)) = (end, raw.at) {
                check_end(reader, &fault, at, raw.times, end);
            }
            in_force.push(active_period(*span, &fault, scope.names));
            faults.push((*span, fault));
        }
    }
    check_concurrency(reader, in_force, totals);
    check_servers_present(reader, &faults);
    let faults = faults.into_iter().map(|(_, fault)| fault).collect();
    (faults, random)
}

/// Lowers a fault that is not part of a plan, for nodes with these names.
pub(in crate::plan) fn standalone_fault(
    reader: &mut Reader,
    root: &YamlNode,
    system: &System,
    mut names: NodeNames,
) -> Option<Fault> {
    capabilities::check_fault(root, system, &mut reader.errors);
    name_added_servers(reader, root, Some(system), &mut names);
    let scope = FaultScope {
        system: Some(system),
        names: &names,
        plain_disk: None,
        dir: Path::new(""),
    };
    let item = [(root.span, RawFault::read(root, &mut reader.errors)?)];
    let id = fault_id(reader, &FaultNames::new(&item), 0);
    read_fault(reader, root.span, &item[0].1, id, None, &[], &scope)
}

fn read_fault(
    reader: &mut Reader,
    span: SourceSpan,
    raw: &RawFault,
    id: String,
    end: Option<Duration>,
    earlier: &[(SourceSpan, Fault)],
    scope: &FaultScope,
) -> Option<Fault> {
    let (at, when) = fault_start(reader, raw, span, earlier, scope);
    let [(kind, entry)] = raw.kinds.as_slice() else {
        match raw.kinds.get(1) {
            Some((second, entry)) => reader.error(
                entry.key.span,
                format!("`{}` is a second fault kind in one item", second.name),
                match raw.kinds.iter().any(|(kind, entry)| {
                    **kind == crate::fault::restart::RESTART
                        && entry
                            .value
                            .text()
                            .is_some_and(|it| crate::units::duration(it).is_ok())
                }) {
                    true => "to restart the nodes after a time, write `restart_after`",
                    false => "move it to a separate item with the same `at`",
                },
            ),
            None if raw.has_unknown_kind() => {}
            None => reader.error(
                span,
                "this item has no fault kind",
                format!("add one of {}, random", supported_kinds(scope.system)),
            ),
        }
        return None;
    };
    let spec = fault_spec(reader, kind, entry, scope);
    let lasts = read_lasts(reader, raw, kind, spec.as_ref(), scope.system);
    let from = at.filter(|_| when.is_none());
    let (every, times) = read_repetition(reader, raw, from, lasts, end);
    let mut fault = Fault {
        id,
        line: span.line,
        at: at?,
        when,
        every,
        times,
        lasts,
        spec: spec?,
        drawn_by: None,
        restores: None,
    };
    fault.restores = raw
        .restores
        .and_then(|entry| backup_name(reader, entry, &fault, earlier));
    check_repetition(reader, raw, &fault);
    check_trigger_use(reader, raw, entry, &mut fault);
    check_failpoint_use(reader, raw, entry, &fault);
    check_call_use(reader, raw, entry, &fault);
    Some(fault)
}

/// Comma-separated names of the fault kinds that this system supports.
fn supported_kinds(system: Option<&System>) -> String {
    let kinds = KINDS.iter().copied();
    let names = kinds.filter(|kind| kind.unsupported_hint(&system_classes(system)).is_none());
    let names: Vec<&str> = names.map(|kind| kind.name).collect();
    names.join(", ")
}

/// The classes that the plan's system belongs to.
fn system_classes(system: Option<&System>) -> Vec<SystemClass> {
    match system {
        Some(system) => system.classes(),
        None => vec![SystemClass::TheChat],
    }
}

/// Parses a node selector. A YAML list is equivalent to comma-separated names.
fn read_nodes(reader: &mut Reader, entry: &RawEntry, names: &NodeNames) -> Option<NodeSelector> {
    let mut all = Vec::new();
    let items = reader.texts(*entry);
    let mut is_valid = !items.is_empty();
    for node in &items {
        let text = node.text().unwrap_or_default();
        match selectors::nodes(text, names) {
            Ok(nodes) => {
                let nodes = selectors::flatten(nodes);
                if nodes.iter().any(|node| all.contains(node)) {
                    is_valid = false;
                    let help = "list each node once";
                    reader.error(node.span, format!("`{text}` is listed twice"), help);
                }
                all.extend(nodes);
            }
            Err(parse_errors) => {
                is_valid = false;
                reader.add_parse_errors(node, parse_errors);
            }
        }
    }
    if let Content::List(written) = &entry.value.content
        && written.is_empty()
    {
        let message = format!("`{}` has no target", entry.name());
        let help = "name a node, such as s1 or leader";
        reader.error(entry.value.span, message, help);
    }
    is_valid.then(|| selectors::join(all))
}

/// The errors for a plan with these faults, which begin at 4:10.
#[cfg(test)]
fn fault_errors(faults: &str) -> Vec<String> {
    plan_errors(&format!(
        "version: 1\ncluster: {{servers: 3, clients: [ann]}}\ntraffic: [{{at: 9s, as: ann, say: x}}]\nfaults: [{faults}]\n"
    ))
}

/// The errors for a plan, each with its line and column.
#[cfg(test)]
fn plan_errors(text: &str) -> Vec<String> {
    let errors = crate::plan::parse(std::path::Path::new("x.yaml"), text).err();
    let errors = errors.into_iter().flat_map(|errors| errors.errors);
    errors
        .map(|e| format!("{}:{} {}", e.line, e.column, e.message))
        .collect()
}
