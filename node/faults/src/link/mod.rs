//! Network fault rules: drop, delay, duplicate or reorder messages between two nodes.
//!
//! The transport calls [`Links::pass`] twice per message: at the sender as it leaves and at the receiver as it arrives.
//! The verdict depends only on the rules, the seed and the preceding messages.

mod decide;
mod delay_distribution;
mod delay_queue;
mod kind;
mod one_way;
mod ports;
mod table;
mod validate;

pub use decide::LinkHolds;
pub use decide::{LinkCount, Links, MAX_COPIES, Verdict};
pub use delay_queue::DelayQueue;
pub use delay_queue::HoldQueue;
pub use kind::MessageKind;
pub use one_way::{DirectedLink, LinkHits};
pub use ports::{PacketPorts, PortRange, PortRangeError};
pub use table::{Distribution, LinkFault, LinkRules, Rule, Side};
pub use validate::{LinkRulesError, MAX_DELAY};
