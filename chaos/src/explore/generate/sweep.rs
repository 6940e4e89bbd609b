//! Generates *sweeps*: runs that inject one fault kind at many events.
//!
//! A sweep is a series of *episodes*. Each repeats the stimulus of the first pair that is still waiting, and arms the fault at that
//! pair's event and at others that the same stimulus causes. Its length follows from the recovery that the stimulus was seen to
//! need, and from the faults that it adds. Its triggers are disarmed at its end, so that their faults do not pile up on a later one.

use rand::RngExt;
use rand::seq::IndexedRandom;

use super::TrialLayout;
use super::actions::SafeAction;
use super::aim::{Scope, restarts};
use super::epilogue::Epilogue;
use super::fresh::{LENGTH, Limits, SATURATED_LENGTH, TAIL};
use super::schedule::Schedule;
use super::strategies::Background;
use super::traffic::{Traffic, Volume};
use crate::explore::Explorer;
use crate::explore::corpus::event::Event;
use crate::explore::corpus::ledger::Aim;
use crate::explore::corpus::order::{Selection, Waiting};
use crate::explore::corpus::stimulus::{Injection, Stimulus};
use crate::explore::corpus::vocabulary::RESOLUTION;
use crate::explore::kinds::{is_destructive, profile};
use crate::explore::modes::Mode;
use crate::explore::profile::Profile;
use crate::explore::subject::weight;
use crate::explore::trial::{Purpose, Trial};
use crate::fault::kill::KILL;
use crate::fault::partition::PARTITION;
use crate::fault::pause::PAUSE;
use crate::fault::step::STEP;
use crate::fault::{FaultEffect, FaultKind};
use crate::plan::Failpoint;
use crate::workload::Model;

/// The names of the strategies.
const SURVEY: &str = "survey";
const EVENTS: &str = "events";
pub(in crate::explore) const REQUEST_PATH: &str = "failpoints";
const RECOVERY: &str = "failpoints after faults";

/// The share of the sweeps that repeat pairs.
const REPETITION_SHARE: f64 = 0.25;
/// The least length of a sweep: in paces, in seconds, and as a multiple of the cluster's start.
const MIN_PACES: f64 = 12.0;
const MIN_SECONDS: f64 = 12.0;
const OVERHEAD_FACTOR: f64 = 5.0;
/// A sweep takes at most one part in this many of the search's time.
const LENGTH_ONE_IN: f64 = 10.0;
const MAX_AIMS: usize = 64;
/// Bounds on the aims of an episode: at a first try, and with variations, when they should disturb each other less.
const MAX_EPISODE_AIMS: [usize; 2] = [16, 8];
/// The paces that an episode's aims may take, or else twice as long as its stimulus.
const MIN_AIM_PACES: f64 = 4.0;
/// The share of its aims' durations that an episode allows for. Some overlap, and some never fire.
const AIM_TIME_SHARE: f64 = 0.7;
/// The share of its duration by which a fault on links delays the later events.
const LINK_TIME_SHARE: f64 = 0.2;
/// The paces before the first episode, and those by which an event may come later than before.
const SLACK: f64 = 0.7;
/// The share of the failpoints on the request path that are clock reads, if functions are known too.
const CLOCK_SHARE: f64 = 0.08;
/// An event is rare if at most one in this many runs had it. It may then depend on their load or cluster size.
const RARE_ONE_IN: u64 = 4;

/// A sweep under construction.
struct Sweep {
    schedule: Schedule,
    scope: Scope,
    actions: Vec<SafeAction>,
    /// The start of the next episode, in paces.
    now: f64,
}

impl Profile {
    pub(in crate::explore) fn allows_failpoints(&self) -> bool {
        self.subject.is_simulated && self.subject.is_observable() && !self.kinds.is_empty()
    }

