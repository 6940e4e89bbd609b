//! Runs a one-shot command in a host, with a timeout, and captures its output.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use nix::fcntl::OFlag;
use nix::unistd::{Pid, pipe2};
use paxosctl_engine::under_test::ExitStatus;
use paxosctl_hosts::{Host, HostError, Program};
use paxosctl_sim::guest;
use paxosctl_text::message;

use super::sandbox::{CommandHandle, Sandbox};
use super::transcript::Transcript;
use crate::backend::external::error::{LAST_LINES, StartError};
use crate::clients::login::mask_output;
use crate::clock::monotonic;

/// Number of bytes kept from the end of the output.
const OUTPUT_TAIL_BYTES: usize = 16 << 10;
/// The capacity of a pipe, which a command that has exited may leave full.
const PIPE_BYTES: usize = 64 << 10;

/// Bytes per read.
const CHUNK_BYTES: usize = 8 << 10;
/// Time spent reading output before other work gets its turn.
const READ_BUDGET: Duration = Duration::from_millis(10);

/// A running one-shot command.
#[derive(Debug)]
pub struct Exec {
    command: CommandHandle,
    output: std::fs::File,
    printed: Vec<u8>,
    /// Output is dropped only before this many last bytes.
    pub tail_bytes: usize,
    /// Number of bytes that were read since the last search for announcements.
    unscanned: usize,
    /// The pipe and the tail of stderr, if that is kept apart from the output.
    errors: Option<(std::fs::File, Vec<u8>)>,
    /// Takes all of the output, of which `printed` is only the tail.
    pub transcript: Option<Transcript>,
    /// Whether all writers have closed the output.
    is_output_closed: bool,
    ended: Option<ExitStatus>,
    deadline: Duration,
}

/// Exit status and output of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecResult {
    /// The text of the exit status, for messages.
    pub status: String,
    /// The tail of its stdout and stderr, with passwords masked.
    pub printed: String,
    /// The last line as it was printed: for parsing, and not for display.
    pub answer: String,
    is_success: bool,
}

impl ExecResult {
    pub fn new(status: &ExitStatus, printed: String) -> ExecResult {
        ExecResult {
            status: status.to_string(),
            answer: last_line(&printed),
            printed: mask_output(&printed),
            is_success: status.is_success(),
        }
    }

    /// The error of a start whose step this command was.
    pub fn step_error(&self, node: &str, step: &'static str) -> StartError {
        let lines = Vec::from_iter(self.printed.lines().map(str::to_owned));
        StartError::Step {
            node: node.to_owned(),
            step,
            status: self.status.clone(),
            last_lines: lines[lines.len().saturating_sub(LAST_LINES)..].to_vec(),
        }
    }

    pub fn is_well(&self) -> bool {
        self.is_success
    }

    /// The last line of output, or the reason for the failure.
    pub fn outcome(&self) -> Result<String, String> {
        match self.last_line() {
            line if self.is_well() => Ok(line),
            line if line.is_empty() => Err(self.status.clone()),
            line => Err(format!("{}: {line}", self.status)),
        }
    }

    /// The last line of output, truncated and sanitized for a terminal.
    pub fn last_line(&self) -> String {
        last_line(&self.printed)
    }
}

fn last_line(text: &str) -> String {
    let mut lines = text.lines().map(str::trim);
    message(lines.rfind(|line| !line.is_empty()).unwrap_or_default())
}

