//! Tracks the observed events that triggers wait for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_faults::ServerId;

use super::assertion_matches::{AssertionMatches, Reached};
use crate::name::server_of;
use crate::plan::{Activity, Match, Trigger, TriggerEvent};
use crate::saved::record::{Fact, HeldCall, Record};
use crate::under_test::{NodeChange, Observation};

/// The trigger events observed so far.
#[derive(Debug, Default)]
pub(super) struct Triggers {
    /// Number of times that leadership moved to another server.
    pub leader_changes: u64,
    pub servers: Vec<String>,
    /// The leader according to the latest observation.
    leader: Option<String>,
    /// Servers that are not ready now.
    pub unready: BTreeSet<String>,
    /// Servers that have left the cluster, which no trigger waits for.
    removed: BTreeSet<String>,
    /// For each server that an action took down, the time at which it was started again; [`u64::MAX`] until then.
    down_until_us: BTreeMap<String, u64>,
    /// The servers that each fault affected.
    affected: BTreeMap<String, BTreeSet<String>>,
    /// Faults whose last injection has been healed.
    finished: BTreeSet<String>,
    /// Faults whose membership change is in progress, or has failed.
    pub incomplete_changes: BTreeSet<String>,
    /// The time at which each fault's first injection began.
    pub injected: BTreeMap<String, Duration>,
    /// The triggers, by the index of their fault in the plan.
    pub states: BTreeMap<usize, TriggerState>,
}

#[derive(Debug)]
pub(super) struct TriggerState {
    pub trigger: Trigger,
    /// The number of the injection that waits for the trigger.
    pub number: u32,
    /// `None` until the trigger is armed.
    pub baseline: Option<Baseline>,
    /// The server that last fired it.
    pub server: Option<String>,
    /// The call that last fired it.
    pub call: Option<HeldCall>,
    /// The presumed leader on which its last match rests.
    pub presumed_leader: Option<String>,
}

impl TriggerState {
    fn armed_match(&mut self) -> Option<(&Match, &mut Baseline)> {
        match &self.trigger.event {
            TriggerEvent::Match(wanted) => Some((wanted, self.baseline.as_mut()?)),
            _ => None,
        }
    }
}

/// The counts when a trigger was armed, and the servers that were not ready at some time since.
#[derive(Debug, Default)]
pub(super) struct Baseline {
    /// The planned time.
    pub armed_at: Duration,
    pub acked: u64,
    pub leader_changes: u64,
    pub ever_unready: BTreeSet<String>,
    pub assertions: AssertionMatches,
    /// Whether the awaited start or end of a command has occurred.
    pub has_seen_command: bool,
}

impl Triggers {
    /// Records that a fault acts on these nodes.
    pub fn record_targets(&mut self, fault: &str, nodes: &[String]) {
        let affected = self.affected.entry(fault.to_owned()).or_default();
        affected.extend(nodes.iter().map(|node| server_of(node).to_owned()));
    }

    /// Records the effect of an action that began at `at_us`. `starts_ready` is for backends that report no readiness: a server
    /// is then ready once it starts.
    pub fn record_change(&mut self, change: &NodeChange, at_us: u64, starts_ready: bool) {
        match change {
            NodeChange::Exited { node, .. } => {
                self.down_until_us
                    .insert(server_of(node).to_owned(), u64::MAX);
                self.mark_unready(node);
            }
            NodeChange::Started { node, .. } => {
                self.down_until_us.insert(server_of(node).to_owned(), at_us);
                if starts_ready {
                    self.unready.remove(node);
                } else {
                    self.mark_unready(node);
                }
            }
            NodeChange::Left { node, .. } => {
                self.unready.remove(node);
                self.removed.insert(node.clone());
            }
            _ => {}
        }
    }

