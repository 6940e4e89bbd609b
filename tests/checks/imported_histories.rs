//! `check --model` on imported histories: verdicts, exit codes and messages.

use crate::support::Workdir;

const GOOD: &str = "\
INFO  jepsen.util - 0\t:invoke\t:write\t3
INFO  jepsen.util - :nemesis\t:info\t:start\tnil
INFO  jepsen.util - 1\t:invoke\t:cas\t[3 4]
INFO  jepsen.util - 0\t:ok\t:write\t3
INFO  jepsen.util - 1\t:info\t:cas\t:timed-out
INFO  jepsen.util - 0\t:invoke\t:read\tnil
INFO  jepsen.util - 0\t:ok\t:read\t4
";

#[apply(fast!)]
fn the_exit_code_is_the_verdict() {
    let workdir = Workdir::new();
    workdir.write_file("good.log", GOOD);
    let good = workdir.run(&["check", "--model", "cas-register", "good.log"]);
    good.expect_code(0);
    assert!(good.stdout.starts_with("LINEARIZABLE"), "{}", good.stdout);
    assert_eq!(good.stderr, "");

    workdir.write_file("bad.log", &GOOD.replace(":ok\t:read\t4", ":ok\t:read\tnil"));
    let bad = workdir.run(&["check", "--model", "cas-register", "bad.log"]);
    bad.expect_code(1);
    for expected in ["NOT LINEARIZABLE", "read → nil", "lines 6 to 7", "write 3"] {
        assert!(bad.stdout.contains(expected), "{expected}: {}", bad.stdout);
    }

    let json = workdir.run(&[
        "check",
        "--model",
        "cas-register",
        "bad.log",
        "--report",
        "json",
    ]);
    json.expect_code(1);
    let json: serde_json::Value = serde_json::from_str(&json.stdout).expect("JSON");
    assert_eq!(json["verdict"], "not_linearizable");
    assert_eq!(json["violations"][0]["stuck"]["called_line"], 6);

    let budget = ["--budget-seconds", "0"];
    let arguments = [
        &["check", "--model", "cas-register", "good.log"][..],
        &budget,
    ]
    .concat();
    let unknown = workdir.run(&arguments);
    unknown.expect_code(4);
    assert!(
        unknown.stdout.contains("--budget-seconds"),
        "{}",
        unknown.stdout
    );
    let budget = ["--budget-memory", "0"];
    let arguments = [
        &["check", "--model", "cas-register", "good.log"][..],
        &budget,
    ]
    .concat();
    workdir.run(&arguments).expect_code(4);
}

/// Builds a sequential history from operations written as `f value → result`.
fn history(operations: &[&str]) -> String {
    let lines = operations.iter().map(|operation| {
        let (input, result) = operation.split_once(" → ").unwrap_or((operation, ""));
        let (function, value) = input.split_once(' ').unwrap_or((input, "nil"));
        let result = if result.is_empty() { value } else { result };
        let line =
            |kind, value| format!("{{:process 0 :type {kind} :f :{function} :value {value}}}\n");
        line(":invoke", value) + &line(":ok", result)
    });
    lines.collect()
}

#[apply(fast!)]
fn sets_logs_queues_and_counters_get_the_checks_of_runs() {
    let workdir = Workdir::new();
    for (model, valid, invalid, violated) in [
        (
            "set",
            &["add 1", "add 2", "read → #{2 1}"][..],
            &["add 1", "add 2", "read → #{2}"][..],
            "lost: 1 of 2 acknowledged writes is missing",
        ),
        (
            "log",
            &["append 1", "append 2", "read → [1 2]"],
            &["append 1", "append 2", "read → [1 2]", "read → [2 1]"],
            "reordered: ",
        ),
        (
            "queue",
            &["enqueue 1", "dequeue → 1", "dequeue"],
            &["enqueue 1", "dequeue → 1", "dequeue → 1", "dequeue"],
            "doubled: ",
        ),
        (
            "counter",
            &["add 2", "add 3", "read → 5"],
            &["add 2", "add 3", "read → 6"],
            "invented: ",
        ),
    ] {
        workdir.write_file("sound.edn", &history(valid));
        workdir.write_file("wrong.edn", &history(invalid));
        let check = |file| {
            let claims = ["--claims", "durable"];
            workdir.run(&[&["check", "--model", model, file][..], &claims].concat())
        };
        let output = check("sound.edn");
        output.expect_code(0);
        let expected = "PASS  sound.edn · ";
        assert!(output.stdout.contains(expected), "{}", output.stdout);
        let output = check("wrong.edn");
        output.expect_code(1);
        assert!(output.stdout.contains(violated), "{}", output.stdout);
        assert!(
            output.stdout.contains(&format!("check --model {model}")),
            "{}",
            output.stdout
        );
    }
    // Without a read after the last add, the final state is unknown.
    workdir.write_file("open.edn", &history(&["add 1", "read → [1]", "add 2"]));
    workdir
        .run(&["check", "--model", "set", "open.edn"])
        .expect_code(4);
}

