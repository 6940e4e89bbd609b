//! Tests an event: repeats a candidate that caused it, with a further fault at the event or just after it.
//!
//! The candidate keeps its seed, its setup and the ids of its faults. A simulated run is therefore identical until a new trigger fires.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::Corpus;
use super::branch::Branch;
use super::event::{Event, mentions_protocol};
use crate::explore::candidate::Room;
use crate::explore::candidate::fault::{Action, When};
use crate::explore::generate::epilogue::Epilogue;
use crate::explore::generate::fresh::{Limits, TAIL};
use crate::explore::generate::schedule::Schedule;
use crate::explore::profile::Profile;
use crate::explore::trial::{Purpose, Trial};
use crate::fault::FaultKind;
use crate::fault::disk_full::DISK_FULL;
use crate::fault::fail_fsync::FAIL_FSYNC;
use crate::fault::kill::KILL;
use crate::fault::partition::PARTITION;
use crate::fault::pause::PAUSE;
use crate::fault::power_off::POWER_OFF;
use crate::plan::Plan;
use crate::system::EventSource;

/// The server that fired a trigger.
pub(super) const TRIGGER: &str = "trigger()";
/// The share of the aims at file operations. A server has far more kinds of lines, most of which change no state.
const FILE_SHARE: f64 = 0.6;
/// The share of the mutations that aim at one occurrence, and end soon after it. The others aim at many.
const BRANCH_SHARE: f64 = 0.6;
/// The weight of an event that the user has named.
const NAMED_INTEREST: u32 = 16;

/// The fault that follows an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::explore) enum Reaction {
    Kill,
    PowerLoss,
    /// All servers crash, and one stays cut off, so that the next quorum depends on the state that the event left.
    Blackout,
    Pause,
    Partition,
    DiskError,
}

/// A pair of event and fault that a trial tries.
#[derive(Debug, Clone)]
pub(in crate::explore) struct Aim {
    event: Event,
    reaction: Reaction,
    /// The position of its fault in the candidate.
    position: usize,
}

impl Event {
    /// The prior weight among the events of its source.
    pub(super) fn interest(&self) -> u32 {
        match &self.source {
            EventSource::Output if mentions_protocol(&self.text) => 4,
            EventSource::Output => 1,
            // A new or renamed file is one step of several, which must be atomic together.
            EventSource::File(key) => {
                (match key.as_str() {
                    "creates" => 3,
                    "removes" => 1,
                    _ => 2,
                }) * if mentions_protocol(&self.text) { 3 } else { 1 }
            }
            EventSource::Assertion | EventSource::Function => 8,
        }
    }
}

/// The reactions that a schedule allows, with their weights.
fn reactions(event: &Event, schedule: &Schedule, room: &Room) -> Vec<(Reaction, f64)> {
    let has = |kind: &FaultKind| schedule.kinds.contains(kind.name);
    let is_cluster = schedule.servers.len() > 1 && *room == Room::Anywhere;
    // At a line, and at a file operation.
    let all = [
        (Reaction::Kill, [3.0, 5.0], has(&KILL)),
        (Reaction::PowerLoss, [2.0, 5.0], has(&POWER_OFF)),
        (
            Reaction::Blackout,
            [1.5, 3.0],
            is_cluster && (has(&KILL) || has(&POWER_OFF)),
        ),
        (Reaction::Pause, [1.0, 0.3], has(&PAUSE)),
        (Reaction::Partition, [3.0, 0.3], has(&PARTITION)),
        (
            Reaction::DiskError,
            [1.0, 2.0],
            has(&FAIL_FSYNC) || has(&DISK_FULL),
        ),
    ];
    all.into_iter()
        .filter(|it| it.2)
        .map(|(reaction, weights, _)| (reaction, weights[usize::from(event.source.is_file())]))
        .collect()
}

