//! Membership changes of an external system: operator actions that remove a server and add it again.
//!
//! A command that fails may have taken effect. Three rules keep that from being blamed on the system:
//!
//! - A server is *absent* from the first attempt to remove it until it has been added and is ready. It may exit, but
//!   not crash, and counts as down in every quorum. A majority of all servers without it is a majority of both memberships.
//! - Commands are repeated until they succeed. A change that never completes makes the run inconclusive.
//! - The server is killed and wiped only after its removal has succeeded, and wiped only once: later it may have voted.
//!
//! A removed server keeps running until it is to be added, because it must not serve stale data meanwhile.

use std::time::Duration;

use super::operator::RETRY_PAUSE;
use super::{ActionOrigin, InjectionId, Job, Run};
use crate::fault::FaultEffect;
use crate::history::{FaultStep, micros};
use crate::name::server_of;
use crate::plan::Fault;
use crate::record::Removal;
use crate::system::Rejoin;
use crate::under_test::{Action, Crash, ExitStatus, NodeChange};

/// A server that may not be a member.
pub(super) struct Absence {
    server: String,
    remover: InjectionId,
    addition: Option<Addition>,
    /// Whether it crashed while it joined, which makes the absence permanent.
    has_crashed: bool,
}

struct Addition {
    injection: InjectionId,
    cause: ActionOrigin,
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
    /// The injection that is adding the server.
    pub fn adder(&self) -> Option<InjectionId> {
        self.addition.as_ref().map(|addition| addition.injection)
    }

    fn is_joining(&self) -> bool {
        self.addition
            .as_ref()
            .is_some_and(|it| !matches!(it.stage, Stage::Requested))
    }

    fn request_addition(&mut self, injection: InjectionId, cause: &ActionOrigin) {
        self.addition.get_or_insert(Addition {
            injection,
            cause: cause.clone(),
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
            absence.addition.is_some()
                || self.operations.has_job(absence.remover)
                || (self.plan.faults[absence.remover.fault].lasts.is_some() && !absence.has_crashed)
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
            to_us: None,
            started_us: None,
            aborts: Vec::new(),
            unclear_exit: None,
        });
        self.operations.absences.push(Absence {
            server: server.to_owned(),
            remover: injection,
            addition: None,
            has_crashed: false,
        });
        self.start_job(injection, cause, server, action);
    }

    pub(super) fn add_server(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        server: &str,
        action: &str,
    ) {
        let mut absences = self.operations.absences.iter_mut();
        match absences.find(|it| it.server == server && it.addition.is_none()) {
            Some(absence) => absence.request_addition(injection, cause),
            None => self.record_refusal(cause, server, action, "it is not removed"),
        }
    }

    /// Adds the server that this injection removed, if any.
    pub(super) fn heal_removal(&mut self, injection: InjectionId, cause: &ActionOrigin) {
        let mut absences = self.operations.absences.iter_mut();
        if let Some(absence) = absences.find(|it| it.remover == injection) {
            absence.request_addition(injection, cause);
        }
    }

    /// Takes at most one step for each server, so that the observations of one step arrive before the next.
    pub(super) fn advance_absences(&mut self) {
        let Some((action, rejoin)) = self.operator().and_then(|it| it.rejoin()) else {
            return;
        };
        let mut is_joining = self.operations.absences.iter().any(Absence::is_joining);
        for mut absence in std::mem::take(&mut self.operations.absences) {
            // Servers join one at a time, so that each knows the members.
            if (is_joining && !absence.is_joining())
                || !self.advance_addition(&mut absence, action, rejoin)
            {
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

    /// Returns whether the server is a member again.
    fn advance_addition(&mut self, absence: &mut Absence, action: &str, rejoin: &Rejoin) -> bool {
        let Absence {
            server,
            remover,
            addition: Some(addition),
            ..
        } = absence
        else {
            return false;
        };
        let (injection, cause, now) = (addition.injection, &addition.cause, self.backend.now());
        let has_job = self.operations.has_job(*remover) || self.operations.has_job(injection);
        let is_down = self.tracker.down().contains(server);
        let has_exited = self
            .tracker
            .down()
            .iter()
            .any(|node| server_of(node) == server);
        let is_started = matches!(addition.stage, Stage::Joining(_)) && !has_job && !has_exited;
        let started_us = &mut self.removal(server).started_us;
        *started_us = is_started.then(|| started_us.unwrap_or(micros(now)));
        match addition.stage {
            _ if self.is_busy(std::slice::from_ref(server)) => {}
            Stage::Requested | Stage::Stopped if has_job => {}
            Stage::Requested => {
                self.kill_absent(cause, server);
                if !rejoin.start_first {
                    self.start_job(injection, cause, server, action);
                }
                addition.stage = Stage::Stopped;
            }
            _ if self.faults.holds.is_held(server) => {}
            // A `restart` fault has started it.
            Stage::Stopped if !is_down => self.kill_absent(cause, server),
            Stage::Stopped => {
                self.operator_backend().prepare_rejoin(server, rejoin);
                self.start_absent(cause, server);
                addition.stage = Stage::Started;
            }
            Stage::Started => {
                if rejoin.start_first {
                    self.start_job(injection, cause, server, action);
                }
                addition.stage = Stage::Joining(now + RETRY_PAUSE);
            }
            Stage::Joining(_) if has_exited && !is_down => self.kill_absent(cause, server),
            Stage::Joining(due) if is_down && now >= due => {
                self.start_absent(cause, server);
                addition.stage = Stage::Joining(now + RETRY_PAUSE);
            }
            Stage::Joining(_) if is_down || has_job || self.crashes.starting.contains(server) => {}
            Stage::Joining(_) => {
                self.record_end(cause, action);
                return true;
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
            remover, addition, ..
        } = &mut self.operations.absences[index];
        let remover = *remover;
        let joining = addition
            .as_mut()
            .filter(|it| matches!(it.stage, Stage::Started | Stage::Joining(_)))
            .map(|addition| {
                let last = last_lines.last().map_or("", String::as_str);
                addition.problem = Some(paxosctl_text::message(&format!("{status}: {last}")));
                (addition.injection, addition.cause.clone())
            });
        let action = match (&joining, self.plan.faults[remover.fault].spec.effect()) {
            (None, FaultEffect::Step(removal)) => removal,
            _ => operator.add_action().unwrap_or_default().to_owned(),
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
            if let Some((injection, cause)) = joining {
                self.operations.absences[index].addition = None;
                self.operations.absences[index].has_crashed = true;
                self.cancel_jobs(injection);
                self.record_end(&cause, &action);
                self.finish_deferred();
            }
            return self.record_death(now, node, status, last_lines);
        }
        let cause =
            joining.map_or_else(|| self.cause(remover, FaultStep::Break), |(_, cause)| cause);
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
        let action = self
            .operator()
            .and_then(|it| it.add_action())
            .unwrap_or_default();
        let absences = self.operations.absences.iter_mut();
        let open = absences.filter_map(|it| Some((it.server.clone(), it.addition.take()?)));
        for (server, addition) in Vec::from_iter(open) {
            let problem = addition
                .problem
                .map_or(String::new(), |it| format!(" ({it})"));
            let reason = format!("it had not rejoined by the end of the run{problem}");
            self.record_refusal(&addition.cause, &server, action, &reason);
        }
    }
}
