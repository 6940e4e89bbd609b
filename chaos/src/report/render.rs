//! Renders a result: tables for people, JSON for machines.

use serde::Serialize;

use super::code_coverage::FEW_UNITS;
use super::key_events::{self, short_form};
use super::phrases;
use super::table;
use super::terminal::{TerminalStyle, TerminalWriter};
use super::text::{count, sanitize};
use crate::check_spec::Tag;
use crate::result::{
    CheckResult, KeyEventKind, Outcome, Reason, RunResult, SCHEMA_VERSION, Violation, titled,
};

/// Indented JSON, with a line feed at the end.
pub(super) fn pretty_json(document: &impl Serialize) -> String {
    let text = serde_json::to_string_pretty(document);
    text.expect("all keys are strings") + "\n"
}

impl RunResult {
    /// The result as `result.json` holds it.
    pub fn json(&self) -> String {
        pretty_json(self)
    }

    /// The results of several runs as one document, in the form of [`RunResults`](crate::result::RunResults).
    pub fn json_of_all<'a>(results: impl IntoIterator<Item = &'a RunResult>) -> String {
        #[derive(Serialize)]
        struct Document<'a> {
            schema_version: u32,
            runs: Vec<&'a RunResult>,
        }
        pretty_json(&Document {
            schema_version: SCHEMA_VERSION,
            runs: results.into_iter().collect(),
        })
    }

    /// Renders the whole result for a terminal: [`RunResult::details`] with every check, and [`RunResult::footer`].
    pub fn tables(&self, style: TerminalStyle) -> String {
        let (details, ending) = (self.details(true, style), self.footer(None, style));
        match details.is_empty() {
            true => ending,
            false => format!("{details}\n{ending}"),
        }
    }

    /// Renders the violations of a minimized plan's run, with their explanation and the key events.
    pub fn diagnosis(&self, style: TerminalStyle) -> String {
        let mut out = TerminalWriter::new(style);
        out.title("A run of the minimized plan");
        for (damage, example) in self.symptoms() {
            out.wrapped(&damage, 2, 2);
            out.wrapped(example, 4, 0);
        }
        key_events(&mut out, self);
        out.finish()
    }

    /// Renders the damage, checks, replicas, faults and traffic of a run. Passed checks are only named, unless
    /// `every_check` requests their evidence, their comparisons and all violations. Empty for a run that never began.
    pub fn details(&self, every_check: bool, style: TerminalStyle) -> String {
        let mut out = TerminalWriter::new(style);
        lead(&mut out, self);
        key_events(&mut out, self);
        out.sheet(&super::stacks::table(self, every_check));
        if every_check {
            out.sheet(&table::checks_with_comparisons(self));
            violations(&mut out, self);
            withdrawn_violations(&mut out, self);
        } else {
            let notable = self.checks.iter().filter(|check| is_notable(check));
            out.sheet(&table::checks(self, notable));
            check_summary(&mut out, self);
        }
        out.sheet(&table::replicas(self));
        out.sheet(&table::faults(&self.faults));
        out.sheet(&table::effects(&self.faults));
        if every_check {
            out.sheet(&table::links(&self.faults));
        }
        out.sheet(&self.code_table(FEW_UNITS));
        if !self.clients.is_empty() {
            out.title("Traffic");
            for line in phrases::traffic(self) {
                out.wrapped(&line, 0, 2);
            }
            for (index, line) in phrases::ack_gaps(&self.windows).iter().enumerate() {
                out.wrapped(line, if index == 0 { 0 } else { 2 }, 2);
            }
            out.rows(&table::clients(self));
            if !self.errors.is_empty() {
                out.rows(&table::errors(&self.errors));
            }
        }
        out.finish()
    }
}

