//! `log compare`: checks that the servers' WALs hold the same chosen values.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use paxosctl_node::ids::{ClientId, Slot};
use paxosctl_node::io::RealDisk;
use paxosctl_node::value::Value;
use paxosctl_node::wal::{Log, LogError, ReadOnlyLog};
use paxosctl_tables::ServerId;

use super::log_dump::{describe_value, log_dir};
use crate::program::exit::{Exit, Failure};
use crate::program::output::print;

/// Bytes of a log compared at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// The common prefix of several logs, and their first divergence.
pub(super) struct LogComparison {
    /// End of the identical prefix. The latest chosen slots need not be recorded on every server.
    pub upto: Slot,
    /// Number of distinct messages in the prefix.
    pub messages: u64,
    pub difference: Option<Divergence>,
}

/// The first slot in which two servers hold different values.
pub(super) struct Divergence {
    slot: Slot,
    values: [(ServerId, Value); 2],
}

/// Compares the logs in `dirs`, or in its subdirectories if only one directory is given.
pub fn log_compare(dirs: &[PathBuf]) -> Result<Exit, Failure> {
    let logs = servers(dirs)?
        .iter()
        .map(|dir| read(dir))
        .collect::<Result<Vec<ReadOnlyLog>, Failure>>()?;
    let cluster = logs[0].identity.cluster;
    if logs.iter().any(|log| log.identity.cluster != cluster) {
        let message = "these are logs of different clusters";
        return Err(Failure::Usage(message.into()));
    }
    for log in &logs {
        let (server, chosen) = (log.identity.server, log.history.chosen());
        print(&format!("{server}: chosen up to slot {chosen}\n"))?;
    }
    let comparison = compare(&logs)?;
    let (upto, messages) = (comparison.upto, comparison.messages);
    print(&format!(
        "identical up to slot {upto}; messages: {messages}\n"
    ))?;
    let Some(difference) = comparison.difference else {
        return Ok(Exit::Success);
    };
    print(&format!("{difference}\n"))?;
    Ok(Exit::Violated)
}

/// Expands the arguments to server directories.
fn servers(dirs: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let [parent] = dirs else {
        return Ok(dirs.to_vec());
    };
    let nodes = parent.join("nodes");
    let parent = if nodes.is_dir() { &nodes } else { parent };
    let entries = fs::read_dir(parent)
        .map_err(|error| Failure::Usage(format!("{}: {error}", parent.display())))?;
    let mut server_dirs: Vec<PathBuf> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|dir| log_dir(dir).is_ok())
        .collect();
    server_dirs.sort();
    if server_dirs.len() < 2 {
        return Err(Failure::Usage(format!(
            "{} contains the logs of {} servers, so there is nothing to compare; give the directory of a \
             cluster or of a run, or the directories of several servers",
            parent.display(),
            server_dirs.len()
        )));
    }
    Ok(server_dirs)
}

/// Reads the log in a server's directory.
pub(super) fn read(dir: &Path) -> Result<ReadOnlyLog, Failure> {
    let dir = log_dir(dir)?;
    let failed =
        |error: &dyn std::fmt::Display| Failure::Cluster(format!("{}: {error}", dir.display()));
    let disk = RealDisk::read_only(&dir).map_err(|error| failed(&error))?;
    Log::read_only(Arc::new(disk))
        .map_err(|error| failed(&error))?
        .ok_or_else(|| failed(&"the log is empty"))
}

/// Compares the logs slot by slot.
pub(super) fn compare(logs: &[ReadOnlyLog]) -> Result<LogComparison, Failure> {
    let unreadable = |error: LogError| Failure::Cluster(error.to_string());
    let chosen = |log: &ReadOnlyLog| log.history.chosen();
    let shortest = logs.iter().map(chosen).min().unwrap_or(Slot(0));
    let (first, others) = logs.split_first().expect("a cluster has servers");
    let mut last_seq: BTreeMap<ClientId, u64> = BTreeMap::new();
    let mut comparison = LogComparison {
        upto: Slot(0),
        messages: 0,
        difference: None,
    };
    while comparison.upto < shortest && comparison.difference.is_none() {
        let from = comparison.upto.next();
        let mut values = first.history.read(from, CHUNK_BYTES).map_err(unreadable)?;
        values.truncate((shortest.0 - comparison.upto.0) as usize);
        for other in others {
            let theirs = other.history.read(from, CHUNK_BYTES).map_err(unreadable)?;
            // Slots beyond the end of a shorter chunk are compared in the next round.
            values.truncate(theirs.len());
            let index = values.iter().zip(&theirs).position(|(a, b)| a != b);
            if let Some(index) = index {
                comparison.difference = Some(Divergence {
                    slot: Slot(from.0 + index as u64),
                    values: [
                        (first.identity.server, values[index].clone()),
                        (other.identity.server, theirs[index].clone()),
                    ],
                });
                values.truncate(index);
            }
        }
        for command in values.iter().flat_map(Value::commands) {
            let last = last_seq.entry(command.client).or_default();
            if command.seq > *last {
                *last = command.seq;
                comparison.messages += 1;
            }
        }
        comparison.upto = Slot(comparison.upto.0 + values.len() as u64);
    }
    Ok(comparison)
}

impl std::fmt::Display for Divergence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "DIFFERENT values in slot {}:", self.slot)?;
        for (server, value) in &self.values {
            write!(f, "\n  {server} holds {}", describe_value(value))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_node::value::Command;
    use paxosctl_node::wal::{Identity, MemoryDisk, Record};

    use super::*;

    fn log(server: u16, texts: &[&str]) -> ReadOnlyLog {
        let disk = MemoryDisk::new();
        let identity = Identity {
            cluster: 1,
            server: ServerId(server),
            servers: 3,
        };
        let mut opened = Log::open(Arc::new(disk.clone()), identity, 7).unwrap();
        for (text, slot) in texts.iter().zip(1..) {
            let command = Command {
                client: ClientId(5),
                seq: slot,
                name: "ann".into(),
                at_ms: 0,
                text: (*text).into(),
            };
            let slot = Slot(slot);
            let value = Value::batch(vec![command]);
            let records = [
                Record::Learned { slot, value },
                Record::Chosen { upto: slot },
            ];
            opened.writer.commit(&records).unwrap();
        }
        Log::read_only(Arc::new(disk)).unwrap().unwrap()
    }

    #[test]
    fn shorter_log_is_not_a_divergence() {
        let comparison = compare(&[log(1, &["a", "b", "c"]), log(2, &["a", "b"])]).unwrap();
        assert_eq!((comparison.upto, comparison.messages), (Slot(2), 2));
        assert!(comparison.difference.is_none());
    }

    #[test]
    fn first_divergent_slot_is_reported() {
        let logs = [
            log(1, &["a", "b", "c"]),
            log(2, &["a", "b", "x"]),
            log(3, &["a", "y", "c"]),
        ];
        let comparison = compare(&logs).unwrap();
        assert_eq!((comparison.upto, comparison.messages), (Slot(1), 1));
        let text = comparison.difference.unwrap().to_string();
        assert!(
            text.starts_with("DIFFERENT values in slot 2:\n  s1 holds "),
            "{text}"
        );
        assert!(text.ends_with("\"ann\": \"y\""), "{text}");
    }
}
