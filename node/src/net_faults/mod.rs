//! Network fault injection inside a node: link rules applied to every message that it sends or receives.
//!
//! A server's test mode is translated into link rules too.

mod mode;
mod node_links;
mod redial;

pub use mode::{MODE_RULE, Mode, ModeError};
pub use node_links::NodeLinks;
pub use paxosctl_faults::link::{
    Distribution, LinkFault, LinkRules, LinkRulesError, Links, MAX_COPIES, MAX_DELAY, MessageKind,
    Rule, Side, Verdict,
};
pub use redial::Redial;
