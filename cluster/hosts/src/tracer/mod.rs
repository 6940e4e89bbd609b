//! System-call interception for a host: its own wall clock, and `sync` and `syncfs`, which Linux does not pass on to FUSE.
//!
//! The tracer is a process beside the host. A [`seccomp`] filter notifies it of these calls, and [`handlers`] answers them.
//! It also observes the crashes of [`children`], and makes the [`stdout`](paxosctl_sim::stdio) of new programs flush each line.
//! On a plain disk, it keeps a server's large [preallocations](paxosctl_sim::preallocation) sparse.
//!
//! # Clocks
//!
//! Programs read the time through the vDSO. After each `execve` the tracer patches the vDSO to read a [`time_page`] that all
//! programs of the host share, so one write changes the clock of all of them at once. Direct system calls are answered from
//! the same page, and absolute [`deadlines`] are translated to the true time. What remains on the true time is reported as
//! [`coverage`].
//!
//! Only the wall clock is skewed, as after `date -s`; the monotonic clocks stay true.

mod arch;
mod children;
mod coverage;
mod deadlines;
mod handlers;
mod procfs;
mod ptrace;
mod seccomp;
mod time_page;
mod timerfds;
mod tracees;
mod uring;
mod vdso;

use std::ffi::OsString;
use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};

use nix::errno::Errno;
use nix::libc;
use nix::unistd::{ForkResult, Pid, dup2_stderr, dup2_stdin, dup2_stdout, fork, getppid, setsid};
use paxosctl_faults::host::ClockRate;
use paxosctl_sim::guest;

use super::error::{SetupFailure, SetupStep};
use crate::disk::Disk;
use crate::sandbox::channel::Channel;
pub(crate) use arch::ABI;
pub(crate) use children::can_observe_children;
pub use coverage::ClockCoverage;
use handlers::Tracer;
use procfs::Proc;
use ptrace::Thread;
pub(super) use seccomp::fake_success;
use time_page::TimePage;
use vdso::VdsoPatch;

/// Offset and rate of a host's wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ClockSetting {
    /// Offset from the machine's clock at the time of setting, in microseconds. Negative means behind.
    pub ahead_us: i64,
    /// The clock rate from now on.
    pub rate: ClockRate,
}

impl ClockSetting {
    /// The machine's own time.
    pub const RIGHT: ClockSetting = ClockSetting {
        ahead_us: 0,
        rate: ClockRate::TRUE,
    };

    /// Returns the clock's reading if it is set at the true time `true_time`, both in nanoseconds since 1970. The kernel
    /// cannot represent earlier times, nor those after 2262, so the result is clamped to between 1970 and 2250.
    fn wall_at(self, true_time: i64) -> i64 {
        const YEAR_2250: i64 = 8_835_955_200 * time_page::NANOS;
        let wall = true_time.saturating_add(self.ahead_us.saturating_mul(1000));
        // The coarse clock lags, and must not become negative.
        wall.clamp(time_page::NANOS, YEAR_2250)
    }
}

impl Disk {
    /// Lets the timestamps of files follow a clock with this setting from now on.
    pub(crate) fn set_clock(&self, setting: ClockSetting) {
        // The supervisor of a simulation replaces all timestamps.
        if !guest::is_simulated() {
            self.stamp_by(|truth| setting.wall_at(truth), setting.rate);
        }
    }
}

/// Sets the clock of a simulated host, which has no tracer.
pub(crate) fn set_simulated_clock(setting: ClockSetting) -> ClockSet {
    let truth = time_page::now(libc::CLOCK_REALTIME);
    let (after, rate) = (setting.wall_at(truth), setting.rate);
    let before = guest::set_clock(after, rate.millionths().into());
    ClockSet {
        before_us: (before - truth) / 1000,
        after_us: (after - truth) / 1000,
    }
}

/// A clock's offset from the machine's before and after it was set, in microseconds, as measured inside the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[expect(missing_docs, reason = "said above")]
pub struct ClockSet {
    pub before_us: i64,
    pub after_us: i64,
}

