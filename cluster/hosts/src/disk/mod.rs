//! A FUSE file system that simulates power loss and disk faults.
//!
//! A host's directory is mounted on this file system. Every request passes through to the backing directory, which is
//! therefore always complete and up to date. [`durability`] tracks what a real disk would still have after a power loss,
//! and an undo log can revert the rest.
//!
//! Every request is executed in the backing directory before the response is sent, and nothing is buffered in memory.
//! If this process is killed, only the knowledge of what could have been lost is gone.

pub(crate) mod append_only;
mod copy;
mod damage;
mod data_ops;
mod diff;
mod dir_ops;
mod durability;
mod evictor;
mod filesystem;
mod fsync_scope;
mod fuse_loop;
mod fuse_protocol;
mod global_sync;
mod inodes;
mod io_faults;
mod loss;
#[cfg(test)]
mod model;
mod observer;
mod recording;
mod simulated;
mod snapshot;
mod sync_writes;
mod syncs;
mod undo_log;
mod writeback_age;
mod xattr;

use std::fmt;
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

pub use copy::copy_as_own;
pub(crate) use copy::{copy as copy_exactly, sorted_names};
pub use diff::LostChange;
pub use durability::{Condition, CrashChoice, Scenario};
use filesystem::{FileSystem, Owner};
use fuse_loop::{Mount, lock};
pub(crate) use global_sync::{SYNC_ALL_XATTR, poll_global_sync};
pub use io_faults::release_killed_threads;
use nix::unistd::{getegid, geteuid};
pub use observer::{FileEvent, FileOperation, HeldOperation};
use paxosctl_faults::host::{
    ActiveDiskFaults, DiskHooks, FaultHit, HostFaults, LogRegion, UnsyncedPolicy,
};
pub use paxosctl_faults::host::{Flipped, LostData};
use paxosctl_faults::{Hold, monotonic};
use paxosctl_sim::guest;
pub use recording::{CrashState, OptionalLoss, Recording, Replay};
pub use snapshot::DiskSnapshot;
pub(crate) use xattr::set as set_extra;

use crate::sandbox::uid_map::id_inside;

/// Time allowed for the kernel to unmount a disk.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(60);

/// A directory on its own simulated disk. Clones are handles to the same disk.
#[derive(Clone)]
pub struct Disk {
    store: Arc<Mutex<FileSystem>>,
    faults: Arc<ActiveDiskFaults>,
    fault_state: Arc<FaultState>,
    /// `None` while the disk is not mounted.
    mount: Arc<(Mutex<Option<Weak<Mount>>>, Condvar)>,
    dir: PathBuf,
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Disk({})", self.dir.display())
    }
}

impl Disk {
    /// Creates a disk backed by `dir`, whose current contents are durable. `scratch` is a scratch directory for this
    /// disk alone, on the same real file system. It is created, and emptied of what an earlier run left.
    ///
    /// # Errors
    /// The directories cannot be used.
    pub fn new(dir: &Path, scratch: &Path) -> io::Result<Disk> {
        let dir = fs::canonicalize(dir)?;
        // Private to its owner, because it holds the disk's data.
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(scratch)?;
        filesystem::clear_scratch(scratch)?;
        let owner = Owner {
            user: id_inside(geteuid().as_raw()),
            group: id_inside(getegid().as_raw()),
        };
        let fault_state = Arc::<FaultState>::default();
        let faults = Arc::new(ActiveDiskFaults::new(0, fault_state.clone()));
        let scratch = fs::canonicalize(scratch)?;
        if scratch.starts_with(&dir) {
            let text = "a disk's backing store cannot be inside its mount point";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        let store = FileSystem::new(&dir, &scratch, owner, Arc::clone(&faults))?;
        Ok(Disk {
            store: Arc::new(Mutex::new(store)),
            faults,
            fault_state,
            mount: Arc::default(),
            dir,
        })
    }

    fn store(&self) -> MutexGuard<'_, FileSystem> {
        match guest::is_simulated() {
            true => simulated::lock_drained(&self.store),
            false => lock(&self.store),
        }
    }

