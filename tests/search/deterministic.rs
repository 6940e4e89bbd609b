//! `run --sim` on unmodified programs: replay, its verification, and the limits of the supervisor.
#![cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]

mod cancellation;
mod elsewhere;
mod explanations;
mod failpoints;
mod functions;
mod group_commit;
mod http_probes;
mod introspection;
mod platform;
mod prefix;

use std::hash::{BuildHasher, RandomState};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs, thread};

use nix::libc;
use nix::sys::socket::ControlMessageOwned::Ipv4PacketInfo;
use nix::sys::socket::{MsgFlags, recvmsg, setsockopt, sockopt};
use serde_json::Value as Json;

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::{Workdir, assert_no_processes};

/// A random number from the processor, if it has an instruction for that, and its counter.
#[cfg(target_arch = "x86_64")]
fn read_processor() -> (u64, u64) {
    use std::arch::x86_64::{_rdrand64_step, _rdtsc};
    let mut random = 0;
    // SAFETY: the processor has each instruction that is executed.
    unsafe {
        _ = is_x86_feature_detected!("rdrand") && _rdrand64_step(&mut random) == 1;
        (random, _rdtsc())
    }
}

#[cfg(target_arch = "aarch64")]
fn read_processor() -> (u64, u64) {
    let (random, counter);
    // SAFETY: the supervisor emulates both registers, even if the processor lacks `RNDR`.
    unsafe {
        std::arch::asm!("mrs {}, s3_3_c2_c4_0", "mrs {}, cntvct_el0", out(reg) random, out(reg) counter)
    };
    (random, counter)
}

/// Prints what differs between real runs, then listens.
#[apply(role!)]
fn leaking_server() {
    let (random, counter) = read_processor();
    println!(
        "{random} {counter} {} {:?} {:p}",
        RandomState::new().hash_one(0),
        SystemTime::now(),
        &random
    );
    fs::write("file", "text").expect("a file");
    println!(
        "{:?}",
        fs::metadata("file").and_then(|file| file.modified())
    );
    for path in [
        "/proc/self/stat",
        "/proc/self/status",
        "/proc/meminfo",
        "/proc/sys/kernel/random/boot_id",
    ] {
        println!("{}", fs::read_to_string(path).expect("a readable file"));
    }

    println!("{:?}", fs::read_link("/proc/self/fd/1"));
    let line = [std::io::IoSlice::new(b"appended\n")];
    // SAFETY: an `IoSlice` is a `struct iovec`.
    assert_eq!(
        unsafe { libc::pwritev2(1, line.as_ptr().cast(), 1, -1, libc::RWF_APPEND) },
        9
    );

    receive_packet_info();
    poll_until_woken();

    // A port is free as soon as it is closed.
    drop(TcpListener::bind("0.0.0.0:7001").expect("a port"));
    let listener = TcpListener::bind("0.0.0.0:7001").expect("the same port");
    let (is_done, started, sent) = (AtomicBool::new(false), Instant::now(), vec![7; 5 << 20]);
    thread::scope(|scope| {
        for name in ["a", "b", "c"] {
            // Enough calls that every seed preempts each thread many times.
            scope.spawn(move || (0..1000).for_each(|_| println!("{name}")));
        }
        scope.spawn(|| {
            TcpStream::connect("127.0.0.1:7001").and_then(|mut stream| stream.write_all(&sent))
        });
        scope.spawn(|| {
            let mut received = Vec::new();
            listener
                .accept()
                .and_then(|(mut stream, _)| stream.read_to_end(&mut received))
                .expect("a stream");
            assert!(received == sent);
            thread::sleep(Duration::from_millis(1));
            is_done.store(true, Ordering::SeqCst);
        });
        // Neither kind of busy-waiting may stop virtual time.
        while !is_done.load(Ordering::SeqCst) {
            std::hint::spin_loop();
        }
        while started.elapsed() < Duration::from_millis(200) {}
    });
    TcpListener::bind("0.0.0.0:7000")
        .expect("a port")
        .incoming()
        .for_each(drop);
}

