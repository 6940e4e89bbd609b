//! The checks `unavailable` and `recovered` (P4), from two bounds on the length of each outage.
//!
//! An outage is a period without an acknowledgement, throughout which some server is required to serve. Its *possible* length is that
//! period. Its *proven* length is the longest time for which writes kept failing or waiting, with no pause above the resolution. A
//! limit is violated if a proven length exceeds it, and holds if no possible length does. docs/design/availability.md has the details.

use std::time::Duration;

use paxosctl_faults::link::LinkFault;
use paxosctl_judge::workloads::NO_SERVER;
use paxosctl_text::{time, timestamp};

use super::fault_impact::rules;
use super::unavailability_windows::excuse;
use super::{CheckBase, CheckReport, Gap, TimedFindings};
use crate::plan::{Plan, probe};
use crate::saved::history::{Injection, Phase, micros};
use crate::saved::result::{CheckId, FaultRow, OutageBounds, ReasonCode, Violation};

/// A plan's limit on outages.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit {
    /// Whether it covers only the outages that follow a heal, or that end the run.
    pub is_for_recoveries: bool,
    pub length_us: u64,
    pub resolution_us: u64,
}

impl Limit {
    pub fn all(plan: &Plan) -> impl Iterator<Item = Limit> {
        let limit = |is_for_recoveries, length: Duration| Limit {
            is_for_recoveries,
            length_us: micros(length),
            resolution_us: micros(probe::resolution(length)),
        };
        let unavailable = plan.expect.unavailable_max.map(|it| limit(false, it));
        (unavailable.into_iter()).chain(plan.expect.recovered_within.map(|it| limit(true, it)))
    }

    pub fn check(self) -> CheckId {
        if self.is_for_recoveries {
            CheckId::Recovered
        } else {
            CheckId::Unavailable
        }
    }
}

/// Some operations whose acknowledgements must not be too far apart: all writes, those of the plan's clients, or those of one key.
pub(crate) struct Scope {
    /// What happened in an outage: `no write was acknowledged`.
    pub subject: String,
    pub sampling: Sampling,
    /// The observed period.
    pub period: Gap,
    /// The time of each acknowledgement and of its invocation, and its server; ascending.
    pub acks: Vec<(u64, u64, u16)>,
    /// Sorted by their invocations.
    pub waits: Vec<Wait>,
    /// Whether the waits are errors that came promptly, which no overload excuses.
    pub is_definite: bool,
}

/// How a scope's operations sample the system, which decides how long an outage can possibly have been.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Sampling {
    /// The probe writes throughout, so any period without an acknowledgement is an outage.
    Continuous,
    /// The clients may be idle, so such a period counts only if an operation failed or waited in it.
    Intermittent,
    /// Other scopes cover the system, so only the time from one failure to the next counts, if that is within the limit.
    Partial,
}

/// An operation that failed, or took longer than the resolution.
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    pub called_us: u64,
    pub ended_us: u64,
    pub server: u16,
    /// Whether it was acknowledged in the end.
    pub is_served: bool,
    /// Whether its server may have been required to answer it.
    pub may_be_due: bool,
    /// The time until which it proves an outage: it is a write, and its server was certainly required from its invocation on.
    pub proves_until_us: Option<u64>,
}

/// The evidence of a run for one limit.
pub(crate) struct Evidence {
    /// The sorted, disjoint spans in which some server is required to serve.
    pub windows: Vec<(u64, u64)>,
    /// The first scope covers the whole system.
    pub scopes: Vec<Scope>,
}

struct Outage<'a> {
    scope: &'a Scope,
    possible: Gap,
    proven: Gap,
}

/// The measurement of a run against one limit.
struct Survey<'a> {
    limit: Limit,
    windows: &'a [(u64, u64)],
    is_quorum_system: bool,
    /// The spans in which a fault refused connections. Whether that cuts a link depends on the connections that are open, so they
    /// neither excuse an outage nor prove one.
    refusals: Vec<(u64, u64)>,
    /// The healed injections with their times, ascending.
    heals: Vec<(u64, &'a Injection<'a>)>,
    /// The times of all injections, ascending.
    injections_us: Vec<u64>,
    /// The time from which every outage counts as a failure to recover: the end of the traffic, or the last heal.
    closing_us: u64,
}

