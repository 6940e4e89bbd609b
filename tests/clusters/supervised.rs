//! Long-lived external systems under the supervisor daemon: interactive commands and cleanup.
//!
//! The servers are roles of this test binary, so nothing needs to be installed.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream, ToSocketAddrs};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::hosts::{ROLE_ARG, role_arg};
use crate::support::{Output, Workdir, is_alive, spawn_until_stderr, wait_for_exit, wait_until};

/// An in-memory HTTP key-value server. Counts its starts in a file, and prints the count with its address.
#[apply(role!)]
fn server_role() {
    let address = role_arg();
    let mut starts = fs::read_to_string("lives").unwrap_or_default();
    starts.push('|');
    fs::write("lives", &starts).expect("its own directory");
    let listener = TcpListener::bind(&address).expect("its own address");
    let banner = format!("{address} life {}", starts.len());
    println!("\n{banner}");
    let values = Arc::new(Mutex::new(BTreeMap::from([("/life".to_owned(), banner)])));
    for stream in listener.incoming().flatten() {
        let values = Arc::clone(&values);
        // Ignore errors: readiness probes disconnect immediately.
        thread::spawn(move || drop(serve(&stream, &values)));
    }
}

/// Serves HTTP requests until the client disconnects.
fn serve(mut stream: &TcpStream, values: &Mutex<BTreeMap<String, String>>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let (mut request_line, mut length) = (String::new(), 0);
        if reader.read_line(&mut request_line)? == 0 {
            return Ok(());
        }
        loop {
            let mut header = String::new();
            reader.read_line(&mut header)?;
            let header = header.to_lowercase();
            match header.trim().split_once(':') {
                None => break,
                Some(("content-length", value)) => length = value.trim().parse().unwrap_or(0),
                Some(_) => {}
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body)?;
        let path = request_line
            .split(' ')
            .nth(1)
            .unwrap_or_default()
            .to_owned();
        let mut values = values.lock().expect("no thread panics");
        if request_line.starts_with("PUT") {
            let value = String::from_utf8_lossy(&body).into_owned();
            values.insert(path.clone(), value);
        }
        let value = values.get(&path).map_or("null", String::as_str);
        let length = value.len();
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{value}"
        )?;
    }
}

/// Prints a server's response, or exits with 9 if there is none.
#[apply(role!)]
fn ask_role() {
    let target = role_arg();
    let address = target.to_socket_addrs().expect("a known name").next();
    let address = address.expect("it has an address");
    let timeout = Duration::from_millis(700);
    let ask = || -> io::Result<String> {
        let mut stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        write!(stream, "GET /life HTTP/1.1\r\n\r\n")?;
        stream.shutdown(Shutdown::Write)?;
        let mut response = String::new();
        stream.read_to_string(&mut response).map(|_| response)
    };
    let response = ask();
    println!("\n{response:?}");
    std::process::exit(if response.is_ok() { 0 } else { 9 });
}

/// A working directory with `counter.yaml`.
fn workdir() -> Workdir {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    let own = test_binary();
    let text = format!(
        "version: 1\n\
         name: counter\n\
         servers:\n  \
           start: \"{own} {ROLE_FLAG} server_role\"\n  \
           env: {{{ROLE_ARG}: \"{{ip}}:7000\"}}\n  \
           ready: {{tcp: 7000}}\n\
         leader: {{run: \"cat {{here}}/leader\"}}\n\
         position: {{run: \"echo {{i}}\"}}\n\
         do: {{mark: \"sh -c 'echo marked; echo >> marks'\"}}\n\
         clients: {{speaks: http, port: 7000, read: \"GET /{{key}}\", write: \"PUT /{{key}} {{value}}\"}}\n"
    );
    workdir.write_file("counter.yaml", &text);
    workdir.write_file("leader", "s2\n");
    workdir
}

fn test_binary() -> String {
    let own = std::env::current_exe().expect("this program");
    own.to_str().expect("a path of the build").to_owned()
}

