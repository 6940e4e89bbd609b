//! Pulls container images into the user's cache, with a progress display.

pub(crate) mod local;
pub(crate) mod services;

use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{fs, thread};

use indicatif::{DecimalBytes, ProgressBar, ProgressStyle};
pub(crate) use paxosctl_engine::fault::restart::without_digest;
use paxosctl_hosts::image::{Cache, Image, ImageError, ImageErrorKind, Progress, Source};
use paxosctl_text::sanitize;

use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::{Stream, in_ci, note};

/// Interval for redrawing the bar and checking for Ctrl-C while there is no progress.
const TICK: Duration = Duration::from_millis(100);

/// Returns the named image, pulling it if it is not cached. Paths are relative to the directory `base_dir`. Progress goes
/// to stderr.
///
/// # Errors
/// [`Failure::Usage`] if the name is invalid, [`Failure::Cluster`] if the image cannot be fetched, and
/// [`Failure::Interrupted`] on a signal that this process handles.
pub fn get(name: &str, base_dir: &Path) -> Result<Image, Failure> {
    with_progress(name, base_dir, Cache::get)
}

/// Like [`get`], but always fetches the source's current version.
///
/// # Errors
/// As for [`get`].
pub fn pull(name: &str, base_dir: &Path) -> Result<Image, Failure> {
    with_progress(name, base_dir, Cache::pull)
}

impl From<ImageError> for Failure {
    fn from(error: ImageError) -> Failure {
        match error.cause {
            ImageErrorKind::Name => Failure::Usage(error.to_string()),
            _ => Failure::Cluster(error.to_string()),
        }
    }
}

type Obtain = fn(&Cache, &Source, &(dyn Fn(Progress) + Sync)) -> Result<Image, ImageError>;

fn with_progress(name: &str, base_dir: &Path, obtain: Obtain) -> Result<Image, Failure> {
    let (cache, source) = (Cache::of_user()?, Source::parse(name, base_dir)?);
    let (sender, receiver) = mpsc::channel();
    // After a signal, the thread dies with the process. The cache is designed to survive that.
    let worker = thread::spawn(move || obtain(&cache, &source, &|step| _ = sender.send(step)));
    if let Ok(first) = receiver.recv() {
        let interrupt = match handles_ctrl_c() {
            true => Interrupt::install()?,
            false => Interrupt::default(),
        };
        let mut display = PullProgress::new(name);
        display.show(first);
        loop {
            interrupt.check()?;
            match receiver.recv_timeout(TICK) {
                Ok(step) => display.show(step),
                Err(RecvTimeoutError::Timeout) => display.bar.tick(),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
    }
    let image = worker.join();
    Ok(image.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
}

/// Whether this process already handles SIGINT. If not, Ctrl-C terminates it: a handler installed here would outlast
/// the pull and swallow later signals.
fn handles_ctrl_c() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (nix::libc::SIGINT - 1) & 1 == 1)
}

/// A progress bar on an interactive terminal, otherwise one line per stage.
struct PullProgress {
    name: String,
    bar: ProgressBar,
    stage: &'static str,
}

impl PullProgress {
    fn new(name: &str) -> PullProgress {
        PullProgress {
            name: sanitize(name),
            bar: match Stream::Err.is_terminal() && !in_ci() {
                true => ProgressBar::new(1),
                false => ProgressBar::hidden(),
            },
            stage: "",
        }
    }

    fn show(&mut self, progress: Progress) {
        let (stage, bytes) = match progress {
            Progress::Waiting => ("waiting for another process that is fetching it", None),
            Progress::Reading => ("reading", None),
            Progress::Downloading {
                done_bytes,
                total_bytes,
            } => ("downloading", Some((done_bytes, total_bytes))),
            Progress::Unpacking {
                done_bytes,
                total_bytes,
            } => ("unpacking", Some((done_bytes, total_bytes))),
        };
        if stage != self.stage {
            self.stage = stage;
            self.begin(bytes.map(|(_, total)| total));
        }
        self.bar.set_position(bytes.map_or(0, |(done, _)| done));
    }

    fn begin(&self, total_bytes: Option<u64>) {
        let text = format!("image {}: {}", self.name, self.stage);
        if self.bar.is_hidden() {
            let size = total_bytes.map(|bytes| format!(" {}", DecimalBytes(bytes)));
            return note(&(text + &size.unwrap_or_default()));
        }
        let template = match total_bytes {
            Some(_) => "{bar:30} {decimal_bytes} of {decimal_total_bytes}  {wide_msg}",
            None => "{spinner} {wide_msg}",
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            self.bar.set_style(style.progress_chars("━╸─"));
        }
        self.bar.update(|state| {
            state.set_len(total_bytes.unwrap_or(1));
            state.set_pos(0);
        });
        self.bar.set_message(text);
    }
}

impl Drop for PullProgress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
