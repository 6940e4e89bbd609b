//! Operations on files: changes with their effect on timestamps, and locks.

use std::ffi::{CStr, c_char};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use libc::{AT_FDCWD, LOCK_EX, LOCK_NB, LOCK_SH, O_CREAT, O_RDWR, O_TRUNC};
use nix::time::ClockId;

use super::descriptors::{install, number};
use super::program::Wait::{Input, Never};
use super::program::{FDS, Operands, Operation, Outcome};

const PATHS: [&CStr; 7] = [c"a", c"d/b", c"c", c"d/e", c"f", c"d", c"."];

fn path(it: Operands) -> *const c_char {
    PATHS[it.variant % 5].as_ptr()
}

fn other_path(it: Operands) -> *const c_char {
    PATHS[(it.other - FDS[0]) as usize].as_ptr()
}

fn open(path: *const c_char, flags: i32, fd: i32) -> Outcome {
    install(call!(open, path, O_RDWR | flags, 0o644), fd)
}

pub fn tree(_: u64) -> Outcome {
    call!(mkdir, c"d".as_ptr(), 0o755)?;
    FDS.iter()
        .zip(PATHS[..2].iter().cycle())
        .map(|(&fd, path)| open(path.as_ptr(), O_CREAT, fd))
        .collect()
}

pub fn one_file(_: u64) -> Outcome {
    FDS.iter()
        .map(|&fd| open(c"a".as_ptr(), O_CREAT, fd))
        .collect()
}

/// Returns a time after all earlier timestamps, and before all later ones.
pub fn next_tick() -> (i64, i64) {
    let now = || ClockId::CLOCK_REALTIME.now().expect("a clock");
    let start = now();
    while ClockId::CLOCK_REALTIME_COARSE.now().expect("a clock") <= start {
        std::thread::sleep(Duration::from_millis(1));
    }
    (start.tv_sec(), start.tv_nsec())
}

/// Lists the files whose times a call updated, and those with a time that a step set.
fn stamped<T>(change: impl FnOnce() -> nix::Result<T>) -> Outcome {
    let start = next_tick();
    let mut text = change()
        .err()
        .map_or(String::new(), |errno| format!("{errno:?}"));
    let end = ClockId::CLOCK_REALTIME
        .now()
        .map(|it| (it.tv_sec(), it.tv_nsec()))?;
    let named = PATHS
        .map(|path| path.to_string_lossy().into_owned())
        .map(|path| (fs::symlink_metadata(&path), path));
    let opened = FDS.map(|fd| (fs::metadata(format!("/proc/self/fd/{fd}")), fd.to_string()));
    for (file, name) in named.into_iter().chain(opened) {
        let Ok(file) = file else { continue };
        for (field, time) in [
            ("m", (file.mtime(), file.mtime_nsec())),
            ("c", (file.ctime(), file.ctime_nsec())),
        ] {
            match time {
                (..1000, _) => text += &format!(" {name}.{field}={time:?}"),
                _ if time > end => text += &format!(" {name}.{field}=future"),
                _ if time > start => text += &format!(" {name}.{field}"),
                _ => {}
            }
        }
    }
    Ok(text)
}

const TIMES: [[i64; 4]; 4] = [
    [1, 2, 3, 4],
    [5, 6, 0, libc::UTIME_OMIT],
    [0, libc::UTIME_OMIT, 0, libc::UTIME_NOW],
    [0, libc::UTIME_OMIT, 0, libc::UTIME_OMIT],
];

