//! The tracer's event loop, and its answer to each intercepted system call.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::Path;

use nix::errno::Errno;
use nix::libc::{self, c_int, c_uint, seccomp_notif, seccomp_notif_resp};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigHandler, SigSet, Signal, signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::stat::stat;
use paxosctl_sim::preallocation::extend_sparsely;

use super::arch::ABI;
use super::children::{BIRTH_CALLS, Children, is_kill_call};
use super::coverage::Gap;
use super::procfs::{Proc, program_name};
use super::ptrace::{Stop, Thread, next_stop};
use super::seccomp::Syscall;
use super::time_page::{NANOS, SkewedClock, TimePage};
use super::timerfds::TimerFds;
use super::tracees::{ERESTARTNOINTR, Tracees};
use super::vdso::VdsoPatch;
use super::{TracerConfig, deadlines, uring};
use crate::disk::poll_global_sync;
use crate::time_slice::request_short_slice;

/// Answers a call on the caller's processor, which is faster. Since Linux 6.6.
const SYNC_WAKE_UP: u64 = 1;
/// Polling interval for a `sync` or `syncfs` that the disk holds.
const SYNC_POLL_MS: u8 = 2;

pub struct Tracer {
    listener: OwnedFd,
    config: TracerConfig,
    proc: Proc,
    clock: Option<Clock>,
    /// How the clock ran at the last notification. Setting it causes one.
    running: Option<SkewedClock>,
    tracees: Tracees,
    children: Option<Children>,
    timers: TimerFds,
    /// Processes whose only handlers without `SA_RESTART` are for termination signals.
    unguarded: BTreeSet<Thread>,
    /// The `ptrace` calls of debuggers, each waiting until the tracer has detached from a thread.
    debuggers: Vec<(Notification, Thread)>,
    /// The calls of `sync` and `syncfs` that the disk holds.
    held_syncs: Vec<Notification>,
}

struct Clock {
    page: TimePage,
    vdso: VdsoPatch,
}

/// An intercepted call that awaits its answer.
#[derive(Clone, Copy)]
struct Notification {
    id: u64,
    thread: Thread,
    call: Syscall,
}

enum Answer {
    /// The kernel executes the call.
    Continue,
    /// The thread makes the call again. It must have been interrupted, or it would see the kernel-internal error.
    Restart,
    Return(nix::Result<i64>),
    /// The answer is sent separately.
    Deferred,
}

impl Tracer {
    pub fn new(
        listener: OwnedFd,
        config: TracerConfig,
        proc: Proc,
        clock: Option<(TimePage, VdsoPatch)>,
        children: Option<Children>,
    ) -> Tracer {
        // SAFETY: this ioctl takes an integer.
        let _ = unsafe {
            libc::ioctl(
                listener.as_raw_fd(),
                libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS,
                SYNC_WAKE_UP,
            )
        };
        Tracer {
            listener,
            config,
            proc,
            clock: clock.map(|(page, vdso)| Clock { page, vdso }),
            running: None,
            tracees: Tracees::default(),
            children,
            timers: TimerFds::default(),
            unguarded: BTreeSet::new(),
            debuggers: Vec::new(),
            held_syncs: Vec::new(),
        }
    }

