//! Applies the rules that only the FUSE file system supports: each [`IoFault`], and faults of a sync of the whole disk.

use std::io;
use std::path::{Path, PathBuf};

use rand::RngExt;

use super::{ActiveDiskFaults, DiskRule, EIO, HANG_TIME, Hold, HostFault, IoFault, State};

impl ActiveDiskFaults {
    /// Whether a rule with this fault is in force for the file.
    pub fn has_rule(&self, fault: HostFault, file: Option<&Path>) -> bool {
        let is_match = |rule: &DiskRule| rule.fault == fault && rule.applies_to(file);
        self.lock().rules.iter().any(is_match)
    }

    /// Whether a rule fails the reads of any file.
    pub fn fails_reads(&self) -> bool {
        let is_match = |rule: &DiskRule| rule.io_fault() == Some(IoFault::ReadError);
        self.lock().rules.iter().any(is_match)
    }

    /// Checks whether the file can be read.
    ///
    /// # Errors
    /// `EIO`, if a rule fails the read.
    pub fn check_read(&self, file: Option<&Path>) -> io::Result<()> {
        let state = self.lock();
        let rules = state.rules.iter().filter(|rule| rule.applies_to(file));
        let rules = rules.filter(|rule| rule.io_fault() == Some(IoFault::ReadError));
        let hits = rules.map(|rule| (rule.id.clone(), rule.fault)).collect();
        drop(state);
        self.fail_if_hit(hits, "a read failed")
    }

    /// Checks whether the file can be written.
    ///
    /// # Errors
    /// `EIO`, if a rule fails the write.
    pub fn check_write(&self, file: Option<&Path>) -> io::Result<()> {
        let mut hits = Vec::new();
        let mut state = self.lock();
        let State { rules, rng, .. } = &mut *state;
        for rule in rules.iter().filter(|rule| rule.applies_to(file)) {
            if let Some(IoFault::WriteError { probability_ppm }) = rule.io_fault()
                && rng.random_ratio(probability_ppm, 1_000_000)
            {
                hits.push((rule.id.clone(), rule.fault));
            }
        }
        drop(state);
        self.fail_if_hit(hits, "a write failed")
    }

    fn fail_if_hit(&self, hits: Vec<(String, HostFault)>, message: &str) -> io::Result<()> {
        if hits.is_empty() {
            return Ok(());
        }
        for (id, fault) in hits {
            self.record_hit(&id, fault, message.to_owned(), false);
        }
        Err(io::Error::from_raw_os_error(EIO))
    }

    /// Holds a write until the rules that now hang the file are removed.
    pub fn hang_write(&self, file: Option<&Path>) {
        let (mut hits, mut hold) = (Vec::new(), Hold::default());
        for rule in &self.lock().rules {
            if rule.io_fault() == Some(IoFault::Hang) && rule.applies_to(file) {
                hold.add_share(&rule.token, HANG_TIME);
                hits.push((rule.id.clone(), rule.fault));
            }
        }
        for (id, fault) in hits {
            self.record_hit(&id, fault, "a write hung".to_owned(), false);
        }
        self.wait(hold);
    }

    /// Delays or fails a sync of the whole disk. A rule for some files applies if one of them is among `unsynced_files`.
    ///
    /// # Errors
    /// `EIO`, if `may_fail` is set and a rule fails the sync.
    pub fn sync_all(&self, unsynced_files: &[PathBuf], may_fail: bool) -> io::Result<()> {
        self.apply_to_sync(|rule| {
            let mut files = unsynced_files.iter();
            (may_fail || rule.fault != HostFault::FailSync)
                && (rule.files.is_none() || files.any(|file| rule.applies_to(Some(file))))
        })
    }
}
