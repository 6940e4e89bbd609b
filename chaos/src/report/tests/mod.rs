//! Tests of the terminal report: it fits the width, has no escapes without colour, and shows all facts.

mod junit;
mod markdown;
mod timeline;

use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;
use paxosctl_node::value::Value;

use super::*;
use crate::chat::check::support::*;
use crate::fault::tests::parse_spec;
use crate::fault::{FaultSpec, Partition};
use crate::saved::history::{FaultStep, Line};
use crate::saved::result::upgrade::{parse_reason, restore};
use crate::saved::result::{
    ErrorRow, KeyEvent, KeyEventKind, Outcome, Reason, RunResult, Verdict, WindowRow,
};
use crate::under_test::{Action, NodeChange};

const PLAIN: TerminalStyle = TerminalStyle {
    width: Some(80),
    colour: false,
};

/// A passing run with a kill, a pause and a partition.
fn passing() -> TestHistory {
    let mut story = TestHistory::with_clients(3, &["ann", "bob", "cy"]);
    for number in 0..12 {
        let name = ["ann", "bob", "cy"][number % 3];
        story.say(name, &format!("message {number}"));
    }
    let fault = story.kill(&["s3"]);
    story.say_to("ann", "while s3 is dead", &[0, 1]);
    let missed = story.logs[0][12].clone();
    story.logs[2].push(missed);
    story.start(&fault, &["s3"]);
    let fault = story.plan_fault(parse_spec("pause: follower"));
    let nodes = vec!["s2".to_string()];
    story.act(
        &fault,
        FaultStep::Break,
        "pause follower",
        &["s2"],
        Action::Pause {
            nodes: nodes.clone(),
        },
        vec![NodeChange::Paused {
            node: "s2".to_string(),
        }],
    );
    let lost = Event::Rerouting {
        client: client(2),
        from: Some(ServerId(2)),
        reason: "no answer".to_string(),
    };
    story.lines.push(node(story.now_us + 20_000, "bob", lost));
    let joined = Event::Joined {
        client: client(2),
        name: "bob".to_string(),
        server: ServerId(3),
    };
    story.lines.push(node(story.now_us + 30_000, "bob", joined));
    story.say("bob", "s2 does not answer me");
    story.act(
        &fault,
        FaultStep::Heal,
        "pause follower",
        &["s2"],
        Action::Resume { nodes },
        vec![NodeChange::Resumed {
            node: "s2".to_string(),
        }],
    );
    let fault = story.plan_fault(FaultSpec::cut(Partition::Groups(Vec::new())));
    story.partition(&fault, &["s1"], &["s2", "s3"]);
    story.say("cy", "the leader is alone");
    story.hits(&fault, 37);
    story.partition(&fault, &[], &[]);
    story.say("ann", "all is well, 世界 🎉");
    story.finish()
}

/// Like [`passing`], with two messages swapped on s2, one altered on s3, and a server that died.
fn failing() -> TestHistory {
    let mut story = passing();
    for line in &mut story.lines {
        if let Line::Slot {
            server,
            slot,
            value,
        } = line
        {
            match (server.0, slot.0) {
                (2, 5) => *value = Value::batch(vec![command(3, 2, "cy", "message 5")]),
                (2, 6) => *value = Value::batch(vec![command(2, 2, "bob", "message 4")]),
                (3, 9) => *value = Value::batch(vec![command(3, 3, "cy", "message \u{1b}[31m8")]),
                _ => {}
            }
        }
    }
    story.insert(Line::Died {
        at_us: 2_400_000,
        node: "s2".to_string(),
        status: "exit 101".to_string(),
        last_lines: vec!["thread 'main' panicked at log.rs:12:5".to_string()],
    });
    story
}

fn result(story: &TestHistory) -> RunResult {
    let mut result = story.check();
    result.run_dir = Some(".paxosctl/runs/story/20260721T101500Z-s7".to_string());
    result
}

/// Client text that tries to break out of a document.
const HOSTILE: &str = "]]></failure>|`*<img src=x>\u{1b}[31m\u{fffe}&amp;\n::error::x";

/// A result in which each outcome occurs, with hostile text in its messages.
fn every_outcome() -> RunResult {
    let mut result = result(&failing());
    result.plan = "a \"plan\" <&>".to_string();
    for check in &mut result.checks {
        for violation in &mut check.violations {
            violation.message.push_str(HOSTILE);
        }
        if check.property == "traffic" {
            check.outcome = Outcome::Inconclusive;
            check.evidence = format!("too little {HOSTILE}");
        }
    }
    result
}

