//! Errors of creating hosts, with a diagnosis of the machine and the command that fixes it.

use std::path::Path;
use std::{env, fs};

use nix::errno::Errno;
use paxosctl_text::sanitize;
use serde::{Deserialize, Serialize};

use super::detect_container::is_container;

/// Failure to create a host, or to start a program in it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The machine's configuration prevents it; `help` says how to change that.
    #[error("cannot create a sandbox: {cause}; {help}")]
    Machine {
        /// The obstacle.
        cause: String,
        /// The command or setting that removes it.
        help: String,
    },
    /// The program or its interpreter does not exist, or is not in `PATH`.
    #[error("{}", no_program(program))]
    NoProgram {
        /// The name as it was given.
        program: String,
    },
    /// Any other error, as a message.
    #[error("{0}")]
    Other(String),
}

/// The start of the error for a program that an image lacks.
const NO_PROGRAM_IN_IMAGE: &str = "the image has no program";

impl HostError {
    /// Whether a program could not be started because its image does not contain it.
    pub fn is_program_missing_in_image(&self) -> bool {
        matches!(self, HostError::Other(text) if text.starts_with(NO_PROGRAM_IN_IMAGE))
    }
}

fn no_program(program: &str) -> String {
    match program.contains('/') {
        true => format!("there is no program {program}"),
        false => format!("`{program}` is not installed: there is no such program"),
    }
}

/// A failure reported from inside a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SetupFailure {
    pub step: SetupStep,
    /// The file, device or program concerned.
    pub about: String,
    pub errno: i32,
}

/// The step that failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SetupStep {
    Namespaces,
    Users,
    Mount,
    Proc,
    Tun,
    /// Mounting the FUSE disk.
    Disk,
    Network,
    File,
    Program,
    /// Starting a program that the image lacks.
    ProgramOfImage,
    Directory,
    /// Finding a script's interpreter or a program's dynamic loader.
    Interpreter,
    /// Setting up the host's virtual clock.
    Clock,
    /// Using `ptrace`, which clock skew needs.
    Trace,
    /// Finding the tracer's code for this architecture.
    Processor,
    /// Communicating with the sandbox.
    Channel,
}

impl SetupFailure {
    pub fn new(step: SetupStep, about: impl Into<String>, errno: Errno) -> SetupFailure {
        SetupFailure {
            step,
            about: about.into(),
            errno: errno as i32,
        }
    }

    /// Converts an [`std::io`] error.
    pub fn io(step: SetupStep, about: impl Into<String>, error: &std::io::Error) -> SetupFailure {
        let errno = error.raw_os_error().map_or(Errno::EIO, Errno::from_raw);
        SetupFailure::new(step, about, errno)
    }

