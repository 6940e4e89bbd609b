//! The plans of the calibration, in three steps: the baseline, the failover time, and everything else alone.
//!
//! | step | runs | result |
//! |---|---|---|
//! | 1 | one without faults | the CPU, memory and disk space of a run. If the system does not start, the exit code is 3 |
//! | 2 | the leader is killed in one, and partitioned in another; without a leader probe, each server in turn | the restart time, and the failover time: until a new leader is reported or a later write is acknowledged, in a sharded system on every key. Without a failover, a fixed range stands in, and a longer outage is tried during the search |
//! | 3 | each other workload without faults, if its screening fails | a workload that fails or is inconclusive is left out, with a note. If hardly a write was acknowledged, it first gets a longer run |
//! | | the modes of a workload: `cas`, deletes, removals, progress notifications, and Kafka's transactions and consumer groups | a mode whose operation never succeeds is left out, and the report says so |
//! | | 5 and 4 servers without faults, if the system has 3 and its description neither fixes their number nor names one of them | a size that passes gets some of the runs. A violation here makes the search inconclusive: search that size with `--servers`, or rule it out with `count` |
//! | | 2 servers and 1, likewise | a size that does not start or serve is only a note, because many descriptions presume three replicas |
//! | | each claimed fault kind alone, likewise | a claimed kind that causes a violation is a finding. If it does so three times in a row, it is left out so that it does not hide other bugs |

use std::time::Duration;

use rand::RngExt;

use super::TrialLayout;
use super::schedule::Schedule;
use super::traffic::{Traffic, Volume};
use crate::explore::Explorer;
use crate::explore::kinds::{is_destructive, profile};
use crate::explore::modes::Mode;
use crate::explore::profile::Profile;
use crate::explore::summary::KindStatus;
use crate::explore::trial::{Attempt, Purpose, Trial};
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::stop::STOP;
use paxosctl_engine::fault::{FaultKind, HealPolicy, NodeSelector};
use paxosctl_engine::workload::Model;

/// Seconds of traffic in a run without faults.
const QUIET_LENGTH: f64 = 2.0;
/// The factor by which a repetition of such a run is longer.
const RETRY_FACTOR: f64 = 3.0;
/// Seconds of traffic after a fault in which a delayed failure can show, however fast the system fails over.
const MIN_TAIL: f64 = 4.0;
/// Seconds for which each attempt to measure the failover time keeps the leader away.
const OUTAGES: [f64; 3] = [2.5, 12.0, 45.0];
/// A cluster that takes this long to start is not worth starting for the shortest outage.
const SLOW_START: Duration = Duration::from_secs(12);

impl Explorer {
    /// The first run: the default workload without faults.
    pub fn baseline(&self) -> Trial {
        let (workload, servers) = (self.profile.workloads[0], self.profile.sizes[0]);
        self.without_faults(
            "no-faults".to_owned(),
            Purpose::Baseline,
            (workload, Mode::Plain),
            servers,
        )
    }

    /// The runs that measure the failover time. Each further `attempt` waits longer; there are none once the time is
    /// known, or if the attempt would take longer than `time_left`.
    pub fn failover_trials(&self, attempt: usize, time_left: Duration) -> Vec<Trial> {
        let is_known = self.profile.timing.after_crash.is_some()
            || self.profile.timing.after_partition.is_some();
        let servers = self.profile.sizes[0];
        let skipped = usize::from(self.profile.timing.overhead >= SLOW_START && servers > 1);
        let outage = OUTAGES.get(attempt.saturating_add(skipped)).copied();
        let Some(outage) = outage.filter(|_| !is_known && (attempt == 0 || servers > 1)) else {
            return Vec::new();
        };
        let kinds = self.failover_kinds().into_iter();
        let trials =
            kinds.map(|kind| self.failover_trial(kind, &(attempt + 1).to_string(), outage));
        let fits = |trial: &Trial| attempt == 0 || self.expected_duration(trial) < time_left;
        trials.filter(fits).collect()
    }

    /// Like [`Explorer::failover_trials`], but even the first attempt must fit into the time, if need be with the shortest outage.
    pub(in crate::explore) fn fitting_failover_trials(
        &self,
        attempt: usize,
        time_left: Duration,
    ) -> Vec<Trial> {
        let mut trials = self.failover_trials(attempt, time_left);
        for trial in &mut trials {
            if let Purpose::Failover(kind) = trial.purpose
                && self.expected_duration(trial) > time_left
            {
                *trial = self.failover_trial(kind, "1", OUTAGES[0]);
            }
        }
        trials.retain(|trial| self.expected_duration(trial) <= time_left);
        trials
    }

    /// Notes a problem that `--failover` would have avoided.
    pub(in crate::explore) fn advise_failover(&mut self, problem: &str) {
        if !self.profile.timing.is_given && !self.failover_kinds().is_empty() {
            self.report.add_note(format!(
                "{problem}; give the failover time with --failover, or allow more time with --for"
            ));
        }
    }

