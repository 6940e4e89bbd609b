//! The probe: paxosctl's own client, which sends the stream of writes, the roll calls and the retries of keys.
//!
//! Each of these starts new processes, so that the probe holds no idle connection during the run, and does not depend on a client's own recovery.

use super::context::{Context, ProcessId};
use super::interface::{ProbeKind, Request};
use crate::plan::Plan;
use crate::plan::probe::{self, ProbeOps};

#[derive(Debug)]
pub(super) struct Probe {
    pub name: String,
    /// The server of each lane, or a single `None` if the client chooses its server by itself.
    pub lanes: Vec<Option<String>>,
    pub ops: ProbeOps,
    /// Whether its writes work, and disturb no check.
    pub may_write: bool,
    is_running: bool,
}

impl Probe {
    pub fn new(plan: &Plan, lanes: Vec<Option<String>>) -> Probe {
        Probe {
            name: probe::client_name(plan),
            lanes,
            ops: ProbeOps::new(plan),
            may_write: probe::obstacle(plan).is_none(),
            is_running: false,
        }
    }

    /// Starts the client, unless it is running.
    pub fn start(&mut self, kind: ProbeKind, context: &mut Context) {
        if !std::mem::replace(&mut self.is_running, true) {
            context.request(Request::StartProbe(kind));
        }
    }

    pub fn stop(&mut self, context: &mut Context) {
        if std::mem::take(&mut self.is_running) {
            context.request(Request::StopClient(self.name.clone()));
            context.probe = None;
        }
    }

    pub fn is_running(&self) -> bool {
        self.is_running
    }

    pub fn is_starting(&self, context: &Context) -> bool {
        self.is_running && !context.probe.is_some_and(|client| client.has_started)
    }

    /// A process of this lane that accepts an operation now.
    pub fn free_process(&self, lane: usize, context: &Context) -> Option<usize> {
        let mut free = context.probe?.free_processes();
        free.find(|number| number % self.lanes.len() == lane)
    }

    /// The first process of each lane whose server `is_wanted`.
    pub fn processes(&self, is_wanted: impl Fn(Option<&String>) -> bool) -> Vec<ProcessId> {
        let lanes = (0..self.lanes.len()).filter(|lane| is_wanted(self.lanes[*lane].as_ref()));
        lanes.map(|lane| (self.name.clone(), lane)).collect()
    }
}
