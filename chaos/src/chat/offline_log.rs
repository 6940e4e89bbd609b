//! Offline reading of a stopped server's WAL.

use std::sync::Arc;

use paxosctl_node::ids::{Ballot, Slot};
use paxosctl_node::value::Value;
use paxosctl_node::wal::{Disk, History, Log, LogError, SharedValues};

use super::check::DiskLog;
use crate::under_test::{LogSource, ReplicaLog};

/// Reads the WAL on a disk that no process is writing. Returns `None` if there is no WAL.
///
/// # Errors
/// The reason that the WAL cannot be read.
pub fn read_disk(disk: Arc<dyn Disk>) -> Result<Option<DiskLog>, String> {
    read_with(disk, |history| history.read(Slot(1), usize::MAX))
}

/// Like [`read_disk`], but shares equal values between several disks.
pub(super) fn read_disk_shared(
    disk: Arc<dyn Disk>,
    shared: &mut SharedValues,
) -> Result<Option<DiskLog>, String> {
    read_with(disk, |history| history.read_shared(shared))
}

fn read_with(
    disk: Arc<dyn Disk>,
    read: impl FnOnce(&History) -> Result<Vec<Value>, LogError>,
) -> Result<Option<DiskLog>, String> {
    let log = Log::read_only(disk).map_err(|error| error.to_string())?;
    let Some(log) = log else {
        return Ok(None);
    };
    let chosen = log.history.chosen();
    let values = read(&log.history).map_err(|error| error.to_string())?;
    let accepted = log.recovered.accepted.last();
    Ok(Some(DiskLog {
        last: accepted.map_or(chosen, |&(slot, _, _)| slot),
        promised: log.recovered.promised,
        log: ReplicaLog {
            chosen,
            source: LogSource::Disk,
            values,
        },
    }))
}

/// Shortens the last file's written length by the torn tail, if any. That batch was never durable, and recovery
/// truncates it whatever it contains.
pub fn durable(mut files: Vec<(String, u64)>, disk: Arc<dyn Disk>) -> Vec<(String, u64)> {
    if let Ok(Some(log)) = Log::read_only(disk)
        && let Some((_, written)) = files.last_mut()
    {
        *written = written.saturating_sub(log.recovered.cut_bytes);
    }
    files
}

impl DiskLog {
    /// Converts the result of [`read_disk`]. A missing WAL gives an empty log.
    pub fn from_read(read: Result<Option<DiskLog>, String>) -> DiskLog {
        match read {
            Ok(log) => log.unwrap_or_else(DiskLog::empty),
            Err(reason) => DiskLog::unreadable(reason),
        }
    }

    /// The disk of a server that never wrote anything.
    fn empty() -> DiskLog {
        DiskLog {
            log: ReplicaLog {
                source: LogSource::Disk,
                values: Vec::new(),
                chosen: Slot(0),
            },
            last: Slot(0),
            promised: Ballot::ZERO,
        }
    }

    /// A disk that cannot be read.
    fn unreadable(reason: String) -> DiskLog {
        DiskLog {
            log: ReplicaLog::unreadable(reason),
            ..DiskLog::empty()
        }
    }
}

impl ReplicaLog {
    /// The chosen log of a stopped server that had a WAL at `location` when it ran.
    pub fn from_dead_server(read: Result<Option<DiskLog>, String>, location: &str) -> ReplicaLog {
        match read {
            Ok(Some(log)) => log.log,
            Ok(None) => ReplicaLog::unreadable(format!("{location} contains no log")),
            Err(reason) => ReplicaLog::unreadable(reason),
        }
    }

    /// A log that cannot be read.
    pub fn unreadable(reason: String) -> ReplicaLog {
        ReplicaLog {
            source: LogSource::Unreadable { reason },
            values: Vec::new(),
            chosen: Slot(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_faults::ServerId;
    use paxosctl_node::wal::{Identity, MemoryDisk, Record};

    use super::*;

    #[test]
    fn torn_batch_is_not_durable() {
        let disk = MemoryDisk::default();
        let identity = Identity {
            cluster: 1,
            server: ServerId(1),
            servers: 3,
        };
        let opened = Log::open(Arc::new(disk.clone()), identity, 5);
        let mut writer = opened.expect("a new log").writer;
        let file = "00000001.log";
        let mut ends = Vec::new();
        for round in 1..=2 {
            let ballot = Ballot::new(round, ServerId(1));
            let promised = Record::Promised { ballot };
            writer.commit(&[promised]).expect("a promise");
            ends.push(crate::under_test::written_bytes(&disk.contents(file)));
        }
        let files = |written| vec![(file.to_owned(), written)];
        let whole = durable(files(ends[1]), Arc::new(disk.clone()));
        assert_eq!(whole, files(ends[1]));
        let half = ends[1] - 5;
        disk.truncate(file, half).expect("shorter");
        let intact = durable(files(half), Arc::new(disk));
        // The first batch may end with zeros.
        assert!((ends[0]..ends[0] + 8).contains(&intact[0].1), "{intact:?}");
    }
}
