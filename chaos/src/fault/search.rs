//! The part that a fault kind plays in `paxosctl explore`.
//!
//! Times are in *paces*: multiples of the failover time that a run drew.

use std::time::Duration;

use paxosctl_judge::OrderBy;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::{FaultKind, KINDS, ParamValue};

/// The way in which exploration uses a fault kind. Kinds of equal rank keep their order in [`KINDS`].
#[derive(Debug, Clone, Copy)]
pub struct SearchProfile {
    /// The kind's position in the calibration. The kinds that the search depends on most come first.
    pub calibration_rank: u8,
    /// The kind's position in weighted draws, on which the plans of a seed depend.
    pub draw_rank: u8,
    /// The kind's weight among independent faults, or among the kinds that destroy synced data if it is one of them.
    pub weight: u32,
    /// Whether an exploration cannot pass without this kind, if the system claims to survive it.
    pub is_essential: bool,
    /// Bounds on the duration of an independent fault, in paces.
    pub lasts: (f64, f64),
    /// Its weights among the faults at an event, and the bounds on its duration there.
    pub at_events: EventWeights,
    pub lasts_at_event: (f64, f64),
    /// Whether the calibration, and some faults at events, hit all servers at once.
    pub hits_all: bool,
    /// Whether the kind is left out unless it is claimed, instead of being tried once. A pass then needs a run in which it took effect.
    pub needs_claim: bool,
    /// Whether the server is restarted during the fault, which many systems would otherwise never notice.
    pub needs_restart: bool,
    /// Whether the effect of the last injection stays after its heal.
    pub outlasts_heal: bool,
    /// Draws the values of some parameters, by their keys. The others keep their defaults.
    pub parameters: fn(&mut ParameterDraw) -> Vec<(&'static str, ParamValue)>,
}

impl SearchProfile {
    /// A kind without parameters that comes last and is drawn rarely.
    pub const DEFAULT: SearchProfile = SearchProfile {
        calibration_rank: u8::MAX,
        draw_rank: u8::MAX,
        weight: 1,
        is_essential: false,
        lasts: (0.4, 3.0),
        at_events: EventWeights::new(1, 1, 1),
        lasts_at_event: (0.9, 2.5),
        hits_all: true,
        needs_claim: false,
        needs_restart: false,
        outlasts_heal: false,
        parameters: |_| Vec::new(),
    };

    /// A kind that only its name in `survives` claims. A user who names it cares about it.
    pub const OPT_IN: SearchProfile = SearchProfile {
        weight: 2,
        at_events: EventWeights::new(4, 4, 4),
        hits_all: false,
        needs_claim: true,
        ..SearchProfile::DEFAULT
    };
}

/// The weights of a fault kind at each sort of event. The kind cannot act where its weight is 0.
#[derive(Debug, Clone, Copy)]
pub struct EventWeights {
    /// At output, assertions, changes of leader and operator actions.
    pub other: u32,
    pub file: u32,
    pub failpoint: u32,
}

impl EventWeights {
    pub const fn new(other: u32, file: u32, failpoint: u32) -> EventWeights {
        EventWeights {
            other,
            file,
            failpoint,
        }
    }
}

/// The random source of a fault's parameters.
#[derive(Debug)]
pub struct ParameterDraw<'a> {
    pub rng: &'a mut ChaCha8Rng,
    /// Seconds per pace.
    pub pace: f64,
    /// A random percentage, for a fault that affects only some messages.
    pub percent: u32,
}

impl ParameterDraw<'_> {
    pub(super) fn between(&mut self, low: f64, high: f64) -> f64 {
        log_uniform(self.rng, low, high)
    }

    /// A random time between these numbers of paces, in seconds.
    pub(super) fn seconds(&mut self, low: f64, high: f64) -> f64 {
        self.between(low, high) * self.pace
    }

    /// Like [`ParameterDraw::seconds`], in whole milliseconds.
    pub(super) fn duration(&mut self, low: f64, high: f64) -> Duration {
        millis(self.seconds(low, high))
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[(T, u32)]) -> T {
        pick_by_weight(self.rng, choices)
    }
}

impl FaultKind {
    /// The kinds that exploration uses, in the order of the calibration.
    pub fn explored() -> Vec<(&'static FaultKind, SearchProfile)> {
        let kinds = KINDS.iter().filter_map(|kind| Some((*kind, kind.search?)));
        let mut kinds: Vec<_> = kinds.collect();
        kinds.order_by(|(_, profile)| profile.calibration_rank);
        kinds
    }
}

pub fn pick_by_weight<T: Clone>(rng: &mut ChaCha8Rng, choices: &[(T, u32)]) -> T {
    let picked = choices.choose_weighted(rng, |(_, weight)| *weight);
    picked.expect("some weight is positive").0.clone()
}

/// A value between the bounds whose logarithm is uniform, so that every order of magnitude is equally likely.
pub fn log_uniform(rng: &mut ChaCha8Rng, low: f64, high: f64) -> f64 {
    low * (high / low).powf(rng.random())
}

/// Rounds seconds to a positive number of whole milliseconds.
pub fn millis(seconds: f64) -> Duration {
    Duration::from_millis((seconds * 1000.0).round().max(1.0) as u64)
}
