//! Minimizes the findings of an exploration.
//!
//! While others wait, the most frequent finding gets 80 % of the remaining time, or as little as 20 % if a small plan
//! already fails in most runs. One bug often violates several checks, so a finding that another's minimized plan
//! reproduces in half of its runs shares that plan.

use std::cmp::Reverse;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use paxosctl_engine::saved::result::{CheckId, Explanation, RunResult};
use paxosctl_search::explore::summary::{Exploration, Finding, Origin};
use paxosctl_search::shrink::FailureRate;

use super::super::shrink::{
    MinimizeOptions, Minimized, SHRUNK_FILE, minimize_run, sample_rate, update_page,
};
use super::session::Session;
use super::{report, storage};
use crate::commands::run::paths::link;
use crate::exit::Failure;
use crate::plans;
use crate::state::RunDir;
use crate::state::output_dir::{self, OutputDir};
use crate::state::tree::copy;

/// The share of the remaining time that a finding gets while others wait.
const FIRST_SHARE: f64 = 0.8;
/// The share of the remaining time after which a reliable plan is good enough, while other findings wait.
const SOFT_SHARE: f64 = 0.2;
/// The share of a finding's time in which its saved runs are compared.
const SCREENING_SHARE: f64 = 0.2;
/// With fewer concurrent runs, one round says too little about a rate.
const MIN_SCREENING_JOBS: usize = 4;

impl Session<'_> {
    /// Minimizes the findings within `time`, the most frequent first. A minimization needs about a hundred runs, so each
    /// gets most of the time that is left.
    ///
    /// # Errors
    /// A plan cannot be run or saved.
    pub fn minimize(&mut self, time: Duration) -> Result<(), Failure> {
        self.progress.finish();
        let started = Instant::now();
        let deadline = started + time;
        let mut tried = Vec::new();
        loop {
            let findings = self.explorer.report().findings.iter().enumerate();
            let open = findings.filter(|(index, finding)| {
                finding.counts() && finding.plan.is_none() && !tried.contains(index)
            });
            let mut open: Vec<_> = open.collect();
            // A finding of the calibration would have been frequent, had its fault kind not been left out.
            open.sort_by_key(|(_, it)| (it.origin == Origin::Search, Reverse(it.occurrences)));
            let Some(&(index, _)) = open.first() else {
                return Ok(());
            };
            let left = deadline.saturating_duration_since(Instant::now());
            let (share, soft_time) = match open.len() {
                1 => (left, None),
                _ => (left.mul_f64(FIRST_SHARE), Some(left.mul_f64(SOFT_SHARE))),
            };
            tried.push(index);
            let start = Instant::now();
            if !share.is_zero() && !self.interrupt.is_set() {
                self.screen_runs(index, start + share.mul_f64(SCREENING_SHARE))?;
            }
            self.minimize_finding(index, start + share, soft_time)?;
            self.explorer.record_minimization(started.elapsed());
            self.save()?;
        }
    }

    fn minimize_options(&self, finding: &Finding, deadline: Instant) -> MinimizeOptions {
        MinimizeOptions {
            time: deadline.saturating_duration_since(Instant::now()),
            jobs: self.capacity.limit(),
            signature: Some(finding.signature.clone()),
            observes_code: self.has_coverage,
            work_dir: self.storage.minimization_dir(self.capacity.limit()),
            ..MinimizeOptions::for_mode(self.mode())
        }
    }

    /// Moves the finding's most reliable run to the front. The plans of one bug differ severalfold in how often they
    /// fail, and minimization learns only from failures.
    fn screen_runs(&mut self, index: usize, deadline: Instant) -> Result<(), Failure> {
        let finding = self.explorer.report().findings[index].clone();
        if self.mode().is_virtual()
            || finding.runs.len() < 2
            || self.capacity.limit() < MIN_SCREENING_JOBS
        {
            return Ok(());
        }
        let best = most_reliable(&finding.runs, |run| {
            let options = self.minimize_options(&finding, deadline);
            let dir = RunDir::open(&self.dir.join(run))?;
            let rate = sample_rate(&dir, &options, &|| self.interrupt.is_set())?;
            if let Some(FailureRate { failed, runs }) = rate {
                let text = format!("the plan of {run} fails in {failed} of {runs} runs");
                self.progress.event(&text);
            }
            Ok(rate)
        })?;
        self.explorer.report_mut().findings[index]
            .runs
            .swap(0, best);
        Ok(())
    }

    /// Tries the finding's saved runs in turn, until one repeats.
    fn minimize_finding(
        &mut self,
        index: usize,
        deadline: Instant,
        soft_time: Option<Duration>,
    ) -> Result<(), Failure> {
        let finding = self.explorer.report().findings[index].clone();
        for position in 0..finding.runs.len() {
            let time = deadline.saturating_duration_since(Instant::now());
            if time.is_zero() || self.interrupt.is_set() {
                break;
            }
            let run = self.own_run(index, position)?;
            let start = format!("minimizing the `{}` violation of {run}", finding.check);
            (self.progress).event(&format!("{start}, for up to {} s", time.as_secs()));
            let options = MinimizeOptions {
                soft_time,
                ..self.minimize_options(&finding, deadline)
            };
            let dir = RunDir::open(&self.dir.join(&run))?;
            let interrupt = self.interrupt;
            let mut step = |text: &str| self.progress.event(&format!("  {text}"));
            let minimized = minimize_run(&dir, &options, &|| interrupt.is_set(), &mut step)?;
            let finding = &mut self.explorer.report_mut().findings[index];
            if minimized.runs == 0 {
                let reason = match interrupt.is_set() {
                    true => "interrupted",
                    false => "no run finished in time; use `paxosctl shrink` on the saved run",
                };
                finding.reproduction.get_or_insert(reason.to_owned());
            }
            record(self.explorer.report_mut(), index, position, &minimized);
            if let Some(path) = &minimized.path {
                if let Ok(plan) = plans::load(path) {
                    self.explorer.record_failing_plan(index, &plan, None);
                }
                break;
            }
        }
        Ok(())
    }

    /// One of a finding's saved runs. If it holds the minimized plan of another finding, a copy takes its place.
    fn own_run(&mut self, index: usize, position: usize) -> Result<String, Failure> {
        let run = &mut self.explorer.report_mut().findings[index].runs[position];
        let shared = self.dir.join(&*run);
        if shared.join(SHRUNK_FILE).exists() {
            *run += &format!("-finding-{}", index + 1);
            let own = self.dir.join(&*run);
            let copied = copy(&shared, &own).and_then(|()| fs::remove_file(own.join(SHRUNK_FILE)));
            copied.map_err(|error| Failure::file("write", &own, error))?;
            storage::remove(&own.join(Explanation::RUN_DIR));
            update_page(&RunDir::open(&own)?)?;
        }
        Ok(run.clone())
    }
}

