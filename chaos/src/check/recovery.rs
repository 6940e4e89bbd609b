//! Checks that acknowledgements resume within the plan's limit after a fault is healed (`expect: recovered_within`,
//! P4).
//!
//! A recovery is timed from the first outstanding request, without the periods that required no response. It is too slow only if
//! requests failed or waited beyond the limit, before a further fault could explain that.

use paxosctl_text::{count, time};

use super::{Attempts, CheckBase, Findings, Gap};
use crate::history::{HEAL, Injection, micros};
use crate::result::{CheckResult, ReasonCode};
use crate::under_test::{Action, NodeChange};

/// Allowance for the pacing of a load, when two recoveries are compared.
const RECOVERY_MARGIN_US: u64 = 500_000;
/// After an idle period, a response is prompt if it takes less than one part in this many of the limit.
const PROMPT_ONE_IN: u64 = 4;

/// The duration of a recovery against its limit, as far as the requests show it.
enum Timing {
    InTime {
        took_us: u64,
    },
    Late,
    /// A further fault took the quorum or the clients within the limit.
    Interrupted,
    Unobserved,
}

/// Time until acknowledgements resumed after a heal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AckRecovery {
    /// The first time at or after the heal at which an acknowledgement was required. `None` if none was.
    pub required_from_us: Option<u64>,
    /// Time from then to the next acknowledgement. `None` if none came.
    pub took_us: Option<u64>,
}

