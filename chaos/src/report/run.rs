//! The report of a run: a document for people, and JSON for machines.

use std::path::Path;

use serde::Serialize;

use paxosctl_judge::OrderBy;

use super::ascii_timeline::add_timeline;
use super::code_coverage::FEW_UNITS;
use super::document::terminal::TerminalStyle;
use super::document::{Blocks, Document, Headline, Value, Verbosity};
use super::notes::shrink_command;
use super::table::{self, ReportTable, Tone};
use super::text::count;
use super::{calls, key_events, phrases, run_summary, stacks};
use crate::check::spec::Tag;
use crate::plan::shell_path;
use crate::saved::result::{
    CheckResult, Explanation, Outcome, Reason, RunResult, SCHEMA_VERSION, Verdict, Violation,
    titled,
};

/// Indented JSON, with a line feed at the end.
pub fn pretty_json(document: &impl Serialize) -> String {
    let text = serde_json::to_string_pretty(document);
    text.expect("all keys are strings") + "\n"
}

impl RunResult {
    /// The result as `result.json` holds it.
    pub fn json(&self) -> String {
        pretty_json(self)
    }

    /// The results of several runs as one document, in the form of [`RunResults`](crate::saved::result::RunResults).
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
        if details.is_empty() {
            ending
        } else {
            format!("{details}\n{ending}")
        }
    }

    /// Renders the part before the verdict. `is_verbose` adds every check, all violations, and the traffic of a violated run.
    /// Empty for a run that never began.
    pub fn details(&self, is_verbose: bool, style: TerminalStyle) -> String {
        let mut out = lead(self);
        out.append(self.body(Verbosity::of(is_verbose)));
        out.terminal(style)
    }

    /// Renders the verdict, any failures, the run directory, the HTML report if there is one, and last the command that
    /// reproduces the run.
    pub fn footer(&self, page: Option<&str>, style: TerminalStyle) -> String {
        self.document(Verbosity::Brief, page).ending(style)
    }

    /// Renders the verdict, its reasons and the explained violations. Replicas, faults and clients are collapsed, and so are
    /// the passed checks of a run that did not pass.
    pub fn markdown(&self) -> String {
        self.document(Verbosity::Full, None).markdown(usize::MAX)
    }

    /// Renders the violations of a minimized plan's run, with their explanation and the key events.
    pub fn diagnosis(&self, style: TerminalStyle) -> String {
        let mut out = Blocks::default();
        out.heading("A run of the minimized plan");
        self.add_diagnosis(&mut out, Verbosity::Full);
        out.terminal(style)
    }

    pub(super) fn document(&self, verbosity: Verbosity, page: Option<&str>) -> Document {
        let mut pointers = Blocks::default();
        for (name, path) in [("run directory", self.run_dir.as_deref()), ("report", page)] {
            if let Some(path) = path {
                pointers.field(0, name, Value::Path(path.to_owned(), path.into()));
            }
        }
        if let Some(command) = shrink_command(self) {
            let plan =
                Path::new(self.run_dir.as_deref().unwrap_or_default()).join(Explanation::PLAN_FILE);
            if plan.is_file() {
                let command = format!("paxosctl keep {} --name NAME", shell_path(plan));
                pointers.field(0, "keep as a test", Value::Command(command));
            } else {
                pointers.field(0, "minimize", Value::Command(command));
            }
        }
        Document {
            headline: self.headline(),
            summary: run_summary::summary(self, verbosity),
            body: self.body(verbosity),
            pointers,
            command: self.command.clone(),
        }
    }

    fn headline(&self) -> Headline {
        let facts = phrases::facts(self);
        // The least important are the servers, the faults, the messages and the time.
        let first = facts.len().checked_sub(4).filter(|_| self.servers > 0);
        Headline {
            verdict: self.effective_verdict(),
            label: self.verdict_label(),
            expendable: first
                .iter()
                .flat_map(|first| [0, 2, 1, 3].map(|index| first + index))
                .collect(),
            facts,
        }
    }

    fn body(&self, verbosity: Verbosity) -> Blocks {
        let mut out = Blocks::default();
        let is_brief = verbosity == Verbosity::Brief;
        // The violation is then all that the user must act on.
        let is_terse = is_brief && self.violated().next().is_some();
        self.explanation
            .iter()
            .for_each(|explanation| explanation.add_to(&mut out));
        key_events::add_to(&mut out, self);
        // The key events of a violation have the top of the first stack.
        if !is_terse {
            out.table(stacks::table(&self.stacks(), verbosity), true);
        }
        if !is_brief {
            checks(&mut out, self);
        } else if !is_terse {
            check_summary(&mut out, self);
        }
        for table in [
            table::replicas(self),
            table::faults(&self.faults),
            table::effects(&self.faults),
        ] {
            out.table(table, true);
        }
        if !is_brief {
            out.table(table::links(&self.faults), true);
        }
        calls::add_to(&mut out, self, verbosity, is_terse);
        out.table(self.code_table(FEW_UNITS), true);
        if !self.clients.is_empty() && !is_terse {
            out.heading("Traffic");
            out.texts(0, phrases::traffic(self));
            out.outline(0, phrases::ack_gaps(&self.windows));
            for table in [table::clients(self), table::errors(&self.errors)] {
                out.table(
                    ReportTable {
                        title: if is_brief { "" } else { table.title },
                        ..table
                    },
                    true,
                );
            }
        }
        out
    }
}

