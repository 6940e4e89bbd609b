//! The loads of generated plans.
//!
//! A request to an unreachable leader blocks its session until it times out, which usually takes longer than the
//! failover. One fast load would therefore be silent just when a deposed leader or its successor can be caught out. So
//! there are three: the main load, readers, and a load that is too slow to run out of sessions.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::explore::candidate::Candidate;
use crate::explore::candidate::fault::PlannedFault;
use crate::explore::candidate::load::{Keys, Load, Operations};
use crate::explore::modes::Mode;
use crate::explore::profile::Profile;
use crate::explore::subject::is_sharded;
use paxosctl_engine::fault::search::log_uniform;
use paxosctl_engine::fault::stall::STALL;
use paxosctl_engine::system::{Claim, Description, ProtocolSpec};
use paxosctl_engine::workload::{Model, ModelExt, OpKind, Readback, SessionState};

/// Bound on the writes of one run. Every read of a set or a log returns all of them.
pub(in crate::explore) const MAX_WRITES: f64 = 3000.0;
/// The slow load has sessions left if requests block for less than this.
const BLOCKED_SECONDS: f64 = 2.0;
/// A load that is cut to its budget keeps this many operations in each pace.
const MIN_PER_PACE: f64 = 3.0;

/// An execution of a command starts processes, and counts as this many requests of a client.
const COMMAND_COST: f64 = 6.0;
/// The concurrent executions of a load of commands: in most runs, and in those with patient traffic.
const COMMAND_SESSIONS: [u16; 2] = [4, 8];

/// The number of writes in a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::explore) enum Volume {
    /// So few writes that logs are often equally long, which lets any server win an election.
    Sparse,
    Light,
    #[default]
    Moderate,
    /// Enough writes for snapshots and log compaction.
    Heavy,
    /// As many writes as the system accepts, up to the profile's limit.
    Saturating,
}

#[derive(Debug, Clone, Copy)]
pub(in crate::explore) struct Traffic {
    pub volume: Volume,
    /// Whether more sessions outlast a server's absence, on few keys.
    pub is_patient: bool,
}

impl Volume {
    /// The operations that a run affords for each fault; `None` if its purpose is the volume itself.
    fn operations_per_fault(self) -> Option<f64> {
        match self {
            Volume::Sparse => Some(12.0),
            Volume::Light => Some(24.0),
            Volume::Moderate => Some(60.0),
            Volume::Heavy | Volume::Saturating => None,
        }
    }
}

impl Candidate {
    /// Lowers the rates to what the faults need. A request costs about a twentieth of a restart, and most find nothing.
    ///
    /// Sessions that the lower rates leave idle go too, and so does the slow load once the main load is as slow.
    pub(super) fn budget_traffic(&mut self, is_patient: bool) {
        let faults = self
            .faults
            .iter()
            .filter(|fault| fault.aim.is_some() || *fault.spec.kind != STALL);
        let firings: u32 = faults.map(PlannedFault::firings).sum();
        let Some(each) = self.volume.operations_per_fault().filter(|_| firings > 0) else {
            return;
        };
        let rate = |loads: &[Load]| loads.iter().map(|load| load.rate).sum::<f64>();
        let budget = each * f64::from(firings) / self.length.as_secs_f64();
        if self.workload.spec().runs_commands || budget >= rate(&self.loads) {
            return;
        }
        let main = &self.loads[0];
        if !is_patient
            && main.rate * budget / rate(&self.loads) * BLOCKED_SECONDS <= f64::from(main.clients)
        {
            self.loads.truncate(2);
        }
        let share = (budget / rate(&self.loads)).min(1.0);
        // Each fault must follow a write that the one before it has not seen.
        let least = (MIN_PER_PACE / self.pace).max(2.0);
        for load in &mut self.loads {
            load.rate = (load.rate * share).max(least.min(load.rate)).round();
            let busy = (load.rate * BLOCKED_SECONDS * 1.5 / f64::from(self.servers)).ceil();
            load.clients = load.clients.min((busy as u16).max(2) * self.servers);
        }
    }
}

/// The unconditional write of a workload that also has plain reads.
pub(in crate::explore) fn write_operation(workload: Model) -> Option<&'static str> {
    workload.spec().search.plain_write.map(OpKind::as_str)
}

