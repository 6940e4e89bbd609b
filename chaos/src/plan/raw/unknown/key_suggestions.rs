//! Hints for common mistakes in system descriptions.

use crate::plan::yaml::{Content, YamlNode};

const BELONGS_IN_PLAN: &str =
    "this key belongs in a plan, which refers to the system description: system: kv.yaml";
const HOW_MANY: &str = "the plan sets the number of servers: cluster: {servers: 3}";
const HTTP: &str = "write http: {port: 8080, path: /health}";

/// Wrong keys that other tools or paxosctl's own terms suggest: the map, the key and the hint.
pub(super) const DESCRIPTION_KEY_HINTS: &[(&str, &str, &str)] = &[
    ("a description", "cluster", BELONGS_IN_PLAN),
    ("a description", "traffic", BELONGS_IN_PLAN),
    ("a description", "faults", BELONGS_IN_PLAN),
    ("a description", "settle", BELONGS_IN_PLAN),
    ("a description", "expect", BELONGS_IN_PLAN),
    ("a description", "seed", BELONGS_IN_PLAN),
    ("a description", "services", "write `servers`"),
    ("a description", "nodes", "write `servers`"),
    ("a description", "server", "write `servers`"),
    (
        "a description",
        "system",
        "remove this key and unindent its contents: the whole file describes the system",
    ),
    ("`servers`", "count", HOW_MANY),
    ("`servers`", "number", HOW_MANY),
    ("`servers`", "replicas", HOW_MANY),
    (
        "`servers`",
        "port",
        "each server has its own address: use the same port in `start` and `ready`",
    ),
    ("`servers`", "timeout", "write `within`"),
    ("`servers`", "working_dir", "write `workdir`"),
    ("`servers`", "depends_on", "write `after`"),
    (
        "`servers`",
        "ports",
        "remove the key: each server has its own address",
    ),
    (
        "a description",
        "image",
        "it belongs inside the servers' settings: servers: {image: …}",
    ),
    ("`servers`", "cmd", "write `start`"),
    ("`servers`", "init", "write `prepare`"),
    ("`servers`", "health", "write `ready`"),
    ("`servers`", "healthcheck", "write `ready`"),
    ("`ready`", "port", "write `tcp`"),
    ("`ready`", "log", "write `prints`"),
    ("`ready`", "output", "write `prints`"),
    ("`ready`", "command", "write `run`"),
    ("`ready`", "url", HTTP),
    ("`clients`", "command", "write `run`"),
    ("`clients`", "start", "write `run`"),
    (
        "`clients`",
        "count",
        "the plan sets the number of clients: load: {clients: 8}",
    ),
    ("`speaks: http`", "get", "write `read`"),
    ("`speaks: http`", "put", "write `write`"),
    ("`speaks: http`", "post", "write `write`"),
    ("`speaks: http`", "set", "write `write`"),
];

/// Whether the top-level map has `key`, and its value has one of the keys `inner`, if any are given.
fn has_key(root: &YamlNode, key: &str, inner: &[&str]) -> bool {
    let entries = |node: &YamlNode| match &node.content {
        Content::Map(entries) => entries
            .iter()
            .filter_map(|(key, value)| Some((key.text()?.to_owned(), value.clone())))
            .collect(),
        _ => Vec::new(),
    };
    let all = entries(root);
    let mut found = all.iter().filter(|(name, _)| name == key);
    found.any(|(_, value)| {
        let below = entries(value);
        inner.is_empty() || below.iter().any(|(name, _)| inner.contains(&name.as_str()))
    })
}

/// Whether the input looks like a plan rather than a system description.
pub(in crate::plan) fn is_a_plan(root: &YamlNode) -> bool {
    let looks_like = ["cluster", "traffic", "faults"]
        .iter()
        .any(|key| has_key(root, key, &[]));
    looks_like && !has_key(root, "servers", &[]) && !has_key(root, "roles", &[])
}

/// Whether the input looks like a system description rather than a plan.
pub(in crate::plan) fn is_a_description(root: &YamlNode) -> bool {
    let looks_like = has_key(root, "servers", &["start", "ready", "image"])
        || has_key(root, "compose", &[])
        || (has_key(root, "roles", &[]) || has_key(root, "use", &[]))
            && !has_key(root, "system", &[])
        // Commands may be the whole system. In a plan, these keys are misplaced.
        || (has_key(root, "templates", &[]) || has_key(root, "load", &[]))
            && !(has_key(root, "system", &[]) || is_a_plan(root));
    looks_like && !has_key(root, "cluster", &[])
}

/// A specific hint for a scalar or list where a map is expected.
pub(super) fn non_map_hint(node: &YamlNode, section: &str) -> Option<String> {
    let is_list = matches!(node.content, Content::List(_));
    let text = node.text().unwrap_or_default().trim();
    let is_number = !text.is_empty() && text.chars().all(|ch| ch.is_ascii_digit());
    Some(match section {
        "`servers`" if is_list => {
            "`servers` is one map for all servers: remove the `-`, and put per-server overrides at \
             the top level: only: {s1: {…}}"
                .into()
        }
        "`servers`" if is_number => {
            format!(
                "{HOW_MANY}; this key defines how to start a server: servers: {{start: …, ready: …}}"
            )
        }
        "`ready`" if is_number => format!("write ready: {{tcp: {text}}}"),
        "`ready`" if text.contains("://") => format!("write ready: {{{}}}", http(text)),
        "`ready`" if text.contains(' ') => format!("write ready: {{prints: \"{text}\"}}"),
        "`http`" if !text.is_empty() => format!("write {}", http(text)),
        "an entry of `only`" if !text.is_empty() => {
            format!("list the keys to override, such as start: \"{text}\"")
        }
        _ => return None,
    })
}

/// `http: {…}` for an address such as `http://10.0.0.1:8080/health` or `8080/health`.
fn http(address: &str) -> String {
    let rest = address.split("://").last().unwrap_or(address);
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    let port = host.rsplit(':').next().unwrap_or_default();
    let port = port.parse::<u16>().unwrap_or(80);
    format!("http: {{port: {port}, path: /{path}}}")
}
