//! The log of the manual faults on a cluster.
//!
//! `faults.jsonl` in the cluster's directory has every step since the cluster became ready, one JSON object per line.
//! Only the supervisor writes it. It outlives `down`, and the next `up` starts it anew.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use paxosctl_engine::fault::{FaultKind, SelectorKind};
use paxosctl_engine::plan::{Plan, upgrade_system};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::system::System;
use paxosctl_engine::under_test::NodeChange;
use paxosctl_engine::workload::Model;
use paxosctl_faults::ServerId;
use serde::{Deserialize, Serialize};

use super::cluster::{Clusters, RunningCluster, remove};
use super::external::SupervisedCluster;
use crate::clock::{monotonic, unix_ms};
use crate::exit::Failure;
use crate::private_fs;

const RECORD_FILE: &str = "faults.jsonl";
/// The version of the format that this release writes. Version 1 is a chat's log, and version 2 has a description in the
/// first format of `plan.json`.
const VERSION: u32 = 3;

/// A fault as given on the command line, in the form of an entry of a plan's `faults`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RawFault {
    /// The fault kind: `kill`, `delay`, …
    pub verb: String,
    /// The selector: nodes, a link, or partition groups.
    pub on: String,
    /// Parameters besides the selector, such as `by`, the mode, the step, or an upgrade's program. `None` if there are
    /// none.
    pub options: Option<Vec<(String, String)>>,
}

/// A line of `faults.jsonl`. Times are microseconds since the cluster became ready.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum FaultRecord {
    /// The header line, which identifies the cluster.
    Cluster(RecordHeader),
    Break {
        at_us: u64,
        done_us: u64,
        fault: String,
        typed: RawFault,
        /// Description as the run loop prints it: `kill leader`.
        words: String,
        /// The nodes or links that the selector resolved to.
        resolved: Vec<String>,
        /// The leader just before the fault.
        leader: Option<String>,
        changes: Vec<NodeChange>,
    },
    Heal {
        at_us: u64,
        done_us: u64,
        words: String,
        /// IDs of the link and disk faults that this step healed.
        links: Vec<String>,
        changes: Vec<NodeChange>,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecordHeader {
    pub version: u32,
    pub name: String,
    pub plan: PathBuf,
    /// The highest server ID.
    pub servers: u16,
    /// Servers with a lower ID that had already left.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub absent: BTreeSet<ServerId>,
    /// Parent of the nodes' directories. Empty in records of older versions.
    #[serde(default)]
    pub nodes: PathBuf,
    /// Time at which the cluster became ready, on the machine's monotonic clock.
    pub ready_us: u64,
    /// The same instant on the wall clock, in milliseconds since the Unix epoch.
    pub ready_ms: u64,
    /// `None` for the chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<Box<ExternalSystem>>,
}

/// An external system and its workload.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExternalSystem {
    pub system: System,
    pub workload: Model,
    /// Initial clock offsets, in microseconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clocks: BTreeMap<ServerId, i64>,
}

impl RecordHeader {
    /// The system that the cluster runs.
    pub fn system(&self) -> &System {
        match &self.subject {
            None => &System::Chat,
            Some(subject) => &subject.system,
        }
    }

    /// The header for a chat that has just become ready.
    pub fn now(cluster: &RunningCluster) -> RecordHeader {
        let servers = (cluster.nodes.iter()).filter_map(|node| node.name.parse().ok());
        let servers: BTreeSet<ServerId> = servers.collect();
        let last = servers.last().map_or(0, |server| server.0);
        RecordHeader {
            version: VERSION,
            name: cluster.name.clone(),
            plan: cluster.plan.clone(),
            servers: last,
            absent: (1..last)
                .map(ServerId)
                .filter(|server| !servers.contains(server))
                .collect(),
            nodes: cluster.nodes_dir(),
            ready_us: micros(monotonic()),
            ready_ms: unix_ms(),
            subject: None,
        }
    }

    /// The header for an external system that was started from `plan` and has just become ready.
    pub fn for_external(cluster: &SupervisedCluster, plan: &Plan) -> RecordHeader {
        RecordHeader {
            version: VERSION,
            name: cluster.name.clone(),
            plan: cluster.plan.clone(),
            servers: plan.cluster.servers,
            absent: BTreeSet::new(),
            nodes: cluster.nodes.clone(),
            ready_us: micros(monotonic()),
            ready_ms: unix_ms(),
            subject: Some(Box::new(ExternalSystem {
                system: plan.system.clone(),
                workload: plan.workload,
                clocks: plan.cluster.clocks.clone().unwrap_or_default(),
            })),
        }
    }
}

impl RawFault {
    /// A fault without parameters.
    pub fn new(kind: &str, selector: String) -> RawFault {
        RawFault {
            verb: kind.to_owned(),
            on: selector,
            options: None,
        }
    }

