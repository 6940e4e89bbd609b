//! Runs a command on our terminal inside a host that another process started, by joining its namespaces with `setns`.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::ExitStatus;

use nix::sched::{CloneFlags, setns};
use nix::sys::prctl::{set_no_new_privs, set_pdeathsig};
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::unistd::gethostname;
use paxosctl_text::escape_ci_commands;

use super::filesystem::short_dir;
use super::init_protocol::ProgramSpec;
use super::reexec;
use crate::error::{HostError, KernelSettings, SetupFailure, SetupStep};
use crate::process::close_inherited;
use crate::program;
use crate::rootfs::ImageRole;
use crate::tracer::TracerHandle;

/// The shell's exit code for a program that was not found.
const NOT_FOUND: i32 = 127;
const NOT_STARTED: i32 = 126;
/// Prefix added to the command's environment variables while they are passed through; stripped before it starts.
const ENV_PREFIX: &str = "_";

/// Runs a command in `dir` of the host whose init process is `init_pid`, and returns its exit code as a shell would.
/// The command inherits our stdio, and only it reacts to Ctrl-C.
///
/// # Errors
/// The host is gone, or is another user's.
pub fn enter(
    init_pid: u32,
    dir: &Path,
    command: &[OsString],
    env: Vec<(OsString, OsString)>,
) -> Result<i32, HostError> {
    enter_as(reexec::ENTER, init_pid, dir, command, env)
}

/// As [`enter`], for a command and a directory of the host's image.
///
/// # Errors
/// The host is gone, or is another user's.
pub fn enter_image(
    init_pid: u32,
    dir: &Path,
    command: &[OsString],
    env: Vec<(OsString, OsString)>,
) -> Result<i32, HostError> {
    enter_as(reexec::ENTER_IMAGE, init_pid, dir, command, env)
}

fn enter_as(
    role: &str,
    init_pid: u32,
    dir: &Path,
    command: &[OsString],
    env: Vec<(OsString, OsString)>,
) -> Result<i32, HostError> {
    let failed = |doing: &str, error: io::Error| {
        HostError::Other(format!(
            "cannot {doing} the host of process {init_pid}: {error}"
        ))
    };
    fs::metadata(namespace(init_pid, "user")).map_err(|error| failed("enter", error))?;
    // Only a single-threaded process can join a user namespace.
    let child = reexec::command(role).and_then(|mut helper| {
        // Variables such as `LD_PRELOAD` must affect the command, not the helper.
        let env = env
            .into_iter()
            .map(|(name, value)| ([OsStr::new(ENV_PREFIX), &name].join(OsStr::new("")), value));
        helper
            .arg(init_pid.to_string())
            .arg(dir)
            .args(command)
            .envs(env)
            .spawn()
    });
    let status = child.and_then(|mut child| {
        let _ignored = IgnoredSignals::new();
        child.wait()
    });
    Ok(exit_code(status.map_err(|error| failed("enter", error))?))
}

/// Entry point of the re-executed helper. `arguments` are those after the role.
pub(crate) fn run_helper(arguments: Vec<OsString>, is_in_image: bool) -> i32 {
    close_inherited();
    let _ = set_pdeathsig(Signal::SIGKILL);
    match join_and_run(arguments, is_in_image) {
        Ok(status) => exit_code(status),
        Err(failure) => {
            let error = failure.diagnose(&KernelSettings::current());
            // Ignore write errors: stderr may be closed.
            let _ = writeln!(
                io::stderr(),
                "{}",
                escape_ci_commands(&format!("error: {error}"))
            );
            match error {
                HostError::NoProgram { .. } => NOT_FOUND,
                _ if failure.step == SetupStep::ProgramOfImage => NOT_FOUND,
                _ => NOT_STARTED,
            }
        }
    }
}

