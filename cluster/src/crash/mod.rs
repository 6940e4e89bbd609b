//! Crash-consistency testing: enumerates the crash states that a power cut could leave at each point of a recorded run,
//! and checks that the system recovers from them with every acknowledged write.
//!
//! [`workload`] defines the run whose disk operations are recorded, [`length`] how long it lasts, and [`crash_states`] enumerates the states to try.
//! [`recover`] starts the system on a crash state, and [`check`] compares its reads with the responses that clients
//! received before the cut. [`minimize`] minimizes failing states, and [`kill`] checks whether a plain kill causes the
//! same failure. [`explore`] runs the search within its time budget.

mod check;
mod crash_states;
mod drain;
mod explore;
mod failure_kind;
mod kill;
mod lag;
mod length;
mod minimize;
mod recover;
mod saved;
mod scratch;
mod wait;
mod workload;

pub use check::AckedState;
pub use crash_states::RecordedRun;
pub use explore::{
    Cause, CrashFinding, Exploration, ExploreBudget, LossTest, explore_crash_states,
};
pub use failure_kind::FailureKind;
pub use kill::check_kills;
pub use length::{extend_loads, further_length, load_end, min_writes, needed_length};
pub use recover::CrashContext;
pub use scratch::ScratchDir;
pub(crate) use workload::postpone_kill;
pub use workload::recording_plan;
