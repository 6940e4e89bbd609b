//! Triggers on calls. The switch holds the matching message until the fault acts on it, or its trigger is disarmed.

use std::collections::BTreeMap;

use paxosctl_engine::fault::{CallFault, CallStage};
use paxosctl_engine::plan::{CallActivity, Watch};
use paxosctl_engine::saved::record::HeldCall;
use paxosctl_engine::under_test::{NodeChange, Observation};
use paxosctl_text::message;

use crate::backend::external::calls::{CallAction, HoldId, Matcher, Stage};
use crate::backend::external::faults::{call_filter, forged_response};
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::redact::mask;

#[derive(Debug, Default)]
pub struct CallTriggers {
    /// By the run loop's id.
    armed: BTreeMap<usize, Armed>,
    /// The matchers that the switch gets at the next poll, in one round trip.
    unsent: Vec<Matcher>,
    /// Numbers the matchers, so that a call held for an earlier arming fires no later one.
    armings: u64,
}

#[derive(Debug)]
struct Armed {
    matcher: Matcher,
    stage: CallStage,
    next_occurrence: Option<u64>,
    /// Whether the previous fault has armed it, and the run loop is yet to.
    is_early: bool,
    held: Option<(HoldId, HeldCall)>,
}

impl CallTriggers {
    pub fn arm(&mut self, id: usize, watch: &Watch, call: &CallActivity, nodes: &Nodes) {
        if let Some(armed) = self.armed.get_mut(&id).filter(|armed| armed.is_early) {
            (armed.is_early, armed.next_occurrence) = (false, watch.next_occurrence);
            return;
        }
        self.disarm(id, nodes);
        let matcher = Matcher {
            id: self.next_id(),
            filter: call_filter(&call.pattern, watch.needs_http, nodes),
            stage: match call.stage {
                CallStage::Request => Stage::Request,
                CallStage::Response => Stage::Response,
            },
            nth: watch.occurrence,
        };
        self.unsent.push(matcher.clone());
        let armed = Armed {
            matcher,
            stage: call.stage,
            next_occurrence: watch.next_occurrence,
            is_early: false,
            held: None,
        };
        self.armed.insert(id, armed);
    }

    fn next_id(&mut self) -> String {
        self.armings += 1;
        self.armings.to_string()
    }

    /// Ends a firing. The next one is armed at once, since the caller may retry as soon as its call ends.
    fn end_firing(&mut self, id: usize, nodes: &Nodes) {
        if let Some(mut armed) = self.armed.remove(&id)
            && let Some(nth) = armed.next_occurrence.take()
        {
            (armed.matcher.id, armed.matcher.nth) = (self.next_id(), nth);
            (armed.is_early, armed.held) = (true, None);
            nodes.calls().arm(vec![armed.matcher.clone()]);
            self.armed.insert(id, armed);
        }
    }

    /// Takes the calls that the switch has held. Each raises an observation, which wakes the run loop.
    pub fn poll(&mut self, nodes: &Nodes, journal: &mut Journal) {
        if !self.unsent.is_empty() {
            nodes.calls().arm(std::mem::take(&mut self.unsent));
        }
        for held in nodes.calls().take_held() {
            let mut all = self.armed.values_mut();
            let Some(armed) = all.find(|armed| armed.matcher.id == held.matcher) else {
                nodes.calls().act(held.hold, CallAction::Release);
                continue;
            };
            let layout = &nodes.map().layout;
            // The run may not have learned yet which segments vary, but the trigger's `?` says so.
            let template = armed.matcher.filter.name.as_deref();
            let template = template.filter(|name| !name.contains('*'));
            let call = HeldCall {
                stage: armed.stage,
                from: layout.party_of(&held.caller).to_owned(),
                to: layout.party_of(&held.callee).to_owned(),
                caller: held.caller,
                callee: held.callee,
                name: template.map_or(held.name, mask),
            };
            let text = format!("trigger: {}", message(&call.to_string()));
            journal.push(Observation::Logged(text));
            armed.held = Some((held.hold, call));
        }
    }

    pub fn held(&self, id: usize) -> Option<&HeldCall> {
        Some(&self.armed.get(&id)?.held.as_ref()?.1)
    }

    /// Forgets a trigger, and releases its call. If it has not fired, returns the number of its matches and the number that it needed.
    pub fn disarm(&mut self, id: usize, nodes: &Nodes) -> Option<(u64, u64)> {
        let armed = self.armed.remove(&id)?;
        if let Some((hold, _)) = armed.held {
            nodes.calls().act(hold, CallAction::Release);
            return None;
        }
        self.unsent.retain(|matcher| matcher.id != armed.matcher.id);
        Some((nodes.calls().disarm(&armed.matcher.id), armed.matcher.nth))
    }

    /// Applies a fault to a trigger's call. `None` is the heal, which succeeds even if the caller has given up meanwhile.
    pub fn act(&mut self, id: usize, fault: Option<&CallFault>, nodes: &Nodes) -> Vec<NodeChange> {
        let Some((hold, call)) = self.armed.get(&id).and_then(|armed| armed.held.clone()) else {
            return Vec::new();
        };
        let action = match fault {
            None => Some(CallAction::Release),
            Some(CallFault::Lose) => Some(CallAction::Lose),
            // The switch holds the message already.
            Some(CallFault::Hold) => None,
            Some(CallFault::Silence) => Some(CallAction::Silence),
            Some(CallFault::Respond(response)) => {
                Some(CallAction::Respond(forged_response(response)))
            }
        };
        if !fault.is_some_and(CallFault::is_lasting) {
            self.end_firing(id, nodes);
        }
        let is_applied = action.is_none_or(|action| nodes.calls().act(hold, action));
        vec![if is_applied || fault.is_none() {
            NodeChange::Intercepted { node: call.caller }
        } else {
            NodeChange::noop(&call.caller, "the call's connection had ended")
        }]
    }
}
