//! Reports on imported histories: every format for every verdict, and legible diagrams.

use std::fmt::Write;
use std::fs;

use crate::harness::{Need, require};
use crate::support::browser::{chromium, dom};
use crate::support::{Workdir, wait_for_exit};

const STALE: &str = "\
{:process 0, :type :invoke, :f :write, :value 3}
{:process 1, :type :invoke, :f :write, :value 4}
{:process 0, :type :ok, :f :write, :value 3}
{:process 1, :type :ok, :f :write, :value 4}
{:process 2, :type :invoke, :f :read, :value nil}
{:process 2, :type :ok, :f :read, :value nil}
";

const DRAWING: &str = "\
process
0        ├1 write 3┤
1         ├2 write 4┤
2                    ╞✗ read → nil╡
";

/// Checks the file and writes every report format into `out`. Returns stdout, followed by the five reports.
fn check_with_all_reports(workdir: &Workdir, file: &str, more: &[&str], code: i32) -> [String; 6] {
    let mut arguments = vec!["check", "--model", "register", file];
    let formats = [
        "table=out/table.txt",
        "json=out/result.json",
        "junit=out/junit.xml",
        "markdown=out/report.md",
        "html=out/page.html",
    ];
    for format_arg in formats {
        arguments.extend(["--report", format_arg]);
    }
    arguments.extend(more);
    let output = workdir.run(&arguments);
    output.expect_code(code);
    assert_eq!(output.stderr, "");
    let read = |format_arg: &str| {
        let path = format_arg.split_once('=').expect("a file").1;
        fs::read_to_string(workdir.path().join(path)).expect("a report")
    };
    let [table, json, junit, markdown, html] = formats.map(read);
    [output.stdout, table, json, junit, markdown, html]
}

#[apply(fast!)]
fn violation_appears_in_every_report_format() {
    let workdir = Workdir::new();
    workdir.write_file("stale.edn", STALE);
    let [screen, table, json, junit, markdown, html] =
        check_with_all_reports(&workdir, "stale.edn", &[], 1);
    for text in [&screen, &table, &markdown] {
        assert!(text.contains(DRAWING), "{text}");
    }
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(json["verdict"], "not_linearizable");
    assert_eq!(json["file"], "stale.edn");
    let violation = &json["violations"][0];
    assert_eq!(violation["timeline"]["stuck"], 2);
    assert_eq!(violation["timeline"]["operations"][1]["what"], "write 4");
    for expected in [
        "<testcase classname=\"stale.edn.register\" name=\"linearizable\"",
        "<failure type=\"violated\" message=\"linearizable: the history is not linearizable; in lines 1 to 6\">",
        "read → nil by process 2 cannot be linearized (lines 5 to 6)",
        "paxosctl check --model register stale.edn</failure>",
    ] {
        assert!(junit.contains(expected), "{expected}: {junit}");
    }
    assert_eq!(html.matches("class=\"stuck\"").count(), 1, "{html}");
    assert_eq!(html.matches("class=\"placed\"").count(), 2, "{html}");
}

#[apply(fast!)]
fn passing_and_inconclusive_histories_have_reports() {
    let workdir = Workdir::new();
    workdir.write_file(
        "good.edn",
        &STALE.replace(":ok, :f :read, :value nil", ":ok, :f :read, :value 4"),
    );
    let [screen, _, _, junit, markdown, html] =
        check_with_all_reports(&workdir, "good.edn", &[], 0);
    assert!(screen.starts_with("LINEARIZABLE  good.edn"), "{screen}");
    assert!(junit.contains("failures=\"0\" errors=\"0\""), "{junit}");
    assert!(markdown.starts_with("### ✅ LINEARIZABLE"), "{markdown}");
    // The diagram shows the linearization that was found.
    assert_eq!(html.matches("class=\"placed\"").count(), 3, "{html}");

    for (budget, expected) in [
        ("--budget-seconds", "the search did not start"),
        (
            "--budget-memory",
            "The history alone needs more than the 0 MiB",
        ),
    ] {
        let all = check_with_all_reports(&workdir, "good.edn", &[budget, "0"], 4);
        let junit = &all[3];
        assert!(junit.contains("<error type=\"inconclusive\""), "{junit}");
        for text in [&all[0], junit, &all[4], &all[5]] {
            assert!(
                text.replace("\n ", "")
                    .replace("  ", " ")
                    .contains(expected),
                "{text}"
            );
        }
    }
}

/// A history with `:time` fields in which a read returns the value of a failed write.
const FAILED: &str = "\
{:process 0, :type :invoke, :f :write, :value 1, :time 1000}
{:process 0, :type :fail, :f :write, :value 1, :error :unavailable, :time 2500}
{:process 0, :type :invoke, :f :read, :time 3000}
{:process 0, :type :ok, :f :read, :value 1, :time 4000}
";

