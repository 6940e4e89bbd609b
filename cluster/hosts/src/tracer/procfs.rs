//! The tracer's readers of per-thread files in `/proc`.
//!
//! The owner-only files of a non-dumpable process (`auxv`, `fd`, `fdinfo`) belong to a root that the host's user
//! namespace does not map, so each reader has a fallback that needs only `CAP_SYS_PTRACE`.

use std::ffi::CStr;
use std::fs::File;
use std::io::Read;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{OFlag, openat};
use nix::libc::{self, c_int, clockid_t};
use nix::sys::stat::{Mode, fstat};

use super::ptrace::Thread;

/// An open `/proc`, which stays reachable when the host mounts its own over it.
pub struct Proc(File);

/// One line of `/proc/PID/maps`.
pub struct Mapping {
    pub range: Range<u64>,
    pub offset: u64,
    pub inode: u64,
    /// The first word of the path.
    pub name: String,
}

impl Proc {
    pub fn open() -> std::io::Result<Proc> {
        File::open("/proc").map(Proc)
    }

    fn bytes(&self, path: &str) -> nix::Result<Vec<u8>> {
        let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC;
        let file = openat(&self.0, path, flags, Mode::empty())?;
        let mut bytes = Vec::new();
        let read = File::from(file).read_to_end(&mut bytes);
        read.map_err(|error| Errno::from_raw(error.raw_os_error().unwrap_or(libc::EIO)))?;
        Ok(bytes)
    }

    pub fn directory(&self, thread: Thread) -> nix::Result<OwnedFd> {
        let flags = OFlag::O_PATH | OFlag::O_CLOEXEC;
        openat(&self.0, thread.0.to_string().as_str(), flags, Mode::empty())
    }

    pub fn text(&self, path: &str) -> nix::Result<String> {
        Ok(String::from_utf8_lossy(&self.bytes(path)?).into_owned())
    }

    /// The last number in a line of `/proc/PID/status`.
    fn status(&self, thread: Thread, name: &str) -> Option<i32> {
        let status = self.text(&format!("{}/status", thread.0)).ok()?;
        let last = field(&status, name)?.split_whitespace().last()?;
        last.parse().ok()
    }

    /// The main thread of a thread's process.
    pub fn leader(&self, thread: Thread) -> Option<Thread> {
        self.status(thread, "Tgid").map(Thread)
    }

    /// The thread's ID in its own PID namespace.
    pub fn inner_id(&self, thread: Thread) -> Option<i32> {
        self.status(thread, "NSpid")
    }

    pub fn is_traced(&self, thread: Thread) -> bool {
        self.status(thread, "TracerPid").is_some_and(|id| id != 0)
    }

    /// All threads of a thread's process.
    pub fn threads(&self, thread: Thread) -> Vec<Thread> {
        let path = format!("{}/task", thread.0);
        let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let Ok(dir) = openat(&self.0, path.as_str(), flags, Mode::empty()) else {
            return Vec::new();
        };
        // `read_dir` needs a path. In `struct linux_dirent64`, the length is at 16 and the name at 19.
        let (mut threads, mut buffer) = (Vec::new(), [0_u8; 4096]);
        loop {
            let (fd, room) = (dir.as_raw_fd(), buffer.len());
            // SAFETY: the kernel writes at most `room` bytes.
            let filled = unsafe { libc::syscall(libc::SYS_getdents64, fd, &raw mut buffer, room) };
            if filled <= 0 {
                return threads;
            }
            let mut entries = &buffer[..filled as usize];
            while !entries.is_empty() {
                let length = u16::from_ne_bytes([entries[16], entries[17]]);
                let name = CStr::from_bytes_until_nul(&entries[19..]).ok();
                threads.extend(name.and_then(|name| name.to_str().ok()?.parse().ok().map(Thread)));
                entries = &entries[length.into()..];
            }
        }
    }

