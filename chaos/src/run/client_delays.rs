//! Measures how long a scripted operation waits for its client, which runs one operation at a time.

use std::time::Duration;

use super::{Run, Task};
use crate::plan::TrafficAction;
use crate::record::PlanStep;
use crate::workload::{Call, Return};

impl Run<'_> {
    pub(super) fn note_response(&mut self, response: &Return) {
        // The id of a scripted operation is its index in the traffic.
        let index = response.id as usize;
        if let Some(TrafficAction::Do { client, .. }) =
            self.plan.traffic.get(index).map(|it| &it.what)
        {
            let at = Duration::from_micros(response.at_us);
            self.blockages.responses.insert(client.clone(), (index, at));
        }
    }

    /// Records the delay of an operation that has waited for its client's start or previous operation.
    pub(super) fn note_client_delay(&mut self, call: &Call) {
        let task = Task::Traffic(call.id as usize);
        if let Some(due) = self.backend.client_awaited_since(call.id) {
            let client = call.client.clone();
            let period = due..Duration::from_micros(call.at_us);
            self.note_wait(task, period, PlanStep::ClientStart { client });
        } else if let Some(traffic) = self.plan.traffic.get(call.id as usize)
            && let TrafficAction::Do { follows: false, .. } = traffic.what
            && let Some(&(index, answered_at)) = self.blockages.responses.get(&call.client)
            // Equal times put a client's operations in sequence.
            && self.plan.traffic[index].at < traffic.at
        {
            let line = self.plan.traffic[index].line;
            self.note_wait(
                task,
                traffic.at..answered_at,
                PlanStep::Operation { index, line },
            );
        }
    }
}
