//! Spawns, signals and watches the chat's node processes.
//!
//! Everything that the rest of the program does to a node goes through [`Runtime`] and [`Process`], so that only this
//! module knows whether a node runs directly on this machine or in an isolated host.
//!
//! The nodes are this same program: `paxosctl node server`, `balancer` or `client`. Each is its own process group.

pub(crate) mod cpu_wait;
mod dir_lock;
pub(crate) mod file_limit;
mod handle;
mod hosts;
mod memory;
mod parent_death;
mod tail;
mod teardown;
mod tree;
pub(crate) mod trial;
pub(crate) mod usage;
pub(crate) mod wait;

pub(crate) use dir_lock::DirLock;
pub use dir_lock::{is_in_use, lock_dir};
pub use handle::{Process, ProcessState, SIGNAL_TIMEOUT};
pub use hosts::{NodeHosts, is_packet_rule, nth_address};
pub use memory::{MemoryUsage, boot_id};
pub use parent_death::die_with_parent;
pub use paxosctl_hosts::process::{Identity, ProcStat, close_inherited, open_files};
pub use tail::{FileWatcher, Tail, last_lines, lines_from};
pub use teardown::{Leftover, tear_down};
pub(crate) use tree::nested_pids;

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nix::fcntl::{FallocateFlags, fallocate};
use paxosctl_hosts::HostError;

use crate::exit::Failure;
use crate::private_fs;

/// A node's events, one JSON object per line.
pub const EVENTS_FILE: &str = "events.jsonl";
/// A node's human-readable log.
pub const STDERR_FILE: &str = "stderr.log";
/// Disk space preallocated at the end of a node's stderr log.
const STDERR_RESERVE_BYTES: i64 = 4096;
/// Files with a node's link rules, and a server's disk and clock rules.
pub use paxosctl_node::io::{LINKS_FILE, MACHINE_FILE};

/// Everything needed to start or restart a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeSpec {
    /// The node's name in link rules: `s1`, `balancer`, `ann`.
    pub name: String,
    /// The arguments after the program's name.
    pub arguments: Vec<OsString>,
    /// The node's directory, created if missing.
    pub dir: PathBuf,
    /// Whether the node reads commands from stdin.
    pub takes_commands: bool,
}

/// The flag that makes a node die with its parent. The parent's PID follows.
pub const DIE_WITH_PARENT: &str = "--die-with-parent";

impl NodeSpec {
    /// The node's arguments without [`DIE_WITH_PARENT`], for a node that dies with its host.
    pub fn detached_arguments(&self) -> Vec<OsString> {
        let mut arguments = Vec::new();
        let mut all = self.arguments.iter();
        while let Some(argument) = all.next() {
            if argument == DIE_WITH_PARENT {
                all.next();
            } else {
                arguments.push(argument.clone());
            }
        }
        arguments
    }
}

/// Spawns node processes from one executable, directly or in isolated hosts.
#[derive(Debug, Clone)]
pub struct Runtime {
    program: Program,
    /// Set if each node has its own host.
    hosts: Option<NodeHosts>,
}

#[derive(Debug, Clone)]
enum Program {
    /// This same program, at this path.
    Own(PathBuf),
    Other(PathBuf),
}

