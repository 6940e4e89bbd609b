//! Diagnostics for unknown keys, and for values where a map is expected.

use super::RawCluster;
use crate::fault::FaultKind;
use crate::name::looks_like_server;
use crate::plan::error::Diagnostics;
use crate::plan::expect::{EXPECTATIONS, MAY_VIOLATE};
use crate::plan::synonyms::{by_meaning, by_spelling};
use crate::plan::yaml::{Content, YamlNode};

/// The key at the start of a text in which the colon or the space after it is missing.
fn key_without_colon<'a>(text: &str, keys: &[&'a str]) -> Option<&'a str> {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?;
    keys.iter().copied().find(|key| *key == &text[..end])
}

pub(in crate::plan) fn map_entries<'a>(
    node: &'a YamlNode,
    section: &str,
    keys: &[&str],
    errors: &mut Diagnostics,
) -> Option<&'a [(YamlNode, YamlNode)]> {
    if let Content::Map(entries) = &node.content {
        return Some(entries);
    }
    errors.error_with_help(
        node.span,
        format!("{section} must be a map, not {}", node.describe()),
        map_hint(node, section, keys),
    );
    None
}

/// The hint for a value where a map is expected. A bare value usually belongs to the first key.
fn map_hint(node: &YamlNode, section: &str, keys: &[&str]) -> String {
    let all = keys.join(", ");
    if let Some(intended) = key_suggestions::non_map_hint(node, section) {
        return intended;
    }
    if let Some(key) = node.text().and_then(|text| key_without_colon(text, keys)) {
        return format!("put a colon and a space after `{key}`, as in `{key}: …`");
    }
    if node.content == Content::Empty {
        return format!("indent its contents on the lines below; its keys are {all}");
    }
    match (node.text(), section.strip_prefix('`')) {
        (Some(text), Some(name)) if text.len() <= 40 => {
            let (name, first) = (name.trim_end_matches('`'), keys[0]);
            let plain = |c: char| c.is_ascii_alphanumeric() || "-_.%".contains(c);
            let quote = if text.chars().all(plain) { "" } else { "\"" };
            format!("write {name}: {{{first}: {quote}{text}{quote}}}; its keys are {all}")
        }
        _ => format!("its keys are {all}"),
    }
}

mod key_suggestions;
mod other_tools;
pub(in crate::plan) use key_suggestions::{is_a_description, is_a_plan};

const BELOW_SERVERS: &str = "it belongs inside `servers`: servers: {start: …, ready: …}";
const OUTDENT_HINT: &str = "it belongs at the same level as `servers`: unindent this line";

/// Wrong keys that other tools or paxosctl's own terms suggest: the map, the key and the hint.
const KEY_HINTS: [(&str, &str, &str); 38] = [
    ("`partition`", "bridge", "write partition: \"bridge(s3)\""),
    (
        "`partition`",
        "chain",
        "write partition: \"chain(s1,s2,s3)\"",
    ),
    ("`partition`", "halves", "write partition: halves"),
    ("an item of `faults`", "duration", "write `for`"),
    (
        "an item of `faults`",
        "after",
        "write `at`, or `restart_after`",
    ),
    ("an item of `faults`", "crash", "write `kill`"),
    ("an item of `faults`", "freeze", "write `pause`"),
    ("an item of `faults`", "latency", "write `delay`"),
    ("an item of `faults`", "lose", "write `drop`"),
    ("an item of `faults`", "cut", "write `partition`"),
    ("an item of `faults`", "repeat", "write `every` and `times`"),
    (
        "an item of `faults`",
        "link",
        "it belongs inside the fault: delay: {link: …, by: …}",
    ),
    (
        "an item of `faults`",
        "by",
        "it belongs inside the fault: delay: {link: …, by: …}",
    ),
    (
        "an item of `faults`",
        "kinds",
        "it belongs inside the fault: drop: {link: …, kinds: …}",
    ),
    ("`delay`", "on", "write side: send or side: receive"),
    ("`drop`", "on", "write side: send or side: receive"),
    ("`duplicate`", "on", "write side: send or side: receive"),
    ("`reorder`", "on", "write side: send or side: receive"),
    ("an item of `traffic`", "client", "write `as`"),
    ("an item of `traffic`", "from", "write `as`"),
    ("an item of `traffic`", "text", "write `say`"),
    (
        "an item of `traffic`",
        "rate",
        "it belongs inside `load`: load: {clients: …, rate: …}",
    ),
    ("a description", "command", BELOW_SERVERS),
    ("a description", "start", BELOW_SERVERS),
    ("a description", "prepare", BELOW_SERVERS),
    ("a description", "files", BELOW_SERVERS),
    ("a description", "env", BELOW_SERVERS),
    ("a description", "ready", BELOW_SERVERS),
    ("a description", "client", "write `clients`"),
    ("a description", "steps", "write `do`"),
    ("a description", "workload", "write workloads: [register]"),
    ("`servers`", "command", "write `start`"),
    ("`servers`", "run", "write `start`"),
    ("`servers`", "environment", "write `env`"),
    ("`servers`", "only", OUTDENT_HINT),
    ("`servers`", "lists", OUTDENT_HINT),
    ("`servers`", "once_ready", OUTDENT_HINT),
    (
        "`load`",
        "for",
        "it belongs at the same level as `load`: {at: 1s, for: 10s, load: {…}}",
    ),
];

