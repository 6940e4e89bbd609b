//! Opens the WAL in a server's directory, setting a corrupt WAL aside if allowed.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::machine::HostFaultInjector;
use super::reporter::Reporter;
use super::unsynced::UndoLoggedDisk;
use super::{NodeError, OnDamage, ServerConfig};
use crate::wal::{
    Disk, DiskError, DiskOperation, Identity, LogDirectory, LogLimits, OpenedLog, SetAsideLog,
    open_or_set_aside,
};

/// Subdirectory that holds the WAL.
const LOG_DIR: &str = "log";
/// Name prefix of a WAL that was set aside. A number follows.
const DAMAGED_PREFIX: &str = "log.damaged-";

struct ServerDir<'a> {
    config: &'a ServerConfig,
    machine: &'a HostFaultInjector,
}

impl LogDirectory for ServerDir<'_> {
    fn open(&self) -> Result<Arc<dyn Disk>, DiskError> {
        let dir = &self.config.dir;
        let disk = UndoLoggedDisk::open(dir, &dir.join(LOG_DIR))?;
        Ok(Arc::new(self.machine.disk(disk)))
    }

    fn set_aside(&self) -> Result<String, DiskError> {
        set_log_aside(&self.config.dir, DAMAGED_PREFIX).map(|to| to.display().to_string())
    }

    fn has_damaged(&self) -> Result<bool, DiskError> {
        Ok(!damaged_logs(&self.config.dir)?.is_empty())
    }
}

/// Opens the log; see [`open_or_set_aside`].
pub fn open_log(
    config: &ServerConfig,
    machine: &HostFaultInjector,
    reporter: Reporter,
) -> Result<OpenedLog, NodeError> {
    let identity = Identity {
        cluster: config.cluster.id,
        server: config.server,
        servers: config.servers,
    };
    let dir = ServerDir { config, machine };
    let mut report = |set_aside: SetAsideLog| {
        reporter.log(&set_aside);
        reporter.event(set_aside.event());
    };
    let opened = open_or_set_aside(
        &dir,
        identity,
        LogLimits::default(),
        config.on_damage == OnDamage::Repair && config.places.list().can_restore(config.server),
        &mut rand::random,
        &mut report,
    )?;
    Ok(opened)
}

/// Durably renames the WAL in a server's directory to `prefix` and the next free number. A crash in between leaves the
/// log as it was, or none.
///
/// # Errors
/// There is no log, or the directory cannot be read or changed.
pub fn set_log_aside(dir: &Path, prefix: &str) -> Result<PathBuf, DiskError> {
    let from = dir.join(LOG_DIR);
    let failed = |error: &io::Error| {
        DiskError::new(DiskOperation::SetAside, from.display().to_string(), error)
    };
    let number = numbered_suffixes(dir, prefix)?
        .into_iter()
        .max()
        .unwrap_or(0)
        + 1;
    let to = dir.join(format!("{prefix}{number}"));
    fs::rename(&from, &to)
        .and_then(|()| File::open(dir)?.sync_all())
        .map_err(|error| failed(&error))?;
    Ok(to)
}

/// Returns the numbers of the corrupt WALs that were set aside. An unreadable directory must be an error rather than an
/// empty list, or the server would vote.
fn damaged_logs(dir: &Path) -> Result<Vec<u32>, DiskError> {
    numbered_suffixes(dir, DAMAGED_PREFIX)
}

