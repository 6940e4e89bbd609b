//! Lays out the *episodes* of a sweep.
//!
//! Each episode repeats the stimulus of the first pair that is still waiting, and arms the fault at that pair's event and at others
//! that the same stimulus causes. Its length follows from the recovery that the stimulus was seen to need, and from the faults that
//! it adds. Its triggers are disarmed at its end, so that their faults do not pile up on a later one.

use rand::RngExt;
use rand::seq::IndexedRandom;

use super::TrialLayout;
use super::actions::SafeAction;
use super::aim::Scope;
use super::fresh::{LENGTH, Limits, TAIL};
use super::schedule::Schedule;
use super::traffic::{Traffic, Volume};
use crate::explore::corpus::event::Event;
use crate::explore::corpus::ledger::Aim;
use crate::explore::corpus::order::Waiting;
use crate::explore::corpus::stimulus::{Injection, Stimulus};
use crate::explore::corpus::vocabulary::RESOLUTION;
use crate::explore::kinds::{is_destructive, profile, restarts};
use crate::explore::modes::Mode;
use crate::explore::profile::Profile;
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::fault::{FaultEffect, FaultKind, NodeSelector, SelectorKind};
use paxosctl_engine::plan::Failpoint;
use paxosctl_engine::workload::Model;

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
const EPISODE_MARGIN: f64 = 0.7;
/// The share of the failpoints on the request path that are clock reads, if functions are known too.
pub(in crate::explore) const CLOCK_SHARE: f64 = 0.08;

/// A sweep under construction.
pub(super) struct Sweep {
    pub schedule: Schedule,
    pub scope: Scope,
    pub actions: Vec<SafeAction>,
    /// The start of the next episode, in paces.
    pub now: f64,
}

/// The pairs of one kind that a sweep may try.
pub(super) struct Backlog<'a> {
    kind: &'static FaultKind,
    /// In their order, each with the stimulus of its own episode.
    queue: Vec<(Waiting<'a>, &'a Stimulus)>,
    /// The pairs at named events. Any episode that causes them may repeat one, with another delay.
    named: Vec<(Waiting<'a>, &'a Stimulus)>,
}

impl<'a> Backlog<'a> {
    pub fn new(
        kind: &'static FaultKind,
        mut queue: Vec<(Waiting<'a>, &'a Stimulus)>,
    ) -> Backlog<'a> {
        // A repetition costs little if it restarts nothing.
        let named = (queue.iter()).filter(|(pair, _)| pair.is_repeatable() && !restarts(kind));
        let named = named.copied().collect();
        queue.truncate(MAX_AIMS * 8);
        Backlog { kind, queue, named }
    }
}

/// An episode under construction. Its times are in paces.
struct Episode {
    stimulus: Stimulus,
    kind: &'static FaultKind,
    /// The servers that the stimulus begins with, unless it begins with a fault on links.
    target: Option<NodeSelector>,
    /// That server, if the stimulus names and restarts it.
    restarted: Option<NodeSelector>,
    /// The time at which its triggers are armed.
    from: f64,
    /// The events that it aims at, with the occurrences that are known of them.
    aims: Vec<(Event, Stimulus)>,
    /// The time by which its aims delay the recovery, and the longest of them.
    busy: f64,
    longest: f64,
}

impl Profile {
    /// With `is_alone`, the sweep's fault needs the other servers to stay healthy.
    pub(super) fn empty_sweep(
        &self,
        name: &str,
        servers: u16,
        limits: &Limits,
        is_alone: bool,
    ) -> Sweep {
        let (low, high) = self.timing.pace();
        let rng = self.rng(&format!("{name} faults"));
        let mut schedule = self.schedule(rng, (low * high).sqrt(), servers);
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
            let is_on_victim = |victim| !action.removes && action.targets.contains(victim);
            action.grows.is_none() && victim.as_ref().is_none_or(is_on_victim)
        });
        let scope = Scope {
            victim,
            may_stall: !is_alone && schedule.may_stall,
            is_varied: false,
        };
        Sweep {
            schedule,
            scope,
            actions,
            now: EPISODE_MARGIN,
        }
    }

    pub(super) fn sweep_trial(
        &self,
        name: String,
        strategy: &'static str,
        Sweep {
            mut schedule, now, ..
        }: Sweep,
        (workload, mode): (Model, Mode),
        volume: Volume,
    ) -> Trial {
        // An episode allows for its own restarts, but an epilogue does not.
        let restart = if schedule.end > now {
            schedule.restart
        } else {
            0.0
        };
        let layout = TrialLayout {
            workload,
            mode,
            traffic: Traffic {
                volume,
                is_patient: schedule.chance(0.4),
            },
            length: (schedule.end + restart + TAIL) * schedule.pace,
            own_faults: false,
            seed: schedule.rng.random(),
        };
        let mut trial = self.trial(name, Purpose::Search(strategy), schedule, layout);
        trial.candidate.is_breakable = self.has_disks == Some(true) && volume != Volume::Saturating;
        trial
    }

    /// The most seconds that the episodes of a sweep should take.
    pub(super) fn sweep_limit(&self) -> f64 {
        let share = self
            .timing
            .limit
            .map(|limit| limit.as_secs_f64() / LENGTH_ONE_IN);
        share.map_or(LENGTH.1, |share| share.min(LENGTH.1))
    }
}

