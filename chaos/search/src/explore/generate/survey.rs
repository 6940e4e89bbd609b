//! Generates the *survey*: the run that shows the first sweeps the events of an ordinary recovery, of an election, and of each action.

use super::fresh::{Limits, TAIL};
use super::traffic::Volume;
use crate::explore::corpus::stimulus::{Injection, Stimulus};
use crate::explore::kinds::restarts;
use crate::explore::modes::Mode;
use crate::explore::profile::Profile;
use crate::explore::trial::Trial;
use paxosctl_engine::fault::isolate::ISOLATE;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::step::STEP;
use paxosctl_engine::fault::stop::STOP;
use paxosctl_engine::fault::{FaultKind, NodeSelector};

impl Profile {
    pub(in crate::explore) fn survey(&self, name: String, limits: &Limits) -> Option<Trial> {
        let mut sweep = self.empty_sweep(&name, self.sizes[0], limits, false);
        let (pace, ready) = (
            sweep.schedule.pace,
            self.timing.usual_restart().as_secs_f64(),
        );
        let injection = |kind: &FaultKind, target: &NodeSelector, paces: f64| Injection {
            kind: kind.name.to_owned(),
            action: None,
            armed: None,
            at_call: None,
            target: target.clone(),
            at: 0.0,
            lasts: paces * pace,
            ready: if restarts(kind) { ready } else { 0.0 },
        };
        let [follower, leader] = if sweep.schedule.has_leader && self.sizes[0] > 1 {
            [NodeSelector::Follower, NodeSelector::Leader]
        } else {
            [
                sweep.schedule.any_server(),
                NodeSelector::node(&sweep.schedule.targets()[0]),
            ]
        };
        let claimed = |kinds: [&'static FaultKind; 3]| {
            let is_claimed = |kind: &&FaultKind| sweep.schedule.kinds.contains(*kind);
            kinds.into_iter().find(is_claimed).unwrap_or(kinds[0])
        };
        let crash = claimed([&KILL, &STOP, &POWER_OFF]);
        let cut = claimed([&PARTITION, &PAUSE, &ISOLATE]);
        let outages = [
            injection(crash, &follower, 3.0),
            injection(crash, &leader, 2.0),
            injection(cut, &leader, 2.5),
            injection(cut, &follower, 3.0),
        ];
        let actions = sweep.actions.iter().map(|action| Injection {
            action: Some(action.name.clone()),
            ..injection(
                &STEP,
                &NodeSelector::Servers,
                if action.removes { 3.0 } else { 0.0 },
            )
        });
        let limit = self.sweep_limit() * 2.0 / pace;
        for fault in Vec::from_iter(outages.into_iter().chain(actions)) {
            let stimulus = Stimulus {
                faults: vec![fault],
                ..Stimulus::default()
            };
            if sweep.now < limit && sweep.can_repeat(&stimulus) {
                sweep.repeat(&stimulus);
                sweep.now += stimulus.span(ready) / pace + TAIL;
            }
        }
        if sweep.schedule.kinds.is_empty() {
            return None;
        } else if sweep.schedule.is_empty() {
            // The load has events of its own.
            sweep.now += 2.0 * TAIL;
        }
        sweep.schedule.end = sweep.now - TAIL;
        let workload = (self.workloads[0], Mode::Plain);
        let mut trial = self.sweep_trial(name, "survey", sweep, workload, Volume::Moderate);
        // The survey also shows whether the system works on breakable disks.
        trial.candidate.is_breakable = self.has_disks.unwrap_or(true);
        Some(trial)
    }
}
