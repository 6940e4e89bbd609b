//! The FUSE request loop of a simulation, which runs as a [device](paxosctl_sim::guest).
//!
//! It answers every request at once. Where the real loop would keep a caller waiting, this one fails the request with
//! `EINTR` and has the supervisor hold the caller, which then repeats its call. A sync succeeds at once, but takes effect only
//! when its caller may continue.
//!
//! Lookups, reads, releases and the unmount may arrive at moments that depend on real time. They therefore do not advance
//! the disk's clock, and the harness uses a disk only after its queue is drained.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, TryLockError};
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use paxosctl_sim::guest::{self, Caller};
use paxosctl_tables::monotonic;

use super::filesystem::{BLOCKED, FileSystem};
use super::fuse_protocol::{self, FuseOp, Request, Response};
use super::observer::{FileEvent, Observer};

/// Makes the held caller repeat its call.
const REPEAT: Errno = Errno::EINTR;
/// Turns that the harness gives to a device whose file system should be unmounted: about a minute.
const UNMOUNT_TURNS: u32 = 1_000_000;

thread_local! {
    /// The delay that a fault rule has asked of the current sync.
    pub(super) static DELAY: Cell<Duration> = const { Cell::new(Duration::ZERO) };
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
    guest::spawn_device(move || Device::default().run(&store, &fuse));
    Ok(())
}

#[derive(Default)]
struct Device {
    /// The threads that were held before an operation, and will repeat it.
    held: BTreeSet<i32>,
}

impl Device {
    fn run(&mut self, store: &Mutex<FileSystem>, mut fuse: &File) {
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
        let is_observable = request.file_operation().is_some();
        if !is_observable
            && !matches!(
                request.call,
                FuseOp::Write { .. } | FuseOp::Allocate { .. } | FuseOp::SetAttributes(_)
            )
        {
            return store.handle(request, response);
        }
        finish_due_syncs(store);
        store.set_time(monotonic());
        let (caller, is_sync) = (
            guest::caller(),
            matches!(request.call, FuseOp::Sync { .. } | FuseOp::SyncDir),
        );
        // A write that has stored its data cannot be repeated. It is held after its sync instead.
        let repeater = caller.filter(|caller| !(is_sync && caller.is_writing));
        let is_repeated =
            caller.is_some_and(|caller| is_observable && self.held.remove(&caller.thread));
        let mut observed = is_observable.then(|| store.file_event(request)).flatten();
        if !is_repeated
            && notify(&mut observed, false, caller)
            && let Some(caller) = repeater
        {
            self.held.insert(caller.thread);
            return Err(REPEAT);
        }
        if !is_sync && let Err(errno) = store.handle(request, response) {
            // The harness kills the writer of a torn write.
            if let Some(caller) = caller.filter(|_| errno == BLOCKED) {
                guest::hold_caller(caller, Duration::MAX, 0);
            }
            return Err(if errno == BLOCKED { Errno::EIO } else { errno });
        }
        if request.needs_sync() {
            let mut sync = store.begin_sync(request)?;
            let result = match sync.is_done {
                true => Ok(()),
                false => store
                    .faults
                    .sync(sync.path.as_deref())
                    .map_err(super::inodes::errno),
            };
            let delay = DELAY.take();
            let duration = caller
                .filter(|_| !sync.is_done)
                .map_or(Duration::ZERO, |it| it.sync_time + delay);
            if let Some(caller) =
                caller.filter(|it| !duration.is_zero() && (it.is_writing || !delay.is_zero()))
            {
                guest::hold_caller(caller, duration, 0);
            }
            // A fault that waits for the end of this sync follows at once.
            if result.is_err() || notify(&mut observed, true, caller) {
                return store.finish_sync(&sync, result);
            }
            store.release_writer(&mut sync);
            store.running_syncs.push((monotonic() + duration, sync));
            return Ok(());
        }
        notify(&mut observed, true, caller);
        Ok(())
    }
}

/// Completes the syncs whose callers have waited long enough.
fn finish_due_syncs(store: &mut FileSystem) {
    let due: Vec<_> = store
        .running_syncs
        .extract_if(.., |(end, _)| *end <= monotonic())
        .collect();
    for (_, sync) in due {
        // This fails only after a power loss, which the caller did not survive.
        let _ = store.finish_sync(&sync, Ok(()));
    }
}

/// Reports an operation to the observer. Returns whether that holds the caller.
fn notify(
    observed: &mut Option<(Observer, FileEvent)>,
    is_done: bool,
    caller: Option<Caller>,
) -> bool {
    let Some((observer, event)) = observed else {
        return false;
    };
    (event.is_done, event.gate) = (is_done, Arc::default());
    observer(event);
    let held = caller.filter(|_| event.gate.is_held());
    held.inspect(|&caller| guest::hold_caller(caller, event.gate.time_left(), event.gate.token()))
        .is_some()
}
