//! Access to a thread under `ptrace`: its stops, registers and memory, and system calls made in its name.

use std::mem::MaybeUninit;
use std::path::{Path, PathBuf};

use libc::c_uint;
use nix::errno::Errno;

use crate::abi::arch::{ABI, Registers};
use crate::abi::sysno::{self, Sysno};

/// The smallest page size. All others are multiples of it.
pub const MIN_PAGE_SIZE: u64 = 4096;
/// The call number of a thread that is in none.
pub const NO_CALL: i64 = -1;

/// A thread's ID in the supervisor's PID namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tid(pub i32);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// The filter intercepted a call.
    Call,
    /// The entry or exit of a call that is being stepped through.
    CallBoundary,
    Exec,
    Clone {
        is_vfork: bool,
    },
    /// `PTRACE_EVENT_STOP`: after an interruption, a SIGCONT or a job control signal.
    Trap,
    Signal(i32),
    /// The exit code, or 128 plus the signal.
    Exited(i32),
}

/// A type for which any bytes are a valid value.
pub trait Plain: Copy {}
macro_rules! plain {
    ($($name:ty),*) => { $(impl Plain for $name {})* };
}
plain!(
    u8,
    u16,
    i32,
    u32,
    i64,
    u64,
    libc::epoll_event,
    libc::pollfd,
    libc::stat,
    libc::statx,
    libc::statfs,
    libc::sembuf,
    libc::utsname
);
impl<T: Plain, const N: usize> Plain for [T; N] {}

/// The address and length of a buffer, as in `struct iovec`.
pub type Span = [u64; 2];

/// Waits for the next stop of one thread, or of any.
pub fn wait(thread: Option<Tid>) -> nix::Result<(Tid, Stop)> {
    let mut status = 0;
    // SAFETY: `status` is valid.
    let tid = Errno::result(unsafe {
        libc::waitpid(thread.map_or(-1, |tid| tid.0), &mut status, libc::__WALL)
    })?;
    let stop = match status >> 16 {
        _ if libc::WIFEXITED(status) => Stop::Exited(libc::WEXITSTATUS(status)),
        _ if libc::WIFSIGNALED(status) => Stop::Exited(128 + libc::WTERMSIG(status)),
        0 if libc::WSTOPSIG(status) == libc::SIGTRAP | 0x80 => Stop::CallBoundary,
        0 => Stop::Signal(libc::WSTOPSIG(status)),
        libc::PTRACE_EVENT_SECCOMP => Stop::Call,
        libc::PTRACE_EVENT_EXEC => Stop::Exec,
        libc::PTRACE_EVENT_STOP => Stop::Trap,
        event => Stop::Clone {
            is_vfork: event == libc::PTRACE_EVENT_VFORK,
        },
    };
    Ok((Tid(tid), stop))
}

impl Tid {
    /// A request whose data is a number.
    fn command(self, request: c_uint, data: i32) -> nix::Result<()> {
        // SAFETY: these requests take no pointers.
        Errno::result(unsafe { libc::ptrace(request, self.0, 0_usize, data as usize) }).map(drop)
    }

    fn get<T>(self, request: c_uint) -> nix::Result<T> {
        let mut value = MaybeUninit::<T>::zeroed();
        // SAFETY: each caller names the C type that its request fills.
        unsafe {
            Errno::result(libc::ptrace(
                request,
                self.0,
                size_of::<T>(),
                value.as_mut_ptr(),
            ))?;
            Ok(value.assume_init())
        }
    }

    /// A failure means that the thread was killed, which the next wait reports.
    fn set<T>(self, request: c_uint, value: &T) {
        // SAFETY: each caller passes the C type that its request reads.
        unsafe { libc::ptrace(request, self.0, size_of::<T>(), std::ptr::from_ref(value)) };
    }

    pub fn seize(self) -> nix::Result<()> {
        let children =
            libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEFORK | libc::PTRACE_O_TRACEVFORK;
        let calls =
            libc::PTRACE_O_TRACESECCOMP | libc::PTRACE_O_TRACESYSGOOD | libc::PTRACE_O_TRACEEXEC;
        self.command(libc::PTRACE_SEIZE, children | calls)
    }

