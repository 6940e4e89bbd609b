//! Records how the probes for faults' targets have delayed the schedule. `check::delays` draws the consequences.

use std::time::Duration;

use super::InjectionId;
use crate::history::micros;
use crate::record::ProbeDelay;
use crate::run::{Run, TaskQueue};

/// A target that resolves faster has needed no probe.
const MIN_PROBE_TIME: Duration = Duration::from_millis(1);

/// Consecutive probes, each of which has held up the next. Their delays add up.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProbeChain {
    begun: Duration,
    ended: Duration,
    delay: Duration,
}

impl Run<'_> {
    /// Records the latest probe, if its chain was slow.
    pub(in crate::run) fn note_probe_delay(
        &mut self,
        injection: InjectionId,
        planned: Duration,
        begun: Duration,
        queue: &TaskQueue,
    ) {
        let probe_time = self.faults.probe_time;
        if probe_time < MIN_PROBE_TIME {
            return;
        }
        let earlier = self.faults.probe_chain.filter(|it| planned < it.ended);
        let chain = ProbeChain {
            begun: earlier.map_or(begun, |it| it.begun),
            ended: begun + probe_time,
            delay: earlier.map_or(probe_time, |it| it.delay + probe_time),
        };
        let has_held_up = queue.keys().next().is_some_and(|(at, _)| *at < chain.ended);
        self.faults.probe_chain = has_held_up.then_some(chain);
        if chain.delay >= ProbeDelay::MIN {
            self.faults.probe_delays.push(ProbeDelay {
                fault: self.plan.faults[injection.fault].id.clone(),
                firing: injection.number,
                from_us: micros(chain.begun),
                to_us: micros(chain.ended),
            });
        }
    }
}
