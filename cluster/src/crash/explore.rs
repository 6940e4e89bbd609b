//! Explores crash states within a time budget, and minimizes those that fail.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use paxosctl_engine::saved::history::Line;
use paxosctl_hosts::{Condition, DiskSnapshot, LostChange, Recording};
use paxosctl_judge::OrderBy;

use super::crash_states::{CrashPoint, PowerCut, SurvivingState, cuts};
use super::drain::is_drained;
use super::minimize::minimize_loss;
use super::recover::{CrashContext, RecoveryFailure, RecoveryTester};
use crate::exit::Failure;

/// Fraction of the time budget for power cuts during recovery.
const RECOVERY_TIME_SHARE: f64 = 0.2;
/// Of the crash states that recover, every nth gets a second power cut during its recovery.
const RECOVERY_STRIDE: usize = 8;
/// Number of crash states tried per recovery.
const STATES_PER_RECOVERY: usize = 12;
/// Time limit for minimizing one group of failures.
const MINIMIZE_TIMEOUT: Duration = Duration::from_secs(15);
/// Enumerating crash states may take as long as the budget for testing them, and is allowed at least this long.
const MIN_ENUMERATION_TIME: Duration = Duration::from_secs(10);
/// Number of retries in new hosts before a failure counts as flaky.
const MAX_RETRIES: usize = 3;
/// So many disks are looked at of those that fail in one way: the most common state with the smallest loss is minimized.
const MAX_CANDIDATES: usize = 20;

/// Time budget, concurrency and seed of an exploration.
#[derive(Debug, Clone, Copy)]
pub struct ExploreBudget {
    pub duration: Duration,
    pub jobs: usize,
    pub seed: u64,
}

/// Result of an exploration.
#[derive(Debug, Default)]
pub struct Exploration {
    /// Number of crash states enumerated, and number tried.
    pub total: usize,
    pub tried: usize,
    /// Whether crash points were skipped for lack of time, so that more states exist.
    pub is_partial: bool,
    /// Number of states tried that come from a power cut during recovery.
    pub of_recoveries: usize,
    /// Number of states whose failure did not recur on retry.
    pub flaky: usize,
    /// An example of wrong data among those failures. Unlike a timeout, it is no accident of the machine.
    pub unconfirmed: Option<String>,
    /// Number of states that timed out on an overloaded machine, and did so again when tested alone.
    pub starved: usize,
    pub findings: Vec<CrashFinding>,
    pub loss_test: LossTest,
    /// Number of earlier recordings, whose crash states were all tested and are included in the counts.
    pub earlier_recordings: usize,
    /// A file outside the recorded disks whose absence from the crash states may explain the findings.
    pub unrecorded: Option<std::path::PathBuf>,
}

/// Whether a tested crash state could have shown a lost write, or else the reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossTest {
    /// No write was acknowledged.
    #[default]
    NoWrites,
    /// The queues of the recording were not drained, so no crash state was tested.
    NotDrained,
    /// The `answer` pointer never matched in the recording, so no crash state was tested.
    AnswerUnmatched,
    /// `may_lose` covers every write of the recording.
    WithinMayLose,
    /// The time ran out before a state was tested in which a write must survive.
    NotReached,
    Tested,
}

impl Exploration {
    /// Whether every crash state was tested.
    pub fn is_exhaustive(&self) -> bool {
        self.tried == self.total && !self.is_partial
    }

    /// Adds the exhaustive exploration of an earlier recording.
    pub fn include(&mut self, earlier: Exploration) {
        self.total += earlier.total;
        self.tried += earlier.tried;
        self.of_recoveries += earlier.of_recoveries;
        self.flaky += earlier.flaky;
        self.unconfirmed = earlier.unconfirmed.or(self.unconfirmed.take());
        self.starved += earlier.starved;
        self.loss_test = self.loss_test.max(earlier.loss_test);
        self.earlier_recordings = earlier.earlier_recordings + 1;
        if self.findings.is_empty() {
            self.findings = earlier.findings;
        }
    }
}