#[apply(fast!)]
fn queue_loss_needs_an_empty_dequeue() {
    let workdir = Workdir::new();
    let check = |last: &str| {
        let before = ["enqueue 1", "enqueue 2", "dequeue → 2"];
        let last = format!(
            "{{:process 0 :type :invoke :f :dequeue}}\n{{:process 0 :f :dequeue {last}}}\n"
        );
        workdir.write_file("queue.edn", &(history(&before) + &last));
        workdir.run(&["check", "--model", "queue", "queue.edn"])
    };
    // Every element was dequeued, although no dequeue found the queue empty.
    check(":type :ok :value 1").expect_code(0);
    check(":type :fail :error :timeout").expect_code(4);
    // Jepsen clients report an empty queue as `:fail`.
    for text in [":error :empty", ":value :exhausted", ":error \"empty\""] {
        let output = check(&format!(":type :fail {text}"));
        output.expect_code(1);
        // The history has no timestamps, so line numbers locate the operation.
        let expected = "element 1 was never dequeued: enqueue 1 by process 0, lines 1 to 2";
        let message: Vec<&str> = output.stdout.split_whitespace().collect();
        assert!(message.join(" ").contains(expected), "{}", output.stdout);
    }
}

#[apply(fast!)]
fn options_control_how_a_history_is_interpreted() {
    let workdir = Workdir::new();
    let line = |process: u32, rest: &str| {
        format!("INFO [2026-09-27 10:00:02,000] jepsen worker 0 - jepsen.print {process}\t{rest}\n")
    };
    let history = [
        line(0, ":invoke\t:cas\t[[0 1] [0 2]]"),
        line(0, ":ok\t:cas\t[[0 1] [0 2]]"),
        line(1, ":invoke\t:cas\t[[0 2] 7]"),
        line(1, ":fail\t:cas\t[[0 2] 7]\tno match: [0 2"),
        line(1, ":invoke\t:read\tnil"),
        line(1, ":ok\t:read\tnil"),
    ]
    .concat();
    workdir.write_file("history.log", &history);
    let initial = ["--initial", "[0 1]"];
    let unknown = ["--nil-read", "unknown"];
    let mismatch = ["--failed-cas", "mismatch"];
    let whole = ["--keys-in-values", "no"];
    for (options, code) in [
        (&[][..], 1),
        (&[initial][..], 1),
        (&[initial, unknown], 0),
        (&[initial, unknown, whole], 0),
        (&[initial, unknown, mismatch], 1),
        (&[["--initial", "[0"]], 2),
        (&[["--initial", "word"]], 2),
        (&[["--initial", "-1"], unknown], 1),
    ] {
        let check = ["check", "--model", "cas-register", "history.log"];
        workdir
            .run(&[&check[..], &options.concat()].concat())
            .expect_code(code);
    }
}

#[apply(fast!)]
fn history_without_observations_is_inconclusive() {
    let workdir = Workdir::new();
    workdir.write_file("none.edn", "[]");
    for (model, change, message) in [
        ("register", "write 1", "No key was read"),
        ("kv", "put \"a\"", "No key was read"),
        ("log", "append 1", "No key was read"),
        ("set", "add 1", "lost: "),
        ("set-full", "add 1", "lost: no read shows"),
        ("queue", "enqueue 1", "lost: "),
        ("fifo-queue", "enqueue 1", "nothing was dequeued"),
        ("counter", "add 1", "nothing was read"),
        ("unique-ids", "generate", "no id was generated"),
        (
            "bank",
            "transfer {:from 1 :to 2 :amount 5}",
            "nothing was read",
        ),
        (
            "long-fork",
            "txn [[:w 1 1]]",
            "there is no read-only transaction",
        ),
        ("sequential", "add 1", "nothing was read"),
        ("comments", "write 1", "nothing was read"),
        ("mutex", "acquire", "No acquire or release"),
    ] {
        let changed = history(&[change]);
        let failed = changed.replace(":type :ok", ":type :fail");
        let acknowledged = match model {
            // For these models a successful operation is itself an observation.
            "unique-ids" | "mutex" => &failed,
            _ => &changed,
        };
        workdir.write_file("unread.edn", acknowledged);
        workdir.write_file("failed.edn", &failed);
        let unread = workdir.run(&["check", "--model", model, "unread.edn"]);
        unread.expect_code(4);
        let text = unread.stdout + &unread.stderr;
        assert!(text.contains(message), "{model}: {text}");
        for file in ["failed.edn", "none.edn"] {
            let output = workdir.run(&["check", "--model", model, file]);
            output.expect_code(4);
            assert!(
                output.stdout.ends_with("\t unknown\n"),
                "{model}: {}",
                output.stdout
            );
        }
    }
}