impl Corpus {
    /// The weight of each event. Rare and untried events come first.
    fn priorities(&self, plan: &Plan) -> Vec<(&Event, f64)> {
        let mut companions = BTreeMap::<(bool, u64), f64>::new();
        for (event, entry) in &self.entries {
            *companions
                .entry((event.is_line(), entry.fingerprint))
                .or_default() += 1.0;
        }
        let named = plan.named_events();
        let priorities = self.entries.iter().map(|(event, entry)| {
            let is_named = named.values().any(|it| {
                it.source == event.source
                    && it.patterns.iter().any(|text| event.text.contains(text))
            });
            let interest = f64::from(if is_named {
                NAMED_INTEREST
            } else {
                event.interest()
            });
            let rarity = (self.runs as f64 / entry.runs as f64)
                .powf(0.7)
                .min(if entry.runs == 1 { 2.0 } else { 6.0 });
            let share = companions[&(event.is_line(), entry.fingerprint)]
                .powf(if event.is_line() { -0.7 } else { -0.3 });
            let used = 1 + entry.tries.values().sum::<u32>() + entry.misses + 4 * entry.failures;
            (event, interest * rarity * share / f64::from(used).powf(1.5))
        });
        priorities.collect()
    }

    /// A trial that tests some events of one parent; `None` if the corpus has no usable parent.
    pub(in crate::explore) fn mutate(
        &self,
        profile: &Profile,
        name: String,
        limits: &Limits,
    ) -> Option<Trial> {
        let mut rng = profile.rng(&format!("{name} mutation"));
        let parents = |event: &Event| {
            self.entries[event]
                .parents
                .iter()
                .filter(|it| limits.allow(profile, &it.candidate))
        };
        let mut events = self.priorities(&profile.subject.base);
        events.retain(|(event, _)| parents(event).next().is_some());
        let first = draw(&events, &mut rng)?;
        let parent = *Vec::from_iter(parents(first))
            .choose_weighted(&mut rng, |it| it.merit(first))
            .ok()?;
        let mut candidate = parent.candidate.clone();
        let mut schedule = profile.schedule(rng, candidate.pace, candidate.servers);
        schedule
            .kinds
            .retain(|kind| !limits.withheld.contains(kind));
        if profile.subject.is_simulated && !candidate.has_disks() {
            // A breakable disk would change the execution from its start.
            for kind in [&POWER_OFF, &FAIL_FSYNC, &DISK_FULL] {
                schedule.kinds.remove(kind.name);
            }
        }
        // The first parents come from the calibration, which mostly observes no file operations.
        candidate.is_breakable |= profile.has_disks == Some(true)
            && !profile.subject.is_simulated
            && !candidate.is_saturating;
        let branch = Branch::choose(parent, first, &mut schedule, profile.subject.is_simulated)
            .filter(|_| schedule.chance(BRANCH_SHARE));
        let occurrences = |event: &Event| match &branch {
            Some(branch) => branch.count(parent, event),
            None => parent.run.counts.get(event).copied().unwrap_or(0),
        };
        let last_id = candidate.faults.iter().map(|it| it.id).max()?;
        if let Some(branch) = &branch {
            schedule.end = branch.cut(parent, &mut candidate);
            let epilogue = schedule.pick(&Epilogue::WEIGHTED);
            if schedule.chance(0.6) {
                schedule.epilogue(epilogue, false);
            }
            candidate.length =
                Duration::from_secs_f64((schedule.end + schedule.restart + TAIL) * schedule.pace);
        }
        let (mut aims, mut next) = (Vec::new(), Some(first));
        for _ in 0..schedule
            .rng
            .random_range(if branch.is_some() { 1..=2 } else { 2..=4 })
        {
            let Some(event) = next else { break };
            let tries = |reaction| {
                f64::from(
                    self.entries[event]
                        .tries
                        .get(&reaction)
                        .map_or(1, |it| it + 1),
                )
            };
            let allowed = reactions(event, &schedule, &candidate.room);
            let (reaction, _) = *allowed
                .choose_weighted(&mut schedule.rng, |it| it.1 / tries(it.0).powi(2))
                .ok()?;
            aims.push(Aim {
                event: event.clone(),
                reaction,
                position: candidate.faults.len() + schedule.len(),
            });
            let trigger =
                schedule.trigger(event, occurrences(event), branch.as_ref(), &candidate.room);
            schedule.react(trigger, reaction);
            events.retain(|(other, _)| *other != event && occurrences(other) > 0);
            next = draw(&events, &mut schedule.rng);
        }
        candidate.faults.extend(schedule.into_faults(last_id));
        candidate.settle = candidate.settle.max(profile.timing.settle());
        Some(Trial {
            aims,
            ..Trial::new(name, Purpose::Search("events"), candidate)
        })
    }

