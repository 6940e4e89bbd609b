//! Serves the requests of a template's programs to stop the faults for a while.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use paxosctl_engine::under_test::Observation;

use super::Commands;
use crate::backend::external::journal::{Journal, POLL_INTERVAL};
use crate::backend::external::node_map::REQUESTS;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

/// A longer period without faults outlasts any run.
const MAX_QUIET_SECONDS: f64 = 1e7;

#[derive(Debug, Default)]
pub(super) struct QuietRequests {
    polled_at: Duration,
    /// The requests that the run loop has been told of. It heals the faults before the next poll.
    granted: Vec<PathBuf>,
}

impl Commands {
    pub(super) fn poll_quiet_requests(&mut self, nodes: &Nodes, journal: &mut Journal) {
        let (now, requests) = (journal.now(), &mut self.quiet_requests);
        if self.summary.template.is_none() || monotonic() < requests.polled_at + POLL_INTERVAL {
            return;
        }
        requests.polled_at = monotonic();
        for request in requests.granted.drain(..) {
            let _ = fs::remove_file(request);
        }
        let entries = fs::read_dir(nodes.map().shared_dir().join(REQUESTS));
        for entry in entries.into_iter().flatten().flatten() {
            let name = entry.file_name();
            let seconds = name
                .to_str()
                .and_then(|name| name.split_once('-')?.1.parse().ok());
            let length = Duration::try_from_secs_f64(MAX_QUIET_SECONDS.min(seconds.unwrap_or(0.0)));
            let until = now + length.unwrap_or_default();
            journal.push(Observation::QuietPeriod { until });
            requests.granted.push(entry.path());
        }
    }
}
