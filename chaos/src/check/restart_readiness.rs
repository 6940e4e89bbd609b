//! Measures how long restarted servers took to pass their readiness probe.

use std::collections::BTreeSet;

use super::CheckBase;
use crate::name::server_of;
use crate::saved::history::Injection;
use crate::under_test::NodeChange;

/// Readiness of the servers that an injection took down, after their restart.
#[derive(Debug, Default)]
pub(super) struct RestartReadiness {
    /// Time from their restart until the last was ready. `None` if none was down, or readiness is not recorded.
    pub ready_us: Option<u64>,
    /// Servers that never became ready.
    pub never: Vec<String>,
}

impl CheckBase<'_> {
    /// Measures how long the servers that an injection took down needed to become ready, if the history records it.
    pub(super) fn restart_readiness(&self, injection: &Injection) -> RestartReadiness {
        let mut readiness = RestartReadiness::default();
        let own = injection.breaks.iter().flat_map(|line| &line.resolved);
        let own: BTreeSet<&str> = own.map(|node| server_of(node)).collect();
        for line in injection.breaks.iter().chain(&injection.heals) {
            for change in &line.changes {
                let NodeChange::Started { node, .. } = change else {
                    continue;
                };
                let server = server_of(node);
                let mut reports = self.record.readiness_since(server, line.at_us);
                if !own.contains(server) || reports.next().is_none() {
                    continue;
                }
                match reports.find(|report| report.is_ready) {
                    Some(ready) => {
                        let took_us = ready.at_us.saturating_sub(line.done_us);
                        readiness.ready_us = readiness.ready_us.max(Some(took_us));
                    }
                    None => readiness.never.push(server.to_owned()),
                }
            }
        }
        readiness
    }
}