    pub(in crate::explore) fn note_start(&mut self, trial: &Trial) {
        for aim in &trial.aims {
            if let Some(entry) = self.entries.get_mut(&aim.event) {
                *entry.tries.entry(aim.reaction).or_default() += 1;
            }
        }
    }

    /// `has_fired` says whether the fault at a position of the candidate was injected.
    pub(in crate::explore) fn note_end(
        &mut self,
        trial: &Trial,
        is_violated: bool,
        has_fired: impl Fn(usize) -> bool,
    ) {
        for aim in &trial.aims {
            let Some(entry) = self.entries.get_mut(&aim.event) else {
                continue;
            };
            if has_fired(aim.position) {
                entry.failures += u32::from(is_violated);
            } else {
                entry.misses += 1;
                entry
                    .tries
                    .entry(aim.reaction)
                    .and_modify(|it| *it = it.saturating_sub(1));
            }
        }
    }
}

fn draw<'a>(events: &[(&'a Event, f64)], rng: &mut ChaCha8Rng) -> Option<&'a Event> {
    let at_file = rng.random_bool(FILE_SHARE);
    let mut among = |at_file: bool| {
        events
            .choose_weighted(rng, |(event, weight)| {
                if event.source.is_file() == at_file {
                    *weight
                } else {
                    0.0
                }
            })
            .ok()
    };
    among(at_file).or_else(|| among(!at_file)).map(|it| it.0)
}

impl Schedule {
    /// A trigger and its number of firings. The parent's run had `count` occurrences of the event, in all or at the branch.
    fn trigger(
        &mut self,
        event: &Event,
        count: u64,
        branch: Option<&Branch>,
        room: &Room,
    ) -> (When, u32) {
        let (mut when, count) = match room {
            // A server reports an assertion only once.
            Room::Anywhere if event.source == EventSource::Assertion => (event.on("any"), 1),
            Room::On(server) => (event.on(server), count / self.servers.len() as u64),
            _ => (event.on("any"), count),
        };
        let times = self
            .rng
            .random_range(1..=count.clamp(1, if branch.is_some() { 2 } else { 4 }) as u32);
        when.from = branch.map(|it| it.from);
        // The firings spread over the occurrences.
        when.nth = self
            .rng
            .random_range(1..=(count as u32).div_ceil(times + 1).max(1));
        when.is_before = event.has_stages()
            && self.chance(match event.source.key() {
                "syncs" => 0.7,
                "creates" => 0.0,
                _ => 0.25,
            });
        if self.chance(if event.is_line() { 0.6 } else { 0.3 }) {
            // The server sends the message that a line announces, or its other threads overtake a held file operation.
            when.delay = Some(self.between(0.005, if event.is_line() { 0.8 } else { 0.1 }));
        }
        (when, times)
    }

    fn react(&mut self, (when, times): (When, u32), reaction: Reaction) {
        let times = if reaction == Reaction::Blackout {
            1
        } else {
            times
        };
        let down = if self.chance(0.75) {
            self.instant()
        } else {
            self.between(0.8, 2.5)
        };
        let absence = self.between(0.9, 2.5);
        let (action, lasts) = match reaction {
            Reaction::Kill => (Action::on(&KILL, TRIGGER), down),
            Reaction::PowerLoss => (self.action(&POWER_OFF, TRIGGER), down),
            Reaction::Blackout => (self.crash("servers"), self.instant()),
            Reaction::Pause => (Action::on(&PAUSE, TRIGGER), absence),
            Reaction::Partition => (self.action(&PARTITION, TRIGGER), absence),
            Reaction::DiskError => {
                let kind = self.pick_kind(&[(&FAIL_FSYNC, 2), (&DISK_FULL, 1)]);
                (self.action(kind, TRIGGER), absence)
            }
        };
        self.add_triggered(when.clone(), times, lasts, action);
        if reaction == Reaction::Blackout {
            let late = self.any_server();
            let (cut, lasts) = (
                self.action(&PARTITION, &late),
                self.restart + self.between(2.0, 3.5),
            );
            self.add_triggered(when, 1, lasts, cut);
        }
    }
}
