//! Measures how long a scripted operation waits for its client, which runs one operation at a time.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::{Run, Task};
use crate::plan::TrafficAction;
use crate::saved::history::micros;
use crate::saved::record::{PlanStep, StepDelay};
use crate::workload::{Call, OpKind, Operation, Return};

/// The scripted operations so far. The id of each is its index in the traffic.
#[derive(Debug, Default)]
pub(super) struct ScriptProgress {
    /// The traffic entries that wait for their client to stop, start or leave, each with the beginning of its wait.
    pub held_back: BTreeMap<usize, Duration>,
    /// The time from which a `join` no longer waits.
    pub give_up_at: Option<Duration>,
    /// In time order.
    calls: Vec<Call>,
    /// For each call, the latest time at which it or an earlier call was due. It bounds the search for an overtaking call.
    latest_dues: Vec<Duration>,
    /// Each client's last two calls with different `at`, the later one first.
    recent: BTreeMap<String, [Option<usize>; 2]>,
    /// The position of each recorded wait in the run's delays.
    recorded: BTreeMap<usize, usize>,
    expects_reads: OnceCell<bool>,
    answered_at: BTreeMap<usize, Duration>,
    /// The period and the cause of each wait, however short.
    waits: BTreeMap<usize, (Range<Duration>, PlanStep)>,
}

impl Run<'_> {
    /// The longest time that a client process has taken to become ready.
    pub(super) fn client_startup(&mut self) -> Duration {
        self.backend
            .clients()
            .map_or(Duration::ZERO, |clients| clients.client_startup())
    }

    pub(super) fn note_response(&mut self, response: &Return) {
        if response.id >= self.plan.traffic.len() as u64 {
            return;
        }
        let (index, script) = (response.id as usize, &mut self.script);
        script
            .answered_at
            .insert(index, Duration::from_micros(response.at_us));
        // A late operation can also be overtaken in flight.
        if script.waits.contains_key(&index)
            && *script
                .expects_reads
                .get_or_init(|| self.plan.expects_reads())
            && let Some(call) = script
                .calls
                .iter()
                .rfind(|it| it.id == response.id)
                .cloned()
        {
            self.record_client_wait(&call);
        }
    }

    /// Notes the delay of an operation that has waited for its client's start or previous operation.
    pub(super) fn note_client_delay(&mut self, call: &Call) {
        if call.id >= self.plan.traffic.len() as u64 {
            return;
        }
        if let Some(wait) = self.total_wait(call) {
            self.script.waits.insert(call.id as usize, wait);
            self.record_client_wait(call);
        }
        self.remember_call(call);
    }

    fn remember_call(&mut self, call: &Call) {
        let (index, due) = (call.id as usize, self.operation_due(call));
        let (traffic, script) = (&self.plan.traffic, &mut self.script);
        let latest_due = script.latest_dues.last().map_or(due, |it| due.max(*it));
        script.latest_dues.push(latest_due);
        script.calls.push(call.clone());
        let [last, earlier] = script.recent.entry(call.client.clone()).or_default();
        if last.is_some_and(|it| traffic[it].at != traffic[index].at) {
            *earlier = *last;
        }
        *last = Some(index);
    }

    /// Records or updates the wait of an operation, if it is long or may have changed an order.
    fn record_client_wait(&mut self, call: &Call) {
        let (period, blocked_by) = self.script.waits[&(call.id as usize)].clone();
        let delay = StepDelay {
            step: self.plan_step(Task::Traffic(call.id as usize)),
            due_us: micros(period.start),
            delay_us: micros(period.end - period.start),
            blocked_by,
            overtaking_line: self.overtaking_line(call, period.start),
        };
        let meets_fault = self.acted_at > Some(period.start);
        if delay.delay_us >= micros(StepDelay::MIN)
            || meets_fault
            || delay.overtaking_line.is_some()
        {
            let delays = &mut self.steps.delays;
            let position = self
                .script
                .recorded
                .entry(call.id as usize)
                .or_insert(delays.len());
            match delays.get_mut(*position) {
                Some(recorded) => *recorded = delay,
                None => delays.push(delay),
            }
        }
    }

    /// The operation's own wait, and that of the operation which it follows.
    fn total_wait(&mut self, call: &Call) -> Option<(Range<Duration>, PlanStep)> {
        let own = self
            .client_wait(call)
            .filter(|(period, _)| !period.is_empty());
        let inherited = self
            .predecessor(call)
            .and_then(|(index, _)| self.script.waits.get(index));
        let Some((earlier, cause)) = inherited else {
            return own;
        };
        let due = self.operation_due(call);
        let (period, cause) = own.unwrap_or_else(|| (due..due, cause.clone()));
        Some((
            period.start.saturating_sub(earlier.end - earlier.start)..period.end,
            cause,
        ))
    }

    fn client_wait(&mut self, call: &Call) -> Option<(Range<Duration>, PlanStep)> {
        if let Some(due) = self
            .backend
            .clients()
            .and_then(|clients| clients.client_awaited_since(call.id))
        {
            let client = call.client.clone();
            return Some((
                due..Duration::from_micros(call.at_us),
                PlanStep::ClientStart { client },
            ));
        }
        let index = self.operation_ahead(call)?;
        let period = self.operation_due(call)..*self.script.answered_at.get(&index)?;
        let line = self.plan.traffic[index].line;
        Some((period, PlanStep::Operation { index, line }))
    }

    fn follows_previous(&self, call: &Call) -> bool {
        matches!(
            self.plan.traffic[call.id as usize].what,
            TrafficAction::Do { follows: true, .. }
        )
    }

    /// The index and the response time of the operation that this one follows.
    fn predecessor(&self, call: &Call) -> Option<(&usize, &Duration)> {
        let mut earlier = self.script.answered_at.range(..call.id as usize);
        earlier.next_back().filter(|_| self.follows_previous(call))
    }

    fn operation_due(&self, call: &Call) -> Duration {
        let at = self.plan.traffic[call.id as usize].at;
        self.predecessor(call).map_or(at, |(_, it)| at.max(*it))
    }

    /// The client's previous operation. Those with the same `at` do not count, because the plan puts them in sequence.
    fn operation_ahead(&self, call: &Call) -> Option<usize> {
        let at = |index: usize| self.plan.traffic[index].at;
        let recent = *self.script.recent.get(&call.client)?;
        recent
            .into_iter()
            .flatten()
            .find(|it| self.follows_previous(call) || at(*it) != at(call.id as usize))
    }

    /// The line of a conflicting operation that was due no earlier than this one, and has been invoked.
    fn overtaking_line(&self, call: &Call, due: Duration) -> Option<usize> {
        let at = |it: &Call| self.plan.traffic[it.id as usize].at;
        let script = &self.script;
        let first = script.latest_dues.partition_point(|it| *it < due);
        let calls = script.calls[first..].iter().rev();
        let other = calls
            .take_while(|it| Duration::from_micros(it.at_us) >= due)
            .find(|it| {
                !(it.id <= call.id && at(it) == at(call))
                    && self.operation_due(it) >= due
                    && conflict(&it.operation, &call.operation)
            });
        other.map(|it| self.plan.traffic[it.id as usize].line)
    }
}

/// Whether the order of two operations may change a result.
fn conflict(one: &Operation, other: &Operation) -> bool {
    let keys = one.key.as_ref().zip(other.key.as_ref());
    keys.is_none_or(|(one, other)| one == other)
        && [one, other].iter().any(|it| it.function != OpKind::Read)
}
