//! The FUSE request loop of a simulation, which runs as a [device](paxosctl_sim::guest).
//!
//! It answers every request at once. Where the real loop would keep a caller waiting, this one fails the request with
//! `EINTR` and has the supervisor hold the caller, which then repeats its call. A sync succeeds at once, but takes effect only
//! when its caller may continue.
//!
//! Lookups, reads, releases and the unmount may arrive at moments that depend on real time. They therefore do not advance
//! the disk's clock, and the harness uses a disk only after its queue is drained.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, TryLockError};
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use paxosctl_faults::{Hold, monotonic};
use paxosctl_sim::guest::{self, Caller};

use super::evictor::Evictor;
use super::filesystem::{BLOCKED, FileSystem};
use super::fuse_protocol::{self, FuseOp, Request, Response};
use super::observer::{FileEvent, Observer};
use super::sync_writes::SyncMode;
use super::syncs::PendingSync;

/// Makes the held caller repeat its call.
const REPEAT: Errno = Errno::EINTR;
/// Turns that the harness gives to a device whose file system should be unmounted: about a minute.
const UNMOUNT_TURNS: u32 = 1_000_000;

thread_local! {
    /// The delay that a fault rule has asked of the current call.
    pub(super) static HOLD: Cell<Hold> = Cell::default();
}

/// Locks without a futex, which does not work between a device and a traced thread.
fn spin_lock(store: &Mutex<FileSystem>) -> MutexGuard<'_, FileSystem> {
    loop {
        match store.try_lock() {
            Ok(store) => return store,
            Err(TryLockError::Poisoned(poisoned)) => return poisoned.into_inner(),
            Err(TryLockError::WouldBlock) => guest::yield_to_devices(),
        }
    }
}

/// Locks the file system for the harness, once no request is queued.
pub(super) fn lock_drained(store: &Mutex<FileSystem>) -> MutexGuard<'_, FileSystem> {
    loop {
        let mut store = spin_lock(store);
        if !store
            .device
            .as_ref()
            .is_some_and(|fuse| guest::is_readable(fuse.as_fd()))
        {
            finish_due_syncs(&mut store);
            return store;
        }
        drop(store);
        guest::yield_to_devices();
    }
}

pub(super) fn await_unmounted(store: &Mutex<FileSystem>) -> io::Result<()> {
    for _ in 0..UNMOUNT_TURNS {
        if spin_lock(store).device.is_none() {
            return Ok(());
        }
        guest::yield_to_devices();
    }
    Err(io::ErrorKind::ResourceBusy.into())
}

pub(super) fn serve(store: Arc<Mutex<FileSystem>>, fuse: OwnedFd) -> io::Result<()> {
    fcntl(&fuse, FcntlArg::F_SETFL(OFlag::O_NONBLOCK | OFlag::O_RDWR))?;
    let fuse = Arc::new(File::from(fuse));
    spin_lock(&store).device = Some(Arc::clone(&fuse));
    let evictor = Evictor::start(Arc::clone(&fuse))?;
    guest::spawn_device(move || Device::default().run(&store, &fuse, &evictor));
    Ok(())
}

/// A sync or a hung write, whose caller is held.
#[derive(Debug)]
pub(super) struct RunningSync {
    /// The time at which the supervisor releases the caller: the total of `until` when it was last read.
    end: Duration,
    until: Hold,
    /// Identifies the hold to the supervisor.
    token: u64,
    /// The sync that takes effect at `end`. `None` for a sync that has failed, and for a write, which its caller repeats.
    effect: Option<PendingSync>,
}

impl RunningSync {
    /// Holds the caller for the duration of a sync, and for `hold`.
    fn begin(caller: Caller, hold: Hold, effect: Option<PendingSync>) -> RunningSync {
        let hold = hold + caller.sync_time;
        // Other tokens are addresses, which are far above any thread id.
        let token = caller.thread.unsigned_abs().into();
        guest::hold_caller(caller, hold.total(), token);
        let until = hold + monotonic();
        RunningSync {
            end: until.total(),
            until,
            token,
            effect,
        }
    }
}

