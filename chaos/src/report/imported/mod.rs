//! Reports on imported histories: terminal, JSON, JUnit, Markdown and HTML.
//!
//! All formats show the operation that cannot be linearized among its neighbours. [`layout`] computes the layout, which
//! is rendered as monospace text or as SVG.

pub(super) mod ascii;
mod cycle;
mod document;
mod html;
mod layout;
mod phrases;
mod svg;
#[cfg(test)]
mod tests;
pub(crate) mod transactions;

use paxosctl_judge::linearizability::{Judgement, Verdict};
use serde::Serialize;

use super::annotations::Annotation;
use super::document::terminal::TerminalStyle;
use super::document::{Document, Verbosity};
use super::junit::{Suite, seconds};
use super::run::pretty_json;
use crate::saved::result::{self, Damage};

/// The result of a linearizability check, with its input and budget.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HistoryReport {
    /// The check result, whose fields are serialized inline.
    #[serde(flatten)]
    pub judgement: Judgement,
    /// Path of the history, as given.
    pub file: String,
    /// The command that repeats the check.
    pub command: String,
    /// Time spent on parsing and checking.
    pub duration_us: u64,
    /// The time and memory budget of the check.
    pub budget_seconds: u64,
    pub budget_mib: u64,
    /// Reason that nothing was checked: the history alone exceeds the memory budget.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub too_large: Option<String>,
}

/// The output formats for a checked history.
pub trait Render {
    /// Machine-readable JSON.
    fn json(&self) -> String;

    /// Terminal output, in lines of at most `width` columns where possible.
    fn table(&self, width: u16) -> String;

    /// Markdown, for a bug report or a CI job summary.
    fn markdown(&self) -> String;

    /// JUnit XML: one suite for the file with one case, whose name does not depend on the verdict.
    fn junit(&self) -> String;

    /// A self-contained HTML page without scripts.
    fn html(&self) -> String;

    /// A GitHub Actions annotation on the first offending line of the history, if any. `file` is its path in the
    /// repository.
    fn annotation(&self, file: &str) -> Option<Annotation>;
}

/// A report with its damage, which every format but JSON states first.
struct WithDamage<'a, R> {
    report: &'a R,
    /// The lines about the damage; empty if nothing is violated.
    lead: Vec<String>,
}

/// Renders a report with the damage that it knows by itself, which has no faults.
macro_rules! render_with_own_damage {
    ($report:ty) => {
        impl Render for $report {
            fn json(&self) -> String {
                pretty_json(self)
            }

            fn table(&self, width: u16) -> String {
                self.with_damage(self.damage().as_ref()).table(width)
            }

            fn markdown(&self) -> String {
                self.with_damage(self.damage().as_ref()).markdown()
            }

            fn junit(&self) -> String {
                self.with_damage(self.damage().as_ref()).junit()
            }

            fn html(&self) -> String {
                self.with_damage(self.damage().as_ref()).html()
            }

            fn annotation(&self, file: &str) -> Option<Annotation> {
                self.with_damage(self.damage().as_ref()).annotation(file)
            }
        }
    };
}

render_with_own_damage!(HistoryReport);
render_with_own_damage!(transactions::TransactionsReport);

impl HistoryReport {
    /// How many keys are not linearizable, and the lines of the listed violations; `None` if there are none.
    pub fn damage(&self) -> Option<Damage> {
        let mut damage = Damage::new(&phrases::amount(&self.judgement)?);
        for violation in &self.judgement.violations {
            let window = violation.timeline.operations.iter();
            damage.add_lines(window.map(|op| op.placed.operation.called_line));
            damage.add_lines(violation.stuck.returned_line);
        }
        Some(damage)
    }

    /// The report with this version of its [damage](Self::damage), such as one with [faults](Damage::attribute).
    pub fn with_damage(&self, damage: Option<&Damage>) -> impl Render + use<'_> {
        let lead = damage.map(|damage| damage.lines("linearizable", damage.fault_line(None)));
        WithDamage {
            report: self,
            lead: lead.unwrap_or_default(),
        }
    }
}

/// The data of a checked history that all report formats use.
trait Checked {
    fn json(&self) -> String;

    fn document(&self, verbosity: Verbosity) -> Document;

    /// The model, the name and the duration of its JUnit case.
    fn case(&self) -> (&str, &str, u64);

    fn annotation(&self, file: &str) -> Option<Annotation>;
}

impl<R> Render for WithDamage<'_, R>
where
    Self: Checked,
{
    fn json(&self) -> String {
        Checked::json(self)
    }

    fn table(&self, width: u16) -> String {
        let style = TerminalStyle {
            width: Some(width),
            colour: false,
        };
        let Document {
            headline,
            mut summary,
            body,
            ..
        } = self.document(Verbosity::Brief);
        summary.append(body);
        headline.terminal(TerminalStyle {
            width: None,
            ..style
        }) + &summary.terminal(style)
    }

    fn markdown(&self) -> String {
        self.document(Verbosity::Full).markdown(usize::MAX)
    }

    fn junit(&self) -> String {
        let Document {
            headline,
            mut summary,
            body,
            command,
            ..
        } = self.document(Verbosity::Full);
        let ((model, name, duration_us), file) = (self.case(), &headline.facts[0]);
        summary.append(body);
        let text = format!("{}again: {command}", summary.plain_text());
        let properties = vec![("verdict", headline.label.to_owned()), ("command", command)];
        let mut suite = Suite::new(file, duration_us, properties);
        suite.open_case(&format!("{file}.{model}"), name, &seconds(duration_us));
        match headline.verdict {
            result::Verdict::Pass => suite.passed(&headline.facts[1..].join(" · ")),
            result::Verdict::Violated => suite.violated(&text),
            _ => suite.error(
                "inconclusive",
                text.lines().next().unwrap_or_default(),
                &text,
            ),
        }
        super::junit::document(&[suite])
    }

    fn html(&self) -> String {
        html::page(self.document(Verbosity::Page))
    }

    fn annotation(&self, file: &str) -> Option<Annotation> {
        Checked::annotation(self, file)
    }
}

impl Checked for WithDamage<'_, HistoryReport> {
    fn json(&self) -> String {
        pretty_json(self.report)
    }

    fn document(&self, verbosity: Verbosity) -> Document {
        document::linearizability(self.report, &self.lead, verbosity)
    }

    fn case(&self) -> (&str, &str, u64) {
        (
            self.report.judgement.model,
            "linearizable",
            self.report.duration_us,
        )
    }

    fn annotation(&self, file: &str) -> Option<Annotation> {
        let report = self.report;
        let (line, message) = match report.judgement.violations.first() {
            Some(violation) => {
                let mut lines = self.lead.clone();
                lines.push(phrases::headline(violation));
                (violation.stuck.called_line, lines.join("\n"))
            }
            None if report.judgement.verdict == Verdict::Linearizable => return None,
            None => (1, phrases::undecided(report).join("\n")),
        };
        let line = usize::try_from(line).unwrap_or(1);
        let title = phrases::verdict(&report.judgement).to_lowercase();
        Some(Annotation::at_line(
            file,
            line,
            &title,
            &message,
            &report.command,
        ))
    }
}
