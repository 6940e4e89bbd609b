//! What a check hands to the verdict: its result, and the deadline of each violation that has one of its own.

use std::ops::Deref;

use super::{CheckBase, Findings};
use crate::saved::result::{CheckId, CheckResult, ReasonCode};

/// A limit on a wait, and the period for which the run waited.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline {
    pub period_us: (u64, u64),
    pub limit_us: u64,
    /// The time that the system must have had in the period to be at fault.
    pub needed_us: u64,
}

impl Deadline {
    pub fn new(period_us: (u64, u64), limit_us: u64) -> Deadline {
        Deadline {
            period_us,
            limit_us,
            needed_us: limit_us,
        }
    }
}

pub(crate) struct CheckReport<'c> {
    /// The result if every violation stands.
    pub result: CheckResult,
    /// The findings behind the result, if they have several deadlines.
    timed: Option<TimedFindings<'c>>,
}

/// The findings of a check that examines several periods, in one section for each.
pub(crate) struct TimedFindings<'c> {
    empty: Findings<'c>,
    sections: Vec<Section<'c>>,
    comparisons: u64,
}

struct Section<'c> {
    /// More time for any one of these might have changed the findings.
    deadlines: Vec<Deadline>,
    /// Whether the findings may only show an earlier section's violation again, and so count only if none stands.
    is_repetition: bool,
    findings: Findings<'c>,
}

impl<'c> TimedFindings<'c> {
    pub fn new(base: &'c CheckBase<'c>, check: CheckId) -> TimedFindings<'c> {
        TimedFindings {
            empty: Findings::new(base, check),
            sections: Vec::new(),
            comparisons: 0,
        }
    }

    /// Opens a section for findings without a deadline of their own.
    pub fn untimed(&mut self) -> &mut Findings<'c> {
        self.missed_any(Vec::new())
    }

    /// Opens a section for a limit that was missed, or may have been, in this period.
    pub fn missed(&mut self, period_us: (u64, u64), limit_us: u64) -> &mut Findings<'c> {
        self.missed_any(vec![Deadline::new(period_us, limit_us)])
    }

    pub fn missed_any(&mut self, deadlines: Vec<Deadline>) -> &mut Findings<'c> {
        let section = self.sections.push_mut(Section {
            deadlines,
            is_repetition: false,
            findings: self.empty.clone(),
        });
        &mut section.findings
    }

    /// States that the last section may only show an earlier violation again.
    pub fn mark_repetition(&mut self) {
        if let Some(last) = self.sections.last_mut() {
            last.is_repetition = true;
        }
    }

    pub fn is_violated(&self) -> bool {
        (self.sections.iter()).any(|section| section.findings.count() > 0)
    }

    /// Whether there are no violations and nothing is inconclusive.
    pub fn is_silent(&self) -> bool {
        (self.sections.iter()).all(|section| section.findings.is_silent())
    }

    /// See [`Findings::finish`].
    pub fn finish(mut self, comparisons: u64, summary: String) -> CheckReport<'c> {
        self.comparisons = comparisons;
        CheckReport {
            result: self.merge(|_| None).finish(comparisons, summary),
            timed: Some(self),
        }
    }

    pub fn skipped(self, reason: &str) -> CheckReport<'c> {
        CheckReport {
            result: self.empty.clone().skipped(reason),
            timed: Some(self),
        }
    }

    /// Joins the sections, and puts the first excuse in the place of those that have one.
    fn merge(&self, excuse: impl Fn(Deadline) -> Option<(ReasonCode, String)>) -> Findings<'c> {
        let mut merged = self.empty.clone();
        for section in &self.sections {
            if section.is_repetition && merged.count() > 0 {
                continue;
            }
            match section.deadlines.iter().copied().find_map(&excuse) {
                Some((reason, text)) => merged.undecided_above_all(reason, text),
                None => merged.absorb(&section.findings),
            }
        }
        merged
    }
}

impl CheckReport<'_> {
    /// The result without the findings whose deadline has an `excuse`.
    pub fn without(
        &self,
        excuse: impl Fn(Deadline) -> Option<(ReasonCode, String)>,
    ) -> CheckResult {
        let is_excused = |section: &Section| {
            (section.deadlines.iter()).any(|&deadline| excuse(deadline).is_some())
        };
        match &self.timed {
            Some(timed) if timed.sections.iter().any(is_excused) => CheckResult {
                outage: self.result.outage,
                ..(timed.merge(excuse)).finish(timed.comparisons, self.result.evidence.clone())
            },
            _ => self.result.clone(),
        }
    }
}

impl From<CheckResult> for CheckReport<'_> {
    fn from(mut result: CheckResult) -> Self {
        result.fill_damage();
        CheckReport {
            result,
            timed: None,
        }
    }
}

impl Deref for CheckReport<'_> {
    type Target = CheckResult;

    fn deref(&self) -> &CheckResult {
        &self.result
    }
}
