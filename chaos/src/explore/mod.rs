//! Plan generation for `paxosctl explore`, which searches for violations without a user's plan.
//!
//! Exploration adds no engine of its own: an [`Explorer`] writes ordinary plans as text, and the caller runs them with
//! the ordinary run loop and hands back the results. It has two phases.
//!
//! *Calibration* runs the system without faults, measures its failover time, and tries each workload, cluster size and
//! fault kind alone. Whatever fails there is left out of the search, so that it does not drown everything else.
//! An [`Agenda`] keeps it within its share of the time, by moving trials into the search.
//!
//! The *search* generates plans from the seed, with all times in multiples of the failover time. Results do not steer
//! its timed faults. They add to the vocabulary of triggers (the lines that servers print, and the files that they
//! write), and call for further runs where a pass would lack evidence.
//!
//! No plan may demand more than the system claims. So liveness is required only after all faults are healed and with a
//! generous limit, and an unclaimed fault kind is never combined with another.

mod actions;
mod agenda;
mod calibration;
mod decisions;
mod elections;
mod failover;
mod kinds;
mod modes;
mod orders;
mod overload;
mod quorums;
mod reached;
mod recovery;
mod saturation;
mod scenarios;
mod schedule;
mod screening;
mod simulated;
mod strategies;
mod subject;
mod tally;
#[cfg(test)]
mod tests;
mod traffic;
mod vocabulary;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

pub use agenda::{Agenda, CALIBRATION_ONE_IN};
pub use failover::measure_failover;
pub use subject::Subject;
pub use tally::Recorded;
pub use vocabulary::Vocabulary;

use crate::plan::{self, Plan, PlanErrors};
use crate::report::Exploration;
use crate::report::exploration::evidence::ModeStatus;
use crate::workload::Model;
use modes::Mode;
use recovery::RecoveryProbes;

/// The number of recent runs from which the duration of the next is estimated.
const RECENT_RUNS: usize = 7;

/// The state of one exploration: what is known about the system, and the results so far.
#[derive(Debug)]
pub struct Explorer {
    subject: Subject,
    seed: u64,
    /// The fault kinds that the search combines.
    kinds: BTreeSet<&'static str>,
    /// The workloads and cluster sizes that passed without faults. The first of each is the default.
    workloads: Vec<Model>,
    sizes: Vec<u16>,
    /// The optional modes that passed without faults.
    modes: Vec<Mode>,
    uses_cas: bool,
    /// For each unrecorded trial whose mode the client did not serve, the reason.
    unserved: BTreeMap<String, String>,
    /// The labels of the workloads that have run with an effective fault, and of those that got a simpler trial.
    faulted: BTreeSet<String>,
    simplified: BTreeSet<String>,
    /// The runs of the search that are in progress.
    running: Vec<Trial>,
    screening_count: u32,
    /// The traffic without faults that a run needs for a progress notification to arrive.
    notification_wait: Duration,
    timing: Timing,
    /// The time that each recent run took beyond its traffic.
    overheads: VecDeque<Duration>,
    /// The most real time that a simulated run without a saturating load took.
    longest_run: Duration,
    vocabulary: Vocabulary,
    /// The events of the runs with each operator action.
    action_events: BTreeMap<String, Vocabulary>,
    write_limit: saturation::WriteLimit,
    /// The trials that each unfinished screening replaces, by its name.
    replaced: BTreeMap<String, Vec<Trial>>,
    /// Trials that a pass needs, and that have not started.
    due: VecDeque<Trial>,
    /// The names of the unfinished trials that the search waits for.
    awaited: BTreeSet<String>,
    /// Whether the user limited the runs of the search. Screenings then count as calibration.
    has_run_limit: bool,
    probes: RecoveryProbes,
    /// Whether the report already says that some assertions could not be read.
    has_unread_assertions: bool,
    report: Exploration,
}

/// The measured speed of the system.
#[derive(Debug, Clone, Copy, Default)]
struct Timing {
    /// The failover time after a crash of the leader, and after a partition, which only timeouts detect.
    after_crash: Option<Duration>,
    after_partition: Option<Duration>,
    /// The time until a restarted server is ready.
    restart: Duration,
    /// The time that a run takes beyond its traffic, most of which is the cluster's start.
    overhead: Duration,
    /// The time that the description allows a server to start.
    start_limit: Duration,
    /// The `settle` of the user's plan.
    own_settle: Duration,
    /// Whether the user gave the failover time.
    is_given: bool,
    is_single_server: bool,
    /// The longest outage with which the failover time was measured.
    longest_outage: Duration,
    /// The time limit of the exploration.
    limit: Option<Duration>,
}