    /// The backing directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Makes all changes so far durable, as if the kernel had had minutes to write them back.
    pub fn settle(&self) {
        self.store().sync_all();
    }

    /// Turns the power off: every later request fails, and nothing more becomes durable. Kill the host next; starting a
    /// new host turns the power on again. Between the two, [`Disk::lose_unsynced`] discards unsynced data. Without that call,
    /// nothing is lost.
    pub fn power_off(&self) {
        self.store().turn_off(monotonic());
        self.fault_state.set_off(true);
        self.abandon_syncs();
    }

    /// Fails all pending fsyncs and hung writes, and ends all holds, so that killed processes that are blocked in one can exit.
    pub fn abandon_syncs(&self) {
        if let Some(mount) = self.mounted() {
            mount.abandon_syncs();
        }
    }

    /// `None` while the disk is not mounted, and in a simulation.
    fn mounted(&self) -> Option<Arc<Mount>> {
        lock(&self.mount.0).as_ref().and_then(Weak::upgrade)
    }

    /// Leaves the backing directory as a disk is after a power loss: all synced data, and the unsynced data that `keep`
    /// selects. `torn` tears one page, if there is a candidate. The host must have been killed; a new host can mount
    /// the disk afterwards.
    ///
    /// # Errors
    /// The disk is still mounted, or an I/O error occurs in the backing directory.
    pub fn lose_unsynced(
        &self,
        seed: u64,
        keep: UnsyncedPolicy,
        torn: bool,
    ) -> io::Result<LostData> {
        self.power_off();
        self.await_unmounted()?;
        self.store().lose_unsynced(seed, keep, torn)
    }

    /// Starts recording all changes to the disk, for [`Disk::recorded`]. The current contents become durable.
    ///
    /// # Errors
    /// The backing directory cannot be read.
    pub fn record(&self) -> io::Result<()> {
        self.store().record()
    }

    /// Stops recording and returns the changes since [`Disk::record`], from which the crash states of any point in time
    /// can be built.
    ///
    /// # Errors
    /// Nothing was recorded, more than 1 GiB was written, or all files were replaced meanwhile, as by [`Disk::lose_unsynced`].
    pub fn recorded(&self) -> io::Result<Recording> {
        self.store().recorded()
    }

    /// Activates the table's disk fault rules and ends all others. They act on all files as they do on the chat's WAL:
    /// only fsyncs are slow or fail, and a full disk accepts writes that need no new space. A torn write also turns the
    /// power off. A rule that ends stops delaying the fsyncs in progress. Returns the final hit counts of the rules that ended.
    pub fn set_faults(&self, table: &HostFaults) -> Vec<FaultHit> {
        self.drain_reads(&table.rules);
        let ended = self.faults.set(table);
        self.evict_unreadable_files();
        if guest::is_simulated() {
            simulated::reschedule_syncs(&self.store);
        } else {
            // Under the lock, so that a sync that is about to wait cannot miss the notification.
            let _is_off = lock(&self.fault_state.is_off);
            self.fault_state.changed.notify_all();
        }
        ended
    }

    /// Fault hits since the last call. A rule is reported on its first hit, and with its count so far if it hit more
    /// than once.
    pub fn strikes(&self) -> Vec<FaultHit> {
        self.drain_reads(&[]);
        let mut strikes = std::mem::take(&mut *lock(&self.fault_state.strikes));
        strikes.extend(self.faults.hit_totals());
        strikes
    }

    /// Corrupts one written byte, chosen by [`paxosctl_faults::host::flip`]. `None` if all files are empty. No
    /// program may have files open: it would not see the change.
    ///
    /// # Errors
    /// An I/O error in the backing directory.
    pub fn flip(&self, region: LogRegion, seed: u64) -> io::Result<Option<Flipped>> {
        let _requests_wait = self.store();
        Disk::flip_in(&self.dir, &self.files(None)?, region, seed)
    }

