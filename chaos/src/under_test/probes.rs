//! The part of a backend that runs a description's probes to find servers.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{JobId, ServerQuery};

pub trait ProbeBackend {
    /// Begins to look for the server that a selector such as `leader of brokers` means, or without a query for the most
    /// advanced server by the system's own measure.
    fn begin_probe(&mut self, query: Option<&ServerQuery>) -> JobId;

    /// Advances a probe without waiting. Returns the server, or the reason that it is not known, once the probe has ended.
    fn poll_probe(&mut self, job: JobId) -> Option<Result<String, String>>;

    /// Kills a probe that has not ended.
    fn cancel_probe(&mut self, job: JobId);

    /// Whether the leader probe answers the query, so that [`LeaderStatus`] applies to it.
    fn asks_leader_probe(&self, query: &ServerQuery) -> bool;

    fn leader_status(&self) -> LeaderStatus;
}

/// The doubts about the leader probe's answers. While a period lasts, its end is a future time.
#[derive(Debug, Default)]
pub struct LeaderStatus {
    /// The reason that the probe's answer does not count, if it names a server.
    pub rejection: Option<String>,
    /// The end of the latest disagreement between two runs of the probe.
    pub disputed_until: Option<Duration>,
    /// The servers that have restarted, by name.
    pub restarts: BTreeMap<String, RestartDoubt>,
}

/// The doubts about whether a restarted server leads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RestartDoubt {
    /// Whether the server is only presumed to lead again.
    pub is_presumed: bool,
    /// The end of the latest wait for evidence after which the server was presumed to lead, even if it no longer leads.
    pub awaited_until: Option<Duration>,
    /// The end of the latest period without a known leader that began with a rejected vote for the server.
    pub doubted_until: Option<Duration>,
}

impl LeaderStatus {
    pub fn of(&self, server: &str) -> RestartDoubt {
        self.restarts.get(server).copied().unwrap_or_default()
    }
}
