//! Wire format of the dashboard: metadata and frames. Live clusters, running runs and saved runs all use it.
//!
//! Times are microseconds since the dashboard's time origin. Any text may be untrusted.
//!
//! Links of an external system's clients show requests and responses. The data about messages and replication depends on the source:
//!
//! | source | messages between servers | replication progress |
//! |---|---|---|
//! | chat, running cluster | counted by the servers | last chosen slot |
//! | chat, run on real processes | inferred from promises and acceptances | last chosen slot |
//! | chat, simulated run | each message | last chosen slot |
//! | external system, running cluster | packets, counted by the virtual switch | the system description's `position`, polled every 2 s |
//! | external system, run | packets; in playback only those that a fault affected | not shown |
//! | Maelstrom nodes, run | in playback, each message | not shown |

use std::collections::BTreeMap;

use paxosctl_engine::report::explain_violation;
use paxosctl_engine::saved::result::{OperationRow, RunResult, Verdict};
use paxosctl_engine::system::System;
use paxosctl_engine::workload::Outcome;
use paxosctl_text::sanitize;
use serde::Serialize;

use super::actions::MenuItem;

/// Metadata: the subject shown and the available actions.
#[derive(Debug, Clone, Default, Serialize)]
pub struct PageInfo {
    pub title: String,
    /// `None` for the chat.
    pub system: Option<String>,
    /// Whether a majority of all servers is the system's quorum.
    pub has_majority: bool,
    /// The role or shard of each server that has one.
    pub roles: BTreeMap<String, String>,
    /// Whether each key has its own leader, of which only one is probed.
    pub has_leader_per_key: bool,
    /// Whether more frames will follow.
    pub is_live: bool,
    /// Empty unless a live cluster accepts faults.
    pub menu: Vec<MenuItem>,
    /// Whether the live cluster has a client that the page can start.
    pub offers_client: bool,
    /// Caveats that the user needs to interpret the page.
    pub notices: Vec<String>,
    /// For a checked run: the verdict as displayed, and the verdict that it counts as.
    pub verdict: Option<(&'static str, Verdict)>,
    pub violations: Vec<Violation>,
    /// The violated checks, the gravest first.
    pub damage: Vec<CheckDamage>,
    /// Index of the violation at which playback opens: the first of the gravest check.
    pub gravest: usize,
    /// For a saved run: start time of each chapter, the unit in which single steps are requested.
    pub chapters: Vec<u64>,
}

#[derive(Debug, Clone, Serialize)]
pub struct CheckDamage {
    check: String,
    lines: Vec<String>,
}

#[derive(Debug, Clone, Serialize)]
pub struct Violation {
    property: String,
    message: Vec<String>,
    at_us: Option<u64>,
    /// Invocation of the first relevant operation and completion of the last, if they are known.
    from_us: Option<u64>,
    until_us: Option<u64>,
    slot: Option<u64>,
    servers: Vec<String>,
    /// The operations closest to the violation.
    operations: Vec<OperationRow>,
}

impl PageInfo {
    pub fn set_topology(&mut self, system: &System, servers: u16) {
        let layout = system.layout(servers);
        self.has_majority = layout.is_one_majority();
        let names = layout.groups.iter().flat_map(|group| &group.servers);
        self.roles = names
            .filter_map(|name| Some((name.clone(), sanitize(layout.label(name)?))))
            .collect();
        if let Some(description) = system.description() {
            self.has_leader_per_key = description.is_sharded() && description.has_leader_per_key();
        }
    }

    /// Adds a run's verdict and violations.
    pub fn set_result(&mut self, result: &RunResult) {
        const MAX_OPERATIONS: usize = 6;
        self.verdict = Some((result.verdict_label(), result.effective_verdict()));
        let violations = result.violations().map(|violation| {
            let message = violation.message.lines().map(sanitize);
            let explained = explain_violation(violation)
                .into_iter()
                .map(|line| sanitize(&line));
            let mut operations = violation.operations.clone();
            operations.sort_by_key(|operation| operation.nearness);
            operations.truncate(MAX_OPERATIONS);
            operations.sort_by_key(|operation| operation.called_us);
            let culprits = operations
                .iter()
                .filter(|operation| operation.nearness == 0);
            let returned_us = culprits.filter_map(|operation| operation.returned_us).max();
            Violation {
                property: sanitize(&violation.property),
                message: message.chain(explained).collect(),
                at_us: result.shown_us(violation),
                from_us: operations.first().map(|operation| operation.called_us),
                until_us: returned_us,
                slot: violation.slot,
                servers: violation.servers.clone(),
                operations,
            }
        });
        self.violations = violations.collect();
        let damage = result.damages().into_iter().map(|(check, _)| CheckDamage {
            check: sanitize(&check.property),
            lines: result.damage_lines(&check.property),
        });
        self.damage = damage.collect();
        let first_of = |damage: &CheckDamage| {
            let mut violations = self.violations.iter();
            violations.position(|violation| violation.property == damage.check)
        };
        self.gravest = self.damage.iter().find_map(first_of).unwrap_or(0);
    }
}

/// A fault's ID and description, such as `f1` and `kill leader`, and the time of its end if that is known in advance.
pub type ActiveFault = (String, String, Option<u64>);

/// The cluster state at one instant, and the activity since the previous frame.
#[derive(Debug, Serialize)]
pub struct Frame<'a> {
    pub at_us: u64,
    pub nodes: Vec<&'a NodeView>,
    /// Only links with an active fault.
    pub links: Vec<LinkView<'a>>,
    pub majority: QuorumView<'a>,
    pub faults: &'a [ActiveFault],
    /// Whether the dashboard's own client is running.
    pub has_client: bool,
    #[serde(flatten)]
    pub news: &'a FrameActivity,
    /// Median and maximum latency of the operations that succeeded since the previous frame.
    pub latency_us: Option<(u64, u64)>,
}