    pub fn detach(self) {
        let _ = self.command(libc::PTRACE_DETACH, 0);
    }

    pub fn resume(self, signal: i32) {
        let _ = self.command(libc::PTRACE_CONT, signal);
    }

    pub fn interrupt(self) {
        let _ = self.command(libc::PTRACE_INTERRUPT, 0);
    }

    /// Executes one instruction. With a signal, delivers that and stops at the first instruction of its handler.
    pub fn single_step(self, signal: i32) -> Stop {
        let _ = self.command(libc::PTRACE_SINGLESTEP, signal);
        self.wait()
    }

    pub fn wait(self) -> Stop {
        loop {
            match wait(Some(self)) {
                Err(Errno::EINTR) => {}
                waited => return waited.expect("a traced thread can be awaited").1,
            }
        }
    }

    /// Runs to the next entry or exit of a system call.
    pub fn run_to_boundary(self) {
        loop {
            self.command(libc::PTRACE_SYSCALL, 0)
                .expect("no process is killed from outside");
            if self.wait() == Stop::CallBoundary {
                return;
            }
        }
    }

    /// Whether a thread that was stopped has received SIGKILL since.
    pub fn is_dying(self) -> bool {
        self.get::<u64>(libc::PTRACE_GETEVENTMSG).is_err()
    }

    /// The new thread of a [`Stop::Clone`].
    pub fn child(self) -> Tid {
        Tid(self
            .get::<u64>(libc::PTRACE_GETEVENTMSG)
            .unwrap_or_default() as i32)
    }

    pub fn registers(self) -> Registers {
        Registers::read(self).expect("no process is killed from outside")
    }

    /// Reads a register set, such as `NT_PRSTATUS`. That of a 32-bit program is shorter, which gives `ENOEXEC`.
    pub fn register_set<T: Plain>(self, kind: i32) -> nix::Result<T> {
        let mut value: T = zeroed();
        let mut span: Span = [&raw mut value as u64, size_of::<T>() as u64];
        // SAFETY: the kernel writes at most the span, and any bytes are valid for a `Plain` type.
        Errno::result(unsafe {
            libc::ptrace(libc::PTRACE_GETREGSET, self.0, kind as usize, &raw mut span)
        })?;
        (span[1] == size_of::<T>() as u64)
            .then_some(value)
            .ok_or(Errno::ENOEXEC)
    }

    /// A failure means that the thread was killed, or that the processor lacks the registers.
    pub fn set_register_set<T: Plain>(self, kind: i32, value: &T) {
        let mut span: Span = [std::ptr::from_ref(value) as u64, size_of::<T>() as u64];
        // SAFETY: the kernel reads at most the span.
        unsafe { libc::ptrace(libc::PTRACE_SETREGSET, self.0, kind as usize, &raw mut span) };
    }

    /// `siginfo_t`, in 32-bit words.
    pub fn signal_info(self) -> [i32; 32] {
        self.get(libc::PTRACE_GETSIGINFO).unwrap_or_default()
    }

    pub fn set_signal_info(self, info: &[i32; 32]) {
        self.set(libc::PTRACE_SETSIGINFO, info);
    }

    /// Returns the previous signal mask.
    pub fn change_mask(self, change: impl FnOnce(u64) -> u64) -> u64 {
        let mask: u64 = self.get(libc::PTRACE_GETSIGMASK).unwrap_or_default();
        self.set(libc::PTRACE_SETSIGMASK, &change(mask));
        mask
    }

    /// Runs `action` with a changed signal mask.
    pub fn with_mask<T>(self, change: impl FnOnce(u64) -> u64, action: impl FnOnce() -> T) -> T {
        let mask = self.change_mask(change);
        let result = action();
        self.set(libc::PTRACE_SETSIGMASK, &mask);
        result
    }

