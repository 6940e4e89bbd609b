//! Reports of isolation checks: each anomaly by its smallest example, in text and as a diagram.

use std::fmt::Write;

use paxosctl_judge::txn::{AnomalyReport, Judgement, TxnSummary, Verdict};

use serde::{Serialize, Serializer};

use super::cycle::cycle_svg;
use super::html::{HtmlPage, text};
use super::junit::{Case, CaseResult, suite};
use super::{Render, WithDamage};
use crate::report::annotations::Annotation;
use crate::report::markdown::{code_block, escaped};
use crate::report::render::pretty_json;
use crate::report::text::{count, escape_ci_commands, lines, sanitize, time};
use crate::result::Damage;
use crate::result::anomalies::{anomaly_amount, explain_example};

/// The result of an isolation check, with its input.
#[derive(Debug, Clone, Serialize)]
pub struct TransactionsReport {
    /// As elle-cli names it: `true`, `false` or `"unknown"`.
    #[serde(rename = "valid?", serialize_with = "valid")]
    pub verdict: Verdict,
    #[serde(flatten)]
    pub judgement: Judgement,
    /// The isolation levels and anomalies that determined the verdict.
    pub expected: Vec<String>,
    pub file: String,
    /// The command that repeats the check.
    pub command: String,
    /// Time spent on parsing and checking.
    pub duration_us: u64,
}

fn valid<S: Serializer>(verdict: &Verdict, serializer: S) -> Result<S::Ok, S::Error> {
    match verdict {
        Verdict::Valid => serializer.serialize_bool(true),
        Verdict::Invalid => serializer.serialize_bool(false),
        Verdict::Unknown => serializer.serialize_str("unknown"),
    }
}

impl TransactionsReport {
    /// How many forbidden anomalies there are, and the lines of their examples; `None` if there are none.
    pub fn damage(&self) -> Option<Damage> {
        let mut damage = Damage::new(&anomaly_amount(&self.judgement)?);
        let forbidden = self
            .judgement
            .anomalies
            .iter()
            .filter(|found| found.forbidden);
        for txn in forbidden.flat_map(|found| &found.example.transactions) {
            damage.add_lines(
                [txn.called_line]
                    .into_iter()
                    .chain(txn.returned_line)
                    .map(u64::from),
            );
        }
        Some(damage)
    }

    /// The report with this version of its [damage](Self::damage), such as one with [faults](Damage::attribute).
    pub fn with_damage(&self, damage: Option<&Damage>) -> impl Render + use<'_> {
        let lead = damage.map(|damage| damage.lines("isolation", damage.fault_line(None)));
        WithDamage {
            report: self,
            lead: lead.unwrap_or_default(),
        }
    }

    fn verdict_label(&self) -> &'static str {
        match self.verdict {
            Verdict::Valid => "VALID",
            Verdict::Invalid => "INVALID",
            Verdict::Unknown => "UNKNOWN",
        }
    }

    fn facts(&self) -> String {
        let judgement = &self.judgement;
        let mut facts = vec![
            format!("model {}", judgement.model),
            format!("expected {}", self.expected.join(", ")),
            count(judgement.transactions as u64, "transaction"),
            count(judgement.keys as u64, "key"),
        ];
        if judgement.ordered_by_time {
            facts.push("sorted by time".into());
        }
        facts.push(time(self.duration_us));
        facts.join(" · ")
    }

    /// What is undecided, and which isolation levels the anomalies rule out.
    fn summary(&self) -> Vec<String> {
        let judgement = &self.judgement;
        let mut lines: Vec<String> = judgement.undecided.iter().cloned().collect();
        lines.extend(judgement.unfit.iter().map(|unfit| {
            let others = match unfit.answers - 1 {
                0 => String::new(),
                more => format!(", and {} more", count(more, "such answer")),
            };
            format!("Mismatched response: {}{others}", unfit.first)
        }));
        let weakest: Vec<&str> = judgement.not.iter().map(|level| level.name()).collect();
        let stronger = judgement.also_not.iter().map(|level| level.name());
        let stronger: Vec<&str> = stronger
            .filter(|name| COMMON_LEVELS.contains(name))
            .collect();
        if !weakest.is_empty() {
            lines.push(format!("Rules out {}", weakest.join(" and ")));
        }
        if let (Some(line), false) = (lines.last_mut(), stronger.is_empty()) {
            let _ = write!(line, ", and so {}", stronger.join(", "));
        }
        lines
    }

    /// The anomalies as text.
    fn anomalies(&self) -> String {
        let mut out = String::new();
        for found in &self.judgement.anomalies {
            let _ = writeln!(out, "\n{}", headline(found));
            for line in explain_example(&found.example, &file_location) {
                let _ = writeln!(out, "  {}", sanitize(&line));
            }
        }
        out
    }
}

