//! Measures how long a scripted operation waits for its client, which runs one operation at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Run, Task};
use crate::plan::TrafficAction;
use crate::record::PlanStep;
use crate::workload::{Call, Return};

/// The responses to scripted operations.
#[derive(Debug, Default)]
pub(super) struct Responses {
    /// By traffic index.
    times: BTreeMap<usize, Duration>,
    /// The traffic index and the time of each client's latest response.
    latest: BTreeMap<String, (usize, Duration)>,
}

impl Run<'_> {
    pub(super) fn note_response(&mut self, response: &Return) {
        // The id of a scripted operation is its index in the traffic.
        let index = response.id as usize;
        if let Some(TrafficAction::Do { client, .. }) =
            self.plan.traffic.get(index).map(|it| &it.what)
        {
            let at = Duration::from_micros(response.at_us);
            self.blockages.responses.times.insert(index, at);
            self.blockages
                .responses
                .latest
                .insert(client.clone(), (index, at));
        }
    }

    /// Records the delay of an operation that has waited for its client's start or previous operation.
    pub(super) fn note_client_delay(&mut self, call: &Call) {
        let task = Task::Traffic(call.id as usize);
        if let Some(due) = self.backend.client_awaited_since(call.id) {
            let client = call.client.clone();
            let period = due..Duration::from_micros(call.at_us);
            self.note_wait(task, period, PlanStep::ClientStart { client });
        } else if let Some(&(index, answered_at)) =
            self.blockages.responses.latest.get(&call.client)
            && let Some(due) = self.operation_due(call.id as usize, index)
        {
            let line = self.plan.traffic[index].line;
            self.note_wait(task, due..answered_at, PlanStep::Operation { index, line });
        }
    }

    /// The time at which a scripted operation was due, unless it has the `at` of the operation `ahead`, and so is planned to wait.
    fn operation_due(&self, index: usize, ahead: usize) -> Option<Duration> {
        let traffic = self.plan.traffic.get(index)?;
        if let TrafficAction::Do { follows: true, .. } = traffic.what {
            let previous = self.blockages.responses.times.range(..index).next_back();
            return previous.map(|(_, at)| traffic.at.max(*at));
        }
        Some(traffic.at).filter(|it| self.plan.traffic[ahead].at != *it)
    }
}