impl CheckBase<'_> {
    /// Whether a trigger fired again so shortly before the end of the traffic that no acknowledgement could be expected
    /// afterwards, judging by the fault's other recoveries. A plan cannot prevent such a firing.
    pub(crate) fn is_late_firing(&self, injection: &Injection) -> bool {
        let rearms = self.fault_of(injection).is_some_and(|it| it.rearms());
        let is_unanswered = |at_us| self.gaps.next_ack_us(at_us).is_none();
        if !rearms || !injection.healed_us().is_some_and(is_unanswered) {
            return false;
        }
        let firings = || {
            self.injections
                .iter()
                .filter(|it| it.fault == injection.fault)
        };
        let recoveries = firings().filter_map(|firing| self.ack_recovery(firing)?.took_us);
        let (Some(slowest_us), Some(last)) = (recoveries.max(), firings().next_back()) else {
            return false;
        };
        let usual_us = slowest_us.max(self.restart_readiness(last).ready_us.unwrap_or(0));
        self.required_after_us(last) <= 2 * usual_us + RECOVERY_MARGIN_US
    }

    /// Time from an injection's heal until an acknowledgement was last required.
    fn required_after_us(&self, injection: &Injection) -> u64 {
        let last_us = self.gaps.ack_required.last().map_or(0, |span| span.1);
        last_us.saturating_sub(injection.healed_us().unwrap_or(u64::MAX))
    }

    /// `from_us` is the first time after the heal at which an acknowledgement was required.
    fn timing(&self, healed_us: u64, from_us: u64, acked_us: Option<u64>, limit_us: u64) -> Timing {
        let gap = Gap {
            from_us,
            to_us: acked_us.unwrap_or(u64::MAX),
        };
        let exempt = self.gaps.exempt_parts(gap);
        let took_us = gap.length_us() - Gap::total_us(&exempt);
        let undisturbed = Gap {
            from_us,
            to_us: exempt.first().map_or(gap.to_us, |it| it.from_us),
        };
        // An acknowledgement that may be stale proves no recovery, but it may be one.
        let is_late = |gap| {
            self.gaps
                .split_at_acks(gap)
                .into_iter()
                .any(|it| self.shows_outage(it, limit_us))
        };
        if acked_us.is_some()
            && took_us <= limit_us
            && !self.may_outlast_limit(
                Gap {
                    from_us: healed_us,
                    ..gap
                },
                limit_us,
            )
        {
            Timing::InTime { took_us }
        } else if !exempt.is_empty() && undisturbed.length_us() <= limit_us {
            Timing::Interrupted
        } else if self.without_refusals(undisturbed).into_iter().any(is_late) {
            Timing::Late
        } else if is_late(undisturbed) {
            Timing::Interrupted
        } else {
            Timing::Unobserved
        }
    }

    /// Whether requests failed or waited beyond the limit. If the clients were idle when it expired, they may have to reconnect, so
    /// they get the whole limit again, and any new fault may be the cause.
    fn shows_outage(&self, mut gap: Gap, limit_us: u64) -> bool {
        let expired_us = gap.from_us.saturating_add(limit_us);
        match self.gaps.next_required_us(expired_us) {
            None => return false,
            Some(resumed_us) if resumed_us > expired_us => {
                let faults_us = self
                    .injections
                    .iter()
                    .filter(|it| it.was_attempted())
                    .map(Injection::begun_us);
                gap = Gap {
                    from_us: resumed_us,
                    to_us: faults_us
                        .filter(|at_us| *at_us > gap.from_us)
                        .fold(gap.to_us, u64::min),
                };
            }
            Some(_) => {}
        }
        self.gaps.outage_end_us(gap) - gap.from_us > limit_us
    }

    /// Whether an outage may have outlasted the limit unseen. A system goes on recovering while its clients are idle or paused, so that
    /// time is free only if their first request then succeeds promptly. `gap` runs from the heal to the acknowledgement.
    fn may_outlast_limit(&self, gap: Gap, limit_us: u64) -> bool {
        let Some(Attempts { in_flight, .. }) = &self.gaps.attempts else {
            return false;
        };
        let first = in_flight.get(in_flight.partition_point(|span| span.1 <= gap.from_us));
        Gap::total_us(&gap.without(&self.gaps.no_quorum)) > limit_us
            && first.is_some_and(|&(from_us, to_us)| {
                to_us < gap.to_us || gap.to_us.saturating_sub(from_us) > limit_us / PROMPT_ONE_IN
            })
    }

    /// The invocation time before which a response may predate the injection, although it arrives after the heal: it may come from a
    /// process that has ended, or another fault may have held it up.
    fn stale_before_us(&self, injection: &Injection) -> u64 {
        let begun_us = injection.begun_us();
        let ends_process = injection
            .breaks
            .iter()
            .flat_map(|it| &it.changes)
            .any(|it| matches!(it, NodeChange::Exited { .. }));
        let mut active = self.injections.iter().filter(|it| {
            it.was_attempted()
                && (it.begun_us()..=it.healed_us().unwrap_or(u64::MAX)).contains(&begun_us)
        });
        if ends_process || active.nth(1).is_some() {
            begun_us
        } else {
            0
        }
    }

    /// Whether the recovery from a pause or a network fault exceeds its limit if timed from the start of the final heal.
    /// A server that was still down then may explain that.
    fn is_late_during_final_heal(&self, injection: &Injection, limit_us: u64) -> bool {
        let is_pause = injection
            .breaks
            .iter()
            .any(|it| matches!(it.action, Action::Pause { .. }));
        let start = injection
            .heals
            .last()
            .filter(|it| it.fault == HEAL && matches!(it.action, Action::Start { .. }));
        let Some(start) = start.filter(|_| is_pause || injection.is_link_fault()) else {
            return false;
        };
        self.gaps
            .next_required_us(start.at_us)
            .is_some_and(|from_us| {
                let acked_us = self
                    .gaps
                    .next_fresh_ack_us(from_us, || self.stale_before_us(injection));
                matches!(
                    self.timing(start.at_us, from_us, acked_us, limit_us),
                    Timing::Late
                )
            })
    }

    /// Measures how acknowledgements resumed after an injection's heal. `None` if it was never healed.
    pub(crate) fn ack_recovery(&self, injection: &Injection) -> Option<AckRecovery> {
        let healed_us = injection.healed_us()?;
        let required_from_us = self.gaps.next_required_us(healed_us);
        let took_us = required_from_us.and_then(|from_us| {
            let acked_us = self
                .gaps
                .next_fresh_ack_us(from_us, || self.stale_before_us(injection))?;
            Some(acked_us - from_us)
        });
        Some(AckRecovery {
            required_from_us,
            took_us,
        })
    }
}

