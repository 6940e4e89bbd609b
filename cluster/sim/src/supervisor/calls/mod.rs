//! Answers intercepted system calls.
//!
//! No call may block in the kernel. A handler that cannot complete its call describes the wait in [`Pending`], and runs
//! again after each wake-up.

mod ancillary;
mod changes;
mod closing;
mod directory;
mod disk_call;
mod file_times;
mod files;
mod futex;
mod hypercall;
mod io;
mod layer;
mod lock;
mod memory;
mod message;
mod netlink;
mod overlay;
mod poll;
mod process;
mod resources;
mod signal;
mod socket;
mod sockopt;
mod stat;
mod sync;
mod time;
mod timer;
mod usage;
mod views;

use std::rc::Rc;

use nix::errno::Errno;

use super::clock::{Deadline, Nanos};
use super::descriptors::Handle;
use super::machine::{Machine, NodeId, Process, ProcessId, State, ThreadId};
use crate::GapKind;
use crate::abi::sysno::Sysno::{self, *};
use crate::abi::tracee::{Frame, Tid};
pub use directory::Directories;
pub use file_times::FileTimes;
pub use futex::FutexQueue;
pub use sockopt::raise_loopback;
pub use stat::FileTable;
pub use timer::Timer;

/// Stands for the numbers that Linux does not have, which include the harness's own call.
const UNKNOWN: Sysno = tuxcall;

#[derive(Debug, Clone, Copy)]
pub struct Call {
    pub name: Sysno,
    pub args: [u64; 6],
    pub tid: Tid,
    pub thread: ThreadId,
    pub process: ProcessId,
    pub node: NodeId,
    pub is_harness: bool,
    /// The reason that the handler runs again. `None` at the first attempt.
    wake: Option<Wake>,
}

impl Call {
    pub fn new(frame: &Frame, thread: ThreadId, id: ProcessId, process: &Process) -> Call {
        Call {
            name: frame.name().unwrap_or(UNKNOWN),
            args: frame.arguments(),
            tid: frame.tid,
            thread,
            process: id,
            node: process.node,
            is_harness: process.is_harness,
            wake: None,
        }
    }

    /// An argument of type `int`, whose upper bits are undefined.
    fn int(&self, index: usize) -> i32 {
        self.args[index] as i32
    }

    fn has_flag(&self, index: usize, flags: i32) -> bool {
        self.int(index) & flags != 0
    }

    /// The arguments, with one replaced.
    fn with(&self, index: usize, value: i32) -> [u64; 6] {
        let mut args = self.args;
        args[index] = value as u64;
        args
    }

    pub fn writes(&self) -> bool {
        matches!(
            self.name,
            write | writev | pwrite64 | pwritev | pwritev2 | sendto | sendmsg | sendmmsg | sendfile
        )
    }

    /// Whether a thread that busy-waits is likely to repeat this call.
    pub fn polls(&self, idle_fd: Option<u64>) -> bool {
        if self.reads() || matches!(self.name, accept | accept4) {
            return idle_fd == Some(self.args[0]);
        }
        matches!(
            self.name,
            poll | ppoll
                | select
                | pselect6
                | epoll_wait
                | epoll_pwait
                | sched_yield
                | gettimeofday
                | time
        ) || (self.name == clock_gettime && !self.is_harness)
    }

