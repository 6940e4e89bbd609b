//! The result of a run: what the checks produce, and what every report format shows.

pub(crate) mod anomalies;
mod assertions;
mod check;
mod damage;
mod delays;
mod key_event;
mod loss;
mod model;
mod reason;
mod signature;
mod simulation;
mod titles;
mod violation;

pub use assertions::{AssertionKind, AssertionRow, AssertionStatus};
pub use damage::Damage;
pub(crate) use damage::OpDamage;
pub use delays::{MachineDelays, WriteStall};
pub use key_event::{KeyEvent, KeyEventKind};
pub use loss::Loss;
pub use model::{
    CheckResult, ClientRow, ErrorRow, FaultRow, GroupRow, HeldValue, InconclusiveCause, Latency,
    LinkRow, MemberRow, MessageCounts, OperationRow, Outcome, ReplicaRow, RunResult, RunResults,
    SCHEMA_VERSION, Stable, TrafficSummary, Verdict, Violation, WindowRow, mode_name,
};
pub(crate) use reason::EXAMPLE;
pub use reason::Reason;
pub use signature::FailureSignature;
pub use simulation::{Replay, Simulation, SimulationGap};
pub use titles::check_title;
pub(crate) use titles::titled;
pub use violation::ViolationKind;