    /// Overwrites code.
    pub fn patch(self, address: u64, code: &[u8]) -> nix::Result<()> {
        let start = address / 8 * 8;
        let mut bytes = self.read_all(
            start,
            (address as usize % 8 + code.len()).next_multiple_of(8),
        )?;
        bytes[address as usize % 8..][..code.len()].copy_from_slice(code);
        for (word, at) in bytes.as_chunks().0.iter().zip((start..).step_by(8)) {
            // SAFETY: the address is in the tracee.
            Errno::result(unsafe {
                libc::ptrace(libc::PTRACE_POKETEXT, self.0, at, u64::from_le_bytes(*word))
            })?;
        }
        Ok(())
    }

    /// Fills `values` from consecutive buffers.
    pub fn gather<T: Plain>(self, spans: &[Span], values: &mut [T]) -> nix::Result<()> {
        self.transfer(
            libc::SYS_process_vm_readv,
            [values.as_mut_ptr() as u64, size_of_val(values) as u64],
            spans,
        )
    }

    pub fn scatter<T: Plain>(self, spans: &[Span], values: &[T]) -> nix::Result<()> {
        self.transfer(
            libc::SYS_process_vm_writev,
            [values.as_ptr() as u64, size_of_val(values) as u64],
            spans,
        )
    }

    fn transfer(self, call: i64, local: Span, remote: &[Span]) -> nix::Result<()> {
        // SAFETY: both callers pass a live slice of a `Plain` type, mutable if it is written.
        let copy = || unsafe {
            libc::syscall(
                call,
                self.0,
                &raw const local,
                1_usize,
                remote.as_ptr(),
                remote.len(),
                0_usize,
            )
        };
        (local[1] == 0 || copy() == local[1] as i64)
            .then_some(())
            .ok_or(Errno::EFAULT)
    }

    pub fn read<T: Plain>(self, address: u64) -> nix::Result<T> {
        let mut value = [zeroed()];
        self.gather(&[[address, size_of::<T>() as u64]], &mut value)
            .map(|()| value[0])
    }

    pub fn read_all<T: Plain>(self, address: u64, count: usize) -> nix::Result<Vec<T>> {
        let mut values = vec![zeroed(); count];
        self.gather(&[[address, (count * size_of::<T>()) as u64]], &mut values)
            .map(|()| values)
    }

    /// Reads a C string of at most `PATH_MAX` bytes, without its terminator.
    pub fn read_string(self, address: u64) -> nix::Result<Vec<u8>> {
        let mut text = Vec::new();
        while text.len() < libc::PATH_MAX as usize {
            let at = address + text.len() as u64;
            text.extend(
                self.read_all::<u8>(at, (MIN_PAGE_SIZE - at % MIN_PAGE_SIZE).min(256) as usize)?,
            );
            if let Some(end) = text.iter().position(|&byte| byte == 0) {
                text.truncate(end);
                return Ok(text);
            }
        }
        Err(Errno::ENAMETOOLONG)
    }

    /// Stores a result, unless the pointer is null.
    pub fn write<T: Plain>(self, address: u64, value: T) -> nix::Result<()> {
        match address {
            0 => Ok(()),
            _ => self.write_all(address, &[value]),
        }
    }

    pub fn write_all<T: Plain>(self, address: u64, values: &[T]) -> nix::Result<()> {
        self.scatter(&[[address, size_of_val(values) as u64]], values)
    }

    /// The canonical path of a descriptor, or of the working directory for `AT_FDCWD`, as the thread sees it.
    pub fn path_of(self, fd: i32) -> String {
        self.inner_path(&self.link(&if fd == libc::AT_FDCWD {
            "cwd".to_owned()
        } else {
            format!("fd/{fd}")
        }))
    }

    fn link(self, name: &str) -> PathBuf {
        std::fs::read_link(format!("/proc/{}/{name}", self.0)).unwrap_or_default()
    }

    /// A path from the thread's `/proc` directory, as the thread sees it.
    pub fn inner_path(self, path: &Path) -> String {
        Path::new("/")
            .join(path.strip_prefix(self.link("root")).unwrap_or(path))
            .to_string_lossy()
            .into_owned()
    }

    /// Executes a call in a thread that is stopped outside of any call, and restores its registers.
    pub fn inject(self, call: Sysno, arguments: &[u64]) {
        let registers = self.registers();
        let _ = Frame::at_exit(self, super::vdso::SYSCALL_INSTRUCTION).execute(call, arguments);
        registers.write(self);
    }

