//! Generates a new candidate for the search. Its dimensions are drawn independently, so that any value can meet any other.

use std::collections::BTreeSet;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::TrialLayout;
use super::actions::SafeAction;
use super::dimensions::{Combinations, Draw};
use super::epilogue::Epilogue;
use super::membership::MAX_FOUNDERS;
use super::schedule::Schedule;
use super::strategies::{Background, Strategy};
use super::traffic::{Traffic, Volume, write_operation};
use crate::explore::candidate::load::{USUAL_PADDED_BYTES, pad_values};
use crate::explore::corpus::Corpus;
use crate::explore::kinds::weighted;
use crate::explore::modes::Mode;
use crate::explore::profile::Profile;
use crate::explore::subject::weight;
use crate::explore::summary::obligations::Need;
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::search::log_uniform;
use paxosctl_engine::fault::slow_disk::SLOW_DISK;
use paxosctl_engine::fault::stop::STOP;
use paxosctl_engine::fault::{FaultKind, HealPolicy};
use paxosctl_engine::system::Release;
use paxosctl_engine::workload::{Model, ModelExt, Readback};

/// Bounds on the seconds of a run's faults, under an ordinary and under a saturating load.
pub(super) const LENGTH: (f64, f64) = (3.0, 90.0);
pub(super) const SATURATED_LENGTH: (f64, f64) = (10.0, 30.0);
/// A run is not lengthened beyond this share of the search to repay its start.
const MAX_SEARCH_SHARE: f64 = 0.04;
/// Paces of traffic after the last heal and a restart, in which damage becomes visible.
pub(in crate::explore) const TAIL: f64 = 2.0;
/// The share of the runs at the slow pace, if there is one, and of the simulated runs with stalled threads.
const SLOW_SHARE: f64 = 0.1;
const STALL_SHARE: f64 = 0.4;

/// Bounds on the paces between the writes of a rhythm, and their least seconds. A run needs this many such periods.
const PERIOD: (f64, f64) = (0.4, 1.4);
const MIN_PERIOD_SECONDS: f64 = 0.25;
const MIN_PERIODS: f64 = 4.0;
/// The weight of slow recoveries among the strategies: with several servers, and with one, which has no network faults.
const SLOW_RECOVERY_WEIGHTS: [u32; 2] = [4, 30];

/// The scheduler's constraints on the next run.
#[derive(Debug, Clone, Default)]
pub(in crate::explore) struct Limits {
    pub no_saturation: bool,
    pub no_heavy_load: bool,
    pub no_upgrade: bool,

    /// Fault kinds that probably cause a known violation.
    pub withheld: BTreeSet<&'static FaultKind>,
}

/// The values that an obligation or a source asks for. The run of an obligation has the default size, and no upgrade unless it asks for one.
#[derive(Debug, Clone, Default)]
pub(in crate::explore) struct Request {
    pub need: Option<Need>,
    /// The number of earlier runs for that obligation.
    pub attempt: u32,
    pub servers: Option<u16>,
    pub workload: Option<(Model, Mode)>,
    pub volume: Option<Volume>,
    pub strategy: Option<Strategy>,
    pub kind: Option<&'static FaultKind>,
    pub action: Option<String>,
}

/// The dimensions that decide a run's faults.
struct Faults {
    strategy: Strategy,
    focus: &'static FaultKind,
    action: Option<SafeAction>,
    upgrades: bool,
    background: Background,
    epilogue: Epilogue,
    /// Whether only one server may be faulty at a time.
    in_turn: bool,
}

/// The inputs of one candidate.
pub(in crate::explore) struct Generator<'a> {
    pub profile: &'a Profile,
    pub corpus: &'a Corpus,
    pub limits: &'a Limits,
    pub request: Request,
}

/// `weight` if the value applies, or else 0.
fn weight_if(applies: bool, weight: u32) -> u32 {
    u32::from(applies) * weight
}

