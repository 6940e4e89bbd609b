//! Interception is invisible to programs that handle signals.

use std::fs::{self, File};
use std::mem::zeroed;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicU32, Ordering};

use nix::errno::Errno;
use nix::libc::{self, c_int, c_long};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::Pid;

use super::{ClockedHost, HOUR_US};
use crate::support::hosts::spawn_role;
use crate::support::wait_until;

static SIGNALS: AtomicU32 = AtomicU32::new(0);

/// Installs a handler without `SA_RESTART`.
fn handle(signal: c_int) {
    extern "C" fn count(_: c_int) {
        SIGNALS.fetch_add(1, Ordering::Relaxed);
    }
    // SAFETY: the handler is async-signal-safe.
    unsafe {
        let mut action: libc::sigaction = zeroed();
        action.sa_sigaction = count as *const () as usize;
        assert_eq!(libc::sigaction(signal, &action, null_mut()), 0);
    }
}

#[apply(fast!)]
fn intercepted_calls_never_fail_with_eintr() {
    let mut clocked = ClockedHost::on_breakable_disk();
    for ahead_us in [0, HOUR_US] {
        clocked.set(ahead_us, 1000);
        clocked.run_role("calls_under_signals");
    }
}

#[apply(role!)]
fn calls_under_signals() {
    let other_disk = File::open("/dev/shm").expect("a directory");
    handle(libc::SIGALRM);
    // SAFETY: all buffers outlive the calls.
    unsafe {
        let period = libc::timeval {
            tv_sec: 0,
            tv_usec: 1000,
        };
        let timer = libc::itimerval {
            it_interval: period,
            it_value: period,
        };
        libc::syscall(libc::SYS_setitimer, libc::ITIMER_REAL, &timer, 0);
        let arm = |clock| {
            let timer = libc::timerfd_create(clock, 0);
            let mut times: libc::itimerspec = zeroed();
            times.it_value.tv_sec = 1;
            move || libc::timerfd_settime(timer, libc::TFD_TIMER_ABSTIME, &times, null_mut()).into()
        };
        let calls: [(&str, &dyn Fn() -> c_long); 6] = [
            ("monotonic timer", &arm(libc::CLOCK_MONOTONIC)),
            ("wall-clock timer", &arm(libc::CLOCK_REALTIME)),
            #[cfg(target_arch = "x86_64")]
            ("time", &|| libc::syscall(libc::SYS_time, 0)),
            #[cfg(not(target_arch = "x86_64"))]
            ("gettimeofday", &|| {
                libc::syscall(libc::SYS_gettimeofday, 0, 0)
            }),
            ("syncfs", &|| libc::syncfs(other_disk.as_raw_fd()).into()),
            ("execve", &|| {
                libc::execv(c"/nowhere".as_ptr(), &null()).into()
            }),
            ("sigaction", &|| {
                libc::signal(libc::SIGUSR1, libc::SIG_IGN) as c_long
            }),
        ];
        for (name, call) in calls {
            let until = SIGNALS.load(Ordering::Relaxed) + 50;
            while SIGNALS.load(Ordering::Relaxed) < until {
                assert_ne!(Errno::result(call()), Err(Errno::EINTR), "{name}");
            }
        }
        // A call that blocks is still interrupted.
        let mut pipe = [0; 2];
        libc::pipe(pipe.as_mut_ptr());
        let read = libc::read(pipe[0], [0_u8].as_mut_ptr().cast(), 1);
        assert_eq!(Errno::result(read), Err(Errno::EINTR));
    }
}

fn status(pid: Pid, name: &str) -> String {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("a process");
    let value = status.lines().find_map(|line| line.strip_prefix(name));
    value.expect("a field").trim().to_owned()
}

/// Starts a role, and waits until it is blocked in `epoll_wait`.
fn start_waiting(clocked: &mut ClockedHost, signal: c_int) -> Pid {
    let pid = spawn_role(
        &mut clocked.host,
        &clocked.dir,
        "waits_for_a_signal",
        &signal.to_string(),
    );
    wait_until("it waits", || {
        let out = fs::read_to_string(clocked.dir.join("out")).ok()?;
        (out.contains("waiting") && status(pid, "State:").starts_with('S')).then_some(())
    });
    pid
}