/// The widely known isolation levels.
const COMMON_LEVELS: [&str; 5] = [
    "read-committed",
    "repeatable-read",
    "snapshot-isolation",
    "serializable",
    "strict-serializable",
];

/// `G-single: read skew …`.
fn headline(found: &AnomalyReport) -> String {
    let times = match found.count {
        Some(number) if number > 1 => format!(" ({number} times)"),
        _ => String::new(),
    };
    let allowed = match found.forbidden {
        true => "",
        false => ", which the expected level allows",
    };
    format!(
        "{}: {}{times}{allowed}",
        found.anomaly.name(),
        found.meaning
    )
}

/// The location of a transaction in its history file.
fn file_location(txn: &TxnSummary) -> String {
    let called = txn.called_line;
    let lines = lines(called.into(), txn.returned_line.unwrap_or(called).into());
    format!("process {}, {lines}", txn.process)
}

impl WithDamage<'_, TransactionsReport> {
    /// The lines above the list of anomalies: the damage first.
    fn summary(&self) -> Vec<String> {
        let lead = (!self.lead.is_empty()).then(|| self.lead.join("; "));
        lead.into_iter().chain(self.report.summary()).collect()
    }
}

impl Render for WithDamage<'_, TransactionsReport> {
    fn json(&self) -> String {
        pretty_json(self.report)
    }

    fn table(&self, _: u16) -> String {
        let mut out = format!(
            "{}  {} · {}\n",
            self.report.verdict_label(),
            sanitize(&self.report.file),
            self.report.facts()
        );
        for line in self.summary() {
            let _ = writeln!(out, "{line}");
        }
        out += &self.report.anomalies();
        escape_ci_commands(&out).into_owned()
    }

    fn markdown(&self) -> String {
        let mark = match self.report.verdict {
            Verdict::Valid => "✅",
            Verdict::Invalid => "❌",
            Verdict::Unknown => "⚠️",
        };
        let (file, facts) = (escaped(&self.report.file), escaped(&self.report.facts()));
        let mut out = format!(
            "### {mark} {} · {file} · {facts}\n\n",
            self.report.verdict_label()
        );
        for line in self.summary() {
            let _ = writeln!(out, "{}\n", escaped(&line));
        }
        if !self.report.judgement.anomalies.is_empty() {
            out += &code_block("text", self.report.anomalies().trim());
        }
        out + &code_block("sh", &sanitize(&self.report.command))
    }

    fn junit(&self) -> String {
        let text = self.summary().join("\n") + "\n" + &self.report.anomalies();
        suite(&Case {
            file: &self.report.file,
            model: self.report.judgement.model,
            name: "isolation",
            verdict: self.report.verdict_label(),
            command: &self.report.command,
            duration_us: self.report.duration_us,
            outcome: match self.report.verdict {
                Verdict::Valid => CaseResult::Holds(self.report.facts()),
                Verdict::Invalid => CaseResult::Violated(text),
                Verdict::Unknown => CaseResult::Unknown(text),
            },
        })
    }

    fn html(&self) -> String {
        let mut sections = String::new();
        let summary = self.summary();
        if !summary.is_empty() {
            let _ = writeln!(
                sections,
                "<section>\n<p>{}</p>\n</section>",
                text(&summary.join(". "))
            );
        }
        for found in &self.report.judgement.anomalies {
            let _ = writeln!(sections, "<section>\n<h2>{}</h2>", text(&headline(found)));
            sections.extend(cycle_svg(&found.example));
            for line in explain_example(&found.example, &file_location) {
                let _ = writeln!(sections, "<p>{}</p>", text(&line));
            }
            sections.push_str("</section>\n");
        }
        HtmlPage {
            verdict: self.report.verdict_label(),
            tone: match self.report.verdict {
                Verdict::Valid => "good",
                Verdict::Invalid => "bad",
                Verdict::Unknown => "doubt",
            },
            file: &self.report.file,
            facts: &self.report.facts(),
            command: &self.report.command,
            style: "",
            sections: &sections,
        }
        .render()
    }

    fn annotation(&self, file: &str) -> Option<Annotation> {
        let found = self
            .report
            .judgement
            .anomalies
            .iter()
            .find(|found| found.forbidden);
        let (line, message) = match found {
            Some(found) => {
                let first = found.example.transactions.first();
                let line = first.map_or(1, |txn| txn.called_line);
                let mut lines: Vec<String> = self.summary().into_iter().take(1).collect();
                lines.push(headline(found));
                lines.extend(explain_example(&found.example, &file_location));
                (line, lines.join("\n"))
            }
            None if self.report.verdict == Verdict::Valid => return None,
            None => (1, self.summary().join("\n")),
        };
        let title = format!(
            "{} for {}",
            self.report.verdict_label().to_lowercase(),
            self.report.expected.join(", ")
        );
        Some(Annotation::at_line(
            file,
            line as usize,
            &title,
            &message,
            &self.report.command,
        ))
    }
}
