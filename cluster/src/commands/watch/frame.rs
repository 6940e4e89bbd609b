//! All that a page is sent: what it is about, and frames. A cluster, a run and a saved run are told in this one shape.
//!
//! Times are microseconds since the page's time began. Every text may be somebody else's.

use paxosctl_chaos::report::{OperationRow, RunResult, Verdict, explained, plain};
use paxosctl_chaos::workload::Outcome;
use serde::Serialize;

use super::menu::Item;

/// What is shown, and what can be done with it.
#[derive(Debug, Clone, Default, Serialize)]
pub struct About {
    pub title: String,
    /// None for the chat.
    pub system: Option<String>,
    /// More frames are to come.
    pub is_live: bool,
    /// Empty unless a cluster is up that can be broken.
    pub menu: Vec<Item>,
    /// What a person must know to read the page right.
    pub notices: Vec<String>,
    /// Of a run that was judged: as people read it, and as it counts.
    pub verdict: Option<(&'static str, Verdict)>,
    pub violations: Vec<Violation>,
    /// Of a saved run: when each of the chapters begins in which its single steps can be asked for.
    pub chapters: Vec<u64>,
}

#[derive(Debug, Clone, Serialize)]
pub struct Violation {
    property: String,
    message: Vec<String>,
    at_us: Option<u64>,
    slot: Option<u64>,
    servers: Vec<String>,
    /// Those that are nearest to what is wrong.
    operations: Vec<OperationRow>,
}

impl About {
    /// Adds what a run came to.
    pub fn judged(&mut self, result: &RunResult) {
        const MOST_OPERATIONS: usize = 6;
        self.verdict = Some((result.word(), result.counts_as()));
        let told = result.violations().map(|violation| {
            let message = violation.message.lines().map(plain);
            let explained = explained(violation).into_iter().map(|line| plain(&line));
            let mut operations = violation.operations.clone();
            operations.sort_by_key(|operation| operation.nearness);
            operations.truncate(MOST_OPERATIONS);
            operations.sort_by_key(|operation| operation.called_us);
            Violation {
                property: plain(&violation.property),
                message: message.chain(explained).collect(),
                at_us: violation.at_us,
                slot: violation.slot,
                servers: violation.servers.clone(),
                operations,
            }
        });
        self.violations = told.collect();
    }
}

/// How all is at one moment, and what happened since the frame before.
#[derive(Debug, Serialize)]
pub struct Frame<'a> {
    pub at_us: u64,
    pub nodes: Vec<&'a Node>,
    /// Those that are not sound.
    pub links: Vec<Link<'a>>,
    pub majority: Majority<'a>,
    /// The faults in force: `f1`, and `kill leader`.
    pub faults: &'a [(String, String)],
    /// Whether the page's own client is at work.
    pub has_client: bool,
    #[serde(flatten)]
    pub news: &'a News,
    /// Of the operations that went well since the frame before: the median and the longest.
    pub latency_us: Option<(u64, u64)>,
}

/// What happened between two frames. What is numerous is counted.
#[derive(Debug, Clone, Default, Serialize)]
pub struct News {
    pub sent: Vec<Sent>,
    /// Operations that began, that went well, and that did not.
    pub asked: u64,
    pub ok: u64,
    pub not_ok: u64,
    /// A few of each client.
    pub operations: Vec<Operation>,
    pub notes: Vec<Note>,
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
pub struct Node {
    pub name: String,
    pub kind: Role,
    /// As `ps` says it. None while it is no part of the cluster.
    pub state: Option<&'static str>,
    /// Whether it takes itself for the leader.
    pub leads: bool,
    /// It may not vote.
    pub is_barred: bool,
    /// Of a server of the chat: its highest promise, and its last acceptances with their slots.
    pub promised: Option<String>,
    pub accepted: Vec<(u64, String)>,
    /// How far a replica is.
    pub chosen: Option<u64>,
    /// How its clock is wrong.
    pub clock: Option<String>,
    /// Of a client: its server, and how many answers it waits for.
    pub at: Option<String>,
    pub waiting: u64,
}

/// One direction between two nodes, and what is wrong with it.
#[derive(Debug, Default, PartialEq, Serialize)]
pub struct Link<'a> {
    pub from: &'a str,
    pub to: &'a str,
    /// The share of all messages that is lost: 1 where it is cut.
    pub loss: f64,
    pub delay_us: u64,
    pub words: Vec<String>,
}

/// Whether enough servers could decide something.
#[derive(Debug, PartialEq, Serialize)]
pub struct Majority<'a> {
    pub needed: usize,
    /// The most voting servers that run and exchange messages with one of them.
    pub together: Vec<&'a str>,
}

/// Messages or packets of one kind on one link.
#[derive(Debug, Clone, Serialize)]
pub struct Sent {
    pub from: String,
    pub to: String,
    /// `accept`, `packet`
    pub kind: String,
    pub count: u64,
    /// Of these, as far as that is known.
    pub lost: u64,
    /// Whether they only say that somebody is alive.
    pub is_quiet: bool,
    /// What a single one says, where the frame is one step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub words: Option<String>,
}

/// What a client asked. It is told again when it is answered.
#[derive(Debug, Clone, Serialize)]
pub struct Operation {
    pub at_us: u64,
    pub id: String,
    pub client: String,
    pub words: String,
    pub answer: Option<(Outcome, String)>,
}

/// A line of the log of events.
#[derive(Debug, Clone, Serialize)]
pub struct Note {
    pub at_us: u64,
    pub kind: NoteKind,
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NoteKind {
    Event,
    Fault,
    /// What a click stands for.
    Command,
}
