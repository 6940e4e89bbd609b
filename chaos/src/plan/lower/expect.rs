//! Lowers `expect`, the requirements beyond safety.

use std::time::Duration;

use super::claims::read_anomalies;
use super::client_names::client_list;
use super::system_choice::SystemChoice;
use crate::check::spec::{CheckId, CheckSpec};
use crate::plan::error::did_you_mean;
use crate::plan::expect::{EXPECTATIONS, ExpectationType, Limits, MAY_VIOLATE};
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{KeyMap, RawEntry};
use crate::plan::reader::Reader;
use crate::plan::{AckLatency, Expect, Fault, Growth, Resource};
use crate::units::{boolean, bytes, share};
use crate::workload::ModelExt;

/// More messages than any run sends.
const MAX_TRAFFIC: u64 = 1_000_000_000;

pub(super) fn read_expect(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    faults: &[Fault],
    choice: &SystemChoice,
    names: &NodeNames,
) -> Expect {
    let mut expect = Expect::default();
    let keys = EXPECTATIONS.iter().map(|(key, _)| *key);
    let keys: Vec<_> = keys.chain([MAY_VIOLATE]).collect();
    let key_map = entry.and_then(|entry| reader.key_map(entry.value, "`expect`", &keys));
    let key_map = key_map.unwrap_or_default();
    for (key, takes) in &EXPECTATIONS {
        let Some(entry) = key_map.get(key) else {
            continue;
        };
        match takes {
            ExpectationType::True => require_true(reader, entry),
            ExpectationType::Time(field) => *field(&mut expect) = reader.positive_duration(entry),
            ExpectationType::Max(field) => {
                let limit = [("max", field(&mut expect))];
                let read = Reader::positive_duration;
                read_limits(reader, entry, "`unavailable`", limit, read);
            }
            ExpectationType::Share(field) => {
                *field(&mut expect) = reader.parse_scalar(entry, share)
            }
            ExpectationType::Messages(field) => {
                *field(&mut expect) = read_messages(reader, entry, names)
            }
            ExpectationType::Latency(field) => read_latency(reader, entry, field(&mut expect)),
            ExpectationType::Traffic(field) => {
                let limits = field(&mut expect).limits();
                read_limits(reader, entry, "`traffic`", limits, |reader, entry| {
                    reader.whole_number(entry, 0, MAX_TRAFFIC)
                });
            }
            ExpectationType::Resources(field) => *field(&mut expect) = read_growth(reader, entry),
            ExpectationType::Faults(field) => {
                *field(&mut expect) = fault_names(reader, entry, faults)
            }
            ExpectationType::Clients(field) => {
                *field(&mut expect) = client_list(reader, entry, names)
            }
            ExpectationType::Checks(field) => {
                *field(&mut expect) = read_violated(reader, entry, choice)
            }
            ExpectationType::Anomalies(field) => {
                *field(&mut expect) = read_anomalies(reader, entry, choice)
            }
        }
    }
    if let Some(entry) = key_map.get("stable_latency")
        && choice.is_workload_known
        && !choice.workload.spec().checks.has_stable_latency
    {
        let help = "it measures the time until an element appears in every read; use workload: broadcast, g-set or set";
        let message = "only sets have a `stable_latency`";
        reader.error(entry.key.span, message, help);
    }
    // Expected anomalies imply that the isolation check is violated.
    let isolation = CheckId::Isolation.name();
    if !expect.anomalies.is_empty() && !expect.violated.iter().any(|name| name == isolation) {
        expect.violated.push(isolation.to_owned());
    }
    if let Some(entry) = key_map.get(MAY_VIOLATE) {
        may_violate(reader, entry, &mut expect.violated, choice);
    }
    expect
}

/// Adds the optional violations as alternatives to a required one: `[a, a or b]` requires `a` and allows `b`.
fn may_violate(
    reader: &mut Reader,
    entry: RawEntry,
    violated: &mut Vec<String>,
    choice: &SystemChoice,
) {
    let mut alternatives = read_violated(reader, entry, choice);
    match violated.first() {
        _ if alternatives.is_empty() => {}
        Some(required) => {
            alternatives.insert(0, required.clone());
            violated.push(alternatives.join(Expect::OR));
        }
        None => reader.error(
            entry.key.span,
            "`may_violate` needs a check in `violated`",
            "name the violation that the plan demonstrates, as in violated: [lost]",
        ),
    }
}

fn require_true(reader: &mut Reader, entry: RawEntry) {
    if entry.value.text().map(boolean) != Some(Ok(true)) {
        let message = format!("`agreement` cannot be {}", entry.value.describe());
        let help = "agreement is always checked: write true, or remove the line";
        reader.error(entry.value.span, message, help);
    }
}

/// Parses the names of the checks that the run must violate.
fn read_violated(reader: &mut Reader, entry: RawEntry, choice: &SystemChoice) -> Vec<String> {
    let known = CheckSpec::expectable(!choice.supports("workload"));
    let help = format!("the checks that can be violated are {}", known.join(", "));
    let description = choice.description();
    let commands = description
        .map(|own| own.commands.clone())
        .unwrap_or_default();
    let is_command = |name: &str| {
        commands.is_judged_load(name) || commands.role_of(name).is_some_and(|role| role.is_judged())
    };
    let mut entries = Vec::new();
    for node in reader.texts(entry) {
        let names = node.text().unwrap_or_default().split(Expect::OR);
        let names = Vec::from_iter(names.map(|name| match name.trim() {
            name if is_command(name) => name.to_owned(),
            name => name.replace('_', "-"),
        }));
        let is_unknown = |name: &&String| !known.contains(&name.as_str()) && !is_command(name);
        match names.iter().find(is_unknown) {
            None => entries.push(names.join(Expect::OR)),
            Some(name) if matches!(CheckId::named(name), CheckId::FaultsBit | CheckId::Traffic) => {
                let message = format!("`{name}` cannot be violated");
                let help = "remove it: this check can only make a run inconclusive";
                reader.error(node.span, message, help);
            }
            Some(name) => {
                let help = did_you_mean(name, known.iter().copied(), &help);
                reader.error(node.span, format!("unknown check `{name}`"), help);
            }
        }
    }
    entries
}

