//! Upgrades the lines of versions 2 to 5, which encoded newer data in older fields:
//!
//! | data | form before version 6 |
//! |---|---|
//! | a [`Record`] | a `hits` line whose rule is no fault's id |
//! | the ports of a link rule | message types such as `port:2380` |
//! | the mode `deterministic` | `simulation`, in a header that names a system |
//!
//! Chunks of a history are parsed without its header, so the forms are recognized by their content.

use paxosctl_faults::link::PortRange;

use super::Line;
use crate::saved::record::{ClockGaps, Fact, Fate, OtherPorts, OutsideData, Record};
use crate::under_test::{Action, ExecutionMode, LinkHits};

pub(super) fn upgrade(mut line: Line) -> Line {
    match &mut line {
        Line::Run(header)
            if header.world == ExecutionMode::Simulation && header.system.is_some() =>
        {
            header.world = ExecutionMode::Deterministic
        }
        Line::Hits(hits) => {
            if let Some(fact) = encoded_fact(hits) {
                let at_us = hits.at_us;
                return Line::Record(Record { at_us, fact });
            }
        }
        Line::Action(action) => {
            if let Action::Links { rules } = &mut action.action {
                for rule in rules {
                    rule.types.retain(|name| {
                        let range = name
                            .strip_prefix("port:")
                            .and_then(|range| range.parse::<PortRange>().ok());
                        rule.ports.extend(range);
                        range.is_none()
                    });
                }
            }
        }
        _ => {}
    }
    line
}

/// The fact that a `hits` line encodes; `None` for the hits of a fault.
fn encoded_fact(hits: &LinkHits) -> Option<Fact> {
    let (kind, subject) = hits.rule.split_once(": ")?;
    let clock = |misses_server| {
        let gaps = hits.links.iter().map(|(gap, _)| gap.clone());
        Fact::ClockGaps(ClockGaps::new(subject, gaps.collect(), misses_server))
    };
    let outside = |fate| {
        let fault_us = (hits.generation > 0).then_some(hits.generation);
        Fact::OutsideData(OutsideData::new(
            subject,
            fate,
            fault_us,
            hits.links.clone(),
        ))
    };
    Some(match kind {
        "assertion" => Fact::Assertion(serde_json::from_slice(subject.as_bytes()).ok()?),
        "unread assertions" => {
            Fact::UnreadAssertions(serde_json::from_slice(subject.as_bytes()).ok()?)
        }
        "clock, partly covered" => clock(false),
        "clock, not covered" => clock(true),
        "outside the disk, survived" => outside(Fate::Survived),
        "outside the disk, emptied" => outside(Fate::Emptied),
        "outside the disk, bypassed" => outside(Fate::Bypassed),
        "other ports" => Fact::OtherPorts(OtherPorts {
            fault: subject.to_owned(),
            generation: hits.generation,
            packets: hits.links.clone(),
        }),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn upgraded(rule: &str, generation: u64, links: Value) -> Value {
        let hits = json!({"type": "hits", "at_us": 7, "generation": generation, "rule": rule, "links": links});
        let line = Line::read(hits.to_string().as_bytes()).expect("a line");
        let written = json!(line);
        assert_eq!(
            Line::read(written.to_string().as_bytes()).expect("a line"),
            line
        );
        written
    }

    #[test]
    fn records_are_read_from_hits_lines() {
        let assertion = json!({"node": "s1", "kind": "Always", "id": "a", "condition": false});
        let unread = json!({"node": "s1", "reason": "torn"});
        for (line, fact) in [
            (
                upgraded(&format!("assertion: {assertion}"), 0, json!([])),
                json!({"assertion": assertion}),
            ),
            (
                upgraded(&format!("unread assertions: {unread}"), 0, json!([])),
                json!({"unread_assertions": unread}),
            ),
            (
                upgraded("clock, not covered: s2", 0, json!([["static", 1]])),
                json!({"clock_gaps": {"server": "s2", "gaps": ["static"], "misses_server": true}}),
            ),
            (
                upgraded("outside the disk, survived: s1", 5, json!([["/x", 9]])),
                json!({"outside_data": {"server": "s1", "fate": "survived", "fault_us": 5, "files": [["/x", 9]]}}),
            ),
            (
                upgraded("other ports: f1", 2, json!([["80/tcp", 3]])),
                json!({"other_ports": {"fault": "f1", "generation": 2, "packets": [["80/tcp", 3]]}}),
            ),
        ] {
            assert_eq!(line, json!({"type": "record", "at_us": 7, "fact": fact}));
        }
    }

    #[test]
    fn the_hits_of_a_fault_are_no_record() {
        assert_eq!(upgraded("f1", 1, json!([["s1->s2", 3]]))["type"], "hits");
    }
}
