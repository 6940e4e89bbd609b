//! Membership changes of the chat, one at a time. The backend drives each change, and reports its end.

use std::time::Duration;

use paxosctl_engine::under_test::{Action, NodeChange};

use super::super::rpc::{FaultAction, Response};
use super::super::system::SupervisedSystem;
use super::FaultOwner;
use super::jobs::Operation;
use crate::clock::monotonic;

/// A change that has made no progress for this long gives way to the next, which may be its remedy.
const YIELD_AFTER: Duration = Duration::from_secs(20);

/// The membership change in progress.
pub(super) struct Reconfiguration {
    operation: u64,
    server: String,
    /// The condition that the change waits for, and the time since which it has.
    progress: String,
    since: Duration,
}

impl FaultOwner {
    pub(super) fn is_reconfiguring(&self, operation: &Operation) -> bool {
        self.awaited_by(operation).is_some()
    }

    /// The condition that an operation waits for, if it is the membership change in progress.
    pub(super) fn awaited_by(&self, operation: &Operation) -> Option<&str> {
        let change = self.reconfiguration.as_ref()?;
        (change.operation == operation.number).then_some(&change.progress)
    }

    pub(super) fn begin_reconfiguration(
        &mut self,
        system: &mut SupervisedSystem,
        action: &Action,
        operation: &mut Operation,
    ) {
        let server = operation.step.targets.concat();
        if !matches!(action, Action::Add { .. }) && !system.view().servers.contains(&server) {
            let text = format!("{server} was removed already");
            return operation.report.notes.push(text);
        }
        match self.apply(system, action) {
            Ok(changes) => operation.step.changes = changes,
            Err(error) => return operation.report.error = Some(error.0),
        }
        // The backend refuses at once, or reports all changes at the end.
        if operation.step.changes.is_empty() {
            self.reconfiguration = Some(Reconfiguration {
                operation: operation.number,
                server,
                progress: String::new(),
                since: monotonic(),
            });
        }
    }

    /// Reports the progress to the change's command, and to the commands that wait for their turn.
    pub(super) fn advance_reconfiguration(&mut self, system: &mut SupervisedSystem) {
        let Some(change) = &mut self.reconfiguration else {
            return;
        };
        let queued = self.queued.iter();
        let mut queued =
            queued.filter(|(_, request, _)| matches!(request.action, FaultAction::Members(_)));
        let Some(progress) = system.backend().awaits() else {
            return;
        };
        if progress != change.progress {
            let own = (self.operations.iter()).filter(|one| one.number == change.operation);
            let responders = own.map(|operation| &operation.responder);
            for responder in responders.chain(queued.map(|(_, _, responder)| responder)) {
                responder.send(Response::Progress(progress.clone()));
            }
            (change.progress, change.since) = (progress, monotonic());
        } else if monotonic() > change.since + YIELD_AFTER && queued.next().is_some() {
            let mut changes = system.backend().abandon_reconfig();
            let reason = format!("{progress}, and another change took its turn");
            changes.push(NodeChange::noop(&change.server, &reason));
            self.end_reconfiguration(system, changes);
        }
    }

    pub(super) fn end_reconfiguration(
        &mut self,
        system: &mut SupervisedSystem,
        changes: Vec<NodeChange>,
    ) {
        self.track(&changes);
        let number = self.reconfiguration.take().map(|change| change.operation);
        let mut operations = self.operations.iter_mut();
        let Some(operation) = operations.find(|operation| Some(operation.number) == number) else {
            return;
        };
        for change in &changes {
            if let (NodeChange::Left { node, .. }, SupervisedSystem::Chat(chat)) =
                (change, &mut *system)
                && let Ok(server) = node.parse()
                && let Err(failure) = chat.retire(server, &self.clusters)
            {
                operation.report.error = Some(failure.to_string());
            }
        }
        if let Some((id, _)) = &operation.injection {
            // A replacement that failed may have left its server down.
            let targets = operation.step.targets.iter().cloned();
            (self.table.entry(*id)).and_modify(|fault| fault.down.extend(targets));
        }
        operation.step.changes.extend(changes);
    }
}
