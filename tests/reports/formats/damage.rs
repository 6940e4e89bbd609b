//! Failed reports state their damage: for the chat, imported histories and merged series.

use std::fs;

use serde_json::Value;

use crate::support::{Workdir, short_plan, wait_for_exit};

const SEEN_LATE: &str = "\
version: 1
cluster: {servers: 3, clients: [ann, bob]}
traffic:
  - {at: 0s, for: 2s, load: {clients: 2, rate: 20/s}}
  - {at: 1s, as: ann, say: hello, seen_by: all, within: 10ms}
faults: [{at: 500ms, for: 1s, delay: {link: servers <-> servers, by: 200ms}}]
";

fn head(text: &str) -> String {
    text.lines().take(3).collect::<Vec<&str>>().join("\n")
}

fn read(workdir: &Workdir, path: &str) -> String {
    fs::read_to_string(workdir.path().join(path)).expect(path)
}

#[apply(fast!)]
fn a_late_message_is_counted_measured_and_annotated_on_its_line() {
    let workdir = Workdir::new();
    workdir.write_file("late.yaml", SEEN_LATE);
    let mut command = workdir.command(&["run", "--sim", "--no-shrink", "--seed=1", "late.yaml"]);
    command.env("GITHUB_ACTIONS", "true");
    let output = wait_for_exit(command.spawn().expect("paxosctl starts"));
    output.expect_code(1);
    let (stdout, stderr) = (&output.stdout, &output.stderr);
    assert!(stdout.starts_with("seen-by: 1 of 1 "), "{stdout}");
    assert!(head(stdout).contains("faults: f1 (delay"), "{stdout}");
    assert!(!stdout.contains("slowest 0"), "{stdout}");
    assert!(
        stderr.contains("::error file=late.yaml,line=5,"),
        "{stderr}"
    );
}

#[apply(fast!)]
fn a_fault_that_never_fired_has_no_time() {
    let workdir = Workdir::new();
    let plan = "version: 1\ncluster: {servers: 3}\n\
                traffic: [{at: 0s, for: 2s, load: {clients: 2, rate: 20/s}}]\n\
                faults: [{when: {acked: 5000}, kill: leader, restart_after: 1s}]\n";
    workdir.write_file("never.yaml", plan);
    let output = workdir.run(&["run", "--sim", "never.yaml", "--report", "table=all.txt"]);
    output.expect_code(4);
    let table = read(&workdir, "all.txt");
    let row = table.lines().find(|line| line.starts_with(" f1 "));
    let row = row.expect("a row");
    assert!(row.contains("never") && !row.contains("2.0"), "{row}");
    let reason = "waited for 5000 acknowledged operations, and saw 40";
    assert!(head(&table).contains(reason), "{table}");
}

/// Ten additions, a partition, and a final read that has the first two.
fn lossy_history() -> String {
    let mut lines = String::new();
    let mut op = |process: &str, kind: &str, function: &str, value: &str| {
        lines +=
            &format!("{{:process {process}, :type :{kind}, :f :{function}, :value {value}}}\n");
    };
    op(":nemesis", "info", "kill", "nil");
    op(":nemesis", "info", "start", "nil");
    for number in 1..=10 {
        op("0", "invoke", "add", &number.to_string());
        op("0", "ok", "add", &number.to_string());
    }
    for function in ["start-partition", "start-partition", "stop-partition"] {
        op(":nemesis", "info", function, "nil");
    }
    op("1", "invoke", "read", "nil");
    op("1", "ok", "read", "[1 2]");
    lines
}

#[apply(fast!)]
fn an_imported_history_states_its_loss_and_its_nemesis_without_chat_terms() {
    let workdir = Workdir::new();
    workdir.write_file("set.edn", &lossy_history());
    let reports = ["--report", "table=set.txt", "--report", "json=set.json"];
    let check = ["check", "--model", "set", "set.edn"];
    workdir.run(&[&check[..], &reports].concat()).expect_code(1);
    let table = read(&workdir, "set.txt");
    assert_eq!(
        head(&table),
        "lost: 8 of 10 acknowledged writes are missing from the final read\n  \
         faults: start-partition (line 23)\n  acknowledged in lines 8 to 27"
    );
    for word in ["delivered", "journey", "slots", "messages", "sent"] {
        assert!(!table.contains(word), "{word}: {table}");
    }
    let json: Value = serde_json::from_str(&read(&workdir, "set.json")).expect("JSON");
    let lost = &json["checks"][0];
    assert_eq!(lost["title"], "no acknowledged write lost");
    assert_eq!(
        [&lost["damage"]["count"], &lost["damage"]["total"]],
        [8, 10]
    );
}

#[apply(fast!)]
fn a_history_that_is_not_linearizable_counts_its_keys() {
    let workdir = Workdir::new();
    let history = "{:process 0, :type :invoke, :f :write, :value 1}\n\
                   {:process 0, :type :ok, :f :write, :value 1}\n\
                   {:process :nemesis, :type :info, :f :kill}\n\
                   {:process 0, :type :invoke, :f :read, :value nil}\n\
                   {:process 0, :type :ok, :f :read, :value 2}\n";
    workdir.write_file("register.edn", history);
    let output = workdir.run(&["check", "--model", "register", "register.edn"]);
    output.expect_code(1);
    let damage = "linearizable: the history is not linearizable: read → 2 by process 0 cannot be linearized\nfaults: kill (line 3)";
    assert!(head(&output.stdout).ends_with(damage), "{}", output.stdout);
}