    /// Renders the fault as a YAML plan entry: `kill: "leader"`, `delay: {link: "s1->s2", by: "150ms"}`. Several links
    /// become a list.
    pub fn yaml(&self, on: &[String]) -> String {
        let quoted = |text: &str| serde_json::to_string(text).expect("text is JSON");
        let list = |items: &[String]| match items {
            [one] => quoted(one),
            several => format!(
                "[{}]",
                several
                    .iter()
                    .map(|item| quoted(item))
                    .collect::<Vec<_>>()
                    .join(", ")
            ),
        };
        let options = self.options.as_deref().unwrap_or_default();
        let kind = self.fault_kind();
        let target = kind.map(|kind| kind.target);
        if let (Some(SelectorKind::Modes | SelectorKind::Step), [(_, value)]) = (target, options) {
            let value = quoted(value);
            return match target {
                Some(SelectorKind::Step) => format!("{}: {{{value}: {}}}", self.verb, list(on)),
                _ => format!("{}: {{{}: {value}}}", self.verb, quoted(&on.join(","))),
            };
        }
        if options.is_empty() && !matches!(target, Some(SelectorKind::Links | SelectorKind::Calls))
        {
            return format!("{}: {}", self.verb, list(on));
        }
        let key = match target {
            Some(SelectorKind::Calls) => "to",
            _ => kind.map_or("node", FaultKind::target_key),
        };
        let map_key = kind.and_then(|kind| Some(kind.keys.iter().find(|key| key.is_map())?.name));
        let mut text = format!("{}: {{{key}: {}", self.verb, list(on));
        let (variables, others): (Vec<_>, Vec<_>) = options
            .iter()
            .partition(|(key, _)| Some(key.as_str()) == map_key);
        for (key, value) in others {
            let value = if key == "kinds" {
                let kinds: Vec<String> = value.split(',').map(str::to_owned).collect();
                list(&kinds)
            } else {
                quoted(value)
            };
            text += &format!(", {key}: {value}");
        }
        if let Some((key, _)) = variables.first() {
            let pairs = variables
                .iter()
                .filter_map(|(_, text)| text.split_once('='));
            let map = serde_json::to_string(&BTreeMap::from_iter(pairs));
            text += &format!(", {key}: {}", map.expect("texts are JSON"));
        }
        text + "}"
    }

    /// `None` for a fault kind from a later release.
    pub(crate) fn fault_kind(&self) -> Option<&'static FaultKind> {
        FaultKind::by_name(&self.verb)
    }
}

impl FaultRecord {
    /// Parses one line of a log of any version.
    ///
    /// # Errors
    /// The line is malformed.
    pub fn from_json(line: &[u8]) -> serde_json::Result<FaultRecord> {
        let mut record: serde_json::Value = serde_json::from_slice(line)?;
        if record["version"] == 2
            && let Some(system) = record.pointer_mut("/subject/system")
        {
            upgrade_system(system)?;
        }
        serde_json::from_value(record)
    }

    /// The observed changes.
    pub fn changes(&self) -> &[NodeChange] {
        match self {
            FaultRecord::Cluster(_) => &[],
            FaultRecord::Break { changes, .. } | FaultRecord::Heal { changes, .. } => changes,
        }
    }

    pub fn at_us(&self) -> u64 {
        match self {
            FaultRecord::Cluster(_) => 0,
            FaultRecord::Break { at_us, .. } | FaultRecord::Heal { at_us, .. } => *at_us,
        }
    }

    /// Moves the step to this instant.
    pub fn set_time(&mut self, now_us: u64) {
        if let FaultRecord::Break { at_us, done_us, .. }
        | FaultRecord::Heal { at_us, done_us, .. } = self
        {
            (*at_us, *done_us) = (now_us, now_us);
        }
    }
}

impl Clusters {
    /// Starts a new fault record for a cluster that has just become ready.
    ///
    /// # Errors
    /// The files cannot be written.
    pub(crate) fn begin_fault_records(&self, header: &RecordHeader) -> Result<(), Failure> {
        let path = self.cluster_dir(&header.name).join(RECORD_FILE);
        remove(&path)?;
        append(&path, &FaultRecord::Cluster(header.clone()))
    }

    /// # Errors
    /// The file cannot be written.
    pub(crate) fn append_fault_record(
        &self,
        name: &str,
        record: &FaultRecord,
    ) -> Result<(), Failure> {
        append(&self.cluster_dir(name).join(RECORD_FILE), record)
    }

    /// The header and the manual steps since the cluster became ready; `None` if no cluster of this name ever ran.
    ///
    /// # Errors
    /// The file cannot be read.
    pub(crate) fn fault_records(
        &self,
        name: &str,
    ) -> Result<Option<(RecordHeader, Vec<FaultRecord>)>, Failure> {
        self.read_fault_log(name, usize::MAX)
    }

    /// The first line of [`Clusters::fault_records`].
    ///
    /// # Errors
    /// The file cannot be read.
    pub(crate) fn fault_header(&self, name: &str) -> Result<Option<RecordHeader>, Failure> {
        Ok(self.read_fault_log(name, 1)?.map(|(header, _)| header))
    }

