//! Progress display of an exploration, on stderr.

use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use paxosctl_search::explore::summary::{Exploration, Finding};
use paxosctl_text::sanitize;
use serde_json::{Value, json};

use super::super::event_format::count;
use crate::cli::ProgressKind;
use crate::output::note;
use crate::progress::ProgressBoard;

/// Interval between progress lines when there is no progress bar.
const REPORT_INTERVAL: Duration = Duration::from_secs(15);

pub(super) struct Progress {
    board: ProgressBoard,
    bar: Option<ProgressBar>,
    budget: Duration,
    reported_at: Instant,
    is_over_time: bool,
}

impl Progress {
    pub fn new(kind: ProgressKind, budget: Duration) -> Progress {
        let board = ProgressBoard::new(kind, 0);
        Progress {
            bar: board.series_bar(budget.as_secs()),
            board,
            budget,
            reported_at: Instant::now(),
            is_over_time: false,
        }
    }

    fn print(&self, text: &str, object: &Value) {
        match self.bar {
            Some(_) => self.board.suspend(|| note(text)),
            None => self.board.report_progress(text, object),
        }
    }

    /// Prints a step of the exploration.
    pub fn event(&self, text: &str) {
        let text = sanitize(text);
        self.print(&text, &json!({"type": "note", "text": text}));
    }

    pub fn finding(&self, finding: &Finding, run: &str) {
        let label = if finding.counts() { "found" } else { "note" };
        let (seconds, headline) = (finding.found_after_us / 1_000_000, finding.headline());
        let text = sanitize(&format!("{label} after {seconds} s in {run}: {headline}"));
        self.print(&text, &json!({"type": "finding", "finding": finding}));
    }

    /// `overdue` runs go on beyond the time limit.
    pub fn update(
        &mut self,
        report: &Exploration,
        elapsed: Duration,
        running: usize,
        overdue: usize,
    ) {
        let runs = (report.runs.calibration + report.runs.search) as usize;
        let (seconds, findings) = (elapsed.as_secs(), report.violations().count());
        let mut text = format!(
            "{seconds} of {} s: {} done, {running} running, {}",
            self.budget.as_secs(),
            count(runs, "run"),
            count(findings, "finding"),
        );
        if overdue > 0 {
            text += &format!(
                "; over time, because the verdict depends on {}",
                count(overdue, "run")
            );
        }
        let is_news = overdue > 0 && !std::mem::replace(&mut self.is_over_time, true);
        if let Some(bar) = &self.bar {
            bar.set_position(seconds);
            bar.set_message(text);
        } else if is_news || self.reported_at.elapsed() >= REPORT_INTERVAL {
            self.reported_at = Instant::now();
            let object = json!({
                "type": "exploration", "at_ms": elapsed.as_millis() as u64,
                "runs": runs, "running": running, "findings": findings, "overdue": overdue,
            });
            self.board.report_progress(&text, &object);
        }
    }

    /// Removes the bar. Events are still printed.
    pub fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
