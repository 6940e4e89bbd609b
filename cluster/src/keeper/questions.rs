//! What commands ask of a keeper, and what it answers.

use std::collections::BTreeMap;

use paxosctl_chaos::under_test::{Action, Effect};
use serde::{Deserialize, Serialize};

use super::watched::Sight;
use crate::described::{Status, WayIn};
use crate::state::InForce;

/// A line to a keeper.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// How is everything?
    Look,
    /// What does a page show beside that? Operations are told from line number `since` on, and `client` starts or
    /// ends the client that makes them. Keepers of earlier releases refuse this.
    Watch { since: u64, client: Option<bool> },
    /// Which server is furthest, as the system itself counts?
    Ahead,
    /// Carry this out. What is in force then is noted at the same time, so that nothing is broken
    /// without being known, however the command ends that asks for it.
    Act { action: Action, in_force: InForce },
    /// Note what is in force.
    Note(InForce),
    /// How does a command get into this node?
    Enter { node: String },
    /// End everything.
    End,
}

/// The line that it answers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    Seen(Box<Seen>),
    Sight(Box<Sight>),
    Ahead(Option<String>),
    Done {
        effect: Effect,
        /// Servers that run again and do not serve yet, each with what is missing.
        late: Vec<(String, String)>,
    },
    Noted,
    Way(Box<WayIn>),
    Ended,
    /// It cannot be done, and why.
    Refused(String),
}

/// How a cluster is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Seen {
    pub status: Status,
    pub in_force: InForce,
    /// How many packets each link fault met.
    pub hits: BTreeMap<String, u64>,
    /// Something else is being done, and this is how it was before.
    pub is_busy: bool,
}
