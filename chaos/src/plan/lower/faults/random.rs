//! Lowers `random`: the kinds of generated faults, their frequency and their fault budget.

use std::time::Duration;

use super::kinds::{check_available, random_ports};
use super::{FaultScope, system_classes};
use crate::fault::{FaultKind, KINDS, SystemClass};
use crate::plan::RandomFaults;
use crate::plan::error::{SourceSpan, suggest_or_list};
use crate::plan::lower::traffic::read_at;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{RawEntry, RawFault, RawRandom};
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::system::System;
use crate::units::{self, format_duration};

/// More generated faults than this are surely a mistake.
const MAX_GENERATED: u128 = 10_000;

/// `end` is the end of the traffic, if known.
pub(super) fn read_random(
    reader: &mut Reader,
    span: SourceSpan,
    raw: &RawFault,
    entry: RawEntry,
    id: String,
    end: Option<Duration>,
    scope: &FaultScope,
) -> Option<RandomFaults> {
    let at = match raw.was_misspelled("at") {
        true => None,
        false => read_at(reader, raw.at, span),
    };
    reject_single_fault_keys(reader, raw, &entry);
    let Some(lasts) = raw.lasts else {
        let help = "set how long faults are generated: {at: 5s, for: 20s, random: {…}}";
        reader.error(entry.key.span, "`random` needs `for`", help);
        return None;
    };
    let period = reader.positive_duration(lasts);
    let inner = RawRandom::read(entry.value, &mut reader.errors)?;
    // Missing and invalid values are reported without keeping the rest from being checked.
    let spare = match inner.spare {
        Some(spare) => read_spare(reader, spare),
        None => Some(true),
    };
    let pick = match inner.pick {
        Some(pick) if pick.value.text() != Some("all") => read_pick(reader, pick, spare, scope),
        _ => default_kinds(reader, entry.key.span, spare, scope),
    };
    let ports = (inner.port).map_or(Vec::new(), |port| {
        random_ports(reader, port, pick.as_deref())
    });
    let weighted = pick.and_then(|pick| read_weights(reader, pick, inner.weights, scope.system));
    let every = match inner.every {
        Some(every) => read_range(reader, every),
        None if inner.is_meant("every") => None,
        None => {
            let help = "set the interval between faults: every: 2s..4s";
            reader.error(entry.key.span, "`every` is missing in `random`", help);
            None
        }
    };
    let each_lasts = match inner.lasts {
        Some(lasts) => read_range(reader, lasts),
        None => every.map(RandomFaults::default_duration),
    };
    let swarm = match inner.swarm {
        Some(swarm) => reader.parse_scalar(swarm, units::boolean),
        None => Some(false),
    };
    let (at, period, every, each_lasts) = (at?, period?, every?, each_lasts?);
    if let Some(end) = end
        && at + period > end
    {
        let message = format!(
            "random faults continue until {}, after the last traffic at {}",
            format_duration(at + period),
            format_duration(end)
        );
        let help = "shorten `for`, or add later traffic";
        reader.error(lasts.value.span, message, help);
    }
    if period.as_micros() / every.0.as_micros().max(1) > MAX_GENERATED {
        let message = format!("`random` could generate more than {MAX_GENERATED} faults");
        let help = "make `every` longer, or `for` shorter";
        reader.error(lasts.value.span, message, help);
    }
    if period < each_lasts.0 {
        let message = format!(
            "no fault fits: each lasts at least {}",
            format_duration(each_lasts.0)
        );
        let help = "lengthen `for`, or shorten `lasts` in `random`";
        reader.error(lasts.value.span, message, help);
    }
    Some(RandomFaults {
        id,
        line: span.line,
        at,
        lasts: period,
        pick: weighted?,
        every,
        each_lasts,
        spare_majority: spare?,
        swarm: swarm?,
        ports,
    })
}

/// Rejects the keys that apply only to a single fault.
fn reject_single_fault_keys(reader: &mut Reader, raw: &RawFault, random: &RawEntry) {
    let single = [raw.every, raw.times, raw.restart_after];
    for entry in single.into_iter().flatten() {
        let key = entry.name();
        let message = format!("`{key}` cannot be combined with `random`");
        let help = "set the timing inside `random`: random: {pick: [kill, pause], every: 2s..4s, lasts: 1s..2s}";
        reader.error(entry.key.span, message, help);
    }
    if let Some((kind, _)) = raw.kinds.first() {
        let message = format!("`random` cannot share an item with `{}`", kind.name);
        let help = "move it to a separate item";
        reader.error(random.key.span, message, help);
    }
}

