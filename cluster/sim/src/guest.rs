//! The harness's side of a simulation.
//!
//! A FUSE server cannot be scheduled like other threads, because its callers wait in the kernel and hold locks there.
//! It runs as a *device*: an untraced thread of the harness, which counts as part of the kernel. A device reads the
//! virtual clock, and must never wait for virtual time or for a traced thread; it uses [`hold_caller`] instead. It can
//! wake a traced thread through a descriptor, but not through a futex.

use std::ffi::OsStr;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Barrier, Mutex, OnceLock, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::eventfd::EventFd;
use nix::sys::signal::SigSet;

pub use crate::abi::page::WINDOW_SHIFT;
use crate::abi::page::{self, Page, request};
use crate::code::{Reply, Request};

type Device = Box<dyn FnOnce() + Send>;

/// The device that the spawner starts next.
static NEXT_DEVICE: Mutex<Option<Device>> = Mutex::new(None);
/// Whether the spawner has yet to start [`NEXT_DEVICE`]. Meanwhile a traced thread must not even try that lock: its
/// `FUTEX_WAKE` is emulated, so a spawner that found the lock taken would never wake.
static IS_DEVICE_PENDING: AtomicBool = AtomicBool::new(false);
/// Wakes the spawner, the untraced thread that starts devices.
static SPAWNER_WAKEUP: OnceLock<EventFd> = OnceLock::new();

const HARNESS_STACK: usize = 8 << 20;

/// Whether this process is the harness of a simulation, or one of its helpers.
pub fn is_simulated() -> bool {
    static IS_SIMULATED: OnceLock<bool> = OnceLock::new();
    // SAFETY: the call takes no pointers.
    *IS_SIMULATED
        .get_or_init(|| unsafe { libc::getauxval(libc::AT_FLAGS) } == page::MARK as libc::c_ulong)
}

fn page() -> &'static Page {
    assert!(is_simulated());
    // SAFETY: the supervisor maps the page before the first instruction, and all its fields are atomic.
    unsafe { &*(page::ADDRESS as *const Page) }
}

/// Puts this process under the supervisor's control, and runs `harness`. The process must be single-threaded.
///
/// # Errors
/// There is no supervisor, or seccomp is not available.
pub fn run<T: Send>(harness: impl FnOnce() -> T + Send) -> io::Result<T> {
    if !is_simulated() {
        return Err(io::Error::other("this process has no supervisor"));
    }
    let wakeup = EventFd::from_flags(nix::sys::eventfd::EfdFlags::EFD_CLOEXEC)?;
    let wakeup = SPAWNER_WAKEUP.get_or_init(|| wakeup);
    // The supervisor detaches from the first thread, which also precedes the filter. Devices inherit both properties.
    SigSet::all().thread_set_mask()?;
    thread::Builder::new().spawn(|| {
        let mut threads = Vec::new();
        while wakeup.read().is_ok() {
            threads
                .extract_if(.., DeviceThread::is_done)
                .for_each(DeviceThread::join);
            let mut next = NEXT_DEVICE.lock().unwrap_or_else(PoisonError::into_inner);
            threads.extend(next.take().and_then(DeviceThread::start));
            drop(next);
            IS_DEVICE_PENDING.store(false, SeqCst);
        }
    })?;
    SigSet::empty().thread_set_mask()?;
    spawn_device(|| {});
    crate::filter::install()?;
    // This thread may have drawn its `HashMap` keys from the kernel already.
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(HARNESS_STACK);
        let done = thread.spawn_scoped(scope, harness)?.join();
        done.map_err(|_| io::Error::other("the harness panicked"))
    })
}

/// The start and the exit of a thread take locks of the C library, for which a traced thread must not contend: it would miss the
/// wake-up. Both therefore happen only while the harness waits in [`spawn_device`].
struct DeviceThread {
    handle: thread::JoinHandle<()>,
    /// Gets a message when the device starts, and another when it ends.
    progress: mpsc::Receiver<()>,
    /// Holds the thread after its device has ended. A first wait on a channel would call `malloc`, whose locks a traced thread takes in `fork`.
    exit: Arc<Barrier>,
}

