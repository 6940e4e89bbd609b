//! Spawns a program in a host.

use std::env::split_paths;
use std::ffi::OsStr;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::errno::Errno;
use nix::sys::signal::SigSet;
use nix::unistd::Pid;

use super::error::{SetupFailure, SetupStep};
use super::rootfs;
use crate::sandbox::init_protocol::ProgramSpec;

/// Builds the command with a clean environment, and `HOME` set to its working directory. If that is the host's
/// directory under any path, `own` is used.
pub(super) fn command(start: &ProgramSpec, own: &Path) -> Command {
    let inode = |path: &Path| fs::metadata(path).map(|dir| (dir.dev(), dir.ino())).ok();
    let is_own = inode(own).is_some_and(|own| Some(own) == inode(Path::new(&start.dir)));
    let dir = match is_own {
        true => own,
        false => Path::new(&start.dir),
    };
    let mut argv = start.argv.iter();
    let mut command = Command::new(argv.next().cloned().unwrap_or_default());
    command.args(argv).env_clear();
    if let Some(role) = start.role.clone() {
        let dir = PathBuf::from(&start.dir);
        // SAFETY: the process that spawns programs in a host is single-threaded, so the child is not limited to
        // async-signal-safe calls.
        unsafe { command.pre_exec(move || rootfs::enter(&dir, &role)) };
    } else {
        let homes = ["HOME", "TMPDIR"].map(|name| (name, dir));
        command.envs(homes).current_dir(dir);
    }
    command.envs(start.env.iter().map(|(name, value)| (name, value)));
    // SAFETY: the closure only makes a system call.
    unsafe { command.pre_exec(|| Ok(SigSet::empty().thread_set_mask()?)) };
    command
}

/// Spawns the command. The caller must reap it.
///
/// # Errors
/// The program, its interpreter or its directory is missing or not accessible.
pub(super) fn spawn(mut command: Command, start: &ProgramSpec) -> Result<Pid, SetupFailure> {
    let error = match command.spawn() {
        Ok(child) => return Ok(Pid::from_raw(child.id() as i32)),
        Err(error) => error,
    };
    let name = start.argv.first().cloned().unwrap_or_default();
    let display_name = name.to_string_lossy();
    let dir = Path::new(&start.dir);
    let failure = |step, about: String| Err(SetupFailure::new(step, about, Errno::ENOENT));
    match error.kind() {
        ErrorKind::NotFound if start.is_in_image() => {
            let mut paths = candidates(&name, start).map(|path| rootfs::path_of(&path));
            match paths.any(|path| path.is_file()) {
                true => failure(SetupStep::Interpreter, display_name.into()),
                false => failure(SetupStep::ProgramOfImage, display_name.into()),
            }
        }
        ErrorKind::NotFound if !dir.is_dir() => {
            failure(SetupStep::Directory, dir.display().to_string())
        }
        // Only a name without a slash is looked for in PATH.
        ErrorKind::NotFound if display_name.contains('/') && dir.join(&name).exists() => {
            failure(SetupStep::Interpreter, display_name.into())
        }
        ErrorKind::NotFound => failure(SetupStep::Program, display_name.into()),
        // `execvp` returns `EACCES` if one `PATH` directory is unsearchable and no other has the program.
        ErrorKind::PermissionDenied
            if !display_name.contains('/')
                && !start.is_in_image()
                && !candidates(&name, start).any(|path| path.exists()) =>
        {
            failure(SetupStep::Program, display_name.into())
        }
        _ => Err(SetupFailure::io(SetupStep::Program, display_name, &error)),
    }
}

/// The paths that `execvp` tries for this name.
fn candidates(name: &OsStr, start: &ProgramSpec) -> impl Iterator<Item = PathBuf> {
    let path = start.env.iter().rfind(|(variable, _)| variable == "PATH");
    let dirs: Vec<PathBuf> = match name.as_encoded_bytes().contains(&b'/') {
        true => vec![start.dir.clone().into()],
        false => path
            .iter()
            .flat_map(|(_, path)| split_paths(path))
            .collect(),
    };
    dirs.into_iter().map(move |dir| dir.join(name))
}