/// The section that a key belongs to, if it was misplaced at the top level of a plan.
fn belongs_to(section: &str, name: &str) -> Option<&'static str> {
    let is_expected = name == MAY_VIOLATE || EXPECTATIONS.iter().any(|(key, _)| *key == name);
    match section {
        "a plan" if RawCluster::KEYS.contains(&name) => Some("cluster"),
        "a plan" if is_expected => Some("expect"),
        _ => None,
    }
}

/// Reports an unknown key, and returns the key that was probably intended.
pub(in crate::plan) fn add_unknown_key(
    key: &YamlNode,
    value: &YamlNode,
    section: &str,
    keys: &[&'static str],
    errors: &mut Diagnostics,
) -> Option<&'static str> {
    let Some(name) = key.text() else {
        let message = format!("a key must be a string, not {}", key.describe());
        let help = format!("the keys of {section} are {}", keys.join(", "));
        errors.error_with_help(key.span, message, help);
        return None;
    };
    let known = |candidate: &str| keys.iter().copied().find(|key| *key == candidate);
    let hint = (KEY_HINTS
        .iter()
        .chain(key_suggestions::DESCRIPTION_KEY_HINTS))
    .find(|(context, wrong_key, _)| *context == section && *wrong_key == name);
    let joined = name.split_once(':');
    let (intended, help) = if let Some((.., hint)) = hint {
        let candidate = hint.split('`').nth(1).unwrap_or_default();
        (known(candidate), (*hint).to_owned())
    } else if let Some(hint) = other_tools::hint(section, name, value) {
        hint
    } else if name == "<<" {
        let help = "YAML merge keys are not supported; write the keys out, or reuse a whole value with `*name`";
        (None, help.to_owned())
    } else if section == "`servers`" && looks_like_server(name) {
        let help = format!(
            "`servers` applies to all servers; put per-server overrides at the top level: only: \
                 {{{name}: {{…}}}}"
        );
        (None, help)
    } else if let Some(item) = name.strip_prefix('-') {
        (None, format!("put a space after the `-`, as in `- {item}`"))
    } else if let Some(owner) = belongs_to(section, name) {
        let help = format!("it belongs under `{owner}`: indent this line");
        (known(owner), help)
    } else if let Some((candidate, rest)) =
        joined.filter(|(candidate, _)| known(candidate).is_some())
    {
        let help = format!("put a space after the `:`, as in `{candidate}: {rest}`");
        (known(candidate), help)
    } else if let Some(ours) = by_meaning(name, keys) {
        (Some(ours), format!("did you mean `{ours}`?"))
    } else if keys.contains(&"p99") && !name.contains(' ') {
        // A similar spelling is a different percentile.
        let help = "the supported limits are p50, p95, p99 and max";
        (None, help.to_owned())
    } else if let Some(near) = by_spelling(name, keys) {
        (known(near), format!("did you mean `{near}`?"))
    } else if let Some(key) = key_without_colon(name, keys) {
        let help = format!("put a colon and a space after `{key}`, as in `{key}: …`");
        (known(key), help)
    } else if value.content == Content::Empty && keys.contains(&"say") {
        let help = "quote a string that contains a comma: say: \"one, two\"";
        (None, help.to_owned())
    } else if value.content == Content::Empty {
        (
            None,
            "put several values in brackets: [one, two]".to_owned(),
        )
    } else if section == other_tools::FAULT {
        let is_kind = |key: &&str| *key == "random" || FaultKind::by_name(key).is_some();
        let (kinds, others): (Vec<&str>, Vec<&str>) = keys.iter().copied().partition(is_kind);
        let (kinds, others) = (kinds.join(", "), others.join(", "));
        let help = format!("the fault kinds are {kinds}; the other keys are {others}");
        (None, help)
    } else {
        (
            None,
            format!("the keys of {section} are {}", keys.join(", ")),
        )
    };
    errors.error_with_help(key.span, format!("unknown key `{name}`"), help);
    intended
}