impl Generator<'_> {
    /// `None` if no fault kind is left to search with.
    pub fn generate(&self, name: String, tried: &Combinations) -> Option<Trial> {
        let profile = self.profile;
        let mut draw = Draw {
            tried,
            rng: profile.rng(&format!("{name} dimensions")),
            choices: Vec::new(),
        };
        let mut schedule = self.empty_schedule(profile.rng(&name), &mut draw)?;
        let (workload, mode, traffic) = self.draw_traffic(&mut draw)?;
        let is_saturating = traffic.volume == Volume::Saturating;
        let pads = draw.flag(
            "large values",
            None,
            weight_if(profile.can_pad(workload) && !is_saturating, 40),
        );
        let is_bursty = draw.flag("bursts", None, weight_if(!is_saturating, 40));
        let faults = self.draw_faults(&mut draw, &schedule, is_saturating)?;
        let seconds = match is_saturating {
            true => profile
                .timing
                .scaled(schedule.between(SATURATED_LENGTH.0, SATURATED_LENGTH.1))
                .max(4.0 * schedule.pace),
            false => {
                let fixed = profile.timing.overhead.as_secs_f64()
                    + (schedule.restart + TAIL) * schedule.pace;
                let limit = profile
                    .timing
                    .limit
                    .map_or(LENGTH.1, |limit| limit.as_secs_f64() * MAX_SEARCH_SHARE);
                let worthwhile = (fixed * faults.strategy.length_factor())
                    .min(limit)
                    .max(profile.timing.overhead.as_secs_f64());
                (faults.strategy.paces(schedule.pace) * schedule.pace).max(worthwhile)
                    * schedule.between(0.8, 1.3)
            }
        };
        schedule.end = seconds.clamp(LENGTH.0, LENGTH.1) / schedule.pace;
        let is_free = self.request.need.is_none() && profile.subject.is_observable();
        let has_writes = write_operation(workload).is_some();
        let percent = weight_if(is_free && is_bursty && has_writes, 50);
        let has_rhythm = draw.flag("rhythm", None, percent);
        let period = has_rhythm.then(|| self.period(&mut schedule, &faults));
        let period = period.filter(|period| period * MIN_PERIODS <= schedule.end);
        self.add_faults(&mut schedule, &faults, period);
        if self.is_plain() {
            schedule.end += self.profile.tail() / schedule.pace;
        }
        let layout = TrialLayout {
            workload,
            mode,
            traffic,
            length: (schedule.end + schedule.restart + TAIL) * schedule.pace,
            own_faults: faults.strategy == Strategy::Variation,
            seed: schedule.rng.random(),
        };
        // A breakable disk shows file operations, but lowers the throughput.
        let observes = profile.subject.is_simulated
            || self.needs_file_event()
            || (!is_saturating && schedule.chance(0.7));
        let max_bytes = match profile.declared_bytes() {
            Some(max) if max < USUAL_PADDED_BYTES || (pads && schedule.chance(0.4)) => max,
            _ => USUAL_PADDED_BYTES,
        };
        let mut trial = profile.trial(
            name,
            Purpose::Search(faults.strategy.name()),
            schedule,
            layout,
        );
        let length = trial.length();
        let candidate = &mut trial.candidate;
        candidate.is_breakable = observes && profile.has_disks.unwrap_or(self.needs_file_event());
        if let Some(period) = period {
            candidate.set_rhythm(period * candidate.pace);
        }
        if faults.strategy == Strategy::SlowRecoveries {
            candidate.hasten_readers();
        }
        if pads {
            pad_values(&mut candidate.loads, max_bytes, length);
        }
        if let Some(main) = candidate.loads.first_mut().filter(|_| is_bursty) {
            main.gather_bursts();
        }
        if faults.upgrades {
            candidate.release = Release::Previous;
        }
        if faults.strategy != Strategy::Destructive && !self.is_plain() {
            candidate.stalls = profile.stalls(&trial.name, candidate.pace);
        }
        (trial.choices, trial.need) = (draw.choices, self.request.need.clone());
        Some(trial)
    }

    /// The paces between the writes of a rhythm.
    fn period(&self, schedule: &mut Schedule, faults: &Faults) -> f64 {
        let gap = self.corpus.shortest_gap(faults.action.as_ref());
        let shortest = gap.max(MIN_PERIOD_SECONDS) / schedule.pace;
        schedule.between(PERIOD.0, PERIOD.1).max(shortest)
    }

    /// Whether the run is to show that an action or an upgrade works without any other fault.
    fn is_plain(&self) -> bool {
        self.request.strategy == Some(Strategy::Quiet)
    }

    fn needs_file_event(&self) -> bool {
        matches!(&self.request.need, Some(Need::Event(name)) if self.profile.subject.base.named_events()[name].source.is_file())
    }

    /// Draws the pace and the cluster size.
    fn empty_schedule(&self, mut rng: ChaCha8Rng, draw: &mut Draw) -> Option<Schedule> {
        let profile = self.profile;
        let (low, high) = profile.timing.pace();
        // The measurements are upper bounds, so the true time may be somewhat shorter.
        let pace = log_uniform(&mut rng, low * 0.75, high);
        let pace = profile
            .timing
            .slow_pace()
            .filter(|_| rng.random_bool(SLOW_SHARE))
            .unwrap_or(pace);
        let default = profile.sizes[0];
        let others = [(5, 3), (4, 1), (2, 1), (1, 1)]
            .into_iter()
            .filter(|(size, _)| {
                profile.sizes.contains(size) && !profile.kinds_at(*size).is_empty()
            });
        let wanted = self.request.need.as_ref().map(|_| default);
        let sizes = Vec::from_iter(others.chain([(default, 20)]));
        let servers = draw.pick("servers", self.request.servers.or(wanted), &sizes)?;
        let mut schedule = profile.schedule(rng, pace, servers);
        if !schedule.kinds.is_subset(&self.limits.withheld) {
            schedule
                .kinds
                .retain(|kind| !self.limits.withheld.contains(kind));
        }
        Some(schedule)
    }

    fn draw_traffic(&self, draw: &mut Draw) -> Option<(Model, Mode, Traffic)> {
        let (profile, wanted) = (self.profile, self.request.workload);
        let may_saturate = !self.limits.no_saturation
            && self.request.servers.is_none()
            && !self.is_plain()
            && wanted.is_none()
            && profile.workloads.iter().any(|it| profile.can_saturate(*it));
        let volumes = [
            (Volume::Sparse, 4),
            (Volume::Light, 13),
            (Volume::Moderate, 3),
            (
                Volume::Heavy,
                weight_if(
                    !self.limits.no_heavy_load || self.request.volume.is_some(),
                    2,
                ),
            ),
            (Volume::Saturating, weight_if(may_saturate, 4)),
        ];
        let volume = draw.pick("volume", self.request.volume, &volumes)?;
        let workloads = profile
            .subject
            .workloads
            .iter()
            .filter(|it| profile.workloads.contains(it))
            .map(|&model| match (volume, model.spec().readback) {
                // Among so many writes, only these workloads reveal a single lost one.
                (Volume::Saturating, Readback::Collection) => (model, weight(model) * 3),
                (Volume::Saturating, _) => {
                    (model, weight_if(profile.can_saturate(model), weight(model)))
                }
                _ => (model, weight(model)),
            });
        let workload = draw.pick(
            "workload",
            wanted.map(|it| it.0),
            &Vec::from_iter(workloads),
        )?;
        let modes = profile.modes_of(workload).into_iter().map(|it| (it, 1));
        let mode = draw.pick("mode", wanted.map(|it| it.1), &Vec::from_iter(modes))?;
        Some((
            workload,
            mode,
            Traffic {
                volume,
                is_patient: draw.flag("patient", None, 45),
            },
        ))
    }

    fn draw_faults(
        &self,
        draw: &mut Draw,
        schedule: &Schedule,
        is_saturating: bool,
    ) -> Option<Faults> {
        let (profile, request) = (self.profile, &self.request);
        let mut kinds = weighted(false);
        kinds.retain(|(kind, _)| schedule.kinds.contains(kind));
        let wants_upgrade = request.need.as_ref().map(|it| it.final_release().is_some());
        let may_upgrade =
            profile.can_upgrade && (!self.limits.no_upgrade || wants_upgrade == Some(true));
        let upgrades = draw.flag("upgrade", wants_upgrade, weight_if(may_upgrade, 25));
        let in_turn = profile.subject.spares_majority()
            || (upgrades && (self.is_plain() || !profile.kinds.contains(&STOP)));
        let mut actions = profile.safe_actions(schedule);
        // A restart would start a removed server.
        actions.retain(|it| !(upgrades && (in_turn || it.removes || it.grows.is_some())));
        let none = (
            None,
            weight_if(
                !schedule.kinds.is_empty() || upgrades,
                4 + 4 * actions.len() as u32,
            ),
        );
        let names = actions
            .iter()
            .map(|it| (Some(it.name.clone()), if it.removes { 2 } else { 3 }))
            .chain([none]);
        let name = draw.pick(
            "action",
            (request.strategy.is_some() || request.action.is_some())
                .then(|| request.action.clone()),
            &Vec::from_iter(names),
        )?;
        let action = actions
            .into_iter()
            .find(|it| Some(&it.name) == name.as_ref());
        // Other faults would aim at servers that have not joined yet.
        let grows = action.as_ref().is_some_and(|it| it.grows.is_some());
        let has_operator = action.is_some() || upgrades;
        let mut strategies = vec![
            (Strategy::Quiet, weight_if(has_operator, 8)),
            (
                Strategy::Sequential,
                weight_if(in_turn && !kinds.is_empty() && action.is_none(), 20),
            ),
            (
                Strategy::Destructive,
                weight_if(
                    !has_operator
                        && weighted(true)
                            .iter()
                            .any(|it| schedule.kinds.contains(it.0)),
                    4,
                ),
            ),
            (
                Strategy::Membership,
                weight_if(
                    profile.subject.base.system.description().is_none() && !is_saturating,
                    14,
                ),
            ),
        ];
        if !in_turn && !grows && !kinds.is_empty() {
            strategies.extend(self.overlapping_strategies(schedule, is_saturating));
        }
        let strategy = draw.pick("strategy", request.strategy, &strategies)?;
        // The other strategies have plenty of network faults.
        let foci = kinds.iter().map(|(kind, _)| {
            (
                *kind,
                match kind.default_effect().heal_policy() {
                    HealPolicy::Healed => 1,
                    _ if is_saturating && **kind == KILL => 40,
                    _ => 6,
                },
            )
        });
        let has_focus = matches!(
            strategy,
            Strategy::Repeated | Strategy::Dense | Strategy::Variation | Strategy::Sequential
        );
        let focus = draw.pick(
            "kind",
            request.kind,
            &Vec::from_iter(foci.filter(|_| has_focus)),
        );
        // Nothing tells when a new member holds all the data.
        let is_alone = self.is_plain()
            || grows
            || matches!(strategy, Strategy::Destructive | Strategy::Membership)
            || (in_turn && action.as_ref().is_some_and(|it| it.removes));
        let backgrounds = [
            (Background::None, if is_saturating { 30 } else { 8 }),
            (Background::PeerLatency, 5),
            (Background::ClientLatency, 2),
            (Background::SlowSyncs, 3),
            (Background::Noise, 4),
        ];

        Some(Faults {
            background: draw.pick(
                "background",
                // These strategies bring their own latency.
                (is_alone
                    || in_turn
                    || matches!(strategy, Strategy::Elections | Strategy::SlowRecoveries))
                .then_some(Background::None),
                &backgrounds,
            )?,
            epilogue: draw.pick(
                "epilogue",
                is_alone.then_some(Epilogue::None),
                &Epilogue::WEIGHTED,
            )?,
            focus: focus.or(kinds.first().map(|it| it.0)).unwrap_or(&KILL),
            strategy,
            action,
            upgrades,
            in_turn,
        })
    }

    fn overlapping_strategies(
        &self,
        schedule: &Schedule,
        is_saturating: bool,
    ) -> [(Strategy, u32); 9] {
        let own = &self.profile.subject.base.faults;
        let has_own = !own.is_empty() && own.iter().all(|it| self.profile.uses(it.spec.kind));
        // A saturating load is of use only while a quorum serves it.
        let (servers, serving) = (schedule.servers.len(), if is_saturating { 12 } else { 1 });
        // The slower a failover, the more restarts fit into the time of one.
        let restarts = (8.0 * schedule.pace.clamp(1.0, 3.0)) as u32;
        let has_slow_disk = schedule.kinds.contains(&SLOW_DISK) && !is_saturating;
        [
            (
                Strategy::SlowRecoveries,
                weight_if(
                    has_slow_disk,
                    SLOW_RECOVERY_WEIGHTS[usize::from(servers == 1)],
                ),
            ),
            (Strategy::Repeated, restarts * serving),
            (Strategy::Outage, 3 * serving),
            (Strategy::Dense, 3),
            (Strategy::Scenarios, 4),
            (Strategy::Elections, weight_if(servers > 1, 8)),
            (Strategy::Quorums, weight_if(servers > 2, 6)),
            (Strategy::Orders, weight_if(schedule.has_orders(), 10)),
            (Strategy::Variation, weight_if(has_own, 12)),
        ]
    }

    fn add_faults(&self, schedule: &mut Schedule, faults: &Faults, period: Option<f64>) {
        let subject = &self.profile.subject;
        let rolls_back = if self.is_plain() {
            self.request.need == Some(Need::Rollback)
        } else {
            subject.allows_downgrade() && schedule.chance(0.4)
        };
        let steps = faults.upgrades.then(|| {
            schedule.upgrade_steps(
                subject.upgradable(schedule.servers.len() as u16),
                rolls_back,
                self.is_plain(),
            )
        });
        match (steps, &faults.action) {
            _ if faults.strategy == Strategy::Destructive => {
                self.profile.spare_intolerant(schedule);
                schedule.destructive();
            }
            _ if faults.strategy == Strategy::Membership => {
                let founders = match subject.sizes[..] {
                    [only] => only.into(),
                    _ => schedule.rng.random_range(1..=MAX_FOUNDERS),
                };
                schedule.membership(founders);
            }
            (Some(steps), _) if faults.in_turn => schedule.upgrade_in_turn(
                steps,
                (faults.strategy != Strategy::Quiet).then_some(faults.focus),
                self.request.attempt,
            ),
            (None, Some(action)) if action.grows.is_some() => {
                let crash_share = if self.is_plain() { 0.0 } else { 0.7 };
                schedule.grow(action, (!faults.in_turn).then_some(crash_share));
            }
            (None, Some(action)) if faults.in_turn => schedule.sequential_actions(action),
            (None, None) if faults.in_turn => schedule.sequential(faults.focus),
            (steps, action) => {
                if let Some(steps) = steps {
                    schedule.upgrade(steps);
                }
                self.apply_strategy(schedule, faults);
                if let (Some(action), Some(period)) = (action, period)
                    && !action.removes
                {
                    let (fault, _) = schedule.invoke(action);
                    schedule.add_in_gaps(fault, period, ((schedule.end / period) as usize).max(2));
                } else if let Some(action) = action {
                    let crashes = faults.strategy == Strategy::Quiet
                        && !self.is_plain()
                        && schedule.chance(0.6);
                    schedule.repeated_action(action, if crashes { 0.85 } else { 0.0 });
                }
                // The strategy may have drawn only kinds that the system does not claim to survive.
                if schedule.is_empty() {
                    schedule.dense(faults.focus, 1.0);
                }
                schedule.background(faults.background);
                if !self.is_plain() {
                    schedule.drift();
                }
            }
        }
        schedule.epilogue(faults.epilogue, faults.in_turn);
    }

    fn apply_strategy(&self, schedule: &mut Schedule, faults: &Faults) {
        let end = schedule.end;
        match faults.strategy {
            Strategy::Repeated => schedule.repeated(faults.focus),
            Strategy::Dense => {
                let interval = schedule.between(0.5, 1.6);
                schedule.dense(faults.focus, interval);
            }
            Strategy::Scenarios => schedule.scenarios(0.7),
            Strategy::Outage => schedule.outage(),
            Strategy::SlowRecoveries => schedule.slow_recoveries(self.corpus.most_synced()),
            Strategy::Elections => {
                let line = self.corpus.victory_line(schedule.rng.random());
                schedule.elections(line);
            }
            Strategy::Quorums => schedule.quorums(self.corpus),
            Strategy::Orders => schedule.orders(),
            Strategy::Variation => {
                let last = self
                    .profile
                    .subject
                    .base
                    .faults
                    .iter()
                    .map(|fault| fault.last_injection_time())
                    .max();
                schedule.end =
                    end.max(last.unwrap_or_default().as_secs_f64() / schedule.pace + 4.0);
                schedule.dense(faults.focus, 4.0);
            }
            Strategy::Quiet
            | Strategy::Sequential
            | Strategy::Destructive
            | Strategy::Membership => {}
        }
        if faults.upgrades {
            schedule.end = schedule.end.max(end);
        }
    }
}

impl Profile {
    /// The longest stall of a plan, in seconds. A stall is a pause of one thread, so it needs that claim.
    fn stalls(&self, trial_name: &str, pace: f64) -> Option<f64> {
        let mut rng = self.rng(&format!("{trial_name} stalls"));
        let applies = self.subject.is_simulated
            && self.subject.is_observable()
            && self.kinds.contains(&PAUSE);
        // A stall that a failure detector notices would make a second server faulty.
        let most = if self.subject.spares_majority() {
            0.05
        } else {
            3.0
        };
        (applies && rng.random_bool(STALL_SHARE)).then(|| log_uniform(&mut rng, 0.02, most) * pace)
    }
}