/// Stops all clusters on drop, for failed tests whose processes lack the working directory on their command line.
struct DownGuard<'a>(&'a Workdir);

impl Drop for DownGuard<'_> {
    fn drop(&mut self) {
        self.0.run(&["down", "--all"]);
    }
}

/// Starts the system by its absolute path, so that the processes of a failed test can be found by their command line.
#[track_caller]
fn up(workdir: &Workdir, more: &[&str]) -> Output {
    let file = workdir.path().join("counter.yaml");
    let file = file.to_str().expect("a path").to_owned();
    workdir.run(&[&["up", &file, "-d"], more].concat())
}

/// Sends a request to server `to` from inside node `from`.
fn query_from(workdir: &Workdir, from: &str, to: &str) -> Output {
    let to = format!("{ROLE_ARG}={to}:7000");
    let own = test_binary();
    let role = [ROLE_FLAG, "ask_role"];
    workdir.run(&[&["exec", from, "--", "env", &to, &own], &role[..]].concat())
}

fn state(workdir: &Workdir) -> Option<Value> {
    let file = workdir.path().join(".paxosctl/clusters/counter/kept.json");
    let text = fs::read(file).ok()?;
    Some(serde_json::from_slice(&text).expect("JSON"))
}

/// PIDs of the supervisor and of each host's init. No other process outlives them.
fn processes(workdir: &Workdir) -> Vec<u32> {
    let state = state(workdir).expect("it is up");
    let hosts = state["hosts"].as_array().expect("hosts").iter();
    let all = std::iter::once(&state["keeper"]).chain(hosts);
    all.map(|one| one["pid"].as_u64().expect("a pid") as u32)
        .collect()
}

#[track_caller]
fn assert_cleaned_up(workdir: &Workdir, processes: &[u32]) {
    let alive: Vec<&u32> = processes.iter().filter(|pid| is_alive(**pid)).collect();
    assert_eq!(alive, Vec::<&u32>::new());
    assert_eq!(state(workdir), None);
    assert!(!socket(workdir).exists());
    let mounts = fs::read_to_string("/proc/self/mountinfo").expect("/proc");
    let dir = workdir.path().to_str().expect("a path");
    assert!(!mounts.contains(dir), "{mounts}");
}

fn socket(workdir: &Workdir) -> PathBuf {
    let dir = workdir.path().join(".paxosctl/clusters/counter");
    dir.join("keeper.socket")
}

fn ps_row(workdir: &Workdir, node: &str) -> Vec<String> {
    let ps = workdir.run(&["ps"]);
    ps.expect_code(0);
    let mut lines = ps.stdout.lines();
    let line = lines.find(|line| line.starts_with(node));
    let line = line.unwrap_or_else(|| panic!("{}", ps.stdout));
    line.split_whitespace().map(str::to_owned).collect()
}