#[test]
#[ignore = "manual: prints, to be looked at"]
fn manual_look() {
    for story in [passing(), failing()] {
        for width in [80, 120, 40] {
            let look = TerminalStyle {
                width: Some(width),
                colour: false,
            };
            println!(
                "{}\n{}",
                "=".repeat(width.into()),
                result(&story).tables(look)
            );
        }
    }
    let colour = TerminalStyle {
        width: Some(100),
        colour: true,
    };
    println!("{}", result(&failing()).tables(colour));
    println!("{}", result(&failing()).json());
}

#[test]
fn no_line_is_wider_than_asked_for_but_a_command_and_a_path() {
    for story in [passing(), failing()] {
        let result = result(&story);
        for width in [24, 40, 60, 79, 80, 100, 120, 200] {
            let look = TerminalStyle {
                width: Some(width),
                colour: false,
            };
            let text = result.tables(look);
            let (text, copied) = text.split_at(text.find("run directory: ").expect("the end"));
            let minimize = match result.passed() {
                true => "",
                false => "minimize: paxosctl shrink .paxosctl/runs/story/20260721T101500Z-s7\n",
            };
            assert_eq!(
                copied,
                format!(
                    "run directory: .paxosctl/runs/story/20260721T101500Z-s7\n\
                     {minimize}run again: paxosctl run plans/story.yaml --seed 7\n"
                )
            );
            for line in text.lines() {
                let columns = unicode_width::UnicodeWidthStr::width(line);
                assert!(
                    columns <= usize::from(width),
                    "{columns} columns of {width}: {line}"
                );
            }
        }
    }
}

#[test]
fn without_colour_there_is_no_escape_and_with_it_the_text_is_the_same() {
    let result = result(&failing());
    let plain = result.tables(PLAIN);
    assert!(!plain.contains('\u{1b}'));
    let colour = TerminalStyle {
        colour: true,
        ..PLAIN
    };
    let coloured = result.tables(colour);
    let mut bare = String::new();
    let mut rest = coloured.as_str();
    while let Some(start) = rest.find('\u{1b}') {
        bare.push_str(&rest[..start]);
        let end = rest[start..].find('m').expect("the end of an escape");
        rest = &rest[start + end + 1..];
    }
    bare.push_str(rest);
    let trimmed = |text: &str| -> Vec<String> {
        text.lines()
            .map(|line| line.trim_end().to_string())
            .collect()
    };
    assert_eq!(trimmed(&bare), trimmed(&plain));
    assert_ne!(bare, coloured);
}

#[test]
fn the_parts_come_in_their_order_and_say_what_happened() {
    let wide = TerminalStyle {
        width: Some(130),
        colour: false,
    };
    let text = result(&passing()).tables(wide);
    let order = [
        "Checks",
        "Replicas",
        "Faults",
        "Traffic",
        "PASS  story",
        "run directory:",
        "run again:",
    ];
    let offsets: Vec<usize> = order
        .iter()
        .map(|part| {
            text.find(part)
                .unwrap_or_else(|| panic!("{part} is missing in\n{text}"))
        })
        .collect();
    assert!(offsets.is_sorted(), "{text}");
    for fact in [
        "16 slots × 3 replicas",
        "kill s3",
        "37 messages affected",
        "s2 → s3",
        "sent 16",
    ] {
        assert!(text.contains(fact), "{fact} is missing in\n{text}");
    }
    assert!(!text.contains("Violations"));
}

#[test]
fn a_violation_is_explained_in_full() {
    let wide = TerminalStyle {
        width: Some(200),
        colour: false,
    };
    let text = result(&failing()).tables(wide);
    for fact in [
        "VIOLATED  story",
        "slot 5 holds different values on s1, s2, s3",
        "s1 holds bob #2 \"message 4\"",
        "s2 holds cy #2 \"message 5\"",
        "the logs diverge at slot 5",
        "s2 exited unexpectedly: exit 101",
        "thread 'main' panicked at log.rs:12:5",
        "run again: paxosctl run plans/story.yaml --seed 7",
    ] {
        assert!(text.contains(fact), "{fact} is missing in\n{text}");
    }
}

