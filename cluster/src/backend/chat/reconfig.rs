//! A membership change as a state machine that never blocks.
//!
//! | change | stages |
//! |---|---|
//! | `add` | launch, start, commit |
//! | `replace` | check, exit, launch, start, commit |
//! | `remove` | check, commit, exit |
//!
//! Each stage does only what is missing, so repeating an abandoned change completes it. However a change ends, one
//! [`Observation::MembersChanged`] lists everything that it did.

use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::fault::MembersChange;
use paxosctl_engine::under_test::{
    BackendError, ExitStatus, ExpectedExit, NodeChange, Observation, STOP_TIMEOUT,
};
use paxosctl_faults::ServerId;
use paxosctl_node::member_view::{MembershipGoal, MembershipView};

use super::ChatBackend;
use super::actions::{Job, KILL_TIMEOUT, timeout_message};
use super::host_faults::wal_bytes;
use super::reconfig_retry::PendingReconfig;
use crate::clock::monotonic;

/// Time allowed for a restarted server to vote again. It first asks its peers whether its log is an older copy.
const FIRST_VOTE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct PendingChange {
    kind: MembersChange,
    server: ServerId,
    stage: Stage,
    /// The changes of nodes that the completed stages have made.
    pub changes: Vec<NodeChange>,
}

#[derive(Debug)]
enum Stage {
    /// The servers are asked whether a quorum remains without this server.
    Check(Receiver<MembershipView>),
    /// The process is to exit, since this time.
    Exit(Duration),
    Launch,
    Start(Job),
    Commit(PendingReconfig),
    Done,
}

impl PendingChange {
    pub fn is_committing(&self) -> bool {
        matches!(self.stage, Stage::Commit(_))
    }

    pub fn progress(&self) -> String {
        let server = self.server;
        match &self.stage {
            Stage::Check(_) => format!("asking the servers whether they can spare {server}"),
            Stage::Exit(_) | Stage::Done => format!("{server} is exiting"),
            Stage::Launch | Stage::Start(_) => format!("{server} is starting"),
            Stage::Commit(request) => request.progress.clone(),
        }
    }
}

impl ChatBackend {
    /// Begins a change, which [`ChatBackend::poll_reconfig`] carries out. Returns a no-op if it cannot begin.
    pub(super) fn begin_reconfig(
        &mut self,
        kind: MembersChange,
        name: &str,
    ) -> Result<Vec<NodeChange>, BackendError> {
        let server = name.parse().map_err(BackendError)?;
        if self.pending_reconfig.is_some() {
            let reason = "another membership change is in progress";
            return Ok(vec![NodeChange::noop(name, reason)]);
        }
        let stage = match kind {
            MembersChange::Add => Stage::Launch,
            MembersChange::Remove | MembersChange::Replace => Stage::Check(self.begin_query(None)),
        };
        self.pending_reconfig = Some(PendingChange {
            kind,
            server,
            stage,
            changes: Vec::new(),
        });
        // A fault of the same instant must find an added server.
        self.poll_reconfig();
        Ok(Vec::new())
    }

    /// Takes the pending change as far as it goes without waiting, and reports its end.
    pub(super) fn poll_reconfig(&mut self) {
        let Some(mut change) = self.pending_reconfig.take() else {
            return;
        };
        let server = change.server.to_string();
        while !matches!(change.stage, Stage::Done) {
            match self.next_stage(&mut change) {
                Ok(Some(stage)) => change.stage = stage,
                Ok(None) => {
                    self.pending_reconfig = Some(change);
                    return;
                }
                Err(BackendError(reason)) => {
                    change.changes.push(NodeChange::noop(&server, &reason));
                    break;
                }
            }
        }
        let changes = change.changes;
        self.inbox
            .push(Observation::MembersChanged { server, changes });
    }

    /// Everything that an abandoned change has done, including the start of a process that is not ready yet.
    pub(super) fn changes_made(&mut self, mut change: PendingChange) -> Vec<NodeChange> {
        let name = change.server.to_string();
        if let (Stage::Start(_), Some(node)) = (&change.stage, self.find(&name))
            && !node.is_down()
        {
            let pid = node.process.pid();
            change.changes.push(NodeChange::Started { node: name, pid });
        }
        change.changes
    }

