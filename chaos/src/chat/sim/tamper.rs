//! Bugs planted from outside the server: in its recovered state, its incoming messages and its disk's behaviour. The
//! server code is unmodified.

use std::fmt;

use paxosctl_faults::ServerId;
use paxosctl_node::ids::Ballot;
use paxosctl_node::paxos::Message;
use paxosctl_node::wal::RecoveredLog;
use paxosctl_node::wire::PeerMessage;

/// A kind of tampering, applied to every server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tamper {
    /// A restarted server forgets the promises made since its last acceptance.
    PromiseForgotten,
    /// A restarted server forgets the acceptances that it did not know to be chosen.
    AcceptancesForgotten,
    /// A server restarts on an older copy of its disk, as after restoring a VM snapshot.
    DiskSetBack,
    /// The disk acknowledges fsyncs without performing them.
    LyingDisk,
    /// A wiped disk keeps its old incarnation.
    EmptyDiskVotes,
    /// Promises reach a candidate without their accepted values.
    PromisesWithoutValues,
    /// Promises report every accepted value under the same ballot.
    ValuesUnderOneBallot,
    /// A leader receives forged acceptances.
    ForgedAcceptances,
    /// A leader receives forged heartbeat responses.
    ForgedHeartbeatReplies,
    /// A follower receives a chosen index that is one too high.
    ChosenTooEarly,
}

impl Tamper {
    pub const ALL: [Tamper; 10] = [
        Tamper::PromiseForgotten,
        Tamper::AcceptancesForgotten,
        Tamper::DiskSetBack,
        Tamper::LyingDisk,
        Tamper::EmptyDiskVotes,
        Tamper::PromisesWithoutValues,
        Tamper::ValuesUnderOneBallot,
        Tamper::ForgedAcceptances,
        Tamper::ForgedHeartbeatReplies,
        Tamper::ChosenTooEarly,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Tamper::PromiseForgotten => "promise-forgotten",
            Tamper::AcceptancesForgotten => "acceptances-forgotten",
            Tamper::DiskSetBack => "disk-set-back",
            Tamper::LyingDisk => "lying-disk",
            Tamper::EmptyDiskVotes => "empty-disk-votes",
            Tamper::PromisesWithoutValues => "promises-without-values",
            Tamper::ValuesUnderOneBallot => "values-under-one-ballot",
            Tamper::ForgedAcceptances => "forged-acceptances",
            Tamper::ForgedHeartbeatReplies => "forged-heartbeat-replies",
            Tamper::ChosenTooEarly => "chosen-too-early",
        }
    }

    /// One-sentence description of the bug.
    pub fn description(self) -> &'static str {
        match self {
            Tamper::PromiseForgotten => "A restart forgets the last promise.",
            Tamper::AcceptancesForgotten => "A restart forgets what was accepted.",
            Tamper::DiskSetBack => "A restart finds an older copy of the disk.",
            Tamper::LyingDisk => "Fsync returns before anything is durable.",
            Tamper::EmptyDiskVotes => "A server whose disk was wiped votes again.",
            Tamper::PromisesWithoutValues => "Phase 1 ignores accepted values.",
            Tamper::ValuesUnderOneBallot => "Phase 1 merges values without their ballots.",
            Tamper::ForgedAcceptances => "A leader counts acceptances that were never sent.",
            Tamper::ForgedHeartbeatReplies => "A partitioned leader believes that it still leads.",
            Tamper::ChosenTooEarly => "A follower marks a slot as chosen too early.",
        }
    }

    /// Alters the state that a server recovered from its disk.
    pub(super) fn alter_recovered(self, recovered: &mut RecoveredLog) {
        match self {
            Tamper::PromiseForgotten => {
                let accepted = recovered.accepted.iter().map(|(_, ballot, _)| *ballot);
                recovered.promised = accepted.max().unwrap_or(Ballot::ZERO);
            }
            Tamper::AcceptancesForgotten => recovered.accepted.clear(),
            _ => {}
        }
    }

    /// Alters a message that a server receives from a peer.
    pub(super) fn alter_received(self, message: &mut PeerMessage) {
        let PeerMessage::Paxos(message) = message else {
            return;
        };
        match (self, message) {
            (Tamper::PromisesWithoutValues, Message::Promise { accepted, .. }) => accepted.clear(),
            (Tamper::ValuesUnderOneBallot, Message::Promise { accepted, .. }) => {
                for (_, ballot, _) in accepted {
                    *ballot = Ballot::new(1, ServerId(1));
                }
            }
            (Tamper::ChosenTooEarly, Message::Commit { chosen, .. }) => *chosen = chosen.next(),
            _ => {}
        }
    }

    /// Forges an immediate response to a message that a server sends.
    pub(super) fn forge_response(self, sent: &PeerMessage) -> Option<PeerMessage> {
        let PeerMessage::Paxos(message) = sent else {
            return None;
        };
        let response = match (self, message) {
            (Tamper::ForgedAcceptances, Message::Accept { ballot, slot, .. }) => {
                Message::Accepted {
                    ballot: *ballot,
                    slot: *slot,
                }
            }
            (Tamper::ForgedHeartbeatReplies, Message::Heartbeat { ballot, probe }) => {
                Message::HeartbeatReply {
                    ballot: *ballot,
                    probe: *probe,
                    chosen: paxosctl_node::ids::Slot(0),
                }
            }
            _ => return None,
        };
        Some(PeerMessage::Paxos(response))
    }
}

impl fmt::Display for Tamper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