    /// Whether a cluster of this size, under the present claim, can repeat a stimulus.
    fn can_repeat(&self, stimulus: &Stimulus, schedule: &Schedule, actions: &[SafeAction]) -> bool {
        let spares = self.subject.spares_majority();
        stimulus.faults.iter().all(|fault| {
            let has_target = match fault.target.as_str() {
                "leader" | "follower" => {
                    spares || (schedule.has_leader && schedule.servers.len() > 1)
                }
                "servers" => true,
                names => names
                    .split(',')
                    .all(|name| schedule.servers.iter().any(|server| server == name)),
            };
            has_target
                && match &fault.action {
                    Some(name) => actions.iter().any(|action| action.name == *name),
                    None => {
                        schedule.kinds.contains(fault.kind.as_str())
                            && FaultKind::by_name(&fault.kind)
                                .is_some_and(|kind| !is_destructive(kind))
                    }
                }
        })
    }

    /// An empty sweep. With `is_alone`, its fault needs the other servers to stay healthy.
    fn sweep(&self, name: &str, servers: u16, limits: &Limits, is_alone: bool) -> Sweep {
        let (low, high) = self.timing.pace();
        let mut schedule = self.schedule(
            self.rng(&format!("{name} faults")),
            (low * high).sqrt(),
            servers,
        );
        schedule
            .kinds
            .retain(|kind| !limits.withheld.contains(kind));
        if is_alone {
            self.spare_intolerant(&mut schedule);
        }
        let mut actions = self.safe_actions(&schedule);
        let victim = (is_alone || self.subject.spares_majority()).then(|| schedule.single_out());
        // Nothing tells when a new member holds all the data.
        actions.retain(|action| {
            action.grows.is_none()
                && victim
                    .as_ref()
                    .is_none_or(|victim| !action.removes && action.targets.contains(victim))
        });
        let may_stall = !is_alone && self.kinds.contains(PAUSE.name);
        Sweep {
            schedule,
            scope: Scope {
                victim,
                may_stall,
                is_varied: false,
            },
            actions,
            now: SLACK,
        }
    }

    fn sweep_trial(
        &self,
        name: String,
        strategy: &'static str,
        mut sweep: Sweep,
        (workload, mode): (Model, Mode),
        volume: Volume,
    ) -> Trial {
        let schedule = &mut sweep.schedule;
        let layout = TrialLayout {
            workload,
            mode,
            traffic: Traffic {
                volume,
                is_patient: schedule.chance(0.4),
            },
            length: (schedule.end + schedule.restart + TAIL) * schedule.pace,
            own_faults: false,
            seed: schedule.rng.random(),
        };
        let mut trial = self.trial(name, Purpose::Search(strategy), sweep.schedule, layout);
        let candidate = &mut trial.candidate;
        // The survey also shows whether the system works on breakable disks.
        candidate.is_breakable =
            self.has_disks.unwrap_or(strategy == SURVEY) && !candidate.is_saturating;
        trial
    }

    /// The run that shows the first sweeps the events of an ordinary recovery, of an election, and of each action.
    pub(in crate::explore) fn survey(&self, name: String, limits: &Limits) -> Option<Trial> {
        let mut sweep = self.sweep(&name, self.sizes[0], limits, false);
        let (pace, ready) = (sweep.schedule.pace, self.timing.restart.as_secs_f64());
        let injection = |kind: &FaultKind, target: &str, paces: f64| Injection {
            kind: kind.name.to_owned(),
            action: None,
            armed: None,
            target: target.to_owned(),
            at: 0.0,
            lasts: paces * pace,
            ready: if restarts(kind) { ready } else { 0.0 },
        };
        let [follower, leader] = match sweep.schedule.has_leader && self.sizes[0] > 1 {
            true => ["follower", "leader"].map(str::to_owned),
            false => [
                sweep.schedule.any_server(),
                sweep.schedule.targets().swap_remove(0),
            ],
        };
        let outages = [
            (&KILL, &follower, 3.0),
            (&KILL, &leader, 2.0),
            (&PARTITION, &leader, 2.5),
            (&PARTITION, &follower, 3.0),
        ];
        let actions = sweep.actions.iter().map(|action| Injection {
            action: Some(action.name.clone()),
            ..injection(&STEP, "servers", if action.removes { 3.0 } else { 0.0 })
        });
        let faults = Vec::from_iter(
            outages
                .map(|(kind, target, paces)| injection(kind, target, paces))
                .into_iter()
                .chain(actions),
        );
        let limit = self.sweep_limit() * 2.0 / pace;
        for fault in faults {
            let stimulus = Stimulus {
                faults: vec![fault],
                ..Stimulus::default()
            };
            if sweep.now < limit && self.can_repeat(&stimulus, &sweep.schedule, &sweep.actions) {
                sweep.repeat(&stimulus);
                sweep.now += stimulus.span(ready) / pace + TAIL;
            }
        }
        sweep.schedule.end = sweep.now - TAIL;
        (!sweep.schedule.is_empty()).then(|| {
            self.sweep_trial(
                name,
                SURVEY,
                sweep,
                (self.workloads[0], Mode::Plain),
                Volume::Moderate,
            )
        })
    }

