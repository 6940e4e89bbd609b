//! Generates the runs that look for races.
//!
//! A race needs one thread to be slow while another does something particular, so a single stall seldom shows it. Stalls cost no
//! real time, however. A run therefore stalls several functions, each many times, and has no other fault but a final crash.

use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::actions::{GAP_STARTS, SafeAction};
use super::aim::MAX_CLOCK_READS;
use super::episodes::{CLOCK_SHARE, Sweep};
use super::traffic::Volume::{Heavy, Light, Moderate};
use crate::explore::Explorer;
use crate::explore::candidate::fault::When;
use crate::explore::corpus::event::Event;
use crate::explore::corpus::ledger::{Aim, Entry};
use crate::explore::corpus::order::Waiting;
use crate::explore::trial::Trial;
use paxosctl_engine::fault::step::STEP;
use paxosctl_engine::fault::{FaultKind, FaultSpec, NodeSelector};
use paxosctl_engine::plan::Failpoint;

/// The name of the strategy.
pub(in crate::explore) const RACES: &str = "races";

/// The share of the runs with an action that hold the action, and the share of those whose traffic has a rhythm.
const HELD_ACTION_SHARE: f64 = 0.55;
const RHYTHM_SHARE: f64 = 0.75;
/// The share of the runs with a held action that keep to the functions which at least half of its runs reach. The rarest of the
/// others have mostly coincided with it.
const USUAL_PATH_SHARE: f64 = 0.7;
/// The share of the runs that end with a crash, which exposes damage on the disk.
const CRASH_SHARE: f64 = 0.35;
/// Bounds on the rounds of a run. Each round begins to stall another function.
const ROUNDS: (usize, usize) = (3, 32);
/// Bounds on the seconds of a round, unless its action needs longer.
const ROUND_SECONDS: (f64, f64) = (0.2, 0.6);
/// The rounds in which an action is held in one function. Two functions share each round.
const HELD_ROUNDS: usize = 4;
/// Bounds on the stalls of a function of the workload, and their number if each runs an action.
const FIRINGS: (u32, u32) = (3, 12);
const ACTION_FIRINGS: u32 = 2;

impl Explorer {
    /// A run with stalls alone, or for [`STEP`] with stalls during which an action runs.
    pub(super) fn race(
        &self,
        name: String,
        mut sweep: Sweep,
        kind: &'static FaultKind,
        rng: &mut ChaCha8Rng,
    ) -> Option<Trial> {
        let (profile, mut actions) = (&self.profile, sweep.actions.clone());
        actions.retain(|action| *kind == STEP && !action.removes);
        let action = actions.choose(rng);
        let holds_action = action.is_some() && sweep.schedule.chance(HELD_ACTION_SHARE);
        let min_runs = match action {
            Some(action) if holds_action && sweep.schedule.chance(USUAL_PATH_SHARE) => {
                let event = Event::Action(action.name.clone());
                let executions = self.corpus.ledger.events.get(&event);
                executions.map_or(0, |entry| entry.runs / 2)
            }
            _ => 0,
        };
        let is_usable = |event: &Event, entry: &Entry| match action {
            Some(action) if holds_action && event.is_function() => {
                entry.usage.actions.contains(&action.name) && entry.runs >= min_runs
            }
            _ => entry.is_steady(),
        };
        let mut queue = self.waiting_pairs(&sweep, (Some(kind), false), &is_usable, rng);
        let (model, mode) = profile.sweep_workload(queue.first()?, !holds_action, rng)?;
        let (first, label) = (queue[0].event, mode.label(model));
        if !holds_action {
            queue.retain(|pair| pair.event == first || pair.entry.workloads.contains(&label));
        }

        let schedule = &mut sweep.schedule;
        let volume = schedule.pick(&[(Light, 2), (Moderate, 6), (Heavy, 1)]);
        let seconds = schedule.between(ROUND_SECONDS.0, ROUND_SECONDS.1);
        let seconds = seconds.max(self.corpus.shortest_gap(action));
        let rounds = (profile.sweep_length(schedule.pace, volume) / seconds) as usize;
        let (period, rounds) = (seconds / schedule.pace, rounds.clamp(ROUNDS.0, ROUNDS.1));
        match action {
            Some(action) if holds_action => sweep.hold_action(action, &queue, period, rounds),
            _ => sweep.hold_workload(action, &queue, period, rounds),
        }
        sweep.now = period * (rounds + 2) as f64;
        let schedule = &mut sweep.schedule;
        schedule.end = sweep.now;
        if schedule.chance(CRASH_SHARE) {
            let victim = sweep.scope.victim.as_ref();
            let crash = schedule.crash(victim.unwrap_or(&NodeSelector::Servers));
            let down = schedule.instant();
            schedule.end += down;
            schedule.add(sweep.now, down, crash);
        }
        let has_rhythm = holds_action && schedule.chance(RHYTHM_SHARE);
        // Further stalls would keep the action from ending within its gap.
        if !has_rhythm {
            self.add_side_stalls(&mut sweep, &label, rng);
        }
        let mut trial = profile.sweep_trial(name, RACES, sweep, (model, mode), volume);
        if has_rhythm {
            trial.candidate.set_rhythm(seconds);
        }
        Some(trial)
    }
}

