//! A Maelstrom node: a process that reads and writes one message per line.

use std::ffi::OsString;
use std::fs::File;
use std::io::{ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use memchr::{memchr, memrchr};
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc;
use nix::sys::signal::Signal;
use paxosctl_engine::under_test::{ExpectedExit, NodeState};

use super::reaper::GuardedProcess;
use super::time_skip::{IdleSnapshot, idle_snapshot};
use crate::backend::common::output_capture::{OutputCapture, OutputLog};
use crate::backend::external::{StartError, last_words};
use crate::private_fs;

/// Bytes per read from a node.
const CHUNK_BYTES: usize = 64 << 10;
/// Number of reads before other nodes get their turn.
const MAX_CHUNKS: u32 = 16;
/// Maximum number of bytes queued for a node. Further messages are dropped.
const MAX_UNREAD_BYTES: usize = 256 << 20;
/// Number of stderr lines that are reported.
pub const LAST_LINES: usize = 12;

/// A node, whether it runs or not.
#[derive(Debug)]
pub struct Node {
    argv: Vec<OsString>,
    /// The node's working directory.
    dir: PathBuf,
    stderr_log: Arc<OutputLog>,
    running: Option<NodeProcess>,
    pub is_paused: bool,
    /// Bytes of stderr that were already logged.
    stderr_offset: u64,
    /// Client messages held until the node is ready.
    from_clients: Vec<u8>,
    /// Messages from other nodes, held until `init` completes.
    from_peers: Vec<u8>,
    /// Whether an exit was requested.
    pub ending: ExpectedExit,
    /// Whether the node has responded to `init` since its last start.
    is_initialized: bool,
    /// Whether the node has responded to all startup requests.
    pub is_ready: bool,
    /// Whether the node has sent any request since its last start.
    pub has_sent_request: bool,
}

/// The kind of sender of a message to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageOrigin {
    Client,
    /// Another node, or a service.
    Node {
        is_response: bool,
    },
    /// The harness itself, which sends `init`.
    Network,
}

#[derive(Debug)]
struct NodeProcess {
    guarded: GuardedProcess,
    errors: OutputCapture,
    /// Whether the node may be busy: it has not been seen idle since its last input or output.
    maybe_busy: bool,
    /// The last snapshot of its sleeping processes.
    asleep: Option<IdleSnapshot>,
    /// Input not yet written to its stdin.
    unsent: Vec<u8>,
    /// The incomplete last line of its output.
    partial_line: Vec<u8>,
    /// Read buffer.
    chunk: Vec<u8>,
}

impl Node {
    /// Creates a node without starting it.
    ///
    /// # Errors
    /// Its directory cannot be created.
    pub fn new(name: &str, argv: Vec<OsString>, nodes: &Path) -> Result<Node, StartError> {
        let dir = nodes.join(name);
        let path = dir.join("stderr.log");
        let stderr_log = private_fs::make_dir(&dir).and_then(|()| OutputLog::open(&path));
        let stderr_log = stderr_log.map_err(|error| StartError::File(path, error))?;
        Ok(Node {
            argv,
            dir,
            stderr_log,
            running: None,
            is_paused: false,
            stderr_offset: 0,
            from_clients: Vec::new(),
            from_peers: Vec::new(),
            ending: ExpectedExit::Unasked,
            is_initialized: false,
            is_ready: false,
            has_sent_request: false,
        })
    }

    /// # Errors
    /// No process or pipe can be created.
    pub fn start(&mut self) -> Result<(), StartError> {
        let failed = |error| StartError::File(self.dir.clone(), error);
        let (errors, end) =
            OutputCapture::start(self.stderr_log.clone(), Vec::new()).map_err(failed)?;
        let guarded = GuardedProcess::start(&self.argv, &self.dir, end).map_err(failed)?;
        for ours in [guarded.input.as_fd(), guarded.output.as_fd()] {
            let flags = FcntlArg::F_SETFL(OFlag::O_NONBLOCK);
            fcntl(ours, flags).map_err(|errno| failed(errno.into()))?;
        }
        self.running = Some(NodeProcess {
            guarded,
            errors,
            maybe_busy: true,
            asleep: None,
            unsent: Vec::new(),
            partial_line: Vec::new(),
            chunk: vec![0; CHUNK_BYTES],
        });
        self.is_paused = false;
        self.is_initialized = false;
        self.is_ready = false;
        self.has_sent_request = false;
        self.from_peers.clear();
        self.ending = ExpectedExit::Unasked;
        Ok(())
    }

    pub fn is_up(&self) -> bool {
        self.running.is_some()
    }

    /// The node's state, for deciding whether an action applies.
    pub fn state(&self) -> NodeState {
        match (self.is_up(), self.is_paused) {
            (false, _) => NodeState::Down,
            (true, true) => NodeState::Paused,
            (true, false) => NodeState::Running,
        }
    }

    pub fn pid(&self) -> u32 {
        let running = self.running.as_ref();
        running.and_then(|running| running.guarded.pid).unwrap_or(0)
    }

    /// Takes the exit status, if the node has exited. Its output must have been read before.
    pub fn take_exit(&mut self) -> Option<String> {
        let running = self.running.as_mut()?;
        let status = running.guarded.ended()?.to_owned();
        self.running = None;
        self.is_paused = false;
        self.is_ready = false;
        Some(status)
    }

    pub fn signal(&mut self, signal: Signal) {
        if let Some(running) = &mut self.running {
            running.guarded.signal(signal);
        }
    }

