//! Reads a history file within the time and memory budgets.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::ops::Deref;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use paxosctl_judge::linearizability::ImportError;
use paxosctl_judge::workloads::{NemesisOp, nemesis_ops};

use crate::cli::CheckArgs;
use crate::exit::Failure;

/// This many bytes are read regardless of the deadline, so that a budget of 0 s still checks a short history.
const MIN_READ_BYTES: usize = 4 << 20;

/// Time after the deadline in which a checker may still deliver its result.
const GRACE_PERIOD: Duration = Duration::from_secs(3);

/// Stack size of a checker thread, the same as a main thread's.
const STACK_BYTES: usize = 8 << 20;

/// The `:run` field of an exported run is within this many bytes of the end of the file.
const TAIL_BYTES: u64 = 256;

/// `--budget-seconds` and `--budget-memory`, which apply to each file separately.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub time: Duration,
    pub bytes: usize,
}

pub enum ReadError {
    /// A budget was exceeded, with the explanation. The verdict is unknown.
    OverBudget(String),
    Failure(Failure),
}

impl Limits {
    pub fn from_args(args: &CheckArgs) -> Limits {
        let mib = usize::try_from(args.budget_memory).unwrap_or(usize::MAX);
        Limits {
            time: Duration::from_secs(args.budget_seconds),
            bytes: mib.saturating_mul(1 << 20),
        }
    }

    pub fn deadline(self, begun: Instant) -> Instant {
        // A longer time would overflow an `Instant`.
        begun + self.time.min(Duration::from_secs(u32::MAX.into()))
    }

    /// Runs `check` on a thread, which is abandoned soon after the deadline. Searches watch the deadline themselves; this
    /// bounds the other checkers.
    pub fn run_with_deadline<T: Send + 'static>(
        self,
        begun: Instant,
        check: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, ReadError> {
        let (sender, receiver) = mpsc::channel();
        let thread = thread::Builder::new().stack_size(STACK_BYTES);
        let thread = thread.spawn(move || drop(sender.send(check())));
        let thread = thread.expect("a thread can be started");
        let left = self
            .deadline(begun)
            .saturating_duration_since(Instant::now());
        match receiver.recv_timeout(left + GRACE_PERIOD) {
            Ok(result) => result,
            Err(RecvTimeoutError::Timeout) => Err(ReadError::OverBudget(format!(
                "Checking the history takes more than the {} s of --budget-seconds: raise it, or check a shorter \
                 history.",
                self.time.as_secs()
            ))),
            Err(RecvTimeoutError::Disconnected) => {
                std::panic::resume_unwind(thread.join().expect_err("it sent no result"))
            }
        }
    }

    /// Parses the file with `import`. Reading stops when the time budget since `begun` is used up.
    pub fn read<T>(
        self,
        (path, begun): (&Input, Instant),
        import: impl FnOnce(&mut dyn BufRead) -> Result<T, ImportError>,
    ) -> Result<T, ReadError> {
        let (file, copy) = path.open().map_err(|error| {
            let text = format!("cannot read {}: {error}", path.display());
            ReadError::Failure(Failure::Usage(text))
        })?;
        let reader = DeadlineReader {
            file,
            copy,
            deadline: self.deadline(begun),
            bytes: 0,
            is_expired: false,
        };
        let mut input = BufReader::with_capacity(1 << 16, reader);
        let imported = import(&mut input);
        if input.get_ref().is_expired {
            return Err(ReadError::OverBudget(format!(
                "Reading the history alone takes more than the {} s of --budget-seconds: raise it, or check a shorter history.",
                self.time.as_secs()
            )));
        }
        imported.map_err(|error| self.read_error(path, error))
    }

    /// The nemesis operations of a file that has been read. If it cannot be read again in time, there are none.
    pub fn nemesis(self, file: &Input) -> Vec<NemesisOp> {
        let found = self.read((file, Instant::now()), |input| Ok(nemesis_ops(input)));
        found.unwrap_or_default()
    }

    fn read_error(self, path: &Path, error: ImportError) -> ReadError {
        match error {
            ImportError::TooLarge { .. } => ReadError::OverBudget(format!(
                "The history alone needs more than the {} MiB of --budget-memory: raise it, or check a shorter history.",
                self.bytes >> 20
            )),
            ImportError::Malformed { line, reason, help } => {
                let location = if line == 0 {
                    path.display().to_string()
                } else {
                    format!("{}:{line}", path.display())
                };
                let help = if help.is_empty() {
                    help
                } else {
                    format!("\n  = help: {help}")
                };
                let text = format!("{reason}\n --> {location}{help}");
                ReadError::Failure(Failure::Usage(text))
            }
        }
    }
}

/// A file whose reads fail after a deadline.
struct DeadlineReader {
    file: File,
    copy: Option<File>,
    deadline: Instant,
    bytes: usize,
    is_expired: bool,
}

impl Read for DeadlineReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.bytes > MIN_READ_BYTES && Instant::now() > self.deadline {
            self.is_expired = true;
            return Err(io::ErrorKind::TimedOut.into());
        }
        let length = self.file.read(buffer)?;
        if let Some(copy) = &mut self.copy {
            copy.write_all(&buffer[..length])?;
        }
        self.bytes += length;
        Ok(length)
    }
}

/// A history file that can be read twice, also if it is a pipe.
#[derive(Debug, Clone)]
pub struct Input {
    path: PathBuf,
    /// A temporary copy of what was read from a pipe.
    copy: Arc<OnceLock<File>>,
}

impl Deref for Input {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.path
    }
}

impl Input {
    pub fn new(path: &Path) -> Input {
        Input {
            path: path.to_owned(),
            copy: Arc::default(),
        }
    }

    /// The file from its start, and the file to copy it to, if it is a pipe that is opened for the first time.
    fn open(&self) -> io::Result<(File, Option<File>)> {
        if let Some(copy) = self.copy.get() {
            let mut file = copy.try_clone()?;
            file.rewind()?;
            return Ok((file, None));
        }
        let file = File::open(&self.path)?;
        if file.metadata()?.is_file() {
            return Ok((file, None));
        }
        let copy = tempfile::tempfile()?;
        Ok((file, Some(self.copy.get_or_init(|| copy).try_clone()?)))
    }

    /// Whether the file, once it has been read, ends as an exported run does. It only saves importing other files twice.
    pub fn may_be_export(&self) -> bool {
        let tail = || {
            let (file, _) = self.open().ok()?;
            let length = file.metadata().ok()?.len();
            let mut tail = vec![0; length.min(TAIL_BYTES) as usize];
            file.read_exact_at(&mut tail, length.saturating_sub(TAIL_BYTES))
                .ok()?;
            Some(String::from_utf8_lossy(&tail).contains("final_reads_ns"))
        };
        tail().unwrap_or(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "slow: full tier"]
    fn a_checker_that_ignores_the_deadline_is_abandoned() {
        let limits = Limits {
            time: Duration::ZERO,
            bytes: 0,
        };
        assert!(matches!(
            limits.run_with_deadline(Instant::now(), || Ok(7)),
            Ok(7)
        ));
        let (_never, blocked) = mpsc::channel::<()>();
        let result = limits.run_with_deadline(Instant::now(), move || Ok(blocked.recv()));
        assert!(matches!(result, Err(ReadError::OverBudget(_))));
    }
}
