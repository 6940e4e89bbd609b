//! Uncaught exceptions as the real runtimes print them, in each place where a server may have one. A twin handles and logs each.

use std::process::Command;

use serde_json::{Value, json};

use crate::harness::{Need, require};
use crate::support::Workdir;
use crate::support::virtual_time::in_virtual_time;

/// Runs one server, whose load is a shell command on its host, and returns the result.
fn run(workdir: &Workdir, start: &str, load: &str, keys: &str) -> Value {
    require(&[Need::Hosts]);
    let system = json!({
        "servers": {"count": 1, "start": format!("sh -c \"{start}\""), "ready": {"prints": "standing by"}},
        "load": {"run": load, "in": "s1"},
        "checks": "true",
    });
    let plan = format!(
        "version: 1\nsystem: {system}\nsettle: 2s\nforbid: [panic]\ntraffic: [{{at: 0s, for: 300ms, load: {{clients: 1, rate: 20/s}}}}]\n{keys}"
    );
    workdir.write_file("plan.yaml", &plan);
    workdir.run(&["run", "plan.yaml", "--report=json"]).json()
}

fn panics(result: &Value) -> Vec<String> {
    let rows = result["panics"].as_array().into_iter().flatten();
    rows.map(|row| format!("{} x{}", row["message"], row["count"]))
        .collect()
}

/// Linux before 6.15 does not keep the exit status of another process's child.
fn observes_children(result: &Value) -> bool {
    !(result["notes"].to_string()).contains("child processes were not observed")
}

fn compile(workdir: &Workdir, command: &str) {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).current_dir(workdir.path());
    assert!(shell.status().expect("a shell").success(), "{command}");
}

/// The exception of each `fatal` place must be a crash, and that of each `survived` place one panic.
fn assert_recognized(workdir: &Workdir, program: &str, fatal: &[&str], survived: &[&str]) {
    let start = |mode: &str, places: &[&str]| format!("exec {program} {mode} {}", places.join(" "));
    let twin = start("handled", &[fatal, survived].concat());
    let twin = run(workdir, &twin, "true", "");
    assert_eq!(twin["verdict"], "pass", "{}", twin["reasons"]);

    let result = run(workdir, &start("uncaught", survived), "true", "");
    assert_eq!(result["verdict"], "violated", "{}", result["reasons"]);
    let found = panics(&result);
    if observes_children(&result) {
        assert_eq!(found.len(), survived.len(), "{found:#?}");
        for (panic, place) in found.iter().zip(survived) {
            assert!(panic.contains(place) && panic.ends_with("x1"), "{found:#?}");
        }
    }

    for place in fatal {
        let wait = "echo $$ >pid; echo standing by; until test -e go; do sleep 0.02; done";
        let start = format!("{wait}; {}", start("uncaught", &[place]));
        let load = "sh -c 'touch go; while kill -0 $(cat pid); do sleep 0.02; done'";
        let result = run(workdir, &start, load, "");
        let reasons = result["checks"].to_string();
        assert!(reasons.contains("s1 exited unexpectedly"), "{reasons}");
        assert!(reasons.contains(&format!("broken {place}")), "{reasons}");
        assert_eq!(panics(&result), [""; 0]);
    }
}

fn assert_python_is_recognized() {
    require(&[Need::Python]);
    let workdir = Workdir::new();
    workdir.write_file("raiser.py", include_str!("exceptions/raiser.py"));
    let survived = [
        "thread", "task", "stream", "protocol", "handler", "wsgi", "process", "child",
    ];
    assert_recognized(
        &workdir,
        "python3 {here}/raiser.py",
        &["main", "group"],
        &survived,
    );
}

#[apply(slow!)]
fn python_exceptions_are_recognized() {
    assert_python_is_recognized();
}

#[apply(costly!)]
fn python_exceptions_are_recognized_in_simulation() {
    in_virtual_time(assert_python_is_recognized);
}

#[apply(slow!)]
fn node_exceptions_are_recognized() {
    require(&[Need::Optional("node")]);
    let workdir = Workdir::new();
    workdir.write_file("raiser.js", include_str!("exceptions/raiser.js"));
    let fatal = ["main", "thread", "task", "handler"];
    assert_recognized(&workdir, "node {here}/raiser.js", &fatal, &["child"]);
}

#[apply(costly!)]
fn go_panics_are_recognized() {
    require(&[Need::Optional("go")]);
    let workdir = Workdir::new();
    workdir.write_file("raiser.go", include_str!("exceptions/raiser.go"));
    compile(&workdir, "go build raiser.go");
    let (fatal, survived) = (["main", "thread", "task"], ["handler", "child", "unlock"]);
    assert_recognized(&workdir, "{here}/raiser", &fatal, &survived);
}