/// One failure mode, with its minimized crash state.
#[derive(Debug)]
pub struct CrashFinding {
    pub failure: RecoveryFailure,
    /// Number of crash states that fail this way.
    pub occurrences: usize,
    pub cause: Cause,
    /// Conditions that real ext4 needs to reach this crash state, rarest first.
    pub conditions: Vec<Condition>,
    /// Whether the power was cut during a recovery.
    pub in_recovery: bool,
    /// The smallest loss found.
    pub missing: Vec<(usize, LostChange)>,
    /// Whether minimization finished in time, so that all of the loss is necessary.
    pub is_minimal: bool,
    /// The last write acknowledged before the cut, and the first one after.
    pub between: [Option<String>; 2],
    /// Writes acknowledged before this time must survive.
    pub before: Duration,
    pub disks: Vec<DiskSnapshot>,
}

/// The fault that is needed to make the system fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The loss of unsynced changes.
    Loss,
    /// A restart without any loss. Whether it must follow a reboot is not known.
    Restart,
    /// A reboot without any loss: a kill did not reproduce the failure.
    Reboot,
    /// A kill reproduced the failure.
    Kill,
}

/// Disk recordings, of the run or of a recovery.
#[derive(Debug)]
struct RecordingSource {
    disks: Arc<Vec<Recording>>,
    /// For a recovery: time of the power cut that it recovers from.
    acked_until: Option<Duration>,
}

/// A crash state to try.
#[derive(Debug, Clone)]
struct Candidate {
    source: Arc<RecordingSource>,
    cut: PowerCut,
}

/// A crash state from which recovery fails.
struct FailedCandidate {
    item: Candidate,
    failure: RecoveryFailure,
}

/// The result of testing failed crash states again, one at a time.
enum Retest {
    Confirmed(Box<CrashFinding>),
    Flaky,
    Starved,
}

impl Candidate {
    /// Writes acknowledged before this time must survive.
    fn before(&self) -> Duration {
        self.source.acked_until.unwrap_or(self.cut.before)
    }

    /// The same crash state at a point where nothing is lost, if there is one.
    fn lossless(&self) -> Option<Candidate> {
        Some(Candidate {
            source: Arc::clone(&self.source),
            cut: self.cut.lossless()?,
        })
    }

    fn disks(&self) -> Vec<DiskSnapshot> {
        self.moment().apply(&self.cut.survives).disks
    }

    fn moment(&self) -> CrashPoint<'_> {
        CrashPoint::at(&self.source.disks, self.cut.after)
    }

    fn test(&self, tester: &mut RecoveryTester) -> Result<Option<RecoveryFailure>, Failure> {
        tester.test(&self.disks(), self.before())
    }
}