impl DeviceThread {
    fn start(device: Device) -> Option<DeviceThread> {
        let ((report, progress), exit) = (mpsc::channel(), Arc::new(Barrier::new(2)));
        let may_exit = exit.clone();
        let spawned = thread::Builder::new().spawn(move || {
            let _ = report.send(());
            device();
            let _ = report.send(());
            may_exit.wait();
        });
        let handle = spawned.ok()?;
        let _ = progress.recv();
        Some(DeviceThread {
            handle,
            progress,
            exit,
        })
    }

    fn is_done(&mut self) -> bool {
        self.progress.try_recv().is_ok()
    }

    fn join(self) {
        self.exit.wait();
        let _ = self.handle.join();
    }
}

/// Starts a device.
pub fn spawn_device(device: impl FnOnce() + Send + 'static) {
    *NEXT_DEVICE.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(device));
    IS_DEVICE_PENDING.store(true, SeqCst);
    let _ = SPAWNER_WAKEUP.get().expect("inside `run`").write(1);
    while IS_DEVICE_PENDING.load(SeqCst) {
        yield_to_devices();
    }
}

/// Sleeps briefly in real time, unnoticed by the supervisor.
pub fn yield_to_devices() {
    let _ = poll_unnoticed(&mut [], 20_000);
}

/// Whether a descriptor is readable, unnoticed by the supervisor.
pub fn is_readable(fd: BorrowedFd) -> bool {
    input_events(fd).is_ok_and(|events| events & libc::POLLIN != 0)
}

/// Whether a read would block, unnoticed by the supervisor. This also works in subjects, and outside a simulation.
pub fn would_block(fd: BorrowedFd) -> bool {
    input_events(fd) == Ok(0)
}

/// Reads a non-blocking descriptor that is mostly empty. In a simulation, an empty one costs no intercepted call.
///
/// # Errors
/// Those of `read`.
pub fn try_read(file: impl AsFd, buffer: &mut [u8]) -> io::Result<usize> {
    match is_simulated() && would_block(file.as_fd()) {
        true => Err(io::ErrorKind::WouldBlock.into()),
        false => Ok(nix::unistd::read(file, buffer)?),
    }
}

fn input_events(fd: BorrowedFd) -> nix::Result<i16> {
    let mut polled = [libc::pollfd {
        fd: fd.as_raw_fd(),
        events: libc::POLLIN,
        revents: 0,
    }];
    poll_unnoticed(&mut polled, 0).map(|_| polled[0].revents)
}

fn poll_unnoticed(fds: &mut [libc::pollfd], nanos: i32) -> nix::Result<libc::c_long> {
    let mut timeout = libc::timespec {
        tv_sec: 0,
        tv_nsec: nanos.into(),
    };
    // Without a signal mask Linux ignores its size, by which the filter recognizes this call.
    // SAFETY: both pointers are valid for the call.
    Errno::result(unsafe {
        libc::syscall(
            libc::SYS_ppoll,
            fds.as_mut_ptr(),
            fds.len(),
            &raw mut timeout,
            0_usize,
            page::MARK,
        )
    })
}

/// The subject's thread on whose behalf a device works.
#[derive(Debug, Clone, Copy)]
pub struct Caller {
    pub thread: i32,
    /// Whether it is in a call of the `write` family.
    pub is_writing: bool,
    /// The duration of a sync.
    pub sync_time: Duration,
    /// Whether its call is a write or a sync, which the supervisor can resume after a hold.
    pub is_managed: bool,
    /// Whether its call only answers [`request_follow_up`].
    pub is_follow_up: bool,
}

pub fn caller() -> Option<Caller> {
    let (thread, is_writing) = (page().caller.load(SeqCst), page().is_writing.load(SeqCst));
    let sync_time = Duration::from_nanos(page().sync_time.load(SeqCst).unsigned_abs());
    (thread != 0).then_some(Caller {
        thread,
        is_writing,
        sync_time,
        is_managed: page().is_managed.load(SeqCst),
        is_follow_up: page().is_follow_up.load(SeqCst),
    })
}