/// Releases callers earlier if a rule that held their syncs was removed.
pub(super) fn reschedule_syncs(store: &Mutex<FileSystem>) {
    let mut shortened = Vec::new();
    for sync in &mut spin_lock(store).running_syncs {
        let end = sync.until.total().max(monotonic());
        if end < sync.end {
            sync.end = end;
            shortened.push((sync.token, end));
        }
    }
    for (token, end) in shortened {
        guest::release_after(token, end.saturating_sub(monotonic()));
    }
}

type Observed = (Observer, FileEvent);

/// A part of a request that may hold the caller, and so must wait for the end of an earlier hold.
enum Step {
    Before(Observed),
    Sync(PendingSync),
    After(Observed),
}

#[derive(Default)]
struct Device {
    /// The remaining steps of each thread's call.
    steps: BTreeMap<i32, VecDeque<Step>>,
    /// The threads that were held before an operation, and will repeat it.
    held: BTreeSet<i32>,
}

impl Device {
    fn run(&mut self, store: &Mutex<FileSystem>, mut fuse: &File, evictor: &Evictor) {
        let (mut bytes, mut response) = (vec![0; fuse_protocol::MAX_REQUEST], Response::default());
        loop {
            let _ = poll(
                &mut [PollFd::new(fuse.as_fd(), PollFlags::POLLIN)],
                PollTimeout::NONE,
            );
            let mut store = spin_lock(store);
            let bytes = match nix::unistd::read(fuse, &mut bytes) {
                Ok(length) => &bytes[..length],
                Err(Errno::EINTR | Errno::ENOENT | Errno::EAGAIN) => continue,
                Err(_) => {
                    store.device = None;
                    return store.unmounted();
                }
            };
            response.reset();
            let request = fuse_protocol::parse_request(bytes);
            let handle = |request| {
                catch_unwind(AssertUnwindSafe(|| {
                    self.handle(&mut store, request, &mut response)
                }))
                .ok()
            };
            let result = request.as_ref().and_then(handle).unwrap_or(Err(Errno::EIO));
            drop(store);
            if !request.is_some_and(|request| {
                matches!(request.call, FuseOp::Forget(_) | FuseOp::Interrupt)
            }) && let Some(unique) = bytes.get(8..).and_then(<[u8]>::first_chunk)
            {
                if let Some(eviction) = response.take_eviction() {
                    evictor.evict(eviction);
                }
                let _ = response.take_notice().map(|notice| fuse.write(&notice));
                let _ = fuse.write(response.finish(u64::from_ne_bytes(*unique), result));
            }
        }
    }