/// Parses the kinds picked by name; each must be possible. `spare` is whether a quorum is spared, if known.
fn read_pick(
    reader: &mut Reader,
    entry: RawEntry,
    spare: Option<bool>,
    scope: &FaultScope,
) -> Option<Vec<&'static FaultKind>> {
    let servers = scope.names.layout.equivalent_size(scope.names.servers);
    let nodes = reader.texts(entry);
    let mut kinds = Vec::new();
    for &node in &nodes {
        match random_kind(reader, node, scope.system) {
            Some(kind) if kinds.contains(&kind) => reader.error(
                node.span,
                format!("`{}` is listed twice in `pick`", kind.name),
                "to choose it more often, write weights: {kill: 3}",
            ),
            Some(kind) if !generatable_kinds(scope.system).contains(&kind) => {
                let who = match kind.unsupported_hint(&[SystemClass::Others]) {
                    None => "Maelstrom nodes do not support",
                    Some(_) => "only the chat supports",
                };
                let message = format!("{who} `{}` as a random fault", kind.name);
                let help = format!("pick from {}", names(&generatable_kinds(scope.system)));
                reader.error(node.span, message, help);
            }
            Some(kind) => {
                check_available(reader, kind, node.span, scope);
                kinds.push(kind);
                if spare.is_some_and(|spare| !kind.is_possible(servers, spare)) {
                    reject_impossible(reader, node.span, kind, scope.names);
                }
            }
            None => {}
        }
    }
    if nodes.is_empty() && is_empty_list(entry) {
        let help = "list fault kinds, or remove the key to use the default kinds";
        reader.error(entry.value.span, "`pick` is empty", help);
    }
    (!kinds.is_empty() && kinds.len() == nodes.len()).then_some(kinds)
}

fn reject_impossible(reader: &mut Reader, span: SourceSpan, kind: &FaultKind, names: &NodeNames) {
    let servers = names.layout.equivalent_size(names.servers);
    let (reason, help) = match servers {
        2 if names.layout.is_structured => (
            "while every role and shard keeps its quorum",
            "write spare: none, or say in the system description how many failures a role survives: tolerates: 1",
        ),
        1 => (
            "in a single-server cluster",
            "write spare: none (unless the fault needs a second server), or use 3 servers",
        ),
        2 => (
            "while a majority is spared: with 2 servers, that is both",
            "write spare: none, or use 3 servers",
        ),
        _ => ("in this cluster", "pick another fault kind"),
    };
    let help = match kind.default_effect().is_permanent() {
        true => "use 3 servers: a majority must be able to vote",
        false => help,
    };
    let message = format!("`{}` can never be chosen {reason}", kind.name);
    reader.error(span, message, help);
}

/// Every kind that heals and is possible.
fn default_kinds(
    reader: &mut Reader,
    span: SourceSpan,
    spare: Option<bool>,
    scope: &FaultScope,
) -> Option<Vec<&'static FaultKind>> {
    let servers = scope.names.layout.equivalent_size(scope.names.servers);
    let spare = spare.unwrap_or(false);
    let kinds = FaultKind::random_defaults(
        system_classes(scope.system).contains(&SystemClass::TheChat),
        servers,
        spare,
    );
    if kinds.is_empty() {
        let message = "no random fault is possible while the only server is spared";
        let help = "write random: {spare: none, …}, or use 3 servers";
        reader.error(span, message, help);
        return None;
    }
    Some(kinds)
}

fn is_empty_list(entry: RawEntry) -> bool {
    matches!(&entry.value.content, Content::List(nodes) if nodes.is_empty())
}

/// The kinds that this system supports and that can be generated.
fn generatable_kinds(system: Option<&System>) -> Vec<&'static FaultKind> {
    let who = system_classes(system);
    let kinds = KINDS.iter().copied().filter(|kind| kind.draw.is_some());
    kinds
        .filter(|kind| kind.unsupported_hint(&who).is_none())
        .collect()
}

fn random_kind(
    reader: &mut Reader,
    node: &YamlNode,
    system: Option<&System>,
) -> Option<&'static FaultKind> {
    let name = node.text().unwrap_or_default();
    let found = FaultKind::by_name(name).filter(|kind| kind.draw.is_some());
    if found.is_none() {
        let known: Vec<&str> = generatable_kinds(system)
            .iter()
            .map(|kind| kind.name)
            .collect();
        let help = suggest_or_list(name, &known, "expected one of");
        let message = format!("`{name}` is not a fault kind that `random` supports");
        reader.error(node.span, message, help);
    }
    found
}