fn too_sparse(fault: &str, limit_us: u64) -> String {
    format!(
        "the traffic was too sparse to time the recovery from {fault}; keep a steady load running from its heal on, for at least {}",
        time(limit_us)
    )
}

pub(crate) fn check(base: &CheckBase) -> Option<CheckResult> {
    let limit_us = micros(base.plan.expect.recovered_within?);
    let mut findings = Findings::new(base, "recovered");
    let (mut slowest_us, mut comparisons) = (0, 0);
    for injection in base
        .injections
        .iter()
        .filter(|injection| injection.was_attempted())
    {
        let is_cut_short = injection.is_operator_action()
            && base
                .ack_recovery(injection)
                .is_some_and(|it| it.took_us.is_none());
        if (is_cut_short || base.is_late_firing(injection))
            && base.required_after_us(injection) <= limit_us
        {
            continue;
        }
        let Some(recovery) = base.ack_recovery(injection) else {
            findings.undecided(
                ReasonCode::EndedEarly,
                format!("{} was never healed", injection.describe()),
            );
            continue;
        };
        if base.is_late_during_final_heal(injection, limit_us) {
            findings.undecided(ReasonCode::OverlappingFaults, format!("the recovery from {} exceeded the limit, but another fault's server was late to restart; give both faults a duration", injection.describe()));
        }
        let Some(required_from_us) = recovery.required_from_us else {
            // At the end of a run, no request needs to be pending.
            if injection.heals_itself() {
                findings.undecided(
                    ReasonCode::NoTrafficAtFault,
                    format!(
                        "nothing was {} or outstanding after {} was healed",
                        base.request_verb,
                        injection.describe()
                    ),
                );
            }
            continue;
        };

        let (healed_us, fault) = (
            injection.healed_us().unwrap_or(required_from_us),
            injection.describe(),
        );
        match base.timing(
            healed_us,
            required_from_us,
            recovery.took_us.map(|it| required_from_us + it),
            limit_us,
        ) {
            Timing::InTime { took_us } => {
                comparisons += 1;
                slowest_us = slowest_us.max(took_us);
            }
            Timing::Interrupted => findings.undecided(
                ReasonCode::OverlappingFaults,
                format!("a further fault interrupted the recovery from {fault}"),
            ),
            Timing::Unobserved => {
                findings.undecided(ReasonCode::SparseTraffic, too_sparse(&fault, limit_us))
            }
            Timing::Late => {
                comparisons += 1;
                let last_us = base.gaps.ack_required.last().map_or(0, |span| span.1);
                let to_us = recovery
                    .took_us
                    .map_or(last_us, |took_us| required_from_us + took_us);
                if findings.excuse_delay((required_from_us, to_us), limit_us) {
                    continue;
                }
                // The fault that the system did not recover from has ended, but belongs to the damage.
                findings
                    .extent
                    .add(None, Some((healed_us, required_from_us)));
                findings.extent.observe(required_from_us + limit_us);
                findings.violate_with(Some(required_from_us), || match recovery.took_us {
                    Some(took_us) => format!(
                        "{} passed between healing {fault} and the next \
                         acknowledgement; the limit is {}",
                        time(took_us),
                        time(limit_us)
                    ),
                    None => format!("nothing was acknowledged after {fault} was healed"),
                });
            }
        }
    }
    if !base.injections.iter().any(Injection::was_attempted) {
        return Some(findings.skipped("no faults fired"));
    }
    if comparisons == 0 && findings.is_silent() {
        return Some(findings.skipped("no request was outstanding after any fault was healed"));
    }
    let predicate = format!("took longer than {} to recover from", time(limit_us));
    findings.count_as(comparisons, "fault", &predicate);
    let summary = match findings.count() {
        0 => format!("slowest {} ≤ {}", time(slowest_us), time(limit_us)),
        _ => count(comparisons, "healed fault"),
    };
    Some(findings.finish(comparisons, summary))
}
