//! Detects an installed program's version by running it.

use std::io::Read;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

const VERSION_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_OUTPUT_BYTES: u64 = 4 << 10;

/// The first dotted number in the output of a command, such as `PROGRAM --version`.
pub fn version(program: &str, args: &[&str]) -> Option<String> {
    let mut child = Command::new(program)
        .args(args)
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .ok()?;
    let output = child.stdout.take()?;
    let (sender, receiver) = channel();
    // Read on a thread, so that a program that hangs can be timed out.
    thread::spawn(move || {
        let mut text = Vec::new();
        let _ = output.take(MAX_OUTPUT_BYTES).read_to_end(&mut text);
        let _ = sender.send(text);
    });
    let text = receiver.recv_timeout(VERSION_TIMEOUT).ok();
    let _ = killpg(Pid::from_raw(child.id() as i32), Signal::SIGKILL);
    let _ = child.wait();
    parse_version(&String::from_utf8_lossy(&text?))
}

/// The first version number in a text, such as `3.4` or `7.0.15`.
fn parse_version(text: &str) -> Option<String> {
    let pieces = text.split(|c: char| !c.is_ascii_digit() && c != '.');
    let mut pieces = pieces.map(|piece| piece.trim_matches('.'));
    pieces.find(|piece| piece.contains('.')).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_parsed_from_output() {
        for (output, found) in [
            (
                "etcd Version: 3.4.23\nGit SHA: Not provided\nGo Version: go1.19.8\n",
                Some("3.4.23"),
            ),
            (
                "Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0 bits=64\n",
                Some("7.0.15"),
            ),
            ("nats-server: v2.9.10\n", Some("2.9.10")),
            (
                "postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)\n",
                Some("15.18"),
            ),
            ("usage: kv [--id N]...\n", None),
            ("", None),
        ] {
            assert_eq!(parse_version(output).as_deref(), found, "{output}");
        }
    }

    #[test]
    fn a_program_that_is_not_there_has_no_version() {
        assert_eq!(version("/nowhere/at-all", &[]), None);
    }
}
