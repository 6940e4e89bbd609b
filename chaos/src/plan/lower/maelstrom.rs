//! Lowers `system: {maelstrom: "./my-node"}`, for programs written for Maelstrom.

use std::path::Path;

use super::{Lowering, name_from_path};
use crate::plan::files::absolute;
use crate::plan::raw::{RawEntry, RawMaelstrom, RawPlan};
use crate::plan::shell;
use crate::plan::yaml::Content;
use crate::system::{
    Command, Description, LatencyDistribution, LogKind, MaelstromConfig, MaelstromWorkload,
    ServerNames, Topology,
};
use crate::units::boolean;

/// More nodes would not fit into the memory of most hosts.
const MAX_NODES: u64 = 100;

/// More steps or writes than this are surely a mistake.
const MAX_STEPS: u64 = 1_000_000;

/// The accepted names of the first node, and whether each is n1.
const FIRST: [(&str, bool); 2] = [("n0", false), ("n1", true)];

/// Determines the server naming scheme from the raw plan, before lowering. Only Maelstrom nodes use `n0` or `n1`.
pub(super) fn server_names(raw: &RawPlan) -> ServerNames {
    let Some(Content::Map(entries)) = raw.system.map(|system| &system.value.content) else {
        return ServerNames::FromS1;
    };
    let entry = |name| {
        let mut entries = entries.iter();
        entries.find(|(key, _)| key.text() == Some(name))
    };
    match (entry("maelstrom"), entry("first")) {
        (None, _) => ServerNames::FromS1,
        (_, Some((_, first))) if first.text() == Some("n1") => ServerNames::FromN1,
        _ => ServerNames::FromN0,
    }
}

impl Lowering {
    /// Maximum number of servers for this system.
    pub(super) fn max_servers(&self, raw: &RawPlan) -> u64 {
        let is_chat = |system: RawEntry| system.value.text().map(str::trim) == Some("chat");
        match self.names.server_naming.is_maelstrom() {
            false if raw.system.is_none_or(is_chat) => super::MAX_CHAT_SERVERS,
            false => super::MAX_SERVERS,
            true => MAX_NODES,
        }
    }

    pub(super) fn maelstrom(&mut self, raw_entry: RawEntry, path: &Path) -> Option<Description> {
        let raw = RawMaelstrom::read(raw_entry.value, &mut self.errors)?;
        let program = raw.maelstrom?;
        let text = self.text(program)?;
        let mut args = match shell::split(text) {
            Ok(args) => args,
            Err(error) => {
                self.add_parse_errors(program.value, vec![error]);
                return None;
            }
        };
        let Some(first) = args.first_mut() else {
            let help = "name the program that runs a node: maelstrom: \"./my-node\"";
            let message = "`maelstrom` names no program";
            self.errors
                .error_with_help(program.value.span, message, help);
            return None;
        };
        let here = absolute(path.parent().unwrap_or(Path::new("")));
        let name = name_from_path(Path::new(first.as_str()), "nodes");
        let latency = raw.latency.and_then(|latency| self.duration(latency));
        let spread = raw.spread.and_then(|spread| {
            let help = "write constant, uniform or exponential";
            self.one_of(
                spread,
                &LatencyDistribution::NAMES,
                "not a latency distribution",
                help,
            )
        });
        let topology = raw.topology.and_then(|topology| {
            let help = "write grid, line, total, tree2, tree3 or tree4";
            self.one_of(topology, &Topology::NAMES, "not a topology", help)
        });
        let first = raw.first;
        let from_n1 = first.and_then(|first| {
            self.one_of(first, &FIRST, "not a valid first node", "write n0 or n1")
        });
        let mut max = |raw_entry: Option<RawEntry>| {
            raw_entry.and_then(|raw_entry| self.whole_number(raw_entry, 1, MAX_STEPS))
        };
        let [max_txn_length, max_writes_per_key] =
            [raw.max_txn_length, raw.max_writes_per_key].map(&mut max);
        // Errors are already reported. Use defaults, so that the rest is still lowered as a Maelstrom plan.
        let config = MaelstromConfig {
            workload: MaelstromWorkload::default(),
            latency: latency.unwrap_or_default(),
            spread: spread.unwrap_or_default(),
            topology: topology.unwrap_or_default(),
            consistency: raw
                .consistency
                .map_or(Vec::new(), |raw_entry| self.levels(raw_entry)),
            from_n1: from_n1.unwrap_or_default(),
            max_txn_length: max_txn_length.map(|max| max as u32),
            max_writes_per_key,
            fast: raw
                .fast
                .is_some_and(|raw_entry| self.parse_scalar(raw_entry, boolean) == Some(true)),
            log: raw
                .log
                .map_or(Vec::new(), |raw_entry| self.logged(raw_entry)),
        };
        Some(Description::from_maelstrom(
            name,
            here,
            Command(args),
            config,
        ))
    }

    /// Parses the kinds of output to display during the run.
    fn logged(&mut self, raw_entry: RawEntry) -> Vec<LogKind> {
        let mut logged = Vec::new();
        for node in self.texts(raw_entry) {
            let raw_entry = RawEntry {
                value: node,
                ..raw_entry
            };
            let help = "write stderr, sent or received";
            logged.extend(self.one_of(raw_entry, &LogKind::NAMES, "not a log type", help));
        }
        logged
    }

    /// Sets the workload that the plan names, by its Maelstrom name.
    pub(super) fn maelstrom_workload(&mut self, description: &mut Description, raw: &RawPlan) {
        let workload = match raw.workload {
            Some(raw_entry) => {
                let names: Vec<&str> = MaelstromWorkload::NAMES
                    .iter()
                    .map(|(name, _)| *name)
                    .collect();
                let help = format!("expected one of {}", names.join(", "));
                self.one_of(
                    raw_entry,
                    &MaelstromWorkload::NAMES,
                    "not a Maelstrom workload",
                    &help,
                )
            }
            None => Some(MaelstromWorkload::default()),
        };
        self.is_workload_known = workload.is_some();
        let workload = workload.unwrap_or_default();
        self.workload = workload.model();
        description.set_maelstrom_workload(workload);
    }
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
