//! The released `Backend` trait for the engine's and the program's backends.

/// Implements `under_test::Backend` for a type that implements the engine's trait, or whose given field does.
#[doc(hidden)]
#[macro_export]
macro_rules! forward_backend {
    ($backend:ty $(, $field:tt)?) => {
        const _: () = {
            use std::time::Duration;

            use paxosctl_engine::under_test::Backend as Engine;
            use $crate::internal::{Convert, released};
            use $crate::plan::Watch;
            use $crate::under_test::*;

            impl Backend for $backend {
                fn world(&self) -> ExecutionMode {
                    paxosctl_engine::under_test::recorded_mode(Engine::world(&(*self)$(.$field)?))
                }
                fn planted(&self) -> Option<String> {
                    Engine::planted(&(*self)$(.$field)?)
                }
                fn now(&self) -> Duration {
                    Engine::now(&(*self)$(.$field)?)
                }
                fn ahead(&mut self) -> Option<String> {
                    Engine::ahead(&mut (*self)$(.$field)?)
                }
                fn locate(&mut self, query: &ServerQuery) -> Result<String, String> {
                    Engine::locate(&mut (*self)$(.$field)?, query)
                }
                fn has_printed(&mut self, server: &str, text: &str) -> bool {
                    Engine::has_printed(&mut (*self)$(.$field)?, server, text)
                }
                fn why_not_printed(&mut self, server: &str, text: &str) -> Option<String> {
                    Engine::why_not_printed(&mut (*self)$(.$field)?, server, text)
                }
                fn watch(&mut self, id: usize, watch: &Watch) {
                    Engine::watch(&mut (*self)$(.$field)?, id, watch)
                }
                fn watch_fired_on(&mut self, id: usize) -> Option<String> {
                    Engine::watch_fired_on(&mut (*self)$(.$field)?, id)
                }
                fn why_watch_not_fired(&mut self, id: usize) -> Option<String> {
                    Engine::why_watch_not_fired(&mut (*self)$(.$field)?, id)
                }
                fn end_watch(&mut self, id: usize) {
                    Engine::end_watch(&mut (*self)$(.$field)?, id)
                }
                fn begin_action(&mut self, action: &Action) -> Option<u64> {
                    Engine::begin_action(&mut (*self)$(.$field)?, action)
                }
                fn poll_action(&mut self, job: u64) -> Option<Vec<NodeChange>> {
                    Engine::poll_action(&mut (*self)$(.$field)?, job)
                }
                fn cancel_action(&mut self, job: u64) {
                    Engine::cancel_action(&mut (*self)$(.$field)?, job)
                }
                fn client_awaited_since(&self, id: u64) -> Option<Duration> {
                    Engine::client_awaited_since(&(*self)$(.$field)?, id)
                }
                fn is_leaving(&mut self, client: &str) -> bool {
                    Engine::is_leaving(&mut (*self)$(.$field)?, client)
                }
                fn client_startup(&self) -> Duration {
                    Engine::client_startup(&(*self)$(.$field)?)
                }
                fn awaits(&self) -> Option<String> {
                    Engine::awaits(&(*self)$(.$field)?)
                }
                fn failure(&self) -> Option<BackendError> {
                    Engine::failure(&(*self)$(.$field)?)
                }
                fn apply(&mut self, action: &Action) -> Result<Effect, BackendError> {
                    Engine::apply(&mut (*self)$(.$field)?, action).map(released)
                }
                fn submit(&mut self, op: Op) {
                    Engine::submit(&mut (*self)$(.$field)?, op.into_engine())
                }
                fn poll(&mut self, until: Duration) -> Vec<Observation> {
                    released(Engine::poll(&mut (*self)$(.$field)?, until))
                }
                fn gather_into(&mut self, until: Duration, observed: &mut Vec<Observation>) {
                    let mut buffer = Vec::new();
                    Engine::gather_into(&mut (*self)$(.$field)?, until, &mut buffer);
                    observed.extend(buffer.into_iter().map(Observation::from_engine));
                }
            }
        };
    };
}
