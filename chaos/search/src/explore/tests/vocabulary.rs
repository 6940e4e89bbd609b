//! Tests of the events that a search takes from a run.

use super::*;
use crate::explore::corpus::event::Event;

#[test]
fn a_few_lines_stand_for_those_that_are_printed_with_them() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = dir.path().join("nodes");
    let lines = [
        "opening the database",
        "reading its options",
        "became the leader",
        "loading the indexes",
        "serving the clients",
        "java.io.IOException: connection refused",
        "\tat Store.connect",
        "goroutine 7 [running]:",
        "main.serve()",
        "\t/src/main.go:12 +0x1d",
    ];
    std::fs::create_dir_all(nodes.join("s1")).expect("created");
    for (name, text) in [
        ("run.began", "1000".to_owned()),
        ("s1/output.times", "501000 0\n".to_owned()),
        ("s1/output.log", lines.join("\n")),
    ] {
        std::fs::write(nodes.join(name), text).expect("written");
    }
    let mut explorer = Explorer::new(described(3, ""), 1, Some(FAILOVER));
    let trial = explorer.baseline();
    let plan = plan_of(&explorer, &trial);
    explorer.learn(
        &trial,
        crate::explore::observe(&nodes, &[], &trial, &plan, &holds(&plan)),
    );
    let events = Vec::from_iter(explorer.ledger().events.keys().cloned());
    assert_eq!(events, [lines[2], lines[0], lines[4]].map(Event::line));
}

#[test]
fn files_that_differ_in_a_short_hexadecimal_number_are_one_event() {
    let names = ["log.af", "log.*", "log.*e", "log.old", "db", "feed.dec"];
    let files = names.map(|name| crate::explore::FileOperationCount {
        event: "creates".to_owned(),
        file: format!("./db/{name}"),
        count: 1,
        times_us: vec![500_000],
    });
    let dir = tempfile::tempdir().expect("a directory");
    let mut explorer = Explorer::new(described(3, ""), 1, Some(FAILOVER));
    let trial = explorer.baseline();
    let plan = plan_of(&explorer, &trial);
    explorer.learn(
        &trial,
        crate::explore::observe(
            &dir.path().join("nodes"),
            &files,
            &trial,
            &plan,
            &holds(&plan),
        ),
    );
    let events = Vec::from_iter(explorer.ledger().events.keys().cloned());
    let created = |name: &str| Event::File("creates".to_owned(), name.to_owned());
    assert_eq!(events, ["db", "feed.dec", "log.*", "log.old"].map(created));
}
