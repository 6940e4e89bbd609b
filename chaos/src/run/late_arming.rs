//! Handles the triggers that a long task kept from being armed on time, and that may have missed their event.
//!
//! Triggers on observations miss nothing, because observations queue up with their times.

use std::time::Duration;

use super::{InjectionId, Run, Task};
use crate::history::micros;
use crate::plan::{Activity, Trigger, WatchedServer};
use crate::record::{PlanStep, StepDelay};
use crate::schedule::ResolveError;

impl Run<'_> {
    /// Omits an injection if its trigger's text was printed between `due`, the planned arming, and now. Returns whether it did.
    pub(super) fn omit_if_output_missed(&mut self, injection: InjectionId, due: Duration) -> bool {
        let trigger = self.plan.faults[injection.fault].when.as_ref();
        let Some((watched, text)) = trigger.and_then(Trigger::awaited_text) else {
            return false;
        };
        // The roles may have changed meanwhile.
        let printer = match watched {
            WatchedServer::Leader | WatchedServer::Follower => WatchedServer::Any,
            other => other,
        };
        let late = self.backend.now().saturating_sub(due);
        let is_missed = late >= StepDelay::MIN
            && self.backend.last_printed_at(&printer.to_string(), text) > Some(due);
        if is_missed {
            let reason = format!(
                "its trigger was armed {} late, because another fault was still in progress, and the text was printed meanwhile",
                paxosctl_text::time(micros(late))
            );
            self.omit(injection, &ResolveError(reason));
        }
        is_missed
    }

    /// Records the late arming of a trigger on a file operation or a failpoint. Nothing shows whether its event occurred meanwhile.
    pub(super) fn note_arming_delay(&mut self, injection: InjectionId, due: Duration) {
        let fault = &self.plan.faults[injection.fault];
        let activity = fault.when.as_ref().and_then(Trigger::activity);
        if matches!(activity, Some(Activity::File(_) | Activity::Failpoint(_)))
            && let Some(wait) =
                self.blockages
                    .wait_since(Task::Inject(injection), due, StepDelay::MIN)
        {
            let step = PlanStep::Arming {
                fault: fault.id.clone(),
                firing: injection.number,
            };
            self.record_delay(step, &wait, self.backend.now());
        }
    }
}
