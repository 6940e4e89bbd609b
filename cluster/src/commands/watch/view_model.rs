//! The dashboard's view model: cluster state that is updated by events and snapshotted into frames.
//!
//! It receives every operation of a run, so each costs only a few lookups. Only listed operations are formatted.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use paxosctl_engine::external::failure::is_error;
use paxosctl_engine::name::server_of;
use paxosctl_engine::report::{OperationKey, response_time};
use paxosctl_engine::system::System;
use paxosctl_engine::workload::{FailureClass, OpKind, Outcome};
use paxosctl_faults::link::Rule;
use paxosctl_text::{message, sanitize, truncate};

use super::frame::{
    ActiveFault, Frame, FrameActivity, LinkTraffic, LogEntry, LogEntryKind, NodeView,
    OperationView, Role,
};
use super::links::{links, majority};

/// Maximum operations listed per client and frame.
const MAX_LISTED_OPS: usize = 3;
/// Maximum events logged per frame.
const MAX_LOG_ENTRIES: usize = 30;
/// Maximum characters shown of a request. A response gets a third as many.
const MAX_OP_CHARS: usize = 300;
/// The report's character for a lost write.
const LOST: char = 'l';

/// Identifies an operation: the chat session or 0, and a sequence number.
pub type OperationId = (u64, u64);

#[derive(Debug, Clone, Default)]
pub struct ViewModel {
    pub system: Option<Arc<System>>,
    pub nodes: Vec<NodeView>,
    pub rules: Vec<Rule>,
    pub faults: Vec<ActiveFault>,
    /// Each fault whose end is unknown, paired with each node that it holds down or paused.
    pub held: Vec<(String, String)>,
    /// In playback, the time at which the report has each injection healed, by fault and firing.
    pub heals_us: Arc<BTreeMap<(String, u32), u64>>,
    /// The leaders of an external system, by role or shard. `None` stands for the whole system.
    pub leaders: BTreeMap<Option<String>, Option<String>>,
    pub has_client: bool,
    /// Whether each frame is a single step, described in full.
    pub is_stepping: bool,
    /// Whether server-to-server and client messages, respectively, are counted. Otherwise they are inferred from node
    /// events.
    pub counts_peers: bool,
    counts_clients: bool,
    pub activity: FrameActivity,
    /// In playback, the operations that violations affect.
    pub damage: Arc<BTreeMap<OperationKey, char>>,
    latencies_us: Vec<u64>,
    pending: HashMap<OperationId, PendingOp>,
    /// Number of operations listed in this frame, by node index.
    listed: Vec<usize>,
    /// Each link's passed and lost packet counters at the last sample.
    packets: HashMap<(String, String), (u64, u64)>,
    at_us: u64,
}

/// An operation that has not completed.
#[derive(Debug, Clone)]
struct PendingOp {
    at_us: u64,
    /// Node index of the client.
    client: usize,
    /// `None` for the chat.
    function: Option<OpKind>,
    /// The description, if the operation is listed.
    text: Option<String>,
}

impl ViewModel {
    /// Returns the named node, or the node that the named process belongs to. An unknown name adds a node that is not
    /// yet in the cluster.
    pub fn node(&mut self, name: &str) -> &mut NodeView {
        let index = self.node_index(name);
        &mut self.nodes[index]
    }

    /// Marks a node as part of the cluster, with this role and state.
    pub fn set_node(&mut self, name: &str, kind: Role, state: &'static str) -> &mut NodeView {
        let node = self.node(name);
        (node.kind, node.state) = (kind, Some(state));
        node.leads &= state != "down";
        node
    }

    fn node_index(&mut self, name: &str) -> usize {
        let find = |name: &str| self.nodes.iter().position(|node| node.name == name);
        let known = find(name).or_else(|| find(server_of(name)));
        known.unwrap_or_else(|| {
            self.nodes.push(NodeView {
                name: name.to_owned(),
                ..NodeView::default()
            });
            self.listed.push(0);
            self.nodes.len() - 1
        })
    }

