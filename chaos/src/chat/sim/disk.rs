//! A server's disk in virtual time: an fsync makes data durable only after its simulated latency has passed.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use paxosctl_faults::Hold;
use paxosctl_faults::host::{ActiveDiskFaults, DiskHooks, FaultHit};
use paxosctl_node::host_faults::FaultyDisk;
use paxosctl_node::wal::{
    Disk, DiskError, DiskOperation, Log, LogDirectory, MemoryDisk, Record, Unsynced,
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::recovery_oracle::RecoveryOracle;
use crate::fault::UnsyncedPolicy;
use crate::under_test::LostData;

/// A disk whose fsyncs can be deferred. Clones are handles to the same disk.
#[derive(Debug, Clone, Default)]
pub(super) struct SimDisk {
    pub memory: MemoryDisk,
    state: Arc<Mutex<SimDiskState>>,
}

#[derive(Debug, Default)]
struct SimDiskState {
    /// Whether fsyncs are deferred until [`SimDisk::complete_syncs`].
    deferring: bool,
    deferred: VecDeque<DeferredSync>,
    /// Number of fsyncs requested since [`SimDisk::defer_syncs`].
    syncs: u32,
    /// The process was killed in the middle of a call, so all further writes fail.
    dead: bool,
    /// Disk contents just before the last power loss.
    before_power_loss: Option<MemoryDisk>,
    /// Reference model of what recovery must return.
    oracle: RecoveryOracle,
}

#[derive(Debug)]
enum DeferredSync {
    File(String),
    Directory,
}

impl SimDisk {
    /// From now on fsyncs return immediately, but take effect only at [`SimDisk::complete_syncs`].
    pub fn defer_syncs(&self) {
        let mut state = self.lock();
        state.deferring = true;
        state.syncs = 0;
    }

    /// Records a write, durable or not. Returns the number of fsyncs requested since deferring began.
    pub fn record_write(&self, records: Vec<Record>) -> u32 {
        let mut state = self.lock();
        state.oracle.record_write(records);
        state.syncs
    }

    /// Executes the deferred fsyncs and stops deferring. If the write `succeeded`, marks all writes durable and returns
    /// the number that were durable before.
    pub fn complete_syncs(&self, succeeded: bool) -> Option<usize> {
        let mut state = self.lock();
        state.deferring = false;
        self.run_deferred(&mut state);
        succeeded.then(|| state.oracle.mark_durable())
    }

    /// Discards the deferred fsyncs, as a lying disk would.
    pub fn drop_syncs(&self) {
        let mut state = self.lock();
        state.deferring = false;
        state.deferred.clear();
    }

    /// An independent copy of the current contents.
    pub fn copy(&self) -> SimDisk {
        SimDisk::from_parts(
            self.memory.fork(),
            self.with_oracle(|oracle| oracle.clone()),
        )
    }

    fn from_parts(memory: MemoryDisk, oracle: RecoveryOracle) -> SimDisk {
        let state = SimDiskState {
            oracle,
            ..SimDiskState::default()
        };
        SimDisk {
            memory,
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Runs a closure on the recovery oracle.
    pub fn with_oracle<T>(&self, f: impl FnOnce(&mut RecoveryOracle) -> T) -> T {
        f(&mut self.lock().oracle)
    }

    fn run_deferred(&self, state: &mut SimDiskState) {
        for deferred_sync in state.deferred.drain(..) {
            // The file existed when the fsync was requested.
            let _ = match deferred_sync {
                DeferredSync::File(file) => self.memory.sync(&file),
                DeferredSync::Directory => self.memory.sync_dir(),
            };
        }
    }

    /// Handles the death of the writing process. After a power loss, only synced data is guaranteed to survive.
    pub fn crash(&self, power: Power, rng: &mut ChaCha8Rng) {
        let mut state = self.lock();
        state.deferring = false;
        state.deferred.clear();
        state.dead = false;
        state.before_power_loss = None;
        match power {
            Power::Stays => self.memory.restart(),
            Power::Fails => {
                state.before_power_loss = Some(self.memory.fork());
                let probability: f64 = [0.0, 0.5, 0.9][rng.random_range(0..3)];
                self.crash_keeping(probability, rng.random());
            }
        }
    }

    /// Simulates a power loss in which unsynced data survives with this probability.
    fn crash_keeping(&self, probability: f64, seed: u64) {
        let crash = |disk: &MemoryDisk| {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            disk.crash_keeping(&mut |_: Unsynced<'_>| rng.random_bool(probability));
        };
        let torn = self.memory.fork();
        crash(&torn);
        // A torn write that looks like a single changed byte is rightly reported as corruption. That is too unlikely to
        // fail a run over, so drop all unsynced data instead.
        match Log::read_only(Arc::new(torn)) {
            Ok(_) => crash(&self.memory),
            Err(_) => self.memory.crash(),
        }
    }

    fn lose_power(&self, keep: UnsyncedPolicy, seed: u64) -> LostData {
        let before = self.memory.fork();
        match keep {
            UnsyncedPolicy::None => self.memory.crash(),
            UnsyncedPolicy::Any => self.crash_keeping(0.5, seed),
            UnsyncedPolicy::Prefix => {
                let mut all = 0;
                self.memory.fork().crash_keeping(&mut |_| {
                    all += 1;
                    true
                });
                let mut left = ChaCha8Rng::seed_from_u64(seed).random_range(0..=all);
                self.memory.crash_keeping(&mut |_| {
                    let is_kept = left > 0;
                    left -= u32::from(is_kept);
                    is_kept
                });
            }
        }
        let mut lost = LostData::default();
        for file in before.list().unwrap_or_default() {
            let (old, new) = (before.contents(&file), self.memory.contents(&file));
            let is_gone = |(at, byte): (usize, &u8)| new.get(at) != Some(byte);
            let bytes = old.iter().enumerate().filter(|&byte| is_gone(byte)).count();
            if bytes > 0 {
                lost.bytes += bytes as u64;
                lost.files.push(file);
            }
        }
        lost
    }

    fn lock(&self) -> MutexGuard<'_, SimDiskState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the disk for a write, after executing the deferred fsyncs that precede it.
    fn before_write(&self, operation: DiskOperation, file: &str) -> Result<&MemoryDisk, DiskError> {
        let mut state = self.lock();
        if state.dead {
            let error = io::Error::from(io::ErrorKind::BrokenPipe);
            return Err(DiskError::new(operation, file, &error));
        }
        if !state.deferred.is_empty() {
            self.run_deferred(&mut state);
        }
        Ok(&self.memory)
    }

    /// Marks the writing process as killed, so that it changes nothing more.
    pub fn kill(&self) {
        self.lock().dead = true;
    }

    fn sync_or_defer(
        &self,
        deferred_sync: DeferredSync,
        sync: impl FnOnce(&MemoryDisk) -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        let mut state = self.lock();
        state.syncs += 1;
        if state.deferring {
            state.deferred.push_back(deferred_sync);
            return Ok(());
        }
        sync(&self.memory)
    }
}

/// Whether the host keeps its power when a process exits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Power {
    /// All writes survive, synced or not.
    Stays,
    Fails,
}

impl Disk for SimDisk {
    fn place(&self) -> String {
        "log".into()
    }

    fn list(&self) -> Result<Vec<String>, DiskError> {
        self.memory.list()
    }

    fn length(&self, file: &str) -> Result<u64, DiskError> {
        self.memory.length(file)
    }

    fn read_at(&self, file: &str, offset: u64, bytes: &mut [u8]) -> Result<(), DiskError> {
        self.memory.read_at(file, offset, bytes)
    }

    fn read(&self, file: &str) -> Result<Vec<u8>, DiskError> {
        self.memory.read(file)
    }

    fn create(&self, file: &str) -> Result<(), DiskError> {
        self.before_write(DiskOperation::Create, file)?.create(file)
    }

    fn write_at(&self, file: &str, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let disk = self.before_write(DiskOperation::Write, file)?;
        disk.write_at(file, offset, bytes)
    }

    fn extend(&self, file: &str, length: u64) -> Result<(), DiskError> {
        self.before_write(DiskOperation::Extend, file)?
            .extend(file, length)
    }

    fn rename(&self, file: &str, to: &str) -> Result<(), DiskError> {
        self.before_write(DiskOperation::Rename, file)?
            .rename(file, to)
    }

    fn sync(&self, file: &str) -> Result<(), DiskError> {
        self.sync_or_defer(DeferredSync::File(file.to_owned()), |memory| {
            memory.sync(file)
        })
    }

    fn sync_dir(&self) -> Result<(), DiskError> {
        self.sync_or_defer(DeferredSync::Directory, MemoryDisk::sync_dir)
    }

    fn truncate(&self, file: &str, length: u64) -> Result<(), DiskError> {
        self.before_write(DiskOperation::Truncate, file)?
            .truncate(file, length)
    }

    fn remove(&self, file: &str) -> Result<(), DiskError> {
        self.before_write(DiskOperation::Remove, file)?.remove(file)
    }
}

/// Accumulates the effects of disk faults until the simulation collects them.
#[derive(Debug)]
pub(super) struct DiskFaultLog {
    /// The disk that holds the server's WAL.
    disk: SimDisk,
    state: Mutex<(Hold, Vec<FaultHit>)>,
}

impl DiskFaultLog {
    pub fn new(disk: SimDisk) -> DiskFaultLog {
        DiskFaultLog {
            disk,
            state: Mutex::default(),
        }
    }

    /// Takes the stall time and the fault hits accumulated since the last call.
    pub fn take(&self) -> (Hold, Vec<FaultHit>) {
        std::mem::take(&mut *self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl DiskHooks for DiskFaultLog {
    fn hold(&self, hold: Hold) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.0 = std::mem::take(&mut state.0) + hold;
    }

    fn sync_failed(&self, file: &str) {
        self.disk.memory.fail_next_sync();
        let _ = self.disk.memory.sync(file);
    }

    fn strike(&self, strike: FaultHit) {
        if strike.kills {
            self.disk.kill();
        }
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.1.push(strike);
    }
}

/// A server's directory: its WAL, and the WALs that were set aside.
#[derive(Debug, Default)]
pub(super) struct Directory {
    pub log: Mutex<SimDisk>,
    pub set_aside: Mutex<Vec<SimDisk>>,
}

impl Directory {
    pub fn log(&self) -> SimDisk {
        self.log
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Deletes the WAL.
    pub fn wipe(&self) {
        *self.log.lock().unwrap_or_else(PoisonError::into_inner) = SimDisk::default();
    }

    /// Deletes the WALs that were set aside.
    pub fn clear_damaged(&self) {
        let mut damaged = self
            .set_aside
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        damaged.clear();
    }

    /// Simulates a power loss at the moment when the stopped server exited.
    pub fn lose_power(&self, keep: UnsyncedPolicy, seed: u64) -> LostData {
        let log = self.log();
        let before = log.lock().before_power_loss.take();
        if let Some(memory) = before {
            self.roll_back(SimDisk::from_parts(
                memory,
                log.with_oracle(|oracle| oracle.clone()),
            ));
        }
        self.log().lose_power(keep, seed)
    }

    /// Replaces the WAL with a snapshot.
    pub fn roll_back(&self, copy: SimDisk) {
        *self.log.lock().unwrap_or_else(PoisonError::into_inner) = copy;
    }

    /// The WALs that were set aside, oldest first.
    pub fn damaged(&self) -> Vec<SimDisk> {
        self.set_aside
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

/// A directory as a server process sees it, with disk faults applied.
pub(super) struct FaultyDirectory<'a> {
    pub directory: &'a Directory,
    pub faults: Arc<ActiveDiskFaults>,
}

impl LogDirectory for FaultyDirectory<'_> {
    fn open(&self) -> Result<Arc<dyn Disk>, DiskError> {
        Ok(Arc::new(FaultyDisk::new(
            self.directory.log(),
            self.faults.clone(),
        )))
    }

    fn set_aside(&self) -> Result<String, DiskError> {
        let mut damaged = (self.directory.set_aside.lock()).unwrap_or_else(PoisonError::into_inner);
        damaged.push(self.directory.log());
        self.directory.wipe();
        Ok(format!("log.damaged-{}", damaged.len()))
    }

    fn has_damaged(&self) -> Result<bool, DiskError> {
        Ok(!self.directory.damaged().is_empty())
    }
}
