//! The footer of a terminal report: the verdict, the failures, and pointers for further investigation.

use std::collections::BTreeSet;

use unicode_width::UnicodeWidthStr;

use super::notes::{notes, shrink_command};
use super::phrases;
use super::terminal::{TerminalStyle, TerminalWriter};
use super::text::{grouped, sanitize};
use crate::result::{CheckResult, Loss, Outcome, Reason, RunResult, Verdict};
use crate::stored::operation_error::{self, ErrorKind};

/// The check that reports a modified history.
const HISTORY: &str = "history";

/// Number of violated checks that are explained; the rest are only named, with their counts.
const MAX_EXPLAINED: usize = 3;

/// The verdict on one line, with as many facts of the run as fit.
pub fn verdict_line(result: &RunResult, look: TerminalStyle) -> String {
    let mut out = TerminalWriter::new(look);
    verdict(&mut out, result);
    out.finish()
}

impl RunResult {
    /// Renders the verdict, any failures, the run directory, the HTML report if there is one, and last the command that
    /// reproduces the run.
    pub fn footer(&self, page: Option<&str>, look: TerminalStyle) -> String {
        let mut out = TerminalWriter::new(look);
        verdict(&mut out, self);
        violated_checks(&mut out, self);
        for reason in general_reasons(self) {
            out.wrapped(&reason.first_line(), 2, 2);
        }
        inconclusive_checks(&mut out, self);
        let malformed = malformed_responses(self);
        for error in &malformed {
            out.wrapped(error, 2, 2);
        }
        clock_gaps(&mut out, self);
        for note in notes(self, &malformed) {
            out.wrapped(&note, 2, 2);
        }
        if let Some(dir) = &self.run_dir {
            out.field("run directory", dir);
        }
        if let Some(page) = page {
            out.field("report", page);
        }
        if let Some(command) = shrink_command(self) {
            out.field("minimize", &command);
        }
        out.field("run again", &self.command);
        out.finish()
    }
}

/// Prints the programs that clock skew did not reach. They change no verdict, but qualify a pass and may explain a
/// violation.
fn clock_gaps(out: &mut TerminalWriter, result: &RunResult) {
    for check in &result.checks {
        if check.property == "clock-skew" && check.outcome == Outcome::NotJudged {
            out.wrapped(&format!("clock-skew: {}", check.evidence), 2, 4);
        }
    }
}

fn verdict(out: &mut TerminalWriter, result: &RunResult) {
    let colour = match result.effective_verdict() {
        Verdict::Pass => "1;32",
        Verdict::Violated | Verdict::CouldNotRun => "1;31",
        Verdict::Inconclusive | Verdict::Interrupted => "1;33",
    };
    let label = result.verdict_label();
    let styled = out.style(label, colour);
    let columns = out.available_width(label.len() + 2);
    let facts = fit_facts(result, columns);
    if facts.width() <= columns {
        out.line(&format!("{styled}  {facts}"));
    } else {
        out.line(&styled);
        out.wrapped(&facts, 2, 0);
    }
}

/// The facts of the run. If they do not fit, the least important are dropped in this order: servers, faults, messages,
/// time.
fn fit_facts(result: &RunResult, columns: usize) -> String {
    let all: Vec<String> = phrases::facts(result)
        .iter()
        .map(|fact| sanitize(fact))
        .collect();
    let mut omitted = Vec::new();
    let first_run_fact = all.len().checked_sub(4).filter(|_| result.servers > 0);
    let mut expendable = first_run_fact
        .into_iter()
        .flat_map(|first| [0, 2, 1, 3].map(|index| first + index));
    loop {
        let facts = all.iter().enumerate();
        let facts = facts.filter(|(index, _)| !omitted.contains(index));
        let line = facts
            .map(|(_, fact)| fact.as_str())
            .collect::<Vec<_>>()
            .join(" · ");
        match expendable.next() {
            Some(next) if line.width() > columns => omitted.push(next),
            _ => return line,
        }
    }
}

/// The reasons that do not come from a check.
fn general_reasons(result: &RunResult) -> impl Iterator<Item = &Reason> {
    let reasons = result.reasons.iter();
    reasons.filter(|reason| {
        reason
            .check()
            .is_none_or(|name| result.check(name).is_none())
    })
}

/// Prints the damage of each violated check, and an example for the first few. A modified history comes first, because
/// all else may follow from it.
fn violated_checks(out: &mut TerminalWriter, result: &RunResult) {
    for check in result
        .checks
        .iter()
        .filter(|check| check.property == HISTORY)
    {
        inconclusive(out, check);
    }
    let mut previous_faults = None;
    let damages = result.damages();
    for (check, damage) in damages.iter().take(MAX_EXPLAINED) {
        let faults = result.fault_line(damage);
        // Checks often share their faults.
        let shown = match faults.is_some() && faults == previous_faults {
            true => Some("faults: as above".to_owned()),
            false => faults.clone(),
        };
        for (index, line) in damage.lines(&check.property, shown).iter().enumerate() {
            out.wrapped(line, if index == 0 { 2 } else { 4 }, 2);
        }
        previous_faults = faults;
        example(out, result, check);
    }
    let others = damages.iter().skip(MAX_EXPLAINED);
    let others: Vec<String> = others
        .map(|(check, damage)| format!("{} ({})", check.property, damage.counts()))
        .collect();
    if !others.is_empty() {
        out.wrapped(&format!("also violated: {}", others.join(", ")), 2, 2);
    }
}

fn inconclusive_checks(out: &mut TerminalWriter, result: &RunResult) {
    for check in result
        .checks
        .iter()
        .filter(|check| check.property != HISTORY)
    {
        inconclusive(out, check);
    }
}

fn inconclusive(out: &mut TerminalWriter, check: &CheckResult) {
    if check.outcome == Outcome::Inconclusive {
        let line = format!("{}: {}", check.property, check.evidence);
        out.wrapped(line.lines().next().unwrap_or_default(), 2, 2);
    }
}

/// Malformed responses are printed whatever the verdict, since they are the first bugs of a program under development. The
/// program's own errors may be harmless, and are printed only if the run did not pass.
fn malformed_responses(result: &RunResult) -> Vec<&str> {
    let errors = result.errors.iter().map(|row| row.error.as_str());
    let malformed: BTreeSet<&str> = errors
        .filter(|error| match operation_error::kind(error) {
            ErrorKind::MalformedResponse => true,
            ErrorKind::InternalError => result.effective_verdict() != Verdict::Pass,
            ErrorKind::Other => false,
        })
        .collect();
    malformed.into_iter().take(MAX_EXPLAINED).collect()
}

/// Prints a check's first violation. Its time and faults are left to the lines about the whole damage.
fn example(out: &mut TerminalWriter, result: &RunResult, check: &CheckResult) {
    let Some(violation) = check.violations.first() else {
        return;
    };
    out.wrapped(&format!("example: {}", violation.message), 4, 2);
    let mut untimed = violation.clone();
    untimed.at_us = None;
    for line in phrases::explain_violation(&untimed) {
        out.wrapped(&line, 6, 2);
    }
    out.timeline(violation, 4);
    let elements = check.loss.as_ref().and_then(Loss::elements_line);
    for line in [phrases::renumbering(result, violation), elements]
        .iter()
        .flatten()
    {
        out.wrapped(line, 4, 2);
    }
    if check.violations.len() > 1 {
        let listed = grouped(check.violations.len() as u64);
        out.wrapped(&format!("`--verbose` shows {listed} examples"), 4, 2);
    }
}
