//! Checks common to all systems: properties that need only the run record and the clients' response times, and the
//! verdict. [`spec`] declares every check. [`checker`] is the entry point: it runs the checks of the run's system, and returns an
//! [`Examination`], from which `verdict::decide` draws the verdict.
//!
//! docs/reference/chat.md and docs/reference/checks.md define the promises P1 to P9 that they cite.

mod ack_gaps;
pub(crate) mod ack_latency;
pub(crate) mod acked_share;
mod call_rows;
pub mod checker;
pub(crate) mod deviation;
pub(crate) mod during_fault;
mod examination;
mod extent;
pub(crate) mod fault_effective;
mod fault_impact;
mod fault_rows;
mod findings;
mod missed_calls;
pub(crate) mod nodes_alive;
pub(crate) mod other_ports;
pub(crate) mod outages;
pub mod presuppositions;
mod recovery;
mod report;
mod restart_readiness;
mod simulation;
pub mod spec;
#[cfg(test)]
mod starting_tests;
pub(crate) mod starvation;
mod target;
mod time_limits;
pub(crate) mod traffic;
mod unavailability_windows;
mod verdict;

pub(crate) use ack_gaps::{AckGaps, Gap, OpenRequest};
pub(crate) use examination::common_rows;
pub use examination::{Examination, conclude_unchecked};
pub(crate) use fault_impact::{FaultImpact, packets_hit};
pub(crate) use fault_rows::rows as fault_rows;
pub(crate) use findings::Findings;
pub(crate) use report::{CheckReport, Deadline, TimedFindings};
pub use target::target_check;
pub(crate) use unavailability_windows::windows;
pub use verdict::Ending;
pub(crate) use verdict::{Disturbance, EvidenceGap, Relevance};

use std::collections::BTreeMap;
use std::ops::Range;

use crate::plan::{Fault, Plan};
use crate::saved::history::{Connectivity, Injection, RunRecord};
use crate::saved::record::Circumstances;

/// System-independent facts about a run, computed before its checks.
pub struct CheckBase<'a> {
    pub(crate) record: &'a RunRecord,
    pub(crate) plan: &'a Plan,
    /// The plan's faults by id.
    pub(crate) faults: BTreeMap<&'a str, &'a Fault>,
    pub(crate) injections: Vec<Injection<'a>>,
    pub(crate) connectivity: Connectivity,
    pub(crate) gaps: AckGaps,
    pub(crate) circumstances: &'a Circumstances,
    /// Servers that kept running after a disk failure, with the period.
    pub(crate) failed_disks: Vec<(&'a str, Range<u64>)>,
    /// Noun and verb for a client request in messages, such as `message` and `sent`.
    pub(crate) request_noun: &'static str,
    pub(crate) request_verb: &'static str,
}

impl<'a> CheckBase<'a> {
    /// The plan's fault that an injection belongs to.
    pub(crate) fn fault_of(&self, injection: &Injection) -> Option<&'a Fault> {
        self.faults.get(injection.fault).copied()
    }
}