/// A node could not be started, signalled or given a file.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    #[error("cannot find the paxosctl executable: {0}")]
    Program(#[source] io::Error),
    #[error("cannot {doing} {path}: {source}")]
    File {
        doing: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("cannot start {node}: {source}")]
    Start { node: String, source: io::Error },
    #[error(transparent)]
    Refused(#[from] HostError),
    #[error("cannot send {signal} to {node} (pid {pid}): {source}")]
    Signal {
        node: String,
        pid: u32,
        signal: &'static str,
        source: nix::Error,
    },
}

impl Runtime {
    /// A runtime whose nodes run this same program.
    ///
    /// # Errors
    /// The program's file cannot be found.
    pub fn local() -> Result<Runtime, RuntimeError> {
        let file = std::env::current_exe().map_err(RuntimeError::Program)?;
        Ok(Runtime {
            program: Program::Own(file),
            hosts: None,
        })
    }

    /// A runtime whose nodes run another program.
    pub fn from_program(program: PathBuf) -> Runtime {
        Runtime {
            program: Program::Other(program),
            hosts: None,
        }
    }

    /// Gives each node its own host.
    pub fn isolated(self, hosts: NodeHosts) -> Runtime {
        Runtime {
            hosts: Some(hosts),
            ..self
        }
    }

    /// The nodes' hosts, if they have any.
    pub fn hosts(&self) -> Option<&NodeHosts> {
        self.hosts.as_ref()
    }

    /// Starts a node in its own process group, with its events and stderr appended to files in its directory. It shares
    /// our working directory.
    ///
    /// # Errors
    /// The directory, a file or the process could not be created.
    pub fn start(&self, spec: &NodeSpec) -> Result<Process, RuntimeError> {
        private_fs::make_dir(&spec.dir).map_err(|source| RuntimeError::File {
            doing: "make",
            path: spec.dir.clone(),
            source,
        })?;
        let events = append_to(&spec.dir.join(EVENTS_FILE))?;
        let stderr = append_to(&spec.dir.join(STDERR_FILE))?;
        // Reserve space, so that a node can still log that the disk is full.
        let end = stderr.metadata().map_or(0, |file| file.len());
        let keep_size = FallocateFlags::FALLOC_FL_KEEP_SIZE;
        let _ = fallocate(&stderr, keep_size, end as i64, STDERR_RESERVE_BYTES);
        let program = self.program.file();
        if let Some(hosts) = &self.hosts {
            let started = hosts.start(spec, program.to_owned(), events.into(), stderr.into())?;
            return Process::in_host(&spec.name, started);
        }
        let mut command = Command::new(program);
        command
            .arg0("paxosctl")
            .args(&spec.arguments)
            .process_group(0)
            .stdin(if spec.takes_commands {
                Stdio::piped()
            } else {
                Stdio::null()
            })
            .stdout(events)
            .stderr(stderr);
        let child = parent_death::spawn(command).map_err(|source| RuntimeError::Start {
            node: spec.name.clone(),
            source,
        })?;
        Process::from_child(&spec.name, child)
    }
}

impl Program {
    /// The file to execute. All nodes of a cluster run the same build even if our executable is replaced or removed
    /// during a run, because `/proc/self/exe` still refers to it.
    fn file(&self) -> &Path {
        const RUNNING: &str = "/proc/self/exe";
        match self {
            Program::Other(file) => file,
            Program::Own(file) if same_file(file, Path::new(RUNNING)) => file,
            Program::Own(_) => Path::new(RUNNING),
        }
    }
}

fn same_file(one: &Path, other: &Path) -> bool {
    match (fs::metadata(one), fs::metadata(other)) {
        (Ok(one), Ok(other)) => one.dev() == other.dev() && one.ino() == other.ino(),
        _ => false,
    }
}

/// Opens a file for appending. A partial line left by a killed node is terminated, so that it does not corrupt the next
/// line.
fn append_to(path: &Path) -> Result<File, RuntimeError> {
    let open = || -> io::Result<File> {
        let mut file = private_fs::options().read(true).append(true).open(path)?;
        if file.seek(SeekFrom::End(0))? > 0 {
            file.seek(SeekFrom::End(-1))?;
            let mut last = [0];
            file.read_exact(&mut last)?;
            if last != *b"\n" {
                file.write_all(b"\n")?;
            }
        }
        Ok(file)
    };
    open().map_err(|source| RuntimeError::File {
        doing: "open",
        path: path.to_owned(),
        source,
    })
}

/// Replaces a file atomically: a reader sees the old or the new one, never a part.
///
/// # Errors
/// The directory cannot be written.
pub fn replace_file(path: &Path, bytes: &[u8]) -> Result<(), RuntimeError> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".new");
    private_fs::write(Path::new(&temporary), bytes)
        .and_then(|()| fs::rename(&temporary, path))
        .map_err(|source| RuntimeError::File {
            doing: "write",
            path: path.to_owned(),
            source,
        })
}

impl From<RuntimeError> for Failure {
    fn from(error: RuntimeError) -> Failure {
        Failure::Cluster(error.to_string())
    }
}