fn numbered_suffixes(dir: &Path, prefix: &str) -> Result<Vec<u32>, DiskError> {
    let failed =
        |error: &io::Error| DiskError::new(DiskOperation::List, dir.display().to_string(), error);
    let mut numbers = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| failed(&error))? {
        let name = entry.map_err(|error| failed(&error))?.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix(prefix));
        numbers.extend(number.and_then(|number| number.parse::<u32>().ok()));
    }
    Ok(numbers)
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::thread;

    use super::*;
    use crate::ids::{Ballot, ServerId};
    use crate::wal::{LogError, Record};
    use crate::wire::ClusterKey;

    fn config(dir: &Path, on_damage: OnDamage) -> ServerConfig {
        ServerConfig {
            cluster: ClusterKey::without_secret(9),
            server: ServerId(1),
            servers: 3,
            places: (1..=3)
                .map(|id| (ServerId(id), ([127, 0, 0, 1], id).into()))
                .collect::<crate::io::ServerAddresses>()
                .into(),
            balancer: ([127, 0, 0, 1], 2).into(),
            dir: dir.to_owned(),
            first_leader: None,
            seed: 1,
            mode: None,
            on_damage,
        }
    }

    fn open(config: &ServerConfig) -> Result<OpenedLog, NodeError> {
        let machine = HostFaultInjector::load("s1", &config.dir, Reporter);
        open_log(config, &machine, Reporter)
    }

    /// Writes a WAL with one promise and corrupts a byte of it. Returns its incarnation.
    fn damaged(dir: &Path) -> u64 {
        let mut opened = open(&config(dir, OnDamage::Stop)).unwrap();
        let ballot = Ballot::new(7, ServerId(1));
        opened
            .writer
            .commit(&[Record::Promised { ballot }])
            .unwrap();
        let file = dir.join("log/00000001.log");
        let mut bytes = fs::read(&file).unwrap();
        // In the payload of the first commit batch.
        bytes[48 + 28] ^= 0x10;
        fs::write(&file, bytes).unwrap();
        opened.recovered.incarnation
    }

    #[test]
    fn damaged_log_is_set_aside_and_replaced_by_an_empty_one() {
        let dir = tempfile::tempdir().unwrap();
        for number in 1..=2 {
            let old = damaged(dir.path());
            let changed = fs::read(dir.path().join("log/00000001.log")).unwrap();
            let opened = open(&config(dir.path(), OnDamage::Repair)).unwrap();
            assert_ne!(opened.recovered.incarnation, old);
            assert_eq!(opened.recovered.promised, Ballot::ZERO);
            assert!(!opened.recovered.formed && opened.recovered.lost);
            let set_aside = dir
                .path()
                .join(format!("log.damaged-{number}/00000001.log"));
            assert_eq!(fs::read(set_aside).unwrap(), changed);
            drop(opened);
            // The loss is remembered across restarts.
            let again = open(&config(dir.path(), OnDamage::Repair)).unwrap();
            assert!(again.recovered.lost);
        }
    }

    /// Of two processes started concurrently, one gets the WAL. The other must not also set aside the new WAL that the
    /// first is using.
    #[test]
    fn only_one_of_two_concurrent_processes_sets_the_log_aside() {
        for _ in 0..100 {
            let dir = tempfile::tempdir().unwrap();
            damaged(dir.path());
            let both = Barrier::new(2);
            let begin = || {
                both.wait();
                let opened = open(&config(dir.path(), OnDamage::Repair));
                // Neither releases the WAL before both have tried.
                both.wait();
                opened.map(|opened| opened.recovered.lost)
            };
            let results = thread::scope(|scope| {
                let other = scope.spawn(begin);
                [begin(), other.join().unwrap()]
            });
            let opened = results.iter().filter(|result| matches!(result, Ok(true)));
            assert_eq!(opened.count(), 1, "{results:?}");
            assert_eq!(damaged_logs(dir.path()).unwrap(), [1]);
        }
    }

    #[test]
    fn repair_resumes_after_a_crash_following_the_rename() {
        let dir = tempfile::tempdir().unwrap();
        damaged(dir.path());
        set_log_aside(dir.path(), DAMAGED_PREFIX).unwrap();
        assert!(
            open(&config(dir.path(), OnDamage::Stop))
                .unwrap()
                .recovered
                .lost
        );
    }

    #[test]
    fn unreadable_directory_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        assert!(damaged_logs(dir.path()).unwrap().is_empty());
        let error = damaged_logs(&dir.path().join("away")).unwrap_err();
        assert_eq!(error.kind, io::ErrorKind::NotFound);
    }

    #[test]
    fn single_server_stops_instead_of_repairing() {
        let dir = tempfile::tempdir().unwrap();
        let mut alone = config(dir.path(), OnDamage::Repair);
        alone.servers = 1;
        alone.places.addresses.retain(|server, _| server.0 == 1);
        drop(open(&alone).unwrap());
        let file = dir.path().join("log/00000001.log");
        let mut bytes = fs::read(&file).unwrap();
        bytes[20] ^= 1;
        fs::write(&file, bytes).unwrap();
        assert!(matches!(
            open(&alone),
            Err(NodeError::Log(LogError::Damaged { .. }))
        ));
    }

    #[test]
    fn stop_policy_leaves_the_directory_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        damaged(dir.path());
        let refused = open(&config(dir.path(), OnDamage::Stop));
        let error = refused.map(|_| ()).unwrap_err().to_string();
        assert!(
            error.contains("log/00000001.log, byte 48: the checksum of group 1"),
            "{error}"
        );
        let names: Vec<_> = fs::read_dir(dir.path()).unwrap().collect();
        assert_eq!(names.len(), 1);
    }
}
