//! Clock skew of servers, set by the plan or by faults. A clock belongs to its server and keeps running while that is
//! down.

use std::net::Ipv4Addr;

use paxosctl_engine::under_test::NodeChange;
use paxosctl_faults::host::{ClockRate, HostFault, HostFaultRule};
use paxosctl_hosts::{ClockSet, ClockSetting, Host, HostError};
use paxosctl_node::host_faults::Clock;
use paxosctl_sim::guest;

use crate::backend::external::node_map::NodeMap;
use crate::clock::monotonic;

/// The skew of a server's virtual clock, if it has one.
#[derive(Debug)]
pub struct ServerClock {
    clock: Clock,
    monotonic: Option<MonotonicClock>,
    /// Whether each new host must prove that its clock can be set, so that a run fails before its faults do.
    is_required: bool,
    /// The plan's initial clock rule, if any.
    initial: Vec<HostFaultRule>,
    /// The active clock rules from faults.
    rules: Vec<HostFaultRule>,
}

/// Result of updating a clock.
pub enum ClockUpdate {
    Now(Result<(ClockSet, ClockRate), HostError>),
    /// Deferred, because the server has no host now.
    Later,
}

impl ServerClock {
    pub fn new(server: &str, map: &NodeMap) -> ServerClock {
        let ahead_us = map.clocks.as_ref().and_then(|clocks| clocks.get(server));
        let initial = ahead_us.map(|&jump_us| HostFaultRule {
            id: "clocks".into(),
            node: server.to_owned(),
            files: None,
            what: HostFault::Clock {
                jump_us,
                rate: ClockRate::TRUE,
            },
        });
        let initial: Vec<HostFaultRule> = initial.into_iter().collect();
        let mut clock = Clock::default();
        clock.set(monotonic(), &initial);
        ServerClock {
            clock,
            monotonic: MonotonicClock::new(server, map),
            is_required: map.has_clock_faults
                && map.is_server(server)
                && !paxosctl_sim::guest::is_simulated(),
            initial,
            rules: Vec::new(),
        }
    }

    pub fn set_address(&mut self, address: std::net::Ipv4Addr) {
        if let Some(clock) = &mut self.monotonic {
            clock.address = address;
        }
    }

    /// Sets the clock of a new host.
    ///
    /// # Errors
    /// The host does not support a virtual clock.
    pub fn apply_to(&self, host: &mut Host) -> Result<(), HostError> {
        self.monotonic
            .iter()
            .for_each(|clock| clock.apply(&self.rules));
        match self.setting() {
            ClockSetting::RIGHT if !self.is_required => Ok(()),
            setting => host.set_clock(setting).map(drop),
        }
    }

    /// Activates the clock rules among `rules`. `None` if they are already active.
    pub fn set(&mut self, rules: &[HostFaultRule], host: &mut Host) -> Option<ClockUpdate> {
        let is_of_clock = |rule: &&HostFaultRule| matches!(rule.what, HostFault::Clock { .. });
        let rules: Vec<HostFaultRule> = rules.iter().filter(is_of_clock).cloned().collect();
        if rules == self.rules {
            return None;
        }
        self.rules = rules;
        let all = [&self.initial[..], &self.rules].concat();
        self.clock.set(monotonic(), &all);
        if host.is_lost() {
            return Some(ClockUpdate::Later);
        }
        self.monotonic
            .iter()
            .for_each(|clock| clock.apply(&self.rules));
        let wanted = self.setting();
        let set = host.set_clock(wanted);
        Some(ClockUpdate::Now(set.map(|set| (set, wanted.rate))))
    }

    /// Whether the plan skews the clock for the whole run.
    pub fn has_initial_skew(&self) -> bool {
        !self.initial.is_empty()
    }

    /// Offset from the machine's clock, in microseconds.
    pub fn ahead_us(&self) -> i64 {
        self.clock.offset_us(monotonic())
    }

    fn setting(&self) -> ClockSetting {
        ClockSetting {
            ahead_us: self.ahead_us(),
            rate: self.clock.rate(),
        }
    }
}

impl ClockUpdate {
    /// Converts the result to the observed change of this server.
    pub fn change(self, server: &str, generation: u64) -> NodeChange {
        let node = server.to_owned();
        match self {
            ClockUpdate::Later => NodeChange::MachineLater { node, generation },
            ClockUpdate::Now(Err(error)) => NodeChange::noop(server, &error.to_string()),
            ClockUpdate::Now(Ok((set, rate))) => NodeChange::Clock {
                node,
                before_us: set.before_us,
                after_us: set.after_us,
                rate,
            },
        }
    }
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
