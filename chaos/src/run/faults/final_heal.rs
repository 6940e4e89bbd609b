//! The final heal, which ends the faults that have no duration.

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_faults::link::Rule;

use super::holds::Hold;
use super::rules::target_names;
use super::{ActionOrigin, InjectionId};
use crate::name;
use crate::plan::{Traffic, is_foreground_action};
use crate::run::{Run, RunAbort, Task};
use crate::saved::history::{FaultStep, HEAL, Phase};
use crate::saved::record::StepDelay;
use crate::under_test::Action;

/// Maximum time that a client may take to leave after the final heal.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(60);

impl ActionOrigin {
    /// The final heal. Its second round starts the nodes that were busy in the first.
    pub(super) fn final_heal(round: u32) -> ActionOrigin {
        ActionOrigin {
            task: None,
            fault: HEAL.to_owned(),
            injection: round,
            step: FaultStep::Heal,
            planned: "heal all".to_owned(),
            call: None,
        }
    }
}

impl Run<'_> {
    /// Whether the plan is over, now that its last time has passed. A client may need the final heal in order to leave.
    pub(in crate::run) fn is_final_heal_due(&mut self) -> bool {
        let traffic_end = self.plan.traffic.iter().map(Traffic::ends).max();
        let ends_plan = |task: Task| {
            task.injection().is_some_and(|injection| {
                let fault = &self.plan.faults[injection.fault];
                is_foreground_action(self.plan, fault)
                    && Some(fault.injection_time(injection.number)) >= traffic_end
            })
        };
        if self.jobs.iter().filter_map(|job| job.task()).any(ends_plan) {
            self.steps.planned_end = self.backend.now();
            return false;
        }
        // A step in progress may yet fire a trigger.
        (self.jobs.is_empty() || self.waiting.is_empty())
            && self.queue.len() == self.script.held_back.len()
            && self.steps.tasks().all(|task| matches!(task, Task::Heal(_)))
    }

    /// Heals all faults, and lets the remaining steps finish.
    pub(in crate::run) fn final_heal(&mut self) -> Result<(), RunAbort> {
        let (due, now) = (self.steps.planned_end, self.backend.now());
        if let Some((late, _)) = self.steps.latest
            && now >= due + StepDelay::MIN
        {
            let mut active = self.faults.active();
            active.retain(|injection| self.plan.faults[injection.fault].lasts.is_none());
            for injection in active {
                self.record_wait(Task::Heal(injection), due..now, self.plan_step(late));
            }
        }
        self.heal_all()?;
        self.script.give_up_at = Some(now + LEAVE_TIMEOUT);
        while !(self.queue.is_empty() && self.steps.is_empty() && self.jobs.is_empty()) {
            if !self.dispatch()? {
                self.await_next_task(None)?;
            }
            if (self.stop)() {
                return Err(RunAbort::Stopped);
            }
        }
        Ok(())
    }

    /// Heals all faults: first pauses, then links, then nodes that are down. A process that exited unexpectedly stays
    /// down, since that is a finding.
    pub(in crate::run) fn heal_all(&mut self) -> Result<(), RunAbort> {
        let now = self.backend.now();
        self.phase(Phase::Heal, now);
        let cause = ActionOrigin::final_heal(1);
        let nodes = self.faults.holds.release_all(Hold::Paused);
        if !nodes.is_empty() {
            self.act_at_once(&cause, Action::Resume { nodes });
        }
        let links = std::mem::take(&mut self.faults.links);
        if !links.is_empty() {
            let rules: Vec<Rule> = links.into_values().flatten().collect();
            self.apply_links(&cause, target_names(&rules));
        }
        if !std::mem::take(&mut self.faults.responses).is_empty() {
            self.apply_responses(&cause, Vec::new());
        }
        self.heal_all_host_faults(&cause);
        let mut holders = BTreeSet::<InjectionId>::from_iter(self.faults.holds.injections());
        holders.retain(|holder| self.steps.tasks().all(|task| task != Task::Heal(*holder)));
        let mut free = Vec::new();
        for holder in holders {
            let nodes = self.faults.holds.nodes(holder);
            if self.is_busy(&nodes) {
                self.steps.add_final_heal(holder, nodes, now);
            } else {
                free.extend(self.faults.holds.release(holder).0);
            }
        }
        name::sort(&mut free);
        if !free.is_empty() {
            let start = |nodes| Action::Start { nodes };
            self.restore_nodes(&cause, (free, Vec::new()), start, "it is removed");
        }
        self.check_target()
    }
}