/// A load that only polls, and so keeps its streams busy while writes block.
fn watchers(clients: u16, volume: Volume, mode: Mode, rng: &mut ChaCha8Rng) -> Load {
    let (rate, watches) = match (volume, rng.random_bool(0.5)) {
        // Slow consumers of many watches fill the server's buffers.
        (Volume::Heavy, true) => (4.0, Some(48)),
        (Volume::Sparse | Volume::Light, _) => (12.0, None),
        _ => (40.0, None),
    };
    Load::new(
        clients,
        rate,
        None,
        Operations {
            watches,
            mode,
            ..Operations::only("poll")
        },
    )
}

impl Profile {
    /// The loads for `length` seconds; none if the user's plan has loads. `operations` are those of the main load.
    pub(in crate::explore) fn traffic(
        &self,
        workload: Model,
        operations: &Operations,
        servers: u16,
        Traffic { volume, is_patient }: Traffic,
        length: f64,
        rng: &mut ChaCha8Rng,
    ) -> Vec<Load> {
        if !self.subject.base.traffic.is_empty() {
            return Vec::new();
        }
        let rate = match volume {
            Volume::Sparse => log_uniform(rng, 4.0, 12.0),
            Volume::Saturating => {
                return self.saturating_traffic(
                    workload,
                    operations,
                    servers,
                    self.write_limit.current,
                    length,
                    rng,
                );
            }
            Volume::Light => log_uniform(rng, 12.0, 35.0),
            Volume::Moderate => log_uniform(rng, 50.0, 120.0),
            Volume::Heavy => log_uniform(rng, 150.0, 350.0),
        };
        if workload.spec().runs_commands {
            let rate = (rate / COMMAND_COST).max(3.0).round();
            let sessions = COMMAND_SESSIONS[usize::from(is_patient)];
            return vec![Load::new(sessions, rate, None, operations.clone())];
        }
        // A slow system has long runs, and long windows for stale reads.
        let scale = (10.0 / length).min(1.0);
        let is_light = matches!(volume, Volume::Sparse | Volume::Light);
        let share = if is_light { 0.2 } else { 0.5 };
        let rate = (rate
            * if volume == Volume::Sparse {
                scale.sqrt()
            } else {
                1.0
            })
        .min(MAX_WRITES / length)
        .max(2.0)
        .round();

        let sessions = self.sessions(workload).map(|each| each * servers.min(5));
        if !self.subject.is_observable() {
            return vec![Load::new(sessions[0], rate, None, operations.clone())];
        }
        let keys = self.keys(workload, servers, rng);
        let mut loads = vec![Load::new(sessions[0], rate, keys, operations.clone())];
        if workload.spec().session == SessionState::Watches {
            loads.push(watchers(sessions[1], volume, operations.mode, rng));
        }
        let Some(write) = write_operation(workload) else {
            return loads;
        };
        let read_rate = match workload.spec().readback {
            Readback::Collection => log_uniform(rng, 15.0, 50.0).min(3000.0 / rate),
            _ => log_uniform(rng, 40.0, 120.0),
        };
        let read_rate = (read_rate * scale * share).max(2.0).round();
        loads.push(Load::new(
            sessions[1],
            read_rate,
            keys,
            Operations::only("read"),
        ));
        if sessions[2] == 0 || (volume == Volume::Sparse && !is_patient) {
            return loads;
        }
        // A read is only seen to be stale if its key was written during the absence.
        let keys = match (is_patient, workload.spec().readback) {
            (true, Readback::Key) => Some(Keys::Uniform(3)),
            _ => keys,
        };
        let slow = |sessions: u16, operations| {
            let rate = (f64::from(sessions) / BLOCKED_SECONDS * scale * share.sqrt()).max(2.0);
            Load::new(sessions, rate.round(), keys, operations)
        };
        match (is_patient, self.spare_sessions(2)) {
            (true, factor @ 2..) => {
                loads.extend([
                    slow(sessions[2] * factor, Operations::only("read")),
                    slow(sessions[2], Operations::only(write)),
                ]);
            }
            _ => loads.push(slow(
                sessions[2],
                Operations::mix(&[("read", 1), (write, 2)]),
            )),
        }
        loads
    }

    /// Whether a run of this workload can have a saturating load. The throughput of a lock is bound by its hold time, and that of
    /// commands by their start.
    pub(in crate::explore) fn can_saturate(&self, workload: Model) -> bool {
        self.subject.base.traffic.is_empty()
            && self.subject.is_observable()
            && workload.spec().session != SessionState::Lock
            && !workload.spec().runs_commands
    }

