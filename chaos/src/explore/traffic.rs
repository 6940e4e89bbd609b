//! The loads of generated plans.
//!
//! A request to an unreachable leader blocks its session until it times out, which usually takes longer than the
//! failover. One fast load would therefore be silent just when a deposed leader or its successor can be caught out. So
//! there are three: the main load, readers, and a load that is too slow to run out of sessions.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::subject::{Subject, is_sharded};
use crate::fault::search::{log_uniform, millis};
use crate::system::{Claim, Description, ProtocolSpec};
use crate::workload::Model;

/// Bound on the writes of one run. Every read of a set or a log returns all of them.
pub(super) const MAX_WRITES: f64 = 3000.0;
/// The slow load has sessions left if requests block for less than this.
const BLOCKED_SECONDS: f64 = 2.0;

/// The intensity of a run's traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Intensity {
    /// So few writes that logs are often equally long, which lets any server win an election.
    Sparse,
    Moderate,
    /// Enough writes for snapshots and log compaction.
    Heavy,
    /// A low rate, with more sessions that outlast a server's absence.
    Patient,
    /// As many writes as the system accepts, up to this number.
    Saturating(u64),
}

/// An item of `traffic`. `more` are further entries of the load, each after a comma.
fn load(length: f64, clients: u16, rate: f64, more: &str) -> String {
    let length = millis(length);
    format!("  - {{at: 0s, for: {length}, load: {{clients: {clients}, rate: {rate}/s{more}}}}}\n")
}

/// The unconditional write of a workload that also has plain reads.
fn write_operation(workload: Model) -> Option<&'static str> {
    match workload {
        Model::Register => Some("write"),
        Model::Counter | Model::Set => Some("add"),
        Model::Log => Some("append"),
        _ => None,
    }
}

/// The rate and options of a load that only polls, and so keeps its streams busy while writes block. `options` select
/// the mode.
fn watchers(intensity: Intensity, options: &str, rng: &mut ChaCha8Rng) -> (f64, String) {
    let (rate, watches) = match (intensity, rng.random_bool(0.5)) {
        // Slow consumers of many watches fill the server's buffers.
        (Intensity::Heavy, true) => (4.0, ", watches: 48"),
        _ => (40.0, ""),
    };
    (rate, format!(", mix: {{poll: 1}}{watches}{options}"))
}

impl Subject {
    /// The `traffic` section for `length` seconds; empty if the user's plan has loads. `options` are
    /// further entries of the main load.
    pub(super) fn traffic(
        &self,
        workload: Model,
        options: &str,
        servers: u16,
        intensity: Intensity,
        length: f64,
        rng: &mut ChaCha8Rng,
    ) -> String {
        if !self.base.traffic.is_empty() {
            return String::new();
        }
        let rate = match intensity {
            Intensity::Sparse => log_uniform(rng, 6.0, 25.0),
            Intensity::Saturating(writes) => {
                return self.saturating_traffic(workload, options, servers, writes, length, rng);
            }
            Intensity::Moderate | Intensity::Patient => log_uniform(rng, 50.0, 120.0),
            Intensity::Heavy => log_uniform(rng, 150.0, 350.0),
        };
        // A slow system has long runs, and long windows for stale reads.
        let scale = (10.0 / length).min(1.0);
        // An order of faults needs only a few operations between its steps, and lighter runs leave room for more jobs.
        let share = if intensity == Intensity::Patient {
            scale
        } else {
            1.0
        };
        let rate = (rate * share).min(MAX_WRITES / length).max(2.0).round();
        let item = |clients: u16, rate: f64, more: &str| load(length, clients, rate, more);
        let sessions = self.sessions(workload).map(|each| each * servers.min(5));
        let mut text = "traffic:\n".to_owned();
        if !self.is_observable() {
            return text + &item(sessions[0], rate, options);
        }
        let keys = self.keys(workload, servers, rng);
        text += &item(sessions[0], rate, &format!("{keys}{options}"));
        if workload == Model::Watch {
            let (rate, options) = watchers(intensity, options, rng);
            return text + &item(sessions[1], rate, &options);
        }
        let Some(write) = write_operation(workload) else {
            return text;
        };
        let read_rate = match workload {
            Model::Set | Model::Log => log_uniform(rng, 15.0, 50.0).min(3000.0 / rate),
            _ => log_uniform(rng, 40.0, 120.0),
        };
        let read_rate = (read_rate * scale * share).max(2.0).round();
        text += &item(sessions[1], read_rate, &format!("{keys}, mix: {{read: 1}}"));
        if sessions[2] == 0 || intensity == Intensity::Sparse {
            return text;
        }
        // A read is only seen to be stale if its key was written during the absence.
        let keys = match (intensity, workload) {
            (Intensity::Patient, Model::Register) => ", keys: 3",
            _ => &keys,
        };
        let slow = |sessions: u16, mix: &str| {
            let rate = (f64::from(sessions) / BLOCKED_SECONDS * scale).max(2.0);
            item(sessions, rate.round(), &format!("{keys}, mix: {{{mix}}}"))
        };
        match (intensity, self.spare_sessions(2)) {
            (Intensity::Patient, factor @ 2..) => {
                text + &slow(sessions[2] * factor, "read: 1")
                    + &slow(sessions[2], &format!("{write}: 1"))
            }
            _ => text + &slow(sessions[2], &format!("read: 1, {write}: 2")),
        }
    }