fn receive_packet_info() {
    let socket = UdpSocket::bind("0.0.0.0:7001").expect("a port");
    setsockopt(&socket, sockopt::Ipv4PacketInfo, &true).expect("an option");
    socket.send_to(b"", "127.0.0.1:7001").expect("a datagram");
    let mut space = nix::cmsg_space!(libc::in_pktinfo);
    let received = recvmsg::<()>(
        socket.as_raw_fd(),
        &mut [],
        Some(&mut space),
        MsgFlags::empty(),
    );
    let Some(Ipv4PacketInfo(info)) = received.expect("a datagram").cmsgs().expect("room").next()
    else {
        panic!("no ancillary data");
    };
    assert_eq!(info.ipi_addr.s_addr.to_ne_bytes(), [127, 0, 0, 1]);
}

/// Busy-waits with the arguments of Go's poll, which is not intercepted.
fn poll_until_woken() {
    let sleeper = thread::spawn(|| thread::sleep(Duration::from_millis(5)));
    let mut events = [libc::epoll_event { events: 0, u64: 0 }; 128];
    // SAFETY: the buffer has room for 128 events.
    unsafe {
        let epoll = libc::epoll_create1(0);
        while !sleeper.is_finished() {
            libc::epoll_pwait(epoll, events.as_mut_ptr(), 128, 0, std::ptr::null());
        }
    }
}

/// Exits a second after it has become ready, and makes the system call `CALL` before.
#[apply(role!)]
fn exiting_server() {
    let _listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
    thread::sleep(Duration::from_secs(1));
    let call: i64 = env::var("CALL").expect("a call").parse().expect("a number");
    // SAFETY: the calls that the tests name accept a null pointer.
    unsafe { libc::syscall(call, 0_usize) };
    std::process::exit(1);
}

/// Appends ten lines to the file `ticks` in each second of its monotonic clock. A second thread, which is as fast, prints
/// a line if the two drift apart.
#[apply(role!)]
fn ticking_server() {
    static LEAD: AtomicI32 = AtomicI32::new(0);
    const TICK: Duration = Duration::from_millis(100);
    let _listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
    let mut file = fs::File::options()
        .create(true)
        .append(true)
        .open("ticks")
        .expect("a file");
    println!(
        "started with {} ticks",
        file.metadata().expect("a size").len()
    );
    thread::spawn(|| {
        loop {
            thread::sleep(TICK);
            if LEAD.fetch_sub(1, Ordering::SeqCst).abs() > 2 {
                println!("drifted apart");
            }
        }
    });
    loop {
        thread::sleep(TICK);
        LEAD.fetch_add(1, Ordering::SeqCst);
        file.write_all(b"\n").expect("a write");
    }
}

/// Writes the plan of a ticking server, with this fault and these further lines.
fn ticking_plan(fault: &str, more: &str) -> Workdir {
    let workdir = Workdir::new();
    write_plan(&workdir, "ticking_server", 0);
    let plan = read(&workdir, "", "plan.yaml").replace("faults: [", &format!("faults: [{fault}, "));
    workdir.write_file("plan.yaml", &(plan + more));
    workdir
}

/// Writes a plan for one server, which runs `role` through the script `start.sh`.
fn write_plan(workdir: &Workdir, role: &str, call: i64) {
    workdir.write_script("start.sh", "#!/bin/sh\nexec \"$@\"\n");
    let own = env::current_exe().expect("this program");
    let plan = format!(
        "version: 1
system:
  servers: {{count: 1, start: \"{{here}}/start.sh '{}' {ROLE_FLAG} {role}\", env: {{CALL: \"{call}\"}}, ready: {{tcp: 7000}}, needs_operator: true}}
  clients: {{speaks: lines}}
  workloads: [unique-ids]
faults: [{{at: 0s, for: 3s, clock: {{node: s1, jump: 1s}}}}]
settle: 2s
",
        own.display()
    );
    workdir.write_file("plan.yaml", &plan);
}

fn simulate(workdir: &Workdir, out: &str, arguments: &[&str]) -> Json {
    let output = workdir.run(
        &[
            &["run", "--sim", "--no-shrink", "--report=json", "--out", out],
            arguments,
        ]
        .concat(),
    );
    serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{}", output.stderr))
}

fn outcome<'a>(result: &'a Json, name: &str) -> &'a Json {
    let mut checks = result["checks"].as_array().into_iter().flatten();
    &checks
        .find(|check| check["property"] == name)
        .unwrap_or_else(|| panic!("no {name}: {result:#}"))["outcome"]
}