    /// Runs until no process with the filter is left.
    pub fn serve(&mut self) {
        request_short_slice();
        // SAFETY: the default action is no handler. Stops raise no `SIGCHLD` while it is ignored.
        let _ = unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) };
        let children = SigSet::from(Signal::SIGCHLD);
        let flags = SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK;
        let stops = children
            .thread_block()
            .and_then(|()| SignalFd::with_flags(&children, flags));
        let Ok(stops) = stops else {
            return;
        };
        loop {
            let exits = self
                .children
                .as_ref()
                .map_or(stops.as_fd(), |children| children.exits.0.as_fd());
            let mut ready = [self.listener.as_fd(), stops.as_fd(), exits]
                .map(|fd| PollFd::new(fd, PollFlags::POLLIN));
            let timeout = (!self.held_syncs.is_empty()).then_some(SYNC_POLL_MS);
            if poll(&mut ready, PollTimeout::from(timeout)).is_err() {
                continue;
            }
            let [calls, stopped, exited] =
                ready.map(|fd| fd.revents().unwrap_or(PollFlags::POLLHUP));
            if !exited.is_empty()
                && let Some(children) = &mut self.children
            {
                children.collect_exits(&self.proc);
            }
            if !stopped.is_empty() {
                let _ = stops.read_signal();
                self.handle_stops();
            }
            if calls.contains(PollFlags::POLLHUP) {
                return;
            }
            for notification in std::mem::take(&mut self.held_syncs) {
                if self.is_pending(notification) {
                    let respond = self.poll_sync(notification);
                    self.send(notification, respond);
                }
            }
            if calls.contains(PollFlags::POLLIN)
                && let Some(notification) = self.receive()
            {
                let respond = self.decide(notification);
                self.send(notification, respond);
            }
        }
    }

    fn handle_stops(&mut self) {
        while let Some((thread, stop)) = next_stop() {
            if stop == Stop::Exec {
                self.tracees
                    .stopped(&self.proc, thread.event_thread(), Stop::Exited);
                self.unguarded.remove(&thread);
                self.inject(thread);
            } else if stop == Stop::Clone {
                self.tracees.adopt(&self.proc, thread.event_thread());
            }
            self.tracees.stopped(&self.proc, thread, stop);
        }
        for (notification, target) in std::mem::take(&mut self.debuggers) {
            match self.tracees.contains(target) {
                true => {
                    // The target may have been guarded again meanwhile.
                    self.tracees.release(target);
                    self.debuggers.push((notification, target));
                }
                false => self.send(notification, Answer::Continue),
            }
        }
    }

    /// `None` if a signal aborted the call meanwhile.
    fn receive(&self) -> Option<Notification> {
        // SAFETY: all fields are integers, and the kernel demands zeros.
        let mut received: seccomp_notif = unsafe { std::mem::zeroed() };
        let request = libc::SECCOMP_IOCTL_NOTIF_RECV;
        // SAFETY: the buffer has the size that the request names.
        let result = unsafe { libc::ioctl(self.listener.as_raw_fd(), request, &mut received) };
        Errno::result(result).ok()?;
        Some(Notification {
            id: received.id,
            thread: Thread(received.pid as i32),
            call: Syscall {
                number: received.data.nr.into(),
                args: received.data.args,
            },
        })
    }

    fn send(&self, notification: Notification, respond: Answer) {
        let mut response = seccomp_notif_resp {
            id: notification.id,
            val: 0,
            error: 0,
            flags: 0,
        };
        match respond {
            Answer::Continue => response.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
            Answer::Restart => response.error = -ERESTARTNOINTR as i32,
            Answer::Return(Ok(value)) => response.val = value,
            Answer::Return(Err(errno)) => response.error = -(errno as i32),
            Answer::Deferred => return,
        }
        let request = libc::SECCOMP_IOCTL_NOTIF_SEND;
        // SAFETY: the kernel only reads the response. It refuses it if the caller is gone.
        let _ = unsafe { libc::ioctl(self.listener.as_raw_fd(), request, &response) };
    }

    /// Whether the caller still waits, so that its thread ID has not been reused and its memory may be written.
    fn is_pending(&self, notification: Notification) -> bool {
        let request = libc::SECCOMP_IOCTL_NOTIF_ID_VALID;
        // SAFETY: the kernel only reads the number.
        unsafe { libc::ioctl(self.listener.as_raw_fd(), request, &notification.id) == 0 }
    }

    fn decide(&mut self, notification: Notification) -> Answer {
        let Notification { thread, call, .. } = notification;
        match call.number {
            number
                if BIRTH_CALLS.contains(&number)
                    || is_kill_call(number)
                    || number == libc::SYS_sched_getaffinity =>
            {
                // The loader has mapped the C library by now.
                if number == libc::SYS_set_tid_address
                    && self.config.flushes_lines
                    && let Ok(process) = self.proc.directory(thread)
                {
                    paxosctl_sim::stdio::buffer_by_line(
                        process,
                        nix::unistd::Pid::from_raw(thread.0),
                    );
                }
                self.children
                    .iter_mut()
                    .for_each(|children| children.observe(&self.proc, thread, &call));
                return Answer::Continue;
            }
            libc::SYS_rt_sigaction => self.note_handler(thread, &call),
            libc::SYS_ptrace => return self.yield_to_debugger(notification),
            _ if call.is_uninterruptible() => self.guard_if_exposed(thread),
            _ => {}
        }
        let running = self
            .clock
            .as_ref()
            .and_then(|clock| clock.page.skewed_clock());
        let previous = std::mem::replace(&mut self.running, running);
        if previous != running {
            self.timers.clock_was_set(&self.proc, previous, running);
            self.tracees.clock_was_set(running);
        }
        match (call.number, running) {
            (libc::SYS_sync | libc::SYS_syncfs, _) => return self.sync_disk(notification),
            (libc::SYS_fallocate, _) => {
                let file = || self.proc.duplicate(thread, call.args[0] as c_int);
                if extend_sparsely(&call.args, file) {
                    return Answer::Return(Ok(0));
                }
            }
            (libc::SYS_execve | libc::SYS_execveat, _) => return self.follow_exec(notification),
            (libc::SYS_setsockopt, _) => self.record(thread, Gap::PacketTimestamps),
            (libc::SYS_io_uring_setup, _) if uring::is_polled(thread, &call) => {
                self.record(thread, Gap::UringDeadlines);
            }
            (libc::SYS_rt_sigaction | libc::SYS_io_uring_setup, _) | (_, None) => {}
            (libc::SYS_adjtimex | libc::SYS_clock_adjtime, Some(clock)) => {
                return self.adjtimex(notification, clock);
            }
            (number, Some(clock))
                if number == libc::SYS_clock_gettime || ABI.time_calls.contains(&number) =>
            {
                return self.emulate_time_call(notification, clock);
            }
            (_, Some(clock)) => return self.translate(thread, call, clock),
        }
        Answer::Continue
    }

    /// Guards a process that installs a handler without `SA_RESTART`: see [`super::tracees`].
    ///
    /// Nearly every server has one for termination signals, which arrive once, and few make intercepted calls. For those
    /// signals the guard waits for [`Tracer::guard_if_exposed`].
    fn note_handler(&mut self, thread: Thread, sigaction: &Syscall) {
        if self.tracees.is_guarded(thread) {
            return;
        }
        let Ok([handler, flags]) = thread.read_words(sigaction.args[1]) else {
            return;
        };
        if handler <= libc::SIG_IGN as u64 || flags & libc::SA_RESTART as u64 != 0 {
            return;
        }
        match sigaction.args[0] as c_int {
            libc::SIGINT | libc::SIGTERM => self.unguarded.extend(self.proc.leader(thread)),
            _ => self.tracees.guard(&self.proc, thread),
        }
    }

    /// Guards a process with a termination handler once it turns out to make calls that must not fail with `EINTR`.
    fn guard_if_exposed(&mut self, thread: Thread) {
        if !self.unguarded.is_empty()
            && !self.tracees.is_guarded(thread)
            && (self.proc.leader(thread)).is_some_and(|leader| self.unguarded.remove(&leader))
        {
            self.tracees.guard(&self.proc, thread);
        }
    }

    /// Detaches from the thread that a debugger in the host is about to trace.
    fn yield_to_debugger(&mut self, notification: Notification) -> Answer {
        let Notification { thread, call, .. } = notification;
        if call.args[0] as c_uint == libc::PTRACE_TRACEME as c_uint {
            if !self.tracees.contains(thread) {
                return Answer::Continue;
            }
            self.tracees.release(thread);
            return Answer::Restart;
        }
        let wanted = Some(call.args[1] as i32);
        let is_target = |other: &Thread| *other != thread && self.proc.inner_id(*other) == wanted;
        let Some(target) = self.tracees.threads().find(is_target) else {
            return Answer::Continue;
        };
        self.tracees.release(target);
        self.debuggers.push((notification, target));
        Answer::Deferred
    }

    /// Makes everything on the host's breakable disk durable. The kernel then syncs the other file systems.
    fn sync_disk(&mut self, notification: Notification) -> Answer {
        let Notification { thread, call, .. } = notification;
        let Some(disk) = self.config.disk.as_ref().map(Path::new) else {
            return Answer::Continue;
        };
        if call.number == libc::SYS_syncfs {
            let device = self.proc.device(thread, call.args[0] as c_int);
            if device.ok() != stat(disk).ok().map(|file| file.st_dev) {
                return Answer::Continue;
            }
        }
        // Dirty pages of shared mappings have yet to reach the disk.
        // The kernel reports their errors to the caller's own `syncfs`.
        let _ = File::open(disk).map(nix::unistd::syncfs);
        self.poll_sync(notification)
    }

    fn poll_sync(&mut self, notification: Notification) -> Answer {
        let is_syncfs = notification.call.number == libc::SYS_syncfs;
        let disk = self.config.disk.as_ref().map(Path::new);
        match disk.map(|disk| poll_global_sync(disk, is_syncfs, notification.id)) {
            Some(Err(Errno::EAGAIN)) => {
                self.held_syncs.push(notification);
                Answer::Deferred
            }
            Some(Err(Errno::EIO)) if is_syncfs => Answer::Return(Err(Errno::EIO)),
            _ => Answer::Continue,
        }
    }

    fn emulate_time_call(&self, notification: Notification, clock: SkewedClock) -> Answer {
        let [first, second, ..] = notification.call.args;
        let is_clock_gettime = notification.call.number == libc::SYS_clock_gettime;
        let now = clock.now(if is_clock_gettime {
            first as c_int
        } else {
            libc::CLOCK_REALTIME
        });
        let (seconds, nanos) = (now / NANOS, now % NANOS);
        let (address, fields, value): (_, &[i64], _) = match notification.call.number {
            libc::SYS_clock_gettime => (second, &[seconds, nanos], 0),
            libc::SYS_gettimeofday => (first, &[seconds, nanos / 1000], 0),
            _ => (first, &[seconds], seconds),
        };
        // Only `clock_gettime` refuses a null pointer.
        let fields = if address == 0 && !is_clock_gettime {
            &[]
        } else {
            fields
        };
        let bytes = Vec::from_iter(fields.iter().flat_map(|field| field.to_ne_bytes()));
        self.return_with(notification, address, &bytes, value)
    }

    /// Answers a read-only `adjtimex`, which also returns the time.
    fn adjtimex(&self, notification: Notification, clock: SkewedClock) -> Answer {
        let Notification { thread, call, .. } = notification;
        let address = call.args[usize::from(call.number == libc::SYS_clock_adjtime)];
        let mut modes = [0; 4];
        if thread.read(address, &mut modes).is_err() || modes != [0; 4] {
            return Answer::Continue;
        }
        let mut bytes = [0; size_of::<libc::timex>()];
        // SAFETY: the buffer has the size of a `timex`, and the kernel needs no alignment.
        let state = unsafe { libc::syscall(libc::SYS_adjtimex, &raw mut bytes) };
        if state < 0 {
            return Answer::Continue;
        }
        let status = &bytes[std::mem::offset_of!(libc::timex, status)..][..4];
        let status = c_int::from_ne_bytes(status.try_into().expect("four bytes"));
        let unit = if status & libc::STA_NANO != 0 {
            1
        } else {
            1000
        };
        let now = clock.now(libc::CLOCK_REALTIME);
        let time = [now / NANOS, now % NANOS / unit].map(i64::to_ne_bytes);
        bytes[std::mem::offset_of!(libc::timex, time)..][..16].copy_from_slice(time.as_flattened());
        self.return_with(notification, address, &bytes, state)
    }

    /// Completes a call that writes `bytes` to `address`. If the tracer cannot, the kernel executes the call.
    fn return_with(&self, to: Notification, address: u64, bytes: &[u8], value: i64) -> Answer {
        if !self.is_pending(to) {
            return Answer::Return(Err(Errno::ESRCH));
        }
        match bytes.is_empty() || to.thread.write(address, bytes).is_ok() {
            true => Answer::Return(Ok(value)),
            false => Answer::Continue,
        }
    }

    /// Arranges for a stop at the start of the new program, or after the failure of `execve`.
    fn follow_exec(&mut self, notification: Notification) -> Answer {
        let Notification { thread, call, .. } = notification;
        if self.tracees.is_guarded(thread) {
            return Answer::Continue;
        }
        if let Err(errno) = self.tracees.attach(thread) {
            if errno != Errno::ESRCH {
                let path = call.args[usize::from(call.number == libc::SYS_execveat)];
                let gap = match self.proc.is_traced(thread) {
                    true => Gap::Debugger,
                    false => Gap::Untraceable,
                };
                match read_path(thread, path) {
                    Some(path) => self.record_program(&program_name(&path), gap),
                    None => self.record(thread, gap),
                }
            }
            return Answer::Continue;
        }
        if self.config.is_killable {
            thread.interrupt();
            return Answer::Continue;
        }
        // Before Linux 5.19 the interrupt would abort the notification, again and again.
        self.send(notification, Answer::Continue);
        thread.interrupt();
        Answer::Deferred
    }

    /// Gives the host's clock to a program that is stopped after `execve`.
    fn inject(&self, thread: Thread) {
        let Some(clock) = &self.clock else {
            return;
        };
        let vdso = self.proc.vdso(thread);
        match vdso.and_then(|vdso| clock.vdso.inject(thread, vdso, clock.page.id)) {
            Ok(()) | Err(Errno::ESRCH) => {}
            Err(Errno::ENOEXEC) => self.record(thread, Gap::Bits32),
            Err(_) => self.record(thread, Gap::Untraceable),
        }
    }

    /// Makes a call with an absolute deadline wait until the host's clock shows it.
    fn translate(&mut self, thread: Thread, call: Syscall, clock: SkewedClock) -> Answer {
        if self.tracees.is_redirected(thread) {
            return Answer::Continue;
        }
        let redirects = match call.number {
            libc::SYS_io_uring_enter => uring::redirects(&self.proc, thread, &call, clock),
            _ => Some(Vec::from_iter(deadlines::redirect(
                &self.proc, thread, &call, clock,
            ))),
        };
        if redirects.as_ref().is_some_and(Vec::is_empty) || self.reads_true_time(thread) {
            return Answer::Continue;
        }
        let is_fixed = match call.number {
            libc::SYS_timerfd_settime => {
                !self.timers.track(&self.proc, thread, call.args[0] as c_int)
            }
            number => number == libc::SYS_timer_settime,
        };
        if is_fixed {
            self.record(thread, Gap::Timers);
        }
        match redirects.map(|redirects| self.tracees.redirect(thread, call, redirects)) {
            Some(Ok(())) => return Answer::Restart,
            Some(Err(Errno::ESRCH)) => {}
            Some(Err(_)) => self.record(thread, Gap::Deadlines),
            None => self.record(thread, Gap::UringDeadlines),
        }
        Answer::Continue
    }

    /// A program without the host's clock computes its deadlines in the true time already.
    fn reads_true_time(&self, thread: Thread) -> bool {
        match (&self.clock, self.proc.vdso(thread)) {
            (Some(clock), Ok(vdso)) => clock.vdso.is_unpatched(thread, vdso),
            (_, vdso) => vdso != Err(Errno::ENOEXEC),
        }
    }

    fn record(&self, thread: Thread, gap: Gap) {
        self.record_program(&self.proc.program(thread), gap);
    }

    fn record_program(&self, program: &str, gap: Gap) {
        if let Some(Clock { page, .. }) = self.clock.as_ref().filter(|_| !program.is_empty()) {
            page.gaps()
                .record(program, gap, page.skewed_clock().is_some());
        }
    }
}

/// A non-empty, NUL-terminated path in a thread's memory.
fn read_path(thread: Thread, address: u64) -> Option<Vec<u8>> {
    let mut path = Vec::new();
    for address in (address..).take(libc::PATH_MAX as usize) {
        let mut byte = [0];
        thread.read(address, &mut byte).ok()?;
        match byte {
            [0] => break,
            [byte] => path.push(byte),
        }
    }
    Some(path).filter(|path| !path.is_empty())
}
