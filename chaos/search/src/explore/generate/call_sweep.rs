//! Generates the *sweeps of calls*: runs that arm the triggers of many pairs of a call and a disruption, one after the other.
//!
//! An application replaces a broken connection in milliseconds, so no pair waits for a recovery unless it takes a server away. A trigger
//! stays armed until the traffic ends. A pair that was missed gets more room in its next sweep, and the faults that preceded its call.
//! Times are in seconds, since no failover time governs a timeout.

use rand::RngExt;
use rand::seq::IndexedRandom;

use super::episodes::Sweep;
use super::fresh::Limits;
use crate::explore::Explorer;
use crate::explore::candidate::fault::{Cause, When};
use crate::explore::corpus::calls::{Call, CallPair, MAX_MISSES, START_MARGIN};
use crate::explore::corpus::event::Event;
use crate::explore::corpus::ledger::Aim;
use crate::explore::corpus::stimulus::Stimulus;
use crate::explore::disruption::{Batch, CALL_KINDS, Disruption, REPEATED_LOSSES};
use crate::explore::profile::Profile;
use crate::explore::summary::KindStatus;
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::fault::NodeSelector;

/// The name of the strategy.
pub(in crate::explore) const CALLS: &str = "calls";

/// The least time between two triggers, and the time that each miss of a pair adds.
const SPACING: f64 = 0.15;
const MISS_SPACING: f64 = 0.4;
/// The connections that are held or silent at a time. The load's other sessions go on.
const OVERLAP: f64 = 5.0;
/// The time that a restart is taken to need until one is measured.
const ASSUMED_RESTART: f64 = 1.0;
/// The time that a series of losses is taken to need, and the time that it gets after a miss. Slow series overlap.
const SERIES_LENGTH: f64 = 2.0;
const SLOW_SERIES_LENGTH: f64 = 30.0;
/// A sweep arms triggers for this long, or for this multiple of the cluster's start.
const ARMING: f64 = 10.0;
const OVERHEAD_FACTOR: f64 = 3.0;
const MAX_FAULTS: usize = 64;
/// A repetition waits for up to this many calls. This share of the instant disruptions also hits the next calls, which are often retries.
const MAX_NTH: u32 = 4;
const RETRIES: (f64, u32) = (0.4, 3);

impl Sweep {
    fn victim(&self) -> Option<&str> {
        self.scope.victim.as_ref()?.single_name()
    }

    /// Whether the claim allows this pair in this sweep.
    fn allows(&self, profile: &Profile, pair: (&Call, Disruption)) -> bool {
        self.schedule.kinds.contains(pair.1.spec().kind)
            && profile.watched_calls(pair, self.victim()).is_some()
    }

    /// The faults that are to cause a pair's call, if waiting for the load to cause it has failed.
    fn provocation<'a>(&self, profile: &Profile, pair: &CallPair<'a>) -> Option<&'a Stimulus> {
        let stimuli = &pair.entry.stimuli;
        if pair.history.misses == 0 || stimuli.iter().any(|stimulus| stimulus.is_recurring) {
            return None;
        }
        stimuli.iter().find(|stimulus| {
            let mut at_calls = (stimulus.faults.iter()).filter_map(|fault| fault.at_call.as_ref());
            !stimulus.faults.is_empty()
                && self.can_repeat(stimulus)
                && at_calls.all(|(call, disruption)| self.allows(profile, (call, *disruption)))
        })
    }

    /// Arms a disruption at a call, from `at` on.
    fn arm(
        &mut self,
        profile: &Profile,
        (call, disruption): (&Call, Disruption),
        (at, lasts): (f64, f64),
        is_varied: bool,
        stimulus: Stimulus,
    ) {
        let pattern = profile.watched_calls((call, disruption), self.victim());
        let cause = Cause::Call(disruption.stage(), pattern.expect("the sweep allows it"));
        let (mut when, schedule) = (When::new(cause).armed_at(at), &mut self.schedule);
        let mut times = 1;
        if disruption == Disruption::RepeatedLoss {
            times = REPEATED_LOSSES;
        } else if is_varied {
            when.nth = schedule.rng.random_range(1..=MAX_NTH);
            if lasts == 0.0 && schedule.chance(RETRIES.0) {
                (when.nth, times) = (1, RETRIES.1);
            }
        }
        let fault = disruption.fault(is_varied && schedule.chance(0.5));
        schedule.add_triggered(when, times, lasts, fault);
        schedule.mark_last(Aim {
            event: Event::Call(call.clone()),
            kind: disruption.spec().kind,
            disruption: Some(disruption),
            stimulus,
        });
    }

    /// Arms a pair, repeats its provocation, and advances the time to the next pair's. Returns the time by which its fault should have ended.
    fn add_pair(&mut self, profile: &Profile, pair: &CallPair) -> f64 {
        let (spec, now) = (pair.disruption.spec(), self.now);
        let is_varied = pair.history.firings > 0;
        let lasts = if is_varied && spec.seconds > 0.0 {
            let (low, high) = spec.varied_seconds;
            (self.schedule).between(low, high.min(profile.longest_outage()).max(low))
        } else {
            spec.seconds
        };
        let stimulus = self.provocation(profile, pair).cloned().unwrap_or_default();
        let own = (pair.call, pair.disruption);
        self.arm(profile, own, (now, lasts), is_varied, stimulus.clone());
        let mut timed = stimulus.clone();
        for fault in timed.faults.extract_if(.., |fault| fault.at_call.is_some()) {
            let (call, disruption) = fault.at_call.expect("it was selected for that");
            let time = (now + fault.at, fault.lasts);
            self.arm(
                profile,
                (&call, disruption),
                time,
                false,
                Stimulus::default(),
            );
        }
        self.repeat(&timed);
        let restart = self.schedule.restart;
        let absence = match pair.disruption {
            Disruption::Kill => lasts + restart,
            Disruption::RepeatedLoss => SERIES_LENGTH,
            _ => lasts,
        };
        let misses = f64::from(pair.history.misses.min(MAX_MISSES));
        let share = match spec.batch {
            Batch::Process | Batch::Series => 1.0,
            // The load may have too few sessions for faults that overlap.
            _ => ((1.0 + 2.0 * misses) / OVERLAP).min(1.0),
        };
        let begin = now + stimulus.span(restart).max(stimulus.delay.min(ARMING));
        self.now = begin + absence * share + SPACING + misses * MISS_SPACING;
        let length = if spec.batch == Batch::Series && pair.history.misses > 0 {
            SLOW_SERIES_LENGTH.min(profile.sweep_limit())
        } else {
            absence
        };
        self.now.max(begin + length)
    }
}

