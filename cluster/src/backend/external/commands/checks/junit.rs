//! Reads the JUnit XML that an attempt of a check has written.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use paxosctl_text::message;
use roxmltree::{Document, Node, ParsingOptions};

use super::snapshot::{Listing, Version};
use crate::backend::common::output_capture::without_escapes;
use crate::redact;

const MAX_FILE_BYTES: u64 = 64 << 20;
/// A file whose modification time precedes the attempt by this much is the copy of an old report.
const STALE_AGE: Duration = Duration::from_secs(60);
/// The failed tests, and the unreadable files, that are named.
const MAX_NAMES: usize = 20;
/// The ways in which test runners write the escape character of a colour code.
const ESCAPES: [&str; 4] = ["&#27;", "&#x1b;", "&#x1B;", "#x1B"];

/// The sum of the JUnit files of one attempt.
#[derive(Debug, Default)]
pub(in super::super) struct Report {
    /// Each is a test's name, followed by its message.
    pub failed_tests: Vec<String>,
    /// Each is an XML file's name, followed by the error.
    pub unreadable: Vec<String>,
    has_suite: bool,
    has_passed_test: bool,
    /// The tests of the current file, and of the earlier files, each with whether it passed.
    results: BTreeSet<(String, bool)>,
    earlier_results: BTreeSet<(String, bool)>,
    /// Whether a test passed in one file and failed in another, as after a rerun, or in a suite that ran against each replica.
    has_contradiction: bool,
    /// Whether an unreadable file has the tag of a failed test.
    has_unreadable_failure: bool,
}

impl Report {
    /// Reads the XML files that were written between two listings.
    pub(super) fn read(after: &Listing, before: &Listing) -> Report {
        let mut report = Report::default();
        for (path, version) in after.difference(before) {
            let Version::File {
                length, modified, ..
            } = *version
            else {
                continue;
            };
            let is_stale = before.taken_at > modified.checked_add(STALE_AGE);
            if is_stale || path.extension().is_none_or(|extension| extension != "xml") {
                continue;
            }
            let added = match length {
                0..=MAX_FILE_BYTES => fs::read(path)
                    .map_err(|error| error.to_string())
                    .and_then(|bytes| report.add(&String::from_utf8_lossy(&bytes))),
                _ => Err(format!("it exceeds {} MiB", MAX_FILE_BYTES >> 20)),
            };
            if let Err(error) = added {
                let name = path.file_name().unwrap_or_default().display();
                report
                    .unreadable
                    .push(one_line(&format!("{name}: {error}")));
            }
        }
        report.failed_tests.truncate(MAX_NAMES);
        report.unreadable.truncate(MAX_NAMES);
        report
    }

    /// Why the report is no evidence of a success, and whether it shows a failure.
    pub fn objection(&self) -> Option<(&'static str, bool)> {
        if self.has_contradiction {
            Some((
                "a test that failed in one report and passed in another (let a rerun overwrite its report, or exit with an error)",
                false,
            ))
        } else if !self.failed_tests.is_empty() {
            Some(("a failed test in its report", true))
        } else if self.has_unreadable_failure {
            Some(("an unreadable report that mentions a failure", false))
        } else {
            (self.has_suite && !self.has_passed_test)
                .then_some(("a report in which no test ran", false))
        }
    }

    fn add(&mut self, xml: &str) -> Result<(), String> {
        let xml = without_control_characters(xml);
        let options = ParsingOptions {
            allow_dtd: true,
            ..ParsingOptions::default()
        };
        let document = Document::parse_with_options(&xml, options).map_err(|error| {
            self.has_unreadable_failure |=
                xml.contains("<testcase") && (xml.contains("<failure") || xml.contains("<error"));
            error.to_string()
        })?;
        for node in document.descendants() {
            match node.tag_name().name() {
                "testcase" => self.add_case(node),
                "testsuite" | "testsuites" => self.add_suite(node),
                _ => {}
            }
        }
        self.earlier_results.append(&mut self.results);
        Ok(())
    }

    /// A suite that lists no tests counts as one test, with the result that its totals give.
    fn add_suite(&mut self, suite: Node) {
        self.has_suite = true;
        if suite
            .descendants()
            .any(|node| node.has_tag_name("testcase"))
        {
            return;
        }
        let total = |name: &str| {
            suite
                .attribute(name)
                .and_then(|text| text.parse::<u64>().ok())
                .unwrap_or(0)
        };
        if total("failures") > 0 || total("errors") > 0 {
            self.failed_tests
                .push(one_line(suite.attribute("name").unwrap_or("unnamed suite")));
        }
        self.has_passed_test |= total("tests") > total("skipped");
    }

