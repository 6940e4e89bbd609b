//! Lints for valid faults that can have no effect. A fault is reported only if it can affect no message under any
//! leader and seed.

use std::collections::BTreeSet;

use paxosctl_faults::link::MessageKind;

use super::expect::MAY_VIOLATE;
use super::{Fault, Plan, TrafficAction, yaml};
use crate::fault::{GroupMember, NodeSelector, ParamValue, Partition, Selector};
use crate::workload::ModelExt;

/// A cluster of this size may be sharded although its description does not say so: replica groups rarely exceed five.
const MIN_SHARDED_SERVERS: usize = 6;

/// The expected number of shards without a key above which a load has too few keys, and the number that the suggested
/// load achieves.
const MAX_EMPTY_SHARDS: f64 = 0.1;
const SUGGESTED_EMPTY_SHARDS: f64 = 0.01;

/// A warning about a fault that can have no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lint {
    /// One-based line in the plan file.
    pub line: usize,
    pub message: String,
    pub help: String,
}

/// The role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Server,
    Balancer,
    Client,
}

/// Warnings for the loads, faults and expectations that cannot take effect.
pub fn lints(plan: &Plan) -> Vec<Lint> {
    // Nothing is known about which messages Maelstrom nodes send.
    let mut lints = match plan.system.maelstrom() {
        Some(_) => Vec::new(),
        None => {
            // Clients may talk to a sidecar, such as a proxy.
            let layout = plan.layout();
            let names_sidecar = |it: &Fault| it.spec.names_node(&|name| layout.is_sidecar(name));
            let faults = plan.faults.iter().filter(|fault| !names_sidecar(fault));
            let faults = faults.filter_map(lint_fault);
            let keys = lint_single_key(plan).or_else(|| lint_empty_shards(plan));
            keys.into_iter().chain(faults).collect()
        }
    };
    lints.extend(lint_may_violate(plan));
    lints.extend(super::history_size::lint(plan));
    lints.extend(super::topology::lint(plan));
    lints
}

/// `may_violate` does not make a required violation optional.
fn lint_may_violate(plan: &Plan) -> Option<Lint> {
    let (required, optional) = plan.expect.required_and_optional();
    let check = optional.iter().find(|name| required.contains(name))?;
    Some(Lint {
        line: yaml::source_of(plan)?
            .value_of("expect")?
            .value_of(MAY_VIOLATE)?
            .span
            .line,
        message: format!(
            "`{check}` is in both `violated` and `may_violate`, so the run must violate it"
        ),
        help: "remove it from one of the lists".to_owned(),
    })
}

/// A workload on one key reaches one shard, so a fault of any other shard cannot harm it.
fn lint_single_key(plan: &Plan) -> Option<Lint> {
    let description = plan.system.description()?;
    let model = plan.workload;
    let has_faults = !plan.faults.is_empty() || !plan.random.is_empty();
    let servers = plan.layout().client_servers().len();
    let reason = match description.is_sharded() {
        true => format!("{} is sharded", description.name),
        false if servers >= MIN_SHARDED_SERVERS => {
            format!("the {servers} servers may be several shards")
        }
        false => return None,
    };
    let mut loads = load_keys(plan);
    let (line, _) = loads.clone().next()?;
    let help = if model.is_collection() || model.has_keys() {
        "spread the load: load: {keys: 20}"
    } else if model.spec().has_single_key {
        "use a workload with keys, such as set or register"
    } else {
        return None;
    };

    (has_faults && loads.all(|(_, keys)| keys == 1)).then(|| Lint {
        line,
        message: format!(
            "the load uses one key, but {reason}: a fault outside that key's shard tests nothing"
        ),
        help: help.to_owned(),
    })
}

/// A shard that holds no key is not tested. Keys are assumed to be hashed uniformly to the shards.
fn lint_empty_shards(plan: &Plan) -> Option<Lint> {
    let has_faults = !plan.faults.is_empty() || !plan.random.is_empty();
    let has_keys = plan.workload.is_collection() || plan.workload.has_keys();
    let layout = plan.layout();
    let shards = layout.groups.iter().filter_map(|group| group.shard).max()?;
    let (line, keys) = load_keys(plan).max_by_key(|&(_, keys)| keys)?;
    // The least number of keys for which shards × (1 − 1/shards)^keys is at most `empty`.
    let keys_for = |empty: f64| {
        let shards = f64::from(shards);
        ((empty / shards).ln() / (1.0 - 1.0 / shards).ln()).ceil() as u32
    };
    let verb = if keys < u32::from(shards) {
        "is"
    } else {
        "may be"
    };
    (has_faults && has_keys && shards > 1 && keys < keys_for(MAX_EMPTY_SHARDS)).then(|| Lint {
        line,
        message: format!(
            "the load uses {keys} keys on {shards} shards, so some shard {verb} empty: a fault there tests nothing"
        ),
        help: format!(
            "use more keys: load: {{keys: {}}}",
            keys_for(SUGGESTED_EMPTY_SHARDS)
        ),
    })
}