/// Tests crash states until the budget is used up. `progress` receives the counts of tried, total and failed states.
///
/// # Errors
/// The hosts cannot be set up, or the command was interrupted.
pub fn explore_crash_states(
    context: CrashContext,
    budget: ExploreBudget,
    dir: &Path,
    progress: &(dyn Fn(usize, usize, usize) + Sync),
) -> Result<Exploration, Failure> {
    let recorded = context.acked.recorded;
    if let Some(Line::End { circumstances, .. }) = recorded.lines.last()
        && circumstances.unmatched_answer.is_some()
    {
        return Ok(Exploration {
            loss_test: LossTest::AnswerUnmatched,
            ..Exploration::default()
        });
    }
    if !is_drained(&recorded.lines) {
        return Ok(Exploration {
            loss_test: LossTest::NotDrained,
            ..Exploration::default()
        });
    }
    let source = Arc::new(RecordingSource {
        disks: Arc::clone(&recorded.disks),
        acked_until: None,
    });
    let limit = budget.duration.max(MIN_ENUMERATION_TIME);
    let cuts = cuts(&source.disks, &recorded.ack_times(), budget.seed, limit);
    let items = cuts.all.into_iter().map(|cut| Candidate {
        source: Arc::clone(&source),
        cut,
    });
    let mut items: Vec<Candidate> = items.collect();
    let first_durable = context.acked.first_durable();
    let can_show_loss = |item: &Candidate| first_durable.is_some_and(|at| item.before() > at);
    if !context.acked.may_lose.is_zero() {
        // Most of a recording may lie within the window.
        items = alternate(items, can_show_loss);
        let idle = (recorded.ready + super::load_end(context.acked.plan))
            .saturating_add(context.acked.may_lose);
        items = alternate(items, |item| item.before() > idle);
    }
    // Start the budget only now, because enumeration takes time too.
    let begun = Instant::now();
    let explorer = Explorer {
        context,
        jobs: budget.jobs,
        dir,
        failed: AtomicUsize::new(0),
    };
    let (all, until) = (items.len(), begun + budget.duration);
    let first = until - budget.duration.mul_f64(RECOVERY_TIME_SHARE);
    let done = explorer.run_parallel(
        &items,
        first,
        &|done| progress(done, all, explorer.failed()),
        |tester, item| explorer.test(tester, item),
    )?;
    let is_starved = |failure: &RecoveryFailure| failure.is_starved;
    let decided = || (done.iter()).filter(|(_, failure)| !failure.as_ref().is_some_and(is_starved));
    let tried = decided().count();
    let loss_test = match first_durable {
        _ if decided().any(|(item, _)| can_show_loss(&items[*item])) => LossTest::Tested,
        Some(_) => LossTest::NotReached,
        None if context.acked.write_acks().is_empty() => LossTest::NoWrites,
        None => LossTest::WithinMayLose,
    };
    let (failing, passing): (Vec<_>, Vec<_>) =
        done.into_iter().partition(|(_, problem)| problem.is_some());
    let mut failing: Vec<FailedCandidate> = failing
        .into_iter()
        .filter_map(|(item, problem)| {
            Some(FailedCandidate {
                item: items[item].clone(),
                failure: problem?,
            })
        })
        .collect();
    let passing: Vec<Candidate> = passing
        .into_iter()
        .step_by(RECOVERY_STRIDE)
        .map(|(item, _)| items[item].clone())
        .collect();
    let progress = &|_| progress(tried, all, explorer.failed());
    let done = explorer.run_parallel(&passing, until, progress, |tester, item| {
        explorer.crash_during_recovery(tester, item, budget.seed, until)
    })?;
    let mut of_recoveries = 0;
    for (tried, problem) in done.into_iter().map(|(_, done)| done) {
        of_recoveries += tried;
        failing.extend(problem);
    }
    let mut found = Vec::new();
    let (mut flaky, mut starved, mut unconfirmed) = (0, 0, None);
    for failing in group_failures(failing) {
        match explorer.minimize(&failing)? {
            Retest::Confirmed(one) => found.push(*one),
            Retest::Flaky => {
                flaky += failing.len();
                let wrong = failing
                    .iter()
                    .find(|it| it.failure.is_silent && !it.item.cut.survives.is_torn());
                unconfirmed = unconfirmed.or(wrong.map(|it| it.failure.message.clone()));
            }
            Retest::Starved => starved += failing.len(),
        }
    }
    Ok(Exploration {
        total: all,
        tried,
        is_partial: cuts.is_partial,
        of_recoveries,
        flaky,
        unconfirmed,
        starved,
        findings: found,
        loss_test,
        earlier_recordings: 0,
        unrecorded: None,
    })
}

/// Reorders the items so that preferred and other items take turns, each in their own order.
fn alternate<T>(items: Vec<T>, is_preferred: impl Fn(&T) -> bool) -> Vec<T> {
    let mut ordered = Vec::with_capacity(items.len());
    let (preferred, others): (Vec<T>, Vec<T>) = items.into_iter().partition(is_preferred);
    let mut others = others.into_iter();
    for item in preferred {
        ordered.push(item);
        ordered.extend(others.next());
    }
    ordered.extend(others);
    ordered
}

