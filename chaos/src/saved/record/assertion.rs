//! Assertions of Antithesis's SDKs: the lines that an SDK writes, and their record in the history.
//!
//! The format is that of <https://antithesis.com/docs/using_antithesis/sdk/fallback/>. A process writes a declaration of
//! each assertion that it knows in advance, and its first true and first false result.

use paxosctl_text::{sanitize, truncate};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::{AssertionKind, AssertionStatus, lenient_json};

/// The Go SDK reports this as false in every program that is built without cgo. It concerns Antithesis's own
/// instrumentation, not the system.
const CGO_ADVICE: &str = "Go application under test compiled with CGO enabled";

/// Bound on the records that are looked for in a malformed line.
const MAX_RECORDS_PER_LINE: usize = 16;

/// Characters kept of an assertion's details.
const MAX_DETAILS: usize = 2000;

/// Characters kept of an assertion's id and location.
const MAX_NAME: usize = 500;

/// A declaration or an evaluation of one assertion by one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssertionRecord {
    pub node: String,
    pub kind: AssertionKind,
    pub id: String,
    /// The result of the evaluation; `None` for a declaration.
    pub condition: Option<bool>,
    /// `file:line`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// The details of a violation, as JSON text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<String>,
}

impl AssertionRecord {
    /// Parses a line of an SDK's output. `None` for other lines, such as events and guidance.
    fn parse(node: &str, line: &[u8]) -> Option<AssertionRecord> {
        let line = String::from_utf8_lossy(line);
        if let Ok(line) = serde_json::from_slice(line.as_bytes()) {
            return AssertionRecord::from_json(node, &line);
        }
        // Details are arbitrary values, and concurrent writers may share a line. Neither must hide a violation.
        let starts = line.rmatch_indices(r#"{"antithesis_assert""#);
        let objects = starts.take(MAX_RECORDS_PER_LINE);
        let objects = objects.filter_map(|(at, _)| lenient_json::parse_object(&line[at..]));
        let records = objects.filter_map(|object| AssertionRecord::from_json(node, &object));
        records.max_by_key(|record| record.status() == AssertionStatus::Violated)
    }

    /// Whether a line is an assertion that [`read_assertion`] should have understood.
    pub fn is_expected_in(line: &[u8]) -> bool {
        let line = String::from_utf8_lossy(line);
        line.contains(r#"{"antithesis_assert""#) && !line.contains(CGO_ADVICE)
    }

    fn from_json(node: &str, line: &Json) -> Option<AssertionRecord> {
        let fields = line.get("antithesis_assert")?;
        let text = |json: &Json| json.as_str().filter(|it| !it.is_empty()).map(str::to_owned);
        let location = text(&fields["location"]["file"]).map(|file| {
            match fields["location"]["begin_line"].as_u64() {
                Some(line @ 1..) => format!("{file}:{line}"),
                _ => file,
            }
        });
        let mut record = AssertionRecord {
            node: node.to_owned(),
            kind: kind_of(fields)?,
            id: text(&fields["id"])
                .or_else(|| text(&fields["message"]))
                .unwrap_or_default(),
            condition: match fields["hit"].as_bool()? {
                true => Some(fields["condition"].as_bool()?),
                false => None,
            },
            location,
            details: None,
        };
        let details = &fields["details"];
        let is_empty = details.is_null() || details.as_object().is_some_and(|map| map.is_empty());
        if record.status() == AssertionStatus::Violated && !is_empty {
            record.details = Some(details.to_string());
        }
        (record.id != CGO_ADVICE).then_some(record)
    }

    /// Whether the assertion was evaluated, and holds.
    pub fn is_satisfied(&self) -> bool {
        self.condition.is_some() && self.status() == AssertionStatus::Holds
    }

    /// The assertion's status according to this record alone.
    pub fn status(&self) -> AssertionStatus {
        self.kind.status(self.condition)
    }

    /// `Always "one leader per term" was false on s2 (raft.go:41): {"term":3}`
    pub fn describe_violation(&self) -> String {
        let outcome = match self.kind {
            AssertionKind::Unreachable => "was reached",
            _ => "was false",
        };
        let mut text = format!("{} \"{}\" {outcome} on {}", self.kind, self.id, self.node);
        if let Some(location) = &self.location {
            text += &format!(" ({location})");
        }
        if let Some(details) = &self.details {
            text += &format!(": {details}");
        }
        sanitize(&text)
    }
}

/// Parses a line for the history: applies `mask` to the node's texts, and then makes each one short line.
pub fn read_assertion(
    node: &str,
    line: &[u8],
    mask: &dyn Fn(&str) -> String,
) -> Option<AssertionRecord> {
    let mut record = AssertionRecord::parse(node, line)?;
    let id = mask(&record.id);
    record.id = truncate(&id, MAX_NAME);
    if id.chars().nth(MAX_NAME).is_some() {
        // Ids that differ only after the cut stay different.
        record.id += &format!(" {:08x}", crc32c::crc32c(id.as_bytes()));
    }
    record.location = record.location.map(|it| truncate(&mask(&it), MAX_NAME));
    record.details = record.details.map(|it| truncate(&mask(&it), MAX_DETAILS));
    Some(record)
}

/// A node wrote assertions that could not be read, and any of them may be a violation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadAssertions {
    pub(crate) node: String,
    pub(crate) reason: String,
}

impl UnreadAssertions {
    pub fn new(node: String, reason: String) -> UnreadAssertions {
        UnreadAssertions { node, reason }
    }
}

/// `assert_type` and `must_hit` define an assertion. `display_type` is free text, which raw assertions may set at will.
fn kind_of(fields: &Json) -> Option<AssertionKind> {
    Some(
        match (fields["assert_type"].as_str(), fields["must_hit"].as_bool()) {
            (Some("always"), Some(true)) => AssertionKind::Always,
            (Some("always"), Some(false)) => AssertionKind::AlwaysOrUnreachable,
            (Some("sometimes"), _) => AssertionKind::Sometimes,
            (Some("reachability"), Some(true)) => AssertionKind::Reachable,
            (Some("reachability"), Some(false)) => AssertionKind::Unreachable,
            _ => return AssertionKind::deserialize(&fields["display_type"]).ok(),
        },
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(fields: &Json) -> Option<AssertionRecord> {
        let line = json!({ "antithesis_assert": fields }).to_string();
        read_assertion("s1", line.as_bytes(), &str::to_owned)
    }

    #[test]
    fn details_that_are_not_strict_json_do_not_hide_a_violation() {
        let line = |condition: bool, details: &str| {
            format!(
                r#"{{"antithesis_assert": {{"details": {details}, "id": "x", "display_type": "Always", "hit": true, "condition": {condition}}}}}"#
            )
        };
        let status = |line: &str| {
            read_assertion("s1", line.as_bytes(), &str::to_owned).map(|record| record.status())
        };
        let deep = "[".repeat(200) + &"]".repeat(200);
        for details in [r#""\\ud \" \udcff""#, "[NaN, -Infinity, 1e999]", &deep] {
            let violation = line(false, details);
            assert_eq!(status(&violation), Some(AssertionStatus::Violated));
            assert_eq!(status(&line(true, details)), Some(AssertionStatus::Holds));
            assert_eq!(status(&violation[..violation.len() - 1]), None);
        }
        let shared = line(false, "1") + &line(true, "1");
        assert_eq!(status(&shared), Some(AssertionStatus::Violated));
    }

    #[test]
    fn texts_are_masked_before_they_become_short_lines() {
        let [first, second] = ["a", "b"].map(|end| {
            let text = format!("\n{}hunter2{}{end}", "x".repeat(MAX_NAME - 6), "x".repeat(9000));
            let fields = json!({"id": text, "location": {"file": text}, "details": text, "display_type": "Always", "hit": true, "condition": false});
            let line = json!({ "antithesis_assert": fields }).to_string();
read_assertion("s1", line.as_bytes(), &|it| it.replace("hunter2", "*******")).expect("a record")
        });
        assert_ne!(first.id, second.id);
        for text in [Some(first.id), first.location, first.details] {
            let text = text.expect("a text");
            assert!(
                text.len() < MAX_DETAILS + 9 && !text.contains(['\n', 'h']),
                "{text}"
            );
        }
    }

    #[test]
    fn only_invariants_are_violated() {
        use AssertionStatus::*;
        // The status when declared, when false and when true.
        for (assert_type, must_hit, name, statuses) in [
            ("always", true, "Always", [NotReached, Violated, Holds]),
            (
                "always",
                false,
                "AlwaysOrUnreachable",
                [Holds, Violated, Holds],
            ),
            (
                "reachability",
                false,
                "Unreachable",
                [Holds, Violated, Violated],
            ),
            (
                "sometimes",
                true,
                "Sometimes",
                [NotReached, NotReached, Holds],
            ),
            (
                "reachability",
                true,
                "Reachable",
                [NotReached, Holds, Holds],
            ),
        ] {
            let results = [(false, false), (true, false), (true, true)];
            for ((hit, condition), status) in results.into_iter().zip(statuses) {
                let typed = json!({"id": "a", "assert_type": assert_type, "must_hit": must_hit, "hit": hit, "condition": condition});
                let named =
                    json!({"id": "a", "display_type": name, "hit": hit, "condition": condition});
                let record = parse(&typed).expect(name);
                assert_eq!(
                    (record.kind.to_string(), record.status()),
                    (name.into(), status)
                );
                assert_eq!(parse(&named).as_ref(), Some(&record));
                assert_eq!(serde_json::from_value(json!(record)).ok(), Some(record));
            }
        }
    }

    #[test]
    fn build_advice_of_the_go_sdk_is_no_violation() {
        let fields =
            |id| json!({"id": id, "display_type": "Always", "hit": true, "condition": false});
        assert!(parse(&fields("one leader")).is_some());
        assert_eq!(parse(&fields(CGO_ADVICE)), None);
    }

    #[test]
    fn other_lines_are_ignored() {
        for line in [
            "",
            "[1]",
            "{\"antithesis_sdk\":{}}",
            "{\"antithesis_assert\":{\"hit\":tr",
            "{\"antithesis_assert\":7}",
        ] {
            assert_eq!(read_assertion("s1", line.as_bytes(), &str::to_owned), None);
        }
    }
}
