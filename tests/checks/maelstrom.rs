//! Maelstrom nodes: correct nodes pass, buggy nodes are caught, and no process is left.
//!
//! `support/maelstrom/node.py` implements a correct and a buggy node for each workload. Faults are injected during the
//! runs.

use std::path::Path;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::harness::{Kind, Need, Test, Tests, require};
use crate::support::{Output, Workdir, assert_no_processes, spawn_until_stderr, wait_until};

/// Path of the test node. A second argument selects a variant, usually a buggy one.
fn node() -> String {
    require(&[Need::Python]);
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let node = root.join("tests/support/maelstrom/node.py");
    node.display().to_string()
}

fn test(workdir: &Workdir, workload: &str, more: &[&str], node_arguments: &[&str]) -> Output {
    let node = node();
    let mut arguments = vec!["maelstrom", "test", "-w", workload, "--bin", &node];
    arguments.extend(["--node-count", "3", "--time-limit", "1.5", "--rate", "60"]);
    arguments.extend(more);
    arguments.extend(["--", workload]);
    arguments.extend(node_arguments);
    workdir.run(&arguments)
}

/// Nodes run without a sandbox, so what they leave on the machine could change a replay.
#[apply(slow!)]
fn a_simulated_node_leaves_no_temporary_files_or_bytecode() {
    require(&[Need::Hosts]);
    let (workdir, packages) = (Workdir::new(), Workdir::new());
    packages.write_file("library.py", "");
    let script = format!(
        "#!/usr/bin/env python3\nimport runpy, sys, tempfile\nsys.path.append({:?})\nimport library\n\
         print(tempfile.mkdtemp(), file=sys.stderr)\nrunpy.run_path({:?}, run_name='__main__')\n",
        packages.path(),
        node()
    );
    workdir.write_script("node", &script);
    let plan = "version: 1\nsystem: {maelstrom: ./node unique-ids}\nworkload: unique-ids\ncluster: {servers: 1}\n\
                traffic: [{at: 0s, for: 1s, load: {clients: 2, rate: 20/s}}]\n";
    workdir.write_file("plan.yaml", plan);
    let first = workdir.run(&["run", "--sim", "plan.yaml", "--out", "first"]);
    first.expect_code(0);
    assert!(!packages.path().join("__pycache__").exists());
    let replay = workdir.run(&["run", "--sim", "first"]);
    let printed = &replay.expect_code(0).stdout;
    assert!(printed.contains("the replay is identical"), "{printed}");
}

/// Each workload, and the property that its buggy node violates.
const WORKLOADS: [(&str, &str); 10] = [
    ("echo", "echoed"),
    ("unique-ids", "unique"),
    ("broadcast", "agreement"),
    ("g-set", "agreement"),
    ("g-counter", "agreement"),
    ("pn-counter", "agreement"),
    ("lin-kv", "linearizable"),
    ("txn-list-append", "isolation"),
    ("txn-rw-register", "isolation"),
    ("kafka", "offsets"),
];

inventory::submit!(Tests(|| {
    let tests = WORKLOADS.map(|(workload, property)| {
        let name = format!("a_right_{workload}_node_passes_and_a_wrong_one_is_caught");
        Test::new(module_path!(), &name, Kind::Paced, move || {
            assert_detects_buggy_node(workload, property)
        })
        .costly_if(workload == "kafka")
    });
    tests.into()
}));

fn assert_detects_buggy_node(workload: &str, property: &str) {
    let workdir = Workdir::new();
    test(&workdir, workload, &["--latency", "3"], &[]).expect_code(0);
    let buggy = test(&workdir, workload, &[], &["lonely"]);
    buggy.expect_code(1);
    let violates = |check: &str| buggy.stdout.contains(&format!("\n  {check}: "));
    // Counters that never exchange their additions may still agree by chance, on a wrong sum.
    let has_wrong_sum = workload.ends_with("counter") && (violates("lost") || violates("invented"));
    assert!(
        violates(property) || has_wrong_sum,
        "{workload}: {}",
        buggy.stdout
    );
    // The report also shows the messages that led to the violation.
    let marked = buggy.stdout.contains("  !!! ");
    assert!(marked, "{workload}: {}", buggy.stdout);
}