impl Explorer {
    /// A sweep of the pairs whose turn it is; `None` if no call is known.
    pub(in crate::explore) fn call_sweep(&self, name: String, limits: &Limits) -> Option<Trial> {
        let mut pairs = self.call_pairs();
        pairs.retain(|pair| {
            let kind = pair.disruption.spec().kind;
            self.profile.uses(kind) && !limits.withheld.contains(kind)
        });
        self.call_trial(name, Purpose::Search(CALLS), &pairs, limits)
    }

    /// Whether a pair still waits for its first try.
    pub(in crate::explore) fn has_due_calls(&self) -> bool {
        self.call_pairs().first().is_some_and(|pair| pair.is_due)
    }

    /// One run for each unclaimed kind that some call can get.
    pub(in crate::explore) fn unclaimed_call_trials(&self) -> Vec<Trial> {
        let unclaimed = CALL_KINDS.into_iter().filter(|kind| {
            let coverage = self.report.kinds.get(kind.name);
            coverage.is_some_and(|coverage| coverage.status == KindStatus::Unclaimed)
        });
        let trials = unclaimed.filter_map(|kind| {
            let mut pairs = self.call_pairs_of(kind);
            for pair in &mut pairs {
                (pair.history, pair.is_due) = (Default::default(), true);
            }
            let (name, purpose) = (format!("only-{kind}"), Purpose::Alone(kind));
            let mut trial = self.call_trial(name, purpose, &pairs, &Limits::default())?;
            // The ledger has only claimed pairs.
            (trial.candidate.faults.iter_mut()).for_each(|fault| fault.aim = None);
            Some(trial)
        });
        trials.collect()
    }

    /// The run of the first pair, and of as many of the following as suit it and fit.
    fn call_trial(
        &self,
        name: String,
        purpose: Purpose,
        pairs: &[CallPair],
        limits: &Limits,
    ) -> Option<Trial> {
        let (profile, first) = (&self.profile, pairs.first()?);
        let mut sweep = profile.empty_call_sweep(&name, first, limits);
        let has_call = |pair: &CallPair, workload: &str| pair.entry.workloads.contains(workload);
        let mut workloads = profile.workloads.iter();
        let workload = workloads.find(|model| has_call(first, model.as_str()));
        let class = |sweep: &Sweep, pair: &CallPair| {
            let is_provoked = sweep.provocation(profile, pair).is_some();
            (pair.disruption.spec().batch, pair.is_due, is_provoked)
        };
        let first_class = class(&sweep, first);
        let overhead = profile.timing.overhead.as_secs_f64();
        let end =
            START_MARGIN + (ARMING.max(OVERHEAD_FACTOR * overhead)).min(profile.sweep_limit());
        let mut healed: f64 = 0.0;
        for pair in pairs {
            if sweep.now >= end || sweep.schedule.len() >= MAX_FAULTS {
                break;
            }
            if class(&sweep, pair) == first_class
                && sweep.allows(profile, (pair.call, pair.disruption))
                && workload.is_none_or(|model| has_call(pair, model.as_str()))
            {
                healed = healed.max(sweep.add_pair(profile, pair));
            }
        }
        sweep.schedule.end = healed;
        let workload = *workload.unwrap_or(&profile.workloads[0]);
        profile.application_trial(name, purpose, sweep.schedule, workload)
    }
}

impl Profile {
    /// A sweep whose pace is one second. Under `spare: majority`, its victim suits the first pair.
    fn empty_call_sweep(&self, name: &str, first: &CallPair, limits: &Limits) -> Sweep {
        let mut sweep = self.empty_sweep(name, self.sizes[0], limits, false);
        let schedule = &mut sweep.schedule;
        let restart = self.timing.usual_restart().as_secs_f64();
        schedule.restart = if restart > 0.0 {
            restart
        } else {
            ASSUMED_RESTART
        };
        (schedule.pace, sweep.now) = (1.0, START_MARGIN);
        schedule.kinds.extend(&self.call_kinds);
        schedule.kinds.insert(first.disruption.spec().kind);
        if self.subject.spares_majority() {
            let mut victims = self.possible_victims();
            let pair = (first.call, first.disruption);
            victims.retain(|victim| self.watched_calls(pair, Some(victim)).is_some());
            let victim = victims.choose(&mut schedule.rng);
            sweep.scope.victim = victim.map(|victim| NodeSelector::node(victim));
            sweep.actions.clear();
        }
        sweep
    }
}
