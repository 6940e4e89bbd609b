//! Finds the faults that have missed their trigger's event, because another fault's action blocked the schedule.
//!
//! A file operation or a failpoint is held until its fault. Output and assertions are not, so the server may have left the state
//! at which the plan aimed.

use std::ops::Range;
use std::time::Duration;

use super::InjectionId;
use crate::history::micros;
use crate::plan::WatchedServer;
use crate::record::TriggerDelay;
use crate::run::Run;
use crate::schedule::ResolveError;

/// Any action takes some time, so shorter delays count as part of the schedule.
const MIN_DELAY: Duration = Duration::from_millis(250);

/// An action, during which no other fault is injected.
#[derive(Debug)]
pub(super) struct ActionPeriod {
    pub fault: String,
    pub period: Range<Duration>,
}

impl Run<'_> {
    /// Gives up a fault whose trigger is long overdue for arming, if its output has come and gone since `due`. Returns whether it did.
    pub(in crate::run) fn omit_if_armed_too_late(&mut self, fault: usize, due: Duration) -> bool {
        let trigger = self.plan.faults[fault].when.as_ref();
        let Some((watched, text)) = trigger.and_then(|it| it.awaited_text()) else {
            return false;
        };
        // The roles may have changed meanwhile.
        let printer = match watched {
            WatchedServer::Leader | WatchedServer::Follower => WatchedServer::Any,
            other => other,
        };
        let late = self.backend.now().saturating_sub(due);
        let is_missed = late >= MIN_DELAY
            && self.backend.last_printed_at(&printer.to_string(), text) > Some(due);
        if is_missed {
            let reason = format!(
                "its trigger was armed {} late, because another fault was still in progress, and the text was printed meanwhile",
                paxosctl_text::time(micros(late))
            );
            self.omit(InjectionId { fault, number: 1 }, &ResolveError(reason));
        }
        is_missed
    }

    /// Records the delay of an injection that began at `begun`, if it is notable.
    pub(super) fn note_trigger_delay(&mut self, injection: InjectionId, begun: Duration) {
        let Some(event_at) = self.unheld_event_time(injection) else {
            return;
        };
        let fault = &self.plan.faults[injection.fault];
        let overlap =
            |it: &ActionPeriod| it.period.end.saturating_sub(it.period.start.max(event_at));
        let actions = self.faults.actions.iter().rev();
        let actions = actions.take_while(|it| it.period.end > event_at);
        let blocked: Duration = actions.clone().map(overlap).sum();
        let delay = blocked.min(begun.saturating_sub(event_at + fault.at));
        // A plan that waits long after the event does not aim at a narrow window.
        if let Some(longest) = actions.max_by_key(|it| overlap(it))
            && delay >= MIN_DELAY.max(fault.at)
        {
            self.faults.trigger_delays.push(TriggerDelay {
                fault: fault.id.clone(),
                firing: injection.number,
                delay_us: micros(delay),
                blocked_by: longest.fault.clone(),
            });
        }
    }
}