    fn add_case(&mut self, case: Node) {
        let child = |tag: &str| case.children().find(|child| child.has_tag_name(tag));
        // A test that is marked as unfinished may have both a `skipped` and a `failure`.
        if child("skipped").is_some()
            || matches!(case.attribute("status"), Some("notrun" | "disabled"))
        {
            return;
        }
        let failure = child("failure").or_else(|| child("error"));
        let suite = case.parent().and_then(|suite| suite.attribute("name"));
        let id = format!(
            "{:?}",
            [
                suite,
                case.attribute("file"),
                case.attribute("classname"),
                case.attribute("name")
            ]
        );
        self.has_contradiction |= self
            .earlier_results
            .contains(&(id.clone(), failure.is_some()));
        self.results.insert((id, failure.is_none()));
        let Some(failure) = failure else {
            self.has_passed_test = true;
            return;
        };
        let summary = failure.attribute("message").unwrap_or_default().trim();
        let details = failure.text().unwrap_or_default().trim();
        // Details that repeat the message add only a stack trace. Other runners have the cause only there.
        let is_repeated = summary
            .lines()
            .next()
            .is_some_and(|line| details.contains(line));
        let name = case.attribute("name").unwrap_or("unnamed test");
        let mut parts = vec![name, summary, if is_repeated { "" } else { details }];
        parts.retain(|part| !part.is_empty());
        self.failed_tests.push(one_line(&parts.join(": ")));
    }
}

/// Removes colour codes and other control characters, which XML forbids but several runners copy from a message.
fn without_control_characters(xml: &str) -> String {
    let xml = ESCAPES
        .iter()
        .fold(xml.to_owned(), |xml, escape| xml.replace(escape, "\x1b"));
    let mut xml = String::from_utf8_lossy(&without_escapes(xml.as_bytes())).into_owned();
    xml.retain(|ch| !ch.is_control() || matches!(ch, '\t' | '\n' | '\r'));
    xml
}

fn one_line(text: &str) -> String {
    message(&Vec::from_iter(redact::mask(text).split_whitespace()).join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(xml: &str) -> Report {
        let mut report = Report::default();
        let added = report.add(xml);
        report.unreadable.extend(added.err());
        report
    }

    fn with_cases(cases: &str) -> Report {
        read(&format!(
            "<testsuites><testsuite>{cases}</testsuite></testsuites>"
        ))
    }

    #[test]
    fn a_failed_test_has_its_message() {
        for (result, expected) in [
            ("<failure/>", "sum"),
            (
                "<failure message='3 != 4'>Error: 3 != 4\n at sum.js:2</failure>",
                "sum: 3 != 4",
            ),
            (
                "<failure message='Failed'><![CDATA[got 3,\n  want 4]]></failure>",
                "sum: Failed: got 3, want 4",
            ),
            (
                "<error>\x1b[31mno table\x1b[0m\x07</error>",
                "sum: no table",
            ),
            (
                "<error message='&#27;[1mno table&#x1B;[0m'/>",
                "sum: no table",
            ),
        ] {
            let report = with_cases(&format!("<testcase name='sum'>{result}</testcase>"));
            assert_eq!(report.failed_tests, [expected]);
        }
        assert_eq!(
            read("<testsuite name='all' tests='2' failures='1'/>").failed_tests,
            ["all"]
        );
    }

    #[test]
    fn a_test_that_fails_in_one_file_and_passes_in_another_decides_nothing() {
        let mut report = with_cases("<testcase name='a'><failure/></testcase><testcase name='a'/>");
        assert!(matches!(report.objection(), Some((_, true))));
        assert_eq!(
            report.add("<testsuite><testcase name='a'/></testsuite>"),
            Ok(())
        );
        assert!(matches!(report.objection(), Some((_, false))));
    }

    #[test]
    fn a_success_needs_a_test_that_passed() {
        let skipped = "<testcase name='a'><skipped type='todo'/><failure/></testcase>";
        assert!(with_cases(skipped).objection().is_some());
        assert!(with_cases("").objection().is_some());
        assert!(
            read("<testsuite><testcase name='a'><failure mess")
                .objection()
                .is_some()
        );
        for report in [
            with_cases(&format!("{skipped}<testcase name='b'/>")),
            read("<testsuite tests='2' failures='0'/>"),
            read("<orders><error/></orders>"),
            read("<orders"),
        ] {
            assert_eq!((report.objection(), report.failed_tests.len()), (None, 0));
        }
    }
}