pub(crate) fn check<'c>(base: &'c CheckBase, limit: Limit, evidence: &Evidence) -> CheckReport<'c> {
    let mut findings = TimedFindings::new(base, limit.check());
    let (system, limit_us) = (&evidence.scopes[0], limit.length_us);
    if system.acks.is_empty() && system.waits.is_empty() {
        let text = format!("no {} was ever outstanding", base.request_noun);
        findings.untimed().undecided(ReasonCode::NoTraffic, text);
        return findings.finish(0, String::new());
    }
    let survey = Survey::new(base, limit, &evidence.windows);
    let mut outages = Vec::new();
    for scope in &evidence.scopes {
        survey.measure(scope, &mut outages);
    }
    // The longest comes first.
    outages.sort_by_key(|it| {
        std::cmp::Reverse((it.proven.length_us().max(limit_us), it.possible.length_us()))
    });
    let longest = outages.first().map_or(String::new(), Outage::length);
    let predicate = format!(
        "exceeded the limit of {}; the longest lasted {longest}",
        time(limit_us)
    );
    for outage in outages
        .iter()
        .filter(|it| it.possible.length_us() > limit_us)
    {
        let (possible, proven) = (outage.possible, outage.proven);
        let message = format!(
            "{}; the limit is {}",
            survey.describe(outage),
            time(limit_us)
        );
        if proven.length_us() > limit_us {
            let section = if outage.scope.is_definite {
                findings.untimed()
            } else {
                findings.missed((proven.from_us, proven.to_us), limit_us)
            };
            // A fault from which the system did not recover has ended, but belongs to the damage.
            let interval_us = (possible.from_us, proven.to_us);
            section.violate_during((proven.from_us, None), interval_us, || Violation {
                at_us: Some(proven.from_us),
                message,
                ..Violation::default()
            });
            section.extent.add(Some(proven.to_us), None);
            section.extent.observe(proven.from_us + limit_us);
            section.count_as(None, "outage", &predicate);
        } else {
            let section = findings.missed((possible.from_us, possible.to_us), limit_us);
            section.undecided(ReasonCode::OutageUnclear, message);
        }
        // Several scopes show one outage.
        if !std::ptr::eq(outage.scope, outages[0].scope) {
            findings.mark_repetition();
        }
    }
    if let Some(injection) = survey.unanswered_heal(base, system) {
        let text = format!(
            "no write was acknowledged after {} was healed",
            injection.describe()
        );
        findings
            .untimed()
            .undecided(ReasonCode::NoTrafficAtFault, text);
    }
    if limit.is_for_recoveries && survey.heals.is_empty() && findings.is_silent() {
        return findings.skipped("no faults fired");
    }
    let summary = match outages.first() {
        Some(outage) => format!(
            "longest outage: {longest} at {}",
            timestamp(outage.possible.from_us)
        ),
        None if system.waits.is_empty() => format!("no {} failed or waited", base.request_noun),
        None => "no outage while the limit applied".to_owned(),
    };
    let comparisons = if limit.is_for_recoveries {
        survey.heals.len()
    } else {
        1
    };
    let mut report = findings.finish(comparisons as u64, summary);
    report.result.outage = outages.first().map(|it| OutageBounds {
        at_us: it.possible.from_us,
        proven_us: it.proven.length_us(),
        possible_us: it.possible.length_us(),
    });
    report
}

/// Times the recovery from each fault by the probe, because the plan's own traffic may resume much later.
pub(crate) fn time_recoveries(evidence: &Evidence, rows: &mut [FaultRow]) {
    let Scope { acks, sampling, .. } = &evidence.scopes[0];
    if *sampling != Sampling::Continuous {
        return;
    }
    for row in rows {
        row.recovery_us = row.healed_at_us.and_then(|from_us| {
            let mut later = acks[acks.partition_point(|it| it.0 < from_us)..].iter();
            let &(to_us, ..) = later.find(|it| it.1 >= row.fired_at_us)?;
            let first_window = Gap { from_us, to_us }.within(&evidence.windows).next();
            Some(first_window.map_or(0, |it| to_us - it.from_us))
        });
    }
}

impl Outage<'_> {
    fn length(&self) -> String {
        let [proven, possible] = [self.proven, self.possible].map(|it| time(it.length_us()));
        if proven == possible {
            proven
        } else {
            format!("between {proven} and {possible}")
        }
    }
}