fn read(workdir: &Workdir, run: &str, file: &str) -> String {
    fs::read_to_string(workdir.path().join(run).join(file)).expect("a saved file")
}

/// Runs a plan and replays it. Returns the first result.
fn assert_replays(workdir: &Workdir, plan: &str) -> Json {
    let first = simulate(workdir, "first", &[plan]);
    assert_eq!(first["command"], "paxosctl run --sim first", "{first:#}");
    assert_eq!(
        (&first["world"], &first["simulation"]["gaps"]),
        (&"deterministic".into(), &Json::Array(Vec::new()))
    );
    let second = simulate(workdir, "the-replay", &["first"]);
    assert_eq!(
        outcome(&second, "replay"),
        "holds",
        "{:#}",
        second["simulation"]
    );
    for file in ["history.jsonl", "nodes/s1/output.log"] {
        assert!(
            read(workdir, "first", file) == read(workdir, "the-replay", file),
            "{file} differs"
        );
    }
    assert_no_processes(workdir);
    first
}

#[apply(slow!)]
fn only_the_seed_and_the_programs_decide_a_run() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    write_plan(&workdir, "leaking_server", 0);
    assert_eq!(
        outcome(&assert_replays(&workdir, "plan.yaml"), "nodes-alive"),
        "holds"
    );

    let other_seed = (test_settings::seed() + 1).to_string();
    simulate(&workdir, "other", &["plan.yaml", "--seed", &other_seed]);
    let schedule = |run| {
        read(&workdir, run, "nodes/s1/output.log")
            .lines()
            .filter(|line| line.len() == 1)
            .collect::<String>()
    };
    assert_ne!(schedule("first"), schedule("other"));

    workdir.write_script("start.sh", "#!/bin/sh\necho changed\nexec \"$@\"\n");
    let changed = simulate(&workdir, "changed", &["first"]);
    assert_eq!(outcome(&changed, "replay"), "inconclusive");
    let replay = &changed["simulation"]["replay"];
    assert_eq!(replay["diverged_after_us"], 0);
    assert!(
        replay["changed_programs"]
            .to_string()
            .ends_with("/start.sh\"]"),
        "{replay}"
    );
}

#[apply(slow!)]
fn a_failure_after_an_unmodelled_call_is_inconclusive() {
    require(&[Need::Hosts]);
    for (call, code) in [(libc::SYS_mq_unlink, 4), (libc::SYS_clone3, 1)] {
        let workdir = Workdir::new();
        write_plan(&workdir, "exiting_server", call);
        let result = simulate(&workdir, "run", &["plan.yaml"]);
        assert_eq!(result["exit_code"], code, "{result:#}");
        assert_eq!(
            result["reasons"].to_string().contains("`mq_unlink`"),
            code == 4
        );
        workdir.run(&["check", "run"]).expect_code(code);
    }
}

#[apply(slow!)]
fn a_search_replays_its_finding() {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    write_plan(&workdir, "exiting_server", libc::SYS_getpid);
    let output = workdir.run(&[
        "explore",
        "--sim",
        "--no-coverage",
        "plan.yaml",
        "--fail-fast",
        "--no-shrink",
        "--report=json",
    ]);
    let report: Json = serde_json::from_str(&output.expect_code(1).stdout).expect("a report");
    assert_eq!(
        report["findings"][0]["simulation"]["replays"], true,
        "{report:#}"
    );
}