    /// Whether values may be long strings. A user's client may know only numbers, and a read of a set or a log returns all values.
    pub(super) fn can_pad(&self, workload: Model) -> bool {
        workload.spec().readback == Readback::Key
            && (self.declared_bytes().is_some()
                || matches!(
                    self.protocol(),
                    Some("etcd" | "redis" | "nats" | "zookeeper")
                ))
    }

    /// The size of the largest value that the description allows.
    pub(super) fn declared_bytes(&self) -> Option<u32> {
        self.subject.base.system.description()?.supports.bytes
    }

    /// The protocol of a built-in client.
    fn protocol(&self) -> Option<&'static str> {
        Some(ProtocolSpec::from_command(&self.subject.base.system.description()?.client)?.name)
    }

    /// A load that is a closed loop unless the system could take more than `writes`, and a slow reader.
    fn saturating_traffic(
        &self,
        workload: Model,
        operations: &Operations,
        servers: u16,
        writes: u64,
        length: f64,
        rng: &mut ChaCha8Rng,
    ) -> Vec<Load> {
        let keys = match workload.spec().readback {
            // An overwrite hides a lost write, and concurrent writes to one key are costly to check.
            Readback::Key => Some(Keys::Uniform(2000)),
            _ => self.keys(workload, servers, rng),
        };
        let write = write_operation(workload);
        let [main, readers, slow] = self.sessions(workload).map(|each| each * servers.min(3));
        let (sessions, writes, mix) = match write {
            Some(write) if slow > 0 => (
                (main + slow) * self.spare_sessions(3),
                writes,
                Operations::only(write),
            ),
            Some(write) => ((main + readers) * 2, writes, Operations::only(write)),
            // Transactions conflict, and a queue is drained one element at a time.
            None => (main + readers, writes / 4, operations.clone()),
        };
        let rate = (writes as f64 / length).ceil();
        let mut loads = vec![Load::new(sessions, rate, keys, mix)];
        if workload.spec().session == SessionState::Watches {
            loads.push(watchers(readers, Volume::Heavy, operations.mode, rng));
        } else if write.is_some() {
            let rate = if workload.spec().readback == Readback::Collection {
                0.5
            } else {
                100.0
            };
            loads.push(Load::new(
                servers.min(5),
                rate,
                keys,
                Operations::only("read"),
            ));
        }
        loads
    }

    /// `factor` if the sessions can be multiplied by it, or else 1. SQL servers allow only about 100 connections.
    fn spare_sessions(&self, factor: u16) -> u16 {
        match self.protocol() {
            None | Some("postgres" | "mariadb" | "command") => 1,
            Some(_) => factor,
        }
    }

    /// The sessions per server of the main load, the readers and the slow load.
    fn sessions(&self, workload: Model) -> [u16; 3] {
        let description = self.subject.base.system.description();
        let is_built_in = |known: &Description| {
            ProtocolSpec::from_command(&known.client)
                .is_some_and(|protocol| !protocol.runs_commands())
        };
        // These sessions each need a client process or a connection of their own.
        let is_costly = workload.spec().session != SessionState::None
            || matches!(Claim::for_plan(&self.subject.base), Claim::Ordered(_));
        match description {
            _ if is_costly => [2, 1, 0],
            // A user's client may serve only one session per process.
            Some(known) if !is_built_in(known) => [3, 2, 4],
            _ => [6, 5, 12],
        }
    }

    /// The keys of the loads; `None` for the default.
    fn keys(&self, workload: Model, servers: u16, rng: &mut ChaCha8Rng) -> Option<Keys> {
        Some(match workload.spec().readback {
            // Few keys reveal stale reads, and many keys lost writes. A skewed distribution has both.
            Readback::Key if rng.random_ratio(3, 4) => Keys::Zipf(rng.random_range(30..90)),
            Readback::Key | Readback::Transaction if workload.has_multiple_keys() => {
                Keys::Uniform(rng.random_range(6..16))
            }
            // One set or log would be on one shard.
            Readback::Collection | Readback::Drain if is_sharded(&self.subject.base, servers) => {
                Keys::Uniform(12)
            }
            _ => return None,
        })
    }
}