    /// Explains the failure, given the machine's settings.
    pub fn diagnose(&self, machine: &KernelSettings) -> HostError {
        let errno = Errno::from_raw(self.errno);
        let forbidden = matches!(errno, Errno::EPERM | Errno::EACCES);
        let with_help = |cause: &str, help: &str| HostError::Machine {
            cause: cause.to_owned(),
            help: help.to_owned(),
        };
        match self.step {
            SetupStep::Program if errno == Errno::ENOENT => HostError::NoProgram {
                program: sanitize(&self.about),
            },
            SetupStep::ProgramOfImage => {
                HostError::Other(format!("{NO_PROGRAM_IN_IMAGE} `{}`", sanitize(&self.about)))
            }
            SetupStep::Trace => {
                let (cause, remedy) = paxosctl_sim::platform::ptrace_refusal();
                with_help(&format!("clock skew needs ptrace, but {cause}"), remedy)
            }
            SetupStep::Processor => with_help(
                &format!(
                    "clock skew and breakable disks need an x86-64 or aarch64 processor, and this one is {}",
                    self.about
                ),
                "use another machine, or other faults",
            ),
            SetupStep::Namespaces if errno == Errno::ENOSPC => {
                let name = &machine.exhausted;
                with_help(
                    &format!("the namespace limit is reached (user.{name})"),
                    &format!("`sudo sysctl -w user.{name}=10000` raises the limit"),
                )
            }
            SetupStep::Namespaces if forbidden && machine.only_root => with_help(
                "only root may create user namespaces",
                "`sudo sysctl -w kernel.unprivileged_userns_clone=1` allows them",
            ),
            // `EACCES` comes from the file's own permissions, in a container or not.
            SetupStep::Tun if errno == Errno::EACCES => with_help(
                "no permission to open /dev/net/tun",
                "`sudo chmod 666 /dev/net/tun` allows it",
            ),
            SetupStep::Disk if errno == Errno::EACCES => with_help(
                "no permission to open /dev/fuse",
                "`sudo chmod 666 /dev/fuse` allows it",
            ),
            SetupStep::Disk if machine.container => with_help(
                &format!("the container is not allowed to {self}"),
                &machine.container_help("`--device /dev/fuse`, too"),
            ),
            SetupStep::Disk if matches!(errno, Errno::ENOENT | Errno::ENODEV | Errno::ENXIO) => {
                with_help("there is no /dev/fuse", "`sudo modprobe fuse` creates it")
            }
            SetupStep::Namespaces
            | SetupStep::Users
            | SetupStep::Mount
            | SetupStep::Proc
            | SetupStep::Tun
                if machine.container && (forbidden || self.step == SetupStep::Tun) =>
            {
                with_help(
                    &format!("the container is not allowed to {self}"),
                    &machine.container_help(
                        "`--security-opt seccomp=unconfined --security-opt apparmor=unconfined \
                         --security-opt systempaths=unconfined --device /dev/net/tun --device /dev/fuse`",
                    ),
                )
            }
            SetupStep::Namespaces | SetupStep::Users | SetupStep::Mount
                if forbidden && machine.apparmor =>
            {
                with_help(
                    "AppArmor forbids user namespaces",
                    "an AppArmor profile allows them for this program (see \"Ubuntu\" in paxosctl's install.md), \
                     or `sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0` for all programs \
                     until the next reboot",
                )
            }
            SetupStep::Namespaces if forbidden => with_help(
                "user namespaces are forbidden to this process, as in a chroot or under a seccomp filter",
                "run paxosctl outside of it",
            ),
            SetupStep::Proc if forbidden => with_help(
                "parts of /proc are masked by other mounts",
                "`findmnt -R /proc` shows them: run paxosctl where there are none",
            ),
            SetupStep::Tun if matches!(errno, Errno::ENOENT | Errno::ENODEV | Errno::ENXIO) => {
                with_help("there is no /dev/net/tun", "`sudo modprobe tun` creates it")
            }
            _ => HostError::Other(format!("cannot {self}: {}", errno.desc())),
        }
    }
}

impl std::fmt::Display for SetupFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let doing = match self.step {
            SetupStep::Namespaces => "create namespaces",
            SetupStep::Users => "map user IDs",
            SetupStep::Mount | SetupStep::Proc => "mount",
            SetupStep::Tun | SetupStep::Disk => "use",
            SetupStep::Network => "set up the host's network:",
            SetupStep::File => "write",
            SetupStep::Program | SetupStep::ProgramOfImage => "start",
            SetupStep::Directory => "start a program in",
            SetupStep::Interpreter => "find the interpreter of",
            SetupStep::Clock => "set up clock skew:",
            SetupStep::Trace => "trace programs",
            SetupStep::Processor => "intercept system calls on",
            SetupStep::Channel => "communicate with the sandbox",
        };
        f.write_str(doing)?;
        if !self.about.is_empty() {
            write!(f, " {}", sanitize(&self.about))?;
        }
        Ok(())
    }
}

/// Settings of a machine that are known to prevent isolated hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KernelSettings {
    /// The namespace limit that is 0, or else the most likely one.
    exhausted: String,
    /// Whether only root may create user namespaces, as on old Debian and hardened kernels.
    only_root: bool,
    /// Whether AppArmor restricts user namespaces, as on Ubuntu since 23.10.
    apparmor: bool,
    container: bool,
    /// Whether the container is a Kubernetes pod.
    is_pod: bool,
}

impl KernelSettings {
    /// The settings of this machine.
    pub fn current() -> KernelSettings {
        let is_pod = env::var_os("KUBERNETES_SERVICE_HOST").is_some();
        KernelSettings::read(Path::new("/"), is_pod)
    }

    /// Reads the settings below `root` (`/` outside tests).
    fn read(root: &Path, is_pod: bool) -> KernelSettings {
        let setting = |name: &str| {
            let text = fs::read_to_string(root.join("proc/sys").join(name)).ok()?;
            text.trim().parse::<u64>().ok()
        };
        let limits = ["user", "net", "pid", "mnt", "uts", "ipc"];
        let mut limits = limits
            .map(|kind| format!("max_{kind}_namespaces"))
            .into_iter();
        let exhausted = limits.find(|name| setting(&format!("user/{name}")) == Some(0));
        KernelSettings {
            exhausted: exhausted.unwrap_or_else(|| "max_user_namespaces".into()),
            only_root: setting("kernel/unprivileged_userns_clone") == Some(0),
            apparmor: setting("kernel/apparmor_restrict_unprivileged_userns") == Some(1),
            container: is_container(root, is_pod),
            is_pod,
        }
    }
}

