//! Leaves the cluster of a run running, for `--keep` and `--keep-on-fail`.

use std::sync::atomic::{AtomicBool, Ordering};

use paxosctl_engine::name::runs_dir_name;
use paxosctl_engine::saved::result::Verdict;

use super::matrix::run_name;
use super::stages::Run;
use super::stages::execute::real_time::Cluster;
use super::{Keep, RunRequest};
use crate::commands::up::{self, refuse_if_up};
use crate::exit::Failure;
use crate::progress::RunProgress;
use crate::supervisor::{Supervisor, SupervisorSlot};

pub(super) struct Keeper<'a> {
    pub request: &'a RunRequest,
    /// Receives the supervisor of the cluster that is left running.
    pub handoff: &'a SupervisorSlot,
    /// Whether a run has claimed the only cluster that may be kept.
    pub is_claimed: AtomicBool,
}

impl Keeper<'_> {
    /// Whether the cluster of a run with this verdict is to be kept. At most one call returns true.
    pub fn claims(&self, verdict: Verdict) -> bool {
        (self.request.keep == Keep::Always || verdict != Verdict::Pass)
            && !self.is_claimed.swap(true, Ordering::SeqCst)
    }

    /// Returns whether the cluster is left running. Otherwise it is torn down, and the verdict still counts.
    pub fn keep(&self, run: &Run, cluster: Cluster, display: &mut RunProgress) -> bool {
        let name = runs_dir_name(&run.plan.name);
        let usage = match cluster {
            Cluster::Chat(_) => format!("`paxosctl chat --cluster {name}` joins it"),
            _ => format!("`paxosctl exec --cluster {name} s1 -- sh` opens a shell in it"),
        };
        let supervised = self.supervise(run, cluster, &name);
        display.message(&match &supervised {
            Ok(()) => format!(
                "the cluster of {} is left running: `paxosctl ps {name}` shows it, {usage}, \
                 `paxosctl down {name}` stops it",
                run_name(run.plan, run.seed)
            ),
            Err(failure) => format!("warning: the cluster is not kept: {failure}"),
        });
        supervised.is_ok()
    }

    /// Makes this process the cluster's supervisor.
    fn supervise(&self, run: &Run, cluster: Cluster, name: &str) -> Result<(), Failure> {
        let clusters = &self.request.clusters;
        let _lock = clusters.lock_waiting(name)?;
        refuse_if_up(clusters, name)?;
        let supervised = match cluster {
            Cluster::Chat(backend) => up::chat::supervised(*backend, run.plan, name, clusters),
            Cluster::External(mut backend) => {
                backend.detach_from_run();
                up::external::supervised(*backend, None, run.plan, name, clusters)
            }
            Cluster::Maelstrom(_) => unreachable!("`--keep` is refused for Maelstrom nodes"),
        };
        self.handoff.set(Supervisor::start(supervised)?);
        Ok(())
    }
}
