//! Keeps the servers from being blamed for a sidecar that exited by itself.
//!
//! Whether the servers need the sidecar is unknown. A liveness violation that its outage can explain is therefore
//! inconclusive: neither a violation nor a pass.

use paxosctl_text::{sanitize, timestamp};

use super::context::Context;
use super::outage_scopes::evidence;
use crate::check::Disturbance;
use crate::check::outages::{self, Limit};
use crate::check::spec::Timing;
use crate::external::OpHistory;
use crate::saved::history::Phase;
use crate::saved::result::CheckResult;
use crate::saved::result::ReasonCode::SidecarExited;

/// The time from a sidecar's exit until it was ready again.
struct Outage<'a> {
    sidecar: &'a str,
    from_us: u64,
    to_us: u64,
}

fn outages(history: &OpHistory) -> Vec<Outage<'_>> {
    let mut outages: Vec<Outage> = Vec::new();
    for state in &history.circumstances.sidecar_states {
        let mut own = outages.iter_mut().filter(|it| it.sidecar == state.sidecar);
        match (state.is_up, own.next_back()) {
            (true, Some(last)) => last.to_us = last.to_us.min(state.at_us),
            (true, None) => {}
            (false, _) => outages.push(Outage {
                sidecar: &state.sidecar,
                from_us: state.at_us,
                to_us: u64::MAX,
            }),
        }
    }
    outages
}

/// Explains the liveness violations during which a sidecar was down.
pub(super) fn disturbance<'a>(context: &'a Context) -> Option<Disturbance<'a>> {
    let outages = outages(context.history);
    if outages.is_empty() {
        return None;
    }
    let explain = move |check: &CheckResult| {
        let outage = cause(context, &outages, check)?;
        Some(format!(
            "possibly because the sidecar {} exited at {}",
            sanitize(outage.sidecar),
            timestamp(outage.from_us)
        ))
    };
    Some(Disturbance::new(SidecarExited, explain))
}

fn cause<'a>(
    context: &Context,
    outages: &'a [Outage],
    check: &CheckResult,
) -> Option<&'a Outage<'a>> {
    let history = context.history;
    let phase_us = |phase| history.phase(phase).unwrap_or(history.end_us);
    let (from_us, to_us) = match check.spec().timing {
        Timing::Readiness => {
            let roll_call_us = history.circumstances.roll_call.as_ref().map(|it| it.to_us);
            (
                phase_us(Phase::Heal),
                roll_call_us.unwrap_or(phase_us(Phase::Converged)),
            )
        }
        Timing::Watches => (phase_us(Phase::Heal), u64::MAX),
        Timing::Outage | Timing::Recovery if is_violated_regardless(context, outages, check) => {
            return None;
        }
        Timing::Outage | Timing::Recovery | Timing::Service | Timing::AckLatency => {
            (0, phase_us(Phase::FinalReads))
        }
        _ => return None,
    };
    (outages.iter()).find(|outage| outage.from_us < to_us && outage.to_us > from_us)
}

/// Whether a limit on the system's outages is also exceeded outside those of the sidecars.
fn is_violated_regardless(context: &Context, outages: &[Outage], check: &CheckResult) -> bool {
    let spans = Vec::from_iter(outages.iter().map(|it| (it.from_us, it.to_us)));
    let mut limits = Limit::all(context.plan).filter(|limit| limit.check() == check.id());
    limits.any(|limit| {
        let report = outages::check(context, limit, &evidence(context, limit, &spans));
        context.weigh(&report).is_violated()
    })
}