    /// Lets `change` modify the backing directory while the disk is unmounted. The result is durable.
    ///
    /// # Errors
    /// The error of `change`, or the disk is still mounted.
    pub fn change_files<T>(&self, change: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        self.await_unmounted()?;
        let mut store = self.store();
        let changed = change();
        store.reset()?;
        changed
    }

    /// Removes all files, even those that programs have open, and returns their total size in bytes.
    ///
    /// # Errors
    /// An I/O error in the backing directory.
    pub fn wipe(&self) -> io::Result<u64> {
        self.store().wipe(&self.dir)
    }

    /// Copies the disk's current contents, for [`Disk::roll_back`]. Requests block meanwhile.
    ///
    /// # Errors
    /// An I/O error on the real disk.
    pub fn remember(&self) -> io::Result<()> {
        self.store().save_backup(&self.dir)
    }

    /// Restores the last copy. Files that programs have open are gone.
    ///
    /// # Errors
    /// There is no copy, or an I/O error occurs on the real disk.
    pub fn roll_back(&self) -> io::Result<()> {
        self.store().roll_back(&self.dir)
    }

    /// The kernel unmounts soon after the host's last process exits.
    fn await_unmounted(&self) -> io::Result<()> {
        if guest::is_simulated() {
            return simulated::await_unmounted(&self.store);
        }
        let mount = lock(&self.mount.0);
        let waited =
            (self.mount.1).wait_timeout_while(mount, UNMOUNT_TIMEOUT, |mount| mount.is_some());
        let (mount, _) = waited.unwrap_or_else(PoisonError::into_inner);
        match *mount {
            None => Ok(()),
            Some(_) => Err(io::ErrorKind::ResourceBusy.into()),
        }
    }

    /// Serves FUSE requests from a mounted `/dev/fuse` descriptor, after waiting for the previous mount to end.
    ///
    /// # Errors
    /// The disk is still mounted, or no thread can be spawned.
    pub(crate) fn serve(&self, fuse: OwnedFd) -> io::Result<()> {
        self.await_unmounted()?;
        self.store().is_off = false;
        self.fault_state.set_off(false);
        if guest::is_simulated() {
            return simulated::serve(Arc::clone(&self.store), fuse);
        }
        *lock(&self.mount.0) = Some(Weak::new());
        let (store, mount) = (Arc::clone(&self.store), Arc::clone(&self.mount));
        let mounted = fuse_loop::serve(&self.store, fuse, move || {
            lock(&store).unmounted();
            *lock(&mount.0) = None;
            mount.1.notify_all();
        })?;
        // The mount may have ended already.
        if let Some(mount) = &mut *lock(&self.mount.0) {
            *mount = mounted;
        }
        Ok(())
    }
}

/// First hits of fault rules, until they are collected, and the power state: turning the power off ends injected
/// delays.
#[derive(Debug, Default)]
struct FaultState {
    strikes: Mutex<Vec<FaultHit>>,
    is_off: Mutex<bool>,
    /// Notified when the power state or the rules change.
    changed: Condvar,
}

impl FaultState {
    fn set_off(&self, is_off: bool) {
        *lock(&self.is_off) = is_off;
        self.changed.notify_all();
    }
}

impl DiskHooks for FaultState {
    fn hold(&self, hold: Hold) {
        if guest::is_simulated() {
            return simulated::HOLD.set(hold);
        }
        let until = hold + monotonic();
        let mut is_off = lock(&self.is_off);
        while !*is_off && let Some(left) = until.total().checked_sub(monotonic()) {
            let waited = self.changed.wait_timeout(is_off, left);
            (is_off, _) = waited.unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn strike(&self, strike: FaultHit) {
        lock(&self.strikes).push(strike);
    }
}
