//! Resolves the target of an injection against the current state of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Poll;
use std::time::Duration;

use super::InjectionId;
use crate::fault::NodeSelector;
use crate::name::server_of;
use crate::run::Run;
use crate::run::leader_doubt::LeaderDoubt;
use crate::saved::record::PresumedLeader;
use crate::schedule::{ResolveError, ResolvedTarget, injection_rng, resolve_in};
use crate::under_test::{Backend, JobId, ServerQuery};

const WHEN_DUE: &str = "when the fault was due";

/// The probes of one attempt to resolve a target. The query `None` stands for `ahead()`.
#[derive(Default)]
pub(in crate::run) struct TargetSearch {
    answers: BTreeMap<Option<ServerQuery>, Result<String, String>>,
    probe: Option<(Option<ServerQuery>, JobId)>,
}

impl TargetSearch {
    pub fn is_probing(&self) -> bool {
        self.probe.is_some()
    }

    pub fn forget(&mut self, node: &str) {
        self.answers
            .retain(|_, answer| answer.as_deref() != Ok(server_of(node)));
    }

    /// Ends the attempt.
    pub fn reset(&mut self, backend: &mut dyn Backend) {
        self.answers.clear();
        if let Some((_, job)) = self.probe.take()
            && let Some(probes) = backend.probes()
        {
            probes.cancel_probe(job);
        }
    }

    fn poll(&mut self, backend: &mut dyn Backend) {
        if let Some((query, job)) = &self.probe
            && let Some(answer) = backend.probes().and_then(|probes| probes.poll_probe(*job))
        {
            self.answers.insert(query.clone(), answer);
            self.probe = None;
        }
    }

    /// The answer to a query. Until there is one, a probe runs, and the error says nothing.
    fn ask(
        &mut self,
        backend: &mut dyn Backend,
        query: Option<ServerQuery>,
    ) -> Result<String, String> {
        if !self.is_probing() && !self.answers.contains_key(&query) {
            let Some(probes) = backend.probes() else {
                return Err(query.map(|query| query.unknown()).unwrap_or_default());
            };
            let job = probes.begin_probe(query.as_ref());
            self.probe = Some((query.clone(), job));
            self.poll(backend);
        }
        self.answers
            .get(&query)
            .cloned()
            .unwrap_or(Err(String::new()))
    }
}

impl Run<'_> {
    /// Resolves a target that was `due` at this time. The resolution starts over after each probe, with the answers so far.
    pub(in crate::run) fn resolve_target(
        &mut self,
        injection: InjectionId,
        due: Duration,
        search: &mut TargetSearch,
    ) -> Poll<Result<ResolvedTarget, ResolveError>> {
        search.poll(self.backend);
        if search.is_probing() {
            return Poll::Pending;
        }
        let fault = &self.plan.faults[injection.fault];
        let mut rng = injection_rng(self.seed, &fault.id, injection.number);
        let mut view = self.tracker.view();
        view.down.extend(self.absent_servers().cloned());
        view.trigger = self.trigger_target(injection);
        view.call =
            (self.trigger_call(injection)).map(|call| (call.caller.clone(), call.callee.clone()));
        if fault.spec.effect().acts_on_calls() {
            // A rule also answers the clients that join later.
            view.clients = crate::schedule::clients(self.plan);
        }
        if fault.spec.selects(&NodeSelector::Ahead) {
            view.ahead = search.ask(self.backend, None).ok();
        }
        let mut leaders = BTreeSet::new();
        let mut queries = Vec::new();
        let mut locate = |query: &ServerQuery| {
            queries.push(query.clone());
            let server = search.ask(self.backend, Some(query.clone()))?;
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
        if search.is_probing() {
            return Poll::Pending;
        }
        let needs_leader = fault.spec.needs_tracked_leader();
        let asks_leader_probe = self
            .backend
            .probes()
            .is_some_and(|probes| queries.iter().any(|query| probes.asks_leader_probe(query)));
        let status = self.leader_status();
        if (needs_leader || asks_leader_probe) && status.disputed_until >= Some(due) {
            return Poll::Ready(Err(LeaderDoubt::Disputed.explain(WHEN_DUE)));
        }
        let mut resolved = resolved.map_err(|error| match &status.rejection {
            Some(reason) if needs_leader => ResolveError(reason.clone()),
            _ => error,
        })?;
        if let ResolvedTarget::Nodes(nodes) = &mut resolved
            && !fault.spec.names_node(&|_| true)
        {
            nodes.retain(|node| !self.is_newcomer(node));
        }
        if needs_leader {
            leaders.extend(view.leader);
        }
        leaders.retain(|server| status.of(server).is_presumed);
        // The server may have led all along, and then only our doubt has moved the fault.
        let was_awaited = |server: &&String| status.of(server).awaited_until > Some(due);
        if let Some(server) = leaders.iter().find(was_awaited) {
            return Poll::Ready(Err(LeaderDoubt::Restarted(server.clone()).explain(WHEN_DUE)));
        }
        leaders.extend(self.leader_presumed_by_trigger(injection));
        let presumed = leaders.into_iter().map(|server| PresumedLeader {
            fault: fault.id.clone(),
            firing: injection.number,
            server,
        });
        self.faults.presumed_leaders.extend(presumed);
        Poll::Ready(Ok(resolved))
    }
}
