//! The interface between the run loop and a cluster.

use std::time::Duration;

use paxosctl_engine as engine;

use crate::internal::{Convert, released};
use crate::plan::Watch;
use crate::under_test::{
    Action, BackendError, Effect, ExecutionMode, NodeChange, Observation, Op, ScheduledOp,
    ServerQuery,
};

/// A running cluster. Implemented by real processes and by the simulation.
pub trait Backend {
    /// Whether the cluster runs as processes, in isolated hosts or in simulation.
    fn world(&self) -> ExecutionMode {
        ExecutionMode::Processes
    }

    /// Name of the bug deliberately planted in the cluster, if any.
    fn planted(&self) -> Option<String> {
        None
    }

    /// The time since the run began.
    fn now(&self) -> Duration;

    /// Executes `action` and returns the observed changes, as soon as they are observed or the backend's own timeout
    /// expires. A no-op is not an error: the effect reports it, and the run becomes inconclusive.
    fn apply(&mut self, action: &Action) -> Result<Effect, BackendError>;

    /// Begins an action on one node, and returns the id of its job at once. With `None`, the run loop blocks on `Backend::apply`.
    fn begin_action(&mut self, _action: &Action) -> Option<u64> {
        None
    }

    /// Advances a job without waiting. Returns its changes once it has ended.
    fn poll_action(&mut self, _job: u64) -> Option<Vec<NodeChange>> {
        None
    }

    /// Forgets a job that has not ended.
    fn cancel_action(&mut self, _job: u64) {}

    /// Submits an operation to a client. Its results arrive through `Backend::poll`.
    fn submit(&mut self, op: Op);

    /// Takes operations that the backend submits on schedule while an action blocks it. A backend whose actions are all
    /// short takes none.
    fn begin_meanwhile(&mut self, _due: &mut dyn Iterator<Item = ScheduledOp>) {}

    /// Returns the background operations that were submitted, in order, and discards the rest.
    fn end_meanwhile(&mut self) -> Vec<ScheduledOp> {
        Vec::new()
    }

    /// Waits for an observation, at most until `until`, and returns all observations not yet returned.
    fn poll(&mut self, until: Duration) -> Vec<Observation>;

    /// Like `Backend::poll`, but fills `observed`, an empty buffer that the caller reuses.
    fn poll_into(&mut self, until: Duration, observed: &mut Vec<Observation>) {
        observed.append(&mut self.poll(until));
    }

    /// Like `Backend::poll_into`, for a caller that does nothing before `until`: node events may be batched.
    fn gather_into(&mut self, until: Duration, observed: &mut Vec<Observation>) {
        self.poll_into(until, observed);
    }

    /// The most advanced server by the system's own measure. Queried when a fault with the `ahead()` selector is
    /// injected.
    fn ahead(&mut self) -> Option<String> {
        None
    }

    /// Asks the system's probes for the server that a selector such as `leader of brokers` means.
    ///
    /// # Errors
    /// The reason that the server is not known.
    fn locate(&mut self, query: &ServerQuery) -> Result<String, String> {
        Err(query.unknown())
    }

    /// Whether the server printed this text since the run began, which some fault of the plan waits for. The server
    /// is a name, or a role: `leader`, `follower` or `any`.
    fn has_printed(&mut self, _server: &str, _text: &str) -> bool {
        false
    }

    /// The likely reason why `Backend::has_printed` never held.
    fn why_not_printed(&mut self, _server: &str, _text: &str) -> Option<String> {
        None
    }

    /// Arms a trigger. When it fires at a file operation, the operation is held until `Backend::end_watch`.
    fn watch(&mut self, _id: usize, _watch: &Watch) {}

    /// The server on which an armed trigger has fired, if it has.
    fn watch_fired_on(&mut self, _id: usize) -> Option<String> {
        None
    }

    /// The likely reason why an armed trigger never fired.
    fn why_watch_not_fired(&mut self, _id: usize) -> Option<String> {
        None
    }

    /// Disarms a trigger, if it is armed, and releases the file operation that it holds.
    fn end_watch(&mut self, _id: usize) {}

    /// Unused: the run loop does not call this method, and the built-in backends keep the default.
    fn exited_at(&self, _node: &str) -> Option<Duration> {
        None
    }

    /// Unused: the run loop does not call this method, and the built-in backends keep the default.
    fn announce_heal(&mut self, _due: Duration) {}