impl<'a> Survey<'a> {
    fn new(base: &'a CheckBase, limit: Limit, windows: &'a [(u64, u64)]) -> Survey<'a> {
        let injections = || base.injections.iter().filter(|it| it.was_attempted());
        let refusals =
            injections().filter(|it| rules(it).any(|rule| rule.what == LinkFault::Refuse));
        let refusals = refusals.map(|it| (it.begun_us(), it.healed_us().unwrap_or(u64::MAX)));
        let mut heals = Vec::from_iter(injections().filter_map(|it| Some((it.healed_us()?, it))));
        heals.sort_by_key(|it| it.0);
        let traffic_end_us = base.record.phase(Phase::Heal).unwrap_or(base.record.end_us);
        Survey {
            limit,
            windows,
            is_quorum_system: base.connectivity.layout.is_quorum_system(),
            refusals: join(refusals, 0),
            closing_us: heals.last().map_or(0, |it| it.0).max(traffic_end_us),
            heals,
            injections_us: injections().map(Injection::begun_us).collect(),
        }
    }

    /// Adds the scope's outages that may exceed the limit, and those that are the longest so far.
    fn measure(&self, scope: &'a Scope, outages: &mut Vec<Outage<'a>>) {
        let mut longest_us = 0;
        let mut from_us = scope.period.from_us;
        // The latest invocation among the acknowledged writes. An earlier write that still waits was overtaken, and shows no outage.
        let mut newest_us = None;
        // The index of the first heal whose recovery has not been seen. An older write may have been in flight throughout the fault.
        let mut first_heal = 0;
        let acks = scope
            .acks
            .iter()
            .copied()
            .take_while(|it| it.0 <= scope.period.to_us);
        for (to_us, called_us, server) in acks.chain([(scope.period.to_us, 0, NO_SERVER)]) {
            let gap = Gap {
                from_us,
                to_us: to_us.max(from_us),
            };
            if gap.length_us() > longest_us.min(self.limit.length_us) {
                let waits = &scope.waits[..scope.waits.partition_point(|it| it.called_us < to_us)];
                let waits = &waits[waits.partition_point(|it| Some(it.called_us) <= newest_us)..];
                for outage in self.outages(scope, (gap, server), waits, first_heal) {
                    if outage.possible.length_us() > longest_us.min(self.limit.length_us) {
                        longest_us = longest_us.max(outage.possible.length_us());
                        outages.push(outage);
                    }
                }
            }
            let healed = self.heals.partition_point(|it| it.0 <= to_us);
            if healed > 0 && self.heals[healed - 1].1.begun_us() <= called_us {
                first_heal = healed;
            }
            (from_us, newest_us) = (gap.to_us, newest_us.max(Some(called_us)));
        }
    }

    /// The outages in one period between two acknowledgements, in which these operations failed or waited. `server` ended it.
    fn outages(
        &self,
        scope: &'a Scope,
        (gap, server): (Gap, u16),
        waits: &[Wait],
        first_heal: usize,
    ) -> Vec<Outage<'a>> {
        let waits = || waits.iter().filter(|it| it.ended_us >= gap.from_us);
        let clipped =
            |wait: &Wait, to_us: u64| (wait.called_us.max(gap.from_us), to_us.min(gap.to_us));
        let spans = |is_wanted: fn(&&Wait) -> bool| {
            waits().filter(is_wanted).map(|it| clipped(it, it.ended_us))
        };
        let proofs = || waits().filter_map(|it| Some((it, it.proves_until_us?)));
        // A write without an answer may have been dropped, so where others follow, it dates the outage only by its invocation.
        let is_dropped = |wait: &Wait| match wait.is_served {
            true => wait.ended_us > gap.to_us.saturating_add(self.limit.resolution_us),
            false => {
                wait.ended_us > gap.to_us
                    || (scope.sampling == Sampling::Continuous
                        && wait.ended_us > wait.called_us + self.limit.resolution_us)
            }
        };
        // Dropped writes may have kept the only server that serves from being asked, while the others went on refusing.
        let was_blocked = server != NO_SERVER
            && proofs().any(|(wait, _)| wait.server == server && is_dropped(wait));
        let signs = proofs()
            .map(|it| it.0)
            .filter(|it| !was_blocked || it.server == server);
        let last_us = signs
            .map(|it| {
                if is_dropped(it) {
                    it.called_us
                } else {
                    it.ended_us
                }
            })
            .max()
            .unwrap_or(0);
        let proofs = proofs().map(|(wait, until_us)| clipped(wait, until_us.min(last_us)));
        let proofs = join(proofs.filter(|it| it.0 <= it.1), self.limit.resolution_us);
        let due = join(spans(|it| it.may_be_due), 0);
        let failures = join(spans(|_| true), self.limit.length_us);
        let mut outages = Vec::new();
        for part in gap.within(self.windows) {
            let is_whole = match scope.sampling {
                Sampling::Continuous => true,
                Sampling::Intermittent => part.within(&due).next().is_some(),
                Sampling::Partial => false,
            };
            let candidates = if is_whole {
                vec![part]
            } else {
                part.within(&failures).collect()
            };
            let limited = |span| self.limited_part(span, gap, first_heal);
            for possible in candidates.into_iter().filter_map(limited) {
                let proven = possible
                    .within(&proofs)
                    .flat_map(|it| it.without(&self.refusals));
                let nothing = Gap {
                    to_us: possible.from_us,
                    ..possible
                };
                let proven = proven.filter_map(limited).max_by_key(|it| it.length_us());
                outages.push(Outage {
                    scope,
                    possible,
                    proven: proven.unwrap_or(nothing),
                });
            }
        }
        outages
    }

    /// The part of a span that the limit covers. A recovery runs from a heal, and an outage that begins after the next fault is not part of it.
    fn limited_part(&self, span: Gap, gap: Gap, first_heal: usize) -> Option<Gap> {
        let next = self.heals.partition_point(|it| it.0 <= span.from_us);
        let injected = |at_us: u64| self.injections_us.partition_point(|it| *it <= at_us);
        let is_recovery =
            next > first_heal && injected(self.heals[next - 1].0) == injected(span.from_us);
        let ends_run = next == self.heals.len() && gap.to_us >= self.closing_us;
        if !self.limit.is_for_recoveries || is_recovery || ends_run {
            return Some(span);
        }
        let from_us = self.heals.get(next)?.0;
        (from_us < span.to_us).then_some(Gap { from_us, ..span })
    }

    /// The last heal that the plan schedules, if no write followed it although no probe ran.
    fn unanswered_heal(&self, base: &CheckBase, system: &Scope) -> Option<&'a Injection<'a>> {
        if !self.limit.is_for_recoveries || system.sampling == Sampling::Continuous {
            return None;
        }
        let mut planned = self.heals.iter().rev().filter(|it| it.1.heals_itself());
        let &(healed_us, injection) = planned.find(|it| !base.is_late_firing(it.1))?;
        let mut later = system.acks.iter().rev().take_while(|it| it.0 >= healed_us);
        (!later.any(|it| it.1 >= injection.begun_us())).then_some(injection)
    }

    fn describe(&self, outage: &Outage) -> String {
        let from_us = outage.possible.from_us;
        let heal = self.heals[..self.heals.partition_point(|it| it.0 <= from_us)].last();
        let after = heal.filter(|_| self.limit.is_for_recoveries);
        let obligation = if self.is_quorum_system {
            "with a quorum available"
        } else {
            "which no fault excuses"
        };
        format!(
            "{} for {} from {} on{}, {obligation}",
            outage.scope.subject,
            outage.length(),
            timestamp(from_us),
            after.map_or(String::new(), |it| format!(
                ", after {} was healed",
                it.1.describe()
            ))
        )
    }
}