    pub fn log(&mut self, at_us: u64, kind: LogEntryKind, text: &str) {
        if kind != LogEntryKind::Event || self.activity.notes.len() < MAX_LOG_ENTRIES {
            let text = message(text);
            self.activity.notes.push(LogEntry { at_us, kind, text });
        }
    }

    /// Adds messages counted by their sender. Messages of unknown nodes are ignored.
    pub fn count_messages(
        &mut self,
        from: &str,
        to: &str,
        kind: &str,
        count: u64,
    ) -> Option<&mut LinkTraffic> {
        let role = |name| Some(self.nodes.iter().find(|node| node.name == name)?.kind);
        match [role(from)?, role(to)?].contains(&Role::Client) {
            true => self.counts_clients = true,
            false => self.counts_peers = true,
        }
        Some(add_traffic(&mut self.activity.sent, from, to, kind, count))
    }

    /// Adds a request and response implied by an event, unless server messages are counted.
    pub fn infer_exchange(&mut self, from: &str, to: &str, [request, response]: [&str; 2]) {
        if !self.counts_peers && from != to {
            add_traffic(&mut self.activity.sent, from, to, request, 1);
            add_traffic(&mut self.activity.sent, to, from, response, 1);
        }
    }

    /// Adds packets affected by a fault, unless server messages are counted.
    pub fn count_fault_hits(&mut self, from: &str, to: &str, packets: u64) {
        if !self.counts_peers {
            add_traffic(&mut self.activity.sent, from, to, "packet", packets);
        }
    }

    /// Takes each link's cumulative counts of passed and lost packets, and adds the increase between servers. Clients' links
    /// show requests instead, which TCP's acknowledgements would inflate.
    pub fn count_packets(&mut self, links: Vec<(String, String, u64, u64)>) {
        let is_first = self.packets.is_empty();
        for (from, to, passed, lost) in links {
            let before = self
                .packets
                .insert((from.clone(), to.clone()), (passed, lost));
            let (passed_before, lost_before) = before.unwrap_or_default();
            let lost = lost.saturating_sub(lost_before);
            let count = passed.saturating_sub(passed_before) + lost;
            let is_server = |name: &String| {
                self.nodes
                    .iter()
                    .any(|node| node.name == *name && node.kind == Role::Server)
            };
            if !is_first
                && [&from, &to].into_iter().all(is_server)
                && count > 0
                && let Some(sent) = self.count_messages(&from, &to, "packet", count)
            {
                sent.lost += lost;
            }
        }
    }

    /// Records the invocation of an operation.
    pub fn invoke(
        &mut self,
        at_us: u64,
        id: OperationId,
        client: &str,
        function: Option<OpKind>,
        text: impl FnOnce() -> String,
    ) {
        let client = self.node_index(client);
        self.activity.asked += 1;
        self.nodes[client].waiting += 1;
        self.nodes[client].state.get_or_insert("up");
        self.listed[client] += 1;
        let text = (self.listed[client] <= MAX_LISTED_OPS).then(text);
        if let Some(text) = &text {
            self.list_op(at_us, id, &self.nodes[client].name.clone(), text, None);
        }
        let pending = PendingOp {
            at_us,
            client,
            function,
            text,
        };
        self.pending.insert(id, pending);
    }

    /// The kind of a pending operation of an external system.
    pub fn pending_function(&self, id: OperationId) -> Option<OpKind> {
        self.pending.get(&id)?.function
    }