/// Groups failures by kind. Within a group, states without a torn page or a second power cut come first, so those are
/// reported only if nothing fails without them.
fn group_failures(failing: Vec<FailedCandidate>) -> Vec<Vec<FailedCandidate>> {
    let mut groups: BTreeMap<String, Vec<FailedCandidate>> = BTreeMap::new();
    for one in failing {
        groups
            .entry(one.failure.kind.to_string())
            .or_default()
            .push(one);
    }
    let rank = |one: &FailedCandidate| {
        let is_of_recovery = one.item.source.acked_until.is_some();
        let cut = &one.item.cut;
        (
            cut.survives.is_torn(),
            is_of_recovery,
            cut.conditions.clone(),
        )
    };
    let mut groups: Vec<Vec<FailedCandidate>> = groups.into_values().collect();
    for group in &mut groups {
        group.order_by(|one| (one.failure.is_starved, rank(one)));
    }
    // Reports end with the first failure, and silently wrong data is worse than a system that reports an error.
    groups.order_by(|group| {
        let first = group.first();
        first.map(|one| {
            (
                one.item.cut.survives.is_torn(),
                !one.failure.is_silent,
                // Among wrong results, a lost write is the clearest.
                !one.failure.kind.is_loss(),
                rank(one),
            )
        })
    });
    groups
}

/// State shared by all workers.
struct Explorer<'a> {
    context: CrashContext<'a>,
    jobs: usize,
    dir: &'a Path,
    failed: AtomicUsize,
}