#[apply(slow!)]
fn a_go_system_replays_under_each_class_of_fault() {
    require(&[Need::AllTests, Need::Disks, Need::Program("etcd")]);
    let workdir = Workdir::new();
    let plan = "version: 1
system: etcd
cluster: {servers: 3}
traffic: [{at: 0s, for: 9s, load: {clients: 6, rate: 20/s}}]
faults:
  - {at: 1s, for: 1s, slow_disk: {node: leader, by: 50ms}}
  - {at: 1s, for: 1s, clock: {node: s2, jump: -30s}}
  - {at: 2s, for: 500ms, delay: {link: leader -> followers, by: 30ms}}
  - {at: 3s, torn_write: follower, restart_after: 200ms}
  - {when: {syncs: {follower: \"*.wal\"}, stage: before, from: 5s}, power_off: trigger(), restart_after: 200ms}
";
    workdir.write_file("plan.yaml", plan);
    let result = assert_replays(&workdir, "plan.yaml");
    assert_eq!(result["verdict"], "pass", "{result:#}");
}

#[apply(slow!)]
fn a_c_system_loses_the_same_writes_in_each_power_loss() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    let plan = "version: 1
system:
  servers: {count: 1, start: \"redis-server --protected-mode no --appendonly yes --appendfsync no\", ready: {tcp: 6379}}
  clients: {speaks: redis, port: 6379}
  workloads: [set]
traffic: [{at: 0s, for: 2s, load: {clients: 2, rate: 50/s}}]
faults: [{at: 1s, power_off: s1, restart_after: 200ms}]
settle: 2s
";
    workdir.write_file("plan.yaml", plan);
    assert_eq!(
        outcome(&assert_replays(&workdir, "plan.yaml"), "lost"),
        "violated"
    );
}

#[apply(slow!)]
fn a_python_system_replays_its_stale_read() {
    require(&[Need::AllTests, Need::Hosts, Need::Python]);
    let workdir = Workdir::new();
    workdir.run(&["system", "new", "--example"]).expect_code(0);
    // The scripted write and read show the anomaly, so a light load is enough.
    let plan = include_str!("../../plans/own/cut-off.yaml").replace("rate: 30/s", "rate: 4/s");
    workdir.write_file("plan.yaml", &plan);
    assert_eq!(assert_replays(&workdir, "plan.yaml")["expected"], true);
}

#[apply(fast!)]
fn options_that_need_real_time_or_the_chat_are_refused() {
    let workdir = Workdir::new();
    for (option, reason) in [("--keep", "cannot be kept"), ("--watch", "--watch")] {
        let output = workdir.run(&["run", "--sim", "etcd/leader-kill", option]);
        assert!(
            output.expect_code(2).stderr.contains(reason),
            "{}",
            output.stderr
        );
    }
}

#[apply(slow!)]
fn only_a_monotonic_clock_fault_changes_timeouts() {
    require(&[Need::Hosts]);
    for (kind, ticks) in [("clock", 20), ("monotonic_clock", 40)] {
        let faults = format!(
            "{{at: 0s, for: 1s, {kind}: {{node: s1, rate: 3}}}}, {{when: {{after: f1, and: 1020ms}}, restart: s1}}"
        );
        let workdir = ticking_plan(&faults, "");
        // The jump of another fault is no part of the drift.
        let effects = assert_replays(&workdir, "plan.yaml")["faults"].to_string();
        assert!(effects.contains("drifted by +2 s"), "{effects}");
        let output = read(&workdir, "first", "nodes/s1/output.log");
        assert!(
            output.contains(&format!("started with {ticks} ticks")),
            "{output}"
        );
    }
    let workdir = ticking_plan("{at: 0s, monotonic_clock: {node: s1, rate: 3}}", "");
    let output = workdir.run(&["run", "plan.yaml"]);
    assert!(output.expect_code(2).stderr.contains("--sim"));
}

#[apply(slow!)]
fn a_stall_delays_one_thread_of_a_process() {
    require(&[Need::AllTests, Need::Hosts]);
    for (more, drifts) in [("", false), ("stalls: 4s\n", true)] {
        let workdir = ticking_plan("{at: 0s, for: 60s, clock: {node: s1, jump: 1s}}", more);
        let result = assert_replays(&workdir, "plan.yaml");
        assert_eq!(result["simulation"]["stalls"] != 0, drifts);
        assert_eq!(
            read(&workdir, "first", "nodes/s1/output.log").contains("drifted apart"),
            drifts
        );
    }
}

#[apply(slow!)]
fn a_server_crashes_between_two_writes() {
    require(&[Need::Disks]);
    // The writer is held during the delay.
    let fault = "{when: {writes: {s1: ticks}, nth: 7, and: 500ms}, kill: s1, restart_after: 10ms}";
    let workdir = ticking_plan(fault, "");
    assert_replays(&workdir, "plan.yaml");
    let output = read(&workdir, "first", "nodes/s1/output.log");
    assert!(output.contains("started with 7 ticks"), "{output}");
}

#[apply(role!)]
fn creating_server() {
    let _listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
    for number in 1..=u32::MAX {
        thread::sleep(Duration::from_millis(100));
        println!("{number}: {:?}", fs::create_dir(format!("dir{number}")));
    }
}

#[apply(slow!)]
fn a_call_that_was_held_before_its_effect_is_repeated() {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    write_plan(&workdir, "creating_server", 0);
    let fault = "{when: {creates: {s1: dir3}, stage: before, and: 200ms}, for: 10ms, pause: s1}";
    let plan = read(&workdir, "", "plan.yaml").replace("faults: [", &format!("faults: [{fault}, "));
    workdir.write_file("plan.yaml", &plan);
    simulate(&workdir, "first", &["plan.yaml"]);
    let output = read(&workdir, "first", "nodes/s1/output.log");
    assert!(output.contains("\n3: Ok(())\n4: Ok(())"), "{output}");
}

#[apply(costly!)]
fn a_replay_stops_for_a_debugger_until_down() {
    require(&[Need::Disks]);
    let workdir = ticking_plan("{at: 0s, for: 1s, slow_disk: {node: s1, by: 1ms}}", "");
    simulate(&workdir, "first", &["plan.yaml"]);
    let stop_at = |time| workdir.run(&["run", "--sim", "first", "--stop-at", time, "--out", time]);
    assert!(stop_at("1h").expect_code(2).stderr.contains("ended before"));

    let stopped = stop_at("1520ms");
    let mut rows = stopped.expect_code(0).stdout.lines();
    let pid = rows.find_map(|row| row.strip_prefix("s1 ")?.split_whitespace().next());
    let status =
        fs::read_to_string(format!("/proc/{}/status", pid.unwrap_or("0"))).unwrap_or_default();
    let down = workdir.run(&["down"]);
    assert!(down.expect_code(0).stderr.contains("is down"));
    assert!(
        status.contains("T (stopped)") && status.contains("TracerPid:\t0"),
        "{status}"
    );
    assert_eq!(read(&workdir, "1520ms", "nodes/s1/data/ticks").len(), 15);
    assert_no_processes(&workdir);

    workdir.write_script("start.sh", "#!/bin/sh\necho changed\nexec \"$@\"\n");
    assert!(stop_at("1s").expect_code(3).stderr.contains("diverged"));
}

/// After a restart, it works through `CALL` steps, each in a thread that yields often. With no steps, it hangs instead.
#[apply(role!)]
fn yielding_server() {
    if fs::create_dir("started").is_err() {
        match env::var("CALL").expect("steps").parse().expect("a number") {
            0 => thread::sleep(Duration::from_secs(3600)),
            steps => (0..steps).for_each(|_: u32| {
                let step = thread::spawn(|| (0..300).for_each(|_| thread::yield_now()));
                step.join().expect("a step");
            }),
        }
    }
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
    listener.incoming().for_each(drop);
}

#[apply(costly!)]
fn throttling_does_not_violate_a_time_limit() {
    require(&[Need::Hosts]);
    for (steps, settled) in [(1, "holds"), (1000, "inconclusive"), (0, "violated")] {
        let workdir = Workdir::new();
        write_plan(&workdir, "yielding_server", steps);
        let plan = read(&workdir, "", "plan.yaml");
        workdir.write_file(
            "plan.yaml",
            &plan.replace("faults: [", "faults: [{at: 0s, restart: s1}, "),
        );
        let result = simulate(&workdir, "run", &["plan.yaml"]);
        assert_eq!(outcome(&result, "settled"), settled, "{result:#}");
    }
}

#[apply(slow!)]
fn a_replay_compares_paths_and_modes_even_if_the_server_did_not_start() {
    require(&[Need::Hosts]);
    for change in [
        "mkdir N; rmdir N",
        "ln -s N link",
        "touch file; chmod 60N file",
    ] {
        let workdir = Workdir::new();
        write_plan(&workdir, "unused", 0);
        for (number, out, input, differs) in [
            ("1", "first", "plan.yaml", false),
            ("1", "same", "first", false),
            ("2", "other", "first", true),
        ] {
            workdir.write_script(
                "start.sh",
                &format!("#!/bin/sh\n{}\n", change.replace('N', number)),
            );
            let result = simulate(&workdir, out, &[input]);
            assert_eq!(
                result["simulation"]["replay"]["diverged_after_us"].is_u64(),
                differs,
                "{result:#}"
            );
        }
    }
}