    pub fn may_end_threads(&self) -> bool {
        matches!(self.name, exit | exit_group | execve | execveat)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wake {
    Event,
    Timeout,
    Signal,
}

/// An intercepted call, and what it waits for.
pub struct Pending {
    pub call: Call,
    pub frame: Frame,
    deadline: Option<Deadline>,
    /// For a condition that raises no event: the interval at which it is checked.
    retry_after: Option<Nanos>,
    handles: Vec<(Rc<Handle>, i16)>,
    /// The address of the signal mask that applies during the wait.
    pub mask: Option<u64>,
    pub awaited_signals: u64,
    pub awaits_exit: bool,
    /// The bytes that have been transferred.
    progress: usize,
    /// The process whose record lock it waits for.
    lock_holder: Option<ProcessId>,
    /// The messages of `sendmmsg` or `recvmmsg` that have been transferred.
    messages: u64,
    on_signal: OnSignal,
    /// The result, if only time has to pass until the call returns it.
    result: Option<nix::Result<u64>>,
    /// The rest of a timeout that does not run while the process is stopped.
    suspended_timeout: Option<Nanos>,
    /// The file of the first argument, if another thread has closed that descriptor during the wait.
    closed_file: Option<closing::ClosedFile>,
    /// The descriptor that the `open` of a FIFO returns once there is a writer.
    fifo: Option<u64>,
    lingering: Option<super::net::SocketId>,
    disk_call: Option<disk_call::DiskCall>,
    /// Whether a stop has ended the wait. A signal that is pending afterwards then precedes the awaited event.
    was_stopped: bool,
    /// The start of a wait that ends a busy loop only if it takes time.
    waiting_since: Option<Nanos>,
}

impl Pending {
    /// The result of the call if it ends early.
    fn transferred(&self) -> u64 {
        if self.messages > 0 {
            self.messages
        } else {
            self.progress as u64
        }
    }

    pub fn new(call: Call, frame: Frame) -> Pending {
        Pending {
            call,
            frame,
            deadline: None,
            retry_after: None,
            handles: Vec::new(),
            mask: None,
            awaited_signals: 0,
            awaits_exit: false,
            progress: 0,
            lock_holder: None,
            messages: 0,
            on_signal: OnSignal::Ignore,
            result: None,
            suspended_timeout: None,
            closed_file: None,
            fifo: None,
            lingering: None,
            disk_call: None,
            was_stopped: false,
            waiting_since: None,
        }
    }
}

/// The result of a wait that a signal ends. The kernel turns its internal codes into a restart or `EINTR`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OnSignal {
    Ignore = 0,
    Fail = 4,
    /// `ERESTARTSYS`: restarts under `SA_RESTART`.
    Restart = 512,
}

enum Outcome {
    /// The kernel executes the call, which will not block.
    Native,
    Return(u64),
    /// Returns 0, and lets other threads run first.
    Yield,
    Block(OnSignal),
    /// The thread has been parked, or the call killed its own process.
    Suspended,
}

type Answer = nix::Result<Outcome>;
const SUCCESS: Answer = Ok(Outcome::Return(0));

/// The fate of the calling thread.
pub enum Next {
    Run,
    Yield,
    Wait,
}

impl Machine {
    pub fn answer(&mut self, call: &Call) -> Next {
        if self.has_closed {
            self.collect_readiness();
        }
        if let Some(rest) = self.pending(call).suspended_timeout.take() {
            self.set_timeout(call, rest);
        }
        let is_interrupted =
            std::mem::take(&mut self.pending(call).was_stopped) && self.has_signal(call.thread);
        let pending = self.pending(call);
        let answer = match pending.result {
            Some(result) => result.map(Outcome::Return),
            None if is_interrupted => Ok(Outcome::Block(pending.on_signal)),
            None if pending.disk_call.is_some() => self.advance_disk_call(call),
            None if pending.closed_file.is_some() => self.dispatch_on_closed_file(call),
            None => self.dispatch(call),
        };
        if self.is_hold_requested() {
            // An injected call may have discarded the device's signal.
            // SAFETY: the call takes no pointers.
            unsafe { libc::syscall(libc::SYS_tkill, call.tid.0, libc::SIGSTOP) };
        }
        let (result, next) = match answer {
            Ok(Outcome::Native) => (None, Next::Run),
            Ok(Outcome::Return(value)) => (Some(value as i64), Next::Run),
            Ok(Outcome::Yield) => (Some(0), Next::Yield),
            Err(errno) => (Some(-(errno as i64)), Next::Run),
            Ok(Outcome::Suspended) => return Next::Wait,
            Ok(Outcome::Block(on_signal))
                if on_signal != OnSignal::Ignore && self.has_signal(call.thread) =>
            {
                (Some(self.interrupt(call, on_signal)), Next::Run)
            }
            Ok(Outcome::Block(on_signal)) => {
                self.pending(call).on_signal = on_signal;
                self.begin_wait(call.thread);
                return Next::Wait;
            }
        };
        let Pending {
            frame, closed_file, ..
        } = self.threads[call.thread]
            .pending
            .take()
            .expect("a pending call");
        if closed_file.is_some() {
            self.has_closed = true;
            self.wake_retriers(call.node);
        }
        match result {
            Some(result) => frame.finish(result),
            None => frame.pass(call.name),
        }
        next
    }

    fn is_hold_requested(&self) -> bool {
        let harness = self.processes.get(super::machine::ROOT);
        harness.is_some_and(|it| it.page.hold_for.load(std::sync::atomic::Ordering::Relaxed) > 0)
    }

