//! Surveys the programs that escape a server's clock skew.

use paxosctl_engine::saved::record::{ClockGaps, Fact};
use paxosctl_engine::under_test::NodeChange;

use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;

/// Records and returns the programs of a server that keep the true time, if there are any.
fn survey_clock(place: usize, nodes: &mut Nodes, journal: &mut Journal) -> Option<ClockGaps> {
    let server = nodes.server_mut(place);
    let coverage = server.sandbox.host.clock_coverage();
    if coverage.gaps.is_empty() {
        return None;
    }
    let gaps = ClockGaps::new(&server.name, coverage.gaps, coverage.misses_server);
    journal.report(Fact::ClockGaps(gaps.clone()));
    Some(gaps)
}

/// Surveys the clocks that `changes` set, and returns their gaps.
pub fn survey_changed_clocks(
    changes: &[NodeChange],
    nodes: &mut Nodes,
    journal: &mut Journal,
) -> Vec<NodeChange> {
    let mut gaps = Vec::new();
    for place in 0..nodes.servers().len() {
        let name = &nodes.server(place).name;
        let is_set =
            |change: &NodeChange| matches!(change, NodeChange::Clock { node, .. } if node == name);
        if changes.iter().any(is_set)
            && let Some(clock) = survey_clock(place, nodes, journal)
        {
            gaps.extend(clock.gaps.into_iter().map(|gap| NodeChange::ClockGap {
                node: clock.server.clone(),
                gap,
            }));
        }
    }
    gaps
}

/// Surveys the clocks that the plan skews for the whole run.
pub fn survey_initial_skews(nodes: &mut Nodes, journal: &mut Journal) {
    for place in 0..nodes.servers().len() {
        if nodes.server(place).clock.has_initial_skew() {
            survey_clock(place, nodes, journal);
        }
    }
}
