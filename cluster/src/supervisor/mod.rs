//! The supervisor, which owns a long-lived cluster and its faults.
//!
//! A cluster's nodes end with the process that started them. So that process continues as the cluster's supervisor:
//! either a foreground `up`, or a daemon forked by [`daemonize`], as after `up -d` and `run --keep`. It serves other
//! commands of the same user on a Unix socket in the cluster's directory, one JSON object per line.
//!
//! Commands only send requests. Once the supervisor has a request, the request is carried out whatever becomes of its
//! command, and no request blocks another.

mod chat;
mod connection;
mod daemonize;
mod dashboard_feed;
mod external;
mod faults;
mod listener;
mod publish;
mod registration;
mod reserved_port;
mod rpc;
mod serve;
mod socket;
mod system;

pub use chat::SupervisedChat;
pub use connection::{ACTION_TIMEOUT, Connection, INTERRUPT_GRACE, killed_message};
pub use daemonize::{SupervisorSlot, run_detached};
pub use dashboard_feed::DashboardData;
pub use external::SupervisedExternal;
pub use faults::{FaultCategory, ManualFault};
pub use publish::{PortMapping, Publisher};
pub use rpc::{
    ClusterStatus, DiskSupport, FaultAction, FaultRequest, HealScope, Report, Request, Response,
    Step,
};
pub use serve::{Supervised, Supervisor};
pub use system::SupervisedSystem;

/// Writes a line to stderr, without waiting.
pub fn log(line: &str) {
    crate::stderr_queue::enable();
    crate::output::note(line);
}
