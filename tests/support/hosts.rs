//! Hosts of their own for tests, and programs that the test itself plays in them.

use std::ffi::OsString;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use nix::unistd::Pid;
use paxosctl_hosts::{Host, HostSpec, Network, Program, Refused, Rule, Table, What};

use super::{Place, finish, wait_until};

/// A network, and a place for its hosts' directories.
pub struct Lan {
    pub place: Place,
    pub network: Network,
    names: Vec<(String, Ipv4Addr)>,
}

/// What was made; none if the machine does not let it be made, as [`Lan::of`] says.
pub fn allowed(made: Result<Host, Refused>) -> Option<Host> {
    match made {
        Ok(host) => Some(host),
        Err(refused @ Refused::Machine { .. }) => {
            let required = std::env::var("PAXOSCTL_REQUIRE_SYSTEMS");
            assert!(required.as_deref() != Ok("1"), "{refused}");
            eprintln!("skipped: {refused}");
            None
        }
        Err(refused) => panic!("{refused}"),
    }
}

impl Lan {
    /// A network for hosts `s1` to `sN`. Where the machine lets none be made, the test says so and is to
    /// pass, unless `PAXOSCTL_REQUIRE_SYSTEMS=1`.
    pub fn of(hosts: u8) -> Option<Lan> {
        let network = Network::start(7);
        let lan = Lan {
            place: Place::new(),
            network: network.expect("a thread"),
            names: (1..=hosts).map(|i| (format!("s{i}"), address(i))).collect(),
        };
        allowed(lan.try_start(1)).map(|_| lan)
    }

    pub fn spec(&self, number: u8) -> HostSpec {
        let name = format!("s{number}");
        let dir = self.place.path().join(&name);
        std::fs::create_dir_all(&dir).expect("a directory");
        HostSpec {
            names: self.names.clone(),
            ..HostSpec::new(&name, address(number), &dir)
        }
    }

    pub fn try_start(&self, number: u8) -> Result<Host, Refused> {
        Host::start(&self.network, &self.spec(number))
    }

    #[track_caller]
    pub fn start(&self, number: u8) -> Host {
        self.try_start(number)
            .unwrap_or_else(|refused| panic!("{refused}"))
    }

    /// Loses every packet from one host to another.
    pub fn cut(&self, from: &str, to: &str) {
        self.rule(from, to, 1.0, What::Drop);
    }

    /// Puts one rule called `f1` in force, and ends all others.
    pub fn rule(&self, from: &str, to: &str, probability: f64, what: What) {
        let rule = Rule {
            probability,
            ..Rule::new("f1", from, to, what)
        };
        let table = Table {
            generation: 1,
            rules: vec![rule],
        };
        self.network.set_links(table).expect("a sound table");
    }
}

pub fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 20, 30, number)
}

pub fn at(number: u8, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(address(number), port)
}

/// A program that writes what it says to `out` in its directory.
pub fn program(dir: &Path, argv: &[&str], env: &[(&str, &str)]) -> Program {
    let out = File::create(dir.join("out")).expect("a file");
    let env = env.iter().map(|(name, value)| (name.into(), value.into()));
    Program {
        argv: argv.iter().map(OsString::from).collect(),
        env: env.collect(),
        dir: dir.into(),
        stdin: None,
        stdout: OwnedFd::from(out.try_clone().expect("a file")),
        stderr: out.into(),
    }
}

/// Starts a shell with this line.
#[track_caller]
pub fn shell(host: &mut Host, dir: &Path, line: &str) -> Pid {
    let program = program(dir, &["sh", "-c", line], &[]);
    host.run(program)
        .unwrap_or_else(|refused| panic!("{refused}"))
}

/// Starts a test of the calling file that is marked as a role, in a host, with what it is told.
#[track_caller]
pub fn play(host: &mut Host, dir: &Path, role: &str, told: &str) -> Pid {
    let own = std::env::current_exe().expect("this program");
    let own = own.to_str().expect("a path of the build");
    let argv = [own, "--ignored", "--exact", role, "--nocapture"];
    let program = program(dir, &argv, &[(ROLE, told)]);
    host.run(program)
        .unwrap_or_else(|refused| panic!("{refused}"))
}

/// Plays a role in a process of this machine. What it makes and leaves lies in `place`.
pub fn outside(place: &Place, role: &str, told: &str) -> Child {
    Command::new(std::env::current_exe().expect("this program"))
        .args(["--ignored", "--exact", role, "--nocapture"])
        .env(ROLE, told)
        .env("TMPDIR", place.path())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("this program")
}

pub const ROLE: &str = "PAXOSCTL_TEST_ROLE";

/// What this process was told, if it plays a role.
pub fn told() -> Option<String> {
    std::env::var(ROLE).ok()
}

/// Waits for the end of a program, and says how it ended and what it wrote.
#[track_caller]
pub fn end(host: &mut Host, dir: &Path, pid: Pid) -> (String, String) {
    let how = wait_until("the program ends", || {
        let mut ended = host.ended().into_iter();
        ended.find(|(other, _)| *other == pid)
    });
    let out = std::fs::read(dir.join("out")).expect("a file");
    (how.1, String::from_utf8_lossy(&out).into_owned())
}

/// Where a program is missing, the test says so and is to pass, unless `PAXOSCTL_REQUIRE_SYSTEMS=1`.
pub fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).any(|dir| dir.join(program).exists());
    let required = std::env::var("PAXOSCTL_REQUIRE_SYSTEMS");
    assert!(
        found || required.as_deref() != Ok("1"),
        "{program} is missing"
    );
    if !found {
        eprintln!("skipped: {program} is not installed");
    }
    found
}

/// The user that owns nothing.
const NOBODY: u32 = 65_534;

/// Runs all tests of the calling file again, by a user who may do nothing special.
pub fn all_by_nobody() {
    if !nix::unistd::geteuid().is_root() || told().is_some() {
        return;
    }
    let place = Place::new();
    let own = std::env::current_exe().expect("this program");
    let tests = place.path().join("tests");
    super::copy_program(own, &tests);
    fs::set_permissions(place.path(), PermissionsExt::from_mode(0o755)).expect("opened");
    let mut command = Command::new(tests);
    command
        .args(["--test-threads=4", "--nocapture"])
        .current_dir("/")
        .uid(NOBODY)
        .gid(NOBODY)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let output = finish(command.spawn().expect("it may be run"));
    output.expect_code(0);
    // Where only root may use the device, the user is told what to do.
    let closed = output.stderr.contains("sudo chmod 666 /dev/net/tun");
    assert!(
        closed || !output.stderr.contains("skipped"),
        "{}",
        output.stderr
    );
}
