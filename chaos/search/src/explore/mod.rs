//! The search of `paxosctl explore`, which looks for violations without a user's plan.
//!
//! It adds no engine of its own. Each run is an ordinary plan, which the caller runs with the ordinary run loop.
//!
//! | module | job |
//! |---|---|
//! | `candidate` | the typed input of a run |
//! | `profile` | what calibration has measured and admitted. Whatever fails there is left out, so that it hides nothing else |
//! | `corpus` | the events and calls that runs have shown, their causes, and the ledger of the faults that have met them |
//! | `generate`, `proposals` | the sources of candidates: strategies that combine faults, sweeps over calls and events, and the runs that obligations ask for |
//! | `queue`, `scheduler` | the trials that wait, and the choice of the next run |
//! | `review` | draws coverage, findings and repetitions from a finished run |
//! | `summary` | the result, its obligations and its verdict |
//!
//! No plan may demand more than the system claims. So liveness is required only after all faults are healed and with a
//! generous limit, and an unclaimed fault kind is never combined with another.

mod candidate;
mod corpus;
mod disruption;
mod durations;
mod failover;
mod generate;
mod kinds;
mod modes;
mod profile;
mod proposals;
mod queue;
mod review;
mod scheduler;
mod screening;
mod subject;
pub mod summary;
#[cfg(test)]
mod tests;
mod timing;
mod trial;

use std::path::Path;
use std::time::Duration;

use corpus::Corpus;
use durations::Durations;
use generate::dimensions::Combinations;
use generate::fresh::{Generator, Limits, Request};
use paxosctl_engine::plan::{self, Plan, PlanErrors};
use paxosctl_engine::saved::result::{CodeCoverage, RunResult};
use profile::Profile;
use proposals::Attempts;
use queue::Queue;
use review::comparison::Comparison;
use review::recovery::RecoveryProbes;
use screening::Screenings;
use summary::activity::Activity;
use summary::evidence::ModeStatus;
use summary::{Exploration, Origin};

pub(crate) use corpus::event::mentions_protocol;
pub use corpus::ledger::Ledger;
pub use corpus::vocabulary::{FileOperationCount, Vocabulary, observe};
pub(crate) use disruption::Disruption;
pub use failover::measure_failover;
pub use kinds::Facility;
pub use review::Recorded;
pub use scheduler::Scheduler;
pub(crate) use screening::SCREENING;
pub use subject::Subject;
pub use summary::activity::PASSING_DIR;
pub use summary::inline_dir;
pub use trial::Trial;

/// The sources of candidates that share the search's time.
#[derive(Debug, Clone, Copy)]
enum Source {
    Generator,
    /// The generator, with the smallest cluster.
    Smallest,
    Survey,
    /// This turn of the strategies that break the links between roles.
    Outages(usize),
    Calls,
    Events,
    Failpoints,
}

/// The state of one exploration: what is known about the system, and the results so far.
#[derive(Debug)]
pub struct Explorer {
    profile: Profile,
    corpus: Corpus,
    code: CodeCoverage,
    combinations: Combinations,
    attempts: Attempts,
    queue: Queue,
    durations: Durations,
    screenings: Screenings,
    probes: RecoveryProbes,
    comparisons: Vec<Comparison>,
    report: Exploration,
}

impl Explorer {
    /// `failover` replaces the measurement of the failover time.
    pub fn new(subject: Subject, seed: u64, failover: Option<Duration>) -> Explorer {
        let mut explorer = Explorer {
            corpus: Corpus::new(subject.base.system.name()),
            code: CodeCoverage::default(),
            combinations: Combinations::default(),
            attempts: Attempts::default(),
            queue: Queue::default(),
            durations: Durations::default(),
            screenings: Screenings::default(),
            probes: RecoveryProbes::default(),
            comparisons: Vec::new(),
            report: Exploration::new(subject.base.system.name(), seed),
            profile: Profile::new(subject, seed, failover),
        };
        explorer.choose_kinds();
        explorer.report.could_simulate =
            explorer.profile.subject.is_observable() && !explorer.profile.subject.is_simulated;
        explorer.list_actions();
        explorer.report.activity = Activity::new(
            &explorer.profile.subject.base,
            explorer.profile.subject.is_simulated,
        );
        explorer.report.evidence.upgrades = explorer.profile.can_upgrade.then_some(0);
        explorer.report.evidence.rollbacks = (explorer.profile.can_upgrade
            && explorer.profile.subject.allows_downgrade())
        .then_some(0);
        let others = explorer.profile.subject.workloads[1..].iter();
        explorer.report.untried_workloads = others.map(|it| it.as_str().to_owned()).collect();
        let modes = explorer.profile.subject.modes().into_iter();
        let modes = modes.map(|(workload, mode)| (mode.label(workload), ModeStatus::Untried));
        explorer.report.evidence.modes = modes.collect();
        for note in explorer.profile.subject.deletion_notes() {
            explorer.report.add_note(note);
        }
        explorer
    }

    /// Sets the time limit, and whether the number of runs is limited too.
    pub fn set_limits(&mut self, time: Duration, has_run_limit: bool) {
        (
            self.profile.timing.limit,
            self.screenings.count_as_calibration,
        ) = (Some(time), has_run_limit);
    }