pub const CHANGES: &[Operation] = &[
    Operation("open", 15, Never, |it| {
        stamped(|| {
            open(
                path(it),
                [O_CREAT, O_TRUNC, O_CREAT | libc::O_EXCL][it.variant / 5],
                it.fd,
            )
        })
    }),
    Operation("tmpfile", 1, Never, |it| {
        stamped(|| open(c"d".as_ptr(), libc::O_TMPFILE, it.fd))
    }),
    Operation("pwrite", 3, Never, |it| {
        stamped(|| call!(pwrite64, it.fd, b"ab".as_ptr(), it.variant, 0))
    }),
    Operation("ftruncate", 3, Never, |it| {
        stamped(|| call!(ftruncate, it.fd, it.variant))
    }),
    Operation("fallocate", 1, Never, |it| {
        stamped(|| call!(fallocate, it.fd, 0, 0, 4096))
    }),
    Operation("copy", 1, Never, |it| {
        let mut offsets = [0_i64, 1];
        stamped(|| {
            call!(
                copy_file_range,
                it.other,
                &raw mut offsets[0],
                it.fd,
                &raw mut offsets[1],
                1
            )
        })
    }),
    Operation("fsync", 1, Never, |it| stamped(|| call!(fdatasync, it.fd))),
    Operation("fchmod", 1, Never, |it| {
        stamped(|| call!(fchmod, it.fd, 0o600))
    }),
    Operation("chmod", 5, Never, |it| {
        stamped(|| call!(chmod, path(it), 0o700))
    }),
    Operation("lchown", 5, Never, |it| {
        stamped(|| call!(lchown, path(it), u32::MAX, u32::MAX))
    }),
    Operation("touch", 1, Never, |it| stamped(|| call!(utimensat, it.fd))),
    Operation("utimensat", 20, Never, |it| {
        stamped(|| {
            call!(
                utimensat,
                AT_FDCWD,
                path(it),
                TIMES.as_ptr().wrapping_add(it.variant / 5)
            )
        })
    }),
    Operation("utimes", 5, Never, |it| {
        stamped(|| call!(utimes, path(it), TIMES.as_ptr()))
    }),
    Operation("link", 5, Never, |it| {
        stamped(|| call!(link, other_path(it), path(it)))
    }),
    Operation("symlink", 5, Never, |it| {
        stamped(|| call!(symlink, c"a".as_ptr(), path(it)))
    }),
    Operation("rename", 10, Never, |it| {
        stamped(|| {
            call!(
                renameat2,
                AT_FDCWD,
                other_path(it),
                AT_FDCWD,
                path(it),
                [0, libc::RENAME_EXCHANGE][it.variant / 5]
            )
        })
    }),
    Operation("unlink", 5, Never, |it| stamped(|| call!(unlink, path(it)))),
    Operation("mkdir", 5, Never, |it| {
        stamped(|| call!(mkdirat, AT_FDCWD, path(it), 0o755))
    }),
    Operation("rmdir", 5, Never, |it| stamped(|| call!(rmdir, path(it)))),
    Operation("list", 1, Never, |_| {
        let mut names: Vec<_> = fs::read_dir(".")
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.file_name())
            .collect();
        names.sort();
        Ok(format!("{names:?}"))
    }),
];

const REOPEN: Operation = Operation("reopen", 1, Never, |it| {
    install(call!(open, c"a".as_ptr(), O_RDWR), it.fd)
});
const CLOSE: Operation = Operation("close", 1, Never, |it| number(call!(close, it.fd)));

pub const FLOCK: &[Operation] = &[
    Operation("lock", 2, Input, |it| {
        number(call!(flock, it.fd, [LOCK_EX, LOCK_SH][it.variant]))
    }),
    // A conversion releases the lock first, and would race with a waiter.
    Operation("try", 2, Input, |it| {
        number(call!(
            flock,
            it.fd,
            LOCK_NB | [LOCK_EX, LOCK_SH][it.variant]
        ))
    }),
    Operation("unlock", 1, Never, |it| {
        number(call!(flock, it.fd, libc::LOCK_UN))
    }),
    REOPEN,
    CLOSE,
];

pub fn lock_byte(fd: i32, command: i32, kind: i32, byte: i32) -> Outcome {
    let lock = libc::flock {
        l_type: kind as i16,
        l_whence: 0,
        l_start: byte.into(),
        l_len: 1,
        l_pid: 0,
    };
    number(call!(fcntl, fd, command, &raw const lock))
}

fn lock_record(it: Operands, commands: [i32; 2]) -> Outcome {
    lock_byte(
        it.fd,
        commands[it.variant % 2],
        [libc::F_WRLCK, libc::F_RDLCK, libc::F_UNLCK][it.variant / 2],
        it.other % 2,
    )
}

pub const RECORD_LOCKS: &[Operation] = &[
    Operation("lock", 4, Input, |it| {
        lock_record(it, [libc::F_SETLKW, libc::F_OFD_SETLKW])
    }),
    Operation("try", 6, Never, |it| {
        lock_record(it, [libc::F_SETLK, libc::F_OFD_SETLK])
    }),
    Operation("dup2", 1, Never, |it| number(call!(dup2, it.other, it.fd))),
    CLOSE,
];
