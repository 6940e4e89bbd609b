//! Lowers `system: {maelstrom: "./my-node"}`, for programs written for Maelstrom.

use std::path::Path;

use super::claims::read_levels;
use crate::plan::files::{absolute, dir_of};
use crate::plan::header::name_from_path;
use crate::plan::node_names::{MAX_SERVERS, NodeNames};
use crate::plan::raw::{RawEntry, RawMaelstrom, RawPlan};
use crate::plan::reader::Reader;
use crate::plan::shell;
use crate::plan::yaml::YamlNode;
use crate::system::{
    Command, Description, LatencyDistribution, LogKind, MaelstromConfig, MaelstromWorkload,
    ServerNames, Topology,
};

/// More nodes would not fit into the memory of most hosts.
const MAX_NODES: u64 = 100;

/// More steps or writes than this are surely a mistake.
const MAX_STEPS: u64 = 1_000_000;

/// The accepted names of the first node, and whether each is n1.
const FIRST: [(&str, bool); 2] = [("n0", false), ("n1", true)];

/// Determines the server naming scheme from the raw plan, before lowering. Only Maelstrom nodes use `n0` or `n1`.
pub(super) fn server_names(raw: &RawPlan) -> ServerNames {
    let value = |key| raw.system?.value.value_of(key);
    match (value("maelstrom"), value("first").and_then(YamlNode::text)) {
        (None, _) => ServerNames::FromS1,
        (_, Some("n1")) => ServerNames::FromN1,
        _ => ServerNames::FromN0,
    }
}

/// Maximum number of servers for this system.
pub(super) fn max_servers(raw: &RawPlan, names: &NodeNames) -> u64 {
    let is_chat = |system: RawEntry| system.value.text().map(str::trim) == Some("chat");
    match names.server_naming.is_maelstrom() {
        false if raw.system.is_none_or(is_chat) => super::MAX_CHAT_SERVERS,
        false => MAX_SERVERS,
        true => MAX_NODES,
    }
}

pub(super) fn read_maelstrom(
    reader: &mut Reader,
    entry: RawEntry,
    path: &Path,
) -> Option<Description> {
    let raw = RawMaelstrom::read(entry.value, &mut reader.errors)?;
    let program = raw.maelstrom?;
    let text = reader.text(program)?;
    let mut args = match shell::split(text) {
        Ok(args) => args,
        Err(error) => {
            reader.add_parse_errors(program.value, vec![error]);
            return None;
        }
    };
    let Some(first) = args.first_mut() else {
        let help = "name the program that runs a node: maelstrom: \"./my-node\"";
        let message = "`maelstrom` names no program";
        reader.error(program.value.span, message, help);
        return None;
    };
    let here = absolute(dir_of(path));
    let name = name_from_path(Path::new(first.as_str()), "nodes");
    let latency = reader.duration(raw.latency);
    let problem = "not a latency distribution";
    let help = "write constant, uniform or exponential";
    let spread = reader.one_of(raw.spread, &LatencyDistribution::NAMES, problem, help);
    let help = "write grid, line, total, tree2, tree3 or tree4";
    let topology = reader.one_of(raw.topology, &Topology::NAMES, "not a topology", help);
    let help = "write n0 or n1";
    let from_n1 = reader.one_of(raw.first, &FIRST, "not a valid first node", help);
    let max_txn_length = reader.whole_number(raw.max_txn_length, 1, MAX_STEPS);
    let max_writes_per_key = reader.whole_number(raw.max_writes_per_key, 1, MAX_STEPS);
    // Errors are already reported. Use defaults, so that the rest is still lowered as a Maelstrom plan.
    let config = MaelstromConfig {
        workload: MaelstromWorkload::default(),
        latency: latency.unwrap_or_default(),
        spread: spread.unwrap_or_default(),
        topology: topology.unwrap_or_default(),
        consistency: read_levels(reader, raw.consistency),
        from_n1: from_n1.unwrap_or_default(),
        max_txn_length: max_txn_length.map(|max| max as u32),
        max_writes_per_key,
        fast: reader.is_set(raw.fast),
        log: raw
            .log
            .map_or(Vec::new(), |entry| read_logged(reader, entry)),
    };
    Some(Description::from_maelstrom(
        name,
        here,
        Command(args),
        config,
    ))
}

/// Parses the kinds of output to display during the run.
fn read_logged(reader: &mut Reader, entry: RawEntry) -> Vec<LogKind> {
    let mut logged = Vec::new();
    for node in reader.texts(entry) {
        let entry = RawEntry {
            value: node,
            ..entry
        };
        let help = "write stderr, sent or received";
        logged.extend(reader.one_of(entry, &LogKind::NAMES, "not a log type", help));
    }
    logged
}

/// Sets the workload that the plan names, by its Maelstrom name, and returns it. `None` if it is unknown.
pub(super) fn maelstrom_workload(
    reader: &mut Reader,
    description: &mut Description,
    raw: &RawPlan,
) -> Option<MaelstromWorkload> {
    let known = &MaelstromWorkload::NAMES;
    let help = format!("expected one of {}", known.map(|(name, _)| name).join(", "));
    let workload = match raw.workload {
        Some(entry) => reader.one_of(entry, known, "not a Maelstrom workload", &help),
        None => Some(MaelstromWorkload::default()),
    };
    description.set_maelstrom_workload(workload.unwrap_or_default());
    workload
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::plan::parse;

    #[test]
    fn error_in_system_causes_no_follow_up_errors() {
        for (system, expected) in [
            ("maelstrom: ./x, topology: gird", "`gird` is not a topology"),
            (
                "maelstrom: ./x, spread: exponentail",
                "`exponentail` is not a latency",
            ),
            ("maelstrom: ./x, latency: 5 parsecs", "5 parsecs"),
            (
                "maelstrom: ./x, first: n7",
                "`n7` is not a valid first node",
            ),
            ("maelstrom: ./x, topologie: grid", "topologie"),
            ("maelstrom: \"\"", "has no value"),
        ] {
            let text = format!(
                "version: 1\nsystem: {{{system}}}\nworkload: echo\ncluster: {{servers: 3}}\n\
                 traffic: [{{at: 0s, for: 1s, load: {{clients: 3, rate: 50/s}}}}]\n"
            );
            let errors = parse(Path::new("x.yaml"), &text).expect_err(system);
            let messages: Vec<_> = errors
                .errors
                .iter()
                .map(|error| error.message.as_str())
                .collect();
            assert!(
                messages.len() == 1 && messages[0].contains(expected),
                "{system}: {messages:?}"
            );
        }
    }
}
