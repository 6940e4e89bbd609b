//! The run loop's control over the calls that the switch intercepts. Without observation, none of this has any effect.

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;

use paxosctl_calls::{CallAction, HoldId, Interceptor, Matcher, ResponseRule};
use paxosctl_engine::saved::history::micros;
use paxosctl_hosts::internal::control_observer;

use super::Calls;
use super::recorder::{ConnectionTag, HeldCall};
use crate::clock::monotonic;
use crate::sync_util::lock;

impl Calls {
    /// Arms matchers, of which each fires once. See [`Interceptor::arm`].
    pub fn arm(&self, matchers: Vec<Matcher>) {
        self.control(|interceptor| {
            matchers
                .into_iter()
                .for_each(|matcher| interceptor.arm(matcher))
        });
    }

    /// Returns the calls that the matcher has counted. A call that it has held is still reported.
    pub fn disarm(&self, id: &str) -> u64 {
        let id = id.to_owned();
        self.control(move |interceptor| interceptor.disarm(&id))
    }

    /// The calls that were held since the last time. Each needs a final [`Calls::act`]. Cheap enough to be polled.
    pub fn take_held(&self) -> Vec<HeldCall> {
        let (Some(recorder), Some(wakeup)) = (&self.recorder, &self.wakeup) else {
            return Vec::new();
        };
        let mut recorder = lock(recorder);
        if std::mem::take(&mut recorder.is_signaled) {
            let _ = wakeup.read();
        }
        recorder.take_held()
    }

    /// Readable while [`Calls::take_held`] has a call.
    pub fn wakeup_fd(&self) -> Option<BorrowedFd<'_>> {
        self.wakeup.as_ref().map(AsFd::as_fd)
    }

    /// Returns once the switch has acted, and false if the hold or its connection had ended.
    pub fn act(&self, hold: HoldId, action: CallAction) -> bool {
        self.control(move |interceptor| interceptor.act(micros(monotonic()), hold, &action))
    }

    pub fn add_rule(&self, rule: ResponseRule) {
        self.control(|interceptor| interceptor.add_rule(rule));
    }

    /// Returns the calls that the rule has answered.
    pub fn remove_rule(&self, id: &str) -> u64 {
        let id = id.to_owned();
        self.control(move |interceptor| interceptor.remove_rule(&id))
    }

    /// Changes the interceptor on the switch's thread, between two segments.
    fn control<R: Default + Send + 'static>(
        &self,
        change: impl FnOnce(&mut Interceptor<ConnectionTag>) -> R + Send + 'static,
    ) -> R {
        let Some(recorder) = self.recorder.as_ref().map(Arc::clone) else {
            return R::default();
        };
        control_observer(&self.network, move || {
            change(&mut lock(&recorder).interceptor)
        })
    }
}
