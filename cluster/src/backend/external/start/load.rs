//! Holds the plan's time back until the system has answered a long load.

use std::time::Duration;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::under_test::Observation;

use crate::backend::external::ExternalBackend;
use crate::backend::external::error::StartError;
use crate::backend::external::startup_progress::{NotReadyInfo, ProgressReporter};
use crate::clock::monotonic;
use crate::process::wait::ProcessMonitor;

/// The calls of up to this time are recorded at time zero, without their latencies.
const ANSWER_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl ExternalBackend {
    /// Waits for at most `within`. A load or a node that exits ends the wait, and the run reports that.
    pub(super) fn await_long_load(
        &mut self,
        plan: &Plan,
        progress: &mut ProgressReporter,
    ) -> Result<(), StartError> {
        let began = monotonic();
        if !(self.commands).begin_head_start(plan, &mut self.nodes, &mut self.journal) {
            return Ok(());
        }
        let within = self.nodes.description().servers.ready_within;
        let is_death = |observed: &Observation| matches!(observed, Observation::Died { .. });
        progress.reset();
        while self.commands.is_load_starting(&self.nodes)
            && monotonic() < began + within
            && !self.journal.inbox().iter().any(is_death)
        {
            let reason = "the system has answered none of its calls";
            progress.report_if_due(|| vec![NotReadyInfo::new("the long load", reason)]);
            self.wait(ANSWER_POLL_INTERVAL);
            self.check_interrupt()?;
        }
        self.commands
            .end_head_start(monotonic() - began, &self.nodes, &self.journal);
        Ok(())
    }
}
