use paxosctl_node::event::Event;
use paxosctl_node::ids::Slot;

use super::*;
use crate::saved::result::{CheckResult, OperationRow, Outcome, RunResult, Violation};

fn sent(at_us: u64, from: &str, to: &str, message: &str, outcome: MessageOutcome) -> TraceStep {
    TraceStep {
        at_us,
        what: TraceEvent::Sent {
            from: from.into(),
            to: to.into(),
            message: message.into(),
            quiet: message == "Ping",
            fate: outcome,
        },
    }
}

fn story() -> Sequence {
    let chosen = Event::Chosen { upto: Slot(7) };
    Sequence {
        steps: vec![
            TraceStep {
                at_us: 1_000_000,
                what: TraceEvent::Action {
                    words: "kill s1".into(),
                },
            },
            sent(
                1_000_100,
                "s2",
                "s3",
                "Accept 2.s2 slot 7: no-op",
                MessageOutcome::Arrives { at_us: 1_000_200 },
            ),
            sent(
                1_000_100,
                "s2",
                "s1",
                "<b>hostile</b>",
                MessageOutcome::Lost,
            ),
            TraceStep {
                at_us: 1_000_300,
                what: TraceEvent::Event {
                    node: "s2".into(),
                    event: chosen,
                },
            },
            sent(
                1_100_000,
                "s3",
                "s2",
                "Late",
                MessageOutcome::Arrives { at_us: 1_900_000 },
            ),
        ],
        at_us: 1_000_300,
        violation: "agreement: slot 7 differs".into(),
        left_out: 3,
    }
}

#[test]
fn sequence_renders_one_line_per_step() {
    assert_eq!(
        text(&story()),
        "   1.000000  === kill s1\n   \
         1.000100  s2 -> s3  Accept 2.s2 slot 7: no-op\n   \
         1.000100  s2 -> s1  <b>hostile</b>  (LOST by the network)\n   \
         1.000300  s2 *  considers slots up to 7 chosen\n   \
         1.000300  !!! agreement: slot 7 differs\n   \
         1.100000  s3 -> s2  Late  (arrives at 1.900000)\n\
         3 steps in between are unrelated and omitted\n"
    );
}

#[test]
fn diagram_has_a_lane_per_node_and_an_arrow_per_message() {
    let svg = diagram(&story());
    assert_eq!(svg.matches("class=\"message\"").count(), 3);
    assert_eq!(svg.matches("class=\"head\"").count(), 2);
    assert_eq!(svg.matches("class=\"lost\"").count(), 1);
    assert_eq!(svg.matches("class=\"event\"").count(), 1);
    assert_eq!(svg.matches("class=\"action\"").count(), 1);
    assert_eq!(svg.matches("class=\"violation\"").count(), 1);
    for lane in ["s1", "s2", "s3"] {
        assert!(svg.contains(&format!(">{lane}</text>")));
    }
    assert!(!svg.contains("<b>") && svg.contains("&lt;b&gt;hostile"));
}

#[test]
fn window_has_the_violating_operations_and_server_traffic() {
    let arrives = |at_us| MessageOutcome::Arrives { at_us };
    let message = |at_us, from, to, text: &str| sent(at_us, from, to, text, arrives(at_us + 5));
    let mut steps = vec![
        message(90, "c1", "n1", "add 6"),
        message(100, "c2", "n0", "add 7"),
        message(110, "n0", "c2", "add_ok"),
    ];
    steps.extend((0..500).map(|number| message(200 + number, "n0", "n1", &number.to_string())));
    steps.push(message(1_000, "c3", "n1", "read"));
    steps.push(message(1_010, "n1", "c3", "read_ok"));
    steps.push(message(1_020, "c2", "n0", "add 8"));
    let operation = |called_us| OperationRow {
        client: "load1".into(),
        what: String::new(),
        called_us,
        returned_us: Some(called_us + 12),
        outcome: "ok".into(),
        server: None,
        place: None,
        stuck: false,
        nearness: 0,
    };
    let mut result = RunResult::could_not_run("p", 1, "", String::new());
    result.checks.push(CheckResult {
        property: "lost".into(),
        outcome: Outcome::Violated,
        evidence: String::new(),
        violations: vec![Violation {
            property: "lost".into(),
            operations: vec![operation(100), operation(1_000)],
            ..Violation::default()
        }],
        more_violations: 0,
        comparisons: None,
        title: None,
        damage: None,
        loss: None,
        cause: None,
        reason_code: None,
        withdrawn: None,
        outage: None,
        plan_line: None,
    });
    let sequence = sequence_of_messages(&steps, &result).expect("something is violated");
    let lines: Vec<String> = sequence.steps.iter().map(text::format_step).collect();
    assert_eq!(lines[..2], ["c2 -> n0  add 7", "n0 -> c2  add_ok"]);
    assert_eq!(
        lines[lines.len() - 2..],
        ["c3 -> n1  read", "n1 -> c3  read_ok"]
    );
    assert_eq!((lines.len(), sequence.left_out), (90, 414));
    assert_eq!(sequence.at_us, 1_012);
}
