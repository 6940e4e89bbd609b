//! Rejects plan keys and selectors that the chosen system does not support, and suggests alternatives. Fault kinds
//! declare their own restrictions.
//!
//! The check runs on the raw YAML tree, before lowering, so that every error points at its source. To give a system a
//! new capability, remove its row here.

use super::error::Diagnostics;
use super::raw::RawEntry;
use super::yaml::{Content, YamlNode};
use crate::fault::step::STEP;
use crate::fault::{FaultKind, SystemClass, disk_common, ports};
use crate::system::{Description, System};

/// A key path (`*` matches any one key) and the suggested alternative.
type Restriction = (&'static str, &'static str);

const OPERATIONS: &str = "use an operation, such as {at: 1s, as: ann, write: {x: 1}}, or a load";
const READS: &str = "assert the value of a read instead: {as: bob, read: x, sees: 1}";
const HISTORY_HINT: &str = "for external systems only client responses are checked: use no_ack_during, unavailable or acked";

/// Keys that only the chat supports.
const CHAT_ONLY: [Restriction; 14] = [
    (
        "cluster.first_leader",
        "the system elects its own leader; `leader` in a fault means the leader at that moment",
    ),
    (
        "cluster.ports",
        "each server has its own address, and the system description sets its ports",
    ),
    ("script", OPERATIONS),
    ("traffic.script", OPERATIONS),
    ("traffic.say", OPERATIONS),
    ("traffic.seen_by", READS),
    ("traffic.within", READS),
    ("traffic.learned", READS),
    (
        "expect.agreement",
        "set the consistency model to check: claims: linearizable",
    ),
    ("expect.told_no_majority", HISTORY_HINT),
    ("expect.rerouted", HISTORY_HINT),
    ("expect.nothing_chosen_during", HISTORY_HINT),
    ("traffic.load.mix.history", MIX),
    ("traffic.load.mix.leave", MIX),
];

const MIX: &str = "use the workload's operations: mix: {read: 2, write: 2, cas: 1}";

const DESCRIBED_HINT: &str = "remove it; it applies to systems with a description, such as etcd";
const PAUSE_HINT: &str = "pause whole nodes: {at: 1s, for: 200ms, pause: random(1)}";
const SAY_HINT: &str = "chat clients send messages: {at: 1s, as: ann, say: hello}; for other operations, choose a system: system: etcd";
const EXTERNAL_ONLY_HINT: &str =
    "the chat has a fixed workload and fixed checks; choose another system: system: etcd";

/// Keys that only external systems support.
const EXTERNAL_ONLY: [Restriction; 28] = [
    (
        "cluster.clocks",
        "the chat does not depend on wall clocks; to skew one, use a fault: {at: 1s, clock: {node: s2, jump: 30s}}",
    ),
    ("workload", EXTERNAL_ONLY_HINT),
    ("claims", EXTERNAL_ONLY_HINT),
    ("traffic.write", SAY_HINT),
    ("traffic.cas", SAY_HINT),
    ("traffic.add", SAY_HINT),
    ("traffic.append", SAY_HINT),
    ("traffic.enqueue", SAY_HINT),
    ("traffic.dequeue", SAY_HINT),
    ("traffic.delete", SAY_HINT),
    ("traffic.remove", SAY_HINT),
    ("traffic.txn", SAY_HINT),
    ("traffic.acquire", SAY_HINT),
    ("traffic.release", SAY_HINT),
    ("traffic.generate", SAY_HINT),
    ("traffic.transfer", SAY_HINT),
    ("traffic.send", SAY_HINT),
    ("traffic.poll", SAY_HINT),
    ("traffic.load.consumers", EXTERNAL_ONLY_HINT),
    ("traffic.load.aborts", EXTERNAL_ONLY_HINT),
    ("traffic.load.watches", EXTERNAL_ONLY_HINT),
    ("traffic.load.progress", EXTERNAL_ONLY_HINT),
    ("traffic.sees", SAY_HINT),
    ("traffic.key", SAY_HINT),
    ("expect.anomalies", EXTERNAL_ONLY_HINT),
    (
        "expect.error_rate",
        "the chat's clients retry until they succeed; use acked: 100%",
    ),
    (
        "traffic.load.keys",
        "only key-value stores have keys: system: etcd",
    ),
    (
        "cluster.clients.*",
        "the chat's balancer assigns clients to servers; write clients: [ann, bob]",
    ),
];

