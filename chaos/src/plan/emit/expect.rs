//! Serializes the `expect` section.

use paxosctl_judge::OrderBy;

use super::text::{YamlMap, list};
use crate::plan::expect::{EXPECTATIONS, ExpectationType, Limits, MAY_VIOLATE};
use crate::plan::{Expect, Growth};
use crate::units::{format_bytes, format_duration, format_share};

/// Emits violated checks first, then single limits, maps of limits, and lists of names.
pub(super) fn lines(expect: &Expect) -> String {
    let (required, optional) = expect.required_and_optional();
    let mut expect = Expect {
        violated: required.to_vec(),
        ..expect.clone()
    };
    let names = |names: &[String]| (!names.is_empty()).then(|| list(names));
    let mut lines = Vec::new();
    for (key, takes) in &EXPECTATIONS {
        let (rank, value) = match takes {
            ExpectationType::True => (0, None),
            ExpectationType::Checks(field) => (0, names(field(&mut expect))),
            ExpectationType::Time(field) => (1, field(&mut expect).map(format_duration)),
            ExpectationType::Max(field) => {
                (1, limits([("max", field(&mut expect))], format_duration))
            }
            ExpectationType::Share(field) => (1, field(&mut expect).map(format_share)),
            ExpectationType::Messages(field) => (1, field(&mut expect).map(|max| max.to_string())),
            ExpectationType::Latency(field) => {
                (2, limits(field(&mut expect).limits(), format_duration))
            }
            ExpectationType::Traffic(field) => (
                3,
                limits(field(&mut expect).limits(), |min| min.to_string()),
            ),
            ExpectationType::Resources(field) => (3, growth(field(&mut expect))),
            ExpectationType::Faults(field) => (4, names(field(&mut expect))),
            ExpectationType::Clients(field) => (5, names(field(&mut expect))),
            ExpectationType::Anomalies(field) => (6, names(field(&mut expect))),
        };
        lines.extend(value.map(|value| (rank, key, value)));
    }
    lines.extend(names(&optional).map(|value| (0, &MAY_VIOLATE, value)));
    lines.order_by(|(rank, ..)| *rank);
    let mut map = YamlMap::default();
    for (_, key, value) in lines {
        map.put(key, value);
    }
    map.block()
}

fn growth(growth: &Growth) -> Option<String> {
    let mut map = YamlMap::default();
    for (resource, &limit) in &growth.limits {
        let text = if resource.is_in_bytes() {
            format_bytes(limit)
        } else {
            limit.to_string()
        };
        map.put(resource.key(), text);
    }
    map.put_some(Growth::WARM_UP, growth.warm_up.map(format_duration));
    (!growth.is_empty()).then(|| map.flow())
}

/// `None` if there is no limit.
fn limits<T: Copy, const N: usize>(limits: Limits<T, N>, show: fn(T) -> String) -> Option<String> {
    let mut map = YamlMap::default();
    for (key, limit) in limits {
        map.put_some(key, limit.map(show));
    }
    (!map.is_empty()).then(|| map.flow())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn optional_violations_keep_their_key() {
        let text = |violated: [&str; 2]| {
            lines(&Expect {
                violated: violated.map(str::to_owned).into(),
                ..Expect::default()
            })
        };
        let optional = text(["lost", "lost or stale or doubled"]);
        assert!(
            optional.contains("violated: [lost]")
                && optional.contains("may_violate: [stale, doubled]"),
            "{optional}"
        );
        assert!(!text(["lost", "stale or doubled"]).contains(MAY_VIOLATE));
    }
}
