//! The faults that caused an event, in a form that another run can repeat.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use super::calls::Call;
use crate::explore::candidate::Candidate;
use crate::explore::disruption::Disruption;
use crate::explore::generate::traffic::Volume;
use crate::explore::kinds::restarts;
use crate::explore::review::reached::absent_servers;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::{FaultKind, NodeSelector};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::RunResult;

/// Bound on the faults of a stimulus. Those after the first give way to the latest.
const MAX_FAULTS: usize = 3;
/// A stall of at most this many seconds is not taken for the cause of an event.
pub(in crate::explore) const MIN_STALL_SECONDS: f64 = 0.15;

/// A fault that took effect. Its times are in seconds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::explore) struct Injection {
    /// The name of the kind, which another release may have stored.
    pub kind: String,
    /// The name of an operator action.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<String>,
    /// The leader, a follower, all servers, or named servers.
    #[serde(with = "target_text")]
    pub target: NodeSelector,
    pub at: f64,
    pub lasts: f64,
    /// The time from its heal until its servers were ready, or its action had ended.
    pub ready: f64,
    /// The start of its episode, if it was aimed at an event in one.
    #[serde(skip)]
    pub armed: Option<f64>,
    /// Its pair, if a sweep of calls injected it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_call: Option<(Call, Disruption)>,
}

/// The circumstances of one occurrence of an event.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::explore) struct Stimulus {
    /// In order, from time 0. Empty if the load alone caused the event.
    pub faults: Vec<Injection>,
    /// The seconds from the start of the faults, or of the run, to the event.
    pub delay: f64,
    /// Whether the load causes the event all the time.
    pub is_recurring: bool,
    /// The occurrences that these faults caused.
    pub count: u32,
    /// The number of the run, and the event's time in it.
    pub moment: (u64, f64),
    pub volume: Volume,
    /// The runs in which such faults caused the event, and the repetitions since then that did not.
    pub hits: u32,
    pub misses: u32,
}

/// The class of a stimulus. In each, other code may cause the same event.
#[derive(PartialEq, Eq)]
pub(in crate::explore) enum Context<'a> {
    Load,
    Recovery,
    OtherFault,
    Action(&'a str),
}

impl Injection {
    /// The injections of a run, in order. `leaders` has the time at which each leader was reported.
    pub fn of_run(
        candidate: &Candidate,
        plan: &Plan,
        result: &RunResult,
        leaders: &[(u64, String)],
    ) -> Vec<Injection> {
        let (servers, seconds) = (plan.servers(), |us: u64| us as f64 / 1e6);
        let has_roles = plan.layout().is_structured;
        let injections = result
            .faults
            .iter()
            .filter(|row| row.bit)
            .filter_map(|row| {
                let fault = plan.faults.iter().find(|fault| fault.id == row.fault)?;
                let leader = leaders.iter().rfind(|(at_us, _)| *at_us <= row.fired_at_us);
                let target = match (&absent_servers(&servers, &row.resolved)[..], leader) {
                    ([server], Some((_, leader))) if !has_roles && leader == *server => {
                        NodeSelector::Leader
                    }
                    ([_], Some(_)) if !has_roles => NodeSelector::Follower,
                    (hit, _) if hit.is_empty() || hit.len() == servers.len() => {
                        NodeSelector::Servers
                    }
                    (hit, _) => NodeSelector::Named(hit.iter().copied().cloned().collect()),
                };
                let lasts = fault.lasts.unwrap_or_default().as_secs_f64();
                let healed = seconds(row.healed_at_us.unwrap_or(0) + row.ready_us.unwrap_or(0));
                let episode = fault.when.as_ref().filter(|when| when.until.is_some());
                // Latency for the whole run is a background, and causes no event.
                let is_background = fault.when.is_none() && fault.at.as_millis() <= 1;
                let is_brief = fault.is_stall() && lasts <= MIN_STALL_SECONDS;
                (!is_background && !is_brief).then(|| Injection {
                    kind: if fault.is_stall() {
                        PAUSE.name
                    } else {
                        fault.spec.kind.name
                    }
                    .to_owned(),
                    action: fault.spec.action_name().map(str::to_owned),
                    target,
                    at: seconds(row.fired_at_us),
                    lasts,
                    at_call: candidate
                        .aim_of(&fault.id)
                        .and_then(|aim| aim.event.call().cloned().zip(aim.disruption)),
                    armed: episode.map(|when| when.earliest_arming().as_secs_f64()),
                    ready: (healed - seconds(row.fired_at_us) - lasts).max(0.0),
                })
            });
        let mut injections = Vec::from_iter(injections);
        injections.sort_by(|one, other| one.at.total_cmp(&other.at));
        injections
    }

    /// The time at which its servers were ready again.
    pub fn end(&self) -> f64 {
        self.at + self.lasts + self.ready
    }