#[apply(fast!)]
fn invalid_input_fails_with_a_hint() {
    let workdir = Workdir::new();
    workdir.write_file("good.log", GOOD);
    workdir.write_file(
        "cut.edn",
        "{:process 1, :type :invoke, :f :read, :value nil}\n{:process 1,",
    );
    workdir.write_file("empty.edn", "");
    workdir.write_file("other.txt", "nothing of the kind\n");
    for (arguments, expected) in [
        (
            &["check", "--model", "register", "cut.edn"][..],
            "--> cut.edn:2",
        ),
        (
            &["check", "--model", "register", "empty.edn"],
            "no operation",
        ),
        (
            &["check", "--model", "register", "other.txt"],
            "no operation",
        ),
        (
            &["check", "--model", "register", "good.log"],
            "--model cas-register",
        ),
        (&["check", "--model", "register", "absent"], "absent"),
        (&["check", "--model", "log", "."], "paxosctl export"),
        (&["check", "good.log"], "--model register"),
        (&["check", "--model", "lock", "good.log"], "possible values"),
        (
            &["check", "--model", "queue", "good.log"],
            "it knows :enqueue",
        ),
        (
            &["check", "--model", "set", "good.log", "--initial", "[1]"],
            "--initial",
        ),
        (
            &["check", "--model", "kv", "good.log", "--claims", "durable"],
            "only --claims linearizable",
        ),
        (&["check", "good.log", "--budget-seconds", "1"], "--model"),
        (&["export", ".", "--format", "edn"], "history.jsonl"),
        (&["export", "good.log", "--format", "edn"], "history.jsonl"),
    ] {
        let output = workdir.run(arguments);
        output.expect_code(2);
        assert_eq!(output.stdout, "");
        assert!(output.stderr.starts_with("error"), "{}", output.stderr);
        assert!(
            output.stderr.contains(expected),
            "{arguments:?}: {}",
            output.stderr
        );
    }
}

const WRITE_SKEW: &str = "\
{:process 0 :type :invoke :value [[:r x nil] [:append y 1]]}
{:process 1 :type :invoke :value [[:r y nil] [:append x 1]]}
{:process 0 :type :ok :value [[:r x []] [:append y 1]]}
{:process 1 :type :ok :value [[:r y []] [:append x 1]]}
";

#[apply(fast!)]
fn transactions_are_checked_at_the_requested_isolation_level() {
    let workdir = Workdir::new();
    workdir.write_file("skew.edn", WRITE_SKEW);
    let check = |options: &[&str]| {
        workdir.run(&[&["check", "--model", "list-append", "skew.edn"], options].concat())
    };
    let skew = check(&[]);
    skew.expect_code(1);
    assert_eq!(skew.stdout, "skew.edn \t false\n");
    for expected in [
        "INVALID",
        "Rules out repeatable-read",
        "G2-item: write skew",
        "T1 (process 0, lines 1 to 3): read x → []; append 1 to y",
        "but T2 precedes T1: T2 read y without the 1 that T1 appended.",
    ] {
        assert!(
            skew.stderr.contains(expected),
            "{expected}: {}",
            skew.stderr
        );
    }
    for (options, code) in [
        (&["--consistency-models", "snapshot-isolation"][..], 0),
        (&["--consistency-models", "read-committed,serializable"], 1),
        (&["-c", "", "-a", "G1a,G-single"], 0),
        (&["-c", "", "-a", "G2-item"], 1),
    ] {
        check(options).expect_code(code);
    }
    let json = check(&["--report", "json"]);
    json.expect_code(1);
    let json: serde_json::Value = serde_json::from_str(&json.stdout).expect("JSON");
    assert_eq!(json["valid?"], false);
    assert_eq!(json["anomaly-types"][0], "G2-item");
    assert_eq!(json["not"][0], "repeatable-read");
    let cycle = &json["anomalies"]["G2-item"][0]["cycle"];
    assert_eq!(cycle[0]["kind"], "rw");
    for (invalid, expected) in [
        (&["-c", "perfect"][..], "strict-serializable"),
        (&["-a", "G9"], "G-single"),
        (&["--initial", "1"], "--initial"),
    ] {
        let refused = check(invalid);
        refused.expect_code(2);
        assert!(refused.stderr.contains(expected), "{}", refused.stderr);
    }
}