#[apply(fast!)]
fn system_runs_until_down_and_restarts_from_its_disks() {
    let workdir = workdir();
    let started = up(&workdir, &[]);
    started.expect_code(0);
    assert!(
        started.stderr.contains("(s2 is the leader)"),
        "{}",
        started.stderr
    );
    let before = processes(&workdir);
    assert_eq!(before.len(), 4);
    assert_eq!(
        ps_row(&workdir, "s1")[..4],
        ["s1", "up", "follower", "10.77.0.1"]
    );
    assert_eq!(ps_row(&workdir, "s2")[..3], ["s2", "up", "leader"]);

    let response = query_from(&workdir, "s1", "s3");
    response.expect_code(0);
    assert!(
        response.stdout.contains("10.77.0.3:7000 life 1"),
        "{}",
        response.stdout
    );
    workdir
        .run(&["exec", "s2", "sh", "-c", "exit 7"])
        .expect_code(7);
    let unknown_node = workdir.run(&["exec", "s9", "--", "true"]);
    unknown_node.expect_code(3);
    assert!(
        unknown_node.stderr.contains("the nodes are s1, s2, s3"),
        "{}",
        unknown_node.stderr
    );

    let logs = workdir.run(&["logs", "s2"]);
    logs.expect_code(0);
    let line = "s2       | 10.77.0.2:7000 life 1\n";
    assert!(logs.stdout.contains(line), "{}", logs.stdout);
    assert!(!logs.stdout.contains("s1 "), "{}", logs.stdout);

    let twice = up(&workdir, &[]);
    twice.expect_code(3);
    assert!(
        twice.stderr.contains("is already running"),
        "{}",
        twice.stderr
    );

    workdir.run(&["down"]).expect_code(0);
    assert_cleaned_up(&workdir, &before);
    let none = workdir.run(&["ps"]);
    none.expect_code(0);
    assert_eq!(none.stderr, "nothing is running\n");

    up(&workdir, &[]).expect_code(0);
    let response = query_from(&workdir, "s1", "s3");
    assert!(response.stdout.contains("life 2"), "{}", response.stdout);
    workdir.run(&["down"]).expect_code(0);
    up(&workdir, &["--fresh"]).expect_code(0);
    let response = query_from(&workdir, "s1", "s3");
    assert!(response.stdout.contains("life 1"), "{}", response.stdout);
    let before = processes(&workdir);
    workdir.run(&["down"]).expect_code(0);
    assert_cleaned_up(&workdir, &before);
}

#[apply(fast!)]
fn up_resumes_its_size_and_stops_without_its_directory() {
    let workdir = workdir();
    let _down = DownGuard(&workdir);
    up(&workdir, &["--servers", "2"]).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
    let refused = up(&workdir, &["--servers", "3"]);
    let stderr = &refused.expect_code(2).stderr;
    assert!(stderr.contains("; `--servers 2` resumes it"), "{stderr}");
    up(&workdir, &[]).expect_code(0);
    let before = processes(&workdir);
    assert_eq!(before.len(), 3);
    fs::remove_dir_all(workdir.path().join(".paxosctl")).expect("deleted");
    wait_until("the cluster stops", || {
        (!before.iter().copied().any(is_alive)).then_some(())
    });
    assert!(!workdir.path().join(".paxosctl").exists());
}

#[apply(fast!)]
fn killing_the_supervisor_leaves_nothing() {
    let workdir = workdir();
    up(&workdir, &[]).expect_code(0);
    let before = processes(&workdir);
    kill(Pid::from_raw(before[0] as i32), Signal::SIGKILL).expect("it runs");
    wait_until("all ends with the keeper", || {
        (!before.iter().copied().any(is_alive)).then_some(())
    });
    let ps = workdir.run(&["ps"]);
    ps.expect_code(0);
    assert!(ps.stderr.contains("was killed"), "{}", ps.stderr);
    let refused = workdir.run(&["exec", "s1", "--", "true"]);
    refused.expect_code(3);
    assert!(
        refused.stderr.contains("paxosctl down counter"),
        "{}",
        refused.stderr
    );
    workdir.run(&["down"]).expect_code(0);
    assert_cleaned_up(&workdir, &before);
    // `up` after a killed supervisor needs no `down` first.
    up(&workdir, &[]).expect_code(0);
    let second = processes(&workdir);
    kill(Pid::from_raw(second[0] as i32), Signal::SIGKILL).expect("it runs");
    wait_until("the keeper ends", || (!is_alive(second[0])).then_some(()));
    up(&workdir, &[]).expect_code(0);
    let third = processes(&workdir);
    // If a single host is killed, its server restarts in a new host.
    kill(Pid::from_raw(third[1] as i32), Signal::SIGKILL).expect("it runs");
    wait_until("s1 ends with its host", || {
        (ps_row(&workdir, "s1")[1] == "down").then_some(())
    });
    workdir.run(&["restart", "s1"]).expect_code(0);
    query_from(&workdir, "s2", "s1").expect_code(0);
    let fourth = processes(&workdir);
    assert_ne!(fourth[1], third[1]);
    workdir.run(&["down", "--all"]).expect_code(0);
    assert_cleaned_up(&workdir, &third);
    assert_cleaned_up(&workdir, &fourth);
    assert_cleaned_up(&workdir, &second);
}

