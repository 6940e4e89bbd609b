//! Records how the probes for faults' targets have delayed the schedule. `check::probe_delays` draws the consequences.

use std::time::Duration;

use super::InjectionId;
use crate::history::micros;
use crate::record::ProbeDelay;
use crate::run::{Run, Task, TaskQueue};

/// A target that resolves faster has needed no probe.
const MIN_PROBE_TIME: Duration = Duration::from_millis(1);
/// Any probe takes some time, so shorter delays count as part of the schedule.
const MIN_DELAY: Duration = Duration::from_millis(100);

/// Consecutive probes, each of which has held up the next. Their delays add up.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProbeChain {
    begun: Duration,
    ended: Duration,
    delay: Duration,
}

impl Run<'_> {
    /// Records the latest probe, if its chain was slow. Without the probe, the fault would have healed at `heals_at`.
    pub(in crate::run) fn note_probe_delay(
        &mut self,
        injection: InjectionId,
        planned: Duration,
        begun: Duration,
        heals_at: Option<Duration>,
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
        let held_up = Vec::from_iter(queue.keys().take_while(|(at, _)| *at < chain.ended));
        self.faults.probe_chain = (!held_up.is_empty()).then_some(chain);
        if chain.delay < MIN_DELAY {
            return;
        }
        let late_heals = held_up.iter().map(|(_, task)| match task {
            Task::Inject(other) => {
                chain.ended + self.plan.faults[other.fault].lasts.unwrap_or_default()
            }
            Task::Heal(_) | Task::Traffic(_) => chain.ended,
        });
        // The recovery moves with the heal, so a step shortly after the late heal is affected too.
        let (healed, margin) = (heals_at.unwrap_or(begun), 2 * chain.delay);
        let heals_near_a_step = queue
            .keys()
            .any(|(at, _)| (healed..healed + margin).contains(at));
        let mut traffic_changes = self.plan.traffic.iter().flat_map(|it| [it.at, it.ends()]);
        self.faults.probe_delays.push(ProbeDelay {
            fault: self.plan.faults[injection.fault].id.clone(),
            firing: injection.number,
            at_us: micros(chain.begun),
            delay_us: micros(chain.delay),
            until_us: micros(late_heals.fold(healed, Duration::max) + margin),
            is_overtaken: traffic_changes.any(|at| chain.begun < at && at < chain.ended),
            meets_other_steps: earlier.is_some() || !held_up.is_empty() || heals_near_a_step,
        });
    }
}