#[apply(fast!)]
fn keys_that_look_alike_are_quoted_with_escapes() {
    let workdir = Workdir::new();
    let history = "{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"key\":\"\u{e9}\",\"value\":1}\n\
                   {\"process\":0,\"type\":\"ok\",\"f\":\"write\",\"key\":\"e\u{301}\",\"value\":1}\n";
    workdir.write_file("keys.jsonl", history);
    let output = workdir.run(&["check", "--model", "register", "keys.jsonl"]);
    output.expect_code(2);
    for key in [r#""\u{e9}""#, r#""e\u{301}""#] {
        assert!(output.stderr.contains(key), "{}", output.stderr);
    }
}

#[apply(fast!)]
fn merged_shards_are_written_as_junit_and_markdown() {
    let workdir = Workdir::new();
    workdir.write_file("late.yaml", SEEN_LATE);
    workdir.write_file("good.yaml", &short_plan::passing("good"));
    let series =
        "run --sim --no-shrink late.yaml good.yaml --runs 4 --seed 1 --shard 1/2 --out part";
    let output = workdir.run(&series.split(' ').collect::<Vec<&str>>());
    output.expect_code(1);
    assert!(
        output.stdout.contains("\nDamage\n  late, seed "),
        "{}",
        output.stdout
    );
    let merge = "report merge part --report junit=o/all.xml --report markdown=o/all.md --report html=o/all.html";
    let output = workdir.run(&merge.split(' ').collect::<Vec<&str>>());
    output.expect_code(1);
    let (xml, markdown) = (read(&workdir, "o/all.xml"), read(&workdir, "o/all.md"));
    for text in [&output.stdout, &markdown] {
        assert!(head(text).contains("seen-by: 1 of 1 "), "{text}");
    }
    // One case for each plan, and one for the missing shard.
    assert!(
        xml.contains(r#"tests="3" failures="1" errors="1""#),
        "{xml}"
    );
    assert!(xml.contains(r#"message="seen-by: 1 of 1 "#), "{xml}");
    assert!(markdown.contains("1 part missing: 2/2"), "{markdown}");
    assert!(workdir.path().join("o/all.html").is_file());
}

#[apply(fast!)]
fn descriptions_among_the_plans_are_skipped() {
    let workdir = Workdir::new();
    workdir.write_file("good.yaml", &short_plan::passing("good"));
    let description = "version: 1\nname: kv\nservers: {start: [sleep, '60']}\n";
    workdir.write_file("kv.yaml", description);
    let output = workdir.run(&["run", "--sim", "good.yaml", "kv.yaml"]);
    output.expect_code(0);
    assert!(
        output.stderr.contains("skipping kv.yaml"),
        "{}",
        output.stderr
    );
    workdir.run(&["run", "kv.yaml", "kv.yaml"]).expect_code(2);
    workdir.write_file("typo.yaml", "version: 1\nclustr: {servers: 3}\n");
    let with_error = ["run", "--sim", "good.yaml", "kv.yaml", "typo.yaml"];
    workdir.run(&with_error).expect_code(2);
}

#[apply(fast!)]
fn the_headline_of_an_imported_history_gives_the_amount_lost() {
    let workdir = Workdir::new();
    let op = |process: u8, function: &str, outcome: &str, value: &str| {
        let rest = format!(":process {process}, :f :{function}, :value {value}");
        format!("{{:type :invoke, {rest}}}\n{{:type :{outcome}, {rest}}}\n")
    };
    let enqueues = op(0, "enqueue", "ok", "1") + &op(0, "enqueue", "ok", "2");
    let drain = op(1, "drain", "ok", "[]");
    let unknown = enqueues.clone() + &op(2, "dequeue", "info", "nil") + &drain;
    let adds = op(0, "add", "ok", "5") + &op(0, "add", "ok", "-3");
    for (options, history, headline) in [
        (
            "fifo-queue",
            enqueues + &drain,
            "fifo: 2 of 2 acknowledged enqueues were lost",
        ),
        (
            "queue",
            unknown,
            "lost: at least 1 of 2 acknowledged enqueues was lost (2 never dequeued, less 1 dequeue",
        ),
        (
            "counter --claims durable",
            adds + &op(1, "read", "ok", "5, :final? true"),
            "(they sum to 2, but the final read is 5)",
        ),
    ] {
        workdir.write_file("history.edn", &history);
        let mut arguments = vec!["check", "history.edn", "--model"];
        arguments.extend(options.split(' '));
        let output = workdir.run(&arguments);
        output.expect_code(1);
        // For a Jepsen model, the report goes to stderr.
        let report = output.stdout.clone() + &output.stderr;
        assert!(head(&report).contains(headline), "{report}");
    }
}
