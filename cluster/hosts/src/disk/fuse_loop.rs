//! FUSE request loop and its worker threads.
//!
//! One thread reads requests and handles the quick ones itself. Before it starts an fsync, it hands reading over to
//! another thread, so that only the caller waits for the real disk. It does the same before it waits for an observer or a hung disk.
//!
//! After [`Disk::block_torn_writes`], a torn write never returns to a live process. The write gets no response until
//! its server has been killed.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::io::Write;
use std::os::fd::{AsFd, OwnedFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, poll};
use paxosctl_faults::host::ActiveDiskFaults;
use paxosctl_faults::monotonic;

use super::Disk;
use super::evictor::Evictor;
use super::filesystem::{BLOCKED, FileSystem};
use super::fuse_protocol::{self, FuseOp, Response};
use super::global_sync::{GlobalSync, Tickets};
use super::observer::{FileEvent, Gate, Observer};
use crate::spin::spin_time;
use crate::time_slice::request_short_slice;

/// Interval for reclaiming unlinked files while no requests arrive.
const IDLE_POLL_MS: u16 = 1000;

/// A mounted file system.
pub struct Mount {
    store: Arc<Mutex<FileSystem>>,
    fuse: Arc<File>,
    evictor: Evictor,
    /// Held by the thread that reads requests.
    reader: Mutex<()>,
    /// Number of threads waiting to become the reader.
    waiting: AtomicUsize,
    /// The numbers of the syncs and blocked writes that have no reply yet, each with its thread.
    pending: Mutex<BTreeMap<u64, u32>>,
    /// The requests that an observer holds.
    held: Mutex<Vec<Arc<Gate>>>,
    global_syncs: Tickets,
    faults: Arc<ActiveDiskFaults>,
    on_unmount: Box<dyn Fn() + Send + Sync>,
}

impl Drop for Mount {
    fn drop(&mut self) {
        (self.on_unmount)();
    }
}

/// Serves requests from `/dev/fuse` until the file system is unmounted, and then calls `on_unmount`.
///
/// # Errors
/// No thread can be spawned.
pub fn serve(
    store: &Arc<Mutex<FileSystem>>,
    fuse: OwnedFd,
    on_unmount: impl Fn() + Send + Sync + 'static,
) -> io::Result<Weak<Mount>> {
    let fuse = Arc::new(File::from(fuse));
    let mount = Arc::new(Mount {
        store: Arc::clone(store),
        evictor: Evictor::start(Arc::clone(&fuse))?,
        fuse,
        reader: Mutex::new(()),
        waiting: AtomicUsize::new(0),
        pending: Mutex::default(),
        held: Mutex::default(),
        global_syncs: Tickets::default(),
        faults: Arc::clone(&lock(store).faults),
        on_unmount: Box::new(on_unmount),
    });
    fcntl(
        &mount.fuse,
        FcntlArg::F_SETFL(OFlag::O_NONBLOCK | OFlag::O_RDWR),
    )?;
    spawn_worker(&mount)?;
    Ok(Arc::downgrade(&mount))
}

impl Disk {
    /// Makes a torn write block its writer, instead of failing and turning the power off, so that no program sees an
    /// I/O error. The caller must answer each [strike](Disk::strikes) that `kills`: first kill the host's processes,
    /// then end the host, which releases the write.
    pub fn block_torn_writes(&self) {
        self.store().blocks_torn_writes = true;
    }
}

