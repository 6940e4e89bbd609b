//! Verdicts on a machine that is busy with other work. Each server misses `settle` after a restart, for its own reason.

use std::hint::spin_loop;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs, io, thread};

use nix::time::{ClockId, clock_gettime};
use nix::unistd::setsid;
use serde_json::Value as Json;

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::{Workdir, wait_for_exit};

const THREADS_PER_CORE: usize = 10;

fn busy_threads() -> usize {
    THREADS_PER_CORE * thread::available_parallelism().map_or(1, usize::from)
}

fn spin() {
    loop {
        spin_loop();
    }
}

/// Spins until its input is closed.
#[apply(role!)]
fn busy_loop() {
    // The scheduler may treat a session as one task.
    setsid().expect("a session");
    thread::spawn(spin);
    let _ = io::read_to_string(io::stdin());
}

#[apply(role!)]
fn restarting_server() {
    if fs::File::create_new("started").is_err() {
        let used =
            || Duration::from(clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).expect("a clock"));
        match env::var("RESTART").expect("a behaviour").as_str() {
            "computes" => while used() < Duration::from_secs(1) {},
            behaviour => {
                for _ in (0..busy_threads()).filter(|_| behaviour == "spins") {
                    thread::spawn(spin);
                }
                loop {
                    thread::park();
                }
            }
        }
    }
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
    listener.incoming().for_each(drop);
}

/// Starts a run, and returns a function that waits for its `settled` check.
fn settled(restart: &str) -> impl FnOnce() -> Json + use<> {
    let workdir = Workdir::new();
    let own = env::current_exe().expect("this program");
    let plan = format!(
        "version: 1
system:
  servers: {{count: 1, start: \"'{}' {ROLE_FLAG} restarting_server\", env: {{RESTART: {restart}}}, ready: {{tcp: 7000}}}}
  clients: {{speaks: lines}}
  workloads: [unique-ids]
faults: [{{at: 0s, kill: s1}}]
settle: 2s
",
        own.display()
    );
    workdir.write_file("plan.yaml", &plan);
    let child = workdir
        .command(&["run", "plan.yaml", "--report=json"])
        .spawn();
    move || {
        let output = wait_for_exit(child.expect("it starts"));
        drop(workdir);
        let result: Json = serde_json::from_str(&output.stdout).expect(&output.stderr);
        let mut checks = result["checks"].as_array().expect("checks").iter();
        let check = checks.find(|check| check["property"] == "settled");
        check.unwrap_or_else(|| panic!("{result:#}")).clone()
    }
}

#[apply(alone!)]
fn a_starved_server_is_excused_but_not_one_that_hangs_or_spins() {
    require(&[Need::AllTests, Need::Hosts]);
    let spins = settled("spins")();
    let start = |_| {
        let mut command = Command::new(env::current_exe().expect("this program"));
        let child = command
            .args([ROLE_FLAG, "busy_loop"])
            .stdin(Stdio::piped())
            .spawn();
        child.expect("it starts")
    };
    let loops: Vec<Child> = (0..busy_threads()).map(start).collect();
    let [computes, hangs] = ["computes", "hangs"].map(settled).map(|wait| wait());
    for mut child in loops {
        child.wait().expect("it exits");
    }
    assert_eq!(computes["cause"], "starved", "{computes:#}");
    assert_eq!(hangs["outcome"], "violated", "{hangs:#}");
    assert_eq!(spins["outcome"], "violated", "{spins:#}");
}