/// Parses the limit on server-to-server messages per operation.
fn read_messages(reader: &mut Reader, entry: RawEntry, names: &NodeNames) -> Option<f64> {
    if !names.server_naming.is_maelstrom() {
        let help = "remove the key: messages are not counted for other systems";
        let message = "`messages_per_op` applies only to Maelstrom nodes";
        reader.error(entry.key.span, message, help);
        return None;
    }
    let text = reader.text(entry)?;
    let max = text.trim().parse().ok();
    let max = max.filter(|max: &f64| max.is_finite() && *max >= 0.0);
    if max.is_none() {
        let message = format!("`{text}` is not a number of messages");
        let help = "write the maximum per operation, such as 30 or 2.5";
        reader.error(entry.value.span, message, help);
    }
    max
}

fn read_growth(reader: &mut Reader, entry: RawEntry) -> Growth {
    let keys = Resource::ALL.map(Resource::key);
    let keys = Vec::from_iter(keys.into_iter().chain([Growth::WARM_UP]));
    let errors = reader.errors.count();
    let key_map = reader.key_map(entry.value, "`growth`", &keys);
    let key_map = key_map.unwrap_or_default();
    let limit = |resource: Resource| {
        let entry = key_map.get(resource.key())?;
        let limit = if resource.is_in_bytes() {
            reader.parse_scalar(entry, bytes)
        } else {
            reader.whole_number(entry, 0, u32::MAX.into())
        };
        Some((resource, limit?))
    };
    let growth = Growth {
        limits: Resource::ALL.into_iter().filter_map(limit).collect(),
        warm_up: reader.positive_duration(key_map.get(Growth::WARM_UP)),
    };
    if growth.is_empty() && reader.errors.count() == errors {
        let help = "name a resource: growth: {open_files: 20, memory: 100MiB}";
        reader.error(entry.key.span, "`growth` has no limit", help);
    }
    growth
}

fn read_latency(reader: &mut Reader, entry: RawEntry, latency: &mut AckLatency) {
    let read = Reader::positive_duration;
    let key_map = read_limits(reader, entry, "a latency limit", latency.limits(), read);
    let mut min = Duration::ZERO;
    for (key, limit) in latency.limits() {
        let (Some(limit), Some(entry)) = (*limit, key_map.get(key)) else {
            continue;
        };
        if limit < min {
            let message = "a higher percentile has a lower limit";
            let help = "limits must not decrease in the order p50, p95, p99, max";
            reader.error(entry.value.span, message, help);
        }
        min = min.max(limit);
    }
}

/// Parses a map of limits, each with `read`, and returns its raw entries.
fn read_limits<'a, T, const N: usize>(
    reader: &mut Reader,
    entry: RawEntry<'a>,
    section: &str,
    limits: Limits<T, N>,
    read: impl Fn(&mut Reader, RawEntry<'a>) -> Option<T>,
) -> KeyMap<'a> {
    let keys = limits.each_ref().map(|(key, _)| *key);
    let key_map = reader.key_map(entry.value, section, &keys);
    let key_map = key_map.unwrap_or_default();
    for (key, limit) in limits {
        *limit = key_map.get(key).and_then(|entry| read(reader, entry));
    }
    key_map
}

fn fault_names(reader: &mut Reader, entry: RawEntry, faults: &[Fault]) -> Vec<String> {
    let known: Vec<&str> = faults.iter().map(|fault| fault.id.as_str()).collect();
    let help = match known.as_slice() {
        [] => "name a fault first: {at: 5s, name: cut, …}".to_owned(),
        known => format!("this plan's faults are {}", known.join(", ")),
    };
    reader.known_names(entry, str::to_owned, &known, "unknown fault", &help)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::plan::parse;

    #[test]
    fn optional_violations_accompany_a_required_one() {
        let violated = |expect: &str| {
            let text =
                format!("version: 1\nsystem: redis\ncluster: {{servers: 3}}\nexpect: {{{expect}}}");
            let plan = parse(Path::new("plan.yaml"), &text);
            plan.map(|plan| plan.expect.violated)
                .map_err(|errors| errors.to_string())
        };
        let both = violated("violated: [lost], may_violate: [stale, doubled]");
        assert_eq!(both.unwrap(), ["lost", "lost or stale or doubled"]);
        let alone = violated("may_violate: [stale]");
        assert!(alone.unwrap_err().contains("needs a check in `violated`"));
        let unknown = violated("violated: [zzzzzz]").unwrap_err();
        assert!(
            unknown.contains(&super::CheckSpec::expectable(false).join(", ")),
            "{unknown}"
        );
        assert!(
            violated("violated: [traffic]")
                .unwrap_err()
                .contains("`traffic` cannot be violated")
        );
        let misspelled = violated("violated: [lost], may_violate: [stael]");
        assert!(misspelled.unwrap_err().contains("unknown check `stael`"));
    }
}
