//! The damage that a violated check found: how much, when, on which servers, and under which faults.

use paxosctl_judge::workloads::Amount;
use paxosctl_text::{grouped, lines, sanitize, timestamp};
use serde::{Deserialize, Serialize};

use super::ViolationKind;
use super::model::{CheckResult, FaultRow, OperationRow, RunResult};
use crate::check::spec::{CheckId, check_title};

/// Number of faults or servers that a line names; the JSON has all.
const MAX_NAMED: usize = 3;
const MAX_SERVERS: usize = 7;
/// The time before the damage in which the heal of a fault counts as recent.
const RECENT_US: u64 = 1_000_000;

/// The damage that a violated check found. It covers all violations, not only the listed ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Damage {
    /// Number of affected units.
    pub count: u64,
    /// Whether `count` is a lower bound, because the checker stops at the first violation or the history does not tell.
    #[serde(default)]
    pub at_least: bool,
    /// Number of units that were examined, if it is known.
    pub total: Option<u64>,
    /// What `count` and `total` count, in the plural: `acknowledged writes`.
    pub unit: String,
    /// The counts as a sentence: `3,200 of 3,600 acknowledged writes are missing from the final read`.
    pub summary: String,
    /// Whether the affected operations are acknowledged writes. The times and servers are then those of the
    /// acknowledgements.
    #[serde(default)]
    pub acknowledged: bool,
    /// Time of the first affected operation or event.
    pub from_us: Option<u64>,
    /// Time of the last affected operation or event.
    pub to_us: Option<u64>,
    /// End of the last operation that shows the damage, such as the read that missed the lost writes.
    pub observed_us: Option<u64>,
    /// The time at which the first violation was observed, if the check knows it. For a time limit, that is when it ran out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "u64"))]
    pub(crate) first_observed_us: Option<u64>,
    /// The first operation to return whose response shows the damage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "OperationRow"))]
    pub(crate) first_wrong_response: Option<OperationRow>,
    /// In an imported history, the first line of any relevant operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_line: Option<u64>,
    /// In an imported history, the last line of any relevant operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_line: Option<u64>,
    /// The servers that acknowledged or answered the affected operations, or that are affected themselves.
    pub servers: Vec<String>,
    /// The faults that were active between the first and the last relevant operation of any violation:
    /// `f1 (kill leader: s2)`.
    pub faults: Vec<String>,
    /// If no fault was active at the first violation, the faults that had ended by then, the most recent first.
    #[serde(default)]
    pub earlier_faults: Vec<String>,
    /// The faults that hit a failed call just when the system logged an id that the violation names. This is a heuristic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspected_faults: Vec<String>,
    /// In an imported history, the range of lines of the violation that was observed first.
    #[serde(skip)]
    pub(crate) first_violation_lines: Option<(u64, u64)>,
}

/// How a violation affects an operation, in ascending order of gravity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OpDamage {
    None,
    Other,
    Stale,
    Duplicated,
    Lost,
}

impl Damage {
    /// Damage without times, servers or faults.
    pub fn new(amount: &Amount) -> Damage {
        Damage {
            count: amount.count,
            at_least: amount.is_lower_bound,
            total: amount.total,
            unit: amount.units(),
            summary: amount.to_string(),
            acknowledged: false,
            from_us: None,
            to_us: None,
            observed_us: None,
            first_observed_us: None,
            first_wrong_response: None,
            first_line: None,
            last_line: None,
            servers: Vec::new(),
            faults: Vec::new(),
            earlier_faults: Vec::new(),
            suspected_faults: Vec::new(),
            first_violation_lines: None,
        }
    }

