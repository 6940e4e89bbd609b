//! The validated `run` and `up` commands. No released function takes or returns one, so they need no conversion.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use paxosctl_chaos::chat::sim::PlantedBug;
use paxosctl_chaos::plan::Plan;
use paxosctl_chaos::under_test::ExecutionMode;

use super::cli::{ProgressKind, Shard};
use crate::program::commands::reporting::Reports;
use crate::program::commands::run::Keep;
use crate::program::commands::up::AfterWatch;
use crate::program::state::{Clusters, RunLocation};

#[derive(Debug)]
pub struct RunRequest {
    pub runs: RunMatrix,
    pub lasts: Option<Duration>,
    pub index: RunLocation,
    pub jobs: usize,
    pub fail_fast: bool,
    pub keep: Keep,
    pub watch: bool,
    pub dry_run: bool,
    pub reports: Reports,
    pub progress: ProgressKind,
    pub trace: bool,
    pub shrink: bool,
    pub plant: Option<PlantedBug>,
    pub clusters: Clusters,
}

#[derive(Debug)]
pub struct RunMatrix {
    pub firsts: Vec<PlannedRun>,
    pub runs_per_plan: Option<u64>,
    pub shard: Option<Shard>,
}

#[derive(Debug, Clone)]
pub struct PlannedRun {
    pub written: Arc<Plan>,
    pub seed: u64,
    pub mode: ExecutionMode,
    pub number: u64,
    pub label: Arc<str>,
}

#[derive(Debug)]
#[allow(
    clippy::manual_non_exhaustive,
    reason = "the released type has a private field"
)]
pub struct UpRequest {
    pub plan: Plan,
    pub name: String,
    pub detach: bool,
    pub watch: Option<AfterWatch>,
    pub fresh: bool,
    pub on: Option<PathBuf>,
    pub restored: bool,
    pub clusters: Clusters,
    _private: (),
}
