//! Facts that a backend reports about an external system, besides operations and the effects of faults.

mod assertion;
mod assertion_kind;
mod calls;
mod circumstances;
mod clock_gaps;
mod commands;
mod digests;
mod lenient_json;
mod load_restarts;
mod load_services;
mod occurrence;
mod outside;
mod resources;
mod roll_call;
mod service;
mod step_delay;
mod unmatched_answer;

use serde::{Deserialize, Serialize};

pub use assertion::{AssertionRecord, UnreadAssertions, read_assertion};
pub use assertion_kind::{AssertionKind, AssertionStatus};
pub use calls::{CallBatch, CallKind, CallLevel, CallLog, CallOrigin, CallOutcome, HeldCall};
pub use circumstances::{
    AllowedExit, Circumstances, ClientOutage, CpuWait, CutWrite, ForcedStop, NameOutage,
    NewAddress, PresumedLeader, ProbeDelay, ProcessCrash, Recreation, Removal, RoleLeader,
    SidecarState, ThreadHold,
};
pub use clock_gaps::ClockGaps;
pub use commands::{CommandFailure, CommandSummary, CommandTally, FailureKind};
pub(crate) use digests::NO_REPLICA;
pub use digests::{Digests, ShardDigests};
pub use load_restarts::{ControlResult, LoadEnding, LoadInstance, LoadRestarts};
pub use load_services::{LoadServices, LostService};
pub use occurrence::Occurrence;
pub use outside::{Fate, OutsideData};
pub(crate) use resources::EDGE_SAMPLES;
pub use resources::{Sample, Uptime, Usage};
pub use roll_call::{Answers, Attendance, RollCall, Shortfall};
pub use service::{ErrorCount, LastingErrors, Retries, Service, StuckClient};
pub use step_delay::{PlanStep, StepDelay};
pub use unmatched_answer::UnmatchedAnswer;

/// A fact with the time at which it was observed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub at_us: u64,
    pub fact: Fact,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    Assertion(AssertionRecord),
    UnreadAssertions(UnreadAssertions),
    ClockGaps(ClockGaps),
    OutsideData(OutsideData),
    OtherPorts(OtherPorts),
    Retries(Retries),
    LastingErrors(LastingErrors),
    StuckClient(StuckClient),
    CommandFailure(CommandFailure),
    /// The probe of a role or shard named another leader, or none.
    RoleLeader {
        group: String,
        server: Option<String>,
    },
}

/// The packets that passed a port fault since the last report, because they used other ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherPorts {
    /// The id of the fault.
    pub fault: String,
    /// Generation of the link rules.
    pub generation: u64,
    /// Packet counts by port, such as `2380/tcp`.
    pub packets: Vec<(String, u64)>,
}