/// The verdict on one line, with as many facts of the run as fit.
pub fn verdict_line(result: &RunResult, style: TerminalStyle) -> String {
    result.headline().terminal(style)
}

/// The first lines of a report that ends with its verdict: what failed, and under which fault.
fn lead(result: &RunResult) -> Blocks {
    let mut out = Blocks::default();
    let lines = match result.damages().first() {
        Some((check, _)) => result.damage_lines(&check.property),
        None if result.passed() || result.checks.is_empty() => return out,
        None => Vec::from_iter(result.reasons.first().map(Reason::first_line)),
    };
    out.outline(0, lines.into_iter().chain(phrases::overrides(result)));
    out
}

/// Adds the checks with findings, their violations, and the other checks.
fn checks(out: &mut Blocks, result: &RunResult) {
    let is_notable =
        |check: &&CheckResult| matches!(check.outcome, Outcome::Violated | Outcome::Inconclusive);
    let (mut notable, fine): (Vec<_>, Vec<_>) = result.checks.iter().partition(is_notable);
    notable.order_by(|check| check.outcome != Outcome::Violated);
    out.table(table::checks_with_comparisons(result, &notable), false);
    let damages = result.damages();
    if !damages.is_empty() {
        out.section("Violations", Tone::Plain);
    }
    for (check, _) in damages {
        violations(out, result, &check.violations);
        if check.more_violations > 0 {
            let more = count(check.more_violations, "more violation");
            out.text(0, format!("{}: {more} of this kind", check.property));
        }
    }
    for check in &result.checks {
        if let Some(withdrawn) = &check.withdrawn {
            out.section(
                &format!("Withdrawn violations of {}", check.property),
                Tone::Plain,
            );
            violations(out, result, &withdrawn.violations);
        }
    }
    let title = if notable.is_empty() {
        "Checks"
    } else {
        "Checks without findings"
    };
    let table = table::checks_with_comparisons(result, &fine);
    out.table(
        ReportTable { title, ..table },
        result.verdict != Verdict::Pass,
    );
}

/// Adds `18 checks hold: agreement, acked-present, …`, and a similar line for the skipped checks.
fn check_summary(out: &mut Blocks, result: &RunResult) {
    let name = |check: &CheckResult| {
        if check.spec().has(Tag::OpaqueName) {
            titled(&check.property)
        } else {
            check.property.clone()
        }
    };
    for (outcome, one, several) in [
        (Outcome::Holds, "check holds", "checks hold"),
        (
            Outcome::NotJudged,
            "check was skipped",
            "checks were skipped",
        ),
    ] {
        let names = Vec::from_iter(
            result
                .checks
                .iter()
                .filter(|check| check.outcome == outcome)
                .map(name),
        );
        let phrase = if names.len() == 1 { one } else { several };
        out.texts(
            0,
            (!names.is_empty()).then(|| format!("{} {phrase}: {}", names.len(), names.join(", "))),
        );
    }
    if !result.checks.is_empty() {
        out.text(0, "`--verbose` explains every check");
    }
}

fn violations(out: &mut Blocks, result: &RunResult, violations: &[Violation]) {
    for (violation, number) in violations.iter().zip(1..) {
        out.text(
            0,
            format!("{} {number}: {}", violation.property, violation.message),
        );
        out.texts(1, phrases::explain_violation(violation));
        out.texts(1, phrases::renumbering(result, violation));
        add_timeline(out, 1, violation);
    }
}
