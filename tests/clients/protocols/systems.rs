//! Starts real systems on loopback ports, as single servers or small clusters.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::{Pid, Uid};

use crate::harness::{find_program, unavailable};
use crate::support::{Workdir, wait_until};

/// User id of `nobody`. Some programs refuse to run as root.
const NOBODY: u32 = 65534;

/// The path of a program that the test requires.
pub fn program(name: &str) -> PathBuf {
    find_program(name).unwrap_or_else(|| unavailable(name))
}

/// Returns free ports below the kernel's ephemeral range, each at most once per process.
pub fn ports<const COUNT: usize>() -> [u16; COUNT] {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let first = std::process::id() * 100;
    [(); COUNT].map(|()| {
        loop {
            let next = first.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed));
            let port = 20_000 + (next % 12_000) as u16;
            if TcpListener::bind(("127.0.0.1", port)).is_ok() {
                return port;
            }
        }
    })
}

pub struct Server {
    command: Command,
    child: Child,
    pub address: String,
}

impl Server {
    pub fn start(mut command: Command, log: &Path, port: u16) -> Server {
        let file = fs::File::options().create(true).append(true).open(log);
        let file = file.expect("a file for what it says");
        command
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(file.try_clone().expect("a file"))
            .stderr(file);
        Server {
            child: command.spawn().expect("the server starts"),
            command,
            address: format!("127.0.0.1:{port}"),
        }
    }

    /// Kills the server's process group with SIGKILL.
    pub fn kill(&mut self) {
        let _ = killpg(Pid::from_raw(self.child.id() as i32), Signal::SIGKILL);
        let _ = self.child.wait();
    }

    /// Restarts the server on its data directory and waits until it accepts connections.
    pub fn restart(&mut self) {
        self.child = self.command.spawn().expect("the server starts");
        wait_until("the server takes connections", || {
            // The server may fail to start while the kernel still holds resources of the previous process.
            if self.child.try_wait().expect("a child").is_some() {
                self.child = self.command.spawn().expect("the server starts");
            }
            std::net::TcpStream::connect(&self.address).ok()
        });
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Waits until `speak --ready` succeeds.
#[track_caller]
pub fn await_ready(workdir: &Workdir, speak: &[&str]) {
    wait_until("the system is ready", || {
        let mut command = workdir.command(&["speak"]);
        let status = command
            .args(speak)
            .arg("--ready")
            .stderr(Stdio::null())
            .status();
        status.expect("paxosctl runs").success().then_some(())
    });
}

pub fn command(program: &Path, line: &str) -> Command {
    let mut command = Command::new(program);
    command.args(line.split(' '));
    command
}

pub fn etcd(workdir: &Workdir) -> Server {
    let [server] = etcd_cluster(workdir);
    server
}

pub fn etcd_cluster<const COUNT: usize>(workdir: &Workdir) -> [Server; COUNT] {
    let program = program("etcd");
    // Allocate all ports in one call, so that they are distinct.
    let ports: [u16; 20] = ports();
    let (clients, peers) = (std::array::from_fn(|i| ports[i]), &ports[10..]);
    let members = peers.iter().take(COUNT).enumerate();
    let members = members.map(|(i, port)| format!("s{i}=http://127.0.0.1:{port}"));
    let members = members.collect::<Vec<_>>().join(",");
    let mut number = 0;
    clients.map(|port: u16| {
        let dir = workdir.path().join(format!("etcd-{number}"));
        let (dir, client) = (dir.display(), format!("http://127.0.0.1:{port}"));
        let peer = format!("http://127.0.0.1:{}", peers[number]);
        let line = format!(
            "--name s{number} --data-dir {dir} --listen-client-urls {client} \
             --advertise-client-urls {client} --listen-peer-urls {peer} \
             --initial-advertise-peer-urls {peer} --initial-cluster {members}"
        );
        number += 1;
        Server::start(
            command(&program, &line),
            &workdir.path().join("etcd.log"),
            port,
        )
    })
}

pub fn redis(workdir: &Workdir) -> Server {
    let program = program("redis-server");
    let [port] = ports();
    let dir = workdir.path().display();
    let line =
        format!("--port {port} --bind 127.0.0.1 --dir {dir} --appendonly yes --appendfsync always");
    Server::start(
        command(&program, &line),
        &workdir.path().join("redis.log"),
        port,
    )
}

/// Starts a master, a replica and one sentinel with a quorum of 1.
pub fn redis_with_sentinel(workdir: &Workdir) -> ([Server; 2], Server) {
    let program = program("redis-server");
    let [master, replica, sentinel] = ports();
    let start = |port: u16, more: &str| {
        let dir = workdir.path().join(format!("redis-{port}"));
        fs::create_dir(&dir).expect("a directory");
        let line = format!(
            "--port {port} --bind 127.0.0.1 --dir {}{more}",
            dir.display()
        );
        Server::start(command(&program, &line), &dir.join("log"), port)
    };
    let servers = [
        start(master, ""),
        start(replica, &format!(" --replicaof 127.0.0.1 {master}")),
    ];
    let file = workdir.write_file(
        "sentinel.conf",
        &format!(
            "port {sentinel}\nbind 127.0.0.1\nsentinel monitor m 127.0.0.1 {master} 1\n\
             sentinel down-after-milliseconds m 500\nsentinel failover-timeout m 2000\n"
        ),
    );
    let line = format!("{} --sentinel", file.display());
    let log = workdir.path().join("sentinel.log");
    (
        servers,
        Server::start(command(&program, &line), &log, sentinel),
    )
}

pub fn nats(workdir: &Workdir) -> Server {
    let program = program("nats-server");
    let [port] = ports();
    let dir = workdir.path().display();
    let line = format!("--addr 127.0.0.1 --port {port} --jetstream --store_dir {dir}");
    Server::start(
        command(&program, &line),
        &workdir.path().join("nats.log"),
        port,
    )
}

pub fn postgres(workdir: &Workdir) -> Server {
    postgres_with(workdir, &[])
}

/// Starts PostgreSQL with these files, given by name and contents, in its data directory.
pub fn postgres_with(workdir: &Workdir, files: &[(&str, &str)]) -> Server {
    let (initdb, program) = (program("initdb"), program("postgres"));
    let [port] = ports();
    let dir = workdir.path().join("postgres");
    fs::create_dir(&dir).expect("a directory");
    let mut init = command(
        &initdb,
        "--username postgres --auth trust --no-sync --pgdata",
    );
    init.arg(&dir).stdout(Stdio::null());
    let line = format!(
        "-p {port} -c listen_addresses=127.0.0.1 -k {} -D",
        dir.display()
    );
    let mut serve = command(&program, &line);
    serve.arg(&dir);
    if Uid::effective().is_root() {
        fs::set_permissions(workdir.path(), fs::Permissions::from_mode(0o755)).expect("its owner");
        chown(&dir, Some(NOBODY), Some(NOBODY)).expect("root may do that");
        init.uid(NOBODY).gid(NOBODY).current_dir(&dir);
        serve.uid(NOBODY).gid(NOBODY).current_dir(&dir);
    }
    assert!(init.status().expect("initdb runs").success());
    for (name, text) in files {
        let path = dir.join(name);
        fs::write(&path, text).expect("a file");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("its owner");
        if Uid::effective().is_root() {
            chown(&path, Some(NOBODY), Some(NOBODY)).expect("root may do that");
        }
    }
    Server::start(serve, &workdir.path().join("postgres.log"), port)
}
