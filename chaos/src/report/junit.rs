//! Results as JUnit XML, which every CI system shows: a suite for each run, a case for each check.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::ascii_timeline::render_timeline;
use super::notes::{changed_timing, remedies};
use super::phrases;
use super::text::{count, sanitize};
use crate::saved::result::{
    CheckResult, Outcome, Reason, RunResult, Verdict, Violation, check_title, mode_name,
};

/// Width of ASCII timelines, in columns.
const WIDTH: usize = 120;

impl RunResult {
    /// Renders one `<testsuites>` with a `<testsuite>` for each titled run. A violation is a `<failure>` whose message is
    /// the check's damage, an inconclusive check an `<error type="inconclusive">`, a run that could not start an
    /// `<error type="could-not-run">`, and a check with nothing to compare is `<skipped>`.
    ///
    /// No two cases have the same `classname` and `name`, because GitLab keeps only the first of such duplicates. It
    /// also matches cases across reports by these, so neither contains the seed, which changes from day to day; the
    /// seed is a property.
    ///
    /// Checks take no time of the run, so only suites have a time.
    pub fn junit_of<'a>(runs: impl IntoIterator<Item = (&'a str, &'a RunResult)>) -> String {
        let mut taken = BTreeSet::new();
        let suites = runs
            .into_iter()
            .map(|(title, result)| suite(result, &class_name(title, result, &mut taken)));
        document(&suites.collect::<Vec<Suite>>())
    }
}

/// Renders one `<testsuites>` document.
pub fn document(suites: &[Suite]) -> String {
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites");
    CaseCounts::sum(suites.iter().map(|suite| suite.counts)).write(&mut xml, "paxosctl");
    for suite in suites {
        suite.write(&mut xml);
    }
    xml.push_str("</testsuites>\n");
    xml
}

#[derive(Clone, Copy, Default)]
struct CaseCounts {
    tests: u64,
    failures: u64,
    errors: u64,
    skipped: u64,
    duration_us: u64,
}

impl CaseCounts {
    fn sum(tallies: impl Iterator<Item = CaseCounts>) -> CaseCounts {
        tallies.fold(CaseCounts::default(), |sum, one| CaseCounts {
            tests: sum.tests + one.tests,
            failures: sum.failures + one.failures,
            errors: sum.errors + one.errors,
            skipped: sum.skipped + one.skipped,
            duration_us: sum.duration_us + one.duration_us,
        })
    }

    /// Writes the attributes and the end of an opened tag.
    fn write(self, xml: &mut String, name: &str) {
        attribute(xml, "name", name);
        attribute(xml, "tests", &self.tests.to_string());
        attribute(xml, "failures", &self.failures.to_string());
        attribute(xml, "errors", &self.errors.to_string());
        attribute(xml, "skipped", &self.skipped.to_string());
        attribute(xml, "time", &seconds(self.duration_us));
        xml.push_str(">\n");
    }
}