fn join_and_run(arguments: Vec<OsString>, is_in_image: bool) -> Result<ExitStatus, SetupFailure> {
    let to_failure = |errno| SetupFailure::new(SetupStep::Channel, "", errno);
    let mut arguments = arguments.into_iter();
    let init = arguments
        .next()
        .and_then(|init| init.to_str()?.parse().ok());
    let init: u32 = init.ok_or(to_failure(nix::errno::Errno::EINVAL))?;
    let unmarked = |(name, value): (OsString, OsString)| {
        let name = name.as_bytes().strip_prefix(ENV_PREFIX.as_bytes())?;
        Some((OsStr::from_bytes(name).to_owned(), value))
    };
    let start = ProgramSpec {
        dir: arguments.next().unwrap_or_default(),
        argv: arguments.collect(),
        env: std::env::vars_os().filter_map(unmarked).collect(),
        role: is_in_image.then_some(ImageRole::Exec),
    };
    // The user namespace comes first, as it grants the right to join the others. The mount namespace comes last, as it
    // replaces /proc.
    let kinds = ["user", "ipc", "pid", "net", "uts", "mnt"].map(|kind| namespace(init, kind));
    let open = |path: &String| {
        File::open(path).map_err(|e| SetupFailure::io(SetupStep::Channel, path, &e))
    };
    let files = kinds
        .iter()
        .map(open)
        .collect::<Result<Vec<File>, SetupFailure>>()?;
    let join = |file: &File| setns(file.as_fd(), CloneFlags::empty()).map_err(to_failure);
    let (first, others) = files.split_at(2);
    first.iter().try_for_each(join)?;
    // Join the tracer before the host's /proc hides ours.
    let tracer = TracerHandle::join();
    others.iter().try_for_each(join)?;
    set_no_new_privs().map_err(to_failure)?;
    // A command without the host's clock is better than no command.
    if let Ok(Some(mut tracer)) = tracer {
        tracer.install(None, None, false);
    }
    let name = gethostname().map_err(to_failure)?;
    let mut command = program::command(&start, &short_dir(&name.to_string_lossy()));
    // SAFETY: the closure only makes a system call.
    unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
    let pid = program::spawn(command, &start)?;
    let _ignored = IgnoredSignals::new();
    wait(pid).map_err(to_failure)
}

fn wait(pid: nix::unistd::Pid) -> nix::Result<ExitStatus> {
    use nix::errno::Errno;
    use nix::sys::wait::{WaitStatus, waitpid};
    loop {
        match waitpid(pid, None) {
            Ok(WaitStatus::Exited(_, code)) => return Ok(ExitStatus::from_raw(code << 8)),
            Ok(WaitStatus::Signaled(_, signal, _)) => {
                return Ok(ExitStatus::from_raw(signal as i32));
            }
            Ok(_) | Err(Errno::EINTR) => {}
            Err(errno) => return Err(errno),
        }
    }
}

fn namespace(pid: u32, kind: &str) -> String {
    format!("/proc/{pid}/ns/{kind}")
}

fn exit_code(status: ExitStatus) -> i32 {
    let signal = || 128 + status.signal().unwrap_or_default();
    status.code().unwrap_or_else(signal)
}

/// Guard that ignores SIGINT and SIGQUIT (Ctrl-C and Ctrl-\) until it is dropped.
struct IgnoredSignals([(Signal, SigHandler); 2]);

impl IgnoredSignals {
    fn new() -> IgnoredSignals {
        IgnoredSignals([Signal::SIGINT, Signal::SIGQUIT].map(|kind| {
            // SAFETY: `SIG_IGN` installs no handler.
            let before = unsafe { signal(kind, SigHandler::SigIgn) };
            (kind, before.unwrap_or(SigHandler::SigDfl))
        }))
    }
}

impl Drop for IgnoredSignals {
    fn drop(&mut self) {
        for (kind, before) in self.0 {
            // SAFETY: this restores the previous handler.
            let _ = unsafe { signal(kind, before) };
        }
    }
}
