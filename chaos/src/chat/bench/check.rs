//! Benchmarks the time and memory needed to read and check a saved run.

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::synthetic;
use crate::chat::check::{ChatContext, examine};
use crate::chat::history;
use crate::plan;
use crate::rss;

/// Results for a run and for one a tenth of its size, so that the ratio shows how each part scales.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct CheckBench {
    pub tenth: CheckRun,
    pub whole: CheckRun,
    /// Total time of the whole run divided by that of the tenth.
    pub ratio: f64,
}

/// Measurements of one run.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct CheckRun {
    pub messages: u64,
    pub replicas: u16,
    /// Number of node events, not counting the replicas' logs.
    pub events: u64,
    pub history_bytes: u64,
    /// The run is correct, so anything but `PASS` is a checker bug.
    pub verdict: &'static str,
    /// Time to read and index the file.
    pub read_s: f64,
    /// Time to check the indexed history. Some parts run concurrently.
    pub judge_s: f64,
    pub total_s: f64,
    pub parts: Vec<PartTime>,
    /// Peak resident memory of this process; `None` if unavailable.
    pub peak_memory_bytes: Option<u64>,
}

/// Duration of one part of the checking.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PartTime {
    pub part: String,
    pub took_s: f64,
}

/// The short run is noisy, so the median of this many tries is used.
const TRIES: usize = 3;

/// Generates runs of about `messages` messages in `dir` and checks them. The files are removed afterwards, even after
/// an error.
///
/// # Errors
/// A file cannot be written or read.
pub fn checks(dir: &Path, messages: u64, replicas: u16) -> io::Result<CheckBench> {
    let tenth = synthetic_run(dir, messages / 10, replicas, TRIES)?;
    let mut whole = synthetic_run(dir, messages, replicas, 1)?;
    // The kernel's count is not exact, and may decrease slightly.
    whole.peak_memory_bytes = whole.peak_memory_bytes.max(tenth.peak_memory_bytes);
    Ok(CheckBench {
        ratio: whole.total_s / tenth.total_s,
        tenth,
        whole,
    })
}

fn synthetic_run(dir: &Path, messages: u64, replicas: u16, tries: usize) -> io::Result<CheckRun> {
    let path = dir.join("history.jsonl");
    let result = write_and_check(&path, messages, replicas, tries);
    match fs::remove_file(&path) {
        Err(error) if result.is_ok() => Err(error),
        _ => result,
    }
}

fn write_and_check(
    path: &Path,
    messages: u64,
    replicas: u16,
    tries: usize,
) -> io::Result<CheckRun> {
    let written = synthetic::write(File::create_new(path)?, messages, replicas)?;
    let mut runs = (0..tries)
        .map(|_| time_check(path, written, replicas))
        .collect::<io::Result<Vec<CheckRun>>>()?;
    runs.sort_by(|one, other| one.total_s.total_cmp(&other.total_s));
    Ok(runs.swap_remove(tries / 2))
}

fn time_check(path: &Path, (messages, events): (u64, u64), replicas: u16) -> io::Result<CheckRun> {
    let plan = plan::parse(Path::new("bench.yaml"), &synthetic::plan(replicas))
        .map_err(|error| io::Error::other(error.to_string()))?;
    let started = Instant::now();
    let file = File::open(path)?;
    let history_bytes = file.metadata()?.len();
    let parsed = history::read(file).map_err(io::Error::other)?;
    let read = started.elapsed();
    let mut parts = Vec::new();
    let mut record = |part: &str, took: Duration| {
        parts.push(PartTime {
            part: part.to_string(),
            took_s: took.as_secs_f64(),
        });
    };
    let context = ChatContext::new(&parsed, &plan);
    record("shared indexes", started.elapsed() - read);
    let result = examine(&context, &mut record).conclude();
    let total = started.elapsed();
    Ok(CheckRun {
        messages,
        replicas,
        events,
        history_bytes,
        verdict: result.verdict.label(),
        read_s: read.as_secs_f64(),
        judge_s: (total - read).as_secs_f64(),
        total_s: total.as_secs_f64(),
        parts,
        peak_memory_bytes: rss::peak_bytes(),
    })
}

impl fmt::Display for CheckBench {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for run in [&self.tenth, &self.whole] {
            writeln!(
                f,
                "{} messages × {} replicas: {} node events, {} MB; {}; peak memory {} MB",
                run.messages,
                run.replicas,
                run.events,
                run.history_bytes / 1_000_000,
                run.verdict,
                run.peak_memory_bytes.unwrap_or(0) / 1_000_000,
            )?;
        }
        writeln!(
            f,
            "\n{:24} {:>10} {:>10} {:>7}",
            "seconds", self.tenth.messages, self.whole.messages, "ratio"
        )?;
        let mut row = |part: &str, tenth: f64, whole: f64| {
            let ratio = whole / tenth.max(1e-9);
            writeln!(f, "{part:24} {tenth:>10.4} {whole:>10.4} {ratio:>7.1}")
        };
        row("reading", self.tenth.read_s, self.whole.read_s)?;
        for (tenth, whole) in self.tenth.parts.iter().zip(&self.whole.parts) {
            row(&format!("  {}", whole.part), tenth.took_s, whole.took_s)?;
        }
        row("all checks", self.tenth.judge_s, self.whole.judge_s)?;
        row(
            "parsing and checking",
            self.tenth.total_s,
            self.whole.total_s,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn synthetic_run_passes_and_leaves_no_files() {
        let dir = tempfile::tempdir().expect("a directory");
        for replicas in [1, 3, 5] {
            let results = checks(dir.path(), 4_000, replicas).expect("figures");
            for (run, messages) in [(&results.tenth, 400), (&results.whole, 4_000)] {
                assert_eq!(run.messages, messages);
                assert_eq!(run.verdict, "PASS", "{results}");
                assert!(run.history_bytes > messages * 500);
                assert!(run.parts.iter().any(|part| part.part == "agreement"));
                assert!(run.peak_memory_bytes > Some(1 << 20));
            }
            assert!(results.whole.peak_memory_bytes >= results.tenth.peak_memory_bytes);
            assert!(results.to_string().contains("4000 messages × "));
        }
        assert_eq!(fs::read_dir(dir.path()).expect("a directory").count(), 0);
    }
}