/// Activity between two frames. Frequent events are only counted.
#[derive(Debug, Clone, Default, Serialize)]
pub struct FrameActivity {
    pub sent: Vec<LinkTraffic>,
    /// Counts of operations invoked, answered with a success or a refusal, and ended otherwise.
    pub asked: u64,
    pub ok: u64,
    pub not_ok: u64,
    /// Among the answered operations, the refusals, and in playback the writes that were lost later.
    pub refused: u64,
    pub lost: u64,
    /// A few operations per client.
    pub operations: Vec<OperationView>,
    pub notes: Vec<LogEntry>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Server,
    Balancer,
    #[default]
    Client,
}

#[derive(Debug, Clone, Default, Serialize)]
pub struct NodeView {
    pub name: String,
    pub kind: Role,
    /// The state as `ps` prints it. `None` while the node is not in the cluster.
    pub state: Option<&'static str>,
    /// For a server with several processes, those that are `down` or `paused`.
    pub stopped: BTreeMap<String, &'static str>,
    /// Whether the node considers itself the leader, or a probe names it.
    pub leads: bool,
    /// Whether the node is barred from voting.
    pub is_barred: bool,
    /// For a chat server: its highest promised ballot, and its latest acceptances with their slots.
    pub promised: Option<String>,
    pub accepted: Vec<(u64, String)>,
    /// The replica's log position.
    pub chosen: Option<u64>,
    /// Description of the node's clock skew.
    pub clock: Option<String>,
    /// For a client: its server, and its number of pending requests.
    pub at: Option<String>,
    pub waiting: u64,
}

/// A directed link and its active faults.
#[derive(Debug, Default, PartialEq, Serialize)]
pub struct LinkView<'a> {
    pub from: &'a str,
    pub to: &'a str,
    /// Fraction of messages lost; 1 if the link is cut.
    pub loss: f64,
    /// Whether only some ports, message types or connections are blocked. The servers may or may not depend on them.
    pub is_partly_blocked: bool,
    pub delay_us: u64,
    pub words: Vec<String>,
}

/// Whether a quorum is available.
#[derive(Debug, PartialEq, Serialize)]
pub struct QuorumView<'a> {
    pub needed: usize,
    /// The largest set of running voters that have two-way connectivity with one of them.
    pub together: Vec<&'a str>,
    /// The largest such set if partly up servers vote and partly blocked links suffice, which paxosctl cannot tell.
    pub possible: Vec<&'a str>,
}

/// Messages or packets of one kind on one link.
#[derive(Debug, Clone, Serialize)]
pub struct LinkTraffic {
    pub from: String,
    pub to: String,
    /// For example `accept` or `packet`.
    pub kind: String,
    pub count: u64,
    /// Number of them known to be lost.
    pub lost: u64,
    /// Whether they are only liveness traffic, such as heartbeats.
    pub is_quiet: bool,
    /// Description of the message, if the frame is a single step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub words: Option<String>,
}

/// A client operation. It is sent again when it completes.
#[derive(Debug, Clone, Serialize)]
pub struct OperationView {
    pub at_us: u64,
    pub id: String,
    pub client: String,
    pub words: String,
    pub answer: Option<(Outcome, String)>,
    /// Whether it failed as the workload intends, such as a `cas` that found another value.
    pub is_refusal: bool,
    /// In playback, how a violation affects it: the report's character for that.
    pub damage: Option<char>,
}

/// A line of the event log.
#[derive(Debug, Clone, Serialize)]
pub struct LogEntry {
    pub at_us: u64,
    pub kind: LogEntryKind,
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LogEntryKind {
    Event,
    Fault,
    /// The command line equivalent to a click.
    Command,
}