#[apply(fast!)]
fn foreground_system_stops_on_ctrl_c() {
    let workdir = workdir();
    let file = workdir.path().join("counter.yaml");
    let arguments = ["up", file.to_str().expect("a path")];
    let (child, errors) = spawn_until_stderr(&workdir, &arguments, "Ctrl-C stops it", 1);
    let before = processes(&workdir);
    assert_eq!(before[0], child.id());
    assert_eq!(ps_row(&workdir, "s3")[1], "up");
    kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).expect("it runs");
    wait_for_exit(child).expect_code(130);
    let message = fs::read_to_string(errors).expect("a file");
    assert!(
        message.contains("the cluster `counter` is down"),
        "{message}"
    );
    assert_cleaned_up(&workdir, &before);
}

#[apply(fast!)]
fn faults_are_injected_and_healed_as_for_the_chat() {
    let workdir = workdir();
    up(&workdir, &[]).expect_code(0);
    let before = processes(&workdir);
    let run = |arguments: &[&str], code: i32| {
        let output = workdir.run(arguments);
        output.expect_code(code);
        output.stderr
    };
    assert!(run(&["kill", "s1"], 0).contains("s1"));
    assert_eq!(ps_row(&workdir, "s1")[1], "down");
    query_from(&workdir, "s2", "s1").expect_code(9);
    assert!(run(&["kill", "s1"], 4).contains("nothing changed"));
    run(&["restart", "s1"], 0);
    assert_eq!(ps_row(&workdir, "s1")[1], "up");
    wait_until("s1 serves again", || {
        let response = query_from(&workdir, "s2", "s1");
        response.stdout.contains("life 2").then_some(())
    });

    run(&["pause", "leader"], 0);
    assert_eq!(ps_row(&workdir, "s2")[1], "paused");
    query_from(&workdir, "s1", "s2").expect_code(9);
    run(&["resume", "all"], 0);
    query_from(&workdir, "s1", "s2").expect_code(0);

    run(&["partition", "s1 | rest"], 0);
    query_from(&workdir, "s1", "s2").expect_code(9);
    query_from(&workdir, "s2", "s3").expect_code(0);
    let ps = workdir.run(&["ps"]).stdout;
    let fault = ps.lines().find(|line| line.contains("partition s1 | rest"));
    let hit = fault.and_then(|line| line.split_whitespace().last()?.parse::<u64>().ok());
    assert!(hit.is_some_and(|hit| hit > 0), "{ps}");
    run(&["kill", "s3"], 0);
    run(&["heal"], 0);
    query_from(&workdir, "s1", "s2").expect_code(0);
    assert_eq!(ps_row(&workdir, "s3")[1], "up");
    assert!(run(&["heal"], 0).contains("nothing to heal"));

    run(&["drop", "s1 -> s2", "--for", "300ms"], 0);
    query_from(&workdir, "s1", "s2").expect_code(0);
    run(&["stop", "s2", "--restart-after", "100ms"], 0);
    assert_eq!(ps_row(&workdir, "s2")[1], "up");
    assert!(run(&["kill", "s7"], 2).contains("s7"));

    let exported = run(&["plan", "export", "-o", "again.yaml"], 0);
    assert!(exported.contains("6 faults are written"), "{exported}");
    run(&["validate", "again.yaml"], 0);
    let again = fs::read_to_string(workdir.path().join("again.yaml")).expect("a file");
    for line in [
        "partition: \"s1 | rest\"",
        "pause: s2}   # pause leader",
        "system:\n  name: counter",
    ] {
        assert!(again.contains(line), "{line}: {again}");
    }

    // Chat-only faults are rejected, as in a plan.
    assert!(run(&["mode", "s1", "d"], 2).contains("`mode` is supported only by the chat"));
    assert!(run(&["kill", "balancer"], 2).contains("balancer"));

    // A command that waits to heal a fault exits with the cluster.
    let timed_fault = ["pause", "s1", "--for", "1h"];
    let (child, _) = spawn_until_stderr(&workdir, &timed_fault, "healing in 1h", 1);
    run(&["down"], 0);
    wait_for_exit(child).expect_code(3);
    assert_cleaned_up(&workdir, &before);
    assert_eq!(workdir.processes(), Vec::<u32>::new());

    up(&workdir, &[]).expect_code(0);
    let before = processes(&workdir);
    let (child, _) = spawn_until_stderr(&workdir, &timed_fault, "healing in 1h", 1);
    kill(Pid::from_raw(before[0] as i32), Signal::SIGKILL).expect("it runs");
    let message = wait_for_exit(child);
    message.expect_code(3);
    run(&["down"], 0);
    assert_cleaned_up(&workdir, &before);
}

