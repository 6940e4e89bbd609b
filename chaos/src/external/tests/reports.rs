//! Tests of the report formats: all show the same findings, and none interprets stored data as markup.

use roxmltree::Document;
use serde_json::{Value as Json, json};

use super::{SyntheticRun, synthetic_run, violated};
use crate::external::{check, timeline};
use crate::report::{TerminalStyle, Timeline};
use crate::saved::history::Line;
use crate::saved::result::RunResult;
use crate::system::Claim;
use crate::under_test::LinkHits;
use crate::workload::{Model, OpKind, Operation, Outcome};

const PLAIN: TerminalStyle = TerminalStyle {
    width: Some(100),
    colour: false,
};

const HOSTILE: &str = "]]></failure>|`*<img src=x>\u{1b}[31m\u{fffe}&amp;```\n::error::x";

/// The result and the timeline of its HTML report.
fn reported(run: &SyntheticRun) -> (RunResult, Timeline) {
    let history = run.parsed_history();
    let context = check::Context::new(&history, &run.plan);
    let result = check::judge_context(&context);
    let timeline = timeline(&context, &result);
    (result, timeline)
}

/// A run in which Bob reads a value that was overwritten before his call.
fn stale() -> SyntheticRun {
    let mut run = synthetic_run(
        Model::Register,
        Claim::Linearizable,
        "ann 10..20 write x 1\nann 30..40 write x 2\ncy 35.. write x 3\nbob 50..60 read x 1\n\
         final 100\nbob 110..120 read x 2",
    );
    for line in &mut run.lines {
        if let Line::Call(call) = line {
            call.process = u64::from(call.client.as_bytes()[0]);
        }
    }
    run
}

#[test]
fn errors_are_listed_per_client() {
    let script = "ann 10..20 write x 1\nann 30..40! write x 2\nbob 50..60? write x 3\nann 70..80! read x\n\
                  ann 90..95! cas x [7,8]\nfinal 100\nbob 110..120 read x 1";
    let (result, _) = reported(&synthetic_run(Model::Register, Claim::Linearizable, script));
    let errors = result.errors.iter();
    let errors: Vec<_> = errors.map(|row| (row.client.as_str(), row.times)).collect();
    assert_eq!(errors, [("ann", 2), ("bob", 1)]);
    let text = result.tables(PLAIN);
    assert!(text.contains(" ann          2   no\n"), "{text}");
}

#[test]
fn the_headline_of_a_pass_counts_the_probe_as_the_checks_do() {
    let script = "ann 10..20 add 1\nprobe 30..40 add 2\nfinal 100\nbob 110..120 read [1,2]";
    let (result, timeline) = reported(&synthetic_run(Model::Set, Claim::Durable, script));
    assert_eq!(result.verdict, crate::saved::result::Verdict::Pass);
    let text = result.markdown();
    for total in ["2 acknowledged (1 of the probe)", "2 acknowledged writes"] {
        assert!(text.contains(total), "{text}");
    }
    assert_eq!(timeline.probe.as_deref(), Some("probe"));
}

#[test]
fn the_timeline_shows_partly_up_servers() {
    let history = "kill s1/main 1000..3000; kill s2/main 2000..4000; ann@s3 5000 write";
    let (_, timeline) = reported(&super::outages::run_of(history));
    assert_eq!(
        timeline.lanes[0].stopped["s1/main down"],
        [(1_000_000, 3_000_001)]
    );
    assert_eq!(timeline.majority_uncertain, [(2_000_000, 3_000_001)]);
    assert_eq!(timeline.no_majority, []);
}

#[test]
fn a_refused_lock_is_no_error() {
    let script = "ann 10..20 acquire k0\nbob 30..40! acquire k0\ncy 50..60? acquire k0\nfinal 100";
    let (result, _) = reported(&synthetic_run(Model::Mutex, Claim::Linearizable, script));
    let clients = Vec::from_iter(result.errors.iter().map(|row| row.client.as_str()));
    assert_eq!(clients, ["cy"]);
}

#[test]
fn violation_operations_are_rendered() {
    let (result, _) = reported(&stale());
    let text = result.tables(PLAIN);
    let rendered = [
        "  client\n",
        "  ann     ├1 write x 1┤├2 write x 2┤\n",
        "  bob                               ╞✗ read x → 1╡\n",
        "  cy                    ├ write x 3╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌>\n",
    ];
    for line in rendered {
        assert!(text.contains(line), "{line}\n{text}");
    }
    assert!(
        text.contains("writes 3 · acked 2 · failed 0 · unknown 1 · reads 1"),
        "{text}"
    );
    let text = result.markdown();
    assert!(text.contains("```text\nclient\nann "), "{text}");
}

