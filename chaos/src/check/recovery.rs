//! Checks that acknowledgements resume within the plan's limit after a fault is healed (`expect: recovered_within`,
//! P4).

use std::collections::BTreeSet;

use paxosctl_text::{count, time};

use super::{CheckBase, Findings, Gap};
use crate::history::{Injection, micros};
use crate::name::server_of;
use crate::result::CheckResult;
use crate::under_test::NodeChange;

/// Allowance for the pacing of a load, when two recoveries are compared.
const RECOVERY_MARGIN_US: u64 = 500_000;

/// Time until acknowledgements resumed after a heal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AckRecovery {
    /// The first time at or after the heal at which an acknowledgement was required. `None` if none was.
    pub required_from_us: Option<u64>,
    /// Time from then to the next acknowledgement. `None` if none came.
    pub took_us: Option<u64>,
}

/// Readiness of the servers that an injection took down, after their restart.
#[derive(Debug, Default)]
pub(super) struct RestartReadiness {
    /// Time from their restart until the last was ready. `None` if none was down, or readiness is not recorded.
    pub ready_us: Option<u64>,
    /// Servers that never became ready.
    pub never: Vec<String>,
}

impl CheckBase<'_> {
    /// Measures how long the servers that an injection took down needed to become ready, if the history records it.
    pub(super) fn restart_readiness(&self, injection: &Injection) -> RestartReadiness {
        let mut readiness = RestartReadiness::default();
        let own = injection.breaks.iter().flat_map(|line| &line.resolved);
        let own: BTreeSet<&str> = own.map(|node| server_of(node)).collect();
        for line in injection.breaks.iter().chain(&injection.heals) {
            for change in &line.changes {
                let NodeChange::Started { node, .. } = change else {
                    continue;
                };
                let server = server_of(node);
                let reports = self.record.readiness.iter();
                let mut reports =
                    reports.filter(|report| report.server == server && report.at_us >= line.at_us);
                if !own.contains(server) || reports.next().is_none() {
                    continue;
                }
                match reports.find(|report| report.is_ready) {
                    Some(ready) => {
                        let took_us = ready.at_us.saturating_sub(line.done_us);
                        readiness.ready_us = readiness.ready_us.max(Some(took_us));
                    }
                    None => readiness.never.push(server.to_owned()),
                }
            }
        }
        readiness
    }

    /// Whether a trigger fired again so shortly before the end of the traffic that no acknowledgement could be expected
    /// afterwards, judging by the fault's other recoveries. A plan cannot prevent such a firing.
    pub(crate) fn is_late_firing(&self, injection: &Injection) -> bool {
        let mut faults = self.plan.faults.iter();
        let rearms = faults.any(|fault| fault.id == injection.fault && fault.rearms());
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

    /// If a further fault interrupted a recovery within the limit, the rest of the time until an acknowledgement came.
    /// That time may span several recoveries, so it can show that the limit was met, but not that it was missed.
    fn interrupted_recovery_us(&self, from_us: u64, limit_us: u64) -> Option<u64> {
        let gap = Gap {
            from_us,
            to_us: self.gaps.next_ack_us(from_us).unwrap_or(u64::MAX),
        };
        let exempt = self.gaps.exempt_parts(gap);
        exempt
            .first()
            .filter(|it| it.from_us - from_us < limit_us)?;
        Some(gap.length_us() - exempt.iter().map(|it| it.length_us()).sum::<u64>())
    }

    /// Measures how acknowledgements resumed after an injection's heal. `None` if it was never healed.
    pub(crate) fn ack_recovery(&self, injection: &Injection) -> Option<AckRecovery> {
        let healed_us = injection.healed_us()?;
        let required_from_us = self.gaps.next_required_us(healed_us);
        let took_us = required_from_us.and_then(|from_us| {
            let acked_us = self.gaps.next_ack_us(from_us)?;
            Some(acked_us - from_us)
        });
        Some(AckRecovery {
            required_from_us,
            took_us,
        })
    }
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
        let Some(mut recovery) = base.ack_recovery(injection) else {
            findings.undecided(format!("{} was never healed", injection.describe()));
            continue;
        };
        let Some(required_from_us) = recovery.required_from_us else {
            // At the end of a run, no request needs to be pending.
            if injection.heals_itself() {
                findings.undecided(format!(
                    "nothing was {} or outstanding after {} was healed",
                    base.request_verb,
                    injection.describe()
                ));
            }
            continue;
        };

        if let Some(available_us) = base.interrupted_recovery_us(required_from_us, limit_us) {
            if available_us > limit_us || recovery.took_us.is_none() {
                findings.undecided(format!(
                    "a further fault interrupted the recovery from {}",
                    injection.describe()
                ));
                continue;
            }
            recovery.took_us = Some(available_us);
        }
        if recovery.took_us.is_none_or(|it| it > limit_us)
            && !base.gaps.shows_outage(required_from_us, limit_us)
        {
            findings.undecided(format!("no {} was outstanding {} after {} was healed: the traffic had paused or ended before the system recovered", base.request_noun, time(limit_us), injection.describe()));
            continue;
        }
        comparisons += 1;
        slowest_us = slowest_us.max(recovery.took_us.unwrap_or_default());
        if recovery.took_us.is_none_or(|took_us| took_us > limit_us) {
            let last_us = base.gaps.ack_required.last().map_or(0, |span| span.1);
            let to_us = recovery
                .took_us
                .map_or(last_us, |took_us| required_from_us + took_us);
            if findings.excuse_starved((required_from_us, to_us), limit_us) {
                continue;
            }
            // The fault that the system did not recover from has ended, but belongs to the damage.
            let healed_us = injection.healed_us().unwrap_or(required_from_us);
            findings
                .extent
                .add(None, Some((healed_us, required_from_us)));
        }
        match recovery.took_us {
            Some(took_us) if took_us <= limit_us => {}
            Some(took_us) => findings.violate_with(Some(required_from_us), || {
                format!(
                    "{} passed between healing {} and the next acknowledgement; the limit is {}",
                    time(took_us),
                    injection.describe(),
                    time(limit_us)
                )
            }),
            None => findings.violate_with(Some(required_from_us), || {
                format!(
                    "nothing was acknowledged after {} was healed",
                    injection.describe()
                )
            }),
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