impl Sweep {
    /// Runs an action twice in each round of `period` paces, and holds one of the two runs until writes of the next round have
    /// arrived. The first round has no stalls, and so shows which functions the action reaches.
    fn hold_action(&mut self, action: &SafeAction, queue: &[Waiting], period: f64, rounds: usize) {
        let fault = self.invoke(action);
        self.schedule.add_in_gaps(fault, period, rounds + 1);
        let firsts = (1..rounds).step_by(HELD_ROUNDS / 2);
        for (first, pair) in firsts.zip(queue.iter().cycle()) {
            for round in first..(first + HELD_ROUNDS).min(rounds + 1) {
                let start = GAP_STARTS[usize::from(self.schedule.chance(0.75))];
                let mut when = self.failpoint(pair.event, None, period * (round as f64 + start));
                when.until = Some(period * (round + 1) as f64);
                let lasts = 1.0 - start + self.schedule.between(0.05, 0.7);
                self.schedule.add_stall(when, 1, period * lasts);
                self.schedule.mark_last(aim(pair.event, pair));
            }
        }
    }

    /// Holds threads of the workload in one function after the other: for a time, or until an action has ended.
    fn hold_workload(
        &mut self,
        action: Option<&SafeAction>,
        queue: &[Waiting],
        period: f64,
        rounds: usize,
    ) {
        let clock_read = Event::Failpoint(Failpoint::ClockRead);
        for (round, pair) in (1..=rounds).zip(queue.iter().cycle()) {
            let reads_clock = self.schedule.chance(CLOCK_SHARE);
            let aim = aim(if reads_clock { &clock_read } else { pair.event }, pair);
            // A function that is seldom called may have no call after its round.
            let is_rare = aim.stimulus.delay > period * self.schedule.pace;
            let from = period * if is_rare { 1.0 } else { round as f64 };
            let fault = action.map(|action| self.invoke(action));
            let mut when = self.failpoint(&aim.event, fault.as_ref(), from);
            let lasts = self.schedule.stall_length();
            if let Some(fault) = fault {
                // The action may need newer writes, or do its work after it has returned.
                if self.schedule.chance(0.5) {
                    when.delay = Some(lasts.min(period));
                } else {
                    self.schedule
                        .add_stall(when.clone(), ACTION_FIRINGS, period / 2.0);
                }
                self.schedule
                    .add_triggered(when, ACTION_FIRINGS, 0.0, fault);
            } else {
                let times = ((1.5 * period / lasts) as u32).clamp(FIRINGS.0, FIRINGS.1);
                self.schedule.add_stall(when, times, lasts);
            }
            self.schedule.mark_last(aim);
        }
    }

    fn invoke(&mut self, action: &SafeAction) -> FaultSpec {
        self.schedule.invoke_on(action, self.scope.victim.as_ref())
    }

    /// The trigger at a failpoint, on the server of `fault` if a trigger can watch that one.
    fn failpoint(&mut self, event: &Event, fault: Option<&FaultSpec>, from: f64) -> When {
        let mut when = event.on(self.scope.watched(fault.and_then(FaultSpec::nodes)));
        // A later call of a function may be in another state than the first.
        let calls = match event {
            Event::Failpoint(Failpoint::ClockRead) => MAX_CLOCK_READS,
            _ => self.schedule.pick(&[(1.0, 3), (6.0, 1)]),
        };
        when.nth = self.schedule.between(1.0, calls) as u32;
        when.armed_at(from)
    }
}

/// The aim of a pair's kind at an event that the load causes.
fn aim(event: &Event, pair: &Waiting) -> Aim {
    let mut stimuli = pair.entry.stimuli.iter();
    let steady = stimuli.find(|stimulus| stimulus.faults.is_empty());
    Aim {
        disruption: None,
        event: event.clone(),
        kind: pair.kind,
        stimulus: steady.cloned().unwrap_or_default(),
    }
}
