//! The selectors and effects of faults on calls. docs/reference/faults.md describes them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{
    EffectOf, FaultGroup, FaultKind, FaultSpec, Selector, SelectorKind, SurvivesEntry, SystemClass,
};

/// The systems whose calls no switch decodes.
pub(crate) const WITHOUT_CALLS: &[(SystemClass, &str)] = &[
    (
        SystemClass::TheChat,
        "only the calls of external systems are decoded; drop or delay the chat's messages instead",
    ),
    (
        SystemClass::Maelstrom,
        "Maelstrom nodes make no calls over TCP; drop or delay their messages instead",
    ),
];

/// Selects calls. An absent field matches any call.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallPattern {
    /// A *party*: a role, a shard, a Compose service, a node's name, `servers` or `clients`.
    pub from: Option<String>,
    pub to: Option<String>,
    /// `*` matches any text, and `?` one segment.
    pub name: Option<String>,
}

/// The message of a call that a trigger holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CallStage {
    /// The callee has not seen the request.
    Request,
    /// The caller has not seen the response.
    Response,
}

/// The calls that a fault acts on.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallSelector {
    /// The call that the fault's trigger holds: `call()`.
    Held,
    Matching(CallPattern),
}

/// The fate of a held call.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallFault {
    /// The message is dropped, and both sides are reset.
    Lose,
    /// The message is acknowledged, and delivered at the heal.
    Hold,
    /// The connection carries nothing, and is reset at the heal.
    Silence,
    Respond(ForgedResponse),
}

/// An HTTP response that the switch sends in the callee's place.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ForgedResponse {
    pub status: u16,
    pub headers: BTreeMap<String, String>,
    pub body: String,
    /// Whether the callee executes the request first.
    pub executes: bool,
}

/// Answers a share of the matching HTTP calls until it is removed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResponseRule {
    /// The id of the fault.
    pub id: String,
    pub pattern: CallPattern,
    pub probability: f64,
    pub response: ForgedResponse,
}

impl CallStage {
    /// The key in `when`.
    pub fn key(self) -> &'static str {
        match self {
            CallStage::Request => "request",
            CallStage::Response => "response",
        }
    }
}

impl CallFault {
    /// Whether the fault lasts until a heal.
    pub fn is_lasting(&self) -> bool {
        matches!(self, CallFault::Hold | CallFault::Silence)
    }

    /// The sentence that says what happened to this call.
    pub fn describe(&self, call: &impl fmt::Display) -> String {
        match self {
            CallFault::Lose => format!("{call} was lost"),
            CallFault::Hold => format!("{call} was held"),
            CallFault::Silence => format!("{call} met a silent connection"),
            CallFault::Respond(response) if response.executes => {
                format!("{call} was executed, but answered with {}", response.status)
            }
            CallFault::Respond(response) => format!("{call} was answered with {}", response.status),
        }
    }
}

impl FaultKind {
    /// A network fault on the call that its trigger holds.
    pub(super) const fn on_held_call(
        name: &'static str,
        about: &'static str,
        effect: &'static EffectOf,
    ) -> FaultKind {
        FaultKind {
            not_for: WITHOUT_CALLS,
            has_command: false,
            survives: Some(SurvivesEntry {
                group: Some(FaultGroup::Network),
                list_rank: u8::MAX,
            }),
            ..FaultKind::new(name, about, SelectorKind::Call, effect)
        }
    }
}

impl FaultSpec {
    /// Creates a fault on `call()`.
    pub fn on_held_call(kind: &'static FaultKind) -> FaultSpec {
        FaultSpec::new(kind, Selector::Calls(CallSelector::Held))
    }
}

/// `` `INSERT charges` from app to db ``
impl fmt::Display for CallPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "`{name}`")?,
            None => f.write_str("any call")?,
        }
        for (word, party) in [("from", &self.from), ("to", &self.to)] {
            if let Some(party) = party {
                write!(f, " {word} {party}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for CallSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallSelector::Held => f.write_str("call()"),
            CallSelector::Matching(pattern) => write!(f, "to {pattern}"),
        }
    }
}