    /// Whether the node is idle until a message arrives or one of its timers fires.
    pub fn is_idle(&mut self) -> bool {
        let Some(running) = self.running.as_mut().filter(|_| !self.is_paused) else {
            return true;
        };
        if running.maybe_busy {
            let asleep = idle_snapshot(running.guarded.id());
            running.maybe_busy = asleep.is_none() || asleep != running.asleep;
            running.asleep = asleep;
        }
        !running.maybe_busy
    }

    /// Queues a message, including its line feed. A node that is down gets none, except that client messages are held
    /// until it is ready. Messages from other nodes are held until `init` completes, unless they are responses that it
    /// may need for that.
    pub fn enqueue(&mut self, line: &[u8], origin: MessageOrigin) {
        let is_early = match origin {
            MessageOrigin::Node { is_response } => {
                !(self.is_initialized || is_response && self.has_sent_request)
            }
            _ => false,
        };
        let waiting = match &mut self.running {
            _ if origin == MessageOrigin::Client && !self.is_ready => &mut self.from_clients,
            Some(_) if is_early => &mut self.from_peers,
            Some(running) => &mut running.unsent,
            None => return,
        };
        if waiting.len() + line.len() <= MAX_UNREAD_BYTES {
            waiting.extend_from_slice(line);
        }
    }

    /// Records that `init` completed, and releases the messages from other nodes.
    pub fn mark_initialized(&mut self) {
        self.is_initialized = true;
        if let Some(running) = &mut self.running {
            running.unsent.append(&mut self.from_peers);
        }
    }

    /// Records that startup completed, and releases the messages from clients.
    pub fn mark_ready(&mut self) {
        self.is_ready = true;
        if let Some(running) = &mut self.running {
            running.unsent.append(&mut self.from_clients);
        }
    }

    /// Writes as much queued input as the pipe takes.
    pub fn flush(&mut self) {
        let Some(running) = &mut self.running else {
            return;
        };
        while !running.unsent.is_empty() {
            match running.guarded.input.write(&running.unsent) {
                Ok(count) => {
                    running.unsent.drain(..count);
                    running.maybe_busy = true;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                // The node closed its stdin. Its exit is reported elsewhere.
                Err(_) => running.unsent.clear(),
            }
        }
    }

    /// Whether the node has read all its input. If not, it is still starting, or busy.
    pub fn has_read_all(&self) -> bool {
        let Some(running) = &self.running else {
            return true;
        };
        running.unsent.is_empty() && unread_bytes(running.guarded.input.as_fd()) == 0
    }

    /// Passes each complete output line to `on_line`, without its line feed.
    pub fn read(&mut self, mut on_line: impl FnMut(Vec<u8>)) {
        let Some(running) = &mut self.running else {
            return;
        };
        for _ in 0..MAX_CHUNKS {
            let count = match running.guarded.output.read(&mut running.chunk) {
                Ok(0) => return,
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(_) => return,
            };
            running.maybe_busy = true;
            let mut rest = &running.chunk[..count];
            while let Some(end) = memchr(b'\n', rest) {
                running.partial_line.extend_from_slice(&rest[..end]);
                on_line(std::mem::take(&mut running.partial_line));
                rest = &rest[end + 1..];
            }
            running.partial_line.extend_from_slice(rest);
            if count < CHUNK_BYTES {
                return;
            }
        }
    }

    /// The last lines of the node's stderr.
    pub fn last_stderr(&self) -> Vec<String> {
        if let Some(running) = &self.running {
            running.errors.drain();
        }
        last_words(&self.dir.join("stderr.log"), LAST_LINES)
    }

    /// The complete stderr lines since the last call.
    pub fn new_stderr(&mut self) -> Vec<String> {
        if let Some(running) = &self.running {
            running.errors.drain();
        }
        let path = self.dir.join("stderr.log");
        let mut text = Vec::new();
        let read = File::open(path).and_then(|mut file| {
            file.seek(SeekFrom::Start(self.stderr_offset))?;
            file.read_to_end(&mut text)
        });
        // After an error, try again next time.
        let Some(end) = read.ok().and_then(|_| memrchr(b'\n', &text)) else {
            return Vec::new();
        };
        self.stderr_offset += end as u64 + 1;
        let text = String::from_utf8_lossy(&text[..end]);
        text.lines().map(str::to_owned).collect()
    }

    /// Descriptors to poll for the node's output and exit.
    pub fn readable(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        let running = self.running.iter();
        running.flat_map(|running| {
            let guarded = &running.guarded;
            [guarded.output.as_fd(), guarded.control().as_fd()]
        })
    }

    /// The descriptor to poll for writability, if input is queued.
    pub fn writable(&self) -> Option<BorrowedFd<'_>> {
        let running = self.running.as_ref()?;
        (!running.unsent.is_empty()).then(|| running.guarded.input.as_fd())
    }
}

/// Number of unread bytes in a pipe.
fn unread_bytes(pipe: BorrowedFd) -> usize {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the pipe is open, and the kernel writes one `c_int`.
    let result =
        Errno::result(unsafe { libc::ioctl(pipe.as_raw_fd(), libc::FIONREAD, &raw mut bytes) });
    result.map_or(0, |_| usize::try_from(bytes).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_bytes_are_visible_to_the_writer() {
        let (mut reader, mut writer) = std::io::pipe().expect("a pipe");
        assert_eq!(unread_bytes(writer.as_fd()), 0);
        writer.write_all(b"{}\n").expect("written");
        assert_eq!(unread_bytes(writer.as_fd()), 3);
        reader.read_exact(&mut [0; 3]).expect("read");
        assert_eq!(unread_bytes(writer.as_fd()), 0);
    }
}
