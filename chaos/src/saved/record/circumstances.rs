//! The circumstances of a run on real processes, which the last line of its history holds.

use std::collections::BTreeMap;
use std::fmt;

use paxosctl_text::{sanitize, timestamp};
use serde::{Deserialize, Serialize};

/// Measurements and events that qualify a run's results.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Circumstances {
    /// In time order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cpu_waits: Vec<CpuWait>,
    /// The longest time by which an injection missed its planned time, if that is notable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault_delay_us: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sidecar_states: Vec<SidecarState>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cut_writes: Vec<CutWrite>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub new_addresses: Vec<NewAddress>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub name_outages: Vec<NameOutage>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recreations: Vec<Recreation>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unmatched_answer: Option<Box<super::UnmatchedAnswer>>,
    /// In time order. Only older histories store them here; the reader adds each [`super::Fact::RoleLeader`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub role_leaders: Vec<RoleLeader>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub presumed_leaders: Vec<PresumedLeader>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub probe_delays: Vec<ProbeDelay>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub step_delays: Vec<super::StepDelay>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removals: Vec<Removal>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub thread_holds: Vec<ThreadHold>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub client_outages: Vec<ClientOutage>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shutdown_crashes: Vec<ProcessCrash>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub child_crashes: Vec<ProcessCrash>,
    /// Whether this machine could not observe the crashes of the servers' child processes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_unobserved_children: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allowed_exits: Vec<AllowedExit>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub forced_stops: Vec<ForcedStop>,
    /// The servers whose readiness probe did not pass after healing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unready: Vec<String>,
    /// The servers without `ready` that counted as ready after a restart only because they kept running.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub assumed_ready: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digests: Option<Box<super::Digests>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roll_call: Option<super::RollCall>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commands: Option<Box<super::CommandSummary>>,
    /// `None` if calls were not observed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calls: Option<Box<super::CallLog>>,
    /// The occurrences of the named lines and file operations that were observed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub events: BTreeMap<String, u64>,
    /// The panics and uncaught exceptions that their processes outlived.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub panics: Vec<super::Occurrence>,
    /// The forbidden lines, file operations and calls.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub forbidden: Vec<super::Occurrence>,
    /// The servers whose logs lost their middle before they were searched for events.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub truncated_logs: Vec<String>,
    /// By server, and then in time order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<super::Uptime>,
    /// Whether it was `fail_fast` that interrupted the run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failed_fast: bool,
}

/// An interval in which the schedule waited for consecutive probes for faults' targets. Only older histories have it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeDelay {
    /// The fault of the last probe.
    pub fault: String,
    pub firing: u32,
    pub from_us: u64,
    pub to_us: u64,
}

/// A restarted server that an injection took for a leader, although it had not named itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PresumedLeader {
    pub fault: String,
    pub firing: u32,
    pub server: String,
}

/// The time in which a server may not have been a member: from the first attempt to remove it, or from the start if it is new,
/// until it had joined.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    pub server: String,
    pub from_us: u64,
    pub to_us: Option<u64>,
    /// Whether it had never been a member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new: bool,
    /// The time from which a quorum may have counted it again: that of the first attempt to add it as a voter, or to promote it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub may_vote_us: Option<u64>,
    /// The time from which it was added and running, and only its readiness was awaited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_us: Option<u64>,
    /// The time of each abort or panic of the server, with the action that was in progress.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aborts: Vec<(u64, String)>,
    /// The action during which the server exited in a way that may have been a crash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unclear_exit: Option<String>,
}

/// The address that a fault gave a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewAddress {
    pub at_us: u64,
    pub server: String,
    pub address: String,
}

/// The time in which a server's names did not resolve to its address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameOutage {
    pub server: String,
    pub from_us: u64,
    pub to_us: Option<u64>,
}

/// The time for which a failpoint held a thread. The actions of a `stall` have only the times at which the run loop noticed that.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadHold {
    /// The id of the fault.
    pub fault: String,
    pub is_stall: bool,
    pub server: String,
    pub from_us: u64,
    pub to_us: u64,
}

/// A period in which a load could send nothing, because all processes of its client had exited by themselves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientOutage {
    pub client: String,
    pub from_us: u64,
    pub to_us: u64,
}

/// The crash of a process that was asked to stop, or of a child process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessCrash {
    pub at_us: u64,
    pub node: String,
    /// The command name of a child process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub child: Option<String>,
    pub status: String,
    pub last_lines: Vec<String>,
}

/// A process exited as `may_exit` or its restart policy allows, and was restarted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllowedExit {
    pub at_us: u64,
    pub node: String,
    pub status: String,
    /// Whether only the restart policy allows the exit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_by_policy: bool,
    /// Whether the output leaves open that the process died of an uncaught exception, which no policy allows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unclear: bool,
}

/// A node was killed because it still ran at the end of its grace period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForcedStop {
    pub at_us: u64,
    pub node: String,
    pub grace_period_us: u64,
}

/// The probe of a role or shard named another leader, or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleLeader {
    pub at_us: u64,
    pub group: String,
    pub server: Option<String>,
}

/// The time that a run lost to other work on the machine, within one sampling interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CpuWait {
    pub from_us: u64,
    pub to_us: u64,
    /// The run queue delay of the node that waited longest, without the share that the run caused itself.
    pub waited_us: u64,
    /// Whether one node had enough runnable threads to occupy every core, for most of the interval.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_saturating: bool,
}

/// A sidecar exited without a fault, or that outage ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SidecarState {
    pub at_us: u64,
    pub sidecar: String,
    pub is_up: bool,
}

/// The write at which a `torn_write` fault killed a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CutWrite {
    pub at_us: u64,
    /// The id of the fault.
    pub fault: String,
    pub server: String,
    /// The disk's description of what remains of the write.
    pub description: String,
}

/// A built-in client created a stream, table or queue that had existed before a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recreation {
    pub at_us: u64,
    /// `the stream paxosctl_set`
    pub object: String,
}

impl fmt::Display for Recreation {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let (object, at) = (sanitize(&self.object), timestamp(self.at_us));
        write!(
            f,
            "{object} had vanished, and a client created it again at {at}"
        )
    }
}

impl Circumstances {
    pub fn is_empty(&self) -> bool {
        *self == Circumstances::default()
    }
}

impl CpuWait {
    /// The share of the interval that was lost, from 0 to 1.
    pub fn share(&self) -> f64 {
        let length_us = self.to_us.saturating_sub(self.from_us).max(1);
        (self.waited_us as f64 / length_us as f64).min(1.0)
    }

    /// The time that was lost between two moments. Within a sample, it counts as evenly spread.
    pub(crate) fn total(samples: &[CpuWait], from_us: u64, to_us: u64) -> CpuWait {
        let overlap_us = |sample: &CpuWait| {
            (sample.to_us.min(to_us)).saturating_sub(sample.from_us.max(from_us))
        };
        let lost_us = |sample: &CpuWait| (overlap_us(sample) as f64 * sample.share()) as u64;
        let saturating = samples.iter().filter(|sample| sample.is_saturating);
        let saturating_us = saturating.map(overlap_us).fold(0, u64::saturating_add);
        CpuWait {
            from_us,
            to_us,
            waited_us: samples.iter().map(lost_us).fold(0, u64::saturating_add),
            is_saturating: saturating_us > to_us.saturating_sub(from_us) / 2,
        }
    }

    /// The part of the interval that was not lost.
    pub(crate) fn usable_us(&self) -> u64 {
        (self.to_us.saturating_sub(self.from_us)).saturating_sub(self.waited_us)
    }
}