/// Whether a pair's trigger must name the server that this stimulus restarts: it is that server's readiness, or an event that the load
/// would cause on another server first.
fn needs_server(pair: &Waiting, stimulus: &Stimulus) -> bool {
    let is_recovery = stimulus.faults.first().is_some_and(Injection::restarts);
    *pair.event == Event::Ready
        || (is_recovery && pair.entry.is_steady() && !pair.event.is_failpoint())
}

impl Episode {
    fn is_on_links(&self) -> bool {
        matches!(self.kind.default_effect(), FaultEffect::Links(_))
    }

    /// The occurrence of a pair's event at which this episode can aim too.
    fn occurrence<'a>(&self, pair: &Waiting<'a>, schedule: &Schedule) -> Option<&'a Stimulus> {
        // A crash or a pause defers the later events, but they pass during a fault on links, which leaves nothing to do for a second one.
        let spacing = match pair.event {
            _ if self.is_on_links() => profile(self.kind).lasts_at_event.0 * schedule.pace,
            // The server waits in each file operation.
            Event::File(..) => 0.0,
            _ => RESOLUTION,
        };
        let has_target = match pair.event {
            Event::Action(_) => self
                .stimulus
                .faults
                .first()
                .is_some_and(|first| first.action.is_some()),
            _ if needs_server(pair, &self.stimulus) => self.restarted.is_some(),
            _ => true,
        };
        pair.entry.stimuli.iter().find(|own| {
            let is_apart = |(event, other): &(Event, Stimulus)| {
                event != pair.event && !own.is_near(other, spacing)
            };
            has_target
                && !own.is_recurring
                && self.stimulus.covers(own)
                && self.aims.iter().all(is_apart)
        })
    }
}

impl Sweep {
    /// Whether this cluster, under the present claim, can repeat a stimulus.
    pub fn can_repeat(&self, stimulus: &Stimulus) -> bool {
        let schedule = &self.schedule;
        stimulus.faults.iter().all(|fault| {
            let has_target = match &fault.target {
                NodeSelector::Leader | NodeSelector::Follower => {
                    self.scope.victim.is_some()
                        || (schedule.has_leader && schedule.servers.len() > 1)
                }
                // A partition that cut no server from another has no side to repeat.
                NodeSelector::Servers => fault
                    .known_kind()
                    .is_none_or(|kind| kind.target != SelectorKind::Groups),
                NodeSelector::Named(names) => {
                    names.iter().all(|name| schedule.servers.contains(name))
                }
                _ => false,
            };
            has_target
                && match &fault.action {
                    Some(name) => self.actions.iter().any(|action| action.name == *name),
                    None => fault
                        .known_kind()
                        .is_some_and(|kind| schedule.kinds.contains(kind) && !is_destructive(kind)),
                }
        })
    }

    /// Adds episodes until `end`. With `reads_clock`, clock reads take some of their places, and all that no pair needs.
    pub fn add_episodes(&mut self, mut backlog: Backlog, end: f64, reads_clock: bool) {
        let (mut aims, mut keeps_memory) = (0, false);
        while (aims == 0 || self.now < end) && aims < MAX_AIMS {
            let queue = &mut backlog.queue;
            if reads_clock && aims > 0 && (queue.is_empty() || self.schedule.chance(CLOCK_SHARE)) {
                let stimulus = Stimulus {
                    is_recurring: true,
                    ..Stimulus::default()
                };
                aims += self.add_episode(&mut backlog, None, stimulus);
            } else if queue.is_empty() {
                break;
            } else {
                let (pair, stimulus) = queue.remove(0);
                keeps_memory |= !restarts(backlog.kind) && stimulus.restarts() == 0;
                aims += self.add_episode(&mut backlog, Some(pair), stimulus.clone());
                // A later restart would clear the damage that this episode has done in memory.
                if keeps_memory {
                    backlog
                        .queue
                        .retain(|(_, stimulus)| stimulus.restarts() == 0);
                }
            }
        }
        // No restart follows the last episode, so a named event gets it.
        let mut named = backlog.named.clone();
        named.retain(|(_, stimulus)| {
            !stimulus.faults.is_empty() && (!keeps_memory || stimulus.restarts() == 0)
        });
        if let Some((mut pair, stimulus)) = named.choose(&mut self.schedule.rng).copied() {
            pair.turn = 0;
            self.add_episode(&mut backlog, Some(pair), stimulus.clone());
        }
    }