/// One generated plan.
#[derive(Debug, Clone)]
pub struct Trial {
    /// Unique within the exploration, and safe as a file name.
    name: String,
    /// The name of the trial that this one repeats, or else its own.
    first_name: String,
    purpose: Purpose,
    workload: Model,
    mode: Mode,
    /// The entries of a load that select the mode.
    load_options: &'static str,
    servers: u16,
    /// The duration of the traffic.
    length: Duration,
    settle: Duration,
    seed: u64,
    /// The plan from `system` to the last fault.
    body: String,
    attempt: Attempt,
    /// For a recovery probe, the body and the duration of the traffic before it was extended.
    unextended: Option<(String, Duration)>,
    /// Whether it repeats a starved run, and so needs the machine to itself.
    runs_alone: bool,
    has_failed_to_start: bool,
    /// The plan's number in the search, if its load is saturating.
    saturated: Option<u64>,
    /// The names of the plan's operator actions.
    actions: Vec<String>,
}

/// Whether a trial repeats an earlier one, and why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Attempt {
    First,
    /// With more time to recover or to warm up, because the system may just have been slow.
    MoreTime,
    /// With a little more traffic after its faults.
    MoreTraffic,
    /// With traffic for the whole limit of recovery, and the expectation that acknowledgements resume.
    RecoveryProbe,
}

