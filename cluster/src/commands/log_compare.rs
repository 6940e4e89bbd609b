//! `log compare`: checks that the servers' WALs hold the same chosen values.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use paxosctl_faults::ServerId;
use paxosctl_node::ids::{ClientId, Slot};
use paxosctl_node::io::RealDisk;
use paxosctl_node::value::Value;
use paxosctl_node::wal::{Log, LogError, ReadOnlyLog};

use super::log_dump::{describe_value, log_dir};
use crate::exit::{Exit, Failure};
use crate::output::print;

/// Bytes of a log compared at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// The slots in which several logs agree, and their first divergence.
pub(super) struct LogComparison {
    /// End of the prefix in which each slot is chosen in at least two logs, and the same in all that have it.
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
    print(&match (upto, &comparison.difference) {
        (Slot(0), None) => "nothing was compared: no slot is chosen in two logs\n".to_owned(),
        _ => format!("identical up to slot {upto}; messages: {messages}\n"),
    })?;
    let Some(difference) = comparison.difference else {
        for log in &logs {
            let (server, chosen) = (log.identity.server, log.history.chosen());
            if chosen < upto {
                print(&format!("{server} was compared only up to slot {chosen}\n"))?;
            } else if chosen > upto {
                print(&format!(
                    "only {server} has chosen slots after {upto}, so they were not compared\n"
                ))?;
            }
        }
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
    let (mut server_dirs, others): (Vec<PathBuf>, Vec<PathBuf>) = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .partition(|dir| log_dir(dir).is_ok());
    let names = others.iter().filter_map(|dir| dir.file_name()?.to_str());
    for server in BTreeSet::from_iter(names.filter_map(|name| name.parse::<ServerId>().ok())) {
        print(&format!("{server}: no log\n"))?;
    }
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

/// Compares every slot that at least two of the logs have chosen.
pub(super) fn compare(logs: &[ReadOnlyLog]) -> Result<LogComparison, Failure> {
    let unreadable = |error: LogError| Failure::Cluster(error.to_string());
    let mut last_seq: BTreeMap<ClientId, u64> = BTreeMap::new();
    let mut comparison = LogComparison {
        upto: Slot(0),
        messages: 0,
        difference: None,
    };
    while comparison.difference.is_none() {
        let from = comparison.upto.next();
        let mut chunks = Vec::new();
        for log in logs.iter().filter(|log| log.history.chosen() >= from) {
            let values = log.history.read(from, CHUNK_BYTES).map_err(unreadable)?;
            chunks.push((log.identity.server, values));
        }
        // Slots beyond the end of the shortest chunk are compared in the next round.
        let length = chunks.iter().map(|(_, values)| values.len()).min();
        let (Some(length), [(first, values), _, ..]) = (length, chunks.as_slice()) else {
            break;
        };
        let mut values = &values[..length];
        for (other, theirs) in &chunks[1..] {
            if let Some(index) = values.iter().zip(theirs).position(|(a, b)| a != b) {
                comparison.difference = Some(Divergence {
                    slot: Slot(from.0 + index as u64),
                    values: [
                        (*first, values[index].clone()),
                        (*other, theirs[index].clone()),
                    ],
                });
                values = &values[..index];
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

    /// Compares all triples of logs with up to three slots and two values against the definition.
    #[test]
    fn every_slot_that_two_logs_have_chosen_is_compared() {
        let contents: Vec<Vec<&str>> = (0..=3)
            .flat_map(|length| (0..1 << length).map(move |bits: usize| (length, bits)))
            .map(|(length, bits)| {
                Vec::from_iter((0..length).map(|slot| ["a", "b"][bits >> slot & 1]))
            })
            .collect();
        let count = contents.len();
        for number in 0..count.pow(3) {
            let texts = [1, count, count * count].map(|place| &contents[number / place % count]);
            let in_slot =
                |index: usize| Vec::from_iter(texts.iter().filter_map(|texts| texts.get(index)));
            let differs =
                (0..3).find(|index| in_slot(*index).windows(2).any(|pair| pair[0] != pair[1]));
            let shared = (0..3).filter(|index| in_slot(*index).len() > 1).count();
            let comparison =
                compare(&[log(1, texts[0]), log(2, texts[1]), log(3, texts[2])]).unwrap();
            let slot = comparison.difference.map(|difference| difference.slot.0);
            assert_eq!(slot, differs.map(|index| index as u64 + 1), "{texts:?}");
            assert_eq!(
                comparison.upto.0,
                differs.unwrap_or(shared) as u64,
                "{texts:?}"
            );
        }
    }

    #[test]
    fn logs_are_compared_beyond_one_chunk_and_the_end_of_a_third() {
        let text = "x".repeat(Command::MAX_TEXT_BYTES);
        let same = vec![text.as_str(); 2 * CHUNK_BYTES / text.len()];
        let ending = |last| [&same[..], &[last]].concat();
        let logs = [
            log(1, &same[..3]),
            log(2, &ending("a")),
            log(3, &ending("b")),
        ];
        let difference = compare(&logs).unwrap().difference.unwrap();
        assert_eq!(difference.slot.0, same.len() as u64 + 1);
        assert_eq!(difference.values.map(|(server, _)| server.0), [2, 3]);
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
