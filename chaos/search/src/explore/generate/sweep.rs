//! Generates *sweeps*: runs that inject one fault kind at many events. The first pair in the queue decides the kind and the load.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::epilogue::Epilogue;
use super::episodes::{Backlog, Sweep};
use super::fresh::{Limits, SATURATED_LENGTH};
use super::strategies::Background;
use super::traffic::Volume;
use crate::explore::Explorer;
use crate::explore::corpus::event::{Event, KINDS_AT_FUNCTIONS};
use crate::explore::corpus::ledger::Entry;
use crate::explore::corpus::order::{Selection, Waiting};
use crate::explore::corpus::stimulus::Stimulus;
use crate::explore::kinds::{is_destructive, restarts};
use crate::explore::modes::Mode;
use crate::explore::profile::Profile;
use crate::explore::subject::weight;
use crate::explore::trial::Trial;
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::step::STEP;
use paxosctl_engine::workload::Model;

/// The names of the strategies.
const EVENTS: &str = "events";
pub(in crate::explore) const REQUEST_PATH: &str = "failpoints";
const RECOVERY: &str = "failpoints after faults";

/// The share of the sweeps that repeat pairs.
const REPETITION_SHARE: f64 = 0.2;
/// The weight of the stalls during which an action runs, beside those that the fault kinds declare for failpoints.
const ACTION_WEIGHT: u32 = 80;
/// The share of the stalls alone that go to the functions that only faults and actions lead to.
const RECOVERY_SHARE: f64 = 0.3;
/// The share of the runs at failpoints that take them by rarity: with stalls, and with crashes, of which a run affords far fewer.
const RARITY_SHARES: [f64; 2] = [0.75, 0.25];
/// The least length of a sweep: in paces, in seconds, and as a multiple of the cluster's start, in real time and in a simulation. There
/// the start is known only in processor time, of which a virtual second may need more than one.
const MIN_PACES: f64 = 12.0;
const MIN_SECONDS: f64 = 12.0;
const OVERHEAD_FACTORS: [f64; 2] = [8.0, 3.0];
/// An event is rare if at most one in this many runs had it. It may then depend on their load.
const RARE_ONE_IN: u64 = 4;

impl Profile {
    pub(in crate::explore) fn allows_failpoints(&self) -> bool {
        self.subject.is_simulated && self.subject.is_observable() && !self.kinds.is_empty()
    }

    fn sweep_size(&self, is_varied: bool, rng: &mut ChaCha8Rng) -> Option<u16> {
        let sizes = Vec::from_iter(
            self.sizes
                .iter()
                .filter(|size| !self.kinds_at(**size).is_empty()),
        );
        let weight = |size: &&u16| {
            if **size == self.sizes[0] {
                6
            } else {
                u32::from(is_varied)
            }
        };
        sizes.choose_weighted(rng, weight).ok().map(|size| **size)
    }