    /// Records the completion of an operation, by `server` if known.
    pub fn complete(
        &mut self,
        at_us: u64,
        id: OperationId,
        (outcome, class): (Outcome, Option<FailureClass>),
        server: Option<&str>,
        describe: impl FnOnce() -> String,
    ) {
        let Some(pending) = self.pending.remove(&id) else {
            return;
        };
        let took_us = at_us.saturating_sub(pending.at_us);
        let is_refused = |function| !is_error(function, outcome, class);
        let is_refusal = outcome == Outcome::Fail && pending.function.is_some_and(is_refused);
        let name = sanitize(&self.nodes[pending.client].name);
        let key = (pending.at_us, took_us.max(1), name);
        let damage = self.damage.get(&key).copied();
        self.activity.refused += u64::from(is_refusal);
        self.activity.lost += u64::from(damage == Some(LOST));
        if outcome == Outcome::Ok || is_refusal {
            self.activity.ok += 1;
            self.latencies_us.extend((at_us > 0).then_some(took_us));
        } else {
            self.activity.not_ok += 1;
        }
        let client = &mut self.nodes[pending.client];
        client.waiting -= 1;
        if let Some(server) = server {
            server.clone_into(client.at.get_or_insert_default());
            if !self.counts_clients {
                add_traffic(&mut self.activity.sent, &client.name, server, "request", 1);
                add_traffic(&mut self.activity.sent, server, &client.name, "response", 1);
            }
        }
        if let Some(text) = pending.text {
            let answer = truncate(&describe(), MAX_OP_CHARS / 3);
            let describe = format!("{answer} · {}", response_time(pending.at_us, at_us));
            let listed = self.list_op(at_us, id, &key.2, &text, Some((outcome, describe)));
            (listed.is_refusal, listed.damage) = (is_refusal, damage);
        }
    }

    /// Removes a client. Its pending operations become indeterminate.
    pub fn leave(&mut self, at_us: u64, client: &str) {
        let index = self.node_index(client);
        let pending = self
            .pending
            .iter()
            .filter(|(_, pending)| pending.client == index);
        let mut ids: Vec<OperationId> = pending.map(|(id, _)| *id).collect();
        ids.sort_unstable();
        for id in ids {
            self.complete(at_us, id, (Outcome::Unknown, None), None, || {
                "no response".into()
            });
        }
        self.nodes[index].state = None;
    }

    /// Removes all clients.
    pub fn leave_all(&mut self, at_us: u64) {
        self.counts_clients = false;
        for node in self
            .nodes
            .clone()
            .iter()
            .filter(|node| node.kind == Role::Client)
        {
            self.leave(at_us, &node.name);
        }
    }

    /// Lists an operation in the current frame.
    pub fn list_op(
        &mut self,
        at_us: u64,
        (session, number): OperationId,
        client: &str,
        text: &str,
        response: Option<(Outcome, String)>,
    ) -> &mut OperationView {
        self.activity.operations.push_mut(OperationView {
            at_us,
            id: format!("{session:x}/{number}"),
            client: sanitize(client),
            words: truncate(text, MAX_OP_CHARS),
            answer: response,
            is_refusal: false,
            damage: None,
        })
    }

    /// Whether there was enough activity since the last frame to make a step.
    pub fn has_activity(&self) -> bool {
        let activity = &self.activity;
        !(activity.sent.is_empty() && activity.operations.is_empty() && activity.notes.is_empty())
    }

    /// Returns the next frame as one line of JSON. Frame times never decrease.
    pub fn take_frame(&mut self, at_us: u64) -> String {
        self.at_us = self.at_us.max(at_us);
        let mut latencies_us = std::mem::take(&mut self.latencies_us);
        let middle = latencies_us.len() / 2;
        let latency_us = (latencies_us.iter().max().copied())
            .map(|longest| (*latencies_us.select_nth_unstable(middle).1, longest));
        self.listed.fill(0);
        let activity = std::mem::take(&mut self.activity);
        let mut nodes = self.nodes.clone();
        nodes.retain(|node| node.state.is_some());
        let description = self.system.as_deref().and_then(System::description);
        for node in &mut nodes {
            if matches!(node.state, Some("up" | "starting")) && !node.stopped.is_empty() {
                node.state = Some("partly up");
            }
            let has_stopped = !node.stopped.is_empty()
                && description.is_some_and(|described| {
                    described.server_spec(&node.name).start.len() == node.stopped.len()
                });
            if has_stopped && node.stopped.values().all(|state| *state == "down") {
                node.state = Some("down");
            }
            node.leads |= self
                .leaders
                .values()
                .flatten()
                .any(|leader| *leader == node.name);
            // A server whose processes are all gone, paused or silent does not lead, whatever was last reported.
            node.leads &=
                !has_stopped && matches!(node.state, Some("up" | "starting" | "partly up"));
        }
        let nodes = Vec::from_iter(&nodes);
        let links = links(&nodes, &self.rules);
        let frame = Frame {
            at_us: self.at_us,
            majority: majority(&nodes, &links),
            nodes,
            links,
            faults: &self.faults,
            has_client: self.has_client,
            news: &activity,
            latency_us,
        };
        let json = serde_json::to_string(&frame).expect("a frame is JSON");
        self.faults
            .retain(|(.., healed_us)| healed_us.is_none_or(|healed_us| healed_us > self.at_us));
        json
    }
}

