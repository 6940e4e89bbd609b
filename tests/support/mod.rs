//! Shared helpers of the end-to-end tests: running the built program, a working directory per test, and process
//! cleanup.

pub mod browser;
pub mod disk_host;
pub mod hosts;
pub mod image_user;
pub mod images;
pub mod live_cluster;
pub mod registry;
pub mod short_plan;
pub mod stub_cluster;
pub mod synthetic_run;
pub mod virtual_time;
pub mod webdriver;

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::LazyLock;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use paxosctl::internal::Clusters;
use paxosctl_hosts::process::Identity;

use crate::harness::find_program;

/// Timeout for any single command or wait in a test. The slowest command takes about 70 s on two cores.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(300);

/// `PATH` for commands. If `python3` is a shim of a version manager such as pyenv, the directory of the real interpreter
/// comes first: a shim costs ten times the interpreter's start-up, and some tests start hundreds of Python servers.
static SEARCH_PATH: LazyLock<OsString> = LazyLock::new(|| {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let interpreter_dir = || {
        let shim =
            find_program("python3").filter(|found| found.iter().any(|part| part == "shims"))?;
        let query = [
            "-c",
            "import os, sys; print(os.path.dirname(sys.executable))",
        ];
        let output = Command::new(shim).args(query).output().ok()?;
        let dir = String::from_utf8(output.stdout).ok()?;
        output
            .status
            .success()
            .then(|| PathBuf::from(dir.trim_end()))
    };
    let dirs = interpreter_dir()
        .into_iter()
        .chain(std::env::split_paths(&path));
    std::env::join_paths(dirs).expect("directories without a colon")
});

/// A temporary working directory for paxosctl. On drop, every process with this directory on its command line is
/// killed.
pub struct Workdir {
    dir: tempfile::TempDir,
}

/// Exit status and output of a command.
#[derive(Debug)]
pub struct Output {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

impl Output {
    /// The exit code as a shell reports it: 128 plus the signal number if a signal terminated the command.
    pub fn code(&self) -> i32 {
        let signal = self.status.signal().map(|signal| 128 + signal);
        self.status.code().or(signal).expect("it has ended")
    }

    /// Asserts the exit code, and prints stdout and stderr on a mismatch.
    #[track_caller]
    pub fn expect_code(&self, code: i32) -> &Output {
        assert_eq!(
            self.code(),
            code,
            "stdout:\n{}\nstderr:\n{}",
            self.stdout,
            self.stderr
        );
        self
    }

    /// Parses stdout, and prints stderr if that is not JSON.
    #[track_caller]
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.stdout).expect(&self.stderr)
    }
}

impl Workdir {
    pub fn new() -> Workdir {
        Workdir {
            dir: tempfile::Builder::new()
                .prefix("paxosctl-test-")
                .tempdir()
                .expect("a temporary directory"),
        }
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Writes a file below the directory, and returns its path.
    pub fn write_file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path().join(name);
        fs::create_dir_all(path.parent().expect("below the place")).expect("a directory");
        fs::write(&path, text).expect("a file");
        path
    }

    /// Like [`Workdir::write_file`], for an executable script.
    pub fn write_script(&self, name: &str, text: &str) -> PathBuf {
        let (draft, path) = (
            self.write_file(&format!("{name}.draft"), text),
            self.path().join(name),
        );
        copy_program(&draft, &path);
        fs::remove_file(draft).expect("removed");
        path
    }

    /// A paxosctl command that runs in this directory with a clean environment.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.clean_command(env!("CARGO_BIN_EXE_paxosctl"));
        command.args(arguments);
        command
    }

    /// A shell command that runs in this directory with a clean environment and paxosctl in `PATH`.
    pub fn shell(&self, line: &str) -> Command {
        let program = Path::new(env!("CARGO_BIN_EXE_paxosctl"));
        let mut path = program
            .parent()
            .expect("a directory")
            .as_os_str()
            .to_owned();
        path.push(":");
        path.push(&*SEARCH_PATH);
        let mut command = self.clean_command("sh");
        command.args(["-c", line]).env("PATH", path);
        command
    }

    /// A command that runs in this directory with a clean environment, in which paxosctl has a fixed default seed.
    pub fn clean_command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        // Compose services prefer an engine's images, and no test may use the developer's engine.
        let no_engine = format!("unix://{}/no-engine.sock", self.path().display());
        command
            .env("DOCKER_HOST", &no_engine)
            .env("CONTAINER_HOST", &no_engine)
            .current_dir(self.path())
            .env_remove("CI")
            .env_remove("GITHUB_ACTIONS")
            .env_remove("GITHUB_STEP_SUMMARY")
            .env_remove("GITHUB_WORKSPACE")
            .env_remove("NO_COLOR")
            .env_remove("CLICOLOR_FORCE")
            .env_remove("PAXOSCTL_PLANTED_BUG")
            .env("PAXOSCTL_TEST_SEED", test_settings::seed().to_string())
            .env("USER", "tester")
            .env("PATH", &*SEARCH_PATH)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs paxosctl to completion.
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> Output {
        let arguments = [arguments, virtual_time::options(arguments)].concat();
        let child = self.command(&arguments).spawn().expect("paxosctl starts");
        wait_for_exit(child)
    }

    /// Simulates a plan, with the JSON report on stdout. Spaces separate the `arguments` of `run`.
    #[track_caller]
    pub fn simulate(&self, arguments: &str) -> Output {
        let arguments = format!("run --sim --no-shrink --report=json {arguments}");
        self.run(&Vec::from_iter(arguments.split(' ')))
    }

    /// PID of a cluster's supervisor, if that is alive.
    pub fn supervisor(&self, cluster: &str) -> Option<u32> {
        let state = Clusters::new(&self.path().join(".paxosctl")).any(cluster);
        Some(state.ok()??.supervisor()?.pid)
    }

    /// PIDs of all processes with this directory on their command line.
    pub fn processes(&self) -> Vec<u32> {
        processes_matching(&self.path().display().to_string())
    }
}

