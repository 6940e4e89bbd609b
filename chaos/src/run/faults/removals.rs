//! Membership changes of an external system: operator actions that remove a server, and that add a removed or a new one.
//!
//! A command that fails may have taken effect. Three rules keep that from being blamed on the system:
//!
//! - A server is *absent* from the first attempt to remove it until it has been added and is ready. It may exit, but
//!   not crash, and counts as down in every quorum. A majority of all servers without it is a majority of both memberships.
//! - Commands are repeated until they succeed. A change that never completes makes the run inconclusive.
//! - The server is killed and wiped only after its removal has succeeded, and wiped only once: later it may have voted.
//!
//! A new server is absent from the start, and a learner until it has been promoted.
//!
//! A removed server keeps running until it is to be added, because it must not serve stale data meanwhile.

use std::collections::VecDeque;
use std::time::Duration;

use super::operator::RETRY_PAUSE;
use super::{ActionOrigin, InjectionId, Job, Run};
use crate::crash_report::Crash;
use crate::fault::FaultEffect;
use crate::name::server_of;
use crate::plan::Fault;
use crate::saved::history::{FaultStep, micros};
use crate::saved::record::Removal;
use crate::system::Membership;
use crate::under_test::{Action, ExitStatus, NodeChange};

/// A server that may not be a member.
pub(super) struct Absence {
    server: String,
    /// `None` for a new server.
    remover: Option<InjectionId>,
    /// The addition or promotion in progress, and the promotion that waits for it.
    additions: VecDeque<Addition>,
    /// Whether an action has been requested that adds it as a learner.
    is_learner: bool,
    /// The step and the action to which an exit belongs once that addition is complete.
    added_by: Option<(ActionOrigin, String)>,
    /// Whether it crashed while it joined, which makes the absence permanent.
    has_crashed: bool,
}

struct Addition {
    injection: InjectionId,
    cause: ActionOrigin,
    action: String,
    is_promotion: bool,
    stage: Stage,
    /// The last reason that the server did not join.
    problem: Option<String>,
}

#[derive(Clone, Copy)]
enum Stage {
    /// Waiting for the removal to succeed.
    Requested,
    /// The server was killed. Waiting for the command, if that comes first.
    Stopped,
    /// The server is being wiped and started. Its command runs afterwards, if that comes second.
    Started,
    /// Waiting until the server is ready. If it exits, it is started again, but not before this time.
    Joining(Duration),
}

impl Absence {
    fn new(server: &str, remover: Option<InjectionId>) -> Absence {
        Absence {
            server: server.to_owned(),
            remover,
            additions: VecDeque::new(),
            is_learner: false,
            added_by: None,
            has_crashed: false,
        }
    }

    /// The injections that are adding or promoting the server.
    pub fn adders(&self) -> impl Iterator<Item = InjectionId> {
        self.additions.iter().map(|addition| addition.injection)
    }

    fn is_joining(&self) -> bool {
        (self.additions.front()).is_some_and(|it| !matches!(it.stage, Stage::Requested))
    }

    /// Whether an action may add the server now.
    fn can_be_added(&self) -> bool {
        self.additions.is_empty() && !self.is_learner
    }

    fn request(&mut self, injection: InjectionId, cause: &ActionOrigin, action: &str) {
        self.additions.push_back(Addition {
            injection,
            cause: cause.clone(),
            action: action.to_owned(),
            is_promotion: self.is_learner,
            stage: Stage::Requested,
            problem: None,
        });
    }
}