    /// The damage of a check that did not measure it, as in a result of an earlier release: the number of violations.
    /// Times, servers and faults are given only if all violations are listed.
    pub(crate) fn of_violations(check: &CheckResult) -> Damage {
        let number = check.violations.len() as u64 + check.more_violations;
        let mut damage = Damage::new(&Amount::new(number.max(1), "violation", ""));
        for violation in check
            .violations
            .iter()
            .filter(|_| check.more_violations == 0)
        {
            damage.from_us = damage.from_us.into_iter().chain(violation.at_us).min();
            damage.to_us = damage.to_us.max(violation.at_us);
            extend_distinct(&mut damage.servers, &violation.servers);
            extend_distinct(&mut damage.faults, &violation.active_faults);
        }
        damage
    }

    /// The summary for people. The stored summary counts even the cluster, of which a run has one.
    pub(crate) fn sentence(&self) -> String {
        match (self.unit.as_str(), self.count) {
            ("clusters", 1) => self.summary.replacen(self.counts(), "the cluster", 1),
            _ => self.summary.clone(),
        }
    }

    /// Extends the range of relevant lines.
    pub(crate) fn add_lines(&mut self, lines: impl IntoIterator<Item = u64>) {
        for line in lines {
            self.first_line = Some(self.first_line.map_or(line, |first| first.min(line)));
            self.last_line = self.last_line.max(Some(line));
        }
    }

    /// The lines of [`RunResult::damage_lines`], with this line about the faults.
    pub(crate) fn lines(&self, check: &str, faults: Option<String>) -> Vec<String> {
        // A bare number of violations does not say of what.
        let counts = match check_title(check).filter(|_| self.counts_violations()) {
            Some(title) => format!("{check}: {} ({title})", self.sentence()),
            None => format!("{check}: {}", self.sentence()),
        };
        let lines = [Some(counts), faults, self.span_line(check)];
        lines.iter().flatten().map(|line| sanitize(line)).collect()
    }

    /// `faults: f1 (wipe s1)`. `without_faults` stands in if no fault is known.
    pub(crate) fn fault_line(&self, without_faults: Option<&str>) -> Option<String> {
        let faults = match (&self.faults[..], &self.earlier_faults[..]) {
            ([], []) => without_faults.map(str::to_owned),
            ([], earlier) => Some(format!("none active, after {}", list(earlier, MAX_NAMED))),
            (faults, []) => Some(list(faults, MAX_NAMED)),
            _ => self.fault_clause(),
        };
        faults.map(|faults| format!("faults: {faults}"))
    }

    /// The suspected faults as a list, if there are any.
    pub fn suspects(&self) -> Option<String> {
        (!self.suspected_faults.is_empty()).then(|| list(&self.suspected_faults, MAX_NAMED))
    }

    /// `under f1 (wipe s1)` or `after f1 (wipe s1)`; `None` if no fault is known.
    fn fault_clause(&self) -> Option<String> {
        match (&self.faults[..], &self.earlier_faults[..]) {
            ([], []) => None,
            ([], earlier) => Some(format!("after {}", list(earlier, MAX_NAMED))),
            (faults, []) => Some(format!("under {}", list(faults, MAX_NAMED))),
            (faults, earlier) => Some(format!(
                "first seen after {}; later under {}",
                list(earlier, MAX_NAMED),
                list(faults, MAX_NAMED)
            )),
        }
    }

    /// The counts and the faults on one line.
    pub fn headline(&self) -> String {
        sanitize(&match self.fault_clause() {
            Some(faults) => format!("{}, {faults}", self.sentence()),
            None => self.sentence(),
        })
    }

