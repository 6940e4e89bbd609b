//! Finds the `stdout` of a process's C library in its memory, and makes it flush each line.
//!
//! A C library buffers by line only on a terminal, and a program that sees a terminal may change the format of its log. So the
//! output stays a pipe, and we set the flag that `setvbuf` would set. The stream is a static object with a fixed layout in both
//! glibc and musl, so it is found without symbols, also in a static executable.
//!
//! Each function takes the process's directory in `/proc`.

use std::fs::File;
use std::io::{IoSlice, read_to_string};
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;

use nix::fcntl::{AtFlags, OFlag, openat};
use nix::sys::stat::{Mode, fstatat};
use nix::sys::uio::{RemoteIoVec, process_vm_writev};
use nix::unistd::Pid;

/// Bytes that are read of a data segment, or of a stream's buffer.
const MAX_BYTES: u64 = 4 << 20;
/// The 64-bit words that identify a stream.
const STREAM_WORDS: usize = 19;

/// The upper half of `_flags`, the first field of glibc's `FILE`.
const GLIBC_MAGIC: u32 = 0xFBAD;
const GLIBC_DESCRIPTOR_WORD: usize = 14;
/// `_IO_LINE_BUF`
const GLIBC_LINE_FLAG: u32 = 0x200;

/// The flags of musl's `stdout` before its first use.
const MUSL_FLAGS: u32 = 5;
/// The buffer's size, the descriptor, and the byte that causes a flush.
const MUSL_WORDS: [(usize, u32); 3] = [(12, 1024), (15, 1), (18, b'\n' as u32)];
/// `F_SVB`, without which the first write turns line buffering off unless there is a terminal.
const MUSL_LINE_FLAG: u32 = 64;

/// Whether a file with this mode is a pipe that the harness has marked for line buffering.
pub fn is_marked_pipe(mode: u32) -> bool {
    mode & (libc::S_IFMT | libc::S_ISVTX) == libc::S_IFIFO | libc::S_ISVTX
}

/// Whether the words of an object are glibc's `stdout`.
pub fn is_glibc_stdout(words: &[u64]) -> bool {
    words[0] as u32 >> 16 == GLIBC_MAGIC && words[GLIBC_DESCRIPTOR_WORD] as u32 == 1
}

fn is_musl_stdout(words: &[u64]) -> bool {
    words[0] as u32 == MUSL_FLAGS
        && (MUSL_WORDS.iter()).all(|&(index, value)| words[index] as u32 == value)
}

/// Makes the `stdout` of a stopped process flush each line, if it goes to a marked pipe. `None` if nothing was changed.
pub fn buffer_by_line(process: impl AsFd, pid: Pid) -> Option<()> {
    let output = fstatat(&process, "fd/1", AtFlags::empty()).ok()?;
    if !is_marked_pipe(output.st_mode) {
        return None;
    }
    let data = StaticData::read(&process)?;
    let (address, flags) = data.objects().find_map(|(address, words)| {
        let flag = (is_glibc_stdout(words).then_some(GLIBC_LINE_FLAG))
            .or_else(|| is_musl_stdout(words).then_some(MUSL_LINE_FLAG))?;
        Some((address, words[0] as u32 | flag))
    })?;
    // A tracer's `/proc` is mounted read-only.
    let field = RemoteIoVec {
        base: address as usize,
        len: size_of_val(&flags),
    };
    process_vm_writev(pid, &[IoSlice::new(&flags.to_ne_bytes())], &[field])
        .ok()
        .map(drop)
}

/// A copy of the data segments of a process.
pub struct StaticData {
    memory: File,
    /// The address and the words of each.
    segments: Vec<(u64, Vec<u64>)>,
}

impl StaticData {
    /// `None` if the process's memory is not accessible.
    pub fn read(process: impl AsFd) -> Option<StaticData> {
        let open = |name: &str| {
            let file = openat(
                &process,
                name,
                OFlag::O_RDONLY | OFlag::O_CLOEXEC,
                Mode::empty(),
            );
            file.ok().map(File::from)
        };
        let maps = read_to_string(open("maps")?).ok()?;
        let mut data = StaticData {
            memory: open("mem")?,
            segments: Vec::new(),
        };
        for (from, to) in data_segments(&maps) {
            let bytes = data.bytes(from, to).unwrap_or_default();
            let words = bytes.as_chunks().0.iter().copied().map(u64::from_ne_bytes);
            data.segments.push((from, words.collect()));
        }
        Some(data)
    }

    /// Each address at which a stream may be, with the words from there on.
    pub fn objects(&self) -> impl Iterator<Item = (u64, &[u64])> {
        let segments = self.segments.iter();
        segments.flat_map(|(from, words)| (*from..).step_by(8).zip(words.windows(STREAM_WORDS)))
    }

    /// The current contents of any range of the process's memory.
    pub fn bytes(&self, from: u64, to: u64) -> Option<Vec<u8>> {
        let mut bytes = vec![0; to.checked_sub(from)?.min(MAX_BYTES) as usize];
        self.memory.read_exact_at(&mut bytes, from).ok()?;
        Some(bytes)
    }
}

/// The address ranges of the private, writable mappings of files, and of the anonymous mappings that continue them.
fn data_segments(maps: &str) -> impl Iterator<Item = (u64, u64)> {
    let mut data_end = 0;
    maps.lines().filter_map(move |line| {
        let (range, rest) = line.split_once(" rw-p ")?;
        let (from, to) = range.split_once('-')?;
        let [from, to] = [from, to].map(|address| u64::from_str_radix(address, 16).unwrap_or(0));
        if rest.contains('/') {
            data_end = to;
        }
        [from, to].contains(&data_end).then_some((from, to))
    })
}