    /// A workload that is likely to cause the pair's event. With `is_strict`, it has done so before if possible.
    pub(super) fn sweep_workload(
        &self,
        pair: &Waiting,
        is_strict: bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<(Model, Mode)> {
        let workloads = self.workloads_with_modes();
        let drawn = workloads.choose_weighted(rng, |(model, mode)| {
            let has_event = pair.entry.workloads.contains(&mode.label(*model));
            let unproven = if is_strict { 1e-6 } else { 0.5 };
            f64::from(weight(*model)) * if has_event { 1.0 } else { unproven }
        });
        drawn.ok().copied()
    }

    /// The seconds for which a sweep begins new episodes.
    pub(super) fn sweep_length(&self, pace: f64, volume: Volume) -> f64 {
        let start = OVERHEAD_FACTORS[usize::from(self.subject.is_simulated)]
            * self.timing.overhead.as_secs_f64();
        let seconds = (MIN_PACES * pace)
            .max(MIN_SECONDS)
            .max(start)
            .min(self.sweep_limit());
        if volume == Volume::Saturating {
            seconds.min(SATURATED_LENGTH.1)
        } else {
            seconds
        }
    }
}

impl Sweep {
    /// The stimuli of an event that this sweep can repeat, the best first. A kind that destroys data allows no other fault.
    fn stimuli<'a>(
        &self,
        entry: &'a Entry,
        is_alone: bool,
        limits: &Limits,
    ) -> impl Iterator<Item = &'a Stimulus> {
        entry.stimuli.iter().filter(move |stimulus| {
            let needs_saturation = stimulus.volume == Volume::Saturating && limits.no_saturation;
            stimulus.faults.is_empty()
                || (!is_alone && !needs_saturation && self.can_repeat(stimulus))
        })
    }

    /// The stimulus of a pair's next try. Successive tries take the best stimulus of each context in turn, except that a function
    /// is the same code in every context.
    fn stimulus<'a>(
        &self,
        pair: &Waiting<'a>,
        is_alone: bool,
        limits: &Limits,
    ) -> Option<&'a Stimulus> {
        let mut best: Vec<&Stimulus> = Vec::new();
        for stimulus in self.stimuli(pair.entry, is_alone, limits) {
            let is_new = (best.iter()).all(|known| known.context() != stimulus.context());
            if best.is_empty() || (is_new && stimulus.misses == 0 && !pair.event.is_failpoint()) {
                best.push(stimulus);
            }
        }
        Some(best[(pair.firings() as usize).checked_rem(best.len())?])
    }

    /// Adds the faults that widen the windows of races, and those that expose damage.
    fn add_surroundings(&mut self, kind: &FaultKind, at_failpoints: bool) {
        if !at_failpoints {
            let background = self.schedule.pick(&[
                (Background::None, 4),
                (Background::PeerLatency, 5),
                (Background::SlowSyncs, u32::from(self.scope.is_varied)),
            ]);
            self.schedule.background(background);
        }
        // A restart shows damage on the disk, but clears damage in memory.
        if self.scope.is_varied || (kind.default_effect().is_disk_fault() && !restarts(kind)) {
            let epilogue = self.schedule.pick(&Epilogue::WEIGHTED);
            self.schedule.epilogue(epilogue, false);
        }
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
        let size = profile.sweep_size(is_repetition && !at_failpoints, &mut rng)?;
        let mut sweep = profile.empty_sweep(&name, size, limits, false);
        let mut kind = None;
        if at_failpoints {
            let drawn = self.kind_at_failpoints(&sweep, &mut rng)?;
            if *drawn == STEP || (*drawn == PAUSE && !rng.random_bool(RECOVERY_SHARE)) {
                return self.race(name, sweep, drawn, &mut rng);
            }
            kind = Some(drawn);
        }
        let is_usable = |event: &Event, entry: &Entry| {
            let has_trigger = match event {
                Event::File(..) => profile.has_disks == Some(true),
                Event::LeaderChange => sweep.schedule.has_leader,
                // Races have the stalls under load.
                Event::Failpoint(_) => kind != Some(&PAUSE) || !entry.is_steady(),
                _ => true,
            };
            has_trigger && sweep.stimuli(entry, false, limits).next().is_some()
        };
        let mut queue = self.waiting_pairs(&sweep, (kind, is_repetition), &is_usable, &mut rng);
        if queue.is_empty() && kind == Some(&PAUSE) {
            return self.race(name, sweep, &PAUSE, &mut rng);
        }
        let first = *queue.first()?;
        let (kind, is_alone) = (first.kind, is_destructive(first.kind));
        if is_alone {
            sweep = profile.empty_sweep(&name, size, limits, true);
            queue.truncate(1);
        }
        sweep.scope.is_varied = is_repetition || at_failpoints;
        let first_stimulus = sweep.stimulus(&first, is_alone, limits)?;
        let is_steady = first_stimulus.faults.is_empty();
        let is_rare = first.entry.runs * RARE_ONE_IN <= self.corpus.ledger.runs;
        let (model, mode) = profile.sweep_workload(&first, is_rare || is_steady, &mut rng)?;
        // A race needs a second request during its stall, but a crash needs none.
        let is_stall = at_failpoints && !restarts(kind);
        let light = if is_stall { 2 } else { 10 };
        let volume = match first_stimulus.volume {
            Volume::Saturating if limits.no_saturation || !profile.can_saturate(model) => {
                Volume::Heavy
            }
            volume if is_rare && !at_failpoints => volume,
            _ => (sweep.schedule).pick(&[
                (Volume::Light, light),
                (Volume::Moderate, 6),
                (Volume::Heavy, u32::from(!limits.no_heavy_load)),
            ]),
        };
        // The request path depends on the workload.
        let label = mode.label(model);
        queue.retain(|pair| {
            pair.event == first.event || !is_steady || pair.entry.workloads.contains(&label)
        });
        let with_stimuli = queue.into_iter().filter_map(|pair| {
            let stimulus = sweep.stimulus(&pair, is_alone, limits)?;
            (stimulus.faults.is_empty() == is_steady).then_some((pair, stimulus))
        });
        let backlog = Backlog::new(kind, with_stimuli.collect());
        let end = profile.sweep_length(sweep.schedule.pace, volume) / sweep.schedule.pace;
        if is_alone {
            // There is data to destroy by then.
            sweep.now = end / 3.0;
        }
        sweep.add_episodes(backlog, end, at_failpoints && is_steady && !is_alone);
        sweep.schedule.end = sweep.now;
        if sweep.scope.victim.is_none() {
            sweep.add_surroundings(kind, at_failpoints);
        }
        if volume != Volume::Saturating {
            self.add_side_stalls(&mut sweep, &label, &mut rng);
        }
        let strategy = match (at_failpoints, is_steady) {
            (true, true) => REQUEST_PATH,
            (true, false) => RECOVERY,
            (false, _) => EVENTS,
        };
        Some(profile.sweep_trial(name, strategy, sweep, (model, mode), volume))
    }

    /// Draws the kind of a run at failpoints. [`STEP`] stands for stalls during which an action runs.
    fn kind_at_failpoints(
        &self,
        sweep: &Sweep,
        rng: &mut ChaCha8Rng,
    ) -> Option<&'static FaultKind> {
        let claimed = &sweep.schedule.kinds;
        let kinds = FaultKind::explored().into_iter();
        let mut kinds = Vec::from_iter(kinds.map(|(kind, own)| (kind, own.at_events.failpoint)));
        kinds.retain(|(kind, _)| claimed.contains(kind));
        let suits_functions = |(kind, _): &(&FaultKind, u32)| KINDS_AT_FUNCTIONS.contains(kind);
        if self.corpus.has_functions() && kinds.iter().any(suits_functions) {
            kinds.retain(suits_functions);
        }
        if claimed.contains(&PAUSE) && sweep.actions.iter().any(|action| !action.removes) {
            kinds.push((&STEP, ACTION_WEIGHT));
        }
        Some(kinds.choose_weighted(rng, |(_, weight)| *weight).ok()?.0)
    }

    /// The usable pairs: of failpoints with this kind, or else of the other events with the kind whose turn it is.
    pub(super) fn waiting_pairs(
        &self,
        sweep: &Sweep,
        (at_failpoints, is_repetition): (Option<&'static FaultKind>, bool),
        is_usable: &dyn Fn(&Event, &Entry) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Vec<Waiting<'_>> {
        let has_default_size = sweep.schedule.servers.len() == usize::from(self.profile.sizes[0]);
        let kinds = FaultKind::explored().into_iter().map(|(kind, _)| kind);
        let kinds = kinds.filter(|kind| {
            sweep.schedule.kinds.contains(kind) && (has_default_size || !is_destructive(kind))
        });
        let selection = Selection {
            kinds: at_failpoints.map_or_else(|| kinds.collect(), |kind| vec![kind]),
            at_failpoints: at_failpoints.is_some(),
            is_repetition,
            is_by_rarity: at_failpoints
                .is_some_and(|kind| rng.random_bool(RARITY_SHARES[usize::from(restarts(kind))])),
            shard: self.report.shard.unwrap_or([1, 1]),
            is_usable,
        };
        self.corpus.queue(&selection, rng)
    }
}