/// Each picked kind has the weight 1 unless `weights` sets another.
fn read_weights(
    reader: &mut Reader,
    pick: Vec<&'static FaultKind>,
    entry: Option<RawEntry>,
    system: Option<&System>,
) -> Option<Vec<(&'static FaultKind, u32)>> {
    let mut weighted: Vec<(&'static FaultKind, u32)> =
        pick.into_iter().map(|kind| (kind, 1)).collect();
    let Some(entry) = entry else {
        return Some(weighted);
    };
    let Content::Map(entries) = &entry.value.content else {
        let message = format!("`weights` must be a map, not {}", entry.value.describe());
        let help = "write weights: {kill: 3, pause: 1}";
        reader.error(entry.value.span, message, help);
        return None;
    };
    let mut is_valid = true;
    for (key, value) in entries {
        let kind = random_kind(reader, key, system);
        let weight = reader.whole_number(RawEntry { key, value }, 1, 1000);
        let (Some(kind), Some(weight)) = (kind, weight) else {
            is_valid = false;
            continue;
        };
        match weighted.iter_mut().find(|(picked, _)| *picked == kind) {
            Some(picked) => picked.1 = weight as u32,
            None => reader.error(
                key.span,
                format!("`{}` has a weight but is not in `pick`", kind.name),
                "add it to `pick`, or remove its weight",
            ),
        }
    }
    is_valid.then_some(weighted)
}

/// Parses `2s..4s`, or `3s` for a fixed duration.
fn read_range(reader: &mut Reader, entry: RawEntry) -> Option<(Duration, Duration)> {
    let range = reader.parse_scalar(entry, units::duration_range)?;
    if range.0.is_zero() {
        let key = entry.name();
        let help = "write a duration or a range, such as 2s..4s";
        reader.error(entry.value.span, format!("`{key}` cannot be 0"), help);
        return None;
    }
    Some(range)
}

fn read_spare(reader: &mut Reader, entry: RawEntry) -> Option<bool> {
    match reader.text(entry)? {
        "majority" => Some(true),
        "none" => Some(false),
        other => {
            let message = format!("unknown value `{other}` for `spare`");
            let help =
                "write spare: majority, or spare: none to allow faults on all servers at once";
            reader.error(entry.value.span, message, help);
            None
        }
    }
}

fn names(kinds: &[&FaultKind]) -> String {
    let names: Vec<&str> = kinds.iter().map(|kind| kind.name).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::super::plan_errors;

    /// The errors for a plan with this many servers and this `random`, which begins at 4:36.
    fn errors_for(servers: u16, random: &str) -> Vec<String> {
        let text = format!(
            "version: 1\ncluster: {{servers: {servers}, clients: [ann]}}\ntraffic: [{{at: 9s, as: ann, say: x}}]\nfaults: [{{at: 2s, for: 3s, random: {random}}}]\n"
        );
        plan_errors(&text)
    }

    #[test]
    fn all_errors_are_reported() {
        assert_eq!(
            errors_for(
                3,
                "{pick: [kil], every: 3s..1s, spare: minority, swarm: so}"
            ),
            [
                "4:44 `kil` is not a fault kind that `random` supports",
                "4:57 the range ends before it begins",
                "4:72 unknown value `minority` for `spare`",
                "4:89 `so` is neither true nor false"
            ]
        );
    }

    #[test]
    fn impossible_kinds_are_rejected() {
        assert_eq!(
            errors_for(1, "{every: 1s}"),
            ["4:28 no random fault is possible while the only server is spared"]
        );
        assert_eq!(errors_for(1, "{every: 1s, spare: none}"), [""; 0]);
        assert_eq!(
            errors_for(1, "{every: 1s, spare: none, pick: [kill, drop, wipe]}"),
            [
                "4:74 `drop` can never be chosen in a single-server cluster",
                "4:80 `wipe` can never be chosen in a single-server cluster"
            ]
        );
        assert_eq!(errors_for(2, "{every: 1s, pick: [drop]}"), [""; 0]);
        assert_eq!(
            errors_for(2, "{every: 1s, spare: none, pick: [kill]}"),
            [""; 0]
        );
    }
}