/// On a busy machine, a message that was never polled leaves the run inconclusive.
#[apply(alone!)]
fn message_that_is_never_polled_is_lost() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    let output = test(&workdir, "kafka", &["--key-count", "2"], &["silent"]);
    output.expect_code(1);
    let expected = output.stdout.contains("is unseen: never polled: send k");
    assert!(expected, "{}", output.stdout);
}

#[apply(fast!)]
fn node_may_forward_a_request() {
    let workdir = Workdir::new();
    let output = test(&workdir, "lin-kv", &["--concurrency", "2n"], &["led"]);
    output.expect_code(0);
    assert!(output.stdout.contains("unknown 0"), "{}", output.stdout);
    // A forwarded request counts as a message between servers, whichever client sent it.
    let between = output.stdout.contains("between servers 0");
    assert!(!between, "{}", output.stdout);
}

#[apply(fast!)]
fn peer_messages_wait_for_init() {
    let workdir = Workdir::new();
    test(&workdir, "g-set", &[], &["slow"]).expect_code(0);
}

#[apply(fast!)]
fn duplicate_element_counts_as_present() {
    test(&Workdir::new(), "broadcast", &["--fast"], &["twice"]).expect_code(0);
}

#[apply(slow!)]
fn nodes_that_send_each_other_nothing_pass_with_partitions() {
    let workdir = Workdir::new();
    let faults = ["--nemesis", "partition", "--nemesis-interval", "1"];
    let faults = [&faults[..], &["--availability", "total"]].concat();
    let output = test(&workdir, "unique-ids", &faults, &[]);
    output.expect_code(0);
    let expected = "skipped: faults-bit";
    assert!(output.stdout.contains(expected), "{}", output.stdout);
    // Nodes that only use a service also pass.
    test(&workdir, "lin-kv", &faults[..4], &[]).expect_code(0);
}

#[apply(slow!)]
fn fast_mode_skips_idle_time() {
    let workdir = Workdir::new();
    let started = std::time::Instant::now();
    let node = node();
    let mut arguments = vec!["maelstrom", "test", "--bin", &node, "--fast"];
    // The final reads run in real time, so the round trip to the service must be well below the node's timeout of 1 s.
    arguments.extend(["--time-limit", "300", "--rate", "1", "--latency", "250"]);
    arguments.extend(["--node-count", "3", "--", "lin-kv"]);
    let output = workdir.run(&arguments);
    output.expect_code(0);
    // Latency still includes the virtual round trip, and no operation timed out.
    let median = output.stdout.split("ack latency p50 ").nth(1).unwrap();
    let median: f64 = median.split(" ms").next().unwrap().parse().unwrap();
    assert!((500.0..750.0).contains(&median), "{}", output.stdout);
    assert!(output.stdout.contains("unknown 0"), "{}", output.stdout);
    assert!(started.elapsed().as_secs() < 150, "{:?}", started.elapsed());
}

#[apply(slow!)]
fn message_and_latency_limits_are_checked() {
    let workdir = Workdir::new();
    let run_with_limit = |limit: &str| {
        let limits = ["--max-msgs-per-op", limit, "--max-median-latency", "5000"];
        let limits = [
            &limits,
            &["--max-latency", "20000", "--availability", "total"][..],
        ]
        .concat();
        test(&workdir, "broadcast", &limits, &[])
    };
    run_with_limit("1000").expect_code(0);
    let output = run_with_limit("0.5");
    output.expect_code(1);
    let expected = "messages per operation; the limit is 0.5";
    assert!(output.stdout.contains(expected), "{}", output.stdout);
}