    fn handle(
        &mut self,
        store: &mut FileSystem,
        request: &Request,
        response: &mut Response,
    ) -> Result<(), Errno> {
        let (caller, is_observable) = (guest::caller(), request.file_operation().is_some());
        let is_sync = matches!(
            request.call,
            FuseOp::Sync { .. } | FuseOp::SyncDir | FuseOp::SyncAll(_)
        );
        let is_follow_up = (is_sync || matches!(request.call, FuseOp::StatFs))
            && caller.is_some_and(|it| it.is_follow_up);
        if !(is_observable
            || is_follow_up
            || matches!(
                request.call,
                FuseOp::Write { .. } | FuseOp::SetAttributes(_)
            ))
        {
            return store.handle(request, response);
        }
        finish_due_syncs(store);
        store.set_time(monotonic());
        if is_follow_up {
            self.advance(store, caller, [])?;
            return if is_sync {
                Ok(())
            } else {
                store.handle(request, response)
            };
        }
        let is_writing = caller.is_some_and(|it| it.is_writing);
        let is_held = is_writing && guest::is_caller_held();
        // The supervisor writes the rest after the hold.
        if is_held
            && matches!(
                request.call,
                FuseOp::Write {
                    sync_mode: SyncMode::Buffered | SyncMode::SyncFollows,
                    ..
                }
            )
        {
            return Err(REPEAT);
        }
        if let Some(caller) = caller
            && !is_held
            && let Some(write) = store.hung_write(request)
        {
            store.faults.hang_write(write.path.as_deref());
            (store.running_syncs).push(RunningSync::begin(caller, HOLD.take(), None));
            return Err(REPEAT);
        }
        let (mut before, after) = (store.file_event(request), store.file_event(request));
        // A write that has stored its data cannot be repeated.
        if is_observable && !is_held && !(is_sync && is_writing) {
            let before = before
                .take()
                .filter(|_| !caller.is_some_and(|it| self.held.remove(&it.thread)));
            if notify(before, false, caller) {
                self.held.extend(caller.map(|it| it.thread));
                return Err(REPEAT);
            }
        }
        if !is_sync && let Err(errno) = store.handle(request, response) {
            // The harness kills the writer of a torn write.
            if let Some(caller) = caller.filter(|_| errno == BLOCKED) {
                guest::hold_caller(caller, Duration::MAX, 0);
            }
            return Err(if errno == BLOCKED { Errno::EIO } else { errno });
        }
        if !request.needs_sync() {
            notify(after, true, caller);
            return Ok(());
        }
        let mut sync = store.begin_sync(request)?;
        store.release_writer(&mut sync);
        // The kernel's own fsync after a direct write has nothing left to cover.
        let sync = (!(sync.is_done && is_writing)).then_some(Step::Sync(sync));
        self.advance(
            store,
            caller,
            [before.map(Step::Before), sync, after.map(Step::After)],
        )
    }

    /// Takes the caller's remaining steps, and then these, until one holds it.
    fn advance(
        &mut self,
        store: &mut FileSystem,
        caller: Option<Caller>,
        new: impl IntoIterator<Item = Option<Step>>,
    ) -> Result<(), Errno> {
        let managed = caller.filter(|it| it.is_managed);
        let mut steps = managed
            .and_then(|it| self.steps.remove(&it.thread))
            .unwrap_or_default();
        steps.extend(new.into_iter().flatten());
        while let Some(step) = steps.pop_front() {
            if let Some(caller) = managed.filter(|_| guest::is_caller_held()) {
                steps.push_front(step);
                self.steps.insert(caller.thread, steps);
                guest::request_follow_up();
                break;
            }
            match step {
                Step::Before(observed) => _ = notify(Some(observed), false, caller),
                Step::Sync(sync) => start_sync(store, sync, managed)?,
                Step::After(observed) => _ = notify(Some(observed), true, caller),
            }
        }
        Ok(())
    }
}

/// Without a caller to hold, the sync takes no time.
fn start_sync(
    store: &mut FileSystem,
    sync: PendingSync,
    caller: Option<Caller>,
) -> Result<(), Errno> {
    let result = sync
        .apply_faults(&store.faults)
        .map_err(super::inodes::errno);
    let hold = HOLD.take();
    let Some(caller) = caller else {
        return store.finish_sync(&sync, result);
    };
    let (result, effect) = match result {
        Ok(()) => (result, Some(sync)),
        Err(_) => (store.finish_sync(&sync, result), None),
    };
    (store.running_syncs).push(RunningSync::begin(caller, hold, effect));
    result
}

/// Completes the syncs whose callers have waited long enough.
fn finish_due_syncs(store: &mut FileSystem) {
    let due: Vec<_> = store
        .running_syncs
        .extract_if(.., |sync| sync.end <= monotonic())
        .collect();
    for sync in due.into_iter().filter_map(|sync| sync.effect) {
        // This fails only after a power loss, which the caller did not survive.
        let _ = store.finish_sync(&sync, Ok(()));
    }
}

/// Reports an operation to the observer. Returns whether that holds the caller.
fn notify(observed: Option<Observed>, is_done: bool, caller: Option<Caller>) -> bool {
    let Some((observer, mut event)) = observed else {
        return false;
    };
    event.is_done = is_done;
    observer(&event);
    let held = caller.filter(|_| event.gate.is_held());
    held.inspect(|&caller| guest::hold_caller(caller, event.gate.time_left(), event.gate.token()))
        .is_some()
}
