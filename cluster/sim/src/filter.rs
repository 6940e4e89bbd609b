//! The seccomp filter, which decides what the supervisor sees. A call that is in no list here is intercepted.

use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, BPF_W, sock_filter};
use nix::errno::Errno;

use crate::abi::arch::ABI;
use crate::abi::sysno::Sysno::{self, *};
use crate::abi::sysno::number;

/// The smallest mapping that a kernel may align to a huge page.
pub const LARGE_MAPPING: u64 = 2 << 20;

/// Calls that never wait for another thread or for time, and whose results repeat.
#[rustfmt::skip]
const NATIVE: &[Sysno] = &[
    // Memory.
    mmap, munmap, mremap, mprotect, madvise, brk, mlock, mlock2, munlock, mlockall, munlockall, membarrier, mbind,
    get_mempolicy, set_mempolicy, pkey_alloc, pkey_free, pkey_mprotect, memfd_create, process_vm_readv,
    // System V objects.
    shmget, shmat, shmdt, shmctl, semget, semctl, msgget, msgctl,
    // Signal handlers.
    rt_sigaction, rt_sigprocmask, rt_sigreturn, rt_sigpending, sigaltstack,
    // Processes. The supervisor learns of new ones through ptrace events.
    clone, fork, vfork, getpid, getppid, gettid, getpgid, getpgrp, setpgid, getsid, set_tid_address, set_robust_list,
    get_robust_list, prctl, arch_prctl, personality, seccomp, getrlimit, setrlimit, prlimit64, setdomainname,
    sched_getparam, sched_getscheduler, sched_get_priority_max, sched_get_priority_min, sched_rr_get_interval,
    ioprio_get, ioprio_set, pidfd_open, setsid,
    // Credentials.
    getuid, geteuid, getresuid, getgid, getegid, getresgid, setuid, setreuid, setresuid, setfsuid, setgid,
    setregid, setresgid, setfsgid, setgroups, capget, capset,
    // Refused in a user namespace.
    settimeofday, clock_settime, syslog,
    // Mounts.
    mount, umount2, chroot, pivot_root, mount_setattr, setns,
    // New descriptors.
    pipe, pipe2, socketpair, dup, eventfd, eventfd2, epoll_create, epoll_create1, epoll_ctl, inotify_init,
    inotify_init1, inotify_add_watch, inotify_rm_watch,
    // Files.
    pread64, preadv, lseek, getdents, fadvise64, readahead, access, faccessat, faccessat2, getcwd, chdir,
    fchdir, umask, getxattr, lgetxattr, fgetxattr, listxattr, llistxattr, flistxattr, sync_file_range,
];

/// Calls that fail with `ENOSYS` unreported. Older kernels or container runtimes refuse them too, so programs have a
/// fallback.
#[rustfmt::skip]
const OPTIONAL: &[Sysno] = &[
    clone3, openat2, epoll_pwait2,
    perf_event_open, userfaultfd, bpf, keyctl, add_key, request_key, landlock_create_ruleset, sched_getattr,
];

/// The numbers of the calls that are newer than the kernel that programs see. They are the same on all architectures, and are
/// treated like [`OPTIONAL`].
const NEWER_CALLS: std::ops::Range<u32> = 448..1024;
/// The first option of `prctl` that is newer than that kernel.
const NEWER_PRCTL: i32 = 63;
/// The first advice of `madvise`, and the flags of `memfd_create`, that are newer.
const NEWER_ADVICE: i32 = 24;
const NEWER_MEMFD_FLAGS: i32 = (libc::MFD_NOEXEC_SEAL | libc::MFD_EXEC) as i32;

const ALLOW: u32 = libc::SECCOMP_RET_ALLOW;
const INTERCEPT: u32 = libc::SECCOMP_RET_TRACE;
const REFUSE: u32 = libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32;
const INVALID: u32 = libc::SECCOMP_RET_ERRNO | libc::EINVAL as u32;

/// A test of 32 bits of `struct seccomp_data`.
#[derive(Clone, Copy)]
struct Test {
    offset: u32,
    operation: u32,
    value: u32,
    is_negated: bool,
}

const fn test(index: u32, operation: u32, value: i32) -> Test {
    Test {
        offset: ARGUMENTS + 8 * index,
        operation,
        value: value as u32,
        is_negated: false,
    }
}

const fn is(index: u32, value: i32) -> Test {
    test(index, BPF_JEQ, value)
}

const fn has(index: u32, flags: i32) -> Test {
    test(index, BPF_JSET, flags)
}

const fn not(test: Test) -> Test {
    Test {
        is_negated: true,
        ..test
    }
}

/// Two tests of a length, one of which passes if it is that of a [`LARGE_MAPPING`].
const fn is_large(index: u32) -> [Test; 2] {
    let upper = Test {
        offset: ARGUMENTS + 8 * index + 4,
        ..has(index, -1)
    };
    [test(index, BPF_JGE, LARGE_MAPPING as i32), upper]
}

const MAY_BE_PLACED: Test = not(has(3, libc::MAP_FIXED | libc::MAP_FIXED_NOREPLACE));

