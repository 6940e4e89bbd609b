//! Availability of a system with roles, shards or sidecars.
//!
//! Which group depends on which is not known, so progress is required only while every group has its quorum within one
//! fully connected set of servers, and that set reaches every sidecar.

use super::Connectivity;
use crate::saved::history::{IntervalIndex, ProcessStates, RunRecord};
use crate::system::Layout;

/// The spans from the restart of a sidecar that a fault terminated until it was ready.
pub(super) fn sidecar_startups(
    record: &RunRecord,
    sidecars: &[String],
    states: &ProcessStates,
) -> Vec<(u64, u64)> {
    let mut startups = Vec::new();
    for sidecar in sidecars {
        for down in states.down.get(sidecar).into_iter().flatten() {
            let mut later = record.readiness_since(sidecar, down.to_us);
            let ready = later.find(|report| report.is_ready);
            startups.extend(ready.map(|ready| (down.to_us, ready.at_us)));
        }
    }
    startups
}

impl Connectivity {
    /// Requires no progress in these spans, in which a sidecar did not serve.
    pub(crate) fn add_sidecar_outages(&mut self, spans: &[(u64, u64)]) {
        let all = [self.sidecar_outages.candidates(0, u64::MAX), spans].concat();
        self.sidecar_outages = IntervalIndex::new(all, |&span| span);
        let times = spans.iter().flat_map(|&(from_us, to_us)| [from_us, to_us]);
        (self.change_times).extend(times.filter(|&at_us| at_us != u64::MAX));
        self.change_times.sort_unstable();
        self.change_times.dedup();
    }

    /// Whether the node certainly has two-way connectivity with every sidecar.
    pub(super) fn reaches_sidecars(&self, node: &str, at_us: u64) -> bool {
        let mut sidecars = self.layout.sidecars.iter();
        let mut outages = self.sidecar_outages.candidates(at_us, at_us).iter();
        sidecars.all(|sidecar| self.surely_connected(node, sidecar, at_us))
            && !outages.any(|&(from_us, to_us)| (from_us..to_us).contains(&at_us))
    }

    /// The servers through which clients are certainly served. Each is a set of its own, because a client may need any
    /// of them for its key. `open` is the matrix of the links that certainly work.
    pub(super) fn serving_in_groups(&self, open: &[Vec<bool>], at_us: u64) -> Vec<Vec<&str>> {
        let sides = Layout::fully_connected(open.len(), |a, b| open[a][b] && open[b][a]);
        let mut serving = Vec::new();
        for side in sides {
            let mut side: Vec<&str> = side.iter().map(|&index| &*self.servers[index]).collect();
            side.retain(|server| self.reaches_sidecars(server, at_us));
            if self.layout.has_quorums(|server| side.contains(&server)) {
                side.retain(|server| self.layout.serves_clients(server));
                serving.extend(side.into_iter().map(|server| vec![server]));
            }
        }
        serving
    }

    /// Whether some group has no quorum in any of these sets of servers.
    pub(super) fn lacks_group_quorum(&self, components: &[Vec<bool>]) -> bool {
        self.layout.groups.iter().any(|group| {
            !components.iter().any(|component| {
                let members = self.servers.iter().zip(component);
                let present = members.filter(|(server, is_in)| **is_in && group.contains(server));
                present.count() + group.tolerates >= group.servers.len()
            })
        })
    }
}