#[apply(fast!)]
fn failed_operations_are_drawn_as_failed() {
    let workdir = Workdir::new();
    workdir.write_file("failed.edn", FAILED);
    let [screen, _, _, _, _, html] = check_with_all_reports(&workdir, "failed.edn", &[], 1);
    for expected in [
        "Only write 1 by process 0 produces the required state, and that operation failed",
        "0        ├ write 1 → failed┤╞✗ read → 1╡",
    ] {
        assert!(screen.contains(expected), "{expected}: {screen}");
    }
    assert_eq!(html.matches("class=\"failed\"").count(), 1, "{html}");
    assert!(html.contains("called: line 3, time 3000"), "{html}");
}

#[apply(fast!)]
fn github_annotation_points_to_the_violation() {
    let workdir = Workdir::new();
    workdir.write_file("histories/failed.edn", FAILED);
    let summary = workdir.path().join("summary.md");
    let child = workdir
        .command(&["check", "--model", "register", "histories/failed.edn"])
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_WORKSPACE", workdir.path())
        .env("GITHUB_STEP_SUMMARY", &summary)
        .spawn();
    let output = wait_for_exit(child.expect("paxosctl starts"));
    output.expect_code(1);
    assert_eq!(
        output.stderr,
        "::error file=histories/failed.edn,line=3,title=not linearizable::linearizable: the history is not linearizable%0Ain lines 1 to 4%0Aread → 1 by process 0 cannot be linearized%0Arun again: paxosctl check --model register histories/failed.edn\n"
    );
    let summary = fs::read_to_string(summary).expect("a summary");
    assert!(summary.starts_with("### ❌ NOT LINEARIZABLE"), "{summary}");
}

/// A sequential history spread over 1,000 processes. One read near the end is stale by 30 writes.
fn long_history(operations: u64) -> String {
    let mut text = String::new();
    for number in 0..operations {
        let process = number * 7 % 1_000;
        let (function, input, result) = match number % 2 {
            0 => ("write", number.to_string(), number),
            _ if number == operations - 101 => ("read", "nil".into(), number - 61),
            _ => ("read", "nil".into(), number - 1),
        };
        let _ = write!(
            text,
            "{{:process {process}, :type :invoke, :f :{function}, :value {input}}}\n\
             {{:process {process}, :type :ok, :f :{function}, :value {result}}}\n"
        );
    }
    text
}

#[apply(fast!)]
fn long_history_is_trimmed_to_relevant_operations() {
    let workdir = Workdir::new();
    workdir.write_file("long.edn", &long_history(20_000));
    let [screen, _, json, _, _, html] = check_with_all_reports(&workdir, "long.edn", &[], 1);
    assert!(html.len() < 60_000, "{} bytes", html.len());
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    let timeline = &json["violations"][0]["timeline"];
    let op_count = timeline["operations"].as_array().expect("operations").len();
    assert!((20..=60).contains(&op_count), "{op_count}");
    assert_eq!(timeline["left_out"], 20_000 - op_count);
    // The diagram includes the much earlier write of the stale value, and the write that replaced it.
    for expected in ["✗ read → 19838", "write 19838┤", "write 19840┤"] {
        assert!(screen.contains(expected), "{expected}: {screen}");
    }
}

/// A script that counts the rendered labels that overlap another label or leave their diagram.
const MEASURE: &str = r#"<script>
const all = [...document.querySelectorAll("svg text")].map((text) => {
  const picture = text.closest("svg");
  return { picture, frame: picture.getBoundingClientRect(), box: text.getBoundingClientRect() };
}).filter(({ box }) => box.width > 0);
const meet = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 3 && b.top < a.bottom - 3;
const clashes = all.filter((a, place) => all.slice(place + 1).some((b) => a.picture === b.picture && meet(a.box, b.box)));
const outside = all.filter(({ frame, box }) => box.left < frame.left - 1 || box.right > frame.right + 1);
document.title = `${all.length > 8 ? "some" : "no"} labels, ${clashes.length} clash, ${outside.length} outside`;
</script></body>"#;

#[apply(slow!)]
fn labels_do_not_overlap() {
    require(&[Need::AllTests]);
    let chromium = chromium();
    let workdir = Workdir::new();
    workdir.write_file("stale.edn", STALE);
    // Wide characters, long values and five-digit numbers.
    workdir.write_file(
        "wide.edn",
        &STALE.replace(" 3}", " \"漢字漢字漢字漢字漢字漢字漢字漢字漢字\"}"),
    );
    workdir.write_file("long.edn", &long_history(12_000));
    for file in ["stale.edn", "wide.edn", "long.edn"] {
        let page = check_with_all_reports(&workdir, file, &[], 1)[5].clone();
        let policy = page.find("<meta http-equiv").expect("a policy");
        let end = policy + page[policy..].find('>').expect("its end") + 1;
        // Remove the Content Security Policy, which forbids scripts.
        let measured = page
            .replace(&page[policy..end], "")
            .replace("</body>", MEASURE);
        let dom = dom(
            &chromium,
            &workdir,
            &workdir.write_file("measured.html", &measured),
        );
        let expected = "<title>some labels, 0 clash, 0 outside</title>";
        assert!(dom.contains(expected), "{file}: {dom}");
    }
}