    /// `acknowledged from 0.016 s to 1.980 s by s1`
    fn span_line(&self, check: &str) -> Option<String> {
        let span = self.from_us.zip(self.to_us).map(|(from_us, to_us)| {
            match (timestamp(from_us), timestamp(to_us)) {
                (from, to) if from == to => format!("at {from}"),
                (from, to) => format!("from {from} to {to}"),
            }
        });
        let in_file = self.first_line.zip(self.last_line);
        let in_file = in_file.map(|(first, last)| format!("in {}", lines(first, last)));
        let span = span.or(in_file);
        let servers = (!self.servers.is_empty()).then(|| list(&self.servers, MAX_SERVERS));
        // That checker stops at the first violation of each key, and explains only a few keys.
        let caveat = if CheckId::named(check) == CheckId::Linearizable && self.count > 1 {
            " (in the listed examples)"
        } else if CheckId::named(check) == CheckId::Linearizable && self.from_us.is_some() {
            " (the first violation)"
        } else {
            ""
        };
        let line = match (self.acknowledged, span, servers) {
            (_, None, None) => return None,
            (true, Some(span), Some(servers)) => format!("acknowledged {span} by {servers}"),
            (true, Some(span), None) => format!("acknowledged {span}"),
            (true, None, Some(servers)) => format!("acknowledged by {servers}"),
            (false, Some(span), Some(servers)) => format!("{span} on {servers}"),
            (false, Some(span), None) => span,
            (false, None, Some(servers)) => format!("on {servers}"),
        };
        Some(line + caveat)
    }
}

fn extend_distinct(all: &mut Vec<String>, more: &[String]) {
    for name in more {
        if !all.contains(name) {
            all.push(name.clone());
        }
    }
}

/// Lists the first `max` names, and counts the rest.
fn list(names: &[String], max: usize) -> String {
    match names.len().checked_sub(max) {
        None | Some(0) => names.join(", "),
        Some(more) => format!("{} and {more} more", names[..max].join(", ")),
    }
}

impl RunResult {
    /// The earliest response that shows a violation, with its time and its check.
    pub fn first_wrong_response(&self) -> Option<(u64, &str, &OperationRow)> {
        let responses = self.damages().into_iter().filter_map(|(check, damage)| {
            let row = damage.first_wrong_response.as_ref()?;
            Some((row.returned_us?, check.property.as_str(), row))
        });
        responses.min_by_key(|it| it.0)
    }

    /// The time of the first wrong response, unexpected exit or forbidden event, or else the end of the run.
    pub fn first_symptom_us(&self) -> u64 {
        let exits = self.violations().filter(|it| {
            matches!(
                it.kind,
                ViolationKind::Exit { .. }
                    | ViolationKind::Assertion { .. }
                    | ViolationKind::Event { .. }
                    | ViolationKind::Panic { .. }
            )
        });
        exits
            .filter_map(|it| it.at_us)
            .chain(self.first_wrong_response().map(|it| it.0))
            .fold(self.duration_us, u64::min)
    }

    /// The violated checks with their damage, the gravest first.
    pub fn damages(&self) -> Vec<(&CheckResult, &Damage)> {
        CheckResult::damages(&self.checks)
    }

    /// One line for each violated check, the gravest first: `lost: 40 of 79 acknowledged writes are missing from the
    /// final read, under f1 (wipe s1)`.
    pub fn headlines(&self) -> Vec<String> {
        let damages = self.damages().into_iter();
        damages
            .map(|(check, damage)| {
                format!(
                    "{}: {}",
                    sanitize(&check.property),
                    self.headline_of(damage)
                )
            })
            .collect()
    }

    /// Describes a check's damage in sanitized lines: the counts after the check's name, the faults, and the time span
    /// with the servers. Lines for which nothing is known are left out. Empty unless the check is violated.
    pub fn damage_lines(&self, check: &str) -> Vec<String> {
        let Some(damage) = self.damage(check) else {
            return Vec::new();
        };
        damage.lines(check, self.fault_line(damage))
    }

    /// The surviving writes between a loss and its faults, if the loss precedes those.
    fn survivors_until_fault(&self, damage: &Damage) -> Option<u64> {
        let check = self
            .checks
            .iter()
            .find(|check| check.damage.as_ref() == Some(damage))?;
        let loss = check.loss.as_ref()?;
        let names_only_later = !damage.faults.is_empty() && damage.earlier_faults.is_empty();
        (loss.precedes_faults() && names_only_later).then_some(loss.survivors_until_fault)
    }

