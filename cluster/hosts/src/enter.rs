//! Running a command in a host that another process started, with our own terminal.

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
use paxosctl_text::no_command;

use super::orders::Start;
use super::place::short_dir;
use super::program;
use super::refused::{Machine, Refused, Step, Trouble};
use super::role;
use super::tracer::Beside;
use crate::process::close_inherited;

/// What shells say of a program that they did not find.
const NOT_FOUND: i32 = 127;
const NOT_STARTED: i32 = 126;
/// Stands before the names of the command's variables on their way to it.
const MARK: &str = "_";

/// Runs a command in `dir` of the host whose first process is `init_pid`, and returns its exit code as
/// a shell has it. Our input and outputs are its own, and Ctrl-C is for it alone.
///
/// # Errors
/// The host is gone, or is another user's.
pub fn enter(
    init_pid: u32,
    dir: &Path,
    command: &[OsString],
    env: Vec<(OsString, OsString)>,
) -> Result<i32, Refused> {
    enter_as(role::ENTER, init_pid, dir, command, env)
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
) -> Result<i32, Refused> {
    enter_as(role::ENTER_IMAGE, init_pid, dir, command, env)
}

fn enter_as(
    role: &str,
    init_pid: u32,
    dir: &Path,
    command: &[OsString],
    env: Vec<(OsString, OsString)>,
) -> Result<i32, Refused> {
    let failed = |doing: &str, error: io::Error| {
        Refused::Other(format!(
            "cannot {doing} the host of process {init_pid}: {error}"
        ))
    };
    fs::metadata(namespace(init_pid, "user")).map_err(|error| failed("enter", error))?;
    // Only a process of one thread can become another user.
    let child = role::command(role).and_then(|mut again| {
        // Variables such as `LD_PRELOAD` are for the command, and not for this program.
        let env = env
            .into_iter()
            .map(|(name, value)| ([OsStr::new(MARK), &name].join(OsStr::new("")), value));
        again
            .arg(init_pid.to_string())
            .arg(dir)
            .args(command)
            .envs(env)
            .spawn()
    });
    let status = child.and_then(|mut child| {
        let _deaf = Deaf::to_terminal();
        child.wait()
    });
    Ok(code(status.map_err(|error| failed("enter", error))?))
}

/// The other process: `arguments` are those after its role.
pub(super) fn inside(arguments: Vec<OsString>, is_in_image: bool) -> i32 {
    close_inherited();
    let _ = set_pdeathsig(Signal::SIGKILL);
    match go(arguments, is_in_image) {
        Ok(status) => code(status),
        Err(trouble) => {
            let refused = trouble.on(&Machine::here());
            // If standard error is gone, there is nobody to tell.
            let _ = writeln!(io::stderr(), "{}", no_command(&format!("error: {refused}")));
            match refused {
                Refused::NoProgram { .. } => NOT_FOUND,
                _ if trouble.step == Step::ProgramOfImage => NOT_FOUND,
                _ => NOT_STARTED,
            }
        }
    }
}

fn go(arguments: Vec<OsString>, is_in_image: bool) -> Result<ExitStatus, Trouble> {
    let talk = |errno| Trouble::new(Step::Talk, "", errno);
    let mut arguments = arguments.into_iter();
    let init = arguments
        .next()
        .and_then(|init| init.to_str()?.parse().ok());
    let init: u32 = init.ok_or(talk(nix::errno::Errno::EINVAL))?;
    let unmarked = |(name, value): (OsString, OsString)| {
        let name = name.as_bytes().strip_prefix(MARK.as_bytes())?;
        Some((OsStr::from_bytes(name).to_owned(), value))
    };
    let start = Start {
        dir: arguments.next().unwrap_or_default(),
        argv: arguments.collect(),
        env: std::env::vars_os().filter_map(unmarked).collect(),
        is_in_image,
    };
    // With the users come the rights to the others; with the files, another /proc.
    let kinds = ["user", "ipc", "pid", "net", "uts", "mnt"].map(|kind| namespace(init, kind));
    let open = |path: &String| File::open(path).map_err(|e| Trouble::io(Step::Talk, path, &e));
    let files = kinds
        .iter()
        .map(open)
        .collect::<Result<Vec<File>, Trouble>>()?;
    let join = |file: &File| setns(file.as_fd(), CloneFlags::empty()).map_err(talk);
    let (first, others) = files.split_at(2);
    first.iter().try_for_each(join)?;
    // Before its /proc hides ours.
    let tracer = Beside::join();
    others.iter().try_for_each(join)?;
    set_no_new_privs().map_err(talk)?;
    // A command with the machine's clock is better than none.
    if let Ok(Some(mut tracer)) = tracer {
        tracer.begin(None);
    }
    let name = gethostname().map_err(talk)?;
    let mut command = program::command(&start, &short_dir(&name.to_string_lossy()));
    // SAFETY: the call is one to the system alone.
    unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
    let pid = program::spawn(command, &start)?;
    let _deaf = Deaf::to_terminal();
    wait(pid).map_err(talk)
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

fn code(status: ExitStatus) -> i32 {
    let signal = || 128 + status.signal().unwrap_or_default();
    status.code().unwrap_or_else(signal)
}

/// As long as this lives, Ctrl-C and Ctrl-\ at the terminal do nothing to this process.
struct Deaf([(Signal, SigHandler); 2]);

impl Deaf {
    fn to_terminal() -> Deaf {
        Deaf([Signal::SIGINT, Signal::SIGQUIT].map(|one| {
            // SAFETY: nothing of ours runs in a handler.
            let before = unsafe { signal(one, SigHandler::SigIgn) };
            (one, before.unwrap_or(SigHandler::SigDfl))
        }))
    }
}

impl Drop for Deaf {
    fn drop(&mut self) {
        for (one, before) in self.0 {
            // SAFETY: it was in force before.
            let _ = unsafe { signal(one, before) };
        }
    }
}
