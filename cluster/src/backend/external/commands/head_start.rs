//! Starts the long loads before the plan's time, so that a tool that is slow to start does not miss the first fault.

use std::time::Duration;

use paxosctl_engine::plan::{CommandEvent, Fault, Plan, TrafficAction, TriggerEvent};
use paxosctl_engine::system::CommandRole;

use super::Commands;
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

/// After a shorter head start, a load outlasts the planned end even if it counts its own start towards `{seconds}`.
const SLOW_START: Duration = Duration::from_secs(1);

impl Commands {
    /// Starts the long loads, if the plan's time is to wait for their first answer. Returns whether it did.
    pub fn begin_head_start(
        &mut self,
        plan: &Plan,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) -> bool {
        let first_load = plan.traffic.iter().find_map(|traffic| match &traffic.what {
            TrafficAction::Load { name, load } if traffic.at.is_zero() => Some((name, load)),
            _ => None,
        });
        let Some((name, load)) = first_load else {
            return false;
        };
        if !self.summary.is_traffic_observed
            || self.select(is_long).is_empty()
            || plan.faults.iter().any(|fault| self.is_due_at_start(fault))
        {
            return false;
        }
        self.start_load(name, load, nodes, journal);
        // Its sessions, which run the short commands, wait for the plan.
        self.loads[0].set_resumed(false, monotonic());
        self.advance_load(nodes, journal);
        true
    }

    fn is_due_at_start(&self, fault: &Fault) -> bool {
        match fault.when.as_ref().map(|trigger| &trigger.event) {
            None => fault.at.is_zero(),
            Some(TriggerEvent::Command(CommandEvent {
                name,
                has_ended: false,
            })) => {
                let mut entries = self.entries.iter();
                entries.any(|entry| entry.command.name == *name && is_long(entry.role()))
            }
            Some(_) => false,
        }
    }

    /// Whether the long loads are running, and have yet to be answered.
    pub fn is_load_starting(&self, nodes: &Nodes) -> bool {
        let is_answered = match nodes.calls().load_totals() {
            Some(totals) if totals.connections > 0 => totals.answered > 0,
            // A load that uses UDP makes no calls.
            _ => self.summary.answered_us.is_some(),
        };
        self.is_running(is_long) && !is_answered
    }

    /// The long loads go on, and the run loop starts the plan's load as usual.
    pub fn end_head_start(&mut self, lasted: Duration, nodes: &Nodes, journal: &Journal) {
        for index in self.select(is_long) {
            self.sample_answers_around(index, nodes, journal);
        }
        self.head_start = lasted;
        self.loads.clear();
    }

    /// Whether a long load's `{seconds}` may be over before the planned end, because they were fixed before its slow start.
    pub(super) fn may_end_early(&self, index: usize) -> bool {
        self.head_start >= SLOW_START && self.entries[index].command.is_timed()
    }
}

fn is_long(role: &CommandRole) -> bool {
    *role == CommandRole::LongLoad
}