impl Drop for Workdir {
    fn drop(&mut self) {
        // A supervisor does not have the directory on its command line.
        let clusters = fs::read_dir(self.path().join(".paxosctl/clusters"));
        let names = clusters.into_iter().flatten().flatten();
        let supervisors = names.filter_map(|entry| self.supervisor(entry.file_name().to_str()?));
        for pid in supervisors.chain(self.processes()) {
            let _ = kill(Pid::from_raw(pid as i32), Signal::SIGKILL);
        }
    }
}

/// Waits for a command to exit and collects its output. Panics after [`TEST_TIMEOUT`].
#[track_caller]
pub fn wait_for_exit(mut child: Child) -> Output {
    let stdout = read_in_background(child.stdout.take());
    let stderr = read_in_background(child.stderr.take());
    let status = wait_until("the command ends", || child.try_wait().expect("a child"));
    let text = |reader: thread::JoinHandle<String>| reader.join().expect("a reader");
    Output {
        status,
        stdout: text(stdout),
        stderr: text(stderr),
    }
}

fn read_in_background(stream: Option<impl Read + Send + 'static>) -> thread::JoinHandle<String> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut stream) = stream {
            let _ = stream.read_to_end(&mut bytes);
        }
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

/// Polls until the closure returns a value. Panics after [`TEST_TIMEOUT`].
#[track_caller]
pub fn wait_until<T>(description: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(poll) = poll() {
            return poll;
        }
        let waited = started.elapsed();
        assert!(waited < TEST_TIMEOUT, "in vain: {description}");
        // A poll may start a process or query a browser, so a long wait backs off.
        thread::sleep((waited / 10).clamp(Duration::from_millis(5), Duration::from_millis(50)));
    }
}

/// Whether a process still holds its files and ports. Its command line is no evidence, because the kernel empties that first.
pub fn is_alive(pid: u32) -> bool {
    Identity::from_pid(pid).is_some()
}

/// PIDs of the running processes whose command line contains `text`, excluding zombies.
pub fn processes_matching(text: &str) -> Vec<u32> {
    let mut pids: Vec<u32> = fs::read_dir("/proc")
        .expect("/proc")
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|pid| *pid != std::process::id())
        .filter(|pid| {
            fs::read(format!("/proc/{pid}/cmdline"))
                .is_ok_and(|line| String::from_utf8_lossy(&line).contains(text))
        })
        .collect();
    pids.sort_unstable();
    pids
}

/// Waits until no process of the working directory is left. Every node has its directory on its command line.
#[track_caller]
pub fn assert_no_processes(workdir: &Workdir) {
    wait_until("every process of the place is gone", || {
        workdir.processes().is_empty().then_some(())
    });
}

/// Starts a command with stderr redirected to a file, and waits until `expected` has appeared there `times` times.
pub fn spawn_until_stderr(
    workdir: &Workdir,
    arguments: &[&str],
    expected: &str,
    times: usize,
) -> (Child, PathBuf) {
    let stderr = workdir.path().join("stderr.txt");
    let file = fs::File::create(&stderr).expect("a file");
    let child = workdir
        .command(arguments)
        .stderr(file)
        .spawn()
        .expect("paxosctl starts");
    wait_until(expected, || {
        let text = fs::read_to_string(&stderr).expect("a file");
        (text.matches(expected).count() >= times).then_some(())
    });
    (child, stderr)
}

/// Flips a bit in the middle of the written part of a WAL segment. The rest of the segment is zero padding.
pub fn corrupt_segment(segment: &Path) {
    let mut bytes = fs::read(segment).expect("a segment");
    let written = bytes.iter().rposition(|&byte| byte != 0);
    bytes[written.expect("something is written") / 2] ^= 1;
    fs::write(segment, bytes).expect("written");
}

/// Makes a world-executable copy. A child process writes it to avoid `ETXTBSY`: the kernel refuses to execute a file
/// that is open for writing, and children that other tests fork inherit this process's descriptors.
pub fn copy_program(from: impl AsRef<Path>, to: &Path) {
    let mut install = Command::new("install");
    install.args(["-m", "755"]).arg(from.as_ref()).arg(to);
    assert!(install.status().expect("install").success(), "{to:?}");
}
