//! The result of a run: what the checks produce, and what every report format shows.

pub(crate) mod anomalies;
mod assertions;
mod calls;
mod check;
mod code_coverage;
mod damage;
mod delays;
mod explanation;
mod key_event;
mod loss;
mod model;
mod panic;
mod reason;
mod rows;
mod shortfall;
mod signature;
mod simulation;
mod stack;

mod traffic;
pub mod upgrade;
mod violation;

pub use crate::check::spec::titled;
pub use crate::check::spec::{CheckId, ReasonCode, check_title};
pub use assertions::{AssertionKind, AssertionRow, AssertionStatus};
pub use calls::{CallCount, CallPeriod, CallRow};
pub use check::Conclusion;
pub use code_coverage::{
    CodeCoverage, CodeHit, CodeOrigin, CodeSummary, FunctionCoverage, ProgramCoverage, ProgramRun,
    Reached, UnitCoverage,
};
pub use damage::Damage;
pub(crate) use damage::OpDamage;
pub use delays::{MachineDelays, WriteStall};
pub use explanation::{ContrastEvent, Experiment, Explanation, PointOfNoReturn};
pub use key_event::{KeyEvent, KeyEventKind};
pub use loss::Loss;
pub use model::{
    CheckResult, FaultRow, GroupRow, HeldValue, InconclusiveCause, LinkRow, MemberRow,
    OperationRow, OutageBounds, Outcome, ReplicaRow, RunResult, RunResults, SCHEMA_VERSION,
    Verdict, Violation, WindowRow, Withdrawn, mode_name,
};
pub use panic::{PanicRow, PanicTally};
pub use reason::Reason;
pub(crate) use reason::{EXAMPLE, describe_wait};
pub use shortfall::Shortfall;
pub use signature::FailureSignature;
pub use simulation::{Replay, Simulation, SimulationGap, Throttling};
pub use stack::{SourceLocation, Stack};
pub use traffic::{
    CallTotals, ClientRow, ErrorRow, Latency, MessageCounts, Stable, TrafficSummary,
};
pub use violation::ViolationKind;