#[apply(fast!)]
fn upgrade_and_custom_steps_work_interactively() {
    let workdir = workdir();
    up(&workdir, &[]).expect_code(0);
    let _down = DownGuard(&workdir);
    let run = |arguments: &[&str], code: i32| {
        let output = workdir.run(arguments);
        output.expect_code(code);
        output.stderr
    };
    let new = format!(
        "#!/bin/sh\necho a new version\nexec '{}' \"$@\"\n",
        test_binary()
    );
    let new = workdir.write_file("counter-new", &new);
    let upgrade = ["restart", "s2", "--program", "./counter-new"];
    let message = run(&upgrade, 2);
    assert!(
        message.contains("counter-new; no server was stopped"),
        "{message}"
    );
    fs::set_permissions(&new, fs::Permissions::from_mode(0o700)).expect("its own file");
    run(&upgrade, 0);
    let printed = |node: &str| workdir.run(&["logs", node]).stdout;
    assert!(printed("s2").contains("a new version"));
    assert!(!printed("s1").contains("a new version"));
    query_from(&workdir, "s1", "s2").expect_code(0);
    // The upgrade persists across restarts.
    run(&["restart", "s2"], 0);
    assert_eq!(printed("s2").matches("a new version").count(), 2);

    let message = run(&["do", "mark", "ahead()"], 0);
    assert!(message.contains("s3 (marked)"), "{message}");
    let message = run(&["do", "mrak", "s1"], 2);
    assert!(message.contains("did you mean `mark`?"), "{message}");
    let message = run(&["do", "promote", "s1"], 2);
    assert!(
        message.contains("the system description defines mark"),
        "{message}"
    );

    run(&["plan", "export", "-o", "again.yaml"], 0);
    let again = fs::read_to_string(workdir.path().join("again.yaml")).expect("a file");
    let new = new.display();
    for line in [
        format!("restart: {{node: s2, program: \"{new}\"}}}}"),
        "do: {mark: s3}}   # mark ahead()".to_owned(),
    ] {
        assert!(again.contains(&line), "{line}: {again}");
    }
    run(&["validate", "again.yaml"], 0);
}

#[apply(fast!)]
fn chat_rejects_custom_steps_and_upgrades() {
    let workdir = Workdir::new();
    workdir.run(&["up", "quickstart", "-d"]).expect_code(0);
    let _down = DownGuard(&workdir);
    for (arguments, message) in [
        (
            &["do", "promote", "s2"][..],
            "the chat does not support `do`",
        ),
        (
            &["restart", "s2", "--program", "sh"],
            "the chat is built into paxosctl",
        ),
    ] {
        let refused = workdir.run(arguments);
        refused.expect_code(2);
        assert!(refused.stderr.contains(message), "{}", refused.stderr);
    }
}

