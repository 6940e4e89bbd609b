//! Checks that, while an acknowledgement is required, no gap between acknowledgements exceeds the plan's limit
//! (`expect: unavailable.max`, P4).

use paxosctl_judge::workloads::Amount;
use paxosctl_tables::link::LinkFault;
use paxosctl_text::{time, timestamp};

use super::fault_impact::rules;
use super::{CheckBase, Findings, Gap};
use crate::history::micros;
use crate::result::{CheckResult, ReasonCode, Violation};

/// A loss of quorum is brief if it is shorter than one part in this many of the limit.
pub(crate) const BRIEF_ONE_IN: u64 = 10;

pub(crate) fn check(base: &CheckBase) -> Option<CheckResult> {
    let limit_us = micros(base.plan.expect.unavailable_max?);
    let mut findings = Findings::new(base, "unavailable");
    let Some(gap) = base.gaps.longest else {
        findings.undecided(
            ReasonCode::NoTraffic,
            format!("no {} was ever outstanding", base.request_noun),
        );
        return Some(findings.finish(0, String::new()));
    };
    let measured = format!(
        "longest stall: {} at {}",
        time(gap.length_us()),
        timestamp(gap.from_us)
    );
    let mut outages = base.gaps.longer_than(limit_us);
    outages.retain(|it| !findings.excuse_delay((it.from_us, it.to_us), limit_us));
    let is_explained = |gap: &mut Gap| {
        base.without_refusals(*gap)
            .iter()
            .all(|it| it.length_us() <= limit_us)
    };
    for gap in outages.extract_if(.., is_explained) {
        findings.undecided(ReasonCode::OverlappingFaults, format!(
            "nothing was acknowledged for {} from {} on, but a fault refused connections meanwhile",
            time(gap.length_us()),
            timestamp(gap.from_us)
        ));
    }
    for gap in outages.extract_if(.., |it| base.gaps.proven_us(*it) <= limit_us) {
        findings.undecided(ReasonCode::SparseTraffic, format!(
            "nothing was acknowledged for {} from {} on, but the traffic was too sparse to time the recovery",
            time(gap.length_us()),
            timestamp(gap.from_us)
        ));
    }
    if let Some(gap) = outages.iter().rev().max_by_key(|it| it.length_us()) {
        let interval_us = (gap.from_us, gap.to_us);
        findings.violate_during((gap.from_us, None), interval_us, || Violation {
            at_us: Some(gap.from_us),
            message: format!(
                "nothing was acknowledged for {} from {} on, with {}s outstanding and a quorum available; the limit is {}",
                time(gap.length_us()),
                timestamp(gap.from_us),
                base.request_noun,
                time(limit_us)
            ),
            ..Violation::default()
        });

        for outage in &outages {
            let interval_us = Some((outage.from_us, outage.to_us));
            findings.extent.add(Some(outage.from_us), interval_us);
            findings.extent.add(Some(outage.to_us), None);
            for part in base.without_refusals(*outage) {
                if part.length_us() > limit_us {
                    findings.extent.observe(part.from_us + limit_us);
                }
            }
        }
        let predicate = format!(
            "exceeded the limit of {}; the longest lasted {}",
            time(limit_us),
            time(gap.length_us())
        );
        findings.set_amount(Amount::new(outages.len() as u64, "outage", &predicate));
    }
    if gap.length_us() <= limit_us
        && let Some(parts) = base
            .gaps
            .interrupted
            .iter()
            .find(|it| may_hide_outage(base, it, limit_us))
    {
        findings.undecided(ReasonCode::OverlappingFaults, format!("nothing was acknowledged for {} with a quorum from {} on, but faults interrupted that time", time(Gap::total_us(parts)), timestamp(parts[0].from_us)));
    }
    Some(findings.finish(1, measured))
}

/// A loss of quorum may cause a second outage. A brief one, a series of them, or a fault on the clients must not hide a long outage.
pub(crate) fn may_hide_outage(base: &CheckBase, parts: &[Gap], limit_us: u64) -> bool {
    let is_one_outage = |one: &Gap, next: &Gap| {
        base.gaps.no_quorum.iter().all(|span| {
            span.1
                .min(next.from_us)
                .saturating_sub(span.0.max(one.to_us))
                < limit_us / BRIEF_ONE_IN
        })
    };
    Gap::total_us(parts) / 2 > limit_us
        || parts
            .chunk_by(is_one_outage)
            .any(|it| Gap::total_us(it) > limit_us)
}

impl CheckBase<'_> {
    /// The parts of a gap in which no fault refused connections. Whether a refusal cuts a link depends on the connections that are open,
    /// so it neither exempts an outage nor proves one.
    pub(super) fn without_refusals(&self, gap: Gap) -> Vec<Gap> {
        let refusals = self
            .injections
            .iter()
            .filter(|it| rules(it).any(|rule| rule.what == LinkFault::Refuse));
        let mut spans =
            Vec::from_iter(refusals.map(|it| (it.begun_us(), it.healed_us().unwrap_or(u64::MAX))));
        spans.sort_unstable();
        gap.without(&spans)
    }
}