#[test]
fn the_chat_counts_its_damage_in_slots_and_messages() {
    let story = failing();
    let history = crate::chat::history::read(&story.bytes()[..]).expect("a history");
    let context = crate::chat::check::ChatContext::new(&history, &story.plan);
    let result = crate::chat::check::examine(&context, &mut |_, _| {}).conclude();
    let summary = |check| result.damage(check).map(|damage| damage.summary.as_str());
    assert_eq!(
        summary("agreement"),
        Some("3 of 16 slots differed between replicas")
    );
    assert_eq!(
        summary("acked-present"),
        Some("2 of 16 acknowledged messages are not at the acknowledged position")
    );
}

#[test]
fn json_round_trips() {
    let result = result(&failing());
    let text = result.json();
    assert!(text.ends_with("}\n"));
    assert_eq!(
        serde_json::from_str::<RunResult>(&text).expect("readable"),
        result
    );
    let value: serde_json::Value = serde_json::from_str(&text).expect("readable");
    assert_eq!(value["schema_version"], 1);
    assert_eq!(value["verdict"], "violated");
    assert_eq!(value["exit_code"], 1);
    assert_eq!(value["checks"][0]["property"], "agreement");
    assert_eq!(value["checks"][0]["outcome"], "violated");
    assert_eq!(value["checks"][0]["violations"][0]["slot"], 5);
}

#[test]
fn a_cluster_that_could_not_run_says_why() {
    let reason = "s2 was not ready within 5 s: address in use: 127.0.0.1:21002".to_string();
    let result = RunResult::could_not_run("story", 7, "paxosctl run story.yaml --seed 7", reason);
    assert_eq!(
        result.tables(PLAIN),
        "COULD NOT RUN  story · seed 7\n  s2 was not ready within 5 s: address in use: 127.0.0.1:21002\n\
         run again: paxosctl run story.yaml --seed 7\n"
    );
}

#[test]
fn ack_gap_is_reported_with_its_reason() {
    let mut result = result(&passing());
    let window = |from_us: u64, owed: bool, reason: &str| WindowRow {
        from_us,
        to_us: from_us + 700_000,
        owed,
        why: reason.to_string(),
        faults: vec!["f1 (kill leader: s2)".to_string()],
    };
    result.windows = vec![
        window(1_000_000, true, "a quorum was available"),
        window(3_000_000, false, "no quorum was available"),
    ];
    let wide = TerminalStyle {
        width: Some(120),
        colour: false,
    };
    let text = result.tables(wide);
    for line in [
        "periods of 500 ms or more without an acknowledgement:",
        "  1.000 s to 1.700 s, during f1: an outage, a quorum was available",
        "  3.000 s to 3.700 s, during f1: excused, no quorum was available",
    ] {
        assert!(text.contains(line), "{line} is missing in\n{text}");
        assert!(result.markdown().contains(line.trim_start()), "{line}");
    }
}

#[test]
fn checks_that_hold_are_only_named() {
    let passed = result(&passing());
    let text = passed.details(false, PLAIN);
    let holds = passed.checks.iter();
    let holds = holds
        .filter(|check| check.outcome == Outcome::Holds)
        .count();
    let line = text.lines().next().expect("a line");
    assert!(
        line.starts_with(&format!("{holds} checks hold: agreement, acked-present, ")),
        "{line}"
    );
    assert!(!text.contains("Checks"), "{text}");
    assert!(
        passed.checks.iter().all(|it| text.contains(&it.property)),
        "{text}"
    );
    assert!(
        text.replace("\n ", "")
            .contains("faults-bit (faults took effect)"),
        "{text}"
    );
    let markdown = passed.markdown();
    let visible = markdown.split("<details>").next().expect("a part");
    assert!(visible.contains("| agreement"), "{markdown}");
    assert!(text.contains("`--verbose` explains every check"), "{text}");

    let text = result(&failing()).details(false, PLAIN);
    let damage = "acked-present: 2 of 16 acknowledged messages";
    assert!(text.starts_with(damage), "{text}");
    assert!(
        !text.contains("agreement") && !text.contains("Traffic"),
        "{text}"
    );
    assert!(
        text.contains("Replicas") && text.contains("Faults"),
        "{text}"
    );
}