    /// Ends a wait as a stop signal does. Most calls are restarted; signal(7) lists those that fail.
    pub fn interrupt_by_stop(&mut self, id: ThreadId) {
        let call = self.threads[id]
            .pending
            .as_ref()
            .expect("a pending call")
            .call;
        if self.pending(&call).on_signal == OnSignal::Ignore {
            return;
        }
        self.wake(id, Wake::Signal);
        let left = self.time_left(&call);
        let pending = self.pending(&call);
        pending.closed_file = None;
        pending.was_stopped =
            call.reads() || matches!(call.name, accept | accept4 | nanosleep | clock_nanosleep);
        let remainder = match call.name {
            nanosleep => call.args[1],
            clock_nanosleep if !call.has_flag(1, libc::TIMER_ABSTIME) => call.args[3],
            _ => 0,
        };
        let _ = call.tid.write(
            remainder,
            self::time::encode(left.unwrap_or(0), self::time::TIMESPEC),
        );
        match call.name {
            _ if pending.transferred() > 0 => pending.result = Some(Ok(pending.transferred())),
            _ if pending.on_signal == OnSignal::Restart => pending.call.wake = None,
            select | pselect6 | ppoll => {
                (pending.deadline, pending.suspended_timeout) = (None, left)
            }
            poll | futex | nanosleep | clock_nanosleep | pause | rt_sigsuspend | msgsnd
            | msgrcv | close => {}
            _ => pending.result = Some(Err(Errno::EINTR)),
        }
    }

    fn pending(&mut self, call: &Call) -> &mut Pending {
        self.threads[call.thread]
            .pending
            .as_mut()
            .expect("a pending call")
    }

    /// Executes a call in the caller's name. Omitted arguments are those of the intercepted call.
    pub fn execute(&mut self, call: &Call, name: Sysno, arguments: &[u64]) -> nix::Result<u64> {
        self.pending(call).frame.execute(name, arguments)
    }

    fn interrupt(&mut self, call: &Call, on_signal: OnSignal) -> i64 {
        self.futexes.remove(call.thread);
        // The kernel applies a temporary mask and a restart code only when it leaves a real call. That call also restores the
        // first argument for a restart; one with a mask is never restarted.
        let _ = match self.pending(call).mask {
            Some(mask) => self.execute(call, rt_sigsuspend, &[mask, 8]),
            None => self.execute(call, gettid, &[]),
        };
        match self.pending(call).transferred() {
            // A signal only ends the lingering.
            _ if call.name == close => 0,
            0 => -(on_signal as i64),
            bytes => bytes as i64,
        }
    }

    fn begin_wait(&mut self, id: ThreadId) {
        let thread = &self.threads[id];
        let pending = thread.pending.as_ref().expect("a pending call");
        for (handle, events) in &pending.handles {
            self.objects.watch(id, handle, *events);
        }
        let deadline = pending
            .deadline
            .map(|deadline| self.clocks(thread.process).due(deadline));
        let until = deadline
            .into_iter()
            .chain(pending.retry_after.map(|after| self.now + after))
            .min();
        self.retriers.extend(pending.retry_after.map(|_| id));
        let call = pending.call;
        // The harness's threads answer each other in no time. A busy loop that asks another thread must still be throttled, or
        // time would stand still.
        if call.is_harness && call.name == futex {
            self.pending(&call).waiting_since = Some(self.now);
        } else {
            self.threads[id].polls = 0;
        }
        self.threads[id].idle_fd = None;
        self.suspend(id, State::Blocked, until.filter(|&at| at < Nanos::MAX / 2));
    }

    pub fn end_wait(&mut self, id: ThreadId, reason: Wake) {
        let pending = self.threads[id].pending.as_mut().expect("a pending call");
        pending.call.wake = Some(reason);
        for (handle, events) in pending.handles.drain(..) {
            self.objects.unwatch(id, &handle, events);
        }
        if pending.waiting_since.is_some_and(|since| since < self.now) {
            self.threads[id].polls = 0;
        }
        self.futexes.remove(id);
        self.retriers.remove(&id);
    }

    /// Fails a call that is not modelled, and reports it.
    fn unmodelled(&mut self, call: &Call, what: impl ToString, errno: Errno) -> Answer {
        self.report(call.process, GapKind::Call(what.to_string()));
        Err(errno)
    }

