//! Requests and replies between a host's owner (the process that started it) and its init process.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddrV4};

use serde::{Deserialize, Serialize};

use super::overlay::Overlay;
use crate::error::SetupFailure;
use crate::rootfs::{ImageRole, RootSetup};
use crate::tracer::{ClockCoverage, ClockSet, ClockSetting};

/// The configuration sent to a host's init process. Paths are canonical.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Setup {
    pub name: String,
    pub address: Ipv4Addr,
    /// The names and addresses of all hosts, this one included.
    pub names: Vec<(String, Ipv4Addr)>,
    /// Whether the names of other hosts are left to the name server.
    pub has_dynamic_names: bool,
    /// The host's own directory.
    pub dir: OsString,
    /// Whether the directory is on a FUSE disk that the owner serves.
    pub has_disk: bool,
    pub flushes_lines: bool,
    /// The directories of other hosts, which can be read here.
    pub dirs: Vec<(String, OsString)>,
    /// Further directories that may be written.
    pub writable: Vec<OsString>,
    /// Paths that must stay visible although they are below a private directory such as `/tmp`.
    pub seen: Vec<OsString>,
    pub overlays: Vec<Overlay>,
    /// The root file system for programs that run in an image.
    pub image: Option<RootSetup>,
}

/// A program to start: everything but its stdio.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ProgramSpec {
    pub argv: Vec<OsString>,
    pub env: Vec<(OsString, OsString)>,
    pub dir: OsString,
    /// Set if the program runs in the host's image, in which case `dir` is a path in the image.
    pub role: Option<ImageRole>,
}

impl ProgramSpec {
    pub fn is_in_image(&self) -> bool {
        self.role.is_some()
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// The first request. Carries the pipe for [`ProgramExit`]s, and optionally the channel for the crashes of children.
    Live(Box<Setup>),
    /// Starts a program. Carries its stdin, stdout and stderr.
    Start(ProgramSpec),
    /// Signals a process by its PID inside the host, or all processes if the PID is -1.
    Signal {
        pid: i32,
        signal: i32,
    },
    /// Kills a program by its PID inside the host, with all its processes.
    KillTree {
        pid: i32,
    },
    /// Sends SIGINT to a program by its PID inside the host, and to all its processes.
    InterruptTree {
        pid: i32,
    },
    /// Kills all processes except those of these programs, which may have exited.
    KillOthers {
        spared: Vec<i32>,
    },
    /// Stops all processes, and those that are started until [`Request::Resume`].
    Pause,
    /// Continues all processes but those of paused programs.
    Resume,
    /// Pauses or resumes a program by its PID inside the host, with all its processes.
    PauseProgram {
        pid: i32,
        is_paused: bool,
    },
    Alive,
    Connect(SocketAddrV4),
    AddAddress(Ipv4Addr),
    SetClock(ClockSetting),
    ClockCoverage,
    /// Mounts a FUSE file system that every user may write, optionally also at a path in the image.
    MountShared {
        dir: OsString,
        in_image: Option<OsString>,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// Init has started and waits for [`Request::Live`].
    Born,
    /// A directory is mounted, and blocks until the owner serves it. Carries the FUSE descriptor.
    Mounted,
    /// The host is ready. Carries its TUN device.
    Lives,
    Done,
    /// A process by its PID inside the host. The message's credentials give its PID outside.
    Process(i32),
    /// Carries a socket whose connection is in progress.
    Connecting,
    ClockSet(ClockSet),
    ClockCoverage(ClockCoverage),
    Trouble(SetupFailure),
}

/// A program's exit record, as written to the pipe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ProgramExit {
    /// The PID inside the host.
    pub pid: i32,
    /// The exit code, or the negated signal number.
    pub status: i32,
}

impl ProgramExit {
    pub const BYTES: usize = 8;

    pub fn to_bytes(self) -> [u8; ProgramExit::BYTES] {
        let both = u64::from(self.pid as u32) << 32 | u64::from(self.status as u32);
        both.to_ne_bytes()
    }

    pub fn from_bytes(bytes: [u8; ProgramExit::BYTES]) -> ProgramExit {
        let both = u64::from_ne_bytes(bytes);
        ProgramExit {
            pid: (both >> 32) as i32,
            status: both as i32,
        }
    }
}

impl std::fmt::Display for ProgramExit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.status {
            signal @ ..0 => write!(f, "signal {}", -signal),
            code => write!(f, "exit {code}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_record_round_trips() {
        for (pid, status, text) in [
            (2, 0, "exit 0"),
            (1 << 22, 255, "exit 255"),
            (7, -9, "signal 9"),
        ] {
            let end = ProgramExit { pid, status };
            assert_eq!(ProgramExit::from_bytes(end.to_bytes()), end);
            assert_eq!(end.to_string(), text);
        }
    }
}
