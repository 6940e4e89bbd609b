//! The parts of a plan that only the deterministic supervisor can carry out.

use std::net::Ipv4Addr;
use std::time::Duration;

use paxosctl_engine::fault::monotonic_clock::MONOTONIC_CLOCK;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::EventSource;
use paxosctl_faults::host::{ClockRate, HostFault, HostFaultRule};
use paxosctl_sim::guest;

use super::ExternalBackend;
use super::node_map::NodeMap;

/// The reason that a plan cannot run in real time, if there is one.
pub(crate) fn real_time_refusal(plan: &Plan) -> Option<String> {
    if plan.has_failpoints() {
        return Some(
            "only a simulation can hold a thread at a failpoint: use `run --sim`".to_owned(),
        );
    }
    for (name, event) in plan.forbidden_events() {
        if event.is_some_and(|event| event.source == EventSource::Function) {
            let name = paxosctl_text::sanitize(name);
            return Some(format!(
                "only a simulation can observe the forbidden function of `{name}`: use `run --sim`"
            ));
        }
    }
    let mut kinds = plan.faults.iter().map(|fault| fault.spec.kind);
    let kind = kinds.find(|kind| kind.needs_simulation)?;
    Some(format!(
        "`{}` needs virtual time: use `run --sim`",
        kind.name
    ))
}

/// The ids of the faults whose rate also applies to the monotonic clock.
pub(super) fn monotonic_faults(plan: &Plan) -> Vec<String> {
    let faults = plan
        .faults
        .iter()
        .filter(|fault| *fault.spec.kind == MONOTONIC_CLOCK);
    faults.map(|fault| fault.id.clone()).collect()
}

/// The monotonic clock of one server.
#[derive(Debug)]
pub(super) struct MonotonicClock {
    pub address: Ipv4Addr,
    faults: Vec<String>,
}

impl MonotonicClock {
    /// `None` if no fault changes it.
    pub fn new(server: &str, map: &NodeMap) -> Option<MonotonicClock> {
        let (address, faults) = (map.address(server)?, map.monotonic_faults.clone());
        (guest::is_simulated() && !faults.is_empty()).then_some(MonotonicClock { address, faults })
    }

    /// As for the wall clock, the last of the active rules decides.
    pub fn apply(&self, rules: &[HostFaultRule]) {
        let rule = rules.iter().rfind(|rule| self.faults.contains(&rule.id));
        let rate = match rule.map(|rule| rule.what) {
            Some(HostFault::Clock { rate, .. }) => rate,
            _ => ClockRate::TRUE,
        };
        guest::set_monotonic_rate(self.address, rate.millionths());
    }
}

impl ExternalBackend {
    /// Lets the supervisor stall the servers' threads; `None` ends that. In real time the kernel schedules them.
    pub(super) fn allow_stalls(&mut self, longest: Option<Duration>) {
        self.stalls = longest;
        let servers = self.servers.iter().filter(|_| guest::is_simulated());
        for address in servers.filter_map(|server| self.map.address(&server.name)) {
            guest::allow_stalls(address, longest.unwrap_or_default());
        }
    }
}
