//! Tracks whether a recorded run was served after its last fault.

use std::collections::HashSet;

use paxosctl_engine::saved::history::Line;
use paxosctl_engine::workload::Outcome;

/// The operations since the last action of a fault.
#[derive(Debug, Default)]
pub struct Service {
    /// The ids of the writes that were invoked, until one is acknowledged.
    writes: HashSet<u64>,
    has_acked_write: bool,
    has_success: bool,
}

impl Service {
    pub fn observe(&mut self, line: &Line) {
        match line {
            Line::Action(_) => *self = Service::default(),
            Line::Call(call) if !self.has_acked_write && !call.operation.only_reads() => {
                self.writes.insert(call.id);
            }
            Line::Return(response) if response.outcome == Outcome::Ok => {
                self.has_success = true;
                self.has_acked_write |= self.writes.contains(&response.id);
            }
            _ => {}
        }
    }

    /// Whether any operation succeeded.
    pub fn has_success(&self) -> bool {
        self.has_success
    }

    /// Whether writes were invoked and none was acknowledged. A recovering server may serve reads first.
    pub fn refuses_writes(&self) -> bool {
        !self.writes.is_empty() && !self.has_acked_write
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn observe(service: &mut Service, line: Value) {
        service.observe(&serde_json::from_value(line).expect("a history line"));
    }

    fn complete(service: &mut Service, id: u64, function: &str, outcome: &str) {
        let call = json!({"type": "call", "at_us": 0, "id": id, "client": "ann", "process": 0, "f": function});
        observe(service, call);
        let response = json!({"type": "return", "at_us": 0, "id": id, "outcome": outcome});
        observe(service, response);
    }

    #[test]
    fn reads_do_not_hide_refused_writes() {
        let mut service = Service::default();
        complete(&mut service, 1, "add", "ok");
        let restart = json!({
            "type": "action", "at_us": 0, "done_us": 0, "fault": "f1", "firing": 1, "step": "heal",
            "planned": "kill s1", "resolved": [], "action": {"start": {"nodes": []}}, "changes": [], "error": null,
        });
        observe(&mut service, restart);
        assert!(!service.has_success());
        complete(&mut service, 2, "read", "ok");
        assert!(service.has_success() && !service.refuses_writes());
        complete(&mut service, 3, "add", "fail");
        complete(&mut service, 4, "read", "ok");
        assert!(service.refuses_writes());
        complete(&mut service, 5, "add", "ok");
        assert!(!service.refuses_writes());
    }
}
