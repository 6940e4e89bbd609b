//! Decides when a passing health check makes a starting container ready.
//!
//! Docker runs the first check only after `interval`, or after `start_interval` within `start_period`
//! (<https://docs.docker.com/reference/dockerfile/#healthcheck>). Compose files rely on that delay: the official
//! PostgreSQL and MySQL images pass their checks while a temporary server, which listens on no TCP port, initializes the
//! data. Waiting out every interval would make each start take minutes. So checks are polled, and a pass counts
//!
//! - if the node listens on its address: at once, or, if other nodes wait for it, after Docker's delay up to
//!   [`MAX_HOLD`];
//! - otherwise after Docker's delay. If the image exposes a port, the check must also have passed for [`PORT_GRACE`].

use std::time::Duration;

use paxosctl_engine::system::{NodeOptions, ServerSpec, StartCondition};

use super::Server;
use crate::backend::external::node_map::NodeMap;
use crate::clock::monotonic;

/// Docker's defaults.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(30);
const DEFAULT_START_INTERVAL: Duration = Duration::from_secs(5);
const DEFAULT_RETRIES: u32 = 3;
/// The longest that a healthy, listening node holds up the nodes that wait for it. Also the delay of a check without
/// `interval`.
const MAX_HOLD: Duration = Duration::from_secs(5);
/// Time for which a check must pass before a node that does not listen on any port counts as ready.
const PORT_GRACE: Duration = Duration::from_secs(10);

/// Time beyond its start period after which a sidecar counts as ready without passing its check, if no node waits for it.
const SIDECAR_GRACE: Duration = Duration::from_secs(30);

/// The conditions under which a node's passing health check counts.
#[derive(Debug, Clone, Copy)]
pub struct HealthGate {
    /// Time from the node's start to Docker's first check.
    first_check: Duration,
    is_awaited: bool,
    exposes_port: bool,
    /// Whether it is a Compose service that no node waits for. Docker runs such a service whatever its health.
    is_optional: bool,
}

impl HealthGate {
    /// `None` unless the node is a Compose service or has `health`.
    pub fn of(server: &Server, map: &NodeMap) -> Option<HealthGate> {
        let options = &server.spec.options;
        if options.service.is_none() && options.health == Default::default() {
            return None;
        }
        let waits = |spec: ServerSpec| {
            let mut awaited = spec.dependencies();
            awaited.any(|(node, until)| *node == server.name && until == StartCondition::Ready)
        };
        let mut configs = server.rootfs.iter().map(|rootfs| &rootfs.image.config);
        let is_awaited = map.description.server_specs().any(waits);
        Some(HealthGate {
            first_check: first_check(options),
            is_awaited,
            is_optional: options.service.is_some() && !is_awaited,
            exposes_port: configs.any(|config| !config.tcp_ports.is_empty()),
        })
    }

    /// Whether to drop a check that can never pass, since the image lacks its program.
    pub fn drops_impossible_check(&self) -> bool {
        self.is_optional
    }

    /// Whether a sidecar has failed its check for so long that the startup goes on without it.
    pub fn gives_up_on(&self, sidecar: &Server) -> bool {
        let start_period = sidecar.spec.options.health.start_period.unwrap_or_default();
        self.is_optional
            && (monotonic() - sidecar.started_at).saturating_sub(start_period) > SIDECAR_GRACE
    }

    /// Whether a pass counts, for a node that has run for `age` and whose check has passed for `passing`.
    pub fn accepts(&self, age: Duration, passing: Duration, listens: bool) -> bool {
        match listens {
            true => !self.is_awaited || age >= self.first_check.min(MAX_HOLD),
            false => age >= self.first_check && (!self.exposes_port || passing >= PORT_GRACE),
        }
    }
}

/// Docker takes a duration of 0 for unset.
fn set(duration: Option<Duration>) -> Option<Duration> {
    duration.filter(|duration| !duration.is_zero())
}

fn first_check(options: &NodeOptions) -> Duration {
    let health = options.health;
    match set(health.start_period) {
        Some(period) => {
            let interval = set(health.start_interval).unwrap_or(DEFAULT_START_INTERVAL);
            interval.min(period)
        }
        None => set(health.interval).unwrap_or(MAX_HOLD),
    }
}

/// The time after which Docker declares a node unhealthy whose check never passes. Zero without `health`.
pub fn time_to_unhealthy(options: &NodeOptions) -> Duration {
    let health = options.health;
    if health == Default::default() {
        return Duration::ZERO;
    }
    let retries = health.retries.filter(|retries| *retries > 0);
    let interval = set(health.interval).unwrap_or(DEFAULT_INTERVAL);
    let checks = interval.saturating_mul(retries.unwrap_or(DEFAULT_RETRIES));
    // Bounded, so that adding it to the clock cannot overflow.
    let total = checks.saturating_add(health.start_period.unwrap_or_default());
    total.min(Duration::from_secs(86_400))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn a_pass_counts_early_only_while_the_node_listens() {
        // (awaited, exposes a port, listens, age, passing for, counts), with the first check after 30 s.
        for case @ (is_awaited, exposes_port, listens, age, passing, counts) in [
            (false, true, true, 0, 0, true),
            (true, true, true, 4, 4, false),
            (true, true, true, 5, 0, true),
            (false, false, false, 29, 29, false),
            (false, false, false, 30, 0, true),
            (false, true, false, 30, 9, false),
            (false, true, false, 30, 10, true),
        ] {
            let gate = HealthGate {
                first_check: seconds(30),
                is_awaited,
                exposes_port,
                is_optional: !is_awaited,
            };
            let accepted = gate.accepts(seconds(age), seconds(passing), listens);
            assert_eq!(accepted, counts, "{case:?}");
        }
    }

    #[test]
    fn the_start_period_has_its_own_interval_and_extends_the_timeout() {
        let mut options = NodeOptions::default();
        assert_eq!(time_to_unhealthy(&options), Duration::ZERO);
        options.health.interval = Some(seconds(20));
        assert_eq!(first_check(&options), seconds(20));
        options.health.start_period = Some(seconds(300));
        options.health.start_interval = Some(seconds(2));
        assert_eq!(first_check(&options), seconds(2));
        assert_eq!(time_to_unhealthy(&options), seconds(360));
    }
}