#[test]
fn footer_lists_failures_and_the_repro_command() {
    let mut result = result(&failing());
    let mut agreement = result.checks.swap_remove(0);
    // Without measured damage, the footer counts the violations.
    agreement.damage = None;
    assert_eq!(agreement.property, "agreement");
    agreement.violations.truncate(2);
    agreement.more_violations = 0;
    for violation in &mut agreement.violations {
        violation.active_faults = vec!["f1 (kill leader: s3)".to_string()];
    }
    let also = |name: &str| {
        let mut check = agreement.clone();
        check.property = name.to_string();
        check.violations.truncate(1);
        check.violations[0].values.clear();
        check
    };
    let others = ["prefix", "reads", "pages", "voters"].map(also);
    result.checks = [vec![agreement], others.to_vec()].concat();
    result.reasons = ["agreement: slot 5", "stopped early"]
        .map(parse_reason)
        .into();
    restore(&mut result);
    let errors = ["timed out", "malformed answer of n1: no `type`: {}"];
    let error = |client: &str, error: &str| ErrorRow {
        client: client.to_string(),
        times: 2,
        error: error.to_string(),
    };
    result.errors = vec![
        error("a", errors[0]),
        error("a", errors[1]),
        error("b", errors[1]),
    ];
    let wide = TerminalStyle {
        width: Some(100),
        colour: false,
    };
    assert_eq!(
        result.footer(Some("run/report.html"), wide),
        "\
VIOLATED  story · seed 7 · 3 servers · 16 acknowledged · 3 faults · 3.23 s
  agreement: 2 violations (replicas agree)
    faults: f1 (kill leader: s3)
    from 0.504 s to 0.604 s on s1, s2, s3
    example: slot 5 holds different values on s1, s2, s3
      s1 holds bob #2 \"message 4\"
      s2 holds cy #2 \"message 5\"
      s3 holds bob #2 \"message 4\"
    `--verbose` shows 2 examples
  prefix: 1 violation (clients see a prefix of the log)
    faults: as above
    at 0.504 s on s1, s2, s3
    example: slot 5 holds different values on s1, s2, s3
  reads: 1 violation (linearizable reads)
    faults: as above
    at 0.504 s on s1, s2, s3
    example: slot 5 holds different values on s1, s2, s3
  also violated: pages (1 violation), voters (1 violation)
  stopped early
  malformed answer of n1: no `type`: {}
run directory: .paxosctl/runs/story/20260721T101500Z-s7
report: run/report.html
minimize: paxosctl shrink .paxosctl/runs/story/20260721T101500Z-s7
run again: paxosctl run plans/story.yaml --seed 7
"
    );
}

#[test]
fn verdict_is_one_line_at_any_width() {
    let result = result(&passing());
    let line = |columns| {
        let look = TerminalStyle {
            width: Some(columns),
            colour: false,
        };
        verdict_line(&result, look)
    };
    assert_eq!(
        line(80),
        "PASS  story · seed 7 · 3 servers · 16 acknowledged · 3 faults · 3.23 s\n"
    );
    assert_eq!(line(40), "PASS  story · seed 7 · 3.23 s\n");
    assert_eq!(line(20), "PASS  story · seed 7\n");
}

#[test]
fn time_as_leader_names_its_key_and_skips_other_shards() {
    let mut result = result(&passing());
    result.system = Some("sharded".to_owned());
    result.replicas[0].led_us = Some(2_000_000);
    let shards = result
        .replicas
        .iter()
        .map(|row| crate::saved::result::GroupRow {
            name: row.server.clone(),
            servers: vec![row.server.clone()],
        });
    result.groups = shards.collect();
    result.leader_keys.insert("s1".to_owned(), "k0".to_owned());
    let rows = super::table::replicas(&result).rows;
    assert_eq!(
        [&rows[0][5].text, &rows[1][5].text],
        ["2.00 s for key k0", "–"]
    );
}

#[test]
fn the_key_events_say_how_many_faults_they_omit() {
    let mut result = result(&passing());
    let events = result.faults.iter().map(|row| KeyEvent {
        at_us: row.fired_at_us,
        kind: KeyEventKind::Fault,
        source: table::injection_label(row),
        text: String::new(),
        similar: 0,
        major: true,
    });
    result.key_events = events.collect();
    assert_eq!(key_events::title(&result), "Key events");
    result.key_events[0].major = false;
    assert_eq!(
        key_events::title(&result),
        "Key events, with 2 of 3 injected faults"
    );
}