    /// The fields of the thread's `stat` from the one with this number in proc(5), which must be 3 or more.
    pub fn stat_fields(self, first: usize) -> Vec<String> {
        let stat = self.proc_file("stat");
        let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
        fields.skip(first - 3).map(str::to_owned).collect()
    }

    /// Makes the C library of the thread's process flush each line, if the harness has asked for that.
    pub fn buffer_by_line(self) {
        if let Ok(process) = std::fs::File::open(format!("/proc/{}", self.0)) {
            crate::stdio::buffer_by_line(process, nix::unistd::Pid::from_raw(self.0));
        }
    }

    /// The text of a file in the thread's `/proc` directory; empty if the thread is gone.
    pub fn proc_file(self, name: &str) -> String {
        let bytes = std::fs::read(format!("/proc/{0}/task/{0}/{name}", self.0)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

pub fn zeroed<T: Plain>() -> T {
    // SAFETY: any bytes are valid for a `Plain` type.
    unsafe { std::mem::zeroed() }
}

/// The value of a line such as `SigPnd:\t0` in a file of `/proc`.
pub fn field<'a>(text: &'a str, name: &str) -> &'a str {
    let mut values = text
        .lines()
        .filter_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    values.next().unwrap_or_default().trim()
}

/// A thread that is stopped inside a system call.
#[derive(Clone)]
pub struct Frame {
    pub tid: Tid,
    /// The registers with which the program made the call.
    pub registers: Registers,
    /// False once the supervisor has executed a call, which leaves the thread at that call's exit.
    is_at_entry: bool,
}

impl Frame {
    pub fn at_entry(tid: Tid) -> Frame {
        Frame {
            tid,
            registers: tid.registers(),
            is_at_entry: true,
        }
    }

    /// For a thread at the exit of a call, given the address of any instruction that makes one.
    pub fn at_exit(tid: Tid, instruction: u64) -> Frame {
        let mut registers = tid.registers();
        registers.set_pc(instruction + ABI.syscall.len() as u64);
        Frame {
            tid,
            registers,
            is_at_entry: false,
        }
    }

    /// `None` for a number that Linux does not have.
    pub fn name(&self) -> Option<Sysno> {
        sysno::name(self.registers.call())
    }

    pub fn arguments(&self) -> [u64; 6] {
        let mut registers = self.registers;
        std::array::from_fn(|index| *registers.argument(index))
    }

    /// Executes a call that does not block.
    pub fn execute(&mut self, call: Sysno, arguments: &[u64]) -> nix::Result<u64> {
        let (tid, mut changed) = (self.tid, self.registers);
        for (index, value) in arguments.iter().enumerate() {
            *changed.argument(index) = *value;
        }
        let number = sysno::number(call).expect("this architecture has the call");
        changed.set_call(number.into());
        if std::mem::take(&mut self.is_at_entry) {
            changed.write(tid);
        } else {
            changed.rewound().write(tid);
            // The thread passes through user mode, where it must not take a signal.
            tid.with_mask(|_| u64::MAX, || tid.run_to_boundary());
        }
        tid.run_to_boundary();
        match *tid.registers().result() as i64 {
            errno @ -4095..0 => Err(Errno::from_raw(-errno as i32)),
            result => Ok(result as u64),
        }
    }

    /// Makes the call return `result` when the thread resumes. If that is a restart code, the last executed call must have had
    /// the original first argument.
    pub fn finish(mut self, result: i64) {
        *self.registers.result() = result as u64;
        if self.is_at_entry {
            self.registers.set_call(NO_CALL);
        }
        self.registers.write(self.tid);
    }

    /// Cancels the call, and leaves the thread just before its instruction.
    pub fn rewind(self) {
        self.registers.rewound().write(self.tid);
    }

    /// Lets the kernel execute the program's own call.
    pub fn pass(mut self, call: Sysno) {
        if !self.is_at_entry {
            let result = self.execute(call, &[]);
            self.finish(result.map_or_else(|errno| -(errno as i64), |value| value as i64));
        }
    }
}
