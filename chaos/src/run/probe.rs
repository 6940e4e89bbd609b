//! The run loop's part in measuring availability: the chat's probe, and the end of the probe.
//!
//! The backend of an external system runs its probe by itself, with `closing`, because the first roll call precedes the run.

use std::time::Duration;

use super::{Run, RunAbort};
use crate::plan::{Load, probe};
use crate::schedule;
use crate::under_test::{ClosingStage, Op};

/// The chat's probe is stopped long before this.
const CHAT_PROBE_LENGTH: Duration = Duration::from_secs(365 * 24 * 3600);
const CHAT_PROBE_BYTES: u32 = 16;

impl Run<'_> {
    fn chat_probe(&self) -> Option<String> {
        let is_chat = self.plan.system.description().is_none();
        (is_chat && probe::is_active(self.plan)).then(|| probe::client_name(self.plan))
    }

    /// Starts the chat's probe as a load, with one session for each server.
    pub(super) fn begin_probe(&mut self) {
        let Some(name) = self.chat_probe() else {
            return;
        };
        let load = Load {
            clients: self.plan.cluster.servers.into(),
            rate: Some(1.0 / probe::interval(self.plan, 1).as_secs_f64()),
            arrivals: Default::default(),
            burst: None,
            mix: Default::default(),
            work: None,
            kafka: Default::default(),
            watch: Default::default(),
            bytes: (CHAT_PROBE_BYTES, CHAT_PROBE_BYTES),
            lasts: CHAT_PROBE_LENGTH,
            seed: schedule::derive_seed(self.seed, &name, 0),
        };
        let op = Op::Load { name, load };
        self.tracker.submitted(&op);
        self.backend.submit(op);
    }

    /// Lets the probe end with its next acknowledgement, now that all faults are healed. The chat cannot converge before that.
    pub(super) fn release_probe(&mut self) -> Result<(), RunAbort> {
        self.poll_closing(ClosingStage::Probe, false);
        let Some(name) = self.chat_probe() else {
            return Ok(());
        };
        let (acks, until) = (
            self.tracker.probe_acks(),
            self.backend.now() + probe::patience(self.plan),
        );
        while self.tracker.probe_acks() == acks && self.backend.now() < until {
            self.wait(until)?;
        }
        self.backend.submit(Op::EndLoad { name });
        Ok(())
    }
}