/// The arguments and the output match those of elle-cli.
#[apply(fast!)]
fn several_files_have_a_line_each() {
    let workdir = Workdir::new();
    workdir.write_file("skew.edn", WRITE_SKEW);
    workdir.write_file("empty.json", "[]");
    let one = "{\"process\": 0, \"type\": \"ok\", \"value\": [[\"append\", \"x\", 1], [\"r\", \"x\", [1]]]}";
    let two = "{\"process\": 0, \"type\": \"ok\", \"value\": [[\"r\", \"x\", [1]]]}";
    workdir.write_file("fine.json", &format!("[{one},\n {two}]"));
    let command_line = "check -m list-append -f json --cycle-search-timeout 1000 --plot-format svg -d pages fine.json skew.edn \
                 empty.json";
    let all = workdir.run(&command_line.split(' ').collect::<Vec<_>>());
    all.expect_code(1);
    assert_eq!(
        all.stdout,
        "fine.json \t true\nskew.edn \t false\nempty.json \t unknown\n"
    );
    let page = std::fs::read_to_string(workdir.path().join("pages/skew.edn.html")).expect("a page");
    assert!(
        page.contains("<svg") && page.contains("write skew"),
        "{page}"
    );
    assert!(!page.contains("<script"));

    workdir.write_file("good.log", GOOD);
    workdir.write_file("bad.log", &GOOD.replace(":ok\t:read\t4", ":ok\t:read\tnil"));
    let others = workdir.run(&["check", "-m", "cas-register", "good.log", "bad.log"]);
    others.expect_code(1);
    assert_eq!(others.stdout, "good.log \t true\nbad.log \t false\n");
    assert!(
        others.stderr.contains("cannot be linearized"),
        "{}",
        others.stderr
    );

    let reports = workdir.run(&[
        "check",
        "-m",
        "list-append",
        "a",
        "b",
        "--report",
        "html=a.html",
    ]);
    reports.expect_code(2);
    assert!(reports.stderr.contains("--directory"), "{}", reports.stderr);
}

#[apply(fast!)]
fn double_lock_holders_and_stale_tokens_are_reported() {
    let workdir = Workdir::new();
    let line = |process: u32, kind: &str, function: &str, value: &str| {
        format!("{{:process {process} :type :{kind} :f :{function} :value {value}}}\n")
    };
    let held = |process, token: &str| {
        line(process, "invoke", "acquire", "nil") + &line(process, "ok", "acquire", token)
    };
    let released = |process| {
        line(process, "invoke", "release", "nil") + &line(process, "ok", "release", "nil")
    };
    workdir.write_file("twice.edn", &(held(1, "7") + &held(2, "8")));
    workdir.write_file("grows.edn", &(held(1, "7") + &released(1) + &held(2, "8")));
    workdir.write_file("stale.edn", &(held(1, "7") + &released(1) + &held(2, "7")));
    workdir.write_file("other.edn", &(held(1, "7") + &released(2)));
    workdir.write_file("again.edn", &(held(1, "7") + &held(1, "7") + &released(1)));
    for (model, file, code, expected) in [
        (
            "mutex",
            "twice.edn",
            1,
            "already held: acquire by process 1 (lines 1 to 2) had taken",
        ),
        ("mutex", "other.edn", 0, ""),
        (
            "owner-mutex",
            "other.edn",
            1,
            "Another process held the lock",
        ),
        ("owner-mutex", "again.edn", 1, "already held"),
        ("reentrant-mutex", "again.edn", 0, ""),
        ("fenced-mutex", "grows.edn", 0, ""),
        ("owner-mutex", "stale.edn", 0, ""),
        (
            "fenced-mutex",
            "stale.edn",
            1,
            "Its token 7 is not higher than that of acquire → token 7 by process 1 (lines 1 to 2)",
        ),
    ] {
        let output = workdir.run(&["check", "--model", model, file]);
        output.expect_code(code);
        assert_eq!(
            output.stdout,
            format!("{file} \t {}\n", code == 0),
            "{model}"
        );
        assert!(output.stderr.contains(expected), "{}", output.stderr);
    }
}

