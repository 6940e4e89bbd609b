//! Resolves the target of an injection against the current state of the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use super::InjectionId;
use crate::fault::NodeSelector;
use crate::record::PresumedLeader;
use crate::run::Run;
use crate::run::leader_doubt::LeaderDoubt;
use crate::schedule::{ResolveError, ResolvedTarget, injection_rng, resolve_in};
use crate::under_test::ServerQuery;

const WHEN_DUE: &str = "when the fault was due";

impl Run<'_> {
    /// Resolves a target that was `due` at this time. Also records the presumed leaders on which the target or the trigger rests.
    pub(super) fn resolve_target(
        &mut self,
        injection: InjectionId,
        due: Duration,
    ) -> Result<ResolvedTarget, ResolveError> {
        let fault = &self.plan.faults[injection.fault];
        let mut rng = injection_rng(self.seed, &fault.id, injection.number);
        let mut view = self.tracker.view();
        view.down.extend(self.absent_servers().cloned());
        view.trigger = self.trigger_target(injection);
        if fault.spec.selects(&NodeSelector::Ahead) {
            view.ahead = self.backend.ahead();
        }
        let mut leaders = BTreeSet::new();
        let mut queries = Vec::new();
        let mut locate = |query: &ServerQuery| {
            queries.push(query.clone());
            let server = self.backend.locate(query)?;
            if matches!(query, ServerQuery::Leader(_) | ServerQuery::KeyLeader(_)) {
                leaders.insert(server.clone());
            }
            Ok(server)
        };
        let resolved = resolve_in(
            &fault.spec,
            &view,
            &self.plan.layout(),
            &mut locate,
            &mut rng,
        );
        let needs_leader = fault.spec.needs_tracked_leader();
        let is_disputed = |query| self.backend.leader_disputed_until(query) >= Some(due);
        if (needs_leader && is_disputed(None)) || queries.iter().map(Some).any(is_disputed) {
            return Err(LeaderDoubt::Disputed.explain(WHEN_DUE));
        }
        let resolved = resolved.map_err(|error| {
            let doubt = self.backend.why_no_leader().filter(|_| needs_leader);
            doubt.map_or(error, ResolveError)
        })?;
        if needs_leader {
            leaders.extend(view.leader);
        }
        leaders.retain(|it| self.backend.is_presumed_leader(it));
        // The server may have led all along, and then only our doubt has moved the fault.
        let was_awaited =
            |server: &&String| self.backend.presumed_leader_awaited_until(server) > Some(due);
        if let Some(server) = leaders.iter().find(was_awaited) {
            return Err(LeaderDoubt::Restarted(server.clone()).explain(WHEN_DUE));
        }
        leaders.extend(self.leader_presumed_by_trigger(injection));
        let presumed = leaders.into_iter().map(|server| PresumedLeader {
            fault: fault.id.clone(),
            firing: injection.number,
            server,
        });
        self.faults.presumed_leaders.extend(presumed);
        Ok(resolved)
    }
}