/// Reports every key and selector that this system does not support.
pub(super) fn check(root: &YamlNode, system: &System, errors: &mut Diagnostics) {
    check_below(root, &mut Vec::new(), system, errors);
}

/// Like [`check`], for a standalone fault.
pub(super) fn check_fault(root: &YamlNode, system: &System, errors: &mut Diagnostics) {
    check_below(root, &mut vec!["faults"], system, errors);
}

fn check_below<'n>(
    node: &'n YamlNode,
    path: &mut Vec<&'n str>,
    system: &System,
    errors: &mut Diagnostics,
) {
    CapabilityCheck { system, errors }.visit(node, path);
}

/// Whether the system supports this key, such as `traffic.say`. An unknown system counts as external.
pub(super) fn supports(system: Option<&System>, key: &str) -> bool {
    let class = system.map_or(vec![SystemClass::Others], System::classes);
    not_for(&key.split('.').collect::<Vec<_>>(), &class).is_none()
}

struct CapabilityCheck<'a> {
    system: &'a System,
    errors: &'a mut Diagnostics,
}

impl CapabilityCheck<'_> {
    /// `path` holds the keys above the node; list items share the path of their list.
    fn visit<'n>(&mut self, node: &'n YamlNode, path: &mut Vec<&'n str>) {
        if is_selector(path) {
            self.check_selectors(node);
        }
        match &node.content {
            Content::List(nodes) => {
                for node in nodes {
                    self.visit(node, path);
                }
            }
            Content::Map(entries) => {
                for (key, value) in entries {
                    path.push(key.text().unwrap_or_default());
                    self.check_key(RawEntry { key, value }, path);
                    self.visit(value, path);
                    path.pop();
                }
            }
            Content::Empty | Content::Text(_) => {}
        }
    }

    fn check_key(&mut self, entry: RawEntry, path: &[&str]) {
        let key = entry.key.text().unwrap_or_default();
        let Some((class, hint)) = not_for(path, &self.system.classes()) else {
            return;
        };
        let message = match class {
            SystemClass::TheChat => format!("the chat does not support `{key}`"),
            SystemClass::Others | SystemClass::InHosts => {
                format!(
                    "`{key}` is supported only by the chat, not by {}",
                    self.system.name()
                )
            }
            SystemClass::Maelstrom => format!("Maelstrom nodes do not support `{key}`"),
        };
        self.errors.error_with_help(entry.key.span, message, hint);
    }

    /// Reports the words of a selector that this system does not support.
    fn check_selectors(&mut self, node: &YamlNode) {
        let tokens = tokenize(node.text().unwrap_or_default());
        for (index, (start, token)) in tokens.iter().enumerate() {
            // `leader of ROLE` is checked against the role's own probe.
            if tokens.get(index + 1).is_some_and(|(_, next)| next == "of")
                && self.system.description().is_some()
            {
                continue;
            }
            if let Some((message, help)) = unsupported_selector(token, self.system) {
                let span = node.subspan(*start, token.chars().count());
                self.errors.error_with_help(span, message, help);
            }
        }
    }
}

/// If the key at `path` is unsupported, returns the class of systems that lacks it and the suggested alternative.
fn not_for(path: &[&str], class: &[SystemClass]) -> Option<(SystemClass, &'static str)> {
    let not_for = match path {
        ["cluster", "disk"] => disk_common::DISKLESS,
        ["cluster", "addresses"] => crate::fault::address_common::WITHOUT_NAMES,
        ["cluster", "members"] => &[
            (
                SystemClass::TheChat,
                "a fault adds a server to the chat: add: s4",
            ),
            (SystemClass::Maelstrom, DESCRIBED_HINT),
        ],
        ["stalls"] => &[
            (SystemClass::TheChat, PAUSE_HINT),
            (SystemClass::Maelstrom, PAUSE_HINT),
        ],
        ["events" | "require" | "forbid" | "release" | "fail_fast" | "observe"]
        | ["cluster", "shortcuts"]
        | ["expect", "growth"] => &[
            (SystemClass::TheChat, DESCRIBED_HINT),
            (SystemClass::Maelstrom, DESCRIBED_HINT),
        ],
        ["faults", "random", "port"] => ports::PORT.not_for,
        ["faults", name] => FaultKind::by_name(name)?.not_for,
        ["faults", name, key] => {
            let mut keys = FaultKind::by_name(name)?.keys.iter();
            keys.find(|known| known.name == *key)?.not_for
        }
        _ => {
            let (class, rows) = match class.contains(&SystemClass::TheChat) {
                true => (SystemClass::TheChat, EXTERNAL_ONLY.as_slice()),
                false => (SystemClass::Others, CHAT_ONLY.as_slice()),
            };
            let (_, hint) = rows
                .iter()
                .find(|(pattern, _)| matches_path(pattern, path))?;
            return Some((class, hint));
        }
    };
    let mut not_for = not_for.iter().copied();
    not_for.find(|(other, _)| class.contains(other))
}