    /// The runs that measure inherited times again, with the outage that the earlier search needed.
    pub(in crate::explore) fn repeated_failover_trials(&self) -> Vec<Trial> {
        let timing = self.profile.timing;
        let known = timing
            .after_crash
            .max(timing.after_partition)
            .unwrap_or_default();
        let outage = OUTAGES
            .into_iter()
            .find(|outage| *outage > known.as_secs_f64());
        let kinds = self
            .failover_kinds()
            .into_iter()
            .filter(|_| timing.is_inherited);
        kinds
            .filter_map(|kind| Some(self.failover_trial(kind, "1", outage?)))
            .collect()
    }

    /// One more measurement, if the outages so far were too short. The search does not wait for it.
    pub(in crate::explore) fn longer_failover_trial(&self) -> Option<Trial> {
        let (timing, kind) = (self.profile.timing, self.failover_kinds().pop()?);
        let time = if *kind == PARTITION {
            timing.after_partition
        } else {
            timing.after_crash
        };
        let outage = OUTAGES
            .into_iter()
            .find(|it| *it > timing.longest_outage.as_secs_f64())?;
        let is_open = time.is_none() && !timing.is_given && !timing.is_single_server;
        is_open.then(|| self.failover_trial(kind, "long", outage))
    }

    fn failover_kinds(&self) -> Vec<&'static FaultKind> {
        let subject = &self.profile.subject;
        // Without a probe, a failover shows only if the operations go on during the outage of each server.
        let is_measurable = !self.profile.has_load_commands()
            || subject.has_leader()
            || (!subject.has_long_load() && subject.intolerant(self.profile.sizes[0]).is_empty());
        let is_used = |kind: &&FaultKind| is_measurable && self.profile.kinds.contains(*kind);
        let crash = [&KILL, &STOP, &PAUSE].into_iter().filter(is_used).take(1);
        crash.chain(Some(&PARTITION).filter(is_used)).collect()
    }

    fn failover_trial(&self, kind: &'static FaultKind, suffix: &str, outage: f64) -> Trial {
        let name = format!("failover-{}-{suffix}", kind.name);
        let mut schedule =
            self.profile
                .schedule(self.profile.rng(&name), 1.0, self.profile.sizes[0]);
        // Without a leader probe, one of the servers must be the leader at some point.
        let targets = match schedule.has_leader {
            true => vec![NodeSelector::Leader; if outage > OUTAGES[0] { 1 } else { 2 }],
            false => Vec::from_iter(
                schedule
                    .targets()
                    .iter()
                    .map(|name| NodeSelector::node(name)),
            ),
        };
        for target in &targets {
            let action = schedule.action(kind, target);
            schedule.add_after_recovery(outage * 0.4, outage, action);
        }
        let length = targets.len() as f64 * outage * 1.4 + 1.0;
        self.calibration_trial(name, Purpose::Failover(kind), None, schedule, length)
    }

    /// The runs that try each other workload, mode, cluster size and claimed fault kind alone, the most important first.
    pub fn single_trials(&self) -> Vec<Trial> {
        let (workload, servers) = (self.profile.workloads[0], self.profile.sizes[0]);
        let workloads = self.profile.subject.workloads[1..].iter().map(|other| {
            let name = format!("no-faults-{}", other.as_str());
            self.without_faults(name, Purpose::Variant, (*other, Mode::Plain), servers)
        });
        let modes = self
            .profile
            .subject
            .modes()
            .into_iter()
            .map(|(workload, mode)| {
                let name = format!("no-faults-{}", mode.name());
                self.without_faults(name, Purpose::Variant, (workload, mode), servers)
            });
        let sizes = self.profile.subject.sizes[1..].iter().map(|other| {
            let name = format!("no-faults-{other}-servers");
            self.without_faults(name, Purpose::Variant, (workload, Mode::Plain), *other)
        });
        let mut trials = self.each_alone(KindStatus::Claimed);
        let essential = trials.len().min(3);
        trials.splice(essential..essential, workloads.chain(modes).chain(sizes));
        trials
    }

    /// The runs that try each unclaimed fault kind alone. The search does not depend on them, and need not wait for
    /// them: a system often does not recover from such a fault, so they can take long.
    pub fn unclaimed_trials(&self) -> Vec<Trial> {
        let mut trials = self.unclaimed_call_trials();
        trials.extend(self.each_alone(KindStatus::Unclaimed));
        trials
    }

    fn each_alone(&self, status: KindStatus) -> Vec<Trial> {
        let kinds = FaultKind::explored().into_iter().filter(|(kind, _)| {
            let coverage = self.report.kinds.get(kind.name);
            coverage.is_some_and(|coverage| coverage.status == status)
        });
        kinds.map(|(kind, _)| self.alone_with(kind, None)).collect()
    }

    /// Repeats a run without faults with longer traffic. A system that is slow to warm up would otherwise lose a workload.
    pub(in crate::explore) fn with_longer_traffic(&self, trial: &Trial) -> Trial {
        let name = format!("{}-longer", trial.name);
        let length = trial.length().as_secs_f64() * RETRY_FACTOR;
        Trial {
            attempt: Attempt::MoreTime,
            first_name: trial.first_name.clone(),
            ..self.quiet_trial(
                name,
                trial.purpose,
                (trial.candidate.workload, trial.candidate.mode),
                trial.candidate.servers,
                length,
            )
        }
    }

    fn without_faults(
        &self,
        name: String,
        purpose: Purpose,
        workload: (Model, Mode),
        size: u16,
    ) -> Trial {
        // A slow system may still be electing a leader when it first counts as ready.
        let length = match purpose {
            Purpose::Baseline if !self.profile.timing.is_given => QUIET_LENGTH,
            _ => QUIET_LENGTH.max(self.profile.timing.pace().1 * 2.0),
        };
        self.quiet_trial(name, purpose, workload, size, length)
    }

    fn quiet_trial(
        &self,
        name: String,
        purpose: Purpose,
        workload: (Model, Mode),
        size: u16,
        length: f64,
    ) -> Trial {
        let schedule = self.profile.schedule(self.profile.rng(&name), 1.0, size);
        self.calibration_trial(name, purpose, Some(workload), schedule, length)
    }

    /// The trial of one kind alone. `workload` replaces the default.
    pub(in crate::explore) fn alone_with(
        &self,
        kind: &'static FaultKind,
        workload: Option<(Model, Mode)>,
    ) -> Trial {
        let suffix = workload.map_or(String::new(), |(model, mode)| {
            format!(" {}", mode.label(model))
        });
        let name = format!("only-{}{suffix}", kind.name).replace(['_', ' '], "-");
        let pace = self.profile.timing.pace().1;
        let mut schedule =
            self.profile
                .schedule(self.profile.rng(&name), pace, self.profile.sizes[0]);
        schedule.kinds = [kind].into();
        if is_destructive(kind) {
            self.profile.spare_intolerant(&mut schedule);
        }
        let length =
            self.try_kind(&mut schedule, kind, !is_destructive(kind)) + self.profile.tail();
        self.calibration_trial(name, Purpose::Alone(kind), workload, schedule, length)
    }

    /// The paces that a server gets to rejoin, if no second server may be faulty meanwhile.
    pub(in crate::explore) fn rejoin_gap(&self, schedule: &Schedule) -> Option<f64> {
        let gap = (2.5 * self.profile.timing.pace().1 / schedule.pace).max(schedule.restart);
        self.profile.subject.spares_majority().then_some(gap)
    }

    /// Injects a kind on the leader, and if `twice` then on as many servers as the search would give it. Returns the
    /// seconds that this takes.
    pub(in crate::explore) fn try_kind(
        &self,
        schedule: &mut Schedule,
        kind: &'static FaultKind,
        twice: bool,
    ) -> f64 {
        let on_all = profile(kind).hits_all && !self.profile.subject.spares_majority();
        let second = twice.then(|| match on_all {
            true => NodeSelector::Servers,
            // Only the last move shows in the final state, and the first server is the likeliest primary.
            false if profile(kind).outlasts_heal && !schedule.has_leader => {
                NodeSelector::node(&schedule.targets()[0])
            }
            false => schedule.any_server(),
        });
        let first = schedule.leader();
        let action = schedule.action(kind, &first);
        schedule.add_after_recovery(1.0, 2.5, action);
        let gap = self.rejoin_gap(schedule).unwrap_or(1.0);
        if let Some(second) = second {
            let action = schedule.action(kind, &second);
            schedule.add_after_recovery(gap, 1.0, action);
        }
        // The restart time is the fastest of one server. Servers that start together compete for the cores.
        let restarts = match kind.default_effect().heal_policy() {
            HealPolicy::Healed if !self.profile.subject.spares_majority() => 1.0,
            _ if twice && on_all => 1.5 + schedule.servers.len() as f64 / 2.0,
            _ => 2.0,
        };
        let paces = if twice { 4.5 + gap } else { 3.5 };
        paces * schedule.pace + restarts * self.profile.timing.usual_restart().as_secs_f64()
    }

    pub(in crate::explore) fn calibration_trial(
        &self,
        name: String,
        purpose: Purpose,
        workload: Option<(Model, Mode)>,
        mut schedule: Schedule,
        length: f64,
    ) -> Trial {
        let (workload, mode) = workload.unwrap_or((self.profile.workloads[0], Mode::Plain));
        let layout = TrialLayout {
            workload,
            mode,
            traffic: Traffic {
                volume: match purpose {
                    Purpose::Failover(_) => Volume::Light,
                    _ => Volume::Moderate,
                },
                is_patient: false,
            },
            length,
            own_faults: false,
            seed: schedule.rng.random(),
        };
        self.profile.trial(name, purpose, schedule, layout)
    }
}

impl Profile {
    /// Seconds of traffic after the last heal of a run that tries fault kinds.
    pub(in crate::explore) fn tail(&self) -> f64 {
        MIN_TAIL.max(2.5 * self.timing.pace().1)
    }
}