    /// Unused: the run loop does not call this method, and the built-in backends keep the default.
    fn last_printed_at(&self, _server: &str, _text: &str) -> Option<Duration> {
        None
    }

    /// Unused: the run loop does not call this method, and the built-in backends keep the default.
    fn watch_fired_at(&self, _id: usize) -> Option<Duration> {
        None
    }

    /// The time at which an operation was submitted, if its client was still starting.
    fn client_awaited_since(&self, _id: u64) -> Option<Duration> {
        None
    }

    /// Whether a client has been told to leave and still runs, so that it cannot join again yet.
    fn is_leaving(&mut self, _client: &str) -> bool {
        false
    }

    /// The longest time that a client process has taken to become ready.
    fn client_startup(&self) -> Duration {
        Duration::ZERO
    }

    /// The condition that the pending membership change waits for, if the backend knows.
    fn awaits(&self) -> Option<String> {
        None
    }

    /// The fatal error that keeps the cluster from running, if any. The run then ends without a verdict.
    fn failure(&self) -> Option<BackendError> {
        None
    }
}

/// A caller's backend, with the engine's interface.
pub(crate) struct UserBackend<'a>(pub &'a mut dyn Backend);

impl engine::under_test::Backend for UserBackend<'_> {
    fn world(&self) -> engine::under_test::ExecutionMode {
        engine::under_test::execution_mode(self.0.world(), true)
    }

    fn planted(&self) -> Option<String> {
        self.0.planted()
    }

    fn now(&self) -> Duration {
        self.0.now()
    }

    fn ahead(&mut self) -> Option<String> {
        self.0.ahead()
    }

    fn locate(&mut self, query: &ServerQuery) -> Result<String, String> {
        self.0.locate(query)
    }

    fn has_printed(&mut self, server: &str, text: &str) -> bool {
        self.0.has_printed(server, text)
    }

    fn why_not_printed(&mut self, server: &str, text: &str) -> Option<String> {
        self.0.why_not_printed(server, text)
    }

    fn watch(&mut self, id: usize, watch: &Watch) {
        self.0.watch(id, watch)
    }

    fn watch_fired_on(&mut self, id: usize) -> Option<String> {
        self.0.watch_fired_on(id)
    }

    fn why_watch_not_fired(&mut self, id: usize) -> Option<String> {
        self.0.why_watch_not_fired(id)
    }

    fn end_watch(&mut self, id: usize) {
        self.0.end_watch(id)
    }

    fn begin_action(&mut self, action: &Action) -> Option<u64> {
        self.0.begin_action(action)
    }

    fn poll_action(&mut self, job: u64) -> Option<Vec<NodeChange>> {
        self.0.poll_action(job)
    }

    fn cancel_action(&mut self, job: u64) {
        self.0.cancel_action(job)
    }

    fn client_awaited_since(&self, id: u64) -> Option<Duration> {
        self.0.client_awaited_since(id)
    }

    fn is_leaving(&mut self, client: &str) -> bool {
        self.0.is_leaving(client)
    }

    fn client_startup(&self) -> Duration {
        self.0.client_startup()
    }

    fn awaits(&self) -> Option<String> {
        self.0.awaits()
    }

    fn failure(&self) -> Option<BackendError> {
        self.0.failure()
    }

    fn apply(&mut self, action: &Action) -> Result<engine::under_test::Effect, BackendError> {
        self.0.apply(action).map(Effect::into_engine)
    }

    fn submit(&mut self, op: engine::under_test::Op) {
        self.0.submit(released(op));
    }

    fn begin_meanwhile(&mut self, due: &mut dyn Iterator<Item = engine::under_test::ScheduledOp>) {
        self.0.begin_meanwhile(&mut due.map(released));
    }

    fn end_meanwhile(&mut self) -> Vec<engine::under_test::ScheduledOp> {
        self.0.end_meanwhile().into_engine()
    }

    fn poll(&mut self, until: Duration) -> Vec<engine::under_test::Observation> {
        self.0.poll(until).into_engine()
    }

    fn poll_into(&mut self, until: Duration, observed: &mut Vec<engine::under_test::Observation>) {
        let mut buffer = Vec::new();
        self.0.poll_into(until, &mut buffer);
        observed.extend(buffer.into_engine());
    }

    fn gather_into(
        &mut self,
        until: Duration,
        observed: &mut Vec<engine::under_test::Observation>,
    ) {
        let mut buffer = Vec::new();
        self.0.gather_into(until, &mut buffer);
        observed.extend(buffer.into_engine());
    }
}
