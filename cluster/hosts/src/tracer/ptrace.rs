//! Thin wrappers around `ptrace`, `waitpid` and cross-process memory access.

use std::io::{IoSlice, IoSliceMut};
use std::ptr;

use nix::errno::Errno;
use nix::libc::{self, c_int, c_long, c_uint};
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

/// A thread, by its ID outside the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Thread(pub i32);

/// A state change of a traced thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// `execve` succeeded; the new program has not run yet.
    Exec,
    /// `PTRACE_INTERRUPT`, the first stop of a new child, or the end of a group-stop.
    Interrupt,
    /// A stop signal stopped the whole process.
    Group,
    /// The thread created a thread or a process, which is traced too.
    Clone,
    /// Entry to or exit from a system call.
    Syscall,
    /// A signal is about to be delivered.
    Signal(c_int),
    Exited,
}

impl Thread {
    /// Attaches without stopping the thread.
    ///
    /// # Errors
    /// The thread is gone, a debugger traces it, or the machine forbids tracing.
    pub fn seize(self) -> nix::Result<()> {
        let options = libc::PTRACE_O_TRACEEXEC
            | libc::PTRACE_O_TRACESYSGOOD
            | libc::PTRACE_O_TRACECLONE
            | libc::PTRACE_O_TRACEFORK
            | libc::PTRACE_O_TRACEVFORK;
        self.request(libc::PTRACE_SEIZE, 0, options as usize)
    }

    /// Stops the thread before it returns to user space.
    pub fn interrupt(self) {
        // `waitpid` reports a thread that is gone.
        let _ = self.request(libc::PTRACE_INTERRUPT, 0, 0);
    }

    /// Restarts a stopped thread with `PTRACE_CONT`, `PTRACE_SYSCALL`, `PTRACE_LISTEN` or `PTRACE_DETACH`.
    pub fn resume(self, how: c_uint, signal: c_int) {
        // `waitpid` reports a thread that is gone.
        let _ = self.request(how, 0, signal as usize);
    }

    /// The other thread ID of an event: the child at [`Stop::Clone`], and at [`Stop::Exec`] the ID that the thread had
    /// before `execve` gave it that of its process.
    pub fn event_thread(self) -> Thread {
        let mut id = self.0 as libc::c_ulong;
        let address = (&raw mut id).expose_provenance();
        let _ = self.request(libc::PTRACE_GETEVENTMSG, 0, address);
        Thread(id as i32)
    }

    /// Runs a single-threaded process to its next system-call stop, delivering signals on the way.
    ///
    /// # Errors
    /// The process exited.
    pub fn run_to_syscall(self) -> nix::Result<()> {
        let mut signal = 0;
        loop {
            self.request(libc::PTRACE_SYSCALL, 0, signal as usize)?;
            signal = match wait(self.0, 0) {
                Some((_, Stop::Syscall)) => return Ok(()),
                None | Some((_, Stop::Exited)) => return Err(Errno::ESRCH),
                Some((_, Stop::Signal(signal))) => signal,
                Some(_) => 0,
            };
        }
    }

    /// Whether the machine lets us trace this thread, which must belong to a fork of this process. It is not disturbed.
    pub fn may_be_traced(self) -> bool {
        static PROBE: u8 = 0;
        // Security modules treat a read of memory like an attachment. A seccomp filter would refuse the request first.
        let read = self.read((&raw const PROBE).addr() as u64, &mut [0]);
        read != Err(Errno::EPERM) && self.request(libc::PTRACE_CONT, 0, 0) == Err(Errno::ESRCH)
    }

    /// Reads a register set, such as `NT_PRSTATUS`, of a stopped thread. That of a 32-bit program is shorter, which gives `ENOEXEC`.
    ///
    /// # Safety
    /// Any bytes must be a valid `T`.
    pub unsafe fn register_set<T>(self, kind: c_int) -> nix::Result<T> {
        // SAFETY: the caller's promise.
        let mut value: T = unsafe { std::mem::zeroed() };
        let mut span = [(&raw mut value).expose_provenance(), size_of::<T>()];
        self.request(
            libc::PTRACE_GETREGSET,
            kind as usize,
            (&raw mut span).expose_provenance(),
        )?;
        (span[1] == size_of::<T>())
            .then_some(value)
            .ok_or(Errno::ENOEXEC)
    }

