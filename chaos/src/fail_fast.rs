//! Ends a run with `fail_fast` soon after a violation that no waiting can undo.
//!
//! An exit and a failed assertion are known at once. The operations are checked once, if the system is slow to converge. That check
//! treats the run as interrupted, and so never blames lag. All decisions use the run's own clock, so a simulated run replays.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use crate::check::checker;
use crate::external;
use crate::plan::Plan;
use crate::run::{self, Progress, RunOutcome};
use crate::saved::history::{HistoryWriter, Line, Phase, micros};
use crate::saved::record::{AssertionStatus, Fact, FailureKind, Record};
use crate::system::CommandRole;
use crate::under_test::Backend;

/// The time in which the consequences of an exit or a failed assertion are still recorded.
const GRACE: Duration = Duration::from_secs(1);
/// The time after the last heal at which the operations are checked.
const PATIENCE: Duration = Duration::from_secs(4);
/// The check holds up the run loop. It is skipped for a longer history, and under a shorter limit on convergence.
const MAX_LINES: usize = 100_000;
const MIN_LIMIT: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Monitor {
    now: Duration,
    check_at: Option<Duration>,
    end_at: Option<Duration>,
    /// Whether a long load has failed. A later failure of a check then needs the whole run, and perhaps a control.
    has_load_failed: bool,
    lines: Vec<Line>,
}

impl Monitor {
    fn observe(&mut self, line: &Line, plan: &Plan) {
        let violated_us = match line {
            Line::Died { at_us, .. } => Some(*at_us),
            Line::Record(Record {
                at_us,
                fact: Fact::Assertion(it),
            }) if it.status() == AssertionStatus::Violated => Some(*at_us),
            Line::Record(Record {
                at_us,
                fact: Fact::CommandFailure(failure),
            }) => {
                let commands = plan.system.description().map(|system| &system.commands);
                let role = commands.and_then(|commands| commands.role_of(&failure.name));
                self.has_load_failed |= role == Some(CommandRole::LongLoad);
                (failure.kind == FailureKind::Violation && !self.has_load_failed).then_some(*at_us)
            }
            Line::Phase {
                at_us,
                phase: Phase::Heal,
            } => {
                self.check_at = Some(Duration::from_micros(*at_us) + PATIENCE);
                None
            }
            _ => None,
        };
        self.end_at = self
            .end_at
            .or(violated_us.map(|us| Duration::from_micros(us) + GRACE));
        if self.lines.len() < MAX_LINES {
            self.lines.push(line.clone());
        }
    }

    fn is_over(&mut self, plan: &Plan) -> bool {
        if self.check_at.take_if(|at| self.now >= *at).is_some()
            && self.has_violation(plan) == Some(true)
        {
            self.end_at = Some(self.now);
        }
        self.end_at.is_some_and(|at| self.now >= at)
    }

    /// `None` if the operations were not checked.
    fn has_violation(&self, plan: &Plan) -> Option<bool> {
        if self.lines.len() >= MAX_LINES
            || plan.expect.converged_within.unwrap_or(plan.settle) < MIN_LIMIT
        {
            return None;
        }
        let end = Line::End {
            at_us: micros(self.now),
            interrupted: true,
            circumstances: Default::default(),
        };
        let mut writer = HistoryWriter::new(Vec::new());
        self.lines
            .iter()
            .chain([&end])
            .try_for_each(|line| writer.write(line))
            .ok()?;
        let history = external::read(&writer.finish().ok()?[..]).ok()?;
        let mut context = external::check::Context::new(&history, plan);
        // No time for an exponential search.
        context
            .workload
            .set_deadline(Instant::now().checked_sub(Duration::from_micros(1))?);
        Some(
            external::check::judge_context(&context)
                .violated()
                .next()
                .is_some(),
        )
    }
}

/// Like [`run::run`], with the plan's `fail_fast`. A plan that expects violations needs all its checks, and runs to its end.
pub fn run(
    plan: &Plan,
    seed: u64,
    backend: &mut dyn Backend,
    sink: &mut dyn FnMut(Line),
    progress: &mut dyn FnMut(Progress),
    stop: &dyn Fn() -> bool,
) -> RunOutcome {
    let tracker = checker::state_tracker(plan);
    if !plan.fail_fast || !plan.expect.violated.is_empty() || !plan.expect.anomalies.is_empty() {
        return run::run(plan, seed, tracker, backend, sink, progress, stop);
    }
    let monitor = RefCell::new(Monitor::default());
    let is_over = || monitor.borrow_mut().is_over(plan);
    let mut failed_fast = false;
    let mut sink = |mut line: Line| {
        if let Line::End {
            interrupted: true,
            circumstances,
            ..
        } = &mut line
        {
            failed_fast = !stop() && is_over();
            circumstances.failed_fast = failed_fast;
        }
        monitor.borrow_mut().observe(&line, plan);
        sink(line);
    };
    let mut progress = |event: Progress| {
        if let Progress::Counts { at, .. } = event {
            monitor.borrow_mut().now = at;
        }
        progress(event);
    };
    match run::run(
        plan,
        seed,
        tracker,
        backend,
        &mut sink,
        &mut progress,
        &|| stop() || is_over(),
    ) {
        RunOutcome::Interrupted if failed_fast => RunOutcome::Complete,
        outcome => outcome,
    }
}
