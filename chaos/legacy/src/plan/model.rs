//! Plans and their faults.

use std::path::PathBuf;
use std::time::Duration;

use paxosctl_engine as engine;
use paxosctl_engine::stored::trigger::StoredTrigger;
use paxosctl_tables::ServerId;
use serde::{Deserialize, Serialize};

use crate::convert_struct;
use crate::fault::{FaultEffect, FaultKind, FaultSpec, MembersChange, NodeSelector};
use crate::internal::{Convert, display_as_engine, released};
use crate::plan::{Cluster, Expect, Traffic};
use crate::system::{Claim, Layout, System};
use crate::workload::Model;

/// A validated plan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The plan's source file.
    pub path: PathBuf,
    /// The text of the file, kept with the run.
    pub source: String,
    pub name: String,
    pub seed: Option<u64>,
    #[serde(default)]
    pub system: System,
    /// The workload that clients run against an external system.
    #[serde(default)]
    pub workload: Model,
    /// The claim to check, overriding that of the description.
    #[serde(default)]
    pub claims: Option<Claim>,
    pub cluster: Cluster,
    pub traffic: Vec<Traffic>,
    pub faults: Vec<Fault>,
    /// Faults to be generated from the run's seed; `schedule::drawn` merges them with the others.
    #[serde(default)]
    pub random: Vec<RandomFaults>,
    /// Maximum time after the final heal for all pending requests to complete and all replicas to converge.
    pub settle: Duration,
    pub expect: Expect,
    /// The factor by which the plan's times were multiplied; see `Plan::scaled`.
    #[serde(default = "unscaled")]
    pub time_scale: f64,
}

convert_struct!(Plan = engine::plan::Plan {
    path, source, name, seed, cluster, settle, time_scale; expect, workload, claims, traffic, faults
} into_engine(system, random) {
    let mut random = random.into_engine();
    for block in &mut random {
        block.ports = system.random_ports(&block.id);
    }
    let (system, stalls, prepare_for) = (system.into_engine(), None, Vec::new());
    let (events, release, fail_fast, probe, regression, faults_until, topology) = Default::default();
} from_engine(system, random, stalls, prepare_for, events, release, fail_fast, probe, regression, faults_until, topology) {
    // Only a saved run gets here with these, and its checks do not depend on them.
    let _ = (stalls, prepare_for, events, release, probe, topology);
    // Without this, a violated run only takes longer.
    let _ = fail_fast;
    // Only the program reads these.
    let _ = (regression, faults_until);
    let mut system: System = released(system);
    for block in &random {
        system.set_random_ports(&block.id, &block.ports);
    }
    let random = released(random);
});

impl Plan {
    /// Whether servers get breakable disks, because the plan requests them or its faults need them. Only a breakable
    /// disk can lose unsynced data.
    pub fn needs_disks(&self) -> bool {
        self.to_engine().needs_disks()
    }

    /// Whether a server's disk may be rolled back, by a fault or manually.
    pub fn rolls_back(&self) -> bool {
        self.to_engine().rolls_back()
    }

    /// Whether servers get their own clocks, because the plan requests them or its faults need them.
    pub fn needs_clocks(&self) -> bool {
        self.to_engine().needs_clocks()
    }

    /// The texts that faults wait for, each with the server or role that is to print it.
    pub fn awaited_texts(&self) -> Vec<(String, String)> {
        self.to_engine().awaited_texts()
    }

    /// The names of the initial servers: s1 … sN, or n0 … for Maelstrom.
    pub fn servers(&self) -> Vec<String> {
        self.to_engine().servers()
    }

    /// The roles, shards and sidecars of the plan's cluster.
    pub fn layout(&self) -> Layout {
        self.to_engine().layout()
    }

    /// The names of the servers that faults add, in plan order. They follow the last initial server.
    pub fn added_servers(&self) -> impl Iterator<Item = &str> {
        self.faults.iter().filter_map(Fault::added_server)
    }

    /// Returns the plan with its times multiplied by `factor`: the schedule of traffic and faults, their durations,
    /// burst intervals, the delays of links, modes and disks, and the bounds attached to messages (`seen_by`,
    /// `learned`).
    pub fn scaled(&self, factor: f64) -> Plan {
        released(self.to_engine().scaled(factor))
    }
}

fn unscaled() -> f64 {
    1.0
}