    /// The most seconds that the episodes of a sweep should take.
    fn sweep_limit(&self) -> f64 {
        self.timing.limit.map_or(LENGTH.1, |limit| {
            LENGTH.1.min(limit.as_secs_f64() / LENGTH_ONE_IN)
        })
    }
}

impl Explorer {
    /// A sweep of the pairs whose turn it is; `None` if no pair can be tried.
    pub(in crate::explore) fn sweep(
        &self,
        name: String,
        at_failpoints: bool,
        limits: &Limits,
    ) -> Option<Trial> {
        let (profile, mut rng) = (&self.profile, self.profile.rng(&format!("{name} pairs")));
        let is_repetition = rng.random_bool(REPETITION_SHARE);
        let sizes = profile
            .sizes
            .iter()
            .copied()
            .filter(|size| !profile.kinds_at(*size).is_empty());
        let size = *Vec::from_iter(sizes)
            .choose_weighted(&mut rng, |size| match size {
                size if *size == profile.sizes[0] => 6,
                _ => u32::from(is_repetition && !at_failpoints),
            })
            .ok()?;
        let mut sweep = profile.sweep(&name, size, limits, false);
        let is_usable = |sweep: &Sweep, stimulus: &Stimulus| {
            profile.can_repeat(stimulus, &sweep.schedule, &sweep.actions)
                && !(limits.no_saturation
                    && stimulus.volume == Volume::Saturating
                    && !stimulus.faults.is_empty())
        };
        let selection = Selection {
            kinds: FaultKind::explored()
                .into_iter()
                .map(|(kind, _)| kind)
                .filter(|kind| {
                    sweep.schedule.kinds.contains(kind.name)
                        && (size == profile.sizes[0] || !is_destructive(kind))
                })
                .collect(),
            at_failpoints,
            is_repetition,
            shard: self.report.shard.unwrap_or([1, 1]),
            is_usable: &|event, entry| {
                let has_trigger = match event {
                    Event::File(..) => profile.has_disks == Some(true),
                    Event::LeaderChange => sweep.schedule.has_leader,
                    _ => true,
                };
                has_trigger
                    && entry
                        .stimuli
                        .iter()
                        .any(|stimulus| is_usable(&sweep, stimulus))
            },
        };
        let mut queue = self.corpus.queue(&selection, &mut rng);
        let first = *queue.first()?;
        let (kind, is_alone) = (first.kind, is_destructive(first.kind));
        if is_alone {
            sweep = profile.sweep(&name, size, limits, true);
        }
        let stimulus_of = |sweep: &Sweep, pair: &Waiting| {
            let mut stimuli = pair
                .entry
                .stimuli
                .iter()
                .filter(|stimulus| !is_alone || stimulus.faults.is_empty());
            stimuli.find(|stimulus| is_usable(sweep, stimulus)).cloned()
        };
        let first_stimulus = stimulus_of(&sweep, &first)?;
        let is_steady = first_stimulus.faults.is_empty();
        let is_rare = first.entry.runs * RARE_ONE_IN <= self.corpus.ledger.runs;
        let workloads = profile.workloads.iter().flat_map(|&model| {
            profile
                .modes_of(model)
                .into_iter()
                .map(move |mode| (model, mode))
        });
        let (model, mode) = *Vec::from_iter(workloads)
            .choose_weighted(&mut rng, |(model, mode)| {
                let has_event = first.entry.workloads.contains(&mode.label(*model));
                f64::from(weight(*model))
                    * if has_event {
                        1.0
                    } else if is_rare || is_steady {
                        1e-6
                    } else {
                        0.5
                    }
            })
            .ok()?;
        // A race needs a second request during its stall, but a crash needs none.
        let volume = match first_stimulus.volume {
            Volume::Saturating if limits.no_saturation || !profile.can_saturate(model) => {
                Volume::Heavy
            }
            volume if is_rare && !at_failpoints => volume,
            _ => sweep.schedule.pick(&[
                (
                    Volume::Light,
                    if at_failpoints && !restarts(kind) {
                        2
                    } else {
                        10
                    },
                ),
                (Volume::Moderate, 6),
                (Volume::Heavy, 1),
            ]),
        };
        let pace = sweep.schedule.pace;
        let seconds = (MIN_PACES * pace)
            .max(MIN_SECONDS)
            .max(OVERHEAD_FACTOR * profile.timing.overhead.as_secs_f64());
        let end = seconds
            .min(if volume == Volume::Saturating {
                SATURATED_LENGTH.1
            } else {
                f64::INFINITY
            })
            .min(profile.sweep_limit())
            / pace;
        sweep.scope.is_varied = is_repetition || at_failpoints;
        // The request path depends on the workload.
        queue.retain(|pair| {
            std::ptr::eq(pair.entry, first.entry)
                || !is_steady
                || pair.entry.workloads.contains(&mode.label(model))
        });
        let mut queue = Vec::from_iter(
            queue
                .into_iter()
                .filter_map(|pair| Some((pair, stimulus_of(&sweep, &pair)?)))
                .filter(|(_, stimulus)| stimulus.faults.is_empty() == is_steady)
                .take(MAX_AIMS * 8),
        );
        if is_alone {
            // There is data to destroy by then.
            sweep.now = end / 3.0;
            queue.truncate(1);
        }
        sweep.add_episodes(queue, kind, end, at_failpoints && is_steady && !is_alone);
        sweep.schedule.end = sweep.now;
        if sweep.scope.victim.is_none() {
            if !at_failpoints {
                let background = sweep.schedule.pick(&[
                    (Background::None, 4),
                    (Background::PeerLatency, 5),
                    (Background::SlowSyncs, u32::from(is_repetition)),
                ]);
                sweep.schedule.background(background);
            }
            // A restart shows damage on the disk, but clears damage in memory.
            if sweep.scope.is_varied || (kind.default_effect().is_disk_fault() && !restarts(kind)) {
                let epilogue = sweep.schedule.pick(&Epilogue::WEIGHTED);
                sweep.schedule.epilogue(epilogue, false);
            }
        }
        let strategy = match (at_failpoints, is_steady) {
            (true, true) => REQUEST_PATH,
            (true, false) => RECOVERY,
            (false, _) => EVENTS,
        };
        Some(profile.sweep_trial(name, strategy, sweep, (model, mode), volume))
    }
}