impl Run<'_> {
    /// Whether this server, or the server of this process, may not be a member.
    pub(in crate::run) fn is_absent(&self, node: &str) -> bool {
        self.absent_servers()
            .any(|server| server == server_of(node))
    }

    /// Whether this server, or the server of this process, is absent and no learner, so that only its addition starts it.
    pub(super) fn is_out(&self, node: &str) -> bool {
        let mut absences = self.operations.absences.iter();
        absences.any(|it| it.server == server_of(node) && it.added_by.is_none())
    }

    /// Whether this is a new server that no action has begun to add.
    pub(super) fn is_newcomer(&self, node: &str) -> bool {
        let mut absences = self.operations.absences.iter();
        absences.any(|it| it.server == node && it.remover.is_none() && it.can_be_added())
    }

    /// Records that the servers beyond the initial members are absent and down.
    pub(in crate::run) fn register_newcomers(&mut self) {
        for server in self.plan.newcomers() {
            self.tracker.ended(&server);
            self.operations.absences.push(Absence::new(&server, None));
            self.operations.removals.push(Removal {
                server,
                is_new: true,
                ..Removal::default()
            });
        }
    }

    pub(super) fn absent_servers(&self) -> impl Iterator<Item = &String> {
        self.operations
            .absences
            .iter()
            .map(|absence| &absence.server)
    }

    /// Whether the fault is a removal, and another server's absence is not yet over or permanent.
    pub(super) fn removal_must_wait(&self, fault: &Fault) -> bool {
        let description = self.plan.system.description();
        let is_changing = |absence: &Absence| {
            !absence.additions.is_empty()
                || absence.remover.is_some_and(|remover| {
                    self.operations.has_job(remover)
                        || (self.plan.faults[remover.fault].lasts.is_some() && !absence.has_crashed)
                })
        };
        self.operations.absences.iter().any(is_changing)
            && description.is_some_and(|it| it.operator.is_removal(&fault.spec))
    }

    pub(super) fn remove_server(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        server: &str,
        action: &str,
    ) {
        let layout = self.plan.layout();
        let refusal = if layout.group_of(server).is_none() {
            Some("it is not a server")
        } else if self.is_absent(server) {
            Some("it is already removed")
        } else if self.removal_must_wait(&self.plan.faults[injection.fault]) {
            Some("another membership change is in progress")
        } else if !layout.has_quorums(|other| other != server && !self.is_absent(other)) {
            Some("the remaining servers would be no quorum of the original cluster")
        } else {
            None
        };
        if let Some(reason) = refusal {
            return self.record_refusal(cause, server, action, reason);
        }
        self.operator_backend().set_member(server, false);
        self.operations.removals.push(Removal {
            server: server.to_owned(),
            from_us: micros(self.backend.now()),
            ..Removal::default()
        });
        self.operations
            .absences
            .push(Absence::new(server, Some(injection)));
        self.start_job(injection, cause, server, action);
    }

    pub(super) fn add_server(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        server: &str,
        action: &str,
    ) {
        let membership = self.operator().and_then(|it| it.membership(action));
        let mut absences = self.operations.absences.iter_mut();
        let Some(absence) = absences.find(|it| it.server == server && it.can_be_added()) else {
            let reason = "it is not removed, nor beyond the plan's `cluster.members`";
            return self.record_refusal(cause, server, action, reason);
        };
        absence.request(injection, cause, action);
        absence.is_learner = matches!(membership, Some(Membership::Learner(_)));
    }

    pub(super) fn promote_server(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        server: &str,
        action: &str,
    ) {
        let mut absences = self.operations.absences.iter_mut();
        let is_due = |it: &Absence| {
            it.is_learner && !it.has_crashed && !it.additions.iter().any(|it| it.is_promotion)
        };
        match absences.find(|it| it.server == server && is_due(it)) {
            Some(absence) => absence.request(injection, cause, action),
            None => self.record_refusal(cause, server, action, "it is not a learner"),
        }
    }

    /// Adds the server that this injection removed, if any.
    pub(super) fn heal_removal(&mut self, injection: InjectionId, cause: &ActionOrigin) {
        let action = self.operator().and_then(|it| it.add_action());
        let mut absences = self.operations.absences.iter_mut();
        let absence = absences.find(|it| it.remover == Some(injection) && it.can_be_added());
        if let Some((absence, action)) = absence.zip(action) {
            absence.request(injection, cause, action);
        }
    }

    /// Takes at most one step for each server, so that the observations of one step arrive before the next.
    pub(super) fn advance_absences(&mut self) {
        let mut is_joining = self.operations.absences.iter().any(Absence::is_joining);
        for mut absence in std::mem::take(&mut self.operations.absences) {
            // Servers join one at a time, so that each knows the members.
            if (is_joining && !absence.is_joining()) || !self.advance_addition(&mut absence) {
                is_joining |= absence.is_joining();
                self.operations.absences.push(absence);
                continue;
            }
            self.operator_backend().set_member(&absence.server, true);
            self.removal(&absence.server).to_us = Some(micros(self.backend.now()));
        }
    }

    /// The record of an absent server's removal.
    fn removal(&mut self, server: &str) -> &mut Removal {
        let mut removals = self.operations.removals.iter_mut();
        removals
            .rfind(|it| it.server == server)
            .expect("every absence is recorded")
    }

    /// Returns whether the server is a voting member now.
    fn advance_addition(&mut self, absence: &mut Absence) -> bool {
        let (server, Some(addition)) = (&absence.server, absence.additions.front_mut()) else {
            return false;
        };
        let action = &addition.action;
        let rejoin = self
            .operator()
            .and_then(|it| it.membership(action)?.rejoin());
        let will_vote = !absence.is_learner || addition.is_promotion;
        let (injection, cause, now) = (addition.injection, &addition.cause, self.backend.now());
        let has_job = absence
            .remover
            .is_some_and(|it| self.operations.has_job(it))
            || self.operations.has_job_on(injection, server);
        let is_down = self.tracker.down().contains(server);
        let has_exited = self
            .tracker
            .down()
            .iter()
            .any(|node| server_of(node) == server);
        let is_started =
            will_vote && matches!(addition.stage, Stage::Joining(_)) && !has_job && !has_exited;
        let started_us = &mut self.removal(server).started_us;
        *started_us = is_started.then(|| started_us.unwrap_or(micros(now)));
        match addition.stage {
            _ if self.is_busy(std::slice::from_ref(server)) => {}
            Stage::Requested | Stage::Stopped if has_job => {}
            Stage::Requested => {
                self.removal(server).may_vote_us = will_vote.then_some(micros(now));
                addition.stage = Stage::Joining(now);
                if !addition.is_promotion {
                    self.kill_absent(cause, server);
                    addition.stage = Stage::Stopped;
                }
                if rejoin.is_none_or(|it| !it.start_first) {
                    self.start_job(injection, cause, server, action);
                }
            }
            _ if self.faults.holds.is_held(server) => {}
            // A `restart` fault has started it.
            Stage::Stopped if !is_down => self.kill_absent(cause, server),
            Stage::Stopped => {
                let rejoin = rejoin.expect("a promotion skips this stage");
                self.operator_backend().prepare_rejoin(server, rejoin);
                self.start_absent(cause, server);
                addition.stage = Stage::Started;
            }
            Stage::Started => {
                if rejoin.is_some_and(|it| it.start_first) {
                    self.start_job(injection, cause, server, action);
                }
                addition.stage = Stage::Joining(now + RETRY_PAUSE);
            }
            Stage::Joining(_) if has_exited && !is_down => self.kill_absent(cause, server),
            Stage::Joining(due) if is_down && now >= due => {
                self.start_absent(cause, server);
                addition.stage = Stage::Joining(now + RETRY_PAUSE);
            }
            Stage::Joining(_) if is_down || has_job => {}
            // A learner need not serve clients, and so need not become ready. It must only outlive a refusal of its start.
            Stage::Joining(due)
                if self.crashes.starting.contains(server) && (will_vote || now < due) => {}
            Stage::Joining(_) => {
                self.record_end(cause, action);
                absence.added_by = Some((cause.clone(), action.clone()));
                absence.additions.pop_front();
                return will_vote;
            }
        }
        false
    }

    /// Kills a server that may exit by itself at any moment.
    fn kill_absent(&mut self, cause: &ActionOrigin, server: &str) {
        let nodes = vec![server.to_owned()];
        self.run_job(Job::new(cause, Action::Kill { nodes }).optional());
        self.tracker.ended(server);
    }

    fn start_absent(&mut self, cause: &ActionOrigin, server: &str) {
        self.crashes.starting.insert(server.to_owned());
        self.act(
            cause,
            Action::Start {
                nodes: vec![server.to_owned()],
            },
        );
    }

    /// Records the exit of an absent server: as an effect of its membership change, unless it is a crash.
    pub(in crate::run) fn handle_absent_exit(
        &mut self,
        node: String,
        status: String,
        last_lines: Vec<String>,
    ) {
        let (server, now) = (server_of(&node), self.backend.now());
        let index = self
            .operations
            .absences
            .iter()
            .position(|it| it.server == server);
        let (Some(index), Some(operator)) = (index, self.operator()) else {
            return;
        };
        let Absence {
            remover,
            additions,
            added_by,
            ..
        } = &mut self.operations.absences[index];
        let (remover, added_by) = (*remover, added_by.clone());
        let joining = additions
            .front_mut()
            .filter(|it| matches!(it.stage, Stage::Started | Stage::Joining(_)))
            .map(|addition| {
                let last = last_lines.last().map_or_default(|line| format!(": {line}"));
                addition.problem = Some(paxosctl_text::message(&format!("{status}{last}")));
                (addition.cause.clone(), addition.action.clone())
            })
            .or(added_by);
        let removal = remover.map(|it| (it, self.plan.faults[it.fault].spec.effect()));
        let (cause, action) = match (joining.clone(), removal) {
            (Some(joining), _) => joining,
            (None, Some((remover, FaultEffect::Step(action)))) => {
                (self.cause(remover, FaultStep::Break), action)
            }
            (None, _) => return self.record_death(now, node, status, last_lines),
        };
        self.removal(server).started_us = None;
        let exit = ExitStatus::parse(&status);
        let is_excused = match exit.crash(&last_lines) {
            // The command that removes a server may kill it.
            None => {
                joining.is_none() || !matches!(exit, ExitStatus::Signal(9) | ExitStatus::Code(137))
            }
            Some(Crash::Fault) => false,
            Some(Crash::Unclear) => {
                if !operator.actions[&action].may_abort {
                    self.removal(server).unclear_exit = Some(action.clone());
                }
                true
            }
            Some(Crash::Abort) => {
                self.removal(server)
                    .aborts
                    .push((micros(now), action.clone()));
                operator.actions[&action].may_abort
            }
        };
        if !is_excused {
            // As after any other start, a server that crashed stays down.
            if joining.is_some() {
                self.operations.absences[index].has_crashed = true;
                for addition in std::mem::take(&mut self.operations.absences[index].additions) {
                    self.cancel_jobs(addition.injection);
                    self.record_end(&addition.cause, &addition.action);
                }
                self.finish_deferred();
            }
            return self.record_death(now, node, status, last_lines);
        }
        let nodes = vec![node.clone()];
        let changes = vec![NodeChange::Exited { node, status }];
        self.apply_changes(&changes, micros(now));
        let action = Action::Fall {
            nodes: nodes.clone(),
        };
        self.record(self.line(&cause, micros(now), nodes, action, (changes, None)));
    }

    /// Records the incomplete additions as failed. Their servers stay absent.
    pub(super) fn abandon_additions(&mut self) {
        let absences = self.operations.absences.iter_mut();
        let open = absences.flat_map(|it| {
            it.additions
                .drain(..)
                .map(|addition| (it.server.clone(), addition))
        });
        for (server, addition) in Vec::from_iter(open) {
            let problem = addition
                .problem
                .map_or(String::new(), |it| format!(" ({it})"));
            let reason = format!("it had not joined by the end of the run{problem}");
            self.record_refusal(&addition.cause, &server, &addition.action, &reason);
        }
    }
}
