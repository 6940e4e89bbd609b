//! Lowers loads: many sessions in one process, and their operations.

use super::Lowering;
use crate::plan::raw::{RawBurst, RawEntry, RawLoad, RawMix, RawTraffic};
use crate::plan::{Arrivals, Burst, Load, Mix};
use crate::units;
use crate::workload::KafkaOptions;
use crate::workload::watch::WatchOptions;

/// Maximum number of sessions in one process.
const MAX_CLIENTS: u64 = 10_000;

/// Maximum number of operations in one burst.
const MAX_BURST: u64 = 100_000;

impl Lowering {
    pub(super) fn load(&mut self, entry: RawEntry, item: &RawTraffic) -> Option<Load> {
        let raw = RawLoad::read(entry.value, &mut self.errors)?;
        let clients = match raw.clients {
            Some(clients) => self.whole_number(clients, 1, MAX_CLIENTS),
            None if raw.is_meant("clients") => None,
            None => {
                self.errors.error_with_help(
                    entry.key.span,
                    "`clients` is missing in `load`",
                    "set the number of concurrent clients: load: {clients: 8}",
                );
                None
            }
        };
        let rate = raw.rate.map(|rate| self.parse_scalar(rate, units::rate));
        let arrivals = self.arrivals(&raw);
        let burst = raw.burst.map(|burst| self.burst(burst));
        // By default, the values of operations are not padded.
        let (mut mix, mut kafka) = (Some(Mix::default()), Some(KafkaOptions::default()));
        let mut watch = Some(WatchOptions::default());
        let (work, default_bytes) = if self.supports("workload") {
            let work = self.work(raw.keys, raw.mix);
            watch = self.watch_options(&raw, work.as_ref());
            kafka = self.kafka_options(&raw, work.as_ref());
            (Some(work), (0, 0))
        } else {
            mix = raw.mix.map_or(mix, |entry| self.mix(entry));
            (None, (64, 64))
        };
        let bytes = raw.bytes.map_or(Some(default_bytes), |bytes| {
            let parse = if work.is_some() {
                units::value_range
            } else {
                units::byte_range
            };
            self.parse_scalar(bytes, parse)
        });
        let Some(lasts) = item.lasts else {
            if item.is_meant("for") || raw.is_meant("for") {
                return None;
            }
            self.errors.error_with_help(
                entry.key.span,
                "a load needs `for`",
                "set its duration: {at: 1s, for: 10s, load: {…}}",
            );
            return None;
        };
        let lasts = self.positive_duration(lasts)?;
        if let (Some(Some(burst)), Some(entry)) = (burst, raw.burst)
            && u128::from(burst.every_ms) >= lasts.as_millis()
        {
            self.errors.error_with_help(
                entry.value.span,
                "the load ends before its first burst",
                "the first burst comes after one `every` interval; make `every` shorter than `for`",
            );
        }
        Some(Load {
            clients: clients? as u32,
            rate: optional(rate)?,
            arrivals: arrivals?,
            burst: optional(burst)?,
            mix: mix?,
            work: optional(work)?,
            kafka: kafka?,
            watch: watch?,
            bytes: bytes?,
            lasts,
            seed: 0,
        })
    }

    fn arrivals(&mut self, raw: &RawLoad) -> Option<Arrivals> {
        let Some(entry) = raw.arrivals else {
            return Some(Arrivals::Steady);
        };
        if raw.rate.is_none() {
            self.errors.error_with_help(
                entry.key.span,
                "`arrivals` needs `rate`",
                "`arrivals` applies only to an open-loop load: load: {rate: 50/s, arrivals: poisson}",
            );
        }
        match self.text(entry)? {
            "steady" => Some(Arrivals::Steady),
            "poisson" => Some(Arrivals::Poisson),
            other => {
                self.errors.error_with_help(
                    entry.value.span,
                    format!("unknown arrival process `{other}`"),
                    "write steady or poisson",
                );
                None
            }
        }
    }

    fn burst(&mut self, entry: RawEntry) -> Option<Burst> {
        let raw = RawBurst::read(entry.value, &mut self.errors)?;
        let (Some(of), Some(every)) = (raw.of, raw.every) else {
            self.errors.error_with_help(
                entry.value.span,
                "a burst needs `of` and `every`",
                "write burst: {of: 50, every: 2s}",
            );
            return None;
        };
        let of = self.whole_number(of, 1, MAX_BURST);
        let interval = self.positive_duration(every)?;
        if interval.subsec_micros() % 1000 != 0 {
            let message = "the interval of bursts must be a whole number of milliseconds";
            self.errors
                .error_with_help(every.value.span, message, "write at least every: 1ms");
            return None;
        }
        Some(Burst {
            of: of? as u32,
            every_ms: interval.as_millis() as u64,
        })
    }

    fn mix(&mut self, entry: RawEntry) -> Option<Mix> {
        let raw = RawMix::read(entry.value, &mut self.errors)?;
        let mut weight = |entry: Option<RawEntry>| match entry {
            Some(entry) => self
                .whole_number(entry, 0, 1000)
                .map(|weight| weight as u32),
            None => Some(0),
        };
        let weights = [raw.send, raw.read, raw.history, raw.leave].map(&mut weight);
        let [send, read, history, leave] = weights;
        let mix = Mix {
            send: send?,
            read: read?,
            history: history?,
            leave: leave?,
        };
        if mix.send == 0 {
            self.errors.error_with_help(
                entry.value.span,
                "this `mix` sends no messages",
                "the checks need messages: mix: {send: 70, read: 20, history: 10}",
            );
            return None;
        }
        Some(mix)
    }
}

/// Converts the parse result of an optional key: `None` only if it was present and invalid.
fn optional<T>(read: Option<Option<T>>) -> Option<Option<T>> {
    match read {
        None => Some(None),
        Some(value) => value.map(Some),
    }
}