fn add_traffic<'a>(
    all: &'a mut Vec<LinkTraffic>,
    from: &str,
    to: &str,
    kind: &str,
    count: u64,
) -> &'a mut LinkTraffic {
    let is_same = |sent: &LinkTraffic| sent.from == from && sent.to == to && sent.kind == kind;
    let index = all.iter().position(is_same).unwrap_or_else(|| {
        all.push(LinkTraffic {
            from: from.to_owned(),
            to: to.to_owned(),
            kind: kind.to_owned(),
            count: 0,
            lost: 0,
            is_quiet: false,
            words: None,
        });
        all.len() - 1
    });
    all[index].count += count;
    &mut all[index]
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_hundred_thousand_operations_make_a_small_frame() {
        let mut view = ViewModel::default();
        view.set_node("s1", Role::Server, "up");
        for number in 0..100_000 {
            view.invoke(number, (0, number), "load1", None, || {
                format!("write {number}")
            });
            let at_us = number + 1 + number % 3;
            view.complete(
                at_us,
                (0, number),
                (Outcome::Ok, None),
                Some("s1"),
                String::new,
            );
        }
        let text = view.take_frame(1_000_000);
        assert!(text.len() < 2_000, "{text}");
        let frame: Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(frame["ok"], 100_000);
        assert_eq!(frame["latency_us"], json!([2, 3]));
        assert_eq!(frame["sent"][0]["count"], 100_000);
        assert!(!view.has_activity());
    }

    fn frame(view: &mut ViewModel) -> Value {
        serde_json::from_str(&view.take_frame(0)).expect("JSON")
    }

    #[test]
    fn a_refusal_is_an_answer_but_an_error_is_not() {
        let mut view = ViewModel::default();
        for (id, class) in [(1, FailureClass::Refused), (2, FailureClass::Unreached)] {
            view.invoke(0, (0, id), "ann", Some(OpKind::Cas), String::new);
            view.complete(1, (0, id), (Outcome::Fail, Some(class)), None, String::new);
        }
        let frame = frame(&mut view);
        assert_eq!(
            ["ok", "refused", "not_ok"].map(|count| &frame[count]),
            [1, 1, 1]
        );
        assert_eq!(
            [1, 3].map(|index| &frame["operations"][index]["is_refusal"]),
            [true, false]
        );
    }

    /// Applies the injection of a fault at time 0, which takes until `done_us`.
    fn inject(view: &mut ViewModel, done_us: u64, action: Value, change: Value) {
        let line = json!({
            "type": "action", "at_us": 0, "done_us": done_us, "fault": "f1", "firing": 1, "step": "break",
            "planned": "", "resolved": [change["node"]], "action": action, "changes": [change], "error": null,
        });
        view.apply_line(0, &serde_json::from_value(line).expect("a line"));
    }

    #[test]
    fn each_group_has_a_star_unless_its_leader_is_stopped() {
        let mut view = ViewModel::default();
        for (server, state) in [("s1", "up"), ("s2", "up"), ("s3", "paused")] {
            view.set_node(server, Role::Server, state);
            view.set_leader(0, Some(&format!("of {server}")), &Some(server.into()));
        }
        let stars = |frame: &Value| [0, 1, 2].map(|index| frame["nodes"][index]["leads"] == true);
        assert_eq!(stars(&frame(&mut view)), [true, true, false]);

        let pause = json!({"pause": {"nodes": ["s1/main"]}});
        inject(
            &mut view,
            0,
            pause,
            json!({"change": "paused", "node": "s1/main"}),
        );
        let frame = frame(&mut view);
        assert_eq!(stars(&frame), [true, true, false]);
        assert_eq!(frame["nodes"][0]["state"], "partly up");
        assert_eq!(frame["majority"]["together"], json!(["s2"]));
        assert_eq!(frame["majority"]["possible"], json!(["s1", "s2"]));
    }

    #[test]
    fn a_server_without_a_running_process_has_no_star() {
        let text = "version: 1\nsystem: redis\ncluster: {servers: 3}\ntraffic: [{at: 0s, for: 1s, load: {clients: 1}}]";
        let plan = paxosctl_engine::plan::parse("plan.yaml".as_ref(), text).expect("a plan");
        for (change, state) in [("paused", "partly up"), ("exited", "down")] {
            let mut view = ViewModel {
                system: Some(Arc::new(plan.system.clone())),
                ..ViewModel::default()
            };
            view.set_node("s1", Role::Server, "up");
            view.set_leader(0, None, &Some("s1".into()));
            for (node, leads) in [("s1/sentinel", true), ("s1/redis", false)] {
                let mut change = json!({"change": change, "node": node});
                if state == "down" {
                    change["status"] = json!("signal 9");
                }
                inject(&mut view, 0, json!({"kill": {"nodes": [node]}}), change);
                assert_eq!(frame(&mut view)["nodes"][0]["leads"], leads);
            }
            assert_eq!(frame(&mut view)["nodes"][0]["state"], state);
        }
    }

    #[test]
    fn a_kill_ends_when_other_faults_have_restarted_all_its_nodes() {
        let mut view = ViewModel::default();
        let mut apply = |fault: &str, action: &str, changes: Value| {
            let line = json!({
                "type": "action", "at_us": 0, "done_us": 0, "fault": fault, "firing": 1, "step": "break",
                "planned": "", "resolved": [], "action": {action: {"nodes": []}}, "changes": changes, "error": null,
            });
            view.apply_line(0, &serde_json::from_value(line).expect("a line"));
            view.take_frame(0).contains("[\"f1\"")
        };
        let exits =
            ["s1", "s2/main"].map(|node| json!({"change": "exited", "node": node, "status": ""}));
        let start = |node| json!([{"change": "started", "node": node, "pid": 7}]);
        assert!(apply("f1", "kill", json!(exits)));
        assert!(apply("f2", "start", start("s1")));
        assert!(!apply("f3", "start", start("s2")));
    }

    #[test]
    fn a_clients_link_shows_requests_and_not_packets() {
        let mut view = ViewModel::default();
        view.set_node("s1", Role::Server, "up");
        view.invoke(0, (0, 1), "ann", None, String::new);
        for packets in [0, 2] {
            view.count_packets(vec![("ann".into(), "s1".into(), packets, 0)]);
        }
        view.complete(1, (0, 1), (Outcome::Ok, None), Some("s1"), String::new);
        let sent = view
            .activity
            .sent
            .iter()
            .map(|sent| (&*sent.kind, sent.count));
        assert_eq!(Vec::from_iter(sent), [("request", 1), ("response", 1)]);
    }

    #[test]
    fn an_operator_action_ends_with_its_command() {
        let mut view = ViewModel::default();
        let step = json!({"step": {"nodes": ["s1"], "step": "compact"}});
        inject(
            &mut view,
            20,
            step,
            json!({"change": "stepped", "node": "s1", "printed": ""}),
        );
        let is_shown = [10, 20, 30].map(|at_us| view.take_frame(at_us).contains("f1"));
        assert_eq!(is_shown, [true, true, false]);
    }
}
