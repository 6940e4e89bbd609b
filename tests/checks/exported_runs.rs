//! `check --model` on exported runs, its counts of comparisons, and its time budget.

use std::fmt::Write;

use serde_json::Value as Json;

use crate::support::Workdir;

/// Builds a sequential history. Each line of `script` is `PROCESS FUNCTION INPUT -> RESULT`, and `final` starts the
/// final reads. With `is_export`, the history ends like the export of a single-server run.
fn history(script: &str, is_export: bool) -> String {
    let (mut text, mut time, mut final_reads) = (String::new(), 0, None);
    for line in script.lines() {
        if line == "final" {
            final_reads = Some(time + 1000);
            continue;
        }
        let (call, result) = line.split_once(" -> ").expect("an answer");
        let [process, function, input] = call.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("no call: {call}");
        };
        let mark = final_reads.map_or("", |_| " :final? true");
        for (kind, value) in [("invoke", input), ("ok", result)] {
            time += 1000;
            let fields = format!(":process {process} :type :{kind} :f :{function} :value {value}");
            writeln!(text, "{{:time {time} {fields}{mark}}}").expect("memory");
        }
    }
    if is_export {
        let final_reads = final_reads.map_or("nil".to_owned(), |time| time.to_string());
        let run = r#""complete" true, "servers" 1, "running" 1, "final_reads_ns""#;
        text.truncate(text.len() - 2);
        writeln!(text, " :run {{{run} {final_reads}}}}}").expect("memory");
    }
    text
}

fn check(workdir: &Workdir, options: &str, text: &str) -> crate::support::Output {
    workdir.write_file("h.edn", text);
    let arguments = ["check"].into_iter().chain(options.split(' '));
    workdir.run(&arguments.chain(["h.edn"]).collect::<Vec<_>>())
}

#[apply(fast!)]
fn export_gets_the_same_checks_as_a_run() {
    let workdir = Workdir::new();
    let transfer = r#"{"from" 0, "to" 1, "amount" 5}"#;
    let lost_transfer = format!(
        "0 transfer {transfer} -> {transfer}\n0 read nil -> {{\"0\" -5, \"1\" 5}}\n\
         0 transfer {transfer} -> {transfer}\nfinal\n1 read nil -> {{\"0\" -5, \"1\" 5}}"
    );
    let lost_write = "0 txn [[\"w\" 1 1]] -> [[\"w\" 1 1]]\n0 txn [[\"w\" 2 1]] -> [[\"w\" 2 1]]\nfinal\n\
                      1 txn [[\"r\" 1 nil] [\"r\" 2 nil]] -> [[\"r\" 1 1] [\"r\" 2 nil]]";
    let lost_append = "0 txn [[\"append\" 1 1]] -> [[\"append\" 1 1]]\nfinal\n\
                       1 txn [[\"r\" 1 nil]] -> [[\"r\" 1 []]]";
    for (options, script) in [
        ("-m bank -n", &*lost_transfer),
        ("-m long-fork", lost_write),
        ("-m rw-register -c serializable", lost_write),
        ("-m list-append -c serializable", lost_append),
    ] {
        let output = check(&workdir, options, &history(script, true));
        output.expect_code(1);
        assert_eq!(output.stdout, "h.edn \t false\n", "{options}");
        assert!(output.stderr.contains("lost"), "{}", output.stderr);
    }
    workdir.write_file("h.edn", &history(lost_append, true));
    let piped = format!(
        "cat h.edn | '{}' check -m list-append -c serializable /dev/stdin",
        env!("CARGO_BIN_EXE_paxosctl")
    );
    let mut shell = std::process::Command::new("sh");
    let piped = shell
        .args(["-c", &piped])
        .current_dir(workdir.path())
        .output();
    assert_eq!(piped.expect("a shell").status.code(), Some(1));
    // Isolation levels alone allow the final read to be ordered first.
    let imported = history(lost_append, false);
    check(&workdir, "-m list-append -c serializable", &imported).expect_code(0);

    let cas = "0 write 1 -> 1\n0 cas [1 2] -> [1 2]\n1 read nil -> 2";
    check(&workdir, "-m register", &history(cas, true)).expect_code(0);
    check(&workdir, "-m register", &history(cas, false)).expect_code(2);

    // The first holder has no further operations, so its lock may have expired.
    let expired = "0 acquire nil -> 1\n1 acquire nil -> 2\n1 release nil -> nil";
    check(&workdir, "-m mutex", &history(expired, false)).expect_code(1);
    check(&workdir, "-m mutex", &history(expired, true)).expect_code(4);
}