impl Exec {
    /// Starts the command that `program` builds from a stdout and a stderr.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn start(
        sandbox: &mut Sandbox,
        timeout: Duration,
        is_of_image: bool,
        program: impl FnOnce(OwnedFd, OwnedFd) -> Program,
    ) -> Result<Exec, HostError> {
        let run = if is_of_image {
            Host::run_in_image
        } else {
            Host::run
        };
        Exec::start_with(timeout, |stdout, stderr| {
            sandbox.run(program(stdout, stderr), run)
        })
    }

    /// Like [`Exec::start`], with a function that starts the command with this stdout and stderr.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn start_with(
        timeout: Duration,
        spawn: impl FnOnce(OwnedFd, OwnedFd) -> Result<CommandHandle, HostError>,
    ) -> Result<Exec, HostError> {
        let (output, stdout) = pipe()?;
        let stderr = stdout.try_clone().map_err(start_error)?;
        let command = spawn(stdout, stderr)?;
        Ok(Exec {
            command,
            output: output.into(),
            printed: Vec::new(),
            tail_bytes: OUTPUT_TAIL_BYTES,
            unscanned: 0,
            errors: None,
            transcript: None,
            is_output_closed: false,
            ended: None,
            deadline: monotonic() + timeout,
        })
    }

    /// Like [`Exec::start`], but the output is only stdout.
    pub fn start_with_own_stderr(
        sandbox: &mut Sandbox,
        timeout: Duration,
        is_of_image: bool,
        program: impl FnOnce(OwnedFd, OwnedFd) -> Program,
    ) -> Result<Exec, HostError> {
        let (errors, stderr) = pipe()?;
        let mut exec = Exec::start(sandbox, timeout, is_of_image, |stdout, _| {
            program(stdout, stderr)
        })?;
        exec.errors = Some((errors.into(), Vec::new()));
        Ok(exec)
    }

    /// The last line of a stderr that is kept apart, with passwords masked.
    pub fn last_error(&self) -> String {
        let tail = self.errors.as_ref().map_or(&[][..], |(_, tail)| tail);
        last_line(&mask_output(&String::from_utf8_lossy(tail)))
    }

    /// The output as it was printed. `None` if its beginning may have been dropped.
    pub fn whole_output(&self) -> Option<&[u8]> {
        (self.printed.len() < self.tail_bytes).then_some(&self.printed)
    }

    pub fn pid(&self) -> Pid {
        self.command.pid
    }

    /// The exit status, once [`Exec::try_wait`] has seen it.
    pub fn status(&self) -> Option<&ExitStatus> {
        self.ended.as_ref()
    }

    pub fn kill(&self, sandbox: &mut Sandbox) {
        sandbox.kill(self.command.pid);
    }

    /// Returns the result if the command has exited. Kills it after the timeout.
    pub fn try_wait(&mut self, sandbox: &mut Sandbox) -> Option<ExecResult> {
        if self.ended.is_none() {
            self.ended = sandbox.take_exit(self.command.pid);
        }
        self.read();
        let scanned = self.printed.len().saturating_sub(self.unscanned);
        sandbox.creations.extract(&mut self.printed, scanned);
        self.unscanned = 0;
        if self.ended.is_none() && monotonic() >= self.deadline {
            self.kill(sandbox);
            self.ended = Some(ExitStatus::TimedOut);
        }
        let status = self.ended.clone()?;
        let printed = String::from_utf8_lossy(&self.printed).into_owned();
        Some(ExecResult::new(&status, printed))
    }

    /// Takes the complete lines that a running command has printed since the last call. They are not masked.
    pub fn take_lines(&mut self) -> Vec<String> {
        self.read();
        let Some(end) = self.printed.iter().rposition(|&byte| byte == b'\n') else {
            return Vec::new();
        };
        let whole: Vec<u8> = self.printed.drain(..=end).collect();
        let text = String::from_utf8_lossy(&whole);
        text.lines().map(|line| message(line.trim())).collect()
    }

    /// The last complete line that a running command has printed. It is not masked.
    pub fn last_whole_line(&self) -> Option<String> {
        let end = self.printed.iter().rposition(|&byte| byte == b'\n')?;
        let text = String::from_utf8_lossy(&self.printed[..end]);
        text.lines().next_back().map(|line| message(line.trim()))
    }

    /// The tail of the output so far, with passwords masked.
    pub fn output(&self) -> Vec<String> {
        let text = mask_output(&String::from_utf8_lossy(&self.printed));
        text.lines().map(str::to_owned).collect()
    }

    /// The output of a command that prints so much that it would wait for the next poll.
    pub fn busy_output(&self) -> Option<BorrowedFd<'_>> {
        (self.printed.len() >= CHUNK_BYTES && !self.is_output_closed).then(|| self.output.as_fd())
    }

    /// Takes the transcript of a command that has ended. Its log also gets what the command's background processes print later.
    pub fn into_transcript(mut self) -> Option<Transcript> {
        self.read();
        let transcript = self.transcript?;
        if !self.is_output_closed {
            transcript.follow(self.output.into());
        }
        Some(transcript)
    }

    fn read(&mut self) {
        self.is_output_closed = read_available(&self.output, |bytes| {
            append_to_tail(&mut self.printed, bytes, self.tail_bytes);
            self.unscanned += bytes.len();
            if let Some(transcript) = &mut self.transcript {
                transcript.push(bytes);
            }
        });
        if let Some((pipe, tail)) = &mut self.errors {
            read_available(pipe, |bytes| append_to_tail(tail, bytes, OUTPUT_TAIL_BYTES));
        }
    }
}

fn start_error(error: impl std::fmt::Display) -> HostError {
    HostError::Other(format!("cannot start a command: {error}"))
}

/// A pipe whose reading end, the first, does not block.
fn pipe() -> Result<(OwnedFd, OwnedFd), HostError> {
    let (reader, writer) = pipe2(OFlag::O_CLOEXEC).map_err(start_error)?;
    let flags = OFlag::O_CLOEXEC | OFlag::O_NONBLOCK;
    nix::fcntl::fcntl(&reader, nix::fcntl::FcntlArg::F_SETFL(flags)).map_err(start_error)?;
    Ok((reader, writer))
}

/// Passes on what can be read without waiting. Returns whether all writers have closed the pipe.
fn read_available(pipe: &std::fs::File, mut consume: impl FnMut(&[u8])) -> bool {
    let mut total = 0;
    let mut chunk = [0; CHUNK_BYTES];
    let until = monotonic() + READ_BUDGET;
    // Bounded, so that a program that never stops printing cannot stall the run.
    while monotonic() < until || total < PIPE_BYTES {
        match guest::try_read(pipe, &mut chunk) {
            Ok(0) => return true,
            Err(_) => break,
            Ok(count) => {
                consume(&chunk[..count]);
                total += count;
            }
        }
    }
    false
}

fn append_to_tail(tail: &mut Vec<u8>, bytes: &[u8], kept: usize) {
    tail.extend_from_slice(bytes);
    if tail.len() > 2 * kept {
        tail.drain(..tail.len() - kept);
    }
}
