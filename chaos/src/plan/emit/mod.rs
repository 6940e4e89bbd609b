//! Serializes a [`Plan`] to idiomatic YAML that [`super::parse`] reads back.
//!
//! Generated faults become ordinary faults. They keep their names (`storm.3`), because a fault's name seeds the
//! resolution of selectors such as `random(1)`; so they do the same at the same times. Loads are named by their order
//! in the text, so the plan's loads must be `load1`, `load2`, … without gaps.
//!
//! [`Plan::scaled`] can produce two things that no text can express: times above 24 hours, and a burst that does not
//! fit into its load. The parser rejects the text of such a plan.

mod events;
mod expect;
mod faults;
mod operator;
mod roles;
mod system;
mod test_commands;
mod text;
mod traffic;

use std::collections::BTreeMap;
use std::time::Duration;

use faults::name_in;
pub use text::quoted;
pub(super) use text::scalar;
use text::{YamlMap, comment, list};

use super::{DiskKind, Plan};
use crate::units::format_duration;

/// Comments to include in a serialized plan.
#[derive(Debug, Clone, Default)]
pub struct PlanComments {
    /// Comments at the top, one per line.
    pub head: Vec<String>,
    /// Trailing comments of faults, by fault id.
    pub faults: BTreeMap<String, String>,
}

/// Serializes a plan.
pub fn yaml(plan: &Plan) -> String {
    yaml_with(plan, &PlanComments::default())
}

/// The text that a plan has in common with its runs under other seeds.
pub fn unseeded(plan: &Plan) -> String {
    yaml(&Plan {
        seed: None,
        ..plan.clone()
    })
}

/// Serializes a plan with comments.
pub fn yaml_with(plan: &Plan, notes: &PlanComments) -> String {
    let mut text = String::new();
    for line in &notes.head {
        text += &format!("# {}\n", comment(line));
    }
    text += &format!("version: 1\nname: {}\n", scalar(&plan.name));
    if let Some(seed) = plan.seed {
        text += &format!("seed: {seed}\n");
    }
    text += &system::lines(plan);
    text += &format!("cluster:\n{}", cluster(plan).block());
    text += &section("traffic", &traffic::items(plan));
    text += &section("faults", &faults::items(plan, &notes.faults));
    text += &options(plan);
    if let Some(longest) = plan.stalls {
        text += &format!("stalls: {}\n", format_duration(longest));
    }
    text += &format!("settle: {}\n", format_duration(plan.settle));
    text + &section("expect", &expect::lines(&plan.expect))
}

fn options(plan: &Plan) -> String {
    let mut text = events::lines(&plan.events);
    text.extend(
        (!plan.prepare_for.is_empty())
            .then(|| format!("prepare_for: {}\n", list(&plan.prepare_for))),
    );
    text.extend((!plan.release.is_current()).then_some("release: previous\n"));
    text.extend(plan.fail_fast.then_some("fail_fast: true\n"));
    text.extend(plan.requests_calls.then_some("observe: [calls]\n"));
    text.extend(plan.probe.map(|probe| format!("probe: {probe}\n")));
    text
}

/// The parts of a plan's text from which generated plans are assembled.
pub struct Parts {
    pub system: String,
    /// The entries of `cluster`, and the items of `traffic` and `faults`.
    pub cluster: String,
    pub traffic: String,
    pub faults: String,
    pub options: String,
}

impl Parts {
    pub fn of(plan: &Plan) -> Parts {
        Parts {
            system: system::lines(plan),
            cluster: cluster(plan).block(),
            traffic: traffic::items(plan),
            faults: faults::items(plan, &BTreeMap::new()),
            options: options(plan),
        }
    }
}

/// Emits a section, or nothing if it is empty.
pub fn section(key: &str, lines: &str) -> String {
    match lines {
        "" => String::new(),
        lines => format!("{key}:\n{lines}"),
    }
}

fn cluster(plan: &Plan) -> YamlMap {
    let cluster = &plan.cluster;
    let mut map = YamlMap::default();
    match plan.system.description().and_then(roles::sizes) {
        Some(sizes) => map.put("roles", sizes),
        None => map.put("servers", cluster.servers.to_string()),
    }
    if plan.initial_members() < cluster.servers {
        map.put("members", plan.initial_members().to_string());
    }
    map.put_some(
        "first_leader",
        cluster.first_leader.map(|leader| leader.to_string()),
    );
    if !cluster.own_servers.is_empty() {
        let mut clients = YamlMap::default();
        for client in &cluster.clients {
            let own = cluster.own_servers.get(client);
            clients.put(
                &scalar(client),
                own.map_or("any".to_owned(), ToString::to_string),
            );
        }
        map.put("clients", clients.flow());
    } else if !cluster.clients.is_empty() {
        map.put("clients", list(&cluster.clients));
    }
    map.put_some(
        "disk",
        cluster
            .disk
            .and_then(|disk| name_in(&DiskKind::NAMES, disk)),
    );
    map.put_some(
        "addresses",
        plan.cluster.is_dynamic.then(|| "dynamic".to_owned()),
    );
    map.put_some(
        "shortcuts",
        cluster.takes_shortcuts.then(|| "true".to_owned()),
    );
    if let Some(clocks) = &cluster.clocks {
        let mut clock_map = YamlMap::default();
        for (server, by_us) in clocks {
            let by = format_duration(Duration::from_micros(by_us.unsigned_abs()));
            let sign = if *by_us < 0 { "-" } else { "+" };
            clock_map.put(&server.to_string(), format!("{sign}{by}"));
        }
        map.put("clocks", clock_map.flow());
    }
    let mut ports = YamlMap::default();
    let number = |port: Option<u16>| port.map(|port| port.to_string());
    ports.put_some("balancer", number(cluster.balancer_port));
    ports.put_some("servers", number(cluster.server_port));
    if !ports.is_empty() {
        map.put("ports", ports.flow());
    }
    map
}
