//! Multi-Paxos as a state machine.
//!
//! [`Replica`] follows "Paxos Made Simple" with one ballot for all open slots: phase 1 runs once per leader, phase 2
//! once per slot. The implementation is split by role, one file each.
//!
//! | file | role |
//! |---|---|
//! | `acceptor` | promises and acceptances, the only state that agreement depends on |
//! | `election` | leader election: timeouts, pre-votes, back-off |
//! | `phase1` | the candidate: collects promises, selects the values to re-propose |
//! | `leader` | phase 2, heartbeats and the quorum check |
//! | `learner` | the chosen index and catch-up requests |
//! | `replication` | scheduling of Accepts and Commits for each follower |
//! | `catch_up` | leader-initiated catch-up for lagging followers |
//! | `forward` | forwarding, deduplication and batching of client messages |
//! | `batch_delay` | adaptive batching delay for clients that were just acknowledged |
//! | `read` | linearizable reads |
//! | `voter_config` | the voters of each slot across reconfigurations |
//! | `reconfig` | leader side of membership changes |
//! | `leader_transfer` | leadership transfer before a shutdown |

mod acceptor;
mod batch_delay;
mod catch_up;
mod config;
mod effects;
mod election;
mod forward;
mod leader;
mod leader_transfer;
mod learner;
mod message;
mod outbox;
mod phase1;
mod quorum;
mod read;
mod reconfig;
mod recovered;
mod replica;
mod replication;
mod sessions;
#[cfg(test)]
mod tests;
mod voter_config;

pub use config::{Config, Limits, Timing};
pub use effects::{Applied, CatchUpRequest, Chosen, Effects, Elected, ReadReady, Reconfigured};
pub use message::Message;
pub use quorum::Quorum;
pub use recovered::Recovered;
pub use replica::Replica;
pub use sessions::{MessageStatus, Sessions};
pub use voter_config::VoterConfig;