/// Merges spans, which must be sorted by their start, across pauses of up to `pause_us`.
pub(crate) fn join(spans: impl IntoIterator<Item = (u64, u64)>, pause_us: u64) -> Vec<(u64, u64)> {
    let mut joined: Vec<(u64, u64)> = Vec::new();
    for (from_us, to_us) in spans {
        match joined.last_mut() {
            Some(last) if from_us <= last.1.saturating_add(pause_us) => last.1 = last.1.max(to_us),
            _ => joined.push((from_us, to_us)),
        }
    }
    joined
}

/// The note on the longest outage that exceeds a limit which holds, and so must have been excused.
pub(crate) fn excused_note(base: &CheckBase, limit: Limit, evidence: &Evidence) -> Option<String> {
    let survey = Survey::new(base, limit, &[(0, u64::MAX)]);
    let mut outages = Vec::new();
    for scope in &evidence.scopes {
        survey.measure(scope, &mut outages);
    }
    let spans = outages.iter().map(|outage| outage.possible);
    let longest = spans.max_by_key(|span| span.length_us())?;
    if longest.length_us() <= limit.length_us {
        return None;
    }
    let excused = longest.without(&evidence.windows).into_iter();
    let excused = excused.max_by_key(|span| span.length_us())?;
    let middle_us = excused.from_us + excused.length_us() / 2;
    let active = Vec::from_iter(
        base.injections
            .iter()
            .filter(|fault| fault.active_at(middle_us)),
    );
    let during = String::from_iter(
        active
            .iter()
            .map(|fault| format!(", during {}", fault.describe())),
    );
    let excuse = excuse(base, &active, excused);
    let advice = excuse.advice.map_or_else(String::new, |advice| {
        format!("; to require service in such a period, {advice}")
    });
    Some(format!(
        "the limit of {} on outages holds only because an outage was excused: from {} to {}{during}, {}{advice}",
        time(limit.length_us),
        timestamp(longest.from_us),
        timestamp(longest.to_us),
        excuse.text
    ))
}

/// The note on limits that were judged by the plan's own traffic.
pub(crate) fn unprobed_note(base: &CheckBase, evidence: &Evidence) -> Option<String> {
    let was_planned = base
        .record
        .header
        .clients
        .contains(&probe::client_name(base.plan));
    let reason = probe::obstacle(base.plan).unwrap_or(match was_planned {
        true => "the system did not accept its writes before the run",
        false => "this run had none",
    });
    (evidence.scopes[0].sampling != Sampling::Continuous).then(|| {
        format!("the limit on outages was judged without a probe, because {reason}; an outage while the clients were idle would not show")
    })
}
