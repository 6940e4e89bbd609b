//! Membership changes of an external system: operator actions that remove a server and add it again.
//!
//! A command that fails may have taken effect. Three rules keep that from being blamed on the system:
//!
//! - A server is *absent* from the first attempt to remove it until it has been added and is ready. It may exit, and
//!   counts as down in every quorum. A majority of all servers without it is a majority of both memberships.
//! - Commands are repeated until they succeed. A change that never completes makes the run inconclusive.
//! - The server is killed and wiped only after its removal has succeeded, and wiped only once: later it may have voted.
//!
//! A removed server keeps running until it is to be added, because it must not serve stale data meanwhile.

use std::time::Duration;

use super::operator::RETRY_PAUSE;
use super::{ActionOrigin, InjectionId, Run};
use crate::history::{FaultStep, micros};
use crate::name::server_of;
use crate::plan::Fault;
use crate::record::Removal;
use crate::system::Rejoin;
use crate::under_test::{Action, NodeChange};

/// A server that may not be a member.
pub(super) struct Absence {
    server: String,
    remover: InjectionId,
    addition: Option<Addition>,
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
    /// Waiting until the server is ready. If it exits, it is started again, but not before this time.
    Joining(Duration),
}

impl Absence {
    /// The injection that is adding the server.
    pub fn adder(&self) -> Option<InjectionId> {
        self.addition.as_ref().map(|addition| addition.injection)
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
                || self.plan.faults[absence.remover.fault].lasts.is_some()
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
        });
        self.operations.absences.push(Absence {
            server: server.to_owned(),
            remover: injection,
            addition: None,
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
        for mut absence in std::mem::take(&mut self.operations.absences) {
            if !self.advance_addition(&mut absence, action, rejoin) {
                self.operations.absences.push(absence);
                continue;
            }
            self.operator_backend().set_member(&absence.server, true);
            let mut removals = self.operations.removals.iter_mut();
            if let Some(removal) = removals.rfind(|it| it.server == absence.server) {
                removal.to_us = Some(micros(self.backend.now()));
            }
        }
    }

    /// Returns whether the server is a member again.
    fn advance_addition(&mut self, absence: &mut Absence, action: &str, rejoin: &Rejoin) -> bool {
        let Absence {
            server,
            remover,
            addition: Some(addition),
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
        match addition.stage {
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
            Stage::Stopped => match self.operator_backend().prepare_rejoin(server, rejoin) {
                Ok(()) => {
                    self.start_absent(cause, server);
                    if rejoin.start_first {
                        self.start_job(injection, cause, server, action);
                    }
                    addition.stage = Stage::Joining(now + RETRY_PAUSE);
                }
                Err(reason) => {
                    self.record_refusal(cause, server, action, &reason);
                    absence.addition = None;
                }
            },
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
        let (nodes, at_us) = (vec![server.to_owned()], micros(self.backend.now()));
        let action = Action::Kill {
            nodes: nodes.clone(),
        };
        let observed = self.execute(&action);
        self.tracker.ended(server);
        if matches!(observed.0[..], [NodeChange::Exited { .. }]) {
            self.record(self.line(cause, at_us, nodes, action, observed));
        }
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

    /// Records the exit of an absent server as an effect of its membership change.
    pub(in crate::run) fn handle_absent_exit(
        &mut self,
        node: String,
        status: String,
        last_lines: &[String],
    ) {
        let mut absences = self.operations.absences.iter_mut();
        let Some(absence) = absences.find(|it| it.server == server_of(&node)) else {
            return;
        };
        let remover = absence.remover;
        let cause = match &mut absence.addition {
            Some(addition) if matches!(addition.stage, Stage::Joining(_)) => {
                let last = last_lines.last().map_or("", String::as_str);
                addition.problem = Some(paxosctl_text::message(&format!("{status}: {last}")));
                addition.cause.clone()
            }
            _ => self.cause(remover, FaultStep::Break),
        };
        let nodes = vec![node.clone()];
        let changes = vec![NodeChange::Exited { node, status }];
        self.apply_changes(&changes);
        let action = Action::Fall {
            nodes: nodes.clone(),
        };
        let at_us = micros(self.backend.now());
        self.record(self.line(&cause, at_us, nodes, action, (changes, None)));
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