#[test]
fn client_data_is_escaped_in_every_report() {
    let mut run = stale();
    for (id, value, at_us) in [(50, "a", 70_000), (51, HOSTILE, 75_000)] {
        let write = Operation {
            function: OpKind::Write,
            key: Some(HOSTILE.into()),
            value: Some(json!({ HOSTILE: [value] })),
        };
        run.add(
            (id, HOSTILE),
            at_us,
            Some(at_us + 1_000),
            Outcome::Ok,
            write,
        );
    }
    let read = Operation {
        function: OpKind::Read,
        key: Some(HOSTILE.into()),
        value: Some(json!({ HOSTILE: ["a"] })),
    };
    run.add((52, HOSTILE), 80_000, Some(81_000), Outcome::Ok, read);
    let (result, timeline) = reported(&run);
    assert_eq!(violated(&result), ["linearizable"]);

    let text = result.tables(PLAIN);
    assert!(!text.contains('\u{1b}') && text.contains("<img"), "{text}");
    assert!(
        text.lines().all(|line| !line.trim().starts_with("::")),
        "{text}"
    );

    // A code block may contain anything except its closing fence.
    let mut fence = None;
    for line in result.markdown().lines().map(str::trim_start) {
        let ticks = line.len() - line.trim_start_matches('`').len();
        match fence {
            None if ticks >= 3 => fence = Some(ticks),
            Some(open) if ticks >= open && line.len() == ticks => fence = None,
            None => assert!(!line.contains("<img"), "{line}"),
            Some(_) => {}
        }
    }
    assert_eq!(fence, None);

    let page = result.html(Some(&timeline), None);
    assert!(!page.contains("<img") && page.contains("\\u003cimg"));
    let xml = RunResult::junit_of([(&*result.plan, &result)]);
    let document = Document::parse(&xml).expect("XML");
    let failure = document
        .descendants()
        .find(|node| node.has_tag_name("failure"));
    let text = failure.and_then(|node| node.text()).expect("a failure");
    assert!(
        text.contains("<img src=x>") && text.contains("client"),
        "{text}"
    );
    let read: RunResult = serde_json::from_str(&result.json()).expect("a result");
    assert_eq!(read, result);
}

#[test]
fn expected_violation_is_no_ci_failure() {
    let mut run = stale();
    run.plan.expect.violated = vec!["linearizable".to_owned()];
    let (result, _) = reported(&run);
    assert_eq!(result.exit_code, 0, "{:?}", result.reasons);
    let xml = RunResult::junit_of([(&*result.plan, &result)]);
    assert!(xml.contains("failures=\"0\" errors=\"0\""), "{xml}");
    assert!(xml.contains("violated, as the plan expects: "), "{xml}");
    assert!(result.markdown().starts_with("### ✅ VIOLATED AS EXPECTED"));
    assert!(result.tables(PLAIN).contains("VIOLATED AS EXPECTED  "));
    let json: Json = serde_json::from_str(&result.json()).expect("JSON");
    assert_eq!(
        (&json["verdict"], &json["expected"]),
        (&json!("violated"), &json!(true))
    );
}

#[test]
fn the_timeline_has_each_operation_with_its_client_and_key() {
    let mut run = stale();
    let leader = |at_us, server: &str| Line::Leader {
        at_us,
        server: Some(server.to_owned()),
    };
    run.lines.extend([leader(0, "s1"), leader(55_000, "s2")]);
    run.lines.push(Line::Hits(LinkHits {
        at_us: 60_000,
        generation: 1,
        rule: "f1".to_owned(),
        links: vec![("s1->s2".to_owned(), 7)],
    }));
    let (_, timeline) = reported(&run);
    let rendered = serde_json::to_value(&timeline).expect("plain data");
    let rows = &rendered["operations"]["rows"];
    assert_eq!(rendered["operations"]["fates"], "00133");
    assert_eq!(rows["clients"], json!(["ann", "cy", "bob"]));
    assert_eq!(rows["keys"], json!(["x"]));
    assert_eq!(rows["key"], json!([0, 0, 0, 0, 0]));
    assert_eq!(rows["concerned"], json!([0, 1, 2, 3]));
    let s1 = &rendered["lanes"][0]["leads"];
    assert_eq!(
        (&s1[0]["from_us"], &s1[0]["to_us"]),
        (&json!(0), &json!(55_000))
    );
}

#[test]
fn a_missing_violation_is_one_failure_in_junit() {
    let mut run = super::recoveries::adds(0..0, 100);
    run.plan.expect.violated = vec!["lost".to_owned(), "lost or doubled".to_owned()];
    let result = run.check();
    assert_eq!(result.reasons.len(), 1, "{:?}", result.reasons);
    let junit = crate::saved::result::RunResult::junit_of([("plan", &result)]);
    assert_eq!(junit.matches("<failure").count(), 1, "{junit}");
}

#[test]
fn only_the_unexpected_violation_fails_in_junit() {
    let script = "ann 1..2 append 1\nann 3..4 append 2\nfinal 10\nbob 11..12 read [2,2,9]";
    let mut run = synthetic_run(Model::Log, Claim::Durable, script);
    run.plan.expect.violated = vec!["lost".to_owned(), "lost or doubled".to_owned()];
    let result = RunResult::from_json(&run.check().json()).expect("a result");
    let junit = RunResult::junit_of([("plan", &result)]);
    assert_eq!(junit.matches("<failure").count(), 1, "{junit}");
    assert!(junit.contains("message=\"invented: "), "{junit}");
    let (marks, _) = crate::report::workflow_commands(result.annotations(&run.plan, "plan.yaml"));
    assert!(!marks.concat().contains("doubled"), "{marks:?}");
}

#[test]
fn overrides_and_renumbered_clients_are_explained() {
    let mut run = stale();
    run.plan.source = "system: {use: etcd, reads: serializable}".to_owned();
    let (mut result, _) = reported(&run);
    let row = result
        .clients
        .iter_mut()
        .find(|row| row.client == "cy")
        .expect("a row");
    row.sessions = 2;
    let violation = result
        .checks
        .iter_mut()
        .find_map(|it| it.violations.first_mut());
    violation.expect("a violation").operations[0].client = "cy/2".to_owned();
    for text in [
        result.tables(PLAIN),
        result.markdown(),
        result.html(None, None),
    ] {
        assert!(
            text.contains("the plan overrides reads: serializable"),
            "{text}"
        );
        assert!(text.contains("cy/2: after an unknown outcome"), "{text}");
    }
}
