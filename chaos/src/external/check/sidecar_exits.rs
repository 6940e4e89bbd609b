//! Keeps the servers from being blamed for a sidecar that exited by itself.
//!
//! Whether the servers need the sidecar is unknown. A liveness violation that its outage can explain is therefore
//! inconclusive: neither a violation nor a pass.

use paxosctl_text::{sanitize, timestamp};

use super::context::Context;
use super::outage_scopes::evidence;
use crate::check::Doubt;
use crate::check::outages::{self, Limit};
use crate::check::spec::Timing;
use crate::external::OpHistory;
use crate::saved::history::Phase;
use crate::saved::result::ReasonCode::SidecarExited;
use crate::saved::result::{CheckResult, Outcome};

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

/// Makes inconclusive the violated liveness `checks` that an outage can explain.
pub(super) fn doubts(context: &Context, checks: &[CheckResult]) -> Vec<Doubt> {
    let mut doubts = Vec::new();
    let history = context.history;
    let outages = outages(history);
    let is_violated = |check: &CheckResult| check.outcome == Outcome::Violated;
    if outages.is_empty() || !checks.iter().any(is_violated) {
        return doubts;
    }
    let spans = Vec::from_iter(outages.iter().map(|it| (it.from_us, it.to_us)));
    let phase_us = |phase| history.phase(phase).unwrap_or(history.end_us);
    for check in checks.iter().filter(|check| is_violated(check)) {
        let is_explained = match Limit::all(context.plan).find(|it| it.check() == check.id()) {
            Some(limit) => !is_violated(&outages::check(
                context,
                limit,
                &evidence(context, limit, &spans),
            )),
            // These checks excuse no period.
            None => {
                matches!(check.spec().timing, Timing::Service | Timing::AckLatency)
            }
        };
        let cause = outages.iter().find(|outage| match check.spec().timing {
            Timing::Readiness => {
                let roll_call_us = history.circumstances.roll_call.as_ref().map(|it| it.to_us);
                outage.from_us < roll_call_us.unwrap_or(phase_us(Phase::Converged))
                    && outage.to_us > phase_us(Phase::Heal)
            }
            Timing::Watches => outage.to_us > phase_us(Phase::Heal),
            _ => is_explained && outage.from_us < phase_us(Phase::FinalReads),
        });
        if let Some(outage) = cause {
            let text = format!(
                "possibly because the sidecar {} exited at {}",
                sanitize(outage.sidecar),
                timestamp(outage.from_us)
            );
            doubts.push(Doubt::withdrawing(SidecarExited, &check.property, text));
        }
    }
    doubts
}