/// The line and the number of keys of each load.
fn load_keys(plan: &Plan) -> impl Iterator<Item = (usize, u32)> + Clone {
    let traffic = plan.traffic.iter();
    traffic.filter_map(|traffic| match &traffic.what {
        TrafficAction::Load { load, .. } => Some((traffic.line, load.work.as_ref()?.keys)),
        _ => None,
    })
}

fn lint_fault(fault: &Fault) -> Option<Lint> {
    let kinds = match fault.spec.params.get("kinds") {
        Some(ParamValue::Kinds(kinds)) => kinds.as_slice(),
        _ => &[],
    };
    let pairs = match &fault.spec.on {
        Selector::Links(links) => {
            let links = links.iter();
            role_pairs(links.map(|link| (roles(&link.from), roles(&link.to))))
        }
        Selector::Partition(Partition::OneWay { from, to }) => {
            role_pairs([(group_roles(from), group_roles(to))])
        }
        Selector::Partition(Partition::Groups(groups)) => {
            let groups: Vec<_> = groups.iter().map(|group| group_roles(group)).collect();
            let pairs = groups.iter().enumerate().flat_map(|(index, one)| {
                let others = groups[index + 1..].iter();
                others.map(move |other| (one.clone(), other.clone()))
            });
            role_pairs(pairs)
        }
        Selector::Partition(Partition::Shape(_))
        | Selector::Nodes(_)
        | Selector::Modes(_)
        | Selector::Calls(_) => {
            return None;
        }
    };
    if pairs.iter().any(|pair| communicates(*pair, kinds)) {
        return None;
    }
    let all_silent = pairs.iter().all(|pair| !communicates(*pair, &[]));
    let help = if all_silent {
        "clients talk to servers and to the balancer, never to each other"
    } else {
        "servers exchange the kinds prepare to forward; clients send servers request and log-read; \
         the balancer exchanges only control"
    };
    Some(Lint {
        line: fault.line,
        message: format!("`{}` cannot match any message", fault.spec),
        help: help.to_owned(),
    })
}

fn role_pairs(
    sides: impl IntoIterator<Item = (BTreeSet<Role>, BTreeSet<Role>)>,
) -> BTreeSet<(Role, Role)> {
    let mut pairs = BTreeSet::new();
    for (from, to) in sides {
        for one in &from {
            pairs.extend(to.iter().map(|other| (*one.min(other), *one.max(other))));
        }
    }
    pairs
}

/// Whether nodes with these roles, the lesser first, exchange messages of one of `kinds`, or of any kind if it is
/// empty.
fn communicates(pair: (Role, Role), kinds: &[MessageKind]) -> bool {
    let is_client_kind = |kind: &MessageKind| {
        matches!(
            kind,
            MessageKind::Request | MessageKind::LogRead | MessageKind::Session
        )
    };
    // A control message opens every connection.
    let control = |kind: &MessageKind| *kind == MessageKind::Control;
    match pair {
        (Role::Server, Role::Server) => kinds.is_empty() || !kinds.iter().all(is_client_kind),
        (Role::Server, Role::Client) => {
            kinds.is_empty()
                || kinds
                    .iter()
                    .any(|kind| is_client_kind(kind) || control(kind))
        }
        (Role::Client, Role::Client) | (Role::Balancer, Role::Balancer) => false,
        _ => kinds.is_empty() || kinds.iter().any(control),
    }
}

fn group_roles(members: &[GroupMember]) -> BTreeSet<Role> {
    let of = |member: &GroupMember| match member {
        GroupMember::Nodes(nodes) => roles(nodes),
        GroupMember::Rest => BTreeSet::from([Role::Server]),
    };
    members.iter().flat_map(of).collect()
}

fn roles(nodes: &NodeSelector) -> BTreeSet<Role> {
    match nodes {
        NodeSelector::Named(names) => names.iter().map(|name| role(name)).collect(),
        NodeSelector::Clients => BTreeSet::from([Role::Client]),
        NodeSelector::Balancer => BTreeSet::from([Role::Balancer]),
        NodeSelector::All => BTreeSet::from([Role::Server, Role::Balancer, Role::Client]),
        NodeSelector::Several(several) => several.iter().flat_map(roles).collect(),
        // All other selectors select servers.
        _ => BTreeSet::from([Role::Server]),
    }
}