fn has_restart(stimulus: &Stimulus) -> bool {
    let mut kinds = stimulus
        .faults
        .iter()
        .filter_map(|fault| FaultKind::by_name(&fault.kind));
    kinds.any(restarts)
}

impl Sweep {
    /// Adds episodes until `end`. With `reads_clock`, clock reads take some of their places, and all that no pair needs.
    fn add_episodes(
        &mut self,
        mut queue: Vec<(Waiting, Stimulus)>,
        kind: &'static FaultKind,
        end: f64,
        reads_clock: bool,
    ) {
        let mut aims = 0;
        while (aims == 0 || self.now < end) && aims < MAX_AIMS {
            if reads_clock && aims > 0 && (queue.is_empty() || self.schedule.chance(CLOCK_SHARE)) {
                let stimulus = Stimulus {
                    is_recurring: true,
                    ..Stimulus::default()
                };
                aims += self.add_episode(
                    &mut Vec::new(),
                    (&Event::Failpoint(Failpoint::ClockRead), 0, stimulus),
                    kind,
                );
            } else if queue.is_empty() {
                return;
            } else {
                let (pair, stimulus) = queue.remove(0);
                let keeps_memory = !restarts(kind) && !has_restart(&stimulus);
                aims += self.add_episode(&mut queue, (pair.event, pair.turn, stimulus), kind);
                // A later restart would clear the damage that this episode has done in memory.
                if keeps_memory {
                    queue.retain(|(_, stimulus)| !has_restart(stimulus));
                }
            }
        }
    }