    /// Whether a run of this workload can have a saturating load. The throughput of a lock is bound by its hold time.
    pub(super) fn can_saturate(&self, workload: Model) -> bool {
        self.base.traffic.is_empty() && self.is_observable() && workload != Model::Mutex
    }

    /// A load that is a closed loop unless the system could take more than `writes`, and a slow reader.
    fn saturating_traffic(
        &self,
        workload: Model,
        options: &str,
        servers: u16,
        writes: u64,
        length: f64,
        rng: &mut ChaCha8Rng,
    ) -> String {
        let keys = match workload {
            // An overwrite hides a lost write, and concurrent writes to one key are costly to check.
            Model::Register => ", keys: 2000".to_owned(),
            _ => self.keys(workload, servers, rng),
        };
        let write = write_operation(workload);
        let [main, readers, slow] = self.sessions(workload).map(|each| each * servers.min(3));
        let (sessions, writes, mix) = match write {
            Some(write) if slow > 0 => (
                (main + slow) * self.spare_sessions(3),
                writes,
                format!(", mix: {{{write}: 1}}"),
            ),
            Some(write) => (
                (main + readers) * 2,
                writes,
                format!(", mix: {{{write}: 1}}"),
            ),
            // Transactions conflict, and a queue is drained one element at a time.
            None => (main + readers, writes / 4, options.to_owned()),
        };
        let rate = (writes as f64 / length).ceil();
        let mut text = format!(
            "traffic:\n{}",
            load(length, sessions, rate, &format!("{keys}{mix}"))
        );
        if workload == Model::Watch {
            let (rate, options) = watchers(Intensity::Heavy, options, rng);
            text += &load(length, readers, rate, &options);
        } else if write.is_some() {
            let rate = if matches!(workload, Model::Set | Model::Log) {
                0.5
            } else {
                100.0
            };
            text += &load(
                length,
                servers.min(5),
                rate,
                &format!("{keys}, mix: {{read: 1}}"),
            );
        }
        text
    }

    /// `factor` if the sessions can be multiplied by it, or else 1. SQL servers allow only about 100 connections.
    fn spare_sessions(&self, factor: u16) -> u16 {
        let description = self.base.system.description();
        let protocol = description.and_then(|known| ProtocolSpec::from_command(&known.client));
        match protocol.map(|protocol| protocol.name) {
            None | Some("postgres" | "mariadb") => 1,
            Some(_) => factor,
        }
    }

    /// The sessions per server of the main load, the readers and the slow load.
    fn sessions(&self, workload: Model) -> [u16; 3] {
        let description = self.base.system.description();
        let is_built_in = |known: &Description| ProtocolSpec::from_command(&known.client).is_some();
        // These sessions each need a client process or a connection of their own.
        let is_costly = matches!(workload, Model::Mutex | Model::Stream | Model::Watch)
            || matches!(Claim::for_plan(&self.base), Claim::Ordered(_));
        match description {
            _ if is_costly => [2, 1, 0],
            // A user's client may serve only one session per process.
            Some(known) if !is_built_in(known) => [3, 2, 4],
            _ => [6, 5, 12],
        }
    }

    /// The `keys` entry of the loads, with a leading comma; empty for the default.
    fn keys(&self, workload: Model, servers: u16, rng: &mut ChaCha8Rng) -> String {
        let is_sharded = is_sharded(&self.base, servers);
        let keys = match workload {
            // Few keys reveal stale reads, and many keys lost writes. A skewed distribution has both.
            Model::Register if rng.random_ratio(3, 4) => {
                format!("{{count: {}, zipf: 0.9}}", rng.random_range(60..200))
            }
            Model::Register | Model::ListAppend | Model::RwRegister => {
                rng.random_range(6..16).to_string()
            }
            // One set or log would be on one shard.
            Model::Set | Model::Log | Model::Queue if is_sharded => "12".to_owned(),
            _ => return String::new(),
        };
        format!(", keys: {keys}")
    }
}