    pub fn observe(&mut self, observation: &Observation) {
        match observation {
            Observation::Died { node, .. } | Observation::Fell { node, .. } => {
                self.mark_unready(node)
            }
            Observation::Record(Record {
                fact: Fact::Assertion(assertion),
                at_us,
            }) if assertion.is_satisfied() && self.servers.contains(&assertion.node) => {
                let (server, at) = (assertion.node.clone(), Duration::from_micros(*at_us));
                let reached = Reached { server, at };
                for (wanted, since) in self
                    .states
                    .values_mut()
                    .filter_map(TriggerState::armed_match)
                {
                    if matches!(&wanted.activity, Activity::Reaches(id) if *id == assertion.id)
                        && at >= since.armed_at
                    {
                        since.assertions.record(
                            reached.clone(),
                            wanted.server,
                            self.leader.as_deref(),
                        );
                    }
                }
            }
            Observation::Leader { at_us, server } => {
                let former = std::mem::replace(&mut self.leader, server.clone());
                let now = Duration::from_micros(*at_us);
                for (wanted, since) in self
                    .states
                    .values_mut()
                    .filter_map(TriggerState::armed_match)
                {
                    since.assertions.change_leader(
                        wanted.server,
                        former.as_deref(),
                        server.as_deref(),
                        now,
                    );
                }
            }
            Observation::Command(event) => {
                for state in self.states.values_mut() {
                    if let (TriggerEvent::Command(wanted), Some(since)) =
                        (&state.trigger.event, &mut state.baseline)
                    {
                        since.has_seen_command |= wanted == event;
                    }
                }
            }
            Observation::Readiness(readiness) => match readiness.is_ready {
                true => self.mark_ready(&readiness.server, readiness.at_us),
                false => self.mark_unready(&readiness.server),
            },
            _ => {}
        }
    }

    /// The baselines to which an event at this time belongs. Observations arrive in batches, so a trigger
    /// may be armed before earlier events are processed.
    fn armed_after(&mut self, at_us: u64) -> impl Iterator<Item = &mut Baseline> {
        let baselines = self.states.values_mut().flat_map(|it| &mut it.baseline);
        baselines.filter(move |it| it.armed_at > Duration::from_micros(at_us))
    }

    /// Keeps acknowledgements from counting for the triggers that were armed after them.
    pub fn discount_early_acks(&mut self, at_us: u64, acks: u64) {
        self.armed_after(at_us).for_each(|it| it.acked += acks);
    }

    pub fn record_leader_change(&mut self, at_us: u64) {
        self.leader_changes += 1;
        self.armed_after(at_us)
            .for_each(|it| it.leader_changes += 1);
    }

    fn mark_ready(&mut self, server: &str, at_us: u64) {
        // The previous process became ready, perhaps during its shutdown.
        if self.down_until_us.get(server).is_some_and(|it| at_us < *it) {
            return;
        }
        self.unready.remove(server);
        for baseline in self.armed_after(at_us) {
            baseline.ever_unready.remove(server);
        }
    }

    fn mark_unready(&mut self, node: &str) {
        let server = server_of(node).to_owned();
        if self.removed.contains(&server) {
            return;
        }
        for baseline in self.states.values_mut().flat_map(|it| &mut it.baseline) {
            baseline.ever_unready.insert(server.clone());
        }
        self.unready.insert(server);
    }

    /// Records that a fault's last injection was healed or needs no healing.
    pub fn mark_finished(&mut self, fault: &str) {
        self.finished.insert(fault.to_owned());
    }

    pub fn has_affected(&self, fault: &str, server: &str) -> bool {
        self.affected
            .get(fault)
            .is_some_and(|it| it.contains(server))
    }

    pub fn is_finished(&self, fault: &str) -> bool {
        self.finished.contains(fault)
    }

    pub fn have_recovered(&self, server: Option<ServerId>, since: &Baseline) -> bool {
        match server.map(|server| server.to_string()) {
            Some(server) => since.ever_unready.contains(&server) && !self.unready.contains(&server),
            None => !since.ever_unready.is_empty() && self.unready.is_empty(),
        }
    }

    pub fn has_recovered_from(&self, fault: &str) -> bool {
        let affected = self.affected.get(fault);
        let is_ready = || affected.is_none_or(|affected| affected.is_disjoint(&self.unready));
        self.is_finished(fault) && is_ready() && !self.incomplete_changes.contains(fault)
    }
}