    /// The name of a thread's program, for reports.
    pub fn program(&self, thread: Thread) -> String {
        let line = self.bytes(&format!("{}/cmdline", thread.0));
        let name = program_name(&line.unwrap_or_default());
        if !name.is_empty() {
            return name;
        }
        let name = self.text(&format!("{}/comm", thread.0));
        name.unwrap_or_default().trim().to_owned()
    }

    pub fn maps(&self, thread: Thread) -> nix::Result<Vec<Mapping>> {
        let maps = self.text(&format!("{}/maps", thread.0))?;
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let mappings = maps.lines().filter_map(|line| {
            let mut words = line.split_whitespace();
            let (start, end) = words.next()?.split_once('-')?;
            Some(Mapping {
                range: hex(start)?..hex(end)?,
                offset: hex(words.nth(1)?)?,
                inode: words.nth(1)?.parse().ok()?,
                name: words.next().unwrap_or_default().to_owned(),
            })
        });
        Ok(mappings.collect())
    }

    /// The address of a thread's vDSO.
    pub fn vdso(&self, thread: Thread) -> nix::Result<u64> {
        let found = match self.bytes(&format!("{}/auxv", thread.0)) {
            Ok(bytes) => {
                let word = |bytes: &[u8]| u64::from_ne_bytes(bytes.try_into().expect("8 bytes"));
                let mut pairs = bytes.as_chunks::<16>().0.iter();
                let pair = pairs.find(|pair| word(&pair[..8]) == libc::AT_SYSINFO_EHDR);
                pair.map(|pair| word(&pair[8..]))
            }
            Err(_) => {
                let mut maps = self.maps(thread)?.into_iter();
                let vdso = maps.find(|mapping| mapping.name == "[vdso]");
                vdso.map(|mapping| mapping.range.start)
            }
        };
        found.ok_or(Errno::ENOEXEC)
    }

    pub fn fdinfo(&self, thread: Thread, fd: c_int) -> nix::Result<String> {
        self.text(&format!("{}/fdinfo/{fd}", thread.0))
            .or_else(|_| {
                let copy = self.duplicate(thread, fd)?;
                self.text(&format!("self/fdinfo/{}", copy.as_raw_fd()))
            })
    }

    /// The device of the file system that an open file is on.
    pub fn device(&self, thread: Thread, fd: c_int) -> nix::Result<libc::dev_t> {
        let path = format!("{}/fd/{fd}", thread.0);
        let file = openat(&self.0, path.as_str(), OFlag::O_PATH, Mode::empty())
            .or_else(|_| self.duplicate(thread, fd))?;
        Ok(fstat(&file)?.st_dev)
    }

    /// A copy of a process's file descriptor.
    pub fn duplicate(&self, thread: Thread, fd: c_int) -> nix::Result<OwnedFd> {
        let leader = self.leader(thread).ok_or(Errno::ESRCH)?;
        // SAFETY: both calls take numbers, and return a new descriptor.
        unsafe {
            let own = |fd| Errno::result(fd).map(|fd| OwnedFd::from_raw_fd(fd as c_int));
            let process = own(libc::syscall(libc::SYS_pidfd_open, leader.0, 0))?;
            own(libc::syscall(
                libc::SYS_pidfd_getfd,
                process.as_raw_fd(),
                fd,
                0,
            ))
        }
    }

    /// The clock of a POSIX timer.
    pub fn timer_clock(&self, thread: Thread, timer: c_int) -> Option<clockid_t> {
        let timers = self.text(&format!("{}/timers", thread.0)).ok()?;
        let (_, behind) = timers.split_once(&format!("ID: {timer}\nsignal"))?;
        field(behind, "ClockID")?.parse().ok()
    }
}

/// The value in the first line of the form `name: value`.
pub fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let mut lines = text.lines();
    lines.find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
}

/// The file name in the first word of a command line. Servers append their status to it.
pub fn program_name(command_line: &[u8]) -> String {
    let mut args = command_line.split(|byte| matches!(byte, 0 | b' '));
    let path = String::from_utf8_lossy(args.next().unwrap_or_default());
    let name = path.rsplit('/').next().unwrap_or_default();
    name.trim_end_matches(':').to_owned()
}
