//! Two small stores, each with a correct and a faulty way to handle a failing disk. Both commit with `syncfs`.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::FileExt;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, process, thread};

use serde_json::{Value, json};

use crate::faults::overlapping_faults::register::role;

/// A record fills a page, so that no later record rewrites a page whose sync has failed.
const RECORD_BYTES: usize = 4096;
const RENEWAL_INTERVAL: Duration = Duration::from_millis(100);
const LEASE_TIME: Duration = Duration::from_millis(400);

#[derive(Debug, Clone, Copy)]
pub enum Quality {
    Correct,
    Faulty,
}

fn description(name: &str, quality: Quality, workload: &str) -> Value {
    let env =
        json!({"QUALITY": format!("{quality:?}"), "PEERS": "{servers:7001}", "OWN": "{ip}:7001"});
    json!({
        "name": "store",
        "servers": {"start": role(name), "env": env, "ready": {"tcp": 7000}},
        "clients": {"speaks": "lines"},
        "workloads": [workload],
    })
}

/// A set on one server, which reads its log for each read. The correct store exits on an I/O error; the faulty one ignores it.
pub fn journal(quality: Quality) -> Value {
    let mut system = description("journal_store", quality, "set");
    system["claims"] = json!("linearizable");
    system
}

/// An ID generator whose leader is the first server with a lease. The correct store renews a lease only after a write.
pub fn leased(quality: Quality) -> Value {
    description("leased_store", quality, "unique-ids")
}

fn is_faulty() -> bool {
    env::var("QUALITY").is_ok_and(|quality| quality == "Faulty")
}

fn append(mut log: &File, value: &Value) -> io::Result<()> {
    log.write_all(format!("{:RECORD_BYTES$}", value.to_string()).as_bytes())?;
    Ok(nix::unistd::syncfs(log)?)
}

fn open_log() -> io::Result<File> {
    File::options()
        .create(true)
        .read(true)
        .append(true)
        .open("log")
}

/// Answers each request with the value that `respond` returns, or with a definite failure.
fn serve(respond: impl Fn(&Value) -> Option<Value> + Sync) {
    let serve_client = |mut stream: &TcpStream| -> io::Result<()> {
        for line in BufReader::new(stream).lines() {
            let request: Value = serde_json::from_str(&line?)?;
            let response = match respond(&request) {
                Some(value) => json!({"id": request["id"], "type": "ok", "value": value}),
                None => json!({"id": request["id"], "type": "fail", "error": "cannot write"}),
            };
            stream.write_all(format!("{response}\n").as_bytes())?;
        }
        Ok(())
    };
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a free port");
    thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || serve_client(&stream));
        }
    });
}

#[apply(role!)]
fn journal_store() {
    // After a failed sync, what can be read need not be on the disk.
    let recover = || {
        let log = open_log()?;
        fs::write("log.new", fs::read("log")?)?;
        nix::unistd::syncfs(&log)?;
        fs::rename("log.new", "log")?;
        open_log()
    };
    let log = Mutex::new(recover().unwrap_or_else(|_| process::exit(2)));
    let read = |log: &File| -> io::Result<Value> {
        let mut bytes = vec![0; log.metadata()?.len() as usize];
        log.read_exact_at(&mut bytes, 0)?;
        let records = bytes.chunks(RECORD_BYTES);
        Ok(records.flat_map(serde_json::from_slice::<Value>).collect())
    };
    serve(|request| {
        let log = log.lock().expect("not poisoned");
        let result = match request["f"].as_str() {
            Some("read") => read(&log),
            _ => append(&log, &request["value"]).map(|()| Value::Null),
        };
        if result.is_err() && !is_faulty() {
            process::exit(2);
        }
        Some(result.unwrap_or(json!([])))
    });
}

#[apply(role!)]
fn leased_store() {
    let peers = env::var("PEERS").expect("the addresses of all servers");
    let own = env::var("OWN").expect("this server's address");
    let socket = UdpSocket::bind(&own).expect("a free port");
    let log = open_log().expect("a log");
    // The latest renewal by a server that precedes this one.
    let renewed = Mutex::new(None::<Instant>);
    thread::scope(|scope| {
        scope.spawn(|| {
            loop {
                if is_faulty() || append(&log, &json!("lease")).is_ok() {
                    for peer in peers.split(',').skip_while(|peer| *peer != own).skip(1) {
                        let _ = socket.send_to(b"renew", peer);
                    }
                }
                thread::sleep(RENEWAL_INTERVAL);
            }
        });
        scope.spawn(|| {
            while socket.recv(&mut [0; 8]).is_ok() {
                *renewed.lock().expect("not poisoned") = Some(Instant::now());
            }
        });
        serve(|_| {
            let renewed = *renewed.lock().expect("not poisoned");
            let is_leader = renewed.is_none_or(|renewed| renewed.elapsed() > LEASE_TIME);
            let id = json!(rand::random::<u64>() >> 12);
            (is_leader && append(&log, &id).is_ok()).then_some(id)
        });
    });
}