    /// Works on the current stage. Returns the next stage once the current stage is complete.
    fn next_stage(&mut self, change: &mut PendingChange) -> Result<Option<Stage>, BackendError> {
        let (server, leaves) = (change.server, change.kind == MembersChange::Remove);
        let node = server.to_string();
        let join = || Stage::Commit(PendingReconfig::new(MembershipGoal::Joins(server)));
        Ok(Some(match &mut change.stage {
            Stage::Check(response) => {
                let view = match response.try_recv() {
                    Err(TryRecvError::Empty) => return Ok(None),
                    response => response.unwrap_or_default(),
                };
                if let Some(reason) = refusal(&view, server, leaves) {
                    if !self.may_gain_voter() {
                        return Err(BackendError(reason));
                    }
                    *response = self.begin_query(None);
                    return Ok(None);
                }
                if leaves {
                    Stage::Commit(PendingReconfig::new(MembershipGoal::Leaves(server)))
                } else {
                    Stage::Exit(monotonic())
                }
            }
            // A node undergoes one step at a time.
            Stage::Exit(_) | Stage::Launch if self.has_job(&node) => return Ok(None),
            Stage::Exit(since) => {
                if !self.end_process(&node, leaves, *since, &mut change.changes)?
                    || self.has_unreported_crash(&node)
                {
                    return Ok(None);
                }
                if leaves {
                    self.forget(server)?;
                    return Ok(Some(Stage::Done));
                }
                let bytes = wal_bytes(&self.spec.dir.join(&node)).unwrap_or_default();
                self.discard_log(server)?;
                change.changes.push(NodeChange::Wiped { node, bytes });
                Stage::Launch
            }
            Stage::Launch => {
                // The other servers would reject a server whose address they do not know.
                self.announce(server)?;
                if self.find(&node).is_some_and(|known| !known.is_down()) {
                    return Ok(Some(join()));
                }
                self.launch(self.spec.server(server, &self.addresses, &self.ports))?;
                Stage::Start(Job::Starting(node, monotonic()))
            }
            Stage::Start(job) => match self.poll_job(job.clone()) {
                None => return Ok(None),
                Some(NodeChange::Nothing { reason, .. }) => return Err(BackendError(reason)),
                Some(started) => {
                    change.changes.push(started);
                    join()
                }
            },
            Stage::Commit(request) => {
                let Some(from) = self.advance_reconfig(request) else {
                    return Ok(None);
                };
                if leaves {
                    change.changes.push(NodeChange::Left { node, from });
                    return Ok(Some(Stage::Exit(monotonic())));
                }
                let names = [node.clone()];
                change.changes.push(NodeChange::Joined { node, from });
                self.copy_logs(&names)?;
                Stage::Done
            }
            Stage::Done => return Ok(None),
        }))
    }

    /// Whether a server has restarted so recently that it may still be waiting to vote.
    fn may_gain_voter(&self) -> bool {
        let servers = self
            .nodes
            .iter()
            .filter(|node| node.name().parse::<ServerId>().is_ok());
        let latest = servers.filter_map(|node| node.restarted_at).max();
        latest.is_some_and(|at| monotonic() < at + FIRST_VOTE_TIMEOUT)
    }

    /// Whether the server has exited by itself, and `poll` is yet to return that. The exit must precede the next start.
    fn has_unreported_crash(&mut self, name: &str) -> bool {
        self.pump();
        self.inbox.iter().any(|observation| {
            matches!(observation, Observation::Fell { node, .. } | Observation::Died { node, .. } if node == name)
        })
    }

    /// Makes a server exit, and returns whether it is down. The server is killed unless it may drain and is able to.
    fn end_process(
        &mut self,
        name: &str,
        may_drain: bool,
        since: Duration,
        changes: &mut Vec<NodeChange>,
    ) -> Result<bool, BackendError> {
        let Some(node) = self.find(name) else {
            return Ok(true);
        };
        if let Some(ended) = node.process.ended() {
            if let Some(NodeChange::Exited { status, .. }) = changes.last_mut() {
                ended.clone_into(status);
            }
            return Ok(true);
        }
        let waited = monotonic() - since;
        if waited >= KILL_TIMEOUT {
            return Err(BackendError(timeout_message(
                "it did not exit",
                KILL_TIMEOUT,
            )));
        }
        if !may_drain || waited >= STOP_TIMEOUT || node.is_paused() {
            node.terminate(Signal::SIGKILL)?;
        } else if node.ending != ExpectedExit::Asked {
            node.terminate(Signal::SIGTERM)?;
        }
        if !matches!(changes.last(), Some(NodeChange::Exited { .. })) {
            // A node counts as down from its signal on.
            changes.push(NodeChange::Exited {
                node: name.to_owned(),
                status: ExitStatus::Stopping.to_string(),
            });
        }
        Ok(false)
    }
}

/// The reason that the server can neither leave nor lose its disk. A server that has left may complete its removal.
fn refusal(view: &MembershipView, server: ServerId, leaves: bool) -> Option<String> {
    match view.members().map(|members| members.voter(server)) {
        None => Some("no server responds".into()),
        Some(None) => (!leaves).then(|| "it is not a member".into()),
        Some(Some(_)) => view.quorum_loss_reason(server, leaves),
    }
}
