//! Lowers loads: many sessions in one process, and their operations.

use super::kafka::kafka_options;
use super::system_choice::SystemChoice;
use super::watch::watch_options;
use super::workload::read_work;
use crate::plan::raw::{RawBurst, RawEntry, RawLoad, RawMix, RawTraffic};
use crate::plan::reader::Reader;
use crate::plan::{Arrivals, Burst, Load, Mix};
use crate::units;
use crate::workload::KafkaOptions;
use crate::workload::watch::WatchOptions;

/// Maximum number of sessions in one process.
const MAX_CLIENTS: u64 = 10_000;

/// Maximum number of operations in one burst.
const MAX_BURST: u64 = 100_000;

pub(super) fn read_load(
    reader: &mut Reader,
    entry: RawEntry,
    item: &RawTraffic,
    choice: &SystemChoice,
) -> Option<Load> {
    let raw = RawLoad::read(entry.value, &mut reader.errors)?;
    let clients = match raw.clients {
        Some(clients) => reader.whole_number(clients, 1, MAX_CLIENTS),
        None if raw.is_meant("clients") => None,
        None => {
            let help = "set the number of concurrent clients: load: {clients: 8}";
            reader.error(entry.key.span, "`clients` is missing in `load`", help);
            None
        }
    };
    let rate = raw.rate.map(|rate| reader.parse_scalar(rate, units::rate));
    let arrivals = read_arrivals(reader, &raw);
    let burst = raw.burst.map(|burst| read_burst(reader, burst));
    // By default, the values of operations are not padded.
    let (mut mix, mut kafka) = (Some(Mix::default()), Some(KafkaOptions::default()));
    let mut watch = Some(WatchOptions::default());
    let (work, default_bytes) = if choice.supports("workload") {
        let work = read_work(reader, raw.keys, raw.mix, choice);
        watch = watch_options(reader, &raw, work.as_ref(), choice);
        kafka = kafka_options(reader, &raw, work.as_ref(), choice);
        (Some(work), (0, 0))
    } else {
        mix = raw.mix.map_or(mix, |entry| read_mix(reader, entry));
        (None, (64, 64))
    };
    let bytes = raw.bytes.map_or(Some(default_bytes), |bytes| {
        let parse = if work.is_some() {
            units::value_range
        } else {
            units::byte_range
        };
        reader.parse_scalar(bytes, parse)
    });
    let Some(lasts) = item.lasts else {
        if item.is_meant("for") || raw.is_meant("for") {
            return None;
        }
        let help = "set its duration: {at: 1s, for: 10s, load: {…}}";
        reader.error(entry.key.span, "a load needs `for`", help);
        return None;
    };
    let lasts = reader.positive_duration(lasts)?;
    if let (Some(Some(burst)), Some(entry)) = (burst, raw.burst)
        && u128::from(burst.every_ms) >= lasts.as_millis()
    {
        let message = "the load ends before its first burst";
        let help =
            "the first burst comes after one `every` interval; make `every` shorter than `for`";
        reader.error(entry.value.span, message, help);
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

fn read_arrivals(reader: &mut Reader, raw: &RawLoad) -> Option<Arrivals> {
    let Some(entry) = raw.arrivals else {
        return Some(Arrivals::Steady);
    };
    if raw.rate.is_none() {
        let help =
            "`arrivals` applies only to an open-loop load: load: {rate: 50/s, arrivals: poisson}";
        reader.error(entry.key.span, "`arrivals` needs `rate`", help);
    }
    match reader.text(entry)? {
        "steady" => Some(Arrivals::Steady),
        "poisson" => Some(Arrivals::Poisson),
        other => {
            let message = format!("unknown arrival process `{other}`");
            let help = "write steady or poisson";
            reader.error(entry.value.span, message, help);
            None
        }
    }
}

fn read_burst(reader: &mut Reader, entry: RawEntry) -> Option<Burst> {
    let raw = RawBurst::read(entry.value, &mut reader.errors)?;
    let (Some(of), Some(every)) = (raw.of, raw.every) else {
        let help = "write burst: {of: 50, every: 2s}";
        reader.error(entry.value.span, "a burst needs `of` and `every`", help);
        return None;
    };
    let of = reader.whole_number(of, 1, MAX_BURST);
    let interval = reader.positive_duration(every)?;
    if interval.subsec_micros() % 1000 != 0 {
        let message = "the interval of bursts must be a whole number of milliseconds";
        reader.error(every.value.span, message, "write at least every: 1ms");
        return None;
    }
    Some(Burst {
        of: of? as u32,
        every_ms: interval.as_millis() as u64,
    })
}

fn read_mix(reader: &mut Reader, entry: RawEntry) -> Option<Mix> {
    let raw = RawMix::read(entry.value, &mut reader.errors)?;
    let mut weight = |entry: Option<RawEntry>| match entry {
        Some(entry) => reader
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
        let help = "the checks need messages: mix: {send: 70, read: 20, history: 10}";
        reader.error(entry.value.span, "this `mix` sends no messages", help);
        return None;
    }
    Some(mix)
}

/// Converts the parse result of an optional key: `None` only if it was present and invalid.
fn optional<T>(read: Option<Option<T>>) -> Option<Option<T>> {
    match read {
        None => Some(None),
        Some(value) => value.map(Some),
    }
}