    pub fn known_kind(&self) -> Option<&'static FaultKind> {
        FaultKind::by_name(&self.kind)
    }

    pub fn restarts(&self) -> bool {
        self.known_kind().is_some_and(restarts)
    }

    fn hits_one(&self) -> bool {
        matches!(self.target, NodeSelector::Leader | NodeSelector::Follower)
            || self.target.single_name().is_some()
    }

    fn is_like(&self, other: &Injection) -> bool {
        (&self.kind, &self.action, &self.at_call) == (&other.kind, &other.action, &other.at_call)
            && (self.at_call.is_some() || self.target == other.target)
    }
}

impl Stimulus {
    /// The cause of an event at `time`: the last of the `earlier` injections, and those from which the system had not recovered
    /// by then. A recovery is taken to go on for one `pace` after its servers are ready.
    pub fn of_event(earlier: &[Injection], time: f64, pace: f64) -> Stimulus {
        let began = earlier.last().map_or(0.0, |last| last.at);
        let armed = earlier.last().and_then(|last| last.armed).unwrap_or(began);
        let active = earlier
            .iter()
            .filter(|fault| fault.end() + pace > began || fault.at >= armed);
        let mut faults = Vec::from_iter(active.cloned());
        if faults.len() > MAX_FAULTS {
            faults.drain(1..=faults.len() - MAX_FAULTS);
        }
        let start = faults.first().map_or(0.0, |first| first.at);
        faults.iter_mut().for_each(|fault| fault.at -= start);
        Stimulus {
            faults,
            delay: (time - start).max(0.0),
            ..Stimulus::default()
        }
    }

    /// The seconds until all its servers should be ready again, if that takes each at most `ready`. The observed times may include
    /// further crashes.
    pub fn span(&self, ready: f64) -> f64 {
        let ends = self
            .faults
            .iter()
            .map(|fault| fault.at + fault.lasts + fault.ready.min(ready));
        ends.fold(0.0, f64::max)
    }

    /// Whether it has the same faults on the same targets as `other`, whatever their times.
    pub fn is_like(&self, other: &Stimulus) -> bool {
        self.faults.len() == other.faults.len()
            && self
                .faults
                .iter()
                .zip(&other.faults)
                .all(|(own, other)| own.is_like(other))
    }

    /// Whether it should also cause the events of `other`: it has each of those faults, for at least about as long.
    pub fn covers(&self, other: &Stimulus) -> bool {
        let has = |wanted: &Injection| {
            (self.faults.iter()).any(|own| own.is_like(wanted) && own.lasts * 1.5 >= wanted.lasts)
        };
        self.faults.is_empty() == other.faults.is_empty() && other.faults.iter().all(has)
    }

    /// The first operator action among its faults.
    pub fn action(&self) -> Option<&str> {
        self.faults.iter().find_map(|fault| fault.action.as_deref())
    }

    pub fn context(&self) -> Context<'_> {
        match self.action() {
            Some(name) => Context::Action(name),
            None if self.faults.is_empty() => Context::Load,
            None if self.restarts() > 0 => Context::Recovery,
            None => Context::OtherFault,
        }
    }

    /// Whether one run had both events within this many seconds.
    pub fn is_near(&self, other: &Stimulus, seconds: f64) -> bool {
        self.moment.0 == other.moment.0 && (self.moment.1 - other.moment.1).abs() < seconds
    }

    /// The restarts that it takes, roughly. Those cost most of the processor time.
    pub fn restarts(&self) -> usize {
        let crashes = self.faults.iter().filter(|fault| fault.restarts());
        crashes
            .map(|fault| if fault.hits_one() { 1 } else { 3 })
            .sum()
    }

    /// Lower is better: reliable, simple, seen twice, cheap, independent of which server leads, and common.
    pub fn rank(&self) -> (u32, usize, bool, usize, bool, Reverse<u32>) {
        let has_names = self
            .faults
            .iter()
            .any(|fault| matches!(fault.target, NodeSelector::Named(_)));
        (
            self.misses,
            self.faults.len(),
            self.hits == 0,
            self.restarts(),
            has_names,
            Reverse(self.hits),
        )
    }
}

/// Stores the target of an injection as `leader`, `follower`, `servers` or `s1,s2`.
mod target_text {
    use serde::{Deserializer, Serializer};

    use super::*;

    pub fn serialize<S: Serializer>(target: &NodeSelector, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(target)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<NodeSelector, D::Error> {
        Ok(match String::deserialize(input)?.as_str() {
            "leader" => NodeSelector::Leader,
            "follower" => NodeSelector::Follower,
            "servers" => NodeSelector::Servers,
            names => NodeSelector::Named(names.split(',').map(str::to_owned).collect()),
        })
    }
}