/// Records the minimization of the run at `position` in the finding at `index`.
fn record(exploration: &mut Exploration, index: usize, position: usize, minimized: &Minimized) {
    let finding = &mut exploration.findings[index];
    if minimized.runs > 0 {
        finding.rate = Some([minimized.rate.failed, minimized.rate.runs]);
        finding.reproduction = Some(minimized.summary.clone());
        finding.cause.clone_from(&minimized.cause);
    }
    if let Some(path) = &minimized.path {
        // A command names the records of one run, and the report now shows the minimized run.
        if CheckId::named(&finding.check) == CheckId::Command
            && let Some(result) = RunResult::saved_in(&path.with_file_name(Explanation::RUN_DIR))
            && let Some(damage) = result.damage(&finding.check)
        {
            finding.summary.clone_from(&damage.summary);
        }
        finding.plan = Some(format!("{}/{SHRUNK_FILE}", finding.runs[position]));
        finding.runs.swap(0, position);
        exploration.share_plan(index, &minimized.violations);
    }
}

/// Adds a later minimization to the reports of the exploration that saved the run, if there is one. A finding keeps a plan that was
/// minimized from another of its runs.
///
/// # Errors
/// The exploration's reports cannot be read or replaced.
pub(in crate::commands) fn record_minimization(
    run: &RunDir,
    check: Option<&str>,
    minimized: &Minimized,
) -> Result<(), Failure> {
    // The report's commands name the directory, so it should be relative.
    let dir = link(Path::new(report::PAGE), &run.path().join("../.."));
    let Some(mut exploration) = report::read(&dir)?.filter(|_| minimized.path.is_some()) else {
        return Ok(());
    };
    let is_run = |saved: &String| link(&run.page(), &dir.join(saved)) == Path::new("");
    let mut findings = exploration.findings.iter().enumerate();
    let found = findings.find_map(|(index, finding)| {
        let position = finding.runs.iter().position(is_run)?;
        let is_own = |plan: &String| Path::new(plan).starts_with(&finding.runs[position]);
        let is_open = finding.plan.as_ref().is_none_or(is_own);
        (is_open && check.is_none_or(|check| check == finding.check)).then_some((index, position))
    });
    let Some((index, position)) = found else {
        return Ok(());
    };
    OutputDir::claim(&dir, output_dir::EXPLORATION)?;
    record(&mut exploration, index, position, minimized);
    report::save(&exploration, &dir)
}

/// The position of the run with the most failures in equally large samples. Sampling ends at a run that fails in half of
/// its sample, or when `sample` is out of time.
fn most_reliable<Run>(
    runs: &[Run],
    mut sample: impl FnMut(&Run) -> Result<Option<FailureRate>, Failure>,
) -> Result<usize, Failure> {
    let (mut best, mut most_failures) = (0, 0);
    for (position, run) in runs.iter().enumerate() {
        let Some(rate) = sample(run)? else {
            break;
        };
        if rate.failed > most_failures {
            (best, most_failures) = (position, rate.failed);
        }
        if rate.failed * 2 >= rate.runs {
            break;
        }
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn screening_keeps_the_best_run_so_far() {
        for (failures, expected) in [
            ([Some(1), Some(3), Some(2)], 1),
            ([Some(0), Some(0), Some(0)], 0),
            ([Some(1), Some(4), Some(8)], 1),
            ([Some(1), None, Some(8)], 0),
        ] {
            let best = most_reliable(&failures, |failed| {
                Ok(failed.map(|failed| FailureRate { failed, runs: 8 }))
            });
            assert_eq!(best.ok(), Some(expected), "{failures:?}");
        }
    }
}