    /// Whether no other run may be in progress during this trial.
    pub fn runs_alone(&self, trial: &Trial) -> bool {
        trial.runs_alone
    }

    /// The checks whose failure in this trial would only repeat a finding, so that they need not be retried for long.
    pub fn known_failures(&self, trial: &Trial) -> Vec<String> {
        let is_grouped = trial.is_search() && trial.candidate.release.is_current();
        let findings = self.report.violations();
        let known = findings.filter(|it| is_grouped && it.origin == Origin::Search);
        known.map(|finding| finding.check.clone()).collect()
    }

    /// The likely duration of a trial.
    pub fn expected_duration(&self, trial: &Trial) -> Duration {
        self.durations
            .expected(trial, self.profile.subject.is_simulated)
    }

    /// The plan of the search with this number; `None` if no fault kind is left to search with.
    pub fn search(&self, number: u64) -> Option<Trial> {
        self.search_with(
            number,
            if number.is_multiple_of(3) {
                Source::Events
            } else {
                Source::Generator
            },
            Limits::default(),
            &|_| true,
        )
    }

    /// A plan from the first source that has one: the survey, an open obligation, the `preferred` source, or the generator. Only
    /// the last need not `fit`.
    fn search_with(
        &self,
        number: u64,
        preferred: Source,
        mut limits: Limits,
        fits: &dyn Fn(&Trial) -> bool,
    ) -> Option<Trial> {
        let (profile, corpus, name) = (&self.profile, &self.corpus, format!("run-{number}"));
        limits.withheld.extend(self.idle_kinds(&name));
        // The ledger keeps sweeps away from known violations, so they need not avoid a whole kind.
        let sweep_limits = limits.clone();
        limits.withheld.extend(
            self.combinations
                .avoided_kinds(&mut profile.rng(&format!("{name} kinds"))),
        );
        let generate = |request| {
            Generator {
                profile,
                corpus,
                limits: &limits,
                request,
            }
            .generate(name.clone(), &self.combinations)
        };
        let swept = |source| match source {
            Source::Survey => profile.survey(name.clone(), &sweep_limits),
            Source::Outages(turn) => self.outage(name.clone(), turn, &limits),
            Source::Calls => self.call_sweep(name.clone(), &sweep_limits),
            Source::Events => self.sweep(name.clone(), false, &sweep_limits),
            Source::Failpoints => self.sweep(name.clone(), true, &sweep_limits),
            Source::Smallest => generate(Request {
                servers: profile.smallest_size(),
                ..Request::default()
            }),
            Source::Generator => None,
        };
        let proposed = || self.proposal(number).and_then(generate).filter(fits);
        match preferred {
            Source::Survey | Source::Outages(_) | Source::Calls => {
                swept(preferred).filter(fits).or_else(proposed)
            }
            _ => proposed().or_else(|| swept(preferred).filter(fits)),
        }
        .or_else(|| generate(Request::default()))
        // A single server that claims only `network` leaves the generator no kind.
        .or_else(|| swept(Source::Calls))
    }

    pub fn subject(&self) -> &Subject {
        &self.profile.subject
    }

    /// Enters the duration of the minimization into the report.
    pub fn record_minimization(&mut self, took: Duration) {
        self.report.minimization_us = Some(paxosctl_engine::saved::history::micros(took));
    }

    /// Enters the stacks from the run of a finding's minimized plan into the report.
    pub fn record_stacks(&mut self, finding: usize, result: &RunResult) {
        self.report.findings[finding].stacks = result.stacks().into_iter().cloned().collect();
    }

    /// Enters the code coverage of all runs into the report.
    pub fn record_code_coverage(&mut self) {
        self.report.code_coverage = self.code_coverage().summary();
    }

    /// The results so far.
    pub fn report(&self) -> &Exploration {
        &self.report
    }

    pub fn report_mut(&mut self) -> &mut Exploration {
        &mut self.report
    }

    /// Parses a trial's plan, which will be saved at `path`.
    ///
    /// # Errors
    /// The system does not support something in the plan.
    pub fn plan(&self, trial: &Trial, path: &Path) -> Result<Plan, PlanErrors> {
        let text = format!(
            "# Generated by `paxosctl explore`: {}.\nversion: 1\nname: {}\n{}",
            trial.describe(),
            trial.name,
            trial.candidate.yaml(&self.profile.subject)
        );
        let mut plan = plan::parse(path, &text)?;
        // The subject's description has its images pinned. Only the claim depends on the workload.
        let pinned = self.profile.subject.base.system.description();
        if let Some((parsed, pinned)) = plan.system.description_mut().zip(pinned) {
            let claims = parsed.claims;
            parsed.clone_from(pinned);
            parsed.claims = claims;
        }
        // Many descriptions presume three replicas, and never become ready with fewer.
        if let Some(description) = plan.system.description_mut()
            && self.tries_smaller_size(trial)
        {
            let limit = self.profile.timing.usual_start_limit();
            description.servers.ready_within = description.servers.ready_within.min(limit);
        }
        Ok(plan)
    }
}
