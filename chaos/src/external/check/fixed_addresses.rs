//! Keeps a system from being blamed for an address that its description gave it, and that a fault has taken away.

use paxosctl_text::{sanitize, timestamp};

use super::context::Context;
use crate::check::Disturbance;
use crate::check::nodes_alive::has_crash;
use crate::check::spec::{Subject, Timing};
use crate::saved::result::ReasonCode::FixedAddresses;
use crate::saved::result::{CheckId, CheckResult};

/// Explains the failures to start, to recover or to serve that follow the first move. A crash is a bug at any address.
pub(super) fn disturbance<'a>(context: &'a Context) -> Option<Disturbance<'a>> {
    let moved = context.circumstances.new_addresses.first()?;
    if !context.plan.system.description()?.fixes_addresses() {
        return None;
    }
    let explain = |check: &CheckResult| {
        let needs_peers = match check.id() {
            CheckId::NodesAlive => !has_crash(context),
            CheckId::Agreement => true,
            _ => check.spec().timing != Timing::Untimed && check.spec().subject != Subject::Data,
        };
        needs_peers.then(|| {
            format!(
                "possibly because the description names servers by IP address, and {} moved at {}",
                sanitize(&moved.server),
                timestamp(moved.at_us)
            )
        })
    };
    let disturbance = Disturbance::new(FixedAddresses, explain);
    Some(disturbance.beginning_at(moved.at_us).sparing_expected())
}