    fn read_fault_log(
        &self,
        name: &str,
        max_lines: usize,
    ) -> Result<Option<(RecordHeader, Vec<FaultRecord>)>, Failure> {
        let path = self.cluster_dir(name).join(RECORD_FILE);
        let unreadable = |error| Failure::file("read", &path, error);
        let mut file = match File::open(&path) {
            Ok(file) => BufReader::new(file),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(unreadable(error)),
        };
        let damaged = |problem: &str| Failure::Cluster(format!("{} {problem}", path.display()));
        let mut records = Vec::new();
        for number in 1..=max_lines {
            let mut line = Vec::new();
            file.read_until(b'\n', &mut line).map_err(unreadable)?;
            match FaultRecord::from_json(&line) {
                Ok(record) => records.push(record),
                // The end of the file, or a line that the supervisor is writing.
                Err(_) if !line.ends_with(b"\n") => break,
                Err(error) => {
                    return Err(damaged(&format!("is corrupt at line {number}: {error}")));
                }
            }
        }
        if records.is_empty() {
            return Err(damaged("is empty"));
        }
        match records.remove(0) {
            FaultRecord::Cluster(header) if (1..=VERSION).contains(&header.version) => {
                Ok(Some((header, records)))
            }
            _ => Err(damaged("was written by another version of paxosctl")),
        }
    }

    /// The names of all clusters that have a record, running or not.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn recorded(&self) -> Result<Vec<String>, Failure> {
        let mut names = self.names()?;
        names.retain(|name| self.cluster_dir(name).join(RECORD_FILE).is_file());
        Ok(names)
    }
}

fn append(path: &Path, record: &FaultRecord) -> Result<(), Failure> {
    let mut line = serde_json::to_vec(record).expect("a record is JSON");
    line.push(b'\n');
    let write = || -> io::Result<()> {
        let mut file = private_fs::options().append(true).open(path)?;
        file.write_all(&line)
    };
    write().map_err(|error| Failure::file("write", path, error))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn raw_fault(kind: &str, options: Option<&[(&str, &str)]>) -> RawFault {
        RawFault {
            verb: kind.into(),
            on: "leader".into(),
            options: options.map(|options| {
                let options = options.iter();
                options
                    .map(|(key, value)| (key.to_string(), value.to_string()))
                    .collect()
            }),
        }
    }

    #[test]
    fn raw_fault_renders_as_plan_entry() {
        let one = ["s1".to_owned()];
        assert_eq!(raw_fault("kill", None).yaml(&one), "kill: \"s1\"");
        let mode = raw_fault("mode", Some(&[("mode", "a:5")]));
        assert_eq!(mode.yaml(&one), "mode: {\"s1\": \"a:5\"}");
        let upgrade = raw_fault("restart", Some(&[("program", "/kv-new")]));
        let wanted = "restart: {node: \"s1\", program: \"/kv-new\"}";
        assert_eq!(upgrade.yaml(&one), wanted);
        let cut = raw_fault("power_off", Some(&[("keep", "any")]));
        assert_eq!(cut.yaml(&one), "power_off: {node: \"s1\", keep: \"any\"}");
        let step = raw_fault("do", Some(&[("step", "promote")]));
        assert_eq!(step.yaml(&one), "do: {\"promote\": \"s1\"}");
        let delay = raw_fault("delay", Some(&[("by", "5ms"), ("kinds", "accept,commit")]));
        let links = ["s1->s2".to_owned(), "s2->s1".to_owned()];
        assert_eq!(
            delay.yaml(&links),
            "delay: {link: [\"s1->s2\", \"s2->s1\"], by: \"5ms\", kinds: [\"accept\", \"commit\"]}"
        );
    }

    #[test]
    fn records_round_trip_and_reset_with_the_cluster() {
        let home = tempfile::tempdir().expect("temp dir");
        let clusters = Clusters::new(home.path());
        assert_eq!(clusters.fault_records("chat").expect("readable"), None);
        fs::create_dir_all(clusters.cluster_dir("chat")).expect("directory");
        let header = RecordHeader {
            version: VERSION,
            name: "chat".into(),
            plan: "plan.yaml".into(),
            servers: 3,
            absent: BTreeSet::new(),
            nodes: "nodes".into(),
            ready_us: 7,
            ready_ms: 8,
            subject: None,
        };
        clusters.begin_fault_records(&header).expect("begun");
        let record = FaultRecord::Heal {
            at_us: 1,
            done_us: 2,
            words: "heal".into(),
            links: vec!["h1".into()],
            changes: vec![NodeChange::Resumed { node: "s1".into() }],
        };
        clusters
            .append_fault_record("chat", &record)
            .expect("recorded");
        let read = clusters.fault_records("chat").expect("readable");
        assert_eq!(read, Some((header.clone(), vec![record])));
        clusters.begin_fault_records(&header).expect("begun");
        let read = clusters.fault_records("chat").expect("readable");
        assert_eq!(read, Some((header, Vec::new())));
    }
}