/// Whether [`hold_caller`] was used during the current call.
pub fn is_caller_held() -> bool {
    page().hold_for.load(SeqCst) > 0
}

/// Makes a managed caller call `statfs` or `fstatfs`, or repeat its `msync`, after its hold. An error becomes that of the original call.
pub fn request_follow_up() {
    page().needs_follow_up.store(true, SeqCst);
}

/// Parks the caller when it leaves the kernel, until `limit` has passed or `token` is [released](release). A call that
/// failed with `EINTR` is then repeated.
pub fn hold_caller(caller: Caller, limit: Duration, token: u64) {
    page()
        .hold_for
        .fetch_max(nanos(limit).max(1) as i64, SeqCst);
    page().hold_token.store(token, SeqCst);
    if caller.is_managed {
        return;
    }
    // The supervisor suppresses the signal.
    // SAFETY: the call takes no pointers.
    unsafe { libc::syscall(libc::SYS_tkill, caller.thread, libc::SIGSTOP) };
}

pub fn release(token: u64) {
    release_after(token, Duration::ZERO);
}

/// Replaces the limit of a hold.
pub fn release_after(token: u64, delay: Duration) {
    let _ = hypercall(request::RELEASE, [token, nanos(delay), 0]);
}

/// Returns a descriptor that carries the packets of this network namespace, as a TUN device with virtio headers does.
///
/// # Errors
/// No descriptor is available.
pub fn attach() -> nix::Result<OwnedFd> {
    // SAFETY: the supervisor has just opened the descriptor for us.
    hypercall(request::ATTACH, [0; 3]).map(|fd| unsafe { OwnedFd::from_raw_fd(fd as i32) })
}

/// Says whether the supervisor may deliver TCP data from one [attached](attach) namespace to another by itself, which
/// is much cheaper. Segments that open or close a connection always pass the descriptors.
pub fn bypass(from: BorrowedFd, to: BorrowedFd, is_allowed: bool) {
    let [from, to] = [from, to].map(|fd| fd.as_raw_fd() as u64);
    let _ = hypercall(request::BYPASS, [from, to, is_allowed.into()]);
}

/// Makes the supervisor keep a copy of each segment that [bypasses](bypass) this descriptor, for [`take_copies`]. It sends
/// an empty frame when many copies wait. Neither changes the subjects' schedule. Does nothing outside a simulation.
pub fn copy_bypassed(from: BorrowedFd) {
    if is_simulated() {
        let _ = hypercall(request::COPY_BYPASSED, [from.as_raw_fd() as u64, 0, 0]);
    }
}

/// Whether [`take_copies`] would yield any. This costs no intercepted call.
pub fn has_copies() -> bool {
    is_simulated() && page().copied_bytes.load(SeqCst) > 0
}

/// Yields the frames that were [copied](copy_bypassed) since the last call, in order, each with its monotonic time.
pub fn take_copies(mut yield_frame: impl FnMut(Duration, &[u8])) {
    if !has_copies() {
        return;
    }
    let mut copies = vec![0_u8; page().copied_bytes.load(SeqCst) as usize];
    let buffer = [copies.as_mut_ptr() as u64, copies.len() as u64, 0];
    let now = hypercall(request::TAKE_COPIES, buffer).expect("the buffer is writable");
    page().copied_bytes.store(0, SeqCst);
    let clock_offset = page().monotonic.load(SeqCst) - now;
    let mut rest = copies.as_slice();
    while let Some((at, after_time)) = rest.split_first_chunk()
        && let Some((length, after_length)) = after_time.split_first_chunk()
    {
        let frame;
        (frame, rest) = after_length.split_at(u32::from_ne_bytes(*length) as usize);
        let at = i64::from_ne_bytes(*at) + clock_offset;
        yield_frame(Duration::from_nanos(at.unsigned_abs()), frame);
    }
}

/// Sets the wall clock of the subjects in this network namespace, and returns its previous reading. Both are in
/// nanoseconds since 1970.
pub fn set_clock(wall: i64, rate_ppm: u64) -> i64 {
    hypercall(request::SET_CLOCK, [wall as u64, rate_ppm, 0]).unwrap_or(wall)
}