/// One planned fault. It is injected at `at`, then `times - 1` more times at intervals of `every`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Fault {
    /// The name given in the plan, or `f1`, `f2`, … by position.
    pub id: String,
    pub line: usize,
    /// Time of the first injection; with a trigger, the delay after the trigger.
    pub at: Duration,
    /// The trigger of the first injection.
    #[serde(default)]
    pub when: Option<Trigger>,
    pub every: Option<Duration>,
    pub times: u32,
    /// Duration of a pause or a link fault; for a fault that terminates a process, the time until the restart. `None`:
    /// until the final heal.
    pub lasts: Option<Duration>,
    pub verb: FaultSpec,
    /// The id of the `random` item that generated this fault.
    #[serde(default)]
    pub drawn_by: Option<String>,
}

convert_struct!(Fault = engine::plan::Fault {
    id, line, at, every, times, lasts, drawn_by; when, verb as spec
});

impl Fault {
    /// The server that this fault adds.
    pub fn added_server(&self) -> Option<&str> {
        match (self.verb.effect(), self.verb.nodes()) {
            (FaultEffect::Members(MembersChange::Add), Some(NodeSelector::Named(names))) => {
                names.first().map(String::as_str)
            }
            _ => None,
        }
    }

    /// Time of the `number`th injection, counted from 1.
    pub fn injection_time(&self, number: u32) -> Duration {
        self.at + self.every.unwrap_or_default() * number.saturating_sub(1)
    }

    /// Time of the last injection.
    pub fn last_injection_time(&self) -> Duration {
        self.injection_time(self.times)
    }
}

/// An event that a fault waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    /// This many operations were acknowledged.
    Acked(u64),
    /// The leader changed this many times since the run began.
    LeaderChanged(u64),
    /// This server, or every server, is ready again after being unready.
    Ready(Option<ServerId>),
    /// The last injection of the fault with this id has healed, and the affected servers are ready again.
    After(String),
    /// The server printed this text since the run began. The highest ids stand for the roles `any`, `leader` and
    /// `follower`, and for a trigger that this enum cannot express, whose `text` is opaque.
    Prints { server: ServerId, text: String },
}

impl Convert for Trigger {
    type Engine = engine::plan::Trigger;

    fn into_engine(self) -> Self::Engine {
        let stored = match self {
            Trigger::Acked(count) => StoredTrigger::Acked(count),
            Trigger::LeaderChanged(count) => StoredTrigger::LeaderChanged(count),
            Trigger::Ready(server) => StoredTrigger::Ready(server),
            Trigger::After(fault) => StoredTrigger::After(fault),
            Trigger::Prints { server, text } => StoredTrigger::Prints { server, text },
        };
        stored.decode()
    }

    fn from_engine(value: Self::Engine) -> Trigger {
        match value.into() {
            StoredTrigger::Acked(count) => Trigger::Acked(count),
            StoredTrigger::LeaderChanged(count) => Trigger::LeaderChanged(count),
            StoredTrigger::Ready(server) => Trigger::Ready(server),
            StoredTrigger::After(fault) => Trigger::After(fault),
            StoredTrigger::Prints { server, text } => Trigger::Prints { server, text },
        }
    }
}

display_as_engine!(Trigger);

/// A period in which faults are generated at random, one after another.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RandomFaults {
    /// Prefix of the generated faults' ids: `f3.1`, `f3.2`, …
    pub id: String,
    pub line: usize,
    pub at: Duration,
    /// Length of the period. All generated faults heal by its end.
    pub lasts: Duration,
    /// The kinds to generate, with weights above 0.
    pub pick: Vec<(&'static FaultKind, u32)>,
    /// Inclusive range of the interval between faults.
    pub every: (Duration, Duration),
    /// Inclusive range of each fault's duration.
    pub each_lasts: (Duration, Duration),
    /// Whether a quorum of servers always stays healthy and connected.
    pub spare_majority: bool,
    /// Whether each run uses a subset of the kinds, itself chosen by the seed (Groce et al., "Swarm Testing", ISSTA
    /// 2012).
    pub swarm: bool,
}

convert_struct!(RandomFaults = engine::plan::RandomFaults {
    id, line, at, lasts, every, each_lasts, spare_majority, swarm; pick
} into_engine() {
    // The conversion of the plan carries the ports.
    let ports = Vec::new();
} from_engine(ports) {
    drop(ports);
});
