//! Tests of reading, parsing and ranking logs.

use super::rank::{Course, best};
use super::*;

const BEGAN_US: i64 = 100_000_000;

/// A run directory in which s1 printed these lines at these milliseconds.
pub(in crate::report) fn run_dir(lines: &[(i64, String)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = dir.path().join("nodes");
    fs::create_dir_all(nodes.join("s1")).expect("made");
    let (mut log, mut index) = (String::new(), String::new());
    for (at_ms, text) in lines {
        index += &format!("{} {}\n", BEGAN_US + at_ms * 1000, log.len());
        log += &format!("{text}\n");
    }
    for (name, text) in [
        ("run.began", BEGAN_US.to_string()),
        ("s1/output.log", log),
        ("s1/output.times", index),
    ] {
        fs::write(nodes.join(name), text).expect("written");
    }
    dir
}

fn parse(line: &str) -> Message {
    Message::parse(line).expect("not blank")
}

#[test]
fn lines_lose_their_timestamps_and_json_becomes_text() {
    for (line, text, severity) in [
        (
            "7:M 28 Dec 2026 13:00:01.123 * Ready",
            "* Ready",
            Severity::Info,
        ),
        (
            "2026-01-02 13:00:01.1 UTC [9] FATAL: no",
            "[9] FATAL: no",
            Severity::Error,
        ),
        (
            "W0102 13:00:01.5 a.go:1 slow",
            "a.go:1 slow",
            Severity::Warning,
        ),
        (
            "lease ends 13:00:01 sharp",
            "lease ends 13:00:01 sharp",
            Severity::Info,
        ),
        ("\u{1b}[31mé <b>\u{1b}[0m\u{7}\r", "é <b>", Severity::Info),
        (
            r#"{"ts":1,"level":"warn","msg":"slow","a":1,"x":{"y":{"z":"b c"}}}"#,
            r#"slow · y.z="b c" a=1"#,
            Severity::Warning,
        ),
        (r#"{"fields":{"message":"hi"}}"#, "hi", Severity::Info),
        (r#"{"msg":"cut"#, r#"{"msg":"cut"#, Severity::Info),
    ] {
        let message = parse(line);
        assert_eq!((&*message.text, message.severity), (text, severity));
    }
    let [a, b, c] = ["peer 8e9f left", "peer 10.0.0.1 left", "peer 1 came"].map(parse);
    assert!(a.template == b.template && b.template != c.template);
}

#[test]
fn logs_are_merged_by_time() {
    let dir = run_dir(&[(-5, "early".into()), (3000, "late".into())]);
    let nodes = dir.path().join("nodes");
    fs::create_dir(nodes.join("s2")).expect("made");
    fs::write(nodes.join("s2/stderr.log"), b"102.5 I lead\n\n\xff").expect("written");
    let logs = Logs::read_around(dir.path(), &[], MAX_BYTES).expect("logs");
    let lines = logs
        .lines
        .iter()
        .map(|it| (it.at_us / 1000, it.source, &*it.message.text));
    assert_eq!(
        Vec::from_iter(lines),
        [
            (-5, 0, "early"),
            (2500, 1, "I lead"),
            (2500, 1, "\u{fffd}"),
            (3000, 0, "late")
        ]
    );
    assert!(!logs.is_partial);
    fs::remove_file(nodes.join("run.began")).expect("removed");
    assert!(Logs::read_around(dir.path(), &[], MAX_BYTES).is_none());
}

#[test]
fn a_long_log_is_read_near_its_ends_and_the_moments() {
    for width in [1, 100] {
        let dir = run_dir(&Vec::from_iter(
            (0..10_000).map(|at| (at, format!("{at:0width$}"))),
        ));
        let logs = Logs::read_around(dir.path(), &[6_000_000], 20_000).expect("logs");
        assert!(logs.is_partial && logs.lines.len() < 500);
        let has = |at_ms: i64| logs.lines.iter().any(|line| line.at_us == at_ms * 1000);
        assert_eq!(
            [0, 3000, 5999, 6000, 9999].map(has),
            [true, false, true, true, true]
        );
        assert!(
            logs.lines
                .iter()
                .all(|line| line.message.text.parse() == Ok(line.at_us / 1000))
        );
    }
}

#[test]
fn unusual_lines_outrank_routine_and_start_up_lines() {
    let mut lines = Vec::from_iter((0..900).map(|at| (at * 10, format!("served request {at}"))));
    lines.extend(
        [
            (-900, "WARN checksums are disabled"),
            (2100, "handing over the crown"),
            (2200, "dial 10.0.0.2: connection refused"),
            (5000, "WARN checksums are disabled"),
            (5010, "opening segment 4"),
            (5020, "truncating the journal at 17"),
            (5021, "truncating the journal at 12"),
            (9500, "ERROR shutting down"),
        ]
        .map(|(at, text)| (at, text.to_owned())),
    );
    lines.sort();
    let logs = Logs::read_around(run_dir(&lines).path(), &[], MAX_BYTES).expect("logs");
    let restart = 4_000_000..6_000_000;
    let course = Course {
        period_us: 2_000_000..9_000_000,
        damage_us: 2_000_000,
        focus_us: 2_000_000..9_000_000,
        moments_us: vec![2_000_000, 5_000_000],
        restarts_us: vec![vec![restart]],
        is_involved: vec![false],
    };
    let filler = &best(&logs, &course, 12)[2..];
    assert!(matches!(filler, [it] if it.line.message.text == "opening segment 4"));
    let picks = best(&logs, &course, 4);
    let mut picks = Vec::from_iter(picks.iter().map(|it| (&*it.line.message.text, it.similar)));
    picks.sort_unstable();
    assert_eq!(
        picks,
        [
            ("handing over the crown", 0),
            ("truncating the journal at 17", 1)
        ]
    );
}

#[test]
fn a_page_thins_out_frequent_lines_and_says_so() {
    let mut lines = Vec::from_iter((0..8000).map(|at| (at, format!("served {at:0400}"))));
    lines[4321].1 = "a rare line".to_owned();
    let dir = run_dir(&lines);
    let mut result = RunResult::could_not_run("plan", 1, "", String::new());
    result.run_dir = Some(dir.path().display().to_string());
    let page = result.html(None, None);
    assert!(page.len() < (2 << 20) + 100_000, "{}", page.len());
    assert!(page.contains("a rare line") && page.contains("The page holds 2 MiB of logs"));
}

#[test]
fn harm_before_the_first_fault_is_shown_if_the_damage_began_earlier() {
    let lines = [(1500, "discarding old entries"), (1600, "served a request")];
    let dir = run_dir(&lines.map(|(at, text)| (at, text.to_owned())));
    let logs = Logs::read_around(dir.path(), &[], MAX_BYTES).expect("logs");
    for (damage_us, shown) in [(1_000_000, 1), (2_000_000, 0)] {
        let course = Course {
            period_us: 2_000_000..9_000_000,
            damage_us,
            focus_us: 0..9_000_000,
            restarts_us: vec![Vec::new()],
            is_involved: vec![true],
            ..Course::default()
        };
        assert_eq!(best(&logs, &course, 12).len(), shown);
    }
}

#[test]
fn a_warning_outranks_the_fragments_of_an_entry() {
    let lines = [
        (2100, "WARNING giving up on the outbox"),
        (
            2200,
            "sqlalchemy.exc.OperationalError: server closed the connection",
        ),
        (
            2200,
            "[SQL: INSERT INTO outbox VALUES (1) ON CONFLICT DO NOTHING]",
        ),
        (2200, "(Background on this error at: https://example.org/e)"),
    ];
    let dir = run_dir(&lines.map(|(at, text)| (at, text.to_owned())));
    let logs = Logs::read_around(dir.path(), &[], MAX_BYTES).expect("logs");
    let course = Course {
        period_us: 2_000_000..9_000_000,
        focus_us: 2_000_000..9_000_000,
        moments_us: vec![2_000_000],
        restarts_us: vec![Vec::new()],
        is_involved: vec![false],
        ..Course::default()
    };
    let picks = best(&logs, &course, 2);
    let texts = picks.iter().map(|pick| &*pick.line.message.text);
    assert_eq!(Vec::from_iter(texts), [lines[0].1]);
}