#[apply(fast!)]
fn an_export_with_errors_outside_faults_is_inconclusive() {
    let workdir = Workdir::new();
    let script = "0 write 1 -> 1\n".repeat(31) + "0 read nil -> 1";
    let failed = ":type :fail :error \"connection refused\"";
    let text = history(&script, true).replacen(":type :ok", failed, 30);
    for (faults, code) in [("[]", 4), ("[[0 60000]]", 0)] {
        let text = text.replace(":run {", &format!(":run {{\"faults_ns\" {faults}, "));
        let output = check(&workdir, "-m register", &text);
        let is_named = output
            .expect_code(code)
            .stdout
            .contains("connection refused");
        assert_eq!(is_named, code == 4, "{}", output.stdout);
    }
}

#[apply(fast!)]
fn an_export_keeps_the_class_of_its_failures() {
    let workdir = Workdir::new();
    let script = "0 write 1 -> 1\n".repeat(31) + "0 read nil -> 1";
    for (class, code) in [("aborted", 0), ("error", 4)] {
        let failed = format!(":type :fail :error \"request aborted\" :failure :{class}");
        let text = history(&script, true).replacen(":type :ok", &failed, 30);
        let text = text.replace(":run {", ":run {\"faults_ns\" [], ");
        check(&workdir, "-m register", &text).expect_code(code);
    }
}

#[apply(fast!)]
fn comparisons_are_counted_and_zero_is_inconclusive() {
    let workdir = Workdir::new();
    let registers = "0 write 1 -> 1\n0 read nil -> 1\n0 read nil -> 1";
    let lists = "0 txn [[:append 1 1]] -> [[:append 1 1]]\n1 txn [[:r 1 nil]] -> [[:r 1 [1]]]";
    for (options, script, expected) in [
        ("-m register", registers, 2),
        ("-m register --claims read-your-writes", registers, 2),
        ("-m register --claims monotonic-reads", registers, 1),
        ("-m list-append", lists, 1),
    ] {
        let output = check(
            &workdir,
            &format!("{options} --verbose"),
            &history(script, false),
        );
        let json: Json = serde_json::from_str(&output.expect_code(0).stdout).expect("JSON");
        let claimed = json["checks"].as_array().and_then(|checks| checks.last());
        assert_eq!(
            claimed.unwrap_or(&json)["comparisons"],
            expected,
            "{options}"
        );
    }
    let no_write = history("0 read nil -> nil\n0 read nil -> nil", false);
    for claim in ["linearizable", "sequential", "session", "durable"] {
        check(
            &workdir,
            &format!("-m register --claims {claim}"),
            &no_write,
        )
        .expect_code(4);
    }
    for (options, write) in [
        ("-m register --claims sequential", "write"),
        ("-m counter", "add"),
    ] {
        let script = format!("0 read nil -> nil\n0 read nil -> nil\n0 {write} 1 -> 1");
        check(&workdir, options, &history(&script, false)).expect_code(4);
    }
}

#[apply(fast!)]
fn time_budget_limits_parsing_for_every_checker() {
    let workdir = Workdir::new();
    let padding = format!(";{}\n", "x".repeat(5 << 20));
    let registers = history("0 write 1 -> 1\n0 read nil -> 1", false);
    let lists = history("0 txn [[:append 1 1]] -> [[:append 1 1]]", false);
    for (options, text) in [
        ("-m register", &registers),
        ("-m register --claims session", &registers),
        ("-m list-append", &lists),
    ] {
        let options = format!("{options} --budget-seconds 0");
        let output = check(&workdir, &options, &format!("{text}{padding}"));
        let printed = format!("{}{}", output.expect_code(4).stdout, output.stderr);
        assert!(printed.contains("0 s of --budget-seconds"), "{printed}");
        assert!(output.stdout.ends_with("unknown\n"), "{printed}");
    }
}