fn role(name: &str) -> Role {
    match name {
        "balancer" => Role::Balancer,
        _ if crate::name::looks_like_server(name) => Role::Server,
        _ => Role::Client,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn lints_of(fault: &str) -> Vec<Lint> {
        let text = format!(
            "version: 1
cluster: {{servers: 3, clients: [ann, bob]}}
traffic:
  - {{at: 1s, for: 9s, load: {{clients: 2}}}}
faults:
  - {{at: 2s, kill: s1, restart_after: 1s}}
  - {{at: 2s, for: 1s, {fault}}}
"
        );
        let plan = crate::plan::parse(Path::new("test.yaml"), &text);
        lints(&plan.unwrap_or_else(|errors| panic!("{errors}")))
    }

    #[test]
    fn fault_between_unconnected_nodes_is_linted() {
        for fault in [
            "drop: {link: \"ann <-> bob\"}",
            "delay: {link: \"clients -> load1\", by: 5ms}",
            "partition: \"ann | bob\"",
            "partition: \"ann -> bob,load1\"",
        ] {
            let lints = lints_of(fault);
            assert_eq!(lints.len(), 1, "{fault}");
            assert_eq!(lints[0].line, 7);
            assert!(lints[0].help.contains("never to each other"));
        }
    }

    #[test]
    fn one_key_on_many_servers_is_linted() {
        let warnings = |leader: &str, servers: u16, keys: &str| {
            let text = format!(
                "version: 1
system: {{servers: {{start: kv, ready: {{tcp: 1}}}}, clients: {{run: client}}, leader: {{run: '{leader}'}}}}
workload: set
cluster: {{servers: {servers}}}
traffic: [{{at: 0s, for: 9s, load: {{clients: 2{keys}}}}}]
faults: [{{at: 2s, for: 1s, pause: leader}}]
"
            );
            let plan = crate::plan::parse(Path::new("test.yaml"), &text);
            lints(&plan.unwrap_or_else(|errors| panic!("{errors}"))).len()
        };
        assert_eq!(warnings("leader", 5, ""), 0);
        assert_eq!(warnings("leader", 6, ""), 1);
        assert_eq!(warnings("leader", 6, ", keys: 4"), 0);
        // A sharded system has several keys by default.
        assert_eq!(warnings("leader {key}", 6, ""), 0);
        assert_eq!(warnings("leader {key}", 2, ", keys: 1"), 1);
    }

    #[test]
    fn too_few_keys_for_the_shards_are_linted() {
        let warnings = |servers: u16, keys: u32| {
            let text = format!(
                "version: 1
system: {{servers: {{count: {servers}, shard_size: 3, start: kv, ready: {{tcp: 1}}}}, clients: {{run: client}}}}
workload: set
traffic: [{{at: 0s, for: 9s, load: {{clients: 2, keys: {keys}}}}}]
faults: [{{at: 2s, for: 1s, pause: s1}}]
"
            );
            let plan = crate::plan::parse(Path::new("test.yaml"), &text);
            lints(&plan.unwrap_or_else(|errors| panic!("{errors}")))
        };
        assert!(warnings(12, 3)[0].message.contains("some shard is empty"));
        assert!(warnings(12, 12)[0].message.contains("may be empty"));
        assert!(warnings(12, 12)[0].help.contains("keys: 21"));
        assert_eq!(warnings(12, 1).len(), 1);
        for (servers, keys) in [(12, 13), (9, 10), (3, 2)] {
            assert_eq!(warnings(servers, keys), []);
        }
    }

    #[test]
    fn kinds_that_never_pass_a_link_are_linted() {
        for fault in [
            "drop: {link: \"ann -> s1\", kinds: [accept, commit]}",
            "drop: {link: \"s1 -> s2\", kinds: [request]}",
            "delay: {link: \"balancer <-> servers\", kinds: [heartbeat], by: 5ms}",
        ] {
            let lints = lints_of(fault);
            assert_eq!(lints.len(), 1, "{fault}");
            assert!(lints[0].help.contains("only control"), "{lints:?}");
        }
    }

    #[test]
    fn fault_that_may_hit_a_message_is_not_linted() {
        for fault in [
            "drop: {link: \"s2 -> s3\"}",
            "drop: {link: \"ann -> all\"}",
            "drop: {link: \"ann,s1 -> s2\", kinds: [accept]}",
            "drop: {link: \"server-of(ann) <-> ann\", kinds: [client]}",
            "drop: {link: \"balancer -> ann\", kinds: [control]}",
            "partition: \"ann | bob,s1\"",
            "partition: \"leader | rest\"",
            "partition: halves",
            "pause: ann",
        ] {
            assert_eq!(lints_of(fault), [], "{fault}");
        }
    }

    #[test]
    fn a_required_violation_is_not_optional_too() {
        for (optional, lines) in [("stale, lost", &[4][..]), ("stale", &[])] {
            let text = format!(
                "version: 1\nsystem: redis\ncluster: {{servers: 3}}\nexpect: {{violated: [lost], may_violate: [{optional}]}}"
            );
            let plan = crate::plan::parse("plan.yaml".as_ref(), &text).expect("a plan");
            assert_eq!(Vec::from_iter(lints(&plan).iter().map(|it| it.line)), lines);
        }
    }
}