/// The reason for running a trial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// The first run, without faults.
    Baseline,
    /// Another workload, mode or cluster size, without faults.
    Variant,
    /// One fault kind alone, to measure the failover time.
    Failover(&'static str),
    /// One fault kind alone.
    Alone(&'static str),
    /// Several fault kinds, one after the other, and perhaps an untried workload.
    Screening,
    /// A run of the search, with the name of its strategy.
    Search(&'static str),
}

impl Timing {
    /// Bounds of the pace. A system without a leader recovers at once, and would otherwise get faults faster than they
    /// can be injected.
    const MIN_PACE: Duration = Duration::from_millis(150);
    const MAX_PACE: Duration = Duration::from_secs(30);
    const MIN_SETTLE: Duration = Duration::from_secs(45);
    /// The range of the pace, and the slow pace, in seconds, that stand in for a failover time that was not seen. They
    /// span the usual timeouts of failure detectors.
    const ASSUMED_PACE: (f64, f64) = (0.5, 1.5);
    const ASSUMED_SLOW_PACE: f64 = 4.0;
    /// In a shorter exploration, assumed times shrink in proportion.
    const AMPLE_TIME: Duration = Duration::from_secs(300);

    /// An assumed number of seconds, scaled to the time limit.
    fn scaled(&self, seconds: f64) -> f64 {
        let limit = self.limit.unwrap_or(Self::AMPLE_TIME);
        let share = limit.div_duration_f64(Self::AMPLE_TIME).min(1.0);
        (seconds * share).max(Self::MIN_PACE.as_secs_f64())
    }

    /// The pace of a few runs, if partitions at the usual pace may end before the system notices them.
    fn slow_pace(&self) -> Option<f64> {
        let pace = match self.after_partition {
            _ if self.is_given || self.is_single_server => return None,
            Some(time) => time.min(Self::MAX_PACE).as_secs_f64(),
            None => self.scaled(Self::ASSUMED_SLOW_PACE),
        };
        (pace > self.pace().1).then_some(pace)
    }

    /// The range from which each run draws its unit of time, in seconds.
    fn pace(&self) -> (f64, f64) {
        let measured = [self.after_crash, self.after_partition];
        let measured = measured.into_iter().flatten();
        let (shortest, longest) = Self::ASSUMED_PACE;
        let low = match measured.clone().min() {
            Some(time) => time,
            // Service resumes when the server is back.
            None if self.is_single_server => {
                (self.restart * 2).min(Duration::from_secs_f64(longest))
            }
            // In a cluster, the restart time varies by orders of magnitude with the state of the peers.
            None => return (self.scaled(shortest), self.scaled(longest)),
        };
        let high = match self.is_given {
            true => low,
            // If restarts are much slower than failovers, crashes at the faster pace would keep every server down.
            false => measured.fold(self.restart / 3, Duration::max),
        };
        let low = low.clamp(Self::MIN_PACE, Self::MAX_PACE);
        (low.as_secs_f64(), high.clamp(low, low * 3).as_secs_f64())
    }

    /// The time limit for recovery after the last heal. Only a run that violates it waits this long.
    fn settle(&self) -> Duration {
        let paced = Duration::from_secs_f64(self.pace().1 * 20.0);
        let limit = (Self::MIN_SETTLE.max(paced)).max(self.restart * 10);
        let limit = limit.max(self.start_limit);
        let seconds = limit.max(self.overhead * 4).as_secs().next_multiple_of(15);
        Duration::from_secs(seconds.max(self.own_settle.as_secs_f64().ceil() as u64))
    }
}

impl Explorer {
    /// `failover` replaces the measurement of the failover time.
    pub fn new(subject: Subject, seed: u64, failover: Option<Duration>) -> Explorer {
        let mut explorer = Explorer {
            kinds: BTreeSet::new(),
            workloads: subject.workloads[..1].to_vec(),
            sizes: subject.sizes[..1].to_vec(),
            modes: Vec::new(),
            uses_cas: true,
            unserved: BTreeMap::new(),
            faulted: BTreeSet::new(),
            simplified: BTreeSet::new(),
            running: Vec::new(),
            screening_count: 0,
            notification_wait: Duration::ZERO,
            overheads: VecDeque::new(),
            longest_run: Duration::ZERO,
            timing: Timing {
                own_settle: subject.base.settle,
                after_crash: failover,
                is_given: failover.is_some(),
                is_single_server: subject.sizes[0] == 1,
                start_limit: subject.start_limit(),
                ..Timing::default()
            },
            vocabulary: Vocabulary::default(),
            action_events: BTreeMap::new(),
            write_limit: saturation::WriteLimit::default(),
            replaced: BTreeMap::new(),
            due: VecDeque::new(),
            awaited: BTreeSet::new(),
            has_run_limit: false,
            probes: RecoveryProbes::default(),
            has_unread_assertions: false,
            report: Exploration::new(subject.base.system.name(), seed),
            subject,
            seed,
        };
        explorer.choose_kinds();
        explorer.list_actions();
        let others = explorer.subject.workloads[1..].iter();
        explorer.report.untried_workloads = others.map(|it| it.as_str().to_owned()).collect();
        let modes = explorer.subject.modes().into_iter();
        let modes = modes.map(|(workload, mode)| (mode.label(workload), ModeStatus::Untried));
        explorer.report.evidence.modes = modes.collect();
        explorer
    }

    /// Sets the time limit, and whether the number of runs is limited too.
    pub fn set_limits(&mut self, time: Duration, has_run_limit: bool) {
        (self.timing.limit, self.has_run_limit) = (Some(time), has_run_limit);
    }

    /// Whether no other run may be in progress during this trial.
    pub fn runs_alone(&self, trial: &Trial) -> bool {
        trial.runs_alone
    }

    /// The likely duration of a trial: its traffic, and the median of what recent runs took beyond theirs.
    pub fn expected_duration(&self, trial: &Trial) -> Duration {
        let mut overheads = Vec::from(self.overheads.clone());
        overheads.sort();
        let median = overheads.get(overheads.len().saturating_sub(1) / 2);
        trial.length + median.copied().unwrap_or_default()
    }

    /// Enters the duration of the minimization into the report.
    pub fn record_minimization(&mut self, took: Duration) {
        self.report.minimization_us = Some(crate::history::micros(took));
    }

    /// The results so far.
    pub fn report(&self) -> &Exploration {
        &self.report
    }

    pub fn report_mut(&mut self) -> &mut Exploration {
        &mut self.report
    }

    /// Adds the lines and file operations of a finished run to those that triggers can wait for.
    pub fn learn(&mut self, trial: &Trial, vocabulary: Vocabulary) {
        if !trial.actions.is_empty() {
            return self.learn_action(trial, &vocabulary);
        }
        // In a smaller cluster, a follower's lines are also printed by a single server.
        if matches!(trial.purpose, Purpose::Baseline | Purpose::Variant)
            && !self.tries_smaller_size(trial)
        {
            self.vocabulary.note_run_without_faults(&vocabulary);
        }
        self.vocabulary.merge(vocabulary);
    }

    /// Parses a trial's plan, which will be saved at `path`.
    ///
    /// # Errors
    /// The system does not support something in the plan.
    pub fn plan(&self, trial: &Trial, path: &Path) -> Result<Plan, PlanErrors> {
        let text = format!(
            "# Generated by `paxosctl explore`: {}.\nversion: 1\nname: {}\nseed: {}\n{}settle: {}s\n",
            trial.describe(),
            trial.name,
            trial.seed,
            trial.body,
            trial.settle.as_secs()
        );
        let mut plan = plan::parse(path, &text)?;
        // The subject's description has its images pinned. Only the claim depends on the workload.
        let pinned = self.subject.base.system.description();
        if let Some((parsed, pinned)) = plan.system.description_mut().zip(pinned) {
            let claims = parsed.claims;
            parsed.clone_from(pinned);
            parsed.claims = claims;
        }
        Ok(plan)
    }

    /// An independent random stream for each trial, so that a plan does not depend on the order of the runs.
    fn rng(&self, trial_name: &str) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        rng.set_stream(crc32c::crc32c(trial_name.as_bytes()).into());
        rng
    }
}

impl Trial {
    /// The plan's name, which is also safe as a file name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The duration of the plan's traffic.
    pub fn length(&self) -> Duration {
        self.length
    }

    /// Whether the trial belongs to the search rather than to the calibration.
    pub fn is_search(&self) -> bool {
        matches!(self.purpose, Purpose::Search(_))
    }

    /// Whether [`Explorer::record_failover`] needs this trial's measurements.
    pub fn measures_failover(&self) -> bool {
        matches!(self.purpose, Purpose::Failover(_))
    }

    /// The workload with its mode.
    fn label(&self) -> String {
        self.mode.label(self.workload)
    }

    fn describe(&self) -> String {
        match self.purpose {
            Purpose::Baseline | Purpose::Variant => "no faults".to_owned(),
            Purpose::Failover(kind) | Purpose::Alone(kind) => format!("`{kind}` alone"),
            Purpose::Screening => "one fault at a time".to_owned(),
            Purpose::Search(strategy) => format!("strategy `{strategy}`"),
        }
    }
}