    fn dispatch(&mut self, call: &Call) -> Answer {
        match call.name {
            futex => self.futex(call),
            epoll_wait | epoll_pwait => self.epoll_wait(call),
            poll | ppoll => self.poll(call),
            select | pselect6 => self.select(call),

            read | readv | pread64 | preadv | preadv2 | recvfrom | recvmsg | recvmmsg | accept
            | accept4 | write | writev | pwrite64 | pwritev | pwritev2 | sendto | sendmsg
            | sendmmsg | sendfile | bind | listen | connect | shutdown | getsockname
            | getpeername | getsockopt | setsockopt | ioctl | timerfd_settime | timerfd_gettime => {
                self.descriptor_call(call)
            }
            close | close_range | dup2 | dup3 => self.close(call),
            socket => self.socket(call),
            // Callers take this for a kind of file that cannot be spliced, and copy instead.
            splice | tee | vmsplice => Err(Errno::EINVAL),

            open | openat | creat => self.open(call),
            getdents64 => self.list_directory(call),
            mmap => self.map(call),
            mremap => self.remap(call),
            readlink | readlinkat => self.readlink(call),
            mknod | mknodat | mkdir | mkdirat | rmdir | unlink | unlinkat | link | linkat
            | symlink | symlinkat | rename | renameat | renameat2 => self.change_entries(call),
            truncate | ftruncate | fallocate | copy_file_range => self.change_contents(call),
            chmod | fchmod | fchmodat | chown | fchown | lchown | fchownat | setxattr
            | lsetxattr | fsetxattr | removexattr | lremovexattr | fremovexattr => {
                self.change_attributes(call)
            }
            utime | utimes | futimesat | utimensat => self.set_file_times(call),
            io_uring_setup | io_setup => {
                self.report(call.process, GapKind::Fallback(call.name.to_string()));
                Err(Errno::ENOSYS)
            }
            fsync | fdatasync | msync | sync | syncfs => self.sync(call),
            flock => self.flock(call),
            fcntl => self.fcntl(call),
            stat | lstat | fstat | newfstatat => self.stat(call),
            statx => self.statx(call),
            statfs | fstatfs => self.statfs(call),

            clock_gettime | clock_getres | gettimeofday | time | adjtimex | clock_adjtime => {
                self.get_time(call)
            }
            nanosleep | clock_nanosleep => self.sleep(call),
            sched_yield => Ok(Outcome::Yield),
            alarm | setitimer | getitimer => self.interval_timer(call),
            timerfd_create => self.create_timerfd(call),
            timer_create => self.create_posix_timer(call),
            timer_settime | timer_gettime | timer_getoverrun | timer_delete => {
                self.posix_timer(call)
            }

            kill | tkill | tgkill | rt_sigqueueinfo | rt_tgsigqueueinfo | pidfd_send_signal => {
                self.kill(call)
            }
            rt_sigaction => self.sigaction(call),
            pause | rt_sigsuspend => self.pause(call),
            rt_sigtimedwait => self.sigtimedwait(call),
            signalfd | signalfd4 => self.signalfd(call),

            wait4 | waitid => self.wait_for_child(call),
            exit => self.exit(call),
            exit_group => {
                self.note_exit_code(call.process, call.tid, call.args[0] as i32);
                Ok(Outcome::Native)
            }
            execve | execveat => Ok(Outcome::Native),
            unshare => self.unshare(call),
            sethostname => self.sethostname(call),
            semop | semtimedop | msgsnd | msgrcv => self.system_v(call),

            getrandom | getcpu | getrusage | times | sysinfo | getgroups | mincore | uname => {
                self.describe_resources(call)
            }
            sched_getaffinity | sched_setaffinity | getpriority | setpriority => {
                self.scheduling_call(call)
            }
            sched_setattr | sched_setparam | sched_setscheduler => Ok(Outcome::Native),

            // It reveals the real core. The harness registered before its filter, so its threads must be able to.
            rseq if call.is_harness => Ok(Outcome::Native),
            rseq => Err(Errno::ENOSYS),

            UNKNOWN => match self.pending(call).frame.registers.call() {
                crate::abi::page::HYPERCALL if call.is_harness => self.hypercall(call),
                number => self.unmodelled(call, format!("system call {number}"), Errno::ENOSYS),
            },
            name => self.unmodelled(call, name, Errno::ENOSYS),
        }
    }
}