/// Starts the report of a failed run with what failed, so that its first lines tell what was lost and under which
/// fault. The footer explains it.
fn lead(out: &mut TerminalWriter, result: &RunResult) {
    let damages = result.damages();
    let lines = match damages.first() {
        Some((check, _)) => result.damage_lines(&check.property),
        None if result.passed() || result.checks.is_empty() => return,
        None => Vec::from_iter(result.reasons.first().map(Reason::first_line)),
    };
    for (index, line) in lines.iter().enumerate() {
        out.wrapped(line, if index == 0 { 0 } else { 2 }, 2);
    }
    if let Some(line) = phrases::overrides(result) {
        out.wrapped(&line, 2, 2);
    }
}

fn key_events(out: &mut TerminalWriter, result: &RunResult) {
    result.explanation.iter().for_each(|it| it.write(out));
    if !result.key_events.is_empty() {
        out.title(&key_events::title(result));
    }
    for (kind, line) in short_form(result, out.available_width(0)) {
        out.line(&match kind {
            KeyEventKind::Log => line,
            KeyEventKind::Fault | KeyEventKind::Heal => out.style(&line, "33"),
            KeyEventKind::Leader => out.style(&line, "36"),
            KeyEventKind::Exit | KeyEventKind::Violation => out.style(&line, "31"),
        });
    }
}

fn is_notable(check: &CheckResult) -> bool {
    matches!(check.outcome, Outcome::Violated | Outcome::Inconclusive)
}

/// Prints `18 checks hold: agreement, acked-present, …`, and a similar line for the skipped checks.
fn check_summary(out: &mut TerminalWriter, result: &RunResult) {
    let named = |outcome| {
        let checks = result.checks.iter();
        let checks = checks.filter(move |check| check.outcome == outcome);
        checks
            .map(|check| match check.spec().has(Tag::OpaqueName) {
                true => titled(&check.property),
                false => check.property.clone(),
            })
            .collect::<Vec<_>>()
    };
    let passed = named(Outcome::Holds);
    let skipped = named(Outcome::NotJudged);
    for (names, one, several) in [
        (passed, "check holds", "checks hold"),
        (skipped, "check was skipped", "checks were skipped"),
    ] {
        if !names.is_empty() {
            let phrase = if names.len() == 1 { one } else { several };
            out.wrapped(
                &format!("{} {phrase}: {}", names.len(), names.join(", ")),
                0,
                2,
            );
        }
    }
    if !result.checks.iter().all(is_notable) {
        out.wrapped("`--verbose` explains every check", 0, 2);
    }
}

fn violations(out: &mut TerminalWriter, result: &RunResult) {
    let violated = result.damages();
    if violated.is_empty() {
        return;
    }
    out.title("Violations");
    for (check, _) in violated {
        for (index, violation) in check.violations.iter().enumerate() {
            one_violation(out, index + 1, violation);
        }
        if check.more_violations > 0 {
            let more = count(check.more_violations, "more violation");
            out.wrapped(&format!("{}: {more} of this kind", check.property), 0, 2);
        }
    }
}

fn withdrawn_violations(out: &mut TerminalWriter, result: &RunResult) {
    for check in &result.checks {
        let Some(withdrawn) = &check.withdrawn else {
            continue;
        };
        out.title(&format!(
            "Withdrawn violations of {}",
            sanitize(&check.property)
        ));
        for (index, violation) in withdrawn.violations.iter().enumerate() {
            one_violation(out, index + 1, violation);
        }
    }
}

/// Prints one violation in full. The command that reproduces it follows in the footer.
fn one_violation(out: &mut TerminalWriter, number: usize, violation: &Violation) {
    let heading = format!("{} {number}", violation.property);
    out.line(&out.style(&heading, "31"));
    out.wrapped(&violation.message, 2, 2);
    let values = violation.values.len();
    for (index, line) in phrases::explain_violation(violation).iter().enumerate() {
        out.wrapped(line, if index < values { 4 } else { 2 }, 2);
    }
    out.timeline(violation, 2);
}