/// Sets the rate of the monotonic clock, and so of all timeouts, on the node that now has this address.
pub fn set_monotonic_rate(node: Ipv4Addr, rate_ppm: u32) {
    let _ = hypercall(
        request::SET_MONOTONIC_RATE,
        [node.to_bits().into(), rate_ppm.into(), 0],
    );
}

/// Lets the scheduler stall the threads at this address, each time for at most `longest`. Zero ends the stalls.
pub fn allow_stalls(node: Ipv4Addr, longest: Duration) {
    let _ = hypercall(
        request::ALLOW_STALLS,
        [node.to_bits().into(), nanos(longest), 0],
    );
}

/// Ends the simulation after this much virtual time, and leaves its subjects stopped for a debugger.
pub fn stop_after(delay: Duration) {
    let _ = hypercall(request::STOP_AFTER, [nanos(delay), 0, 0]);
}

/// Advances virtual time by a microsecond, if this is a simulation. The harness's own work takes no time, so the
/// timestamps of a history would otherwise lose the order of its steps.
pub fn tick() {
    if is_simulated() {
        let _ = hypercall(request::TICK, [0; 3]);
    }
}

/// Makes a request about the servers' code. Outside a simulation, it does nothing.
pub fn ask(request: &Request) -> Reply {
    if !is_simulated() {
        return Reply::Done;
    }
    let (input, mut output) = (
        serde_json::to_vec(request).expect("a request is JSON"),
        vec![0_u8; page::REPLY_BYTES],
    );
    let length = hypercall(
        request::CODE,
        [
            input.as_ptr() as u64,
            input.len() as u64,
            output.as_mut_ptr() as u64,
        ],
    );
    serde_json::from_slice(&output[..length.unwrap_or(0) as usize]).unwrap_or_default()
}

/// The number of threads that failpoints have stopped. Reading it costs no intercepted call.
pub fn firings() -> u64 {
    page().firings.load(SeqCst)
}

/// The number of child processes that have crashed. Reading it costs no intercepted call.
pub fn crashes() -> u64 {
    page().crashes.load(SeqCst)
}

/// Leaves room to add the current time.
fn nanos(duration: Duration) -> u64 {
    duration.as_nanos().min(i64::MAX as u128 / 2) as u64
}

/// Makes `sync` and `syncfs` in this network namespace read an extended attribute with this prefix, because Linux does not pass them on
/// to FUSE.
pub fn on_sync(path: &OsStr, attribute: &str) {
    let [path, attribute] =
        [path.as_encoded_bytes(), attribute.as_bytes()].map(|text| [text, b"\0"].concat());
    let _ = hypercall(
        request::ON_SYNC,
        [path.as_ptr() as u64, attribute.as_ptr() as u64, 0],
    );
}

/// Declares that the subjects in this network namespace run in an image: in an overlay with this upper directory, or else in this copy.
/// Outside a simulation, it does nothing.
pub fn declare_layer(upper_dir: &OsStr, copy_dir: &OsStr) {
    declare_paths(request::DECLARE_LAYER, [upper_dir, copy_dir]);
}

/// Declares that the subjects in this network namespace see `dir` through an overlay with this upper directory. Outside a simulation, it
/// does nothing.
pub fn declare_overlay(dir: &OsStr, upper_dir: &OsStr) {
    declare_paths(request::DECLARE_OVERLAY, [dir, upper_dir]);
}

fn declare_paths(request: u64, paths: [&OsStr; 2]) {
    if is_simulated() {
        let paths = paths.map(|path| [path.as_encoded_bytes(), b"\0"].concat());
        let [first, second] = paths.each_ref().map(|path| path.as_ptr() as u64);
        let _ = hypercall(request, [first, second, 0]);
    }
}

fn hypercall(request: u64, [a, b, c]: [u64; 3]) -> nix::Result<i64> {
    // SAFETY: the supervisor writes only to the buffer of a reply.
    Errno::result(unsafe { libc::syscall(page::HYPERCALL as _, request, a, b, c) } as i64)
}