/// Handle to the tracer, held by the host's init process or by a process that enters the host.
pub(super) struct TracerHandle {
    /// The clock's time page, or the reason that there is none. `None` if the host uses the machine's clock.
    page: Option<Result<TimePage, SetupFailure>>,
    /// Channel to the tracer.
    channel: Channel,
}

/// The tracer's resources, acquired before the host is set up.
pub(super) struct TracerProcess {
    clock: Option<(TimePage, VdsoPatch)>,
    channel: Channel,
    proc: Proc,
}

/// Configuration sent to the tracer once the host exists.
#[derive(serde::Serialize, serde::Deserialize)]
struct TracerConfig {
    /// Whether only a fatal signal interrupts a notified call.
    is_killable: bool,
    /// The host's directory, if it is on our FUSE disk.
    disk: Option<OsString>,
    flushes_lines: bool,
}

/// Creates the host's and the tracer's ends for a new host. Call it in the host's IPC namespace.
///
/// # Errors
/// The channel cannot be created, or `/proc` cannot be opened.
pub(super) fn make(has_clock: bool) -> Result<(TracerHandle, TracerProcess), SetupFailure> {
    make_pair(has_clock.then(|| TimePage::create().map_err(clock_failure("share memory"))))
}

fn make_pair(
    page: Option<Result<TimePage, SetupFailure>>,
) -> Result<(TracerHandle, TracerProcess), SetupFailure> {
    let clock: Option<Result<(TimePage, VdsoPatch), SetupFailure>> = page.map(|page| {
        check_processor()?;
        let vdso = VdsoPatch::own().map_err(clock_failure("patch the vDSO"))?;
        Ok((page?, vdso))
    });
    let (ours, other) = Channel::pair().map_err(clock_failure("talk"))?;
    let proc =
        Proc::open().map_err(|error| SetupFailure::io(SetupStep::Clock, "open /proc", &error))?;
    let page = clock.as_ref().map(|clock| match clock {
        Ok((page, _)) => Ok(page.clone()),
        Err(failure) => Err(failure.clone()),
    });
    let handle = TracerHandle {
        page,
        channel: Channel::new(other),
    };
    let process = TracerProcess {
        clock: clock.and_then(Result::ok),
        channel: ours,
        proc,
    };
    Ok((handle, process))
}

/// # Errors
/// The tracer does not support this processor. A breakable disk would then miss `sync`, and lose durable data.
pub(crate) fn check_processor() -> Result<(), SetupFailure> {
    let unsupported =
        || SetupFailure::new(SetupStep::Processor, std::env::consts::ARCH, Errno::ENOSYS);
    ABI.audit_arch.map(drop).ok_or_else(unsupported)
}

fn clock_failure(doing: &'static str) -> impl Fn(Errno) -> SetupFailure {
    move |errno| SetupFailure::new(SetupStep::Clock, doing, errno)
}

impl TracerProcess {
    /// Runs the tracer until the last descendant of `first` exits. That process is a fork of this one, and holds the handle.
    pub fn run(self, first: Pid) {
        let may_trace = Thread(first.as_raw()).may_be_traced();
        let _ = self.channel.send(&may_trace, &[]);
        // An error means that the host's setup failed.
        if let Ok(received) = self.channel.receive::<TracerConfig>()
            && let mut files = received.files.into_iter()
            && let Some(listener) = files.next()
        {
            let children = files.next().and_then(children::Children::new);
            Tracer::new(listener, received.message, self.proc, self.clock, children).serve();
        }
    }
}