#[apply(role!)]
fn waits_for_a_signal() {
    handle(crate::support::hosts::role_arg().parse().expect("a signal"));
    println!("waiting");
    // SAFETY: there is room for one event.
    let waited = unsafe { libc::epoll_wait(libc::epoll_create1(0), &mut zeroed(), 1, -1) };
    assert_eq!(Errno::result(waited), Err(Errno::EINTR));
    assert_eq!(SIGNALS.load(Ordering::Relaxed), 1);
}

#[apply(fast!)]
fn a_server_with_only_a_termination_handler_is_not_traced() {
    let mut clocked = ClockedHost::new();
    let pid = start_waiting(&mut clocked, libc::SIGTERM);
    assert_eq!(status(pid, "TracerPid:"), "0");
    clocked.host.signal(pid, paxosctl_hosts::Signal::SIGTERM);
    clocked.wait_for_output(pid);
}

#[apply(fast!)]
fn a_guarded_process_ignores_signals_and_pauses_as_usual() {
    let mut clocked = ClockedHost::new();
    let pid = start_waiting(&mut clocked, libc::SIGUSR1);
    assert_ne!(status(pid, "TracerPid:"), "0");
    let switches = || status(pid, "voluntary_ctxt_switches:");
    let is_in = |state| status(pid, "State:").starts_with(state).then_some(());
    let before = switches();
    clocked.host.signal(pid, paxosctl_hosts::Signal::SIGWINCH);
    wait_until("it waits again", || {
        is_in('S').filter(|()| switches() != before)
    });
    clocked.host.pause();
    wait_until("it is stopped", || is_in('t'));
    clocked.host.resume();
    wait_until("it waits again", || is_in('S'));
    clocked.host.signal(pid, paxosctl_hosts::Signal::SIGUSR1);
    clocked.wait_for_output(pid);
}

#[apply(fast!)]
fn a_debugger_in_the_host_can_trace_a_guarded_process() {
    ClockedHost::new().run_role("debugs_its_children");
}

#[apply(role!)]
fn debugs_its_children() {
    handle(libc::SIGUSR1);
    let trace = |request, pid: i32| {
        // SAFETY: these requests take no memory.
        Errno::result(unsafe { libc::ptrace(request, pid, 0_usize, 0_usize) })
    };
    let mut command = Command::new("/bin/true");
    // SAFETY: the closure makes one system call.
    unsafe { command.pre_exec(move || Ok(trace(libc::PTRACE_TRACEME, 0).map(drop)?)) };
    let child = Pid::from_raw(command.spawn().expect("it can be traced").id() as i32);
    assert!(matches!(waitpid(child, None), Ok(WaitStatus::Stopped(..))));
    // Some of the children have not run yet when they are attached to.
    for _ in 0..50 {
        // SAFETY: the child only sleeps, until the host ends.
        match unsafe { libc::fork() } {
            0 => loop {
                nix::unistd::pause();
            },
            child => assert_eq!(trace(libc::PTRACE_SEIZE, child), Ok(0)),
        }
    }
}

#[apply(fast!)]
fn a_background_process_outlives_the_command_that_started_it() {
    let clocked = ClockedHost::new();
    let line = "(until [ -e go ]; do sleep 0.01; done; date > done) >/dev/null 2>&1 &";
    let args = ["sh", "-c", line].map(Into::into);
    let path = vec![("PATH".into(), "/usr/bin:/bin".into())];
    let code = paxosctl_hosts::enter(clocked.host.init_pid(), &clocked.dir, &args, path);
    assert_eq!(code, Ok(0));
    File::create(clocked.dir.join("go")).expect("a file");
    wait_until("it has run `date`", || {
        let output = fs::read(clocked.dir.join("done")).ok();
        output.filter(|output| !output.is_empty())
    });
}