impl KernelSettings {
    /// Advice to start the container with these options.
    fn container_help(&self, options: &str) -> String {
        let pod = match self.is_pod {
            true => "; in Kubernetes, give it `securityContext: {privileged: true}`",
            false => "",
        };
        format!("start the container with {options}{pod}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error message on a machine with these files.
    fn message(step: SetupStep, errno: Errno, files: &[(&str, &str)]) -> String {
        let root = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().expect("below the root")).expect("a directory");
            fs::write(path, text).expect("a file");
        }
        let machine = KernelSettings::read(root.path(), false);
        SetupFailure::new(step, "/x", errno)
            .diagnose(&machine)
            .to_string()
    }

    #[test]
    fn every_known_setting_is_named_with_the_command_that_changes_it() {
        let no_net = [("proc/sys/user/max_net_namespaces", "0\n")];
        let clone = [("proc/sys/kernel/unprivileged_userns_clone", "0\n")];
        let apparmor = [(
            "proc/sys/kernel/apparmor_restrict_unprivileged_userns",
            "1\n",
        )];
        let container = [(".dockerenv", "")];
        let cases = [
            (
                SetupStep::Namespaces,
                Errno::ENOSPC,
                &no_net[..],
                "sysctl -w user.max_net_namespaces=",
            ),
            (
                SetupStep::Namespaces,
                Errno::ENOSPC,
                &[],
                "sysctl -w user.max_user_namespaces=",
            ),
            (
                SetupStep::Namespaces,
                Errno::EPERM,
                &clone,
                "unprivileged_userns_clone=1",
            ),
            (
                SetupStep::Namespaces,
                Errno::EPERM,
                &container,
                "seccomp=unconfined",
            ),
            (
                SetupStep::Namespaces,
                Errno::EPERM,
                &container,
                "--device /dev/net/tun --device /dev/fuse",
            ),
            (SetupStep::Namespaces, Errno::EPERM, &[], "chroot"),
            (
                SetupStep::Users,
                Errno::EPERM,
                &apparmor,
                "namespaces; an AppArmor profile allows them",
            ),
            (
                SetupStep::Users,
                Errno::EPERM,
                &apparmor,
                "apparmor_restrict_unprivileged_userns=0",
            ),
            (
                SetupStep::Mount,
                Errno::EACCES,
                &apparmor,
                "apparmor_restrict_unprivileged_userns=0",
            ),
            (
                SetupStep::Proc,
                Errno::EPERM,
                &container,
                "systempaths=unconfined",
            ),
            (SetupStep::Proc, Errno::EPERM, &[], "findmnt -R /proc"),
            (
                SetupStep::Tun,
                Errno::EPERM,
                &container,
                "--device /dev/net/tun",
            ),
            (
                SetupStep::Tun,
                Errno::EACCES,
                &container,
                "chmod 666 /dev/net/tun",
            ),
            (
                SetupStep::Tun,
                Errno::ENOENT,
                &container,
                "--device /dev/net/tun",
            ),
            (SetupStep::Tun, Errno::ENOENT, &[], "modprobe tun"),
            (SetupStep::Disk, Errno::ENOENT, &[], "modprobe fuse"),
            (SetupStep::Disk, Errno::EACCES, &[], "chmod 666 /dev/fuse"),
            (
                SetupStep::Disk,
                Errno::ENOENT,
                &container,
                "--device /dev/fuse",
            ),
            (SetupStep::Tun, Errno::EACCES, &[], "chmod 666 /dev/net/tun"),
            (
                SetupStep::Program,
                Errno::ENOENT,
                &[],
                "there is no program /x",
            ),
            (
                SetupStep::Program,
                Errno::EACCES,
                &[],
                "cannot start /x: Permission denied",
            ),
            (
                SetupStep::File,
                Errno::ENOSPC,
                &[],
                "cannot write /x: No space left on device",
            ),
        ];
        for (step, errno, files, expected) in cases {
            let text = message(step, errno, files);
            assert!(text.contains(expected), "{step:?} {errno}: {text}");
        }
    }
}
