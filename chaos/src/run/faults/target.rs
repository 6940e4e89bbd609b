//! Resolves the target of an injection against the current state of the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use super::InjectionId;
use crate::fault::NodeSelector;
use crate::record::PresumedLeader;
use crate::run::Run;
use crate::schedule::{ResolveError, ResolvedTarget, injection_rng, resolve_in};
use crate::under_test::{DETECTION_LAG, ServerQuery};

/// The reason that an injection has no target.
pub(super) struct NoTarget {
    pub reason: ResolveError,
    /// Whether a later attempt must not inject the fault either.
    pub is_final: bool,
}

impl From<ResolveError> for NoTarget {
    fn from(reason: ResolveError) -> Self {
        let is_final = false;
        NoTarget { reason, is_final }
    }
}

impl Run<'_> {
    /// Resolves a target that was `due` at this time. Also records the presumed leaders on which the target or the trigger rests.
    pub(super) fn resolve_target(
        &mut self,
        injection: InjectionId,
        due: Duration,
    ) -> Result<ResolvedTarget, NoTarget> {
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
        let rests_on_leader = needs_leader || fault.watches_by_leadership();
        // A trigger needs the leader at the time of its event, which may precede the leader's detection.
        let (needed_at, lag) = match fault.watches_by_leadership() {
            true => (
                due.saturating_sub(fault.injection_time(injection.number)),
                DETECTION_LAG,
            ),
            false => (due, Duration::ZERO),
        };
        let is_disputed = |query| self.backend.leader_disputed_until(query) >= Some(needed_at);
        if (rests_on_leader && is_disputed(None)) || queries.iter().map(Some).any(is_disputed) {
            return Err(ResolveError(
                "two runs of the leader probe disagreed when the fault was due; see \"Restarted leaders\" in topologies.md".into(),
            ).into());
        }
        let resolved = resolved.map_err(|error| {
            let doubt = self.backend.why_no_leader().filter(|_| needs_leader);
            doubt.map_or(error, ResolveError)
        })?;
        if rests_on_leader {
            leaders.extend(view.leader);
        }
        leaders.retain(|it| self.backend.presumed_leader_since(it).is_some());
        // The server may have led all along, and then only our doubt has moved the fault.
        let was_in_doubt = |server: &&String| {
            // Output from a time of doubt counts as a follower's as soon as any other server leads.
            let until = match fault.watches_followers() {
                true => self.backend.leader_rejected_at(server),
                false => self.backend.presumed_leader_since(server),
            };
            until > Some(needed_at.saturating_sub(lag))
        };
        // Any server may have led when the trigger matched.
        let earlier = view
            .servers
            .iter()
            .filter(|_| fault.watches_by_leadership());
        if let Some(server) = leaders.iter().chain(earlier).find(was_in_doubt) {
            return Err(NoTarget {
                reason: ResolveError(format!(
                    "{server} had restarted, and the leader probe cannot tell whether it led when the fault was due; see \"Restarted leaders\" in topologies.md"
                )),
                // Another leader would not make up for the trigger's delay.
                is_final: fault.watches_by_leadership(),
            });
        }
        let presumed = leaders.into_iter().map(|server| PresumedLeader {
            fault: fault.id.clone(),
            firing: injection.number,
            server,
        });
        self.faults.presumed_leaders.extend(presumed);
        Ok(resolved)
    }
}
