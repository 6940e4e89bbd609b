//! The loads of a candidate.

use std::time::Duration;

use super::Candidate;
use crate::explore::generate::traffic::write_operation;
use crate::explore::modes::Mode;
use paxosctl_engine::fault::search::millis;
use paxosctl_engine::units::format_duration;

const MAX_BURST: u16 = 6;
/// In seconds. No run is shorter.
const MAX_BURST_INTERVAL: f64 = 0.45;

/// Bounds on the operations of the larger bursts of a rhythm.
const RHYTHM_BURST: (f64, f64) = (4.0, 16.0);
/// The least reads per second of a rhythm or a slow recovery.
const EAGER_READ_RATE: f64 = 20.0;

/// Padded values span several sectors.
const MIN_PADDED_BYTES: u32 = 600;
pub(in crate::explore) const USUAL_PADDED_BYTES: u32 = 6000;
/// Bound on the values that the history of one run holds.
const MAX_HISTORY_BYTES: f64 = 48e6;

/// Pads the values of a run's loads up to `max_bytes`, and lowers their rates as far as the size of the history requires.
pub(in crate::explore) fn pad_values(loads: &mut [Load], max_bytes: u32, length: Duration) {
    let operations = loads.iter().map(|load| load.rate).sum::<f64>() * length.as_secs_f64();
    let share = MAX_HISTORY_BYTES / (operations * f64::from(max_bytes) / 2.0);
    for load in loads {
        load.operations.max_bytes = Some(max_bytes);
        if share < 1.0 {
            load.rate = (load.rate * share).max(2.0).round();
        }
    }
}

impl Candidate {
    /// Lets the clients that only read ask a restarted server at once.
    pub fn hasten_readers(&mut self) {
        let mut loads = self.loads.iter_mut();
        if let Some(readers) = loads.find(|load| load.operations == Operations::only("read")) {
            readers.rate = readers.rate.max(EAGER_READ_RATE);
        }
    }

    /// Lets writes arrive only at multiples of `period` seconds: a single one and a burst in turn. The clients that only read go on.
    /// The loads of a user's plan, and those of a workload without plain reads, stay as they are.
    pub fn set_rhythm(&mut self, period: f64) {
        let Some((write, main)) = write_operation(self.workload).zip(self.loads.first().cloned())
        else {
            return;
        };
        let period = (period * 1000.0).round() / 1000.0;
        self.loads
            .retain(|load| load.operations == Operations::only("read"));
        self.hasten_readers();
        let size = (main.rate * period).clamp(RHYTHM_BURST.0, RHYTHM_BURST.1);
        let single = Load {
            period: Some(period),
            ..Load::new(2, 1.0 / period, main.keys, Operations::only(write))
        };
        let bursts = Load {
            rate: size / (2.0 * period),
            period: Some(2.0 * period),
            ..main
        };
        self.loads.splice(..0, [bursts, single]);
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct Load {
    pub clients: u16,
    /// Operations per second.
    pub rate: f64,
    pub keys: Option<Keys>,
    pub operations: Operations,
    /// Whether most operations arrive in bursts.
    is_bursty: bool,
    /// The seconds between bursts, if there are no other operations.
    period: Option<f64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::explore) enum Keys {
    Uniform(i32),
    Zipf(i32),
}

/// The operations of a load. The default is that of the workload.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::explore) struct Operations {
    pub mix: Vec<(&'static str, u32)>,
    pub mode: Mode,
    pub watches: Option<u32>,
    /// The size of the largest value, if values are padded.
    pub max_bytes: Option<u32>,
}

impl Operations {
    pub fn mix(weights: &[(&'static str, u32)]) -> Operations {
        Operations {
            mix: weights.to_vec(),
            ..Operations::default()
        }
    }

    pub fn only(function: &'static str) -> Operations {
        Operations::mix(&[(function, 1)])
    }
}

impl Load {
    pub fn new(clients: u16, rate: f64, keys: Option<Keys>, operations: Operations) -> Load {
        Load {
            clients,
            rate,
            keys,
            operations,
            is_bursty: false,
            period: None,
        }
    }

    /// Operations then overlap, and are batched or pipelined, even at a low rate.
    pub fn gather_bursts(&mut self) {
        self.is_bursty = true;
    }

    /// An item of `traffic`.
    pub(super) fn yaml(&self, at: Duration, length: Duration) -> String {
        let steady = if self.is_bursty {
            (self.rate / 4.0).ceil()
        } else {
            self.rate
        };
        let mut entries = format!("clients: {}, rate: {steady}/s", self.clients);
        if let Some(period) = self.period {
            let size = (self.rate * period).round().max(1.0);
            entries = format!(
                "clients: {}, burst: {{of: {size}, every: {}}}",
                self.clients,
                format_duration(millis(period))
            );
        } else if steady < self.rate {
            let size = self.clients.min(MAX_BURST).min(self.rate as u16 / 3 + 2);
            let interval = (f64::from(size) / (self.rate - steady)).min(MAX_BURST_INTERVAL);
            entries += &format!(
                ", burst: {{of: {size}, every: {}}}",
                format_duration(millis(interval))
            );
        }
        entries.extend(self.keys.map(|keys| match keys {
            Keys::Uniform(count) => format!(", keys: {count}"),
            Keys::Zipf(count) => format!(", keys: {{count: {count}, zipf: 0.9}}"),
        }));
        let mix = self
            .operations
            .mix
            .iter()
            .map(|(name, weight)| format!("{name}: {weight}"));
        let mix = Vec::from_iter(mix).join(", ");
        entries.extend((!mix.is_empty()).then(|| format!(", mix: {{{mix}}}")));
        entries.extend(self.operations.watches.map(|it| format!(", watches: {it}")));
        entries.extend(
            self.operations
                .max_bytes
                .map(|max| format!(", bytes: {}..{max}", MIN_PADDED_BYTES.min(max))),
        );
        entries += match self.operations.mode {
            Mode::Plain | Mode::Deletes | Mode::Removals => "",
            Mode::Transactions => ", aborts: 25%",
            Mode::Groups => ", consumers: subscribe",
            Mode::Progress => ", progress: true",
        };
        format!(
            "  - {{at: {}ms, for: {}, load: {{{entries}}}}}\n",
            at.as_millis(),
            format_duration(millis(length.as_secs_f64()))
        )
    }
}
