use paxosctl_judge::linearizability::{Budget, ModelKind, import, judge};
use roxmltree::Document;

use super::HistoryReport;
use super::Render;
use super::ascii::render_ascii;

/// Checks a history given as lines such as `0 :invoke :write 3`.
fn report(lines: &[&str], model: ModelKind) -> HistoryReport {
    let history = import(lines.join("\n").as_bytes(), model, 1 << 20).expect("a history");
    let budget = Budget {
        bytes: 1 << 20,
        give_up: &|| false,
    };
    HistoryReport {
        judgement: judge(&history, &budget),
        file: "a <history>.log".into(),
        command: "paxosctl check --model register 'a <history>.log'".into(),
        duration_us: 12_000,
        budget_seconds: 60,
        budget_mib: 2048,
        too_large: None,
    }
}

fn render(lines: &[&str], width: usize) -> String {
    let report = report(lines, ModelKind::CasRegister);
    let violation = report.judgement.violations.first().expect("a violation");
    render_ascii(&violation.timeline, "process", width)
}

/// The cas of process 1 is indeterminate, and the process continues.
const STALE: [&str; 10] = [
    "0 :invoke :write 3",
    "1 :invoke :cas [3 4]",
    "0 :ok :write 3",
    "1 :info :cas :timed-out",
    "1 :invoke :read nil",
    "1 :ok :read 4",
    "0 :invoke :write 5",
    "0 :ok :write 5",
    "2 :invoke :read nil",
    "2 :ok :read 3",
];

#[test]
fn timeline_has_a_lane_per_process_and_marks_the_stuck_op() {
    assert_eq!(
        render(&STALE, 80),
        "\
process
0        ├1 write 3┤            ├4 write 5┤
1         ├2 cas 3 to 4╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌>
                    ├3 read → 4┤
2                                          ╞✗ read → 3╡
Numbers: linearization order. ✗: cannot be linearized. ╌>: no response.
"
    );
}

#[test]
fn narrow_timeline_keeps_the_nearest_operations() {
    for width in [60, 45, 30, 10] {
        let text = render(&STALE, width);
        let lines = text.lines().filter(|line| !line.starts_with("Numbers"));
        let widest = lines.map(|line| line.chars().count()).max();
        // One operation is drawn whatever the width.
        assert!(widest <= Some(width.max(22)), "{width}:\n{text}");
        assert!(text.contains("╞✗ read → 3╡"), "{width}:\n{text}");
    }
}

#[test]
fn the_reason_names_what_is_missing() {
    let reason = |lines: &[&str]| {
        let report = report(lines, ModelKind::Register);
        report.judgement.violations[0].reason.clone()
    };
    let write = ["0 :invoke :write 3", "0 :ok :write 3"];
    let read = |value: &str| {
        [
            "1 :invoke :read nil".to_string(),
            format!("1 :ok :read {value}"),
        ]
    };
    let [call, stale] = read("nil");
    assert_eq!(
        reason(&[write[0], write[1], &call, &stale]).as_deref(),
        Some(
            "The acknowledged write 3 by process 0 is lost, or the read is stale. \
             The state was nil only initially; operation 1, write 3 by process 0, changed it."
        )
    );
    let [call, early] = read("3");
    assert_eq!(
        reason(&[&call, &early, write[0], write[1]]).as_deref(),
        Some("The required state is produced only later, first by write 3 by process 0.")
    );
    let [call, invented] = read("7");
    assert_eq!(
        reason(&[write[0], write[1], &call, &invented]).as_deref(),
        Some("No operation produces the required state.")
    );
}

#[test]
fn response_with_the_whole_state_is_diffed() {
    let reason = |lines: &[&str], model| {
        let report = report(lines, model);
        report.judgement.violations[0].reason.clone()
    };
    let log = [
        "0 :invoke :append 5",
        "0 :ok :append 5",
        "0 :invoke :append 6",
        "0 :ok :append 6",
        "1 :invoke :read nil",
        "1 :ok :read [5 7]",
    ];
    assert_eq!(
        reason(&log, ModelKind::Log).as_deref(),
        Some("At position 2 the log then has 6, but the response has 7.")
    );
    let text = [
        "0 :invoke :append \"ab\"",
        "0 :ok :append \"ab\"",
        "1 :invoke :get nil",
        "1 :ok :get \"abc\"",
    ];
    assert_eq!(
        reason(&text, ModelKind::KeyValue).as_deref(),
        Some("After 2 letters the state then ends, but the response goes on with \"c\".")
    );
}

#[test]
fn history_content_is_escaped_in_every_format() {
    let hostile = "\"]]></failure><script>alert(1)</script><!-- `|\\n# x\"";
    let lines = [
        format!("0 :invoke :write {hostile}"),
        format!("0 :ok :write {hostile}"),
        "1 :invoke :read nil".to_string(),
        "1 :ok :read nil".to_string(),
    ];
    let report = report(&lines.each_ref().map(String::as_str), ModelKind::Register);
    let page = report.html();
    assert!(page.contains("&lt;script&gt;"), "{page}");
    assert!(
        !page.contains("<script") && !page.contains("<!--"),
        "{page}"
    );
    let xml = report.junit();
    let document = Document::parse(&xml).expect("well-formed");
    let failure = document
        .descendants()
        .find(|node| node.has_tag_name("failure"))
        .expect("a failure");
    assert!(failure.text().expect("a text").contains("╞✗ read → nil╡"));
    let markdown = report.markdown();
    assert!(markdown.contains("a &lt;history&gt;.log"), "{markdown}");
    // There is no markup outside the code blocks.
    let outside: String = markdown.split("```").step_by(2).collect();
    assert!(!outside.contains("<script"), "{markdown}");
}