#[apply(costly!)]
fn java_exceptions_are_recognized() {
    require(&[Need::Optional("javac")]);
    let workdir = Workdir::new();
    workdir.write_file("Raiser.java", include_str!("exceptions/Raiser.java"));
    compile(&workdir, "javac Raiser.java");
    let survived = ["thread", "task", "handler", "child"];
    assert_recognized(&workdir, "java -cp {here} Raiser", &["main"], &survived);
}

#[apply(costly!)]
fn rust_panics_are_recognized() {
    require(&[Need::Optional("rustc")]);
    let workdir = Workdir::new();
    workdir.write_file("raiser.rs", include_str!("exceptions/raiser.rs"));
    compile(&workdir, "rustc --edition 2024 raiser.rs");
    let survived = ["thread", "task", "handler", "child"];
    assert_recognized(
        &workdir,
        "env RUST_BACKTRACE=1 {here}/raiser",
        &["main"],
        &survived,
    );
}

/// Only the script's text tells an exception's message from later output, and a dead main thread from a logged traceback.
#[apply(simulated!)]
fn the_top_level_of_a_python_script_shows_whether_it_caught_an_exception() {
    require(&[Need::Python]);
    let run_script = |first: &str, caught: &str, last: &str| {
        let workdir = Workdir::new();
        let script = format!(
            "import os, threading, time, traceback\n{first}\nprint('standing by', flush=True)\n\
             while not os.path.exists('go'):\n    time.sleep(0.02)\n\
             try:\n    raise ValueError('first line' + '\\nmore' * 6)\n\
             except {caught}:\n    traceback.print_exc()\n{last}\n"
        );
        workdir.write_file("server.py", &script);
        run(&workdir, "exec python3 -S {here}/server.py", "touch go", "")
    };
    let thread = "threading.Thread(target=time.sleep, args=[600]).start()";
    let found = panics(&run_script(thread, "KeyboardInterrupt", ""));
    assert_eq!(found, [r#""ValueError: first line" x1"#]);
    let twin = run_script(thread, "ValueError", "");
    assert_eq!(twin["verdict"], "pass", "{}", twin["reasons"]);

    // A crash is judged at a stop too, where an orderly failure is not.
    let at_stop = "import signal; signal.signal(signal.SIGTERM, lambda *_: open('stop', 'w'))\n\
                   print('standing by', flush=True)\nwhile not os.path.exists('stop'): time.sleep(0.02)";
    let crash = run_script(at_stop, "KeyboardInterrupt", "")["checks"].to_string();
    assert!(
        crash.contains(r"shut down: exit 1\n  ValueError: first line"),
        "{crash}"
    );
    let twin = run_script(at_stop, "ValueError", "raise SystemExit(1)");
    assert_eq!(twin["verdict"], "pass", "{}", twin["reasons"]);
}

#[apply(simulated!)]
fn a_child_may_die_of_its_server_s_stop() {
    require(&[Need::Python]);
    let start =
        "trap 'python3 -S -c 1/0; exit 0' TERM; echo standing by; while true; do sleep 0.05; done";
    let faults = "faults: [{at: 100ms, stop: s1, restart_after: 100ms}]";
    let result = run(&Workdir::new(), start, "true", faults);
    assert_eq!(result["verdict"], "pass", "{}", result["reasons"]);
    // The same child counts again after the restart.
    let start = format!("test -e started && python3 -S -c 1/0; touch started; {start}");
    let found = panics(&run(&Workdir::new(), &start, "true", faults));
    assert_eq!(found, [r#""ZeroDivisionError: division by zero" x1"#]);
}

#[apply(fast!)]
fn only_a_child_that_signals_itself_has_crashed() {
    require(&[Need::Program("cc")]);
    let workdir = Workdir::new();
    workdir.write_file("signaller.c", include_str!("exceptions/signaller.c"));
    compile(&workdir, "cc -Wall -Werror -o signaller signaller.c");
    for (sender, verdict) in [("parent", "pass"), ("child", "violated")] {
        let start = format!(
            "echo standing by; until test -e go; do sleep 0.02; done; {{here}}/signaller {sender} && touch done; exec sleep 600"
        );
        let load = "sh -c 'touch go; until test -e done; do sleep 0.02; done'";
        let result = run(&workdir, &start, load, "");
        if observes_children(&result) {
            assert_eq!(result["verdict"], verdict, "{}", result["reasons"]);
            let crashes = "3 processes exited unexpectedly";
            assert_eq!(
                result.to_string().contains(crashes),
                sender == "child",
                "{result}"
            );
        }
    }
}