/// Builder of a `<testsuite>`. Each case is opened, and then closed with its result.
pub struct Suite {
    name: String,
    counts: CaseCounts,
    properties: Vec<(&'static str, String)>,
    cases: String,
}

impl Suite {
    pub fn new(name: &str, duration_us: u64, properties: Vec<(&'static str, String)>) -> Suite {
        Suite {
            name: name.to_owned(),
            counts: CaseCounts {
                duration_us,
                ..CaseCounts::default()
            },
            properties,
            cases: String::new(),
        }
    }

    pub fn open_case(&mut self, class: &str, name: &str, time: &str) {
        self.counts.tests += 1;
        self.cases.push_str("    <testcase");
        attribute(&mut self.cases, "classname", class);
        attribute(&mut self.cases, "name", name);
        attribute(&mut self.cases, "time", time);
    }

    pub fn passed(&mut self, text: &str) {
        self.end_case("system-out", &[], text);
    }

    pub fn violated(&mut self, text: &str) {
        self.counts.failures += 1;
        let message = text.lines().next().unwrap_or_default();
        self.end_case(
            "failure",
            &[("type", "violated"), ("message", message)],
            text,
        );
    }

    pub fn error(&mut self, kind: &str, message: &str, text: &str) {
        self.counts.errors += 1;
        self.end_case("error", &[("type", kind), ("message", message)], text);
    }

    fn skipped(&mut self, message: &str) {
        self.counts.skipped += 1;
        self.cases.push_str(">\n      <skipped");
        attribute(&mut self.cases, "message", message);
        self.cases.push_str("/>\n    </testcase>\n");
    }

    fn end_case(&mut self, element: &str, attributes: &[(&str, &str)], text: &str) {
        let xml = &mut self.cases;
        let _ = write!(xml, ">\n      <{element}");
        for (name, value) in attributes {
            attribute(xml, name, value);
        }
        xml.push('>');
        escape(xml, text);
        let _ = write!(xml, "</{element}>\n    </testcase>\n");
    }

    fn write(&self, xml: &mut String) {
        xml.push_str("  <testsuite");
        self.counts.write(xml, &self.name);
        xml.push_str("    <properties>\n");
        for (name, value) in &self.properties {
            xml.push_str("      <property");
            attribute(xml, "name", name);
            attribute(xml, "value", value);
            xml.push_str("/>\n");
        }
        xml.push_str("    </properties>\n");
        xml.push_str(&self.cases);
        xml.push_str("  </testsuite>\n");
    }
}

/// A unique class name such as `small run 2 (simulation)`, numbered if it is taken. Adds no dots, which readers take
/// for package separators.
fn class_name(title: &str, result: &RunResult, taken: &mut BTreeSet<String>) -> String {
    let title = sanitize(title);
    let world = mode_name(result.world);
    let others = (2..).map(|number| format!("{title} again {number} ({world})"));
    let mut names = std::iter::once(format!("{title} ({world})")).chain(others);
    names
        .find(|name| taken.insert(name.clone()))
        .expect("there is always a next number")
}

fn suite(result: &RunResult, class: &str) -> Suite {
    let mut properties = vec![
        ("seed", result.seed.to_string()),
        ("world", mode_name(result.world).to_owned()),
        ("verdict", result.verdict_label().to_owned()),
        ("command", result.command.clone()),
    ];
    properties.extend(result.run_dir.clone().map(|dir| ("run_dir", dir)));
    properties.extend(
        result
            .replaced_runs
            .iter()
            .map(|run| ("replaced_run", run.clone())),
    );
    properties.extend(
        result
            .panics
            .iter()
            .map(|panic| ("panic", panic.to_string())),
    );
    properties.extend(
        result
            .shortfall_warning()
            .map(|warning| ("shortfall", warning)),
    );
    let mut suite = Suite::new(&result.plan, result.duration_us, properties);
    // The seed appears here, not in the names of cases.
    let notes = changed_timing(result)
        .into_iter()
        .chain(result.shortfall_warning());
    let note = String::from_iter(notes.map(|note| note + "\n"));
    let footer = format!("{note}run again: {}", result.command);
    // A failure of the whole run belongs to no check, and must not look like a pass.
    let inconclusive_unless = |outcome: Outcome| {
        result
            .checks
            .iter()
            .all(|check| check.outcome != outcome)
            .then_some("inconclusive")
    };
    let run_error = match result.verdict {
        Verdict::CouldNotRun => Some("could-not-run"),
        Verdict::Interrupted => Some("interrupted"),
        Verdict::Inconclusive => inconclusive_unless(Outcome::Inconclusive),
        Verdict::Violated | Verdict::Pass => None,
    };
    if let Some(kind) = run_error {
        let message = result.first_reason();
        let text = format!("{}\n{footer}", result.reason_texts().join("\n"));
        suite.open_case(class, "run", "0");
        suite.error(kind, &message, &text);
    }
    // No check fails for an expected violation that did not occur.
    let is_missing = |reason: &Reason| matches!(reason, Reason::MissingViolation { .. });
    if result.verdict == Verdict::Violated && result.reasons.iter().any(is_missing) {
        suite.open_case(class, "run", "0");
        suite.violated(&format!("{}\n{footer}", result.reason_texts().join("\n")));
    }
    let mut remedies = remedies(result);
    for check in &result.checks {
        suite.open_case(class, &check.property, "0");
        let title = check_title(&check.property).unwrap_or(&check.property);
        match check.outcome {
            Outcome::Holds => suite.passed(&format!("{title}: {}\n{footer}", check.evidence)),
            Outcome::Violated if result.accepts_violation(&check.property) => {
                let text = failure(result, check, &footer);
                suite.passed(&format!("violated, as the plan expects: {text}"));
            }
            Outcome::Violated => suite.violated(&failure(result, check, &footer)),
            Outcome::Inconclusive if result.expected => suite.skipped(&check.evidence),
            Outcome::Inconclusive => {
                let mut text = format!("{}\n", check.evidence);
                if let Some(withdrawn) = &check.withdrawn {
                    text += &examples(
                        "withdrawn violation",
                        &withdrawn.violations,
                        withdrawn.more_violations,
                    );
                }
                text.extend(result.overload().map(|cause| format!("{cause}\n")));
                if let Some(code) = check.reason().and_then(|code| remedies.take(&code)) {
                    let _ = writeln!(text, "{}", code.remedy_line());
                }
                suite.error("inconclusive", &check.evidence, &(text + &footer));
            }
            Outcome::NotJudged => suite.skipped(&check.evidence),
        }
    }
    suite
}

/// Explains a check's damage and all retained violations, followed by the command that reproduces them. The first line
/// becomes the failure's message, so it has the faults too.
fn failure(result: &RunResult, check: &CheckResult, footer: &str) -> String {
    let examples = examples("example", &check.violations, check.more_violations);
    result.brief_damage(&check.property) + &examples + footer
}

/// Explains each violation after a `label`, and counts the `unlisted` violations.
fn examples(label: &str, violations: &[Violation], unlisted: u64) -> String {
    let mut text = String::new();
    for violation in violations {
        let _ = writeln!(text, "{label}: {}", violation.message);
        for line in phrases::explain_violation(violation) {
            let _ = writeln!(text, "  {line}");
        }
        for line in render_timeline(violation, WIDTH) {
            let _ = writeln!(text, "  {line}");
        }
    }
    if unlisted > 0 {
        let more = count(unlisted, "more violation");
        let _ = writeln!(text, "{more} of this kind");
    }
    text
}

pub(super) fn seconds(us: u64) -> String {
    format!("{:.3}", us as f64 / 1e6)
}

fn attribute(xml: &mut String, name: &str, value: &str) {
    let _ = write!(xml, " {name}=\"");
    escape(xml, value);
    xml.push('"');
}

/// Escapes text and attributes. Characters that XML 1.0 cannot hold even when escaped become U+FFFD; line breaks and
/// tabs are escaped so that attributes preserve them.
fn escape(xml: &mut String, text: &str) {
    for c in text.chars() {
        match c {
            '&' => xml.push_str("&amp;"),
            '<' => xml.push_str("&lt;"),
            '>' => xml.push_str("&gt;"),
            '"' => xml.push_str("&quot;"),
            '\'' => xml.push_str("&apos;"),
            '\n' => xml.push_str("&#10;"),
            '\t' => xml.push_str("&#9;"),
            '\r' => xml.push_str("&#13;"),
            '\0'..'\u{20}' | '\u{fffe}' | '\u{ffff}' => xml.push('\u{fffd}'),
            _ => xml.push(c),
        }
    }
}
