//! HTTP readiness probes of slow servers, in virtual time.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use super::{outcome, read, simulate, write_plan};
use crate::harness::{Need, require};
use crate::support::Workdir;

/// Simulates the written plan with an HTTP probe, a restart and further `faults`.
fn probe_after_restart(workdir: &Workdir, faults: &str, settle: &str) -> serde_json::Value {
    let faults = format!("faults: [{{at: 0s, restart: s1}}, {faults}");
    let plan = read(workdir, "", "plan.yaml")
        .replace("tcp: 7000", "http: {port: 7000, path: /}")
        .replace("faults: [", &faults);
    workdir.write_file("plan.yaml", &plan.replace("settle: 2s", settle));
    simulate(workdir, "run", &["plan.yaml"])
}

/// Answers one request at a time, after `CALL` seconds. With 0, it never answers every other request.
#[apply(role!)]
fn slow_http_server() {
    let seconds = env::var("CALL")
        .expect("seconds")
        .parse()
        .expect("a number");
    let (listener, mut ignored) = (
        TcpListener::bind("0.0.0.0:7000").expect("a port"),
        Vec::new(),
    );
    for (index, mut stream) in listener.incoming().flatten().enumerate() {
        if seconds == 0 && index % 2 == 0 {
            ignored.push(stream);
            continue;
        }
        let _ = stream.read(&mut [0; 1000]);
        thread::sleep(Duration::from_secs(seconds));
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
    }
}

#[apply(costly!)]
fn an_http_probe_outlasts_slow_and_ignored_requests() {
    require(&[Need::Hosts]);
    for seconds in [0, 2, 4, 6] {
        let workdir = Workdir::new();
        write_plan(&workdir, "slow_http_server", seconds);
        let result = probe_after_restart(&workdir, "", "settle: 10s");
        assert_eq!(outcome(&result, "settled"), "holds", "{seconds}");
    }
}

/// Is healthy until it is paused, and takes 5 s to say so.
#[apply(role!)]
fn expiring_http_server() {
    static STATUS: AtomicI32 = AtomicI32::new(200);
    thread::spawn(|| {
        let mut last = Instant::now();
        while std::mem::replace(&mut last, Instant::now())
            .elapsed()
            .as_secs()
            == 0
        {
            thread::sleep(Duration::from_millis(100));
        }
        STATUS.store(503, Ordering::SeqCst);
    });
    for mut stream in TcpListener::bind("0.0.0.0:7000")
        .expect("a port")
        .incoming()
        .flatten()
    {
        thread::spawn(move || {
            let _ = stream.read(&mut [0; 1000]);
            thread::sleep(Duration::from_millis(100));
            let status = STATUS.load(Ordering::SeqCst);
            thread::sleep(Duration::from_secs(5));
            let _ = write!(stream, "HTTP/1.1 {status} \r\n\r\n");
        });
    }
}

#[apply(slow!)]
fn a_request_from_before_the_last_heal_does_not_settle_a_server() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    write_plan(&workdir, "expiring_http_server", 0);
    let pause = "{when: {prints: {s1: began}, and: 1s}, for: 2s, pause: s1}, ";
    workdir.write_script("start.sh", "#!/bin/sh\necho began\nexec \"$@\"\n");
    let result = probe_after_restart(&workdir, pause, "settle: 10s");
    assert_eq!(outcome(&result, "settled"), "violated", "{result:#}");
}

/// Is fast until it restarts. Then it recovers for 27 s, and takes `CALL` seconds for each request. With 0, it ignores
/// the requests that came during the recovery.
#[apply(role!)]
fn recovering_http_server() {
    let seconds = env::var("CALL")
        .expect("seconds")
        .parse()
        .expect("a number");
    let restarts = u32::from(fs::create_dir("started").is_err());
    let recovered = Instant::now() + Duration::from_secs(27) * restarts;
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
    let mut ignored = Vec::new();
    for mut stream in listener.incoming().flatten() {
        let left = recovered - Instant::now();
        if seconds == 0 && !left.is_zero() {
            ignored.push(stream);
            continue;
        }
        let _ = stream.read(&mut [0; 1000]);
        thread::sleep(left + Duration::from_secs(seconds) * restarts);
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
    }
}

#[apply(slow!)]
fn an_http_probe_neither_swamps_nor_misses_a_recovering_server() {
    require(&[Need::Hosts]);
    for (seconds, settle) in [(0, "settle: 28s"), (6, "settle: 50s")] {
        let workdir = Workdir::new();
        write_plan(&workdir, "recovering_http_server", seconds);
        let result = probe_after_restart(&workdir, "", settle);
        assert_eq!(outcome(&result, "settled"), "holds", "{seconds}");
    }
}