#[apply(slow!)]
fn the_cluster_of_a_run_can_be_kept() {
    let workdir = workdir();
    let traffic = "traffic: [{at: 0s, for: 1s, load: {clients: 4, rate: 200/s}}]\n";
    let plan = format!("version: 1\nsystem: counter.yaml\ncluster: {{servers: 1}}\n{traffic}");
    let plan = workdir.write_file("counter-run.yaml", &plan);
    workdir.write_file("leader", "s1\n");
    let plan = plan.to_str().expect("a path");
    let output = workdir.run(&["run", plan, "--keep"]);
    output.expect_code(0);
    assert!(
        output.stderr.contains("is left running"),
        "{}",
        output.stderr
    );
    assert_eq!(ps_row(&workdir, "s1")[..3], ["s1", "up", "leader"]);
    query_from(&workdir, "s1", "s1").expect_code(0);
    let again = workdir.run(&["run", plan, "--keep"]);
    again.expect_code(3);
    assert!(
        again.stderr.contains("is already running"),
        "{}",
        again.stderr
    );
    workdir.run(&["restart", "s1"]).expect_code(0);
    workdir.run(&["logs", "s1"]).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
    assert_eq!(workdir.processes(), Vec::<u32>::new());

    // `--keep-on-fail` does not keep the cluster of a passing run.
    workdir.run(&["run", plan, "--keep-on-fail"]).expect_code(0);
    assert_eq!(workdir.run(&["ps"]).stderr, "nothing is running\n");
    assert_eq!(workdir.processes(), Vec::<u32>::new());

    // `up` also accepts a plan.
    workdir.run(&["up", plan, "-d"]).expect_code(0);
    assert_eq!(ps_row(&workdir, "s1")[..3], ["s1", "up", "leader"]);
    workdir.run(&["down"]).expect_code(0);
    assert_eq!(workdir.processes(), Vec::<u32>::new());
}

#[apply(fast!)]
fn missing_program_prints_install_hint() {
    let workdir = Workdir::new();
    let traffic = "traffic: [{at: 0s, for: 1s, load: {clients: 4, rate: 200/s}}]";
    let plan = format!("version: 1\nsystem: etcd\ncluster: {{servers: 3}}\n{traffic}\n");
    workdir.write_file("plan.yaml", &plan);
    for arguments in [
        &["up", "etcd", "-d"][..],
        &["up", "etcd"],
        &["run", "plan.yaml"],
    ] {
        let mut command = workdir.command(arguments);
        let child = command.env("PATH", workdir.path()).spawn();
        let output = wait_for_exit(child.expect("paxosctl starts"));
        output.expect_code(3);
        let message = output.stdout + &output.stderr;
        assert!(
            message.contains("sudo apt-get install -y etcd-server"),
            "{message}"
        );
    }
}

#[apply(slow!)]
fn supervised_etcd_is_reachable_with_etcdctl() {
    require(&[Need::Hosts, Need::Program("etcd"), Need::Program("etcdctl")]);
    let workdir = Workdir::new();
    let _down = DownGuard(&workdir);
    workdir.run(&["up", "etcd", "-d"]).expect_code(0);
    let run = |arguments: &[&str]| {
        let output = workdir.run(arguments);
        output.expect_code(0);
        output.stdout
    };
    let ctl = |node: &str, args: &str| {
        let line = format!("ETCDCTL_API=3 etcdctl {args}");
        run(&["exec", node, "--", "sh", "-c", &line])
    };
    assert_eq!(ctl("s1", "put x 5"), "OK\n");
    assert_eq!(ctl("s2", "get x"), "x\n5\n");
    run(&["kill", "leader"]);
    run(&["heal"]);
    wait_until("somebody leads", || {
        let ps = run(&["ps"]);
        (ps.contains(" leader ") && !ps.contains(" down ")).then_some(())
    });
    assert_eq!(ctl("s3", "get x"), "x\n5\n");
    run(&["down"]);
    run(&["up", "etcd", "-d"]);
    assert_eq!(ctl("s1", "get x"), "x\n5\n");
    run(&["down"]);
    assert_eq!(workdir.run(&["ps"]).stderr, "nothing is running\n");
}
