//! Operator actions and membership changes as faults.
//!
//! Only the actions that the description declares `safe` are drawn, and only on the servers for which it says so. A
//! crash during an action aims at the events that are peculiar to it, such as the rename that ends a defragmentation:
//! those that runs with this action produced, and no run without actions.

use rand::RngExt;
use rand::seq::IndexedRandom;

use super::schedule::Schedule;
use crate::explore::Explorer;
use crate::explore::candidate::fault::{Action, Argument};
use crate::explore::summary::reach::ActionCoverage;
use crate::explore::trial::Trial;
use crate::explore::vocabulary::Vocabulary;
use crate::fault::step::STEP;
use crate::system::{Group, OperatorAction, SafeTarget};

/// The smallest group from which a server is removed.
const MIN_MEMBERS: usize = 3;
/// Bounds on the seconds from the start of an action to a timed crash. Its command must first reach the server.
const CRASH_DELAY: (f64, f64) = (0.015, 0.4);

/// An action that may run at any time on any of its targets.
#[derive(Debug, Clone)]
pub(in crate::explore) struct SafeAction {
    pub name: String,
    targets: Vec<String>,
    /// Whether it removes a server, which its heal adds again.
    removes: bool,
}

impl Explorer {
    pub(in crate::explore) fn action_problem(
        &self,
        name: &str,
    ) -> Option<(&'static str, &'static str)> {
        let base = &self.profile.subject.base;
        base.system
            .description()?
            .action_problem(name, &base.servers(), &|_| true)
    }

    /// The actions that have a target in the schedule's cluster.
    pub(in crate::explore) fn safe_actions(&self, schedule: &Schedule) -> Vec<SafeAction> {
        let system = &self.profile.subject.base.system;
        let Some(operator) = system.description().map(|known| &known.operator) else {
            return Vec::new();
        };
        let layout = system.layout(schedule.servers.len() as u16);
        let actions = operator.actions.iter().map(|(name, action)| {
            let removes = operator.removes(name);
            let groups = layout.groups.iter().filter(|group| {
                action.role.as_ref().is_none_or(|role| *role == group.role)
                    && !schedule.spared.iter().any(|server| group.contains(server))
                    && (!removes || (group.servers.len() >= MIN_MEMBERS && group.tolerates > 0))
            });
            let groups: Vec<&Group> = groups.collect();
            let is_whole = schedule.has_leader && groups.len() == layout.groups.len();
            SafeAction {
                name: name.clone(),
                targets: targets(action, &groups, is_whole),
                removes,
            }
        });
        actions
            .filter(|it| !it.targets.is_empty() && self.action_problem(&it.name).is_none())
            .collect()
    }

    /// Adds the faults of a run that centres on one action.
    pub(in crate::explore) fn action_run(&self, schedule: &mut Schedule, actions: &[SafeAction]) {
        let weighted = actions.iter().map(|action| {
            let is_running =
                (self.running.iter()).any(|it| it.candidate.actions() == [&*action.name]);
            let has_files =
                |seen: &Vocabulary| seen.without(&self.vocabulary).has_file_operations();
            let weight = match self.action_events.get(&action.name) {
                // Each action first gets a run of its own, which shows its events.
                None if !is_running => 100,
                _ if !is_running && self.is_undecided_after(&action.name) => 100,
                _ if !is_running
                    && self
                        .report
                        .reach
                        .actions
                        .get(&action.name)
                        .is_some_and(ActionCoverage::has_only_failed) =>
                {
                    20
                }
                // A crash does most harm to an action that rearranges files.
                Some(seen) if has_files(seen) && !action.removes => 4,
                _ => 1,
            };
            (action, weight)
        });
        let action = schedule.pick(&weighted.collect::<Vec<_>>());
        if self.profile.subject.spares_majority() {
            return schedule.sequential_actions(action);
        }
        let seen = self.action_events.get(&action.name);
        let events = seen.map(|seen| seen.without(&self.vocabulary));
        let crash_share = match schedule.rng.random_range(0..10) {
            0..2 if schedule.has_orders() => {
                schedule.orders();
                0.0
            }
            2 => {
                schedule.background();
                0.0
            }
            _ => 0.85,
        };
        let events = [&events.unwrap_or_default(), &self.vocabulary];
        schedule.repeated_action(action, crash_share, events);
    }

    /// Keeps the events of a run with actions apart, since no other run can wait for them.
    pub(in crate::explore) fn learn_action(&mut self, trial: &Trial, vocabulary: &Vocabulary) {
        if let [name] = &trial.candidate.actions()[..] {
            let events = self.action_events.entry((*name).to_owned()).or_default();
            events.merge(vocabulary.without(&self.vocabulary));
        }
    }
}

