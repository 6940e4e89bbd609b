//! Reports of isolation checks: each anomaly by its smallest example, in text and as a diagram.

use std::fmt::Write;

use paxosctl_judge::txn::{AnomalyReport, Judgement, TxnSummary, Verdict};

use serde::{Serialize, Serializer};

use super::cycle::cycle_svg;
use super::{Checked, Render, WithDamage};
use crate::report::annotations::Annotation;
use crate::report::document::{Blocks, Document, Headline, Verbosity};
use crate::report::run::pretty_json;
use crate::report::table::Tone;
use crate::report::text::{count, lines, time};
use crate::saved::result::anomalies::{anomaly_amount, explain_example};
use crate::saved::result::{self, Damage};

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

    fn facts(&self) -> Vec<String> {
        let judgement = &self.judgement;
        let mut facts = vec![
            self.file.clone(),
            format!("model {}", judgement.model),
            format!("expected {}", self.expected.join(", ")),
            count(judgement.transactions as u64, "transaction"),
            count(judgement.keys as u64, "key"),
        ];
        if judgement.ordered_by_time {
            facts.push("sorted by time".into());
        }
        facts.push(time(self.duration_us));
        facts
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

impl Checked for WithDamage<'_, TransactionsReport> {
    fn json(&self) -> String {
        pretty_json(self.report)
    }

    fn document(&self, _: Verbosity) -> Document {
        let report = self.report;
        let (mut summary, mut body) = (Blocks::default(), Blocks::default());
        summary.texts(0, self.summary());
        for found in &report.judgement.anomalies {
            body.section(
                &headline(found),
                if found.forbidden {
                    Tone::Bad
                } else {
                    Tone::Plain
                },
            );
            body.drawing(0, cycle_svg(&found.example), |_| Vec::new());
            body.texts(1, explain_example(&found.example, &file_location));
        }
        Document {
            headline: Headline {
                verdict: match report.verdict {
                    Verdict::Valid => result::Verdict::Pass,
                    Verdict::Invalid => result::Verdict::Violated,
                    Verdict::Unknown => result::Verdict::Inconclusive,
                },
                label: report.verdict_label(),
                facts: report.facts(),
                expendable: Vec::new(),
            },
            summary,
            body,
            pointers: Blocks::default(),
            command: report.command.clone(),
        }
    }

    fn case(&self) -> (&str, &str, u64) {
        (
            self.report.judgement.model,
            "isolation",
            self.report.duration_us,
        )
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