#[apply(fast!)]
fn logging_and_transaction_options_apply() {
    let workdir = Workdir::new();
    let node = node();
    let mut arguments = vec!["maelstrom", "test", "-w", "txn-rw-register", "--bin", &node];
    arguments.extend(["--time-limit", "1", "--rate", "30", "--progress", "plain"]);
    arguments.extend(["--log-net-send", "--log-net-recv", "--log-stderr"]);
    arguments.extend(["--max-txn-length", "2", "--max-writes-per-key", "3"]);
    arguments.extend(["--key-count", "1", "--", "txn-rw-register"]);
    let output = workdir.run(&arguments);
    output.expect_code(0);
    let names = r#""node_id":"n5","node_ids":["n1","n2","n3","n4","n5"]"#;
    for expected in [names, "sent {", "received {", "n3: I am n3"] {
        assert!(
            output.stderr.contains(expected),
            "{expected}: {}",
            output.stderr
        );
    }
    let lines = output.stderr.lines();
    let transactions = lines.filter_map(|line| {
        let message = line.split_once("sent ")?.1;
        let message: serde_json::Value = serde_json::from_str(message).ok()?;
        message["body"]["txn"].as_array().cloned()
    });
    let transactions: Vec<_> = transactions.collect();
    assert!(transactions.len() > 10, "{}", transactions.len());
    assert!(transactions.iter().all(|steps| steps.len() <= 2));
    let mut steps = transactions.iter().flatten();
    let is_written = |step: &serde_json::Value| step[0] == "w" && step[2].as_u64() > Some(3);
    assert!(!steps.any(is_written), "{transactions:?}");
}

#[apply(fast!)]
fn node_names_and_zero_rate_are_accepted() {
    let workdir = Workdir::new();
    let node = node();
    let test = |more: &[&str]| {
        let base_args = ["maelstrom", "test", "--bin", &node, "--time-limit", "2"];
        workdir.run(&[&base_args, more].concat())
    };
    let plan = |more: &[&str]| {
        let output = test(&[more, &["--show-plan"]].concat());
        output.expect_code(0);
        output.stdout
    };
    let named = plan(&["--nodes", "n1, n2,n3", "--username", "root", "--no-ssh"]);
    assert!(named.contains("first: n1"), "{named}");
    assert!(named.contains("servers: 3"), "{named}");
    let repeated = plan(&["-n", "n0", "--node", "n1"]);
    assert!(!repeated.contains("first"), "{repeated}");
    assert!(repeated.contains("servers: 2"), "{repeated}");
    // As in Maelstrom, `--node-count` overrides `--nodes`.
    assert!(plan(&["--nodes", "a,b", "--node-count", "4"]).contains("servers: 4"));
    let output = test(&["--nodes", "n3,n1"]);
    output.expect_code(2);
    assert!(output.stderr.contains("--nodes n1,n2,n3"));

    // The node's arguments may appear anywhere.
    let alone = ["--rate", "0", "lin-kv", "--node-count", "2"];
    let output = test(&alone);
    output.expect_code(0);
    assert!(
        output.stdout.contains("2 acknowledged"),
        "{}",
        output.stdout
    );
    for (command, expected) in [
        ("serve", "report.html"),
        ("doc", "--help"),
        ("tset", "test"),
    ] {
        let output = workdir.run(&["maelstrom", command, "--port", "8080"]);
        output.expect_code(2);
        assert!(output.stderr.contains(expected), "{}", output.stderr);
    }
}

