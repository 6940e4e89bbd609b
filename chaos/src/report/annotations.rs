//! Emits failed checks as GitHub Actions workflow commands, which annotate the plan's lines.

use std::collections::BTreeMap;

use paxosctl_judge::OrderBy;

use super::text::{count, sanitize, truncate};
use crate::check::spec::{CheckSpec, Timing};
use crate::plan::Plan;
use crate::saved::result::{CheckId, CheckResult, Outcome, RunResult};

/// GitHub's limit on annotations of one kind per step.
const MAX_ANNOTATIONS: usize = 10;

/// Limits of one annotation: lines of the message, characters per line, and seeds of further runs.
const MAX_LINES: usize = 10;
const MAX_LINE_CHARS: usize = 500;
const MAX_SEEDS: usize = 10;

/// The severity of an annotation that is no error.
const WARNING: u8 = 3;

/// An annotation on a plan's line for a check that failed in one or more runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Annotation {
    /// Sort key: the severity, then the index among the annotations of its run.
    rank: (u8, usize),
    file: String,
    line: usize,
    title: String,
    message: String,
    /// The command that reproduces the run.
    command: String,
    /// Seeds of the runs with this failure.
    seeds: Vec<u64>,
}

impl Annotation {
    /// Creates an annotation on a line of a file other than a plan.
    pub(super) fn at_line(
        file: &str,
        line: usize,
        title: &str,
        message: &str,
        command: &str,
    ) -> Self {
        Annotation {
            rank: (0, 0),
            file: file.to_owned(),
            line,
            title: title.to_owned(),
            message: message.to_owned(),
            command: command.to_owned(),
            seeds: Vec::new(),
        }
    }
}

impl RunResult {
    /// One annotation per failed or inconclusive check, or one for the whole run if no check is to blame. A run
    /// that passed has at most a warning. `file` is the plan's path in the repository.
    pub fn annotations(&self, plan: &Plan, file: &str) -> Vec<Annotation> {
        let mark = |rank, line, label: &str, message: &str| Annotation {
            rank,
            file: file.to_owned(),
            line,
            title: format!("{}: {label}", self.plan),
            message: message.to_owned(),
            command: self.command.clone(),
            seeds: vec![self.seed],
        };
        if self.passed() {
            let warning = self.shortfall_warning();
            return Vec::from_iter(
                warning.map(|text| mark((WARNING, 0), 1, "too few runs", &text)),
            );
        }
        let violated = self.damages().into_iter().map(|(check, _)| (0, check));
        let violated = violated.filter(|(_, check)| !self.accepts_violation(&check.property));
        let checks = self.checks.iter();
        let inconclusive = checks.filter(|check| check.outcome == Outcome::Inconclusive);
        let failed = violated.chain(inconclusive.map(|check| (2, check)));
        let mut marks: Vec<Annotation> = failed
            .enumerate()
            .map(|(index, (kind, check))| {
                let message = match check.violations.first() {
                    Some(violation) => {
                        let damage = self.brief_damage(&check.property);
                        format!("{damage}example: {}", violation.message)
                    }
                    None => check.evidence.clone(),
                };
                let line = plan_line(check, self, plan);
                mark((kind, index), line, &check.property, &message)
            })
            .collect();
        if marks.is_empty() {
            let reasons = self.reason_texts().join("\n");
            marks.push(mark((1, 0), 1, self.verdict_label(), &reasons));
        }
        marks
    }
}

/// Returns the `::error` and `::warning` lines for all runs of a step, with violations first and duplicates merged, and the number
/// omitted because of GitHub's limit.
pub fn workflow_commands(marks: impl IntoIterator<Item = Annotation>) -> (Vec<String>, usize) {
    let mut distinct: Vec<Annotation> = Vec::new();
    for mark in marks {
        let known = distinct.iter_mut().find(|known| {
            (&known.file, known.line, &known.title) == (&mark.file, mark.line, &mark.title)
        });
        match known {
            Some(known) => {
                known.rank = known.rank.min(mark.rank);
                known.seeds.extend(mark.seeds);
            }
            None => distinct.push(mark),
        }
    }
    distinct.order_by(|mark| mark.rank);
    let omitted = distinct.len().saturating_sub(MAX_ANNOTATIONS);
    distinct.truncate(MAX_ANNOTATIONS);
    (distinct.iter().map(workflow_command).collect(), omitted)
}