/// For each model of Jepsen and elle-cli: a valid history, an invalid history, and the expected message.
#[apply(fast!)]
fn jepsen_workloads_get_jepsen_verdicts() {
    let workdir = Workdir::new();
    let transfer = "transfer {:from 1 :to 2 :amount 5}";
    for (model, valid, invalid, message) in [
        (
            "unique-ids",
            &["generate → 1", "generate → 2"][..],
            &["generate → 1", "generate → 2", "generate → 1"][..],
            "1 was generated 2 times",
        ),
        (
            "fifo-queue",
            &["enqueue 1", "enqueue 2", "dequeue → 1"],
            &["enqueue 1", "enqueue 2", "dequeue → 2", "drain → [1]"],
            "2 was dequeued before 1, which was enqueued first",
        ),
        (
            "set-full",
            &["add 1", "read → []", "add 2", "read → [1 2]"],
            &["add 1", "read → [1]", "add 2", "read → [2]"],
            "1 was added, but is missing",
        ),
        (
            "bank",
            &["read → {1 10 2 0}", transfer, "read → {1 5 2 5}"],
            &["read → {1 10 2 0}", transfer, "read → {1 5 2 0}"],
            "the balances add up to 5 instead of 10",
        ),
        (
            "long-fork",
            &[
                "txn [[:w 1 1]]",
                "read → [[:r 1 1] [:r 2 nil]]",
                "txn [[:w 2 1]]",
                "read → [[:r 1 1] [:r 2 1]]",
            ],
            &[
                "read → [[:r 1 1] [:r 2 nil]]",
                "read → [[:r 2 1] [:r 1 nil]]",
            ],
            "one read saw 1 without 2, another 2 without 1",
        ),
        (
            "sequential",
            &[
                "add [0 \"a\"]",
                "add [0 \"b\"]",
                "read [0 nil] → [0 [nil \"a\"]]",
            ],
            &[
                "add [0 \"a\"]",
                "add [0 \"b\"]",
                "read [0 nil] → [0 [\"b\" nil]]",
            ],
            "b was seen without a, which was added first",
        ),
        (
            "comments",
            &["write 1", "write 2", "read → #{1 2}"],
            &["write 1", "write 2", "read → #{2}"],
            "2 was seen without 1",
        ),
    ] {
        workdir.write_file("sound.edn", &history(valid));
        workdir.write_file("wrong.edn", &history(invalid));
        let check = |file| workdir.run(&["check", "--model", model, file]);
        let output = check("sound.edn");
        output.expect_code(0);
        assert_eq!(output.stdout, "sound.edn \t true\n");
        let output = check("wrong.edn");
        output.expect_code(1);
        assert_eq!(output.stdout, "wrong.edn \t false\n");
        let text = output
            .stderr
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert!(text.contains(message), "{model}: {}", output.stderr);
    }
}

#[apply(fast!)]
fn jepsen_checker_options_are_supported() {
    let workdir = Workdir::new();
    let late = ["add 1", "read → []", "read → [1]"];
    workdir.write_file("late.edn", &history(&late));
    let transfer = "transfer {:from 2 :to 1 :amount 2}";
    let debt = ["read → {1 10 2 0}", transfer, "read → {1 12 2 -2}"];
    workdir.write_file("debt.edn", &history(&debt));
    // Operations without `:process`, as elle-cli has them.
    let fork = "[{:type :invoke, :f :read, :value [[:r 1 nil] [:r 2 nil]]}
                 {:type :ok, :f :read, :value [[:r 1 1] [:r 2 nil]]}
                 {:type :invoke, :f :read, :value [[:r 1 nil] [:r 2 nil]]}
                 {:type :ok, :f :read, :value [[:r 1 1] [:r 2 1]]}]";
    workdir.write_file("fork.edn", fork);
    for (arguments, code) in [
        (&["set-full", "late.edn"][..], 0),
        (&["set-full", "late.edn", "--claims", "linearizable"], 1),
        (&["bank", "debt.edn"], 1),
        (&["bank", "debt.edn", "--allow-negative-balances"], 0),
        (&["bank", "debt.edn", "-n", "--total-amount", "11"], 1),
        (&["long-fork", "fork.edn", "--group-size", "2"], 0),
        (&["long-fork", "fork.edn", "--group-size", "3"], 4),
    ] {
        let output = workdir.run(&[&["check", "--model"][..], arguments].concat());
        output.expect_code(code);
    }
    let text = workdir.run(&[
        "check", "--model", "set-full", "late.edn", "--report", "table",
    ]);
    assert!(
        text.stdout.contains("1 stable, after p50"),
        "{}",
        text.stdout
    );
}
