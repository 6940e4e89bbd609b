//! The result of a run: what the checks produce, and what every report format shows.

mod assertions;
mod check;
mod damage;
mod model;
mod titles;

pub use assertions::{AssertionKind, AssertionRow, AssertionStatus};
pub use damage::Damage;
pub(crate) use damage::EXAMPLE;
pub use model::{
    CheckResult, ClientRow, ErrorRow, FaultRow, GroupRow, HeldValue, Latency, LinkRow, MemberRow,
    MessageCounts, OperationRow, Outcome, ReplicaRow, RunResult, RunResults, SCHEMA_VERSION,
    Stable, TrafficSummary, Verdict, Violation, WindowRow, mode_name,
};
pub use titles::check_title;
pub(crate) use titles::titled;