#[apply(fast!)]
fn invalid_node_program_is_diagnosed() {
    require(&[Need::Python]);
    let workdir = Workdir::new();
    workdir.write_file("plain.txt", "no program");
    workdir.write_script("ends.sh", "#!/bin/sh\necho 'no config' >&2\nexit 3\n");
    workdir.write_script(
        "prints.sh",
        "#!/bin/sh\necho 'my log' >&2\necho Starting\nread line\n",
    );
    workdir.write_script("alien.sh", "#!/no/such/shell\n");
    workdir.write_script("bare.py", "import sys\nprint('from where?')\n");
    workdir.write_script("windows.py", "#!/usr/bin/env python3\r\nimport sys\r\n");
    workdir.write_script("marked.py", "\u{feff}#!/usr/bin/env python3\nimport sys\n");
    workdir.write_script("archive.jar", "PK\0\0");
    for (program, expected) in [
        ("./missing", &["missing: No such file"][..]),
        ("./plain.txt", &["chmod +x"]),
        (
            "./ends.sh",
            &["n0 exited before it was ready (exit 3)", "| no config"],
        ),
        (
            "./prints.sh",
            &["is not a message", "Starting", "standard error", "| my log"],
        ),
        (
            "./alien.sh",
            &["the interpreter in its shebang line was not found"],
        ),
        (
            "./bare.py",
            &["no shebang line", "start it with `#!/usr/bin/env python3`"],
        ),
        ("./windows.py", &["CR LF", "sed -i 's/\\r$//' "]),
        ("./marked.py", &["byte order mark"]),
        (
            "./archive.jar",
            &["it is not an executable for this machine"],
        ),
    ] {
        let output = workdir.run(&["maelstrom", "test", "--node-count", "1", "--bin", program]);
        output.expect_code(3);
        for part in expected {
            assert!(output.stderr.contains(part), "{program}: {}", output.stderr);
        }
    }
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn malformed_response_is_quoted_in_the_summary() {
    require(&[Need::Python]);
    let workdir = Workdir::new();
    // This node echoes the request unchanged.
    let node = "#!/usr/bin/env python3\n\
                import json, sys\n\
                for line in sys.stdin:\n \
                  message = json.loads(line)\n \
                  body = message['body']\n \
                  if body['type'] == 'init': body = {'type': 'init_ok', 'msg_id': body['msg_id']}\n \
                  body['in_reply_to'] = body.pop('msg_id')\n \
                  print(json.dumps({'src': message['dest'], 'dest': message['src'], 'body': body}), flush=True)\n";
    workdir.write_script("mirror.py", node);
    let test = [
        "maelstrom",
        "test",
        "-w",
        "echo",
        "--bin",
        "mirror.py",
        "--fast",
    ];
    let output = workdir.run(&[&test[..], &["--node-count", "1", "--time-limit", "2"]].concat());
    output.expect_code(4);
    let (_, footer) = output
        .stdout
        .split_once("\nINCONCLUSIVE")
        .expect("a verdict");
    let footer = footer.replace("\n    ", " ");
    let expected = "  malformed answer of n0: `echo` was answered with `echo`, not `echo_ok`: {\"echo\":\"Please";
    assert_eq!(footer.matches(expected).count(), 1, "{footer}");
}

#[apply(slow!)]
fn summary_explains_missing_acknowledgements() {
    require(&[Need::Python]);
    let workdir = Workdir::new();
    let bugs = [
        (
            "answer['in_reply_to'] = 1001",
            "its `in_reply_to` is 1001, but the request's `msg_id` was 2: {",
        ),
        (
            "out['dest'] = 'n0'",
            "its `dest` is n0, but the request came from c2: {",
        ),
        (
            "out['dest'] = 'c1'",
            "its `dest` is c1, but the request came from c2: {",
        ),
        (
            "out['src'], out['dest'] = out['dest'], out['src']",
            "malformed answer of n0: its `dest` is n0, but the request came from c2: {",
        ),
        (
            "answer.update(type='error', code='22')",
            "`error` has no integer `code`: {",
        ),
        (
            "traceback.print_exc(); continue",
            "no answer, but an error of n0: KeyError: 'message'",
        ),
        ("continue", "no `echo` was answered with `echo_ok`"),
    ];
    for (number, (bug, expected)) in bugs.into_iter().enumerate() {
        let node = format!(
            "#!/usr/bin/env python3\n\
             import json, sys, traceback\n\
             for line in sys.stdin:\n \
               message = json.loads(line)\n \
               body = message['body']\n \
               if 'in_reply_to' in body: continue\n \
               answer = {{'type': body['type'] + '_ok', 'in_reply_to': body['msg_id']}}\n \
               out = {{'src': message['dest'], 'dest': message['src'], 'body': answer}}\n \
               try: body['type'] == 'init' or body['message']\n \
               except KeyError: {bug}\n \
               print(json.dumps(out), flush=True)\n"
        );
        let name = format!("wrong{number}.py");
        workdir.write_script(&name, &node);
        let test = ["maelstrom", "test", "-w", "echo", "--bin", &name, "--fast"];
        let output =
            workdir.run(&[&test[..], &["--node-count", "1", "--time-limit", "2"]].concat());
        output.expect_code(4);
        let footer = output.stdout.split_once("\nINCONCLUSIVE");
        let footer = footer.expect("a verdict").1.replace("\n    ", " ");
        assert!(footer.contains(expected), "{bug}: {footer}");
    }
}

#[apply(slow!)]
fn faults_affect_their_targets() {
    let workdir = Workdir::new();
    let plan = format!(
        "version: 1\n\
         system: {{maelstrom: \"{} broadcast\"}}\n\
         workload: broadcast\n\
         cluster: {{servers: 3}}\n\
         traffic: [{{at: 0s, for: 6s, load: {{clients: 3, rate: 50/s}}}}]\n\
         faults:\n  \
           - {{at: 1s, for: 500ms, drop: {{link: \"n0 -> n1\", kinds: [gossip]}}}}\n  \
           - {{at: 2s, for: 500ms, partition: \"n2 | rest\"}}\n  \
           - {{at: 3s, for: 300ms, pause: n1}}\n  \
           - {{at: 4s, restart: n2}}\n",
        node()
    );
    workdir.write_file("plan.yaml", &plan);
    let output = workdir.run(&["run", "plan.yaml", "--report", "json=result.json"]);
    // Accept any verdict: the restart may lose messages that the node had not gossiped yet, and a slow machine may
    // leave no time to read from it again.
    assert_ne!(output.code(), 3, "{}", output.stderr);
    let result = std::fs::read(workdir.path().join("result.json")).expect("a report");
    let result: serde_json::Value = serde_json::from_slice(&result).expect("JSON");
    let faults = result["faults"].as_array().expect("a list");
    assert_eq!(faults.len(), 4);
    assert!(
        faults.iter().all(|fault| fault["bit"] == true),
        "{faults:#?}"
    );
    let links = faults[0]["links"].as_array().expect("a list");
    assert_eq!(links.len(), 1);
    assert_eq!(links[0]["link"], "n0->n1");
    assert_no_processes(&workdir);
}

#[apply(slow!)]
fn clients_continue_after_a_node_restart() {
    let workdir = Workdir::new();
    // Write a separate key: the load may overwrite all its keys before reading one, which would hide a loss.
    let plan = format!(
        "version: 1\n\
         system: {{maelstrom: \"{} lin-kv\"}}\n\
         workload: lin-kv\n\
         cluster: {{servers: 2}}\n\
         traffic: [{{at: 0s, as: ann, write: {{99: 1}}}}, {{at: 0s, for: 4s, load: {{clients: 2, rate: 100/s}}}}]\n\
         faults: [{{at: 1s, kill: n0, restart_after: 300ms}}]\n",
        node()
    );
    workdir.write_file("plan.yaml", &plan);
    let output = workdir.run(&["run", "plan.yaml"]);
    output.expect_code(0);
    assert!(!output.stdout.contains("timed out"), "{}", output.stdout);
    for command in [&["up", "plan.yaml"][..], &["run", "plan.yaml", "--keep"]] {
        let output = workdir.run(command);
        output.expect_code(2);
        let expected = "` does not support Maelstrom nodes";
        assert!(output.stderr.contains(expected), "{}", output.stderr);
    }
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn no_node_outlives_a_killed_run() {
    let workdir = Workdir::new();
    let text = format!(
        "#!/bin/sh\nsetsid sh -c 'sleep 1000; : {}' &\n{} echo {0}\n",
        workdir.path().display(),
        node()
    );
    workdir.write_script("wrapper.sh", &text);
    let arguments = ["maelstrom", "test", "-w", "echo", "--bin", "./wrapper.sh"];
    let arguments = [&arguments[..], &["--progress", "plain"]].concat();
    let (mut run, _) = spawn_until_stderr(&workdir, &arguments, "traffic and faults", 1);
    // Four processes for each of five nodes: the reaper, the script, the program and the detached child.
    let all = wait_until("all run", || {
        let all = workdir.processes().len();
        (all >= 20).then_some(all)
    });
    assert!(all >= 20, "{all}");
    kill(Pid::from_raw(run.id() as i32), Signal::SIGKILL).expect("it runs");
    run.wait().expect("a child");
    assert_no_processes(&workdir);
}