    /// Adds the episode of an event, which takes the pairs that fit into it out of the queue. Returns the number of its aims.
    fn add_episode(
        &mut self,
        queue: &mut Vec<(Waiting, Stimulus)>,
        (event, turn, stimulus): (&Event, u64, Stimulus),
        kind: &'static FaultKind,
    ) -> usize {
        let (pace, first_fault) = (self.schedule.pace, self.schedule.len());
        let target = self.repeat(&stimulus);
        // The load causes its first events at the start of the run.
        let from = if stimulus.faults.is_empty() && !stimulus.is_recurring {
            0.0
        } else {
            self.now
        };
        let restart = self.schedule.restart;
        let ready = restart.max(1.0) * pace;
        let span = stimulus.span(ready) / pace;
        let (mut moments, mut busy, mut lag) = (Vec::new(), 0.0, 0.0_f64);
        let mut longest = 0.0_f64;
        let most = if stimulus.is_recurring {
            // Recurring events fire at once, and so would all meet the same fault.
            1
        } else {
            MAX_EPISODE_AIMS[usize::from(self.scope.is_varied)]
        };
        // A crash or a pause defers the later events, but they pass during a fault on links, which leaves nothing to do for a second one.
        let is_on_links = matches!(kind.default_effect(), FaultEffect::Links(_));
        let spacing = if is_on_links {
            profile(kind).lasts_at_event.0 * pace
        } else {
            RESOLUTION
        };
        let mut next = Some((event, stimulus.clone()));
        while let Some((event, own)) = next {
            let aim = Aim {
                event: event.clone(),
                kind: kind.name,
                stimulus: own.clone(),
            };
            let paces = self
                .schedule
                .add_aim(aim, kind, (from, target.as_deref()), &self.scope);
            longest = longest.max(paces);
            busy += paces * if is_on_links { LINK_TIME_SHARE } else { 1.0 };
            busy += if restarts(kind) { restart } else { 0.0 };
            moments.push(own.moment);
            lag = lag.max((own.delay - own.span(ready)) / pace);
            let fits = |own: &Stimulus| {
                stimulus.covers(own)
                    && !own.is_recurring
                    && !moments.iter().any(|moment| own.is_near(*moment, spacing))
            };
            let found = queue.iter().enumerate().find_map(|(position, (pair, _))| {
                let is_own_action = !matches!(pair.event, Event::Action(_)) || target.is_some();
                let own = pair.entry.stimuli.iter().find(|own| fits(own));
                Some((
                    position,
                    own.filter(|_| (pair.turn == 0) == (turn == 0) && is_own_action)?,
                ))
            });
            next = match found {
                Some((position, own))
                    if moments.len() < most && busy < MIN_AIM_PACES.max(2.0 * span) =>
                {
                    Some((queue.remove(position).0.event, own.clone()))
                }
                _ => None,
            };
        }
        if stimulus.faults.is_empty() {
            self.now += busy.max(longest);
        } else {
            self.now += span + lag.min(MIN_AIM_PACES) + longest.max(AIM_TIME_SHARE * busy) + SLACK;
            self.schedule.disarm_from(first_fault, self.now);
        }
        moments.len()
    }

    /// Adds the faults of a stimulus. Returns the target of its operator action, if it begins with one.
    fn repeat(&mut self, stimulus: &Stimulus) -> Option<String> {
        let (schedule, mut action_target) = (&mut self.schedule, None);
        for fault in &stimulus.faults {
            let target = self.scope.victim.as_ref().unwrap_or(&fault.target);
            let action = match self
                .actions
                .iter()
                .find(|action| Some(&action.name) == fault.action.as_ref())
            {
                Some(action) => schedule.invoke_on(action, target),
                None => schedule.action(FaultKind::by_name(&fault.kind)?, target),
            };
            if fault.action.is_some() && fault.at == 0.0 {
                action_target = Some(action.target.clone());
            }
            schedule.add(
                self.now + fault.at / schedule.pace,
                fault.lasts / schedule.pace,
                action,
            );
        }
        action_target
    }
}