impl Explorer<'_> {
    fn is_over(&self, until: Instant) -> bool {
        Instant::now() >= until + self.context.lag.futile_wait()
    }

    fn failed(&self) -> usize {
        self.failed.load(Ordering::Relaxed)
    }

    fn test(
        &self,
        tester: &mut RecoveryTester,
        item: &Candidate,
    ) -> Result<Option<RecoveryFailure>, Failure> {
        let problem = item.test(tester)?;
        self.failed
            .fetch_add(usize::from(problem.is_some()), Ordering::Relaxed);
        Ok(problem)
    }

    /// Applies `action` to the items on worker threads until the deadline. Returns the result of each finished item with
    /// its index.
    fn run_parallel<T: Send>(
        &self,
        items: &[Candidate],
        until: Instant,
        progress: &(dyn Fn(usize) + Sync),
        action: impl Fn(&mut RecoveryTester, &Candidate) -> Result<T, Failure> + Sync,
    ) -> Result<Vec<(usize, T)>, Failure> {
        let next = AtomicUsize::new(0);
        let done = AtomicUsize::new(0);
        let work = |number: usize| {
            let mut tester =
                RecoveryTester::new(self.context, &self.dir.join(format!("t{number}")));
            let mut results = Vec::new();
            while !self.is_over(until) {
                let index = next.fetch_add(1, Ordering::Relaxed);
                let Some(item) = items.get(index) else { break };
                results.push((index, action(&mut tester, item)?));
                progress(done.fetch_add(1, Ordering::Relaxed) + 1);
            }
            Ok(results)
        };
        let work = &work;
        thread::scope(|scope| {
            let workers: Vec<_> = (0..self.jobs)
                .map(|number| scope.spawn(move || work(number)))
                .collect();
            let mut all = Vec::new();
            for worker in workers {
                let results: Result<Vec<(usize, T)>, Failure> =
                    worker.join().unwrap_or_else(|panic| resume_unwind(panic));
                all.extend(results?);
            }
            Ok(all)
        })
    }

    /// Cuts the power again while the system recovers from a crash state. Returns the number of resulting states tried,
    /// and those that fail.
    fn crash_during_recovery(
        &self,
        tester: &mut RecoveryTester,
        item: &Candidate,
        seed: u64,
        until: Instant,
    ) -> Result<(usize, Vec<FailedCandidate>), Failure> {
        let Some(recovery) = tester.record_recovery(&item.disks())? else {
            return Ok((0, Vec::new()));
        };
        let cuts = cuts(&recovery, &[], seed, MIN_ENUMERATION_TIME).all;
        let source = Arc::new(RecordingSource {
            disks: Arc::new(recovery),
            acked_until: Some(item.before()),
        });
        let (mut tried, mut failing) = (0, Vec::new());
        for cut in cuts.into_iter().take(STATES_PER_RECOVERY) {
            if self.is_over(until) {
                break;
            }
            let item = Candidate {
                source: Arc::clone(&source),
                cut,
            };
            tried += 1;
            if let Some(problem) = self.test(tester, &item)? {
                failing.push(FailedCandidate {
                    item,
                    failure: problem,
                });
            }
        }
        Ok((tried, failing))
    }

    /// Finds the smallest loss that causes this kind of failure.
    fn minimize(&self, failing: &[FailedCandidate]) -> Result<Retest, Failure> {
        let cost = |candidate: &&FailedCandidate| {
            let crash_point = candidate.item.moment();
            let crashed = crash_point.apply(&candidate.item.cut.survives);
            let size = crash_point.missing(&crashed).len();
            (crashed.conditions, size)
        };
        let Some(first) = failing.first() else {
            return Ok(Retest::Flaky);
        };
        let is_torn = first.item.cut.survives.is_torn();
        let in_recovery = first.item.source.acked_until.is_some();
        let candidates = failing.iter().take(MAX_CANDIDATES).filter(|candidate| {
            candidate.item.cut.survives.is_torn() == is_torn
                && candidate.item.source.acked_until.is_some() == in_recovery
        });
        // A timeout that the machine explains must not hide a failure that it does not.
        let is_alike = |one: &&FailedCandidate| one.failure.is_starved == first.failure.is_starved;
        let mut candidates: Vec<&FailedCandidate> = candidates.filter(is_alike).collect();
        candidates.sort_by_cached_key(cost);
        let mut tester = RecoveryTester::new(self.context, &self.dir.join("least"));
        let was_starved = Cell::new(false);
        let mut retest = |item: &Candidate, is_patient: bool| {
            tester.is_patient = is_patient;
            tester.reset_hosts();
            let mut failure = item.test(&mut tester)?;
            if failure.take_if(|failure| failure.is_starved).is_some() {
                was_starved.set(true);
            }
            Ok::<_, Failure>(failure)
        };
        let mut reproduced = None;
        // A state is listed at its last crash point, where it may take a loss that an earlier point does not.
        let lossless = failing
            .iter()
            .filter(|candidate| candidate.item.source.acked_until.is_some() == in_recovery)
            .filter_map(|candidate| candidate.item.lossless());
        for item in lossless.take(MAX_RETRIES) {
            if let Some(problem) = retest(&item, true)?.filter(|now| now.kind == first.failure.kind)
            {
                reproduced = Some((item, problem));
                break;
            }
        }
        for candidate in candidates.iter().cycle().take(MAX_RETRIES) {
            if reproduced.is_none() {
                let problem = retest(&candidate.item, true)?;
                reproduced = problem.map(|problem| (candidate.item.clone(), problem));
            }
        }
        let Some((item, mut problem)) = reproduced else {
            return Ok(match was_starved.get() {
                true => Retest::Starved,
                false => Retest::Flaky,
            });
        };
        let until = Instant::now() + MINIMIZE_TIMEOUT;
        let mut failure = None;
        let minimized = minimize_loss(&item.source.disks, &item.cut, until, |cut| {
            if failure.is_some() {
                return false;
            }
            let item = Candidate {
                cut: cut.clone(),
                ..item.clone()
            };
            match retest(&item, false) {
                Ok(Some(now)) if now.kind == problem.kind => {
                    problem = now;
                    true
                }
                Ok(_) => false,
                Err(error) => {
                    failure = Some(error);
                    false
                }
            }
        });
        if let Some(failure) = failure {
            return Err(failure);
        }
        let item = Candidate {
            cut: minimized.cut,
            ..item
        };
        let crash_point = item.moment();
        let crashed = crash_point.apply(&item.cut.survives);
        let is_lossless = crashed.digest() == crash_point.apply(&SurvivingState::All).digest();
        Ok(Retest::Confirmed(Box::new(CrashFinding {
            failure: problem,
            occurrences: failing.len(),
            cause: if is_lossless {
                Cause::Restart
            } else {
                Cause::Loss
            },
            in_recovery,
            missing: crash_point.missing(&crashed),
            is_minimal: minimized.is_minimal,
            between: self.context.acked.recorded.writes_around(item.before()),
            before: item.before(),
            conditions: crashed.conditions,
            disks: crashed.disks,
        })))
    }
}