fn spawn_worker(mount: &Arc<Mount>) -> io::Result<()> {
    let mount = Arc::clone(mount);
    let thread = thread::Builder::new().name("disk".into());
    thread.spawn(move || work(&mount)).map(drop)
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn work(mount: &Arc<Mount>) {
    request_short_slice();
    let mut bytes = vec![0; fuse_protocol::MAX_REQUEST];
    let mut response = Response::default();
    let mut reading = Some(mount.become_reader());
    while let Some(length) = mount.next_request(&mut bytes) {
        response.reset();
        let Some(request) = fuse_protocol::parse_request(&bytes[..length]) else {
            // The request ID follows the length and the opcode.
            if let Some(Ok(unique)) = bytes[..length].get(8..16).map(<[u8; 8]>::try_from) {
                mount.reply(&mut response, u64::from_ne_bytes(unique), Err(Errno::EIO));
            }
            continue;
        };
        if let FuseOp::SyncAll(call) = request.call {
            let result = (mount.global_syncs).poll(call.ticket, || spawn_global_sync(mount, call));
            mount.reply(&mut response, request.unique, result);
            continue;
        }
        let mut observed =
            (request.file_operation()).and_then(|_| lock(&mount.store).file_event(&request));
        // A synchronous write is observed between the write and its sync.
        let mut result = match request.call {
            FuseOp::Sync { .. } | FuseOp::SyncDir => Ok(()),
            _ if request.needs_sync() => await_hung_disk(mount, &request, &mut reading)
                .and_then(|()| mount.dispatch(&request, &mut response)),
            _ => notify(mount, &mut observed, false, &mut reading)
                .and_then(|()| await_hung_disk(mount, &request, &mut reading))
                .and_then(|()| mount.dispatch(&request, &mut response)),
        };
        // These requests get no response.
        let mut needs_reply = !matches!(request.call, FuseOp::Forget(_) | FuseOp::Interrupt);
        needs_reply &= result != Err(BLOCKED);
        if request.needs_sync() && result.is_ok() {
            lock(&mount.pending).insert(request.unique, request.thread);
            hand_over(mount, &mut reading);
            result = notify(mount, &mut observed, false, &mut reading)
                .and_then(|()| mount.sync(&request));
            needs_reply = lock(&mount.pending).remove(&request.unique).is_some();
        }
        if needs_reply {
            if result.is_ok() {
                // The operation is done, so it succeeds even if it is abandoned.
                let _ = notify(mount, &mut observed, true, &mut reading);
            }
            mount.reply(&mut response, request.unique, result);
        }
        reading.get_or_insert_with(|| mount.become_reader());
    }
}

/// Performs a `sync` or `syncfs` on a thread of its own, because the tracer's request must be answered at once.
fn spawn_global_sync(mount: &Arc<Mount>, call: GlobalSync) -> Result<(), Errno> {
    let mount = Arc::clone(mount);
    let sync = move || {
        let request = fuse_protocol::Request {
            unique: 0,
            thread: 0,
            node: fuse_protocol::ROOT,
            call: FuseOp::SyncAll(call),
        };
        let mut observed = lock(&mount.store).file_event(&request);
        let result =
            notify(&mount, &mut observed, false, &mut None).and_then(|()| mount.sync(&request));
        if result.is_ok() {
            let _ = notify(&mount, &mut observed, true, &mut None);
        }
        mount.global_syncs.finish(call.ticket, result);
    };
    let thread = thread::Builder::new().name("disk".into());
    // The tracer asks again.
    thread.spawn(sync).map(drop).or(Err(Errno::EAGAIN))
}

/// Waits while a rule holds a write. Fails with [`BLOCKED`] if the write is abandoned meanwhile: it then has its reply, and must
/// never be executed.
fn await_hung_disk(
    mount: &Arc<Mount>,
    request: &fuse_protocol::Request,
    reading: &mut Option<MutexGuard<'_, ()>>,
) -> Result<(), Errno> {
    while request.may_hang() {
        let Some(write) = lock(&mount.store).hung_write(request) else {
            break;
        };
        lock(&mount.pending).insert(request.unique, request.thread);
        hand_over(mount, reading);
        mount.faults.hang_write(write.path.as_deref());
        if lock(&mount.pending).remove(&request.unique).is_none() {
            return Err(BLOCKED);
        }
    }
    Ok(())
}

/// Lets another thread read requests, because this one is about to block. If none can, all requests wait.
fn hand_over(mount: &Arc<Mount>, reading: &mut Option<MutexGuard<'_, ()>>) {
    let is_alone = mount.waiting.load(Ordering::Relaxed) == 0;
    if reading.is_some() && (!is_alone || spawn_worker(mount).is_ok()) {
        *reading = None;
    }
}

/// Reports an operation to the observer, and waits while the observer holds it. Fails if it is abandoned meanwhile.
fn notify(
    mount: &Arc<Mount>,
    observed: &mut Option<(Observer, FileEvent)>,
    is_done: bool,
    reading: &mut Option<MutexGuard<'_, ()>>,
) -> Result<(), Errno> {
    let Some((observer, event)) = observed else {
        return Ok(());
    };
    (event.is_done, event.gate) = (is_done, Arc::default());
    // Registered first: the observer's owner may kill the caller before this thread waits.
    lock(&mount.held).push(Arc::clone(&event.gate));
    let _ = catch_unwind(AssertUnwindSafe(|| observer(event)));
    if event.gate.is_held() {
        hand_over(mount, reading);
    }
    let may_proceed = event.gate.wait();
    lock(&mount.held).retain(|gate| !Arc::ptr_eq(gate, &event.gate));
    may_proceed.then_some(()).ok_or(Errno::EIO)
}

impl Mount {
    /// The mounted `/dev/fuse`.
    pub fn device(&self) -> &File {
        &self.fuse
    }

    /// Waits until no other thread reads.
    fn become_reader(&self) -> MutexGuard<'_, ()> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let guard = lock(&self.reader);
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        guard
    }

    fn dispatch(
        &self,
        request: &fuse_protocol::Request,
        response: &mut Response,
    ) -> Result<(), Errno> {
        panic_to_eio(|| {
            let mut store = lock(&self.store);
            store.set_time(monotonic());
            let result = store.handle(request, response);
            if result == Err(BLOCKED) {
                // Registered under the store's lock, so that a power-off cannot miss it.
                lock(&self.pending).insert(request.unique, request.thread);
            }
            result
        })
    }

    fn reply(&self, response: &mut Response, unique: u64, result: Result<(), Errno>) {
        let notice = response.take_notice();
        if let Some(eviction) = response.take_eviction() {
            self.evictor.evict(eviction);
        }
        let mut fuse = &*self.fuse;
        // The caller may be gone, so ignore write errors.
        let _ = notice.map(|notice| fuse.write(&notice));
        let _ = fuse.write(response.finish(unique, result));
    }

    /// Fails every pending sync and blocked write, however long the disk still takes: a process that was killed
    /// cannot end before its request is answered.
    pub fn abandon_syncs(&self) {
        let pending = std::mem::take(&mut *lock(&self.pending));
        lock(&self.held).iter().for_each(|gate| gate.abandon());
        self.fail_all(pending.into_keys());
    }

    /// Fails the pending requests of the threads that `is_killed` selects.
    pub fn abandon_calls_of(&self, is_killed: impl Fn(u32) -> bool) {
        let mut killed = lock(&self.pending).clone();
        killed.retain(|unique, thread| {
            is_killed(*thread) && lock(&self.pending).remove(unique).is_some()
        });
        self.fail_all(killed.into_keys());
    }

    fn fail_all(&self, requests: impl Iterator<Item = u64>) {
        let mut response = Response::default();
        for unique in requests {
            response.reset();
            self.reply(&mut response, unique, Err(Errno::EIO));
        }
    }

    /// Reads the next request and returns its length. `None` after the unmount.
    fn next_request(&self, bytes: &mut [u8]) -> Option<usize> {
        let mut sleeps_from = monotonic() + spin_time();
        loop {
            match nix::unistd::read(&self.fuse, bytes) {
                Ok(length) => return Some(length),
                // The request was aborted before it was read.
                Err(Errno::EINTR | Errno::ENOENT) => {}
                Err(Errno::EAGAIN) if monotonic() < sleeps_from => thread::yield_now(),
                Err(Errno::EAGAIN) => {
                    let mut ready = [PollFd::new(self.fuse.as_fd(), PollFlags::POLLIN)];
                    if poll(&mut ready, IDLE_POLL_MS) == Ok(0) {
                        lock(&self.store).set_time(monotonic());
                    }
                    sleeps_from = monotonic() + spin_time();
                }
                Err(_) => return None,
            }
        }
    }

    fn sync(&self, request: &fuse_protocol::Request) -> Result<(), Errno> {
        panic_to_eio(|| {
            let syncing = lock(&self.store).begin_sync(request)?;
            let done = match syncing.is_done {
                true => Ok(()),
                false => {
                    (syncing.apply_faults(&self.faults)).and_then(|()| syncing.sync_backing_file())
                }
            };
            let mut store = lock(&self.store);
            store.set_time(monotonic());
            store.finish_sync(&syncing, done.map_err(super::inodes::errno))
        })
    }
}

/// Turns a panic into `EIO`: a caller that waits for a response cannot even be killed.
fn panic_to_eio(work: impl FnOnce() -> Result<(), Errno>) -> Result<(), Errno> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or(Err(Errno::EIO))
}