    /// Writes a register set, such as `NT_PRSTATUS`, of a stopped thread.
    pub fn set_register_set<T>(self, kind: c_int, value: &T) -> nix::Result<()> {
        let mut span = [ptr::from_ref(value).expose_provenance(), size_of::<T>()];
        self.request(
            libc::PTRACE_SETREGSET,
            kind as usize,
            (&raw mut span).expose_provenance(),
        )
    }

    /// Writes eight bytes to a stopped thread, even to read-only memory.
    pub fn write_word(self, address: u64, word: u64) -> nix::Result<()> {
        self.request(libc::PTRACE_POKEDATA, address as usize, word as usize)
    }

    /// A raw `ptrace` request; `data` is a number or the address of a buffer.
    pub fn request(self, request: c_uint, address: usize, data: usize) -> nix::Result<()> {
        // SAFETY: the kernel touches our memory only through `data`, whose callers pass a buffer of the right size.
        let done = unsafe {
            libc::ptrace(
                request,
                self.0,
                ptr::without_provenance_mut::<u8>(address),
                ptr::with_exposed_provenance_mut::<u8>(data),
            )
        };
        Errno::result::<c_long>(done).map(drop)
    }

    /// Reads the thread's memory. It need not be traced.
    pub fn read(self, address: u64, into: &mut [u8]) -> nix::Result<()> {
        let count = into.len();
        let there = [remote(address, count)];
        let read = process_vm_readv(Pid::from_raw(self.0), &mut [IoSliceMut::new(into)], &there)?;
        whole(read, count)
    }

    /// Reads `N` words of eight bytes.
    pub fn read_words<const N: usize>(self, address: u64) -> nix::Result<[u64; N]> {
        let mut words = [[0; 8]; N];
        self.read(address, words.as_flattened_mut())?;
        Ok(words.map(u64::from_ne_bytes))
    }

    /// Writes the thread's memory. It need not be traced.
    pub fn write(self, address: u64, from: &[u8]) -> nix::Result<()> {
        let there = [remote(address, from.len())];
        let written = process_vm_writev(Pid::from_raw(self.0), &[IoSlice::new(from)], &there)?;
        whole(written, from.len())
    }
}

/// The next pending state change of any traced thread.
pub fn next_stop() -> Option<(Thread, Stop)> {
    wait(-1, libc::WNOHANG)
}

fn wait(pid: i32, flags: c_int) -> Option<(Thread, Stop)> {
    let mut status = 0;
    let thread = loop {
        // SAFETY: `status` outlives the call.
        match Errno::result(unsafe { libc::waitpid(pid, &mut status, flags | libc::__WALL) }) {
            Err(Errno::EINTR) => {}
            Err(_) | Ok(0) => return None,
            Ok(id) => break Thread(id),
        }
    };
    const SYSCALL: c_int = libc::SIGTRAP | 0x80;
    let stop = match (status >> 16, libc::WSTOPSIG(status)) {
        _ if !libc::WIFSTOPPED(status) => Stop::Exited,
        (0, SYSCALL) => Stop::Syscall,
        (0, signal) => Stop::Signal(signal),
        (libc::PTRACE_EVENT_EXEC, _) => Stop::Exec,
        (libc::PTRACE_EVENT_STOP, libc::SIGTRAP) => Stop::Interrupt,
        (libc::PTRACE_EVENT_STOP, _) => Stop::Group,
        _ => Stop::Clone,
    };
    Some((thread, stop))
}

fn remote(address: u64, len: usize) -> RemoteIoVec {
    RemoteIoVec {
        base: address as usize,
        len,
    }
}

fn whole(done: usize, count: usize) -> nix::Result<()> {
    match done == count {
        true => Ok(()),
        false => Err(Errno::EFAULT),
    }
}
