//! Lowers `port`, and the map form of `partition` and `isolate` that carries it.

use paxosctl_faults::link::PortRange;

use crate::fault::partition::PARTITION;
use crate::fault::{FaultKind, FaultSpec, SelectorKind, ports};
use crate::plan::lower::faults::targets::{read_isolate, read_partition};
use crate::plan::node_names::NodeNames;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;

/// Parses a port, a range, or a list of them. The result is sorted and not empty.
pub(super) fn port_ranges(reader: &mut Reader, entry: RawEntry) -> Option<Vec<PortRange>> {
    let errors_before = reader.errors.count();
    let mut ranges: Vec<PortRange> = Vec::new();
    for node in reader.texts(entry) {
        match ports::parse(node.text().unwrap_or_default()) {
            Ok(more) => ranges.extend(more),
            Err(error) => reader.add_parse_errors(node, vec![error]),
        }
    }
    if ranges.is_empty() && reader.errors.count() == errors_before {
        let help = "write port: 2380, or remove the key to match every port";
        reader.error(entry.key.span, "`port` names no port", help);
    }
    ranges.sort();
    ranges.dedup();
    (reader.errors.count() == errors_before).then_some(ranges)
}

/// Lowers `partition` or `isolate`: a selector, or a map of the selector and `port`.
pub(super) fn read_cut(
    reader: &mut Reader,
    kind: &FaultKind,
    entry: &RawEntry,
    names: &NodeNames,
) -> Option<FaultSpec> {
    let (selector, ports) = match entry.value.is_map() {
        true => cut_keys(reader, kind, entry)?,
        false => (*entry, Some(Vec::new())),
    };
    let partition = match selector.key.text() {
        Some(key) if key == PARTITION.name || key == "groups" => {
            read_partition(reader, &selector, names)
        }
        _ => read_isolate(reader, &selector, names),
    };
    Some(FaultSpec::cut(partition?).with_ports(&ports?))
}

/// Returns the selector's entry, and the ports unless they are invalid.
fn cut_keys<'a>(
    reader: &mut Reader,
    kind: &FaultKind,
    entry: &RawEntry<'a>,
) -> Option<(RawEntry<'a>, Option<Vec<PortRange>>)> {
    let (keys, example): (&[&'static str], _) = match kind.target {
        SelectorKind::Groups => (&["groups", "isolate", "port"], "groups: \"leader | rest\""),
        _ => (&["node", "port"], "node: leader"),
    };
    let section = format!("`{}`", kind.name);
    let errors_before = reader.errors.count();
    let map = reader.key_map(entry.value, &section, keys)?;
    let has_unknown_key = reader.errors.count() > errors_before;
    let ports = match map.get("port") {
        Some(port) => port_ranges(reader, port),
        None => Some(Vec::new()),
    };
    let selectors = keys.iter().filter(|key| **key != "port");
    let selectors: Vec<RawEntry> = selectors.filter_map(|key| map.get(key)).collect();
    let message = match selectors[..] {
        [selector] => return Some((selector, ports)),
        [] if has_unknown_key => return None,
        [] => format!("`{}` is missing in {section}", keys[0]),
        _ => format!("{section} takes `groups` or `isolate`, not both"),
    };
    let help = format!("write {}: {{{example}, port: 2380}}", kind.name);
    reader.error(entry.key.span, message, help);
    None
}

/// Lowers the `port` of a `random` block that picks these kinds, if they are known.
pub(in crate::plan::lower::faults) fn random_ports(
    reader: &mut Reader,
    entry: RawEntry,
    pick: Option<&[&'static FaultKind]>,
) -> Vec<PortRange> {
    if pick.is_some_and(|pick| !pick.iter().any(|kind| kind.takes_ports())) {
        let message = "`port` limits only network faults, and this `random` generates none";
        let help = "pick a network fault, such as partition or delay, or remove `port`";
        reader.error(entry.key.span, message, help);
    }
    port_ranges(reader, entry).unwrap_or_default()
}