/// The actions for calls whose arguments pass all tests. The first match precedes all lists.
#[rustfmt::skip]
const RULES: &[(Sysno, &[Test], u32)] = &[
    // Go's scheduler polls its network like this between goroutines, and never in a loop without other calls. The C libraries
    // differ in passing the size of a signal set.
    (epoll_pwait, &[is(2, GO_EPOLL_EVENTS), is(3, 0), not(is(5, SIGNAL_SET_BYTES))], ALLOW),
    (fcntl, &[is(1, libc::F_GETFL)], ALLOW),
    (fcntl, &[is(1, libc::F_SETFL), not(has(2, libc::O_DIRECT))], ALLOW),
    (fcntl, &[is(1, libc::F_GETFD)], ALLOW),
    (fcntl, &[is(1, libc::F_SETFD)], ALLOW),
    (ioctl, &[is(1, libc::FIONBIO as i32)], ALLOW),
    (ioctl, &[is(1, libc::FIOCLEX as i32)], ALLOW),
    (ioctl, &[is(1, libc::TCGETS as i32)], ALLOW),
    (ppoll, &[is(4, crate::abi::page::MARK as i32)], ALLOW),
    (mmap, &[is(2, libc::PROT_READ | libc::PROT_EXEC)], INTERCEPT),
    (mmap, &[has(3, libc::MAP_SHARED)], INTERCEPT),
    (mmap, &[is_large(1)[0], MAY_BE_PLACED], INTERCEPT),
    (mmap, &[is_large(1)[1], MAY_BE_PLACED], INTERCEPT),
    (mremap, &[is_large(2)[0], is(3, libc::MREMAP_MAYMOVE)], INTERCEPT),
    (mremap, &[is_large(2)[1], is(3, libc::MREMAP_MAYMOVE)], INTERCEPT),
    (rt_sigaction, &[is(0, libc::SIGSEGV)], INTERCEPT),
    (rt_sigaction, &[is(0, libc::SIGCHLD)], INTERCEPT),
    (rt_sigaction, &[is(0, libc::SIGTRAP)], INTERCEPT),
    (prctl, &[test(0, BPF_JGE, NEWER_PRCTL)], INVALID),
    (madvise, &[test(2, BPF_JGE, NEWER_ADVICE)], INVALID),
    (memfd_create, &[has(1, NEWER_MEMFD_FLAGS)], INVALID),
];

/// Listed only so that the filter ends early.
const FREQUENT: &[Sysno] = &[futex, read, write, epoll_wait, epoll_pwait];

/// The size of the event buffer in Go's `netpoll`.
const GO_EPOLL_EVENTS: i32 = 128;
const SIGNAL_SET_BYTES: i32 = 8;

/// Offsets in `struct seccomp_data`.
const NUMBER: u32 = 0;
const ARCH: u32 = 4;
const ARGUMENTS: u32 = 16;

/// Installs the filter for the calling thread and its descendants.
pub fn install() -> nix::Result<()> {
    let instruction = |code: u32, k, jt, jf| sock_filter {
        code: code as u16,
        jt,
        jf,
        k,
    };
    let load = |offset| instruction(BPF_LD | BPF_W | BPF_ABS, offset, 0, 0);
    let skip_unless = |value, count| instruction(BPF_JMP | BPF_JEQ, value, 0, count);
    let answer = |action| instruction(BPF_RET, action, 0, 0);

    let is_native = instruction(BPF_JMP | BPF_JEQ, ABI.audit_arch, 1, 0);
    let mut code = vec![load(ARCH), is_native, answer(REFUSE), load(NUMBER)];
    for &(call, tests, action) in RULES {
        let Some(call) = number(call) else { continue };
        code.push(skip_unless(call, 2 * tests.len() as u8 + 2));
        for (index, test) in tests.iter().enumerate() {
            // A failed test skips the later ones, and the action.
            let skipped = 2 * (tests.len() - index) as u8 - 1;
            let (jt, jf) = if test.is_negated {
                (skipped, 0)
            } else {
                (0, skipped)
            };
            code.extend([
                load(test.offset),
                instruction(BPF_JMP | test.operation, test.value, jt, jf),
            ]);
        }
        code.extend([answer(action), load(NUMBER)]);
    }
    for (calls, action) in [(FREQUENT, INTERCEPT), (NATIVE, ALLOW), (OPTIONAL, REFUSE)] {
        let numbers = calls.iter().filter_map(|&call| number(call));
        code.extend(numbers.flat_map(|call| [skip_unless(call, 1), answer(action)]));
    }
    code.extend([
        instruction(BPF_JMP | BPF_JGE, NEWER_CALLS.start, 0, 2),
        instruction(BPF_JMP | BPF_JGE, NEWER_CALLS.end, 1, 0),
        answer(REFUSE),
        answer(INTERCEPT),
    ]);

    nix::sys::prctl::set_no_new_privs()?;
    let program = libc::sock_fprog {
        len: code.len() as u16,
        filter: code.as_mut_ptr(),
    };
    let (mode, flags) = (
        libc::SECCOMP_SET_MODE_FILTER,
        libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW,
    );
    // SAFETY: the kernel copies the program, which is valid for its length.
    Errno::result(unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) })
        .map(drop)
}

/// A further filter, which also intercepts positional reads. Each word is a `struct sock_filter`.
pub fn for_positional_reads() -> [u64; 5] {
    let word =
        |code: u32, skipped: u64, k: u32| u64::from(code) | skipped << 16 | u64::from(k) << 32;
    [
        word(BPF_LD | BPF_W | BPF_ABS, 0, NUMBER),
        word(BPF_JMP | BPF_JEQ, 2, libc::SYS_pread64 as u32),
        word(BPF_JMP | BPF_JEQ, 1, libc::SYS_preadv as u32),
        word(BPF_RET, 0, ALLOW),
        word(BPF_RET, 0, INTERCEPT),
    ]
}