impl TracerHandle {
    /// Forks a tracer for the programs that this process will start in the host whose IPC namespace it has joined.
    /// `None` if that host uses the machine's clock.
    ///
    /// # Errors
    /// The tracer cannot be started.
    pub fn join() -> Result<Option<TracerHandle>, SetupFailure> {
        let Some(page) = TimePage::find() else {
            return Ok(None);
        };
        let (handle, process) = make_pair(Some(Ok(page)))?;
        // SAFETY: this process has one thread.
        match unsafe { fork() }.map_err(clock_failure("start a process"))? {
            ForkResult::Parent { .. } => Ok(Some(handle)),
            ForkResult::Child => {
                // Without a tracer, intercepted calls fail with `ENOSYS`. So it survives Ctrl-C and the command, until the
                // last background process of the command has exited, and must not hold the command's pipes open.
                let _ = setsid();
                if let Ok(null) = File::options().read(true).write(true).open("/dev/null") {
                    let _ = (dup2_stdin(&null), dup2_stdout(&null), dup2_stderr(&null));
                }
                drop(handle);
                process.run(getppid());
                // SAFETY: no output is buffered.
                unsafe { libc::_exit(0) }
            }
        }
    }

    /// Installs the seccomp filter for this process and its descendants, which needs `no_new_privs`. `disk` is the
    /// host's directory, if it is on our FUSE disk. The crashes of children are sent to `crashes`. If the machine does
    /// not allow the filter, the kernel handles all calls as usual, and `crashes` is closed.
    pub fn install(
        &mut self,
        disk: Option<OsString>,
        crashes: Option<OwnedFd>,
        flushes_lines: bool,
    ) {
        let may_trace = self.channel.receive::<bool>();
        if may_trace.is_ok_and(|answer| !answer.message) && matches!(self.page, Some(Ok(_))) {
            self.page = Some(Err(SetupFailure::new(SetupStep::Trace, "", Errno::EPERM)));
        }
        if let Err(failure) = self.try_install(disk, crashes, flushes_lines)
            && self.page.is_some()
        {
            self.page = Some(Err(failure));
        }
    }

    fn try_install(
        &self,
        disk: Option<OsString>,
        crashes: Option<OwnedFd>,
        flushes_lines: bool,
    ) -> Result<(), SetupFailure> {
        let has_clock = matches!(self.page, Some(Ok(_)));
        let installed =
            seccomp::install(has_clock, disk.is_some(), crashes.is_some(), flushes_lines);
        let (listener, is_killable) = installed.map_err(clock_failure("trace system calls"))?;
        let config = TracerConfig {
            is_killable,
            disk,
            flushes_lines,
        };
        let files = [&listener].into_iter().chain(&crashes).map(AsFd::as_fd);
        let sent = self.channel.send(&config, &Vec::from_iter(files));
        sent.map_err(|error| SetupFailure::io(SetupStep::Clock, "talk", &error))
    }

    /// Sets the host's clock, for all programs at once.
    ///
    /// # Errors
    /// The host has no clock of its own.
    pub fn set_clock(&self, setting: ClockSetting) -> Result<ClockSet, SetupFailure> {
        let page = match &self.page {
            Some(Ok(page)) => page,
            Some(Err(failure)) => return Err(failure.clone()),
            None => return Err(clock_failure("there is none")(Errno::ENOENT)),
        };
        let before_us = ahead_us(page);
        page.set(setting);
        Ok(ClockSet {
            before_us,
            after_us: ahead_us(page),
        })
    }

    /// Reports the programs that do not follow the host's clock. Only the host's init process may call this.
    pub fn clock_coverage(&self) -> ClockCoverage {
        match &self.page {
            Some(Ok(page)) => coverage::survey(page.gaps()),
            _ => ClockCoverage::default(),
        }
    }
}

/// Measures the clock's offset. Init has an unpatched vDSO, which gives the true time, and the filter, which gives the
/// host's time for direct system calls.
fn ahead_us(page: &TimePage) -> i64 {
    let before = time_page::now(libc::CLOCK_REALTIME);
    let host_time = time_page::now_by_syscall(libc::CLOCK_REALTIME);
    let after = time_page::now(libc::CLOCK_REALTIME);
    // The call waits for the tracer, which takes milliseconds on a busy machine, so it only bounds the offset.
    let intended = page.skewed_clock().map_or(0, |clock| clock.offset());
    intended.max(host_time - after).min(host_time - before) / 1000
}