/// The plan line that a check refers to: the fault that had no effect, or the expectation.
fn plan_line(check: &CheckResult, result: &RunResult, plan: &Plan) -> usize {
    if check.id() == CheckId::FaultsBit {
        let mut is_effective = BTreeMap::new();
        for row in &result.faults {
            *is_effective.entry(&row.fault).or_insert(true) &= row.bit;
        }
        let culprit = plan
            .faults
            .iter()
            .find(|fault| is_effective.get(&fault.id) != Some(&true));
        return culprit.map_or(1, |fault| fault.line);
    }
    let first = check.violations.first();
    let cited = first.map_or(check.plan_line, |violation| violation.plan_line);
    let line = cited.or_else(|| expectation_line(&plan.source, &check.property));
    line.unwrap_or(1)
}

/// The line below `expect:` that has the property's key. `None` for safety properties, which need no expectation.
fn expectation_line(source: &str, property: &str) -> Option<usize> {
    let key = match CheckSpec::named(property).timing {
        Timing::Recovery => "recovered_within".to_owned(),
        Timing::Readiness | Timing::Digests => "converged_within".to_owned(),
        _ => property.replace('-', "_"),
    };
    let lines = source.lines().enumerate();
    let mut below = lines.skip_while(|(_, line)| !line.starts_with("expect:"));
    let found = below.find(|(_, line)| {
        let code = line.split(" #").next().unwrap_or_default();
        let code = code.strip_prefix("expect:").unwrap_or(code);
        code.split(['{', ',', ' '])
            .filter_map(|token| token.strip_suffix(':'))
            .any(|token| key == token || key.starts_with(&format!("{token}_")))
    });
    found.map(|(index, _)| index + 1)
}

/// <https://docs.github.com/actions/reference/workflow-commands-for-github-actions>
fn workflow_command(mark: &Annotation) -> String {
    let property = |text: &str| {
        escape_data(&sanitize(text))
            .replace(':', "%3A")
            .replace(',', "%2C")
    };
    let lines = mark.message.lines().take(MAX_LINES);
    let mut message: Vec<String> = lines.map(|line| truncate(line, MAX_LINE_CHARS)).collect();
    message.push(sanitize(&format!("run again: {}", mark.command)));
    if let [_, others @ ..] = &mark.seeds[..]
        && !others.is_empty()
    {
        let seeds: Vec<String> = others.iter().take(MAX_SEEDS).map(u64::to_string).collect();
        let more = if others.len() > MAX_SEEDS {
            ", …"
        } else {
            ""
        };
        let runs = count(others.len() as u64, "more run");
        message.push(format!(
            "the same in {runs}: seed {}{more}",
            seeds.join(", ")
        ));
    }
    format!(
        "::{} file={},line={},title={}::{}",
        if mark.rank.0 == WARNING {
            "warning"
        } else {
            "error"
        },
        property(&mark.file),
        mark.line,
        property(&mark.title),
        escape_data(&message.join("\n"))
    )
}

fn escape_data(text: &str) -> String {
    text.replace('%', "%25")
        .replace('\r', "%0D")
        .replace('\n', "%0A")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_in_a_text_ends_the_command_or_begins_another() {
        let mark = Annotation {
            rank: (0, 0),
            file: "plans/a,b:c.yaml".into(),
            line: 3,
            title: "100%\n::error::x: y".into(),
            message: "50%\r\n::error::no, really".into(),
            command: "run %0A".into(),
            seeds: vec![7],
        };
        assert_eq!(
            workflow_command(&mark),
            "::error file=plans/a%2Cb%3Ac.yaml,line=3,title=100%25\\n%3A%3Aerror%3A%3Ax%3A y::50%25%0A\
             ::error::no, really%0Arun again: run %250A"
        );
    }

    #[test]
    fn the_line_of_an_expectation_is_found_however_it_is_written() {
        let block =
            "name: x\n# expect: acked: nothing\nexpect:\n  unavailable: {max: 3s}\n  acked: 100%\n";
        assert_eq!(expectation_line(block, "acked"), Some(5));
        assert_eq!(expectation_line(block, "unavailable"), Some(4));
        assert_eq!(expectation_line(block, "agreement"), None);
        let flow = "expect: {acked: 100%, ack_latency: {p95: 1s}}";
        assert_eq!(expectation_line(flow, "ack-latency-p95"), Some(1));
    }
}