    /// Adds the episode of a pair, or else of a clock read, and takes the pairs that fit into it out of the queue: those that are due
    /// if that pair is, and else the others. Returns the number of its aims.
    fn add_episode(
        &mut self,
        backlog: &mut Backlog,
        lead: Option<Waiting>,
        mut stimulus: Stimulus,
    ) -> usize {
        let (pace, first_fault) = (self.schedule.pace, self.schedule.len());
        let (own, is_due) = (stimulus.clone(), lead.is_none_or(|pair| pair.turn == 0));
        if lead.is_some_and(|pair| needs_server(&pair, &own))
            && let Some(restart) = stimulus.faults.first_mut()
        {
            restart.target = self.schedule.any_server();
        }
        let (target, is_steady) = (self.repeat(&stimulus), stimulus.faults.is_empty());
        let ready = self.schedule.restart.max(1.0) * pace;
        let span = stimulus.span(ready) / pace;
        // Recurring events fire at once, and so would all meet the same fault. A crash defers the rest of a recovery, but ends an action.
        let ends_action = restarts(backlog.kind) && stimulus.action().is_some();
        let most = if stimulus.is_recurring || ends_action {
            1
        } else {
            MAX_EPISODE_AIMS[usize::from(self.scope.is_varied)]
        };
        let mut episode = Episode {
            // The load causes its first events at the start of the run.
            from: if is_steady && !stimulus.is_recurring {
                0.0
            } else {
                self.now
            },
            stimulus: own.clone(),
            kind: backlog.kind,
            restarted: target
                .clone()
                .filter(|target| own.faults[0].restarts() && target.single_name().is_some()),
            target,
            aims: Vec::new(),
            busy: 0.0,
            longest: 0.0,
        };
        self.aim(&mut episode, lead.as_ref(), &own);
        let named = backlog.named.iter().filter(|_| most > 1);
        let named = Vec::from_iter(
            named.filter_map(|(pair, _)| Some((*pair, episode.occurrence(pair, &self.schedule)?))),
        );
        if let Some((named, own)) = named.choose(&mut self.schedule.rng) {
            self.aim(&mut episode, Some(named), own);
            backlog.queue.retain(|(pair, _)| pair.event != named.event);
        }
        backlog.queue.retain(|(pair, _)| {
            let has_room =
                episode.aims.len() < most && episode.busy < MIN_AIM_PACES.max(2.0 * span);
            let own = (has_room && (pair.turn == 0) == is_due)
                .then(|| episode.occurrence(pair, &self.schedule));
            own.flatten()
                .map(|own| self.aim(&mut episode, Some(pair), own))
                .is_none()
        });
        if is_steady {
            self.now += episode.busy.max(episode.longest);
        } else {
            let lags = episode
                .aims
                .iter()
                .map(|(_, own)| (own.delay - own.span(ready)) / pace);
            let lag = lags.fold(0.0, f64::max).min(MIN_AIM_PACES);
            self.now +=
                span + lag + episode.longest.max(AIM_TIME_SHARE * episode.busy) + EPISODE_MARGIN;
            self.schedule.disarm_from(first_fault, self.now);
        }
        episode.aims.len()
    }

    /// Arms the episode's fault at a pair's event, or else at a clock read. The stimulus `own` was seen to cause the event.
    fn aim(&mut self, episode: &mut Episode, pair: Option<&Waiting>, own: &Stimulus) {
        let clock_read = Event::Failpoint(Failpoint::ClockRead);
        let event = pair.map_or(&clock_read, |pair| pair.event);
        let mut scope = self.scope.clone();
        if *event != Event::Ready && pair.is_some_and(|pair| needs_server(pair, own)) {
            scope.victim = scope.victim.or(episode.restarted.clone());
        }
        let aim = Aim {
            event: event.clone(),
            kind: event.pair_kind(episode.kind),
            disruption: None,
            stimulus: own.clone(),
        };
        let start = (episode.from, episode.target.as_ref());
        let paces = self.schedule.add_aim(aim, episode.kind, start, &scope);
        episode.longest = episode.longest.max(paces);
        episode.busy += paces
            * if episode.is_on_links() {
                LINK_TIME_SHARE
            } else {
                1.0
            };
        episode.busy += if restarts(episode.kind) {
            self.schedule.restart
        } else {
            0.0
        };
        episode.aims.push((event.clone(), own.clone()));
    }

    /// Adds the faults of a stimulus. Returns the target of the first.
    pub fn repeat(&mut self, stimulus: &Stimulus) -> Option<NodeSelector> {
        let (schedule, mut first_target) = (&mut self.schedule, None);
        for fault in &stimulus.faults {
            let target = self.scope.victim.as_ref().unwrap_or(&fault.target);
            let mut actions = self.actions.iter();
            let action = match actions.find(|action| Some(&action.name) == fault.action.as_ref()) {
                Some(action) => schedule.invoke_on(action, Some(target)),
                None => schedule.action(fault.known_kind()?, target),
            };
            first_target.get_or_insert_with(|| action.nodes().cloned());
            let (at, lasts) = (fault.at / schedule.pace, fault.lasts / schedule.pace);
            schedule.add(self.now + at, lasts, action);
        }
        first_target.flatten()
    }
}
