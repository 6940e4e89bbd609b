//! Steps of a plan that began late, because they waited for something.

use std::fmt;
use std::time::Duration;

use paxosctl_text::{sanitize, time};
use serde::{Deserialize, Serialize};

/// One step of a plan's schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PlanStep {
    /// An entry of the plan's traffic, and its line in the plan file.
    Traffic {
        index: usize,
        line: usize,
    },
    Injection {
        fault: String,
        firing: u32,
    },
    Heal {
        fault: String,
        firing: u32,
    },
    /// The start of a client that joins, or that a fault restarts.
    ClientStart {
        client: String,
    },
    /// A scripted operation whose response its client still awaits.
    Operation {
        index: usize,
        line: usize,
    },
    /// The wait until a fault's selector matches a node, as `leader` does after an election.
    TargetSelection,
    /// A membership change in progress, for which the next must wait.
    MembershipChange,
    /// The arming of the trigger for this injection. Only older histories have it.
    Arming {
        fault: String,
        firing: u32,
    },
}

/// The time for which a step waited for other steps, for its target, or for its client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepDelay {
    pub step: PlanStep,
    /// The time at which the step would have begun without the wait.
    pub due_us: u64,
    pub delay_us: u64,
    /// The step that contributed most.
    pub blocked_by: PlanStep,
    /// For a scripted operation, the line of a conflicting operation that has overtaken it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overtaking_line: Option<usize>,
}

impl PlanStep {
    /// The fault's id and the number of its injection.
    pub(crate) fn injection(&self) -> Option<(&str, u32)> {
        match self {
            PlanStep::Traffic { .. }
            | PlanStep::ClientStart { .. }
            | PlanStep::Operation { .. }
            | PlanStep::TargetSelection
            | PlanStep::MembershipChange => None,
            PlanStep::Injection { fault, firing }
            | PlanStep::Heal { fault, firing }
            | PlanStep::Arming { fault, firing } => Some((fault, *firing)),
        }
    }
}

impl StepDelay {
    /// Any step takes some time, so reports omit shorter delays, and they change no overlap and no duration.
    pub(crate) const MIN: Duration = Duration::from_millis(250);
}

/// The fault, traffic or client that the step belongs to.
impl fmt::Display for PlanStep {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            PlanStep::ClientStart { client } => write!(f, "the client {}", sanitize(client)),
            PlanStep::Operation { line, .. } => write!(f, "the operation in line {line}"),
            PlanStep::TargetSelection => f.write_str("its target"),
            PlanStep::MembershipChange => f.write_str("another membership change"),
            PlanStep::Traffic { line, .. } => write!(f, "the traffic in line {line}"),
            PlanStep::Injection { fault, .. }
            | PlanStep::Heal { fault, .. }
            | PlanStep::Arming { fault, .. } => f.write_str(&sanitize(fault)),
        }
    }
}

/// `f2 was injected 1.3 s late, because f1 was still in progress`
impl fmt::Display for StepDelay {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let verb = match self.step {
            PlanStep::Injection { .. } => "was injected",
            PlanStep::Heal { .. } => "was healed",
            PlanStep::Arming { .. } => "was armed",
            _ => "began",
        };
        let state = match self.blocked_by {
            PlanStep::Traffic { .. } | PlanStep::ClientStart { .. } => "starting",
            PlanStep::TargetSelection => "unknown",
            PlanStep::Operation { .. } => "pending",
            _ if self.blocked_by.injection() == self.step.injection() => "stopping its nodes",
            _ => "in progress",
        };
        let (step, delay, other) = (&self.step, time(self.delay_us), &self.blocked_by);
        write!(
            f,
            "{step} {verb} {delay} late, because {other} was still {state}"
        )
    }
}