/// Whether `path` holds a fault's selector.
fn is_selector(path: &[&str]) -> bool {
    match path {
        ["faults", name] => FaultKind::by_name(name).is_some(),
        ["faults", kind, _] if *kind == STEP.name => true,
        ["faults", _, key] => matches!(*key, "node" | "link" | "isolate" | "groups"),
        _ => false,
    }
}

fn matches_path(pattern: &str, path: &[&str]) -> bool {
    let wanted = pattern.split('.');
    wanted.clone().count() == path.len()
        && wanted
            .zip(path)
            .all(|(wanted, key)| wanted == "*" || wanted == *key)
}

/// The unquoted words of a selector, with their character offsets.
fn tokenize(text: &str) -> Vec<(usize, String)> {
    let mut tokens: Vec<(usize, String)> = Vec::new();
    let mut quote = None;
    let mut continues_token = false;
    for (at, ch) in text.chars().enumerate() {
        let is_quoted = quote.is_some();
        if quote == Some(ch) {
            quote = None;
        } else if !is_quoted && matches!(ch, '"' | '\'') {
            quote = Some(ch);
        }
        let in_token = !is_quoted && (ch.is_alphanumeric() || "-_/".contains(ch));
        match tokens.last_mut().filter(|_| continues_token) {
            Some((_, token)) if in_token => token.push(ch),
            _ if in_token => tokens.push((at, ch.to_string())),
            _ => {}
        }
        continues_token = in_token;
    }
    tokens
}

/// The error message and hint for a selector word that this system does not support.
fn unsupported_selector(token: &str, system: &System) -> Option<(String, String)> {
    let Some(description) = system.description() else {
        return (token == "ahead").then(|| {
            let help = "write leader, or name a server".to_owned();
            ("the chat does not support `ahead()`".to_owned(), help)
        });
    };
    let name = &description.name;
    let led_role = || {
        description
            .roles()
            .into_iter()
            .find(|role| role.leader.is_some())
    };
    match token {
        "leader" | "follower" | "followers"
            if description.leader.is_none() && led_role().is_some() =>
        {
            Some((
                format!("{name} has no single leader"),
                format!("name a role: {token} of {}", led_role()?.name),
            ))
        }
        "balancer" => Some((
            format!("only the chat has a balancer; {name} has none"),
            "name servers or clients".to_owned(),
        )),
        "leader" | "follower" | "followers" if description.leader.is_none() => Some((
            format!("cannot determine the leader of {name}"),
            "name a server, such as s1 or random(1), or add a leader query to the system \
             description: leader: {run: \"./kv leader {ip}\"}"
                .to_owned(),
        )),
        "ahead" if description.position.is_none() => Some((
            format!("cannot determine the most up-to-date server of {name}"),
            "name a server, or add a query for replication progress to the system description: \
             position: {run: \"./kv position {ip}\"}"
                .to_owned(),
        )),
        _ => process(token, description),
    }
}

/// `s1/redis` names one of a server's processes.
fn process(token: &str, description: &Description) -> Option<(String, String)> {
    let (server, process) = token.split_once('/')?;
    let processes = description.server_spec(server).start;
    if processes.iter().any(|known| known.name == process) {
        return None;
    }
    let names: Vec<String> = processes
        .iter()
        .filter(|process| !process.name.is_empty())
        .map(|process| format!("{server}/{}", process.name))
        .collect();
    let help = match names.is_empty() {
        true => format!(
            "a server of {} has a single process: write {server}",
            description.name
        ),
        false => format!("its processes are {}", names.join(", ")),
    };
    Some((format!("unknown process `{token}`"), help))
}
