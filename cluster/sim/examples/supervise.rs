//! Runs one command under the supervisor, with only a loopback network: for conformance tests, and to find the first
//! call at which two runs differ.
//!
//! ```sh
//! SEED=7 TRACE=calls.txt cargo run -p paxosctl-sim --example supervise -- python3 -m test test_select
//! ```

use std::env;
use std::fs::File;
use std::process::{Command, ExitCode};
use std::time::Duration;

use paxosctl_sim::{Options, Supervisor, guest};

fn main() -> std::io::Result<ExitCode> {
    let command: Vec<_> = env::args_os().skip(1).collect();
    if guest::is_simulated() {
        let status = guest::run(|| Command::new(&command[0]).args(&command[1..]).status())??;
        return Ok((status.code().unwrap_or(255) as u8).into());
    }
    let options = Options {
        harness: command,
        seed: env::var("SEED")
            .ok()
            .and_then(|seed| seed.parse().ok())
            .unwrap_or(0),
        epoch: Duration::from_secs(1_767_225_600),
        trace: env::var_os("TRACE").map(File::create).transpose()?,
        ..Options::default()
    };
    let summary = Supervisor::isolate(false)?.run(options);
    summary.gaps.iter().for_each(|gap| eprintln!("{gap:?}"));
    eprintln!(
        "digest {:016x}, {} calls, {} virtual µs",
        summary.digest, summary.calls, summary.virtual_us
    );
    match summary.failure {
        Some(failure) => Err(std::io::Error::other(failure)),
        None => Ok((summary.exit_code as u8).into()),
    }
}
