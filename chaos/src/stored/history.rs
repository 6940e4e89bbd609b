//! The stored form of records and effects in a history.
//!
//! A [`Record`] is a `hits` line whose rule is no fault's id, which releases without records read and ignore.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::history::Line;
use crate::record::{ClockGaps, Fact, Fate, OtherPorts, OutsideData, Record};
use crate::under_test::{Effect, LinkHits, NodeChange};

/// Prefixes of the rule, followed by the record as JSON.
const ASSERTION: &str = "assertion: ";
const UNREAD_ASSERTIONS: &str = "unread assertions: ";

/// Prefixes of the rule, followed by the server's name.
const CLOCK_PARTLY_COVERED: &str = "clock, partly covered: ";
const CLOCK_NOT_COVERED: &str = "clock, not covered: ";
const OUTSIDE_DATA: [(Fate, &str); 3] = [
    (Fate::Survived, "outside the disk, survived: "),
    (Fate::Emptied, "outside the disk, emptied: "),
    (Fate::Bypassed, "outside the disk, bypassed: "),
];

/// Prefix of the rule, followed by the fault's id.
pub(crate) const OTHER_PORTS: &str = "other ports: ";

/// The `hits` line that stores a record.
pub fn encode_record(Record { at_us, fact }: Record) -> LinkHits {
    let (rule, generation, links) = match fact {
        Fact::Assertion(assertion) => (with_json(ASSERTION, &assertion), 0, Vec::new()),
        Fact::UnreadAssertions(unread) => (with_json(UNREAD_ASSERTIONS, &unread), 0, Vec::new()),
        Fact::ClockGaps(clock) => {
            let prefix = match clock.misses_server {
                true => CLOCK_NOT_COVERED,
                false => CLOCK_PARTLY_COVERED,
            };
            let gaps = clock.gaps.into_iter().map(|gap| (gap, 1));
            (format!("{prefix}{}", clock.server), 0, gaps.collect())
        }
        Fact::OutsideData(data) => {
            let rule = OUTSIDE_DATA.iter().find(|(fate, _)| *fate == data.fate);
            let (_, prefix) = rule.expect("every fate has a rule");
            let fault_us = data.fault_us.unwrap_or(0);
            (format!("{prefix}{}", data.server), fault_us, data.files)
        }
        Fact::OtherPorts(ports) => {
            let rule = format!("{OTHER_PORTS}{}", ports.fault);
            (rule, ports.generation, ports.packets)
        }
    };
    LinkHits {
        at_us,
        generation,
        rule,
        links,
    }
}

fn with_json(prefix: &str, record: &impl Serialize) -> String {
    let json = serde_json::to_string(record).expect("all keys are strings");
    format!("{prefix}{json}")
}

/// The record that a `hits` line stores; `None` for the hits of a fault.
pub fn decode_record(hits: &LinkHits) -> Option<Record> {
    let after = |prefix| hits.rule.strip_prefix(prefix);
    let fact = if let Some(json) = after(ASSERTION) {
        Fact::Assertion(serde_json::from_slice(json.as_bytes()).ok()?)
    } else if let Some(json) = after(UNREAD_ASSERTIONS) {
        Fact::UnreadAssertions(serde_json::from_slice(json.as_bytes()).ok()?)
    } else if let Some(server) = after(CLOCK_NOT_COVERED).or(after(CLOCK_PARTLY_COVERED)) {
        let gaps = hits.links.iter().map(|(gap, _)| gap.clone());
        let misses_server = after(CLOCK_NOT_COVERED).is_some();
        Fact::ClockGaps(ClockGaps::new(server, gaps.collect(), misses_server))
    } else if let Some(fault) = after(OTHER_PORTS) {
        Fact::OtherPorts(OtherPorts {
            fault: fault.to_owned(),
            generation: hits.generation,
            packets: hits.links.clone(),
        })
    } else {
        let mut rules = OUTSIDE_DATA.into_iter();
        let (fate, server) = rules.find_map(|(fate, prefix)| Some((fate, after(prefix)?)))?;
        let fault_us = Some(hits.generation).filter(|us| *us > 0);
        Fact::OutsideData(OutsideData::new(server, fate, fault_us, hits.links.clone()))
    };
    let at_us = hits.at_us;
    Some(Record { at_us, fact })
}

impl Serialize for Line {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Line::Record(record) => {
                Line::serialize(&Line::Hits(encode_record(record.clone())), serializer)
            }
            line => Line::serialize(line, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Line {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Line, D::Error> {
        Ok(match Line::deserialize(deserializer)? {
            Line::Hits(hits) => decode_record(&hits).map_or(Line::Hits(hits), Line::Record),
            line => line,
        })
    }
}

/// The `changes` of an action's line. Each gap of a clock follows them as a `stepped` change, which reports only print.
pub fn encode_effect(effect: Effect) -> Vec<NodeChange> {
    let Effect {
        mut changes,
        clock_gaps,
    } = effect;
    for clock in clock_gaps {
        changes.extend(clock.gaps.into_iter().map(|printed| NodeChange::Stepped {
            node: clock.server.clone(),
            printed,
        }));
    }
    changes
}

/// An effect in a supervisor's response.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredEffect {
    changes: Vec<NodeChange>,
}

impl From<Effect> for StoredEffect {
    fn from(effect: Effect) -> StoredEffect {
        let changes = encode_effect(effect);
        StoredEffect { changes }
    }
}

impl From<StoredEffect> for Effect {
    fn from(stored: StoredEffect) -> Effect {
        Effect::new(stored.changes)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn hits(rule: &str, generation: u64, links: Value) -> Value {
        json!({"type": "hits", "at_us": 7, "generation": generation, "rule": rule, "links": links})
    }

    #[test]
    fn records_are_read_from_hits_lines_and_written_back_unchanged() {
        let assertion = r#"assertion: {"node":"s1","kind":"Always","id":"a","condition":false}"#;
        let unread = r#"unread assertions: {"node":"s1","reason":"torn"}"#;
        for stored in [
            hits(assertion, 0, json!([])),
            hits(unread, 0, json!([])),
            hits("clock, partly covered: s1", 0, json!([["static", 1]])),
            hits("clock, not covered: s2", 0, json!([["static", 1]])),
            hits("outside the disk, survived: s1", 5, json!([["/x", 9]])),
            hits("outside the disk, bypassed: s1", 0, json!([["/x", 9]])),
            hits("other ports: f1", 2, json!([["80/tcp", 3]])),
        ] {
            let line = Line::read(stored.to_string().as_bytes()).expect("a line");
            assert!(matches!(line, Line::Record(Record { at_us: 7, .. })));
            assert_eq!(json!(line), stored);
        }
    }

    #[test]
    fn the_hits_of_a_fault_are_no_record() {
        let stored = hits("f1", 1, json!([["s1->s2", 3]])).to_string();
        assert!(matches!(Line::read(stored.as_bytes()), Ok(Line::Hits(_))));
    }

    #[test]
    fn clock_gaps_are_stored_as_changes() {
        let effect = Effect {
            changes: Vec::new(),
            clock_gaps: vec![ClockGaps::new("s1", vec!["static".to_owned()], false)],
        };
        let change = json!({"change": "stepped", "node": "s1", "printed": "static"});
        assert_eq!(json!(effect), json!({"changes": [change]}));
    }
}
