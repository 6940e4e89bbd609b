//! The `respond` rules in force, and the calls that they answer.

use std::collections::BTreeSet;

use paxosctl_engine::fault::{self, CallPattern};
use paxosctl_engine::under_test::{BackendError, LinkHits, NodeChange, Observation};

use crate::backend::external::calls::{CallFilter, ForgedResponse, ResponseRule};
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;

#[derive(Debug, Default)]
pub(super) struct Responses {
    /// Counts the changes of the rules.
    generation: u64,
    rules: Vec<fault::ResponseRule>,
}

impl Responses {
    /// Replaces the rules. A rule that ends reports its hits, under the last generation in which it was in force.
    pub fn set(
        &mut self,
        rules: &[fault::ResponseRule],
        nodes: &Nodes,
        journal: &mut Journal,
    ) -> Result<Vec<NodeChange>, BackendError> {
        if !rules.is_empty() && nodes.calls().load_totals().is_none() {
            let reason =
                "this cluster's calls are not observed; add `observe: [calls]` to its plan";
            return Err(BackendError(reason.to_owned()));
        }
        for ended in self.rules.iter().filter(|rule| !rules.contains(rule)) {
            let calls = nodes.calls().remove_rule(&ended.id);
            journal.push(Observation::Hits(LinkHits {
                at_us: journal.now_us(),
                generation: self.generation,
                rule: ended.id.clone(),
                links: vec![(ended.pattern.to_string(), calls)],
            }));
        }
        for new in rules.iter().filter(|rule| !self.rules.contains(rule)) {
            nodes.calls().add_rule(ResponseRule {
                id: new.id.clone(),
                filter: call_filter(&new.pattern, true, nodes),
                probability: new.probability,
                response: forged_response(&new.response),
            });
        }
        self.rules = rules.to_vec();
        self.generation += 1;
        let generation = self.generation;
        let servers = nodes.servers().iter().map(|server| server.name.clone());
        Ok(servers
            .map(|node| NodeChange::Links { node, generation })
            .collect())
    }
}

/// A pattern in the switch's terms.
pub fn call_filter(pattern: &CallPattern, is_http_only: bool, nodes: &Nodes) -> CallFilter {
    let hosts = |party: &str| BTreeSet::from_iter(nodes.map().hosts_of(party));
    CallFilter {
        callers: pattern.from.as_deref().map(hosts),
        callees: pattern.to.as_deref().map(hosts),
        name: pattern.name.clone(),
        is_http_only,
    }
}

pub fn forged_response(response: &fault::ForgedResponse) -> ForgedResponse {
    ForgedResponse {
        status: response.status,
        headers: response.headers.clone().into_iter().collect(),
        body: response.body.clone(),
        executes: response.executes,
    }
}