/// The targets on which an action is safe. `is_whole` says that `groups` are the whole cluster, and it has a leader probe.
fn targets(action: &OperatorAction, groups: &[&Group], is_whole: bool) -> Vec<String> {
    let select = |selector: &str, min_servers: usize| -> Vec<String> {
        let groups = groups.iter().filter(|it| it.servers.len() >= min_servers);
        let targets = groups.filter_map(|group| match is_whole {
            true => Some(selector.to_owned()),
            false => (group.has_leader).then(|| format!("{selector} of {}", group.name)),
        });
        targets.collect()
    };
    match action.safe {
        None => Vec::new(),
        Some(SafeTarget::Leader) => select("leader", 1),
        Some(SafeTarget::Follower) => select("follower", 2),
        Some(SafeTarget::Any) => {
            let servers = groups.iter().flat_map(|group| group.servers.clone());
            servers.chain(select("leader", 1)).collect()
        }
    }
}

impl Schedule {
    /// The fault that runs an action, and its target.
    fn invoke(&mut self, action: &SafeAction) -> (Action, String) {
        self.kinds.insert(STEP.name);

        let target = action.targets.choose(&mut self.rng).expect("not empty");
        (
            Action::new(&STEP, target, Argument::Name(action.name.clone())),
            target.clone(),
        )
    }

    /// Adds actions at random times to the faults of another strategy.
    pub(in crate::explore) fn scatter_actions(&mut self, actions: &[SafeAction]) {
        let actions: Vec<_> = actions.iter().filter(|it| !it.removes).collect();
        let mut at = self.between(0.5, 2.0);
        while let Some(action) = actions.choose(&mut self.rng).filter(|_| at < self.end) {
            let (fault, _) = self.invoke(action);
            self.add(at, 0.0, fault);
            at += self.between(0.4, 2.5);
        }
    }

    /// Runs an action again and again. `events` are those peculiar to it, and those of every run.
    fn repeated_action(&mut self, action: &SafeAction, crash_share: f64, events: [&Vocabulary; 2]) {
        let mut at = self.between(1.0, 2.0).min(self.end / 2.0);
        while at < self.end {
            let (fault, mut target) = self.invoke(action);
            let (mut lasts, mut crash_at, mut rest) = (0.0, at, self.between(1.0, 2.5));
            if action.removes {
                lasts = self.between(2.0, 6.0);
                // Any server may crash, during either of the two changes.
                crash_at += self.pick(&[(0.0, 1), (lasts / 2.0, 1), (lasts, 2)]);
                target = self.any_target();
                rest += 4.0 + self.restart;
            }
            self.add(at, lasts, fault);
            if self.chance(crash_share) && crash_at < self.end {
                self.crash_during(crash_at, &target, events);
                rest += self.restart;
            }
            at += lasts + rest;
        }
    }

    /// A crash soon after `at`: at an event, or else on `target`.
    fn crash_during(&mut self, at: f64, target: &str, events: [&Vocabulary; 2]) {
        let down = self.instant();
        let when = match self.rng.random_range(0..10) {
            0..6 => self.crash_point(events[0]),
            6 => self.crash_point(&events[1].file_operations()),
            _ => None,
        };
        if let Some(when) = when {
            let crash = self.crash("trigger()");
            let when = when.armed_at(at);
            return self.add_triggered(when, 1, down, crash);
        }
        let (crash, delay) = (self.crash(target), self.crash_delay());
        self.add(at + delay, down, crash);
    }

    fn crash_delay(&mut self) -> f64 {
        self.between(CRASH_DELAY.0, CRASH_DELAY.1) / self.pace
    }

    /// Runs an action with one faulty server at a time. A removal is the run's only fault, because nothing tells when the
    /// new member holds all the data.
    fn sequential_actions(&mut self, action: &SafeAction) {
        let mut now = 0.0;
        while now < self.end {
            let ((fault, target), gap) = (self.invoke(action), self.between(2.0, 3.5));
            if action.removes {
                return self.add(gap.min(self.end / 2.0), gap, fault);
            }
            let previous = self.len();
            self.add_after(previous, gap, 0.0, fault);
            if previous > 0 && self.chance(0.6) {
                let (crash, delay) = (self.crash(&target), self.crash_delay());
                let down = self.instant();
                self.add_after(previous, gap + delay, down, crash);
                now += down + self.restart;
            }
            now += gap;
        }
    }
}
