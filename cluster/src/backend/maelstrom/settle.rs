//! Waits after healing until the nodes of a gossip workload converge, and no longer.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::under_test::{Backend, Observation};
use paxosctl_engine::workload::{ModelExt, Readback};
use serde_json::json;

use super::MaelstromBackend;
use super::expected_state::normalize;
use super::message::Message;
use super::network::RoutedMessage;

/// Initial and maximum interval between two rounds of reads.
const ROUND_INTERVALS: (Duration, Duration) =
    (Duration::from_millis(20), Duration::from_millis(500));
/// Time after which a round with missing responses is repeated.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Reads from all nodes until they agree.
#[derive(Debug)]
pub struct ConvergenceProbe {
    /// The address from which the probes are sent.
    address: String,
    round: u64,
    /// Each node's contents in this round, by name.
    responses: BTreeMap<String, Vec<String>>,
    next_at: Duration,
    pause: Duration,
    /// The contents in the last round, if all nodes agreed.
    agreed: Option<Vec<String>>,
}

impl MaelstromBackend {
    /// Indexes of the nodes that are up and not paused.
    pub(super) fn running_nodes(&self) -> Vec<usize> {
        let nodes = self.nodes.iter().enumerate();
        let running = nodes.filter(|(_, node)| node.is_up() && !node.is_paused);
        running.map(|(index, _)| index).collect()
    }

    pub(super) fn begin_settling(&mut self) {
        // From now on, nodes may need their own timers.
        self.skips_time = false;
        // Other workloads do not promise convergence.
        let readback = self.config.workload.model().spec().readback;
        if !matches!(readback, Readback::Collection | Readback::Sum) {
            return self.inbox.push(Observation::Settled);
        }
        self.settling = Some(ConvergenceProbe {
            address: self.clients.new_address(),
            round: 0,
            responses: BTreeMap::new(),
            next_at: Duration::ZERO,
            pause: ROUND_INTERVALS.0,
            agreed: None,
        });
    }

    /// Whether a message is a convergence probe or its response, which belongs to no operation.
    pub(super) fn is_probe(&self, message: &Message) -> bool {
        let settling = self.settling.as_ref();
        settling.is_some_and(|one| [&message.src, &message.dest].contains(&&one.address))
    }

    pub(super) fn next_probe(&self, now: Duration) -> Duration {
        let settling = self.settling.as_ref();
        settling.map_or(Duration::MAX, |one| one.next_at.saturating_sub(now))
    }

    pub(super) fn settle(&mut self, now: Duration) {
        let Some(mut settling) = self.settling.take() else {
            return;
        };
        for message in std::mem::take(&mut self.control_responses) {
            if message.in_reply_to == Some(settling.round) && message.dest == settling.address {
                let body = message.body();
                let value = body.get("messages").or(body.get("value"));
                let mut value = value.map_or(Vec::new(), normalize);
                // Duplicates do not matter.
                value.dedup();
                settling.responses.insert(message.src, value);
            }
        }
        let indexes = self.running_nodes();
        if settling.round > 0 && settling.responses.len() >= indexes.len() {
            let mut responses = std::mem::take(&mut settling.responses).into_values();
            let first = responses.next().unwrap_or_default();
            let model = self.config.workload.model();
            let is_same = responses.all(|other| other == first)
                && self.clients.expected.is_satisfied_by(model, &first);
            // Require two equal rounds: the second sees what was still in flight to all nodes.
            if is_same && settling.agreed.as_ref() == Some(&first) {
                return self.inbox.push(Observation::Settled);
            }
            settling.agreed = is_same.then_some(first);
            settling.next_at = now + settling.pause;
            settling.pause = (settling.pause * 2).min(ROUND_INTERVALS.1);
            settling.round += 1;
            settling.responses.clear();
        }
        // At the deadline, the final reads and the checks take over.
        if self.now() >= self.settle_deadline {
            return self.inbox.push(Observation::Settled);
        }
        let address = settling.address.clone();
        let is_due = now >= settling.next_at;
        if is_due {
            settling.round += 1;
            settling.responses.clear();
            settling.next_at = now + RESPONSE_TIMEOUT;
        }
        let round = settling.round;
        self.settling = Some(settling);
        if is_due {
            for index in indexes {
                let node = self.names[index].clone();
                let body = json!({"type": "read", "msg_id": round});
                let message = Message::new(&address, &node, &body);
                self.send(RoutedMessage::new(&address, &node, message), now);
            }
        }
    }
}