    /// Like [`Damage::headline`], but does not blame the faults that followed a loss.
    fn headline_of(&self, damage: &Damage) -> String {
        match self.survivors_until_fault(damage) {
            Some(_) => sanitize(&format!(
                "{}, all written before {}",
                damage.summary,
                list(&damage.faults, MAX_NAMED)
            )),
            None => damage.headline(),
        }
    }

    /// The line of [`RunResult::damage_lines`] about the faults, not yet sanitized.
    pub(crate) fn fault_line(&self, damage: &Damage) -> Option<String> {
        if let Some(survivors) = self.survivors_until_fault(damage) {
            let (survivors, faults) = (grouped(survivors), list(&damage.faults, MAX_NAMED));
            return Some(format!(
                "faults: none during these writes or {survivors} later ones that survived; then {faults}"
            ));
        }
        if let Some(suspects) = damage.suspects().filter(|_| damage.faults.len() > 1) {
            return Some(format!(
                "faults: {}, of which the logs point to {suspects}",
                damage.faults.len()
            ));
        }
        let without_faults = match self.faults.iter().any(|row| !row.never_fired()) {
            // An imported history has no servers, and need not record its faults.
            _ if self.servers == 0 => None,
            false => Some("none injected"),
            true => damage.observed_us.map(|_| "none injected by then"),
        };
        let line = damage.fault_line(without_faults)?;
        Some(match self.recent_faults(damage) {
            recent if recent.is_empty() => line,
            recent => format!("{line}; just before: {}", list(&recent, MAX_NAMED)),
        })
    }

    /// The faults that came and went just before the damage while all active ones lasted, the most recent first.
    /// A long delay would otherwise hide a crash.
    fn recent_faults(&self, damage: &Damage) -> Vec<String> {
        let Some(from_us) = damage.from_us.filter(|_| damage.earlier_faults.is_empty()) else {
            return Vec::new();
        };
        let begun = self
            .faults
            .iter()
            .filter(|it| it.bit && it.fired_at_us <= from_us);
        let is_active = |it: &FaultRow| it.healed_at_us.is_none_or(|at_us| at_us >= from_us);
        if !begun.clone().any(is_active) {
            return Vec::new();
        }
        let nested = begun.rev().take_while(|it| !is_active(it));
        nested
            .filter(|it| it.healed_at_us >= Some(from_us.saturating_sub(RECENT_US)))
            .map(|it| match &it.call {
                Some(call) => sanitize(&format!("{} ({}, at {call})", it.fault, it.planned)),
                None => format!("{} ({})", it.fault, it.planned),
            })
            .collect()
    }

    /// A check's damage for formats that show the first line on its own: the counts with the faults, then the time span
    /// with the servers. Each line ends with a line feed.
    pub(crate) fn brief_damage(&self, check: &str) -> String {
        let Some(damage) = self.damage(check) else {
            return String::new();
        };
        let lines = [
            Some(format!("{check}: {}", self.headline_of(damage))),
            damage.span_line(check),
        ];
        let lines = lines.iter().flatten();
        lines.map(|line| sanitize(line) + "\n").collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_fault_does_not_hide_a_recent_one() {
        let row = |(fault, from_ms, to_ms): (&str, u64, u64)| FaultRow {
            fault: fault.to_owned(),
            planned: "kill s1".to_owned(),
            bit: true,
            fired_at_us: from_ms * 1000,
            healed_at_us: Some(to_ms * 1000),
            ..FaultRow::default()
        };
        let mut result = RunResult::could_not_run("plan", 1, "", String::new());
        result.faults = [("f1", 0, 5000), ("f2", 500, 600), ("f3", 2700, 2800)]
            .map(row)
            .into();
        let damage = Damage {
            from_us: Some(3_000_000),
            faults: vec!["f1".to_owned()],
            ..Damage::new(&Amount::new(1, "write", ""))
        };
        assert_eq!(
            result.fault_line(&damage).as_deref(),
            Some("faults: f1; just before: f3 (kill s1)")
        );
    }
}
