//! Timed faults: a child process in its own session injects and heals the fault, so that it ends on time even if the
//! user's command is killed. `down` terminates that process.

use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, setsid};

use crate::program::exit::{Exit, Failure};
use crate::program::interrupt::Interrupt;
use crate::program::state::Clusters;

/// Environment variable that marks the child process.
const CHILD_ENV_VAR: &str = "PAXOSCTL_LASTING_FAULT";
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Whether this process is the child that injects and heals.
pub(super) fn is_child() -> bool {
    std::env::var_os(CHILD_ENV_VAR).is_some()
}

/// Injects and heals in a new session, out of reach of signals to the terminal or the parent command.
pub(super) fn run_detached(
    inject_and_heal: impl FnOnce() -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    setsid().map_err(|error| Failure::Cluster(format!("cannot create a session: {error}")))?;
    match inject_and_heal() {
        // The parent command reports the interrupt itself.
        Err(Failure::Interrupted { .. }) => Ok(Exit::Success),
        done => done,
    }
}

/// Re-executes the whole command as the child process and waits for it, forwarding signals.
pub(super) fn spawn_and_wait(clusters: &Clusters, cluster: Option<&str>) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let failed = |error| Failure::Cluster(format!("cannot run this program: {error}"));
    let mut child = Command::new("/proc/self/exe")
        .arg0("paxosctl")
        .args(std::env::args_os().skip(1))
        .env(CHILD_ENV_VAR, "1")
        .stdin(Stdio::null())
        .spawn()
        .map_err(failed)?;
    let mut is_forwarded = false;
    let status = loop {
        if let Some(status) = child.try_wait().map_err(failed)? {
            break status;
        }
        if let Some(signal) = interrupt.signal().filter(|_| !is_forwarded) {
            is_forwarded = true;
            let signal = Signal::try_from(signal).unwrap_or(Signal::SIGTERM);
            // Ignore errors: the child may have just exited.
            let _ = kill(Pid::from_raw(child.id() as i32), signal);
        }
        thread::sleep(POLL_INTERVAL);
    };
    interrupt.check()?;
    child_exit(status, clusters, cluster)
}

/// Maps the child's exit status to a result. The child has already printed its own messages.
fn child_exit(
    status: ExitStatus,
    clusters: &Clusters,
    cluster: Option<&str>,
) -> Result<Exit, Failure> {
    let Some(code) = status.code() else {
        let is_down = clusters.pick(cluster, "`--cluster NAME`")?.is_none();
        return Err(Failure::Cluster(if is_down {
            "the cluster was stopped by another command".into()
        } else {
            format!(
                "the process that would heal this fault was killed by signal {}; run `paxosctl heal`",
                status.signal().unwrap_or_default()
            )
        }));
    };
    for outcome in [Exit::Success, Exit::Inconclusive] {
        if i32::from(outcome.code()) == code {
            return Ok(outcome);
        }
    }
    Err(Failure::Told {
        code: u8::try_from(code).unwrap_or(u8::MAX),
    })
}
