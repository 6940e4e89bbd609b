//! The seccomp filter, which decides what the supervisor sees. A call that is in no list here is intercepted.

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W, sock_filter};
use nix::errno::Errno;
use syscalls::Sysno::{self, *};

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
    get_robust_list, prctl, arch_prctl, personality, seccomp, getrlimit, setrlimit, prlimit64, uname, setdomainname,
    sched_getparam, sched_getscheduler, sched_get_priority_max, sched_get_priority_min, sched_rr_get_interval,
    ioprio_get, ioprio_set, clock_getres, pidfd_open, setsid,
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
    clone3, openat2, epoll_pwait2, futex_waitv,
    perf_event_open, userfaultfd, bpf, keyctl, add_key, request_key, landlock_create_ruleset, sched_getattr,
];

/// Calls that are native if the argument with this index has this value.
const NATIVE_WITH: &[(Sysno, u32, u32)] = &[
    (fcntl, 1, libc::F_GETFL as u32),
    (fcntl, 1, libc::F_SETFL as u32),
    (fcntl, 1, libc::F_GETFD as u32),
    (fcntl, 1, libc::F_SETFD as u32),
    (ioctl, 1, libc::FIONBIO as u32),
    (ioctl, 1, libc::FIOCLEX as u32),
    (ioctl, 1, libc::TCGETS as u32),
    (ppoll, 4, crate::page::MARK as u32),
];

/// Native calls that are intercepted if the argument with this index has this value.
const INTERCEPTED_WITH: &[(Sysno, u32, u32)] = &[
    (mmap, 2, (libc::PROT_READ | libc::PROT_EXEC) as u32),
    (rt_sigaction, 0, libc::SIGSEGV as u32),
    (rt_sigaction, 0, libc::SIGCHLD as u32),
    (rt_sigaction, 0, libc::SIGTRAP as u32),
];

/// Listed only so that the filter ends early.
const FREQUENT: &[Sysno] = &[futex, read, write, epoll_wait];

/// The size of the event buffer in Go's `netpoll`.
const GO_EPOLL_EVENTS: u32 = 128;
const SIGNAL_SET_BYTES: u32 = 8;

const AUDIT_ARCH_X86_64: u32 = 0xc000_003e;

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
    let allow = answer(libc::SECCOMP_RET_ALLOW);
    let refuse = answer(libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32);

    let is_64_bit = instruction(BPF_JMP | BPF_JEQ, AUDIT_ARCH_X86_64, 1, 0);
    let mut code = vec![load(ARCH), is_64_bit, refuse, load(NUMBER)];
    let intercept = answer(libc::SECCOMP_RET_TRACE);
    for (calls, action) in [(NATIVE_WITH, allow), (INTERCEPTED_WITH, intercept)] {
        for &(call, index, value) in calls {
            let argument = load(ARGUMENTS + 8 * index);
            code.extend([
                skip_unless(call as u32, 4),
                argument,
                skip_unless(value, 1),
                action,
                load(NUMBER),
            ]);
        }
    }
    code.extend([
        skip_unless(mmap as u32, 4),
        load(ARGUMENTS + 8 * 3),
        instruction(BPF_JMP | libc::BPF_JSET, libc::MAP_SHARED as u32, 0, 1),
        intercept,
        load(NUMBER),
    ]);
    // Go's scheduler polls its network like this between goroutines, and never in a loop without other calls.
    // The C libraries differ in passing the size of a signal set.
    code.extend([
        skip_unless(epoll_pwait as u32, 8),
        load(ARGUMENTS + 8 * 2),
        skip_unless(GO_EPOLL_EVENTS, 5),
        load(ARGUMENTS + 8 * 3),
        skip_unless(0, 3),
        load(ARGUMENTS + 8 * 5),
        instruction(BPF_JMP | BPF_JEQ, SIGNAL_SET_BYTES, 1, 0),
        allow,
        intercept,
    ]);
    for (calls, action) in [(FREQUENT, intercept), (NATIVE, allow), (OPTIONAL, refuse)] {
        code.extend(
            calls
                .iter()
                .flat_map(|&call| [skip_unless(call as u32, 1), action]),
        );
    }
    code.push(intercept);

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
        word(BPF_JMP | BPF_JEQ, 2, pread64 as u32),
        word(BPF_JMP | BPF_JEQ, 1, preadv as u32),
        word(BPF_RET, 0, libc::SECCOMP_RET_ALLOW),
        word(BPF_RET, 0, libc::SECCOMP_RET_TRACE),
    ]
}
